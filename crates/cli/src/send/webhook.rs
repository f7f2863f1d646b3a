//! `queuebox send --source`: sends a webhook to a running worker, as the sender of that Source would.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use queuebox_admin::{explain::follow::is_forwarded, replay::Item};
use queuebox_api::{
    checked::{Relay, Source, SourceConnector},
    connectors::http::HttpSource,
};
use queuebox_core::{Uuid, message::State, ports::history::HistoryRow, senders::Success, settings::OnSent};
use queuebox_http::destination::add_credential;
use reqwest::{
    StatusCode, Url,
    header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    Options, event,
    follow::{self, Mark},
};
use crate::{
    advice,
    manifests::{Loaded, WrongUsage},
    output::{Output, print_json},
};

const CORRELATION_ID: &str = "x-correlation-id";
/// A worker whose database is away responds only after `inbox.storeTimeout`, so the request may take this much longer.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(10);
/// A server that is no worker may respond with a whole page.
const REASON_CHARACTERS_MAX: usize = 500;

/// What the response of the worker says about the webhook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Outcome {
    Stored,
    Duplicate,
    Filtered,
    /// The response is a success that says no more, as some senders require.
    Accepted,
    Refused,
}

struct Response {
    status: StatusCode,
    text: String,
    /// `null` if the text is not JSON.
    json: Value,
    /// A worker puts the correlation id into each response of a Source.
    is_of_a_source: bool,
}

impl Response {
    fn outcome(&self, success: Success) -> Outcome {
        let has_any = |count: &str| self.json[count].as_u64().is_some_and(|count| count > 0);
        let is_empty_duplicate = success == Success::AcceptedEmpty && self.status == StatusCode::OK;
        if !self.status.is_success() {
            Outcome::Refused
        } else if self.id().is_some() || has_any("stored") {
            Outcome::Stored
        } else if self.json["status"] == "duplicate" || has_any("duplicates") || is_empty_duplicate {
            Outcome::Duplicate
        } else if self.json["status"] == "filtered" || has_any("filtered") {
            Outcome::Filtered
        } else {
            Outcome::Accepted
        }
    }

    /// A doubtful repeat is confirmed as a duplicate, and a refused body may be kept. Both are dead letters then.
    fn may_leave_a_row(&self) -> bool {
        self.status.is_success() || matches!(self.status.as_u16(), 400 | 413 | 422)
    }

    fn id(&self) -> Option<Uuid> {
        self.json["messageId"].as_str()?.parse().ok()
    }

    fn reason(&self) -> String {
        match self.json["error"].as_str().unwrap_or(self.text.trim()) {
            "" => advice::in_text("the response has no reason, so see `queuebox explain`").into_owned(),
            reason => reason.chars().take(REASON_CHARACTERS_MAX).collect(),
        }
    }
}

/// Sends the webhook, and prints what became of it.
///
/// # Errors
/// The webhook cannot be made or sent, was refused, or has become a dead letter.
pub async fn run(options: &Options, name: &str, loaded: &Loaded) -> anyhow::Result<()> {
    let (source, http) = find(&loaded.relay, name)?;
    let body = body(options, source, &loaded.relay)?;
    let mut headers = headers(options)?;
    event::add_headers(source, &mut headers)?;
    let correlation_id = (!headers.contains_key(CORRELATION_ID)).then(Uuid::new_v4);
    if let Some(id) = correlation_id {
        headers.insert(CORRELATION_ID, HeaderValue::from_str(&id.to_string())?);
    }
    let mut url = url(options, loaded, http)?;
    let shown_url = format!("{}{}", url.origin().ascii_serialization(), url.path());
    if let Some(auth) = &http.auth {
        add_credential(&queuebox_catalog::inbound_auth(auth, &loaded.secrets), &mut url, &mut headers, &body)
            .map_err(|reason| anyhow!("cannot send to Source {name}: {reason}"))?;
    }
    let sent_at = tokio::time::Instant::now();
    let response = post(url, headers, body, loaded.relay.inbox.store_timeout + TIMEOUT_MARGIN)
        .await
        .with_context(|| format!("no response from {shown_url} (start `queuebox run`, or set --url)"))?;
    if response.status.is_success() && !response.is_of_a_source {
        bail!("{shown_url} responded with {}, but not as a worker does; check --url", response.status);
    }

    let outcome = response.outcome(http.settings.success);
    if options.output == Output::Text {
        outln!("POST {shown_url}  ->  {}", response.status);
    }
    let keeps_headers = source.settings.stored_headers.is_none();
    let mark = response.id().map(Mark::Id).or(correlation_id.filter(|_| keeps_headers).map(Mark::CorrelationId));
    let found = match mark.filter(|_| response.may_leave_a_row()) {
        Some(mark) => follow::rows(loaded, mark, sent_at)
            .await
            .inspect_err(|error| eprintln!("warning: cannot follow the webhook in the database: {error:#}"))
            .ok(),
        None => None,
    };
    if found.as_ref().is_some_and(|found| found.is_cut) {
        let list = advice::in_text("`queuebox dead-letters list`");
        eprintln!("warning: not all rows were read, so this result may be incomplete; see {list}");
    }
    // An incomplete search without a result does not show that nothing was stored.
    let rows = found.filter(|found| !found.is_cut || !found.rows.is_empty()).map(|found| found.rows);
    if options.output == Output::Json {
        let messages = rows.clone().map(|rows| rows.into_iter().map(Item).collect::<Vec<_>>());
        let status = response.status.as_u16();
        print_json(&json!({ "status": status, "outcome": outcome, "response": response.text, "messages": messages }))?;
    } else {
        print_text(&response, outcome, rows.as_deref(), &loaded.relay);
    }
    if response.status == StatusCode::INTERNAL_SERVER_ERROR && response.is_of_a_source {
        bail!("the webhook was not confirmed, but the worker may still store it: {}", response.reason());
    }
    if outcome == Outcome::Refused {
        bail!("the webhook was refused: {}", response.reason());
    }
    if rows.iter().flatten().any(|row| row.state == State::Dead) {
        bail!("the webhook has become a dead letter");
    }
    Ok(())
}

