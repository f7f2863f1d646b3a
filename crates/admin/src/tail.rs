//! `GET /tail` and `GET /admin/tail`: outcomes of messages as they happen, one JSON object per line (contract 12.1,
//! 12.3).
//!
//! Invariants: nothing is kept for a client that does not read; it learns how many outcomes it missed. No payload and
//! no header is shown, and without credentials neither key nor topic. The stream ends when the worker stops.

use std::{convert::Infallible, time::Duration};

use axum::{
    body::Body,
    extract::Query,
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use queuebox_core::{pattern::Pattern, redact::redact};
use queuebox_engine::tail::{Outcome, Seen, Status, Tail, Watch};
use serde_json::{Value, json};
use tokio::{sync::watch, time::Instant};

use crate::{Readiness, answer::Failure, audience::Audience};

/// Time without an outcome after which an empty line is sent, to detect clients that have gone.
const HEARTBEAT: Duration = Duration::from_secs(10);

/// Selects outcomes. All conditions must hold.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    topic: Option<Pattern>,
    destination: Option<String>,
    endpoint: Option<String>,
    key: Option<String>,
    status: Vec<Status>,
}

impl Filter {
    fn of(uri: &Uri) -> Result<Self, Failure> {
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri).map_err(Failure::invalid)?;
        Self::parse(pairs)
    }

    pub fn parse(pairs: Vec<(String, String)>) -> Result<Self, Failure> {
        let mut filter = Self::default();
        for (name, value) in pairs {
            match name.as_str() {
                "topic" => {
                    let pattern = Pattern::parse(&value);
                    filter.topic = Some(pattern.map_err(|error| Failure::invalid(format!("topic: {error}")))?);
                }
                "destination" => filter.destination = Some(value),
                "endpoint" => filter.endpoint = Some(value),
                "key" => filter.key = Some(value),
                "status" => {
                    for word in value.split(',') {
                        filter.status.push(status(word)?);
                    }
                }
                _ => {
                    let known = "topic, destination, endpoint, key, status";
                    return Err(Failure::invalid(format!("{name}: unknown parameter; must be one of {known}")));
                }
            }
        }
        Ok(filter)
    }

    /// Whether it asks for what only the admin API shows.
    fn is_private(&self) -> bool {
        self.topic.is_some() || self.key.is_some() || self.endpoint.is_some()
    }

    fn takes(&self, outcome: &Outcome) -> bool {
        let same = |wanted: &Option<String>, found: &Option<String>| wanted.is_none() || wanted == found;
        (self.status.is_empty() || self.status.contains(&outcome.status))
            && same(&self.destination, &outcome.destination)
            && crate::endpoint_id::matches(self.endpoint.as_deref(), outcome.endpoint.as_deref())
            && same(&self.key, &outcome.key)
            && self.topic.as_ref().is_none_or(|pattern| outcome.topic.as_ref().is_some_and(|it| pattern.matches(it)))
    }
}

fn status(word: &str) -> Result<Status, Failure> {
    Status::ALL.into_iter().find(|status| status.as_str() == word).ok_or_else(|| {
        let known = Status::ALL.map(Status::as_str).join(", ");
        Failure::invalid(format!("status: unsupported value {word:?}: must be one of {known}"))
    })
}

/// One line for users and programs. A login adds topic, key and endpoint.
fn line(outcome: &Outcome, audience: Audience) -> Value {
    let all = audience.has_login();
    let time = |us: i64| jiff::Timestamp::from_microsecond(us).ok().map(|time| time.to_string());
    let mut line = json!({
        "at": time(outcome.at_us),
        "status": outcome.status.as_str(),
        "messageId": outcome.message_id.to_string(),
        "topic": outcome.topic,
        "key": outcome.key,
        "destination": outcome.destination,
        "attempt": outcome.attempt,
        "ageMs": outcome.created_at_us.map(|created| (outcome.at_us - created).max(0) / 1_000),
        "error": outcome.error.as_ref().map(|error| redact(audience.read(error))),
    });
    if let Some(endpoint) = outcome.endpoint.as_deref().filter(|_| all) {
        line["endpoint"] = endpoint.into();
    }
    if let Some(line) = line.as_object_mut().filter(|_| !all) {
        line.retain(|field, _| field != "topic" && field != "key");
    }
    line
}

struct Follower {
    watch: Watch,
    filter: Filter,
    audience: Audience,
    readiness: watch::Receiver<Readiness>,
}

impl Follower {
    /// The next line. `None` when the worker stops.
    async fn next(&mut self) -> Option<String> {
        let heartbeat = Instant::now() + HEARTBEAT;
        let stopping = async {
            let _ = self.readiness.wait_for(|readiness| *readiness == Readiness::Stopping).await;
        };
        tokio::pin!(stopping);
        loop {
            let seen = tokio::select! {
                seen = self.watch.next() => seen?,
                () = &mut stopping => return None,
                () = tokio::time::sleep_until(heartbeat) => return Some("\n".to_owned()),
            };
            match seen {
                Seen::Missed(count) => return Some(format!("{}\n", json!({ "missed": count }))),
                Seen::Outcome(outcome) if self.filter.takes(&outcome) => {
                    return Some(format!("{}\n", line(&outcome, self.audience)));
                }
                Seen::Outcome(_) => {}
            }
        }
    }
}

/// `/admin/tail`, until access is `revoked`.
pub(crate) fn follow(
    tail: &Tail,
    readiness: &watch::Receiver<Readiness>,
    uri: &Uri,
    audience: Audience,
    revoked: impl Future<Output = ()> + Send + 'static,
) -> Result<Response, Failure> {
    Ok(response(lines(tail, readiness, Filter::of(uri)?, audience)?.take_until(revoked)))
}

/// `/tail`, for everyone who reaches the port.
pub(crate) fn open(tail: &Tail, readiness: &watch::Receiver<Readiness>, uri: &Uri) -> Result<Response, Failure> {
    let filter = Filter::of(uri)?;
    if filter.is_private() {
        return Err(Failure::invalid("only /admin/tail shows endpoint, topic and key; set Relay.spec.admin"));
    }
    Ok(response(lines(tail, readiness, filter, Audience::Anyone)?))
}

fn response(lines: impl Stream<Item = String> + Send + 'static) -> Response {
    let lines = lines.map(|line| Ok::<_, Infallible>(Bytes::from(line)));
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response()
}

/// One line for each outcome, until the client disconnects or the worker stops.
pub(crate) fn lines(
    tail: &Tail,
    readiness: &watch::Receiver<Readiness>,
    filter: Filter,
    audience: Audience,
) -> Result<impl Stream<Item = String> + Send + use<>, Failure> {
    let Some(watch) = tail.watch() else {
        return Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, "Too many clients already follow this worker"));
    };
    let follower = Follower { watch, filter, audience, readiness: readiness.clone() };
    let lines = stream::unfold(follower, |mut follower| async move { Some((follower.next().await?, follower)) });
    // The first line confirms that the stream has begun: everything from here on is shown.
    Ok(stream::iter(["\n".to_owned()]).chain(lines))
}