/// `rows` is `None` if the webhook could not be followed.
fn print_text(response: &Response, outcome: Outcome, rows: Option<&[HistoryRow]>, relay: &Relay) {
    let is_batch = response.json["stored"].is_u64();
    if is_batch {
        let [stored, duplicates, filtered] = ["stored", "duplicates", "filtered"].map(|count| &response.json[count]);
        outln!("Events of the batch: {stored} stored, {duplicates} known already, {filtered} filtered.");
    }
    match (outcome, rows) {
        (_, Some(rows @ [_, ..])) => rows.iter().for_each(|row| outln!("{}", follow::sentence(row))),
        (Outcome::Refused, _) => {}
        (Outcome::Stored, Some(_)) => outln!("Stored, but not in the database that these manifests name."),
        _ if is_batch => {}
        (Outcome::Stored, None) => outln!("Stored: {}", response.text),
        (Outcome::Accepted, None) => outln!("Accepted. The responses of this Source don't say whether it was new."),
        (Outcome::Accepted, Some(_)) => outln!("Not stored: it is a duplicate, was filtered, or is a handshake."),
        (Outcome::Duplicate, None) => outln!("The Source knows this id. With another body, it keeps a dead letter."),
        (Outcome::Duplicate, Some(_)) => outln!("A duplicate: the Source has this event already."),
        (Outcome::Filtered, _) => outln!("Not stored: it does not pass the filter of the Source."),
    }
    if relay.outbox.on_sent == OnSent::Delete && rows.into_iter().flatten().any(is_forwarded) {
        let tail = advice::in_text("`queuebox tail`");
        outln!("With outbox.onSent: Delete, no row shows whether it was delivered or dropped. {tail} does.");
    }
}

fn find<'a>(relay: &'a Relay, name: &str) -> Result<(&'a Source, &'a HttpSource), WrongUsage> {
    let Some(source) = relay.sources.iter().find(|source| source.name == name) else {
        let names: Vec<&str> = relay.sources.iter().map(|source| source.name.as_str()).collect();
        let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        return Err(WrongUsage(format!("Source {name:?} not found; Relay {} has {known}", relay.name)));
    };
    match &source.connector {
        SourceConnector::Http(http) => Ok((source, http)),
        other => Err(WrongUsage(format!("Source {name} reads from {}, and takes no webhooks", other.kind()))),
    }
}

fn body(options: &Options, source: &Source, relay: &Relay) -> anyhow::Result<Vec<u8>> {
    // The worker judges a body that exceeds only its own limit.
    let max_bytes = relay.outbox.max_payload_bytes.max(relay.inbox.max_body_bytes);
    match (options.message.has_payload(), &options.content_type) {
        (false, _) => Ok(event::made_up(source)?.into_bytes()),
        (true, None) => Ok(options.message.payload(max_bytes)?.into_bytes()),
        (true, Some(_)) => options.message.bytes(max_bytes),
    }
}

fn headers(options: &Options) -> anyhow::Result<HeaderMap> {
    let given = options.message.header_pairs()?.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let mut headers = HeaderMap::new();
    for (name, value) in given.chain(options.content_type.as_deref().map(|it| ("Content-Type", it))) {
        let (Ok(parsed), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_str(value)) else {
            return Err(WrongUsage(format!("the header {name:?} has a character that HTTP does not allow")).into());
        };
        if headers.insert(parsed, value).is_some() {
            return Err(WrongUsage("set the content type with --content-type or with --header".to_owned()).into());
        }
    }
    headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static("application/json"));
    Ok(headers)
}

fn url(options: &Options, loaded: &Loaded, http: &HttpSource) -> anyhow::Result<Url> {
    let mut url = options.url.clone().map_or_else(|| Url::parse(&loaded.webhook_url()), Ok)?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(WrongUsage("--url must begin with http:// or https://".to_owned()).into());
    }
    let path = format!("{}{}", loaded.relay.inbox.base_path.trim_end_matches('/'), http.settings.path);
    // The URL may be the whole one that the real sender has.
    let prefix = url.path().trim_end_matches('/');
    let path = format!("{}{path}", prefix.strip_suffix(path.trim_end_matches('/')).unwrap_or(prefix));
    url.set_path(&path);
    Ok(url)
}

async fn post(url: Url, headers: HeaderMap, body: Vec<u8>, timeout: Duration) -> reqwest::Result<Response> {
    // Neither a redirect nor a proxy may get the credential.
    let client = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none()).no_proxy().build()?;
    let exchange = async {
        let response = client.post(url).headers(headers).body(body).timeout(timeout).send().await?;
        let is_of_a_source = response.headers().contains_key(CORRELATION_ID);
        let (status, text) = (response.status(), response.text().await?);
        Ok(Response { status, json: serde_json::from_str(&text).unwrap_or_default(), text, is_of_a_source })
    };
    // The URL may have a token.
    exchange.await.map_err(reqwest::Error::without_url)
}
