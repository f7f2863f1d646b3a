//! `queuebox status`, `explain` and `probe`: what a running worker reports on its management port, for users, and for
//! images without another HTTP client. The worker finds the causes, and these commands print them.
//!
//! Invariant: they only read. They need only the port, except to explain one message or key.

mod admin_api;
mod endpoints;
pub mod explain;
mod groups;
pub mod identity;

use std::{fmt::Write as _, time::Duration};

use anyhow::{Context, anyhow, bail};
use clap::Args;
use comfy_table::{Table, presets::ASCII_MARKDOWN};
use queuebox_api::status::{Backlog, CauseKind, DestinationState, WorkerStatus};
use queuebox_engine::worker::COUNT_BOUND;
use serde::Deserialize as _;
use serde_json::Value;

use self::identity::Worker;
use crate::{
    advice,
    manifests::{self, Given, Loaded, WrongUsage},
    output::{Output, print_json},
};

/// Time limit of a request.
const ANSWER_MAX: Duration = Duration::from_secs(8);
/// Messages that are this old and not due are worth a word.
const SCHEDULED_SECONDS: f64 = 3.0;
/// URL of a worker with the default ports.
pub const USUAL_URL: &str = "http://127.0.0.1:9090";

/// `queuebox status` and `queuebox explain`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Management port of a worker. Default: the port in the manifests, or 9090, on this machine.
    #[arg(long, value_name = "URL")]
    url: Option<String>,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `queuebox probe`.
#[derive(Debug, Args)]
pub struct Probe {
    /// URL, such as http://127.0.0.1:9090/readyz.
    url: String,

    /// Output format: text prints the response body, json prints {"status": n, "body": …}.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Runs `queuebox probe`.
///
/// # Errors There is no response, or it is not 2xx.
pub async fn probe(options: &Probe) -> anyhow::Result<()> {
    address(&options.url)?;
    let answer = get(&options.url).await?;
    let status = answer.status();
    let body = answer.text().await.unwrap_or_default();
    match options.output {
        Output::Text => outln!("{body}"),
        Output::Json => {
            let body = serde_json::from_str(&body).unwrap_or(Value::String(body));
            print_json(&serde_json::json!({ "status": status.as_u16(), "body": body }))?;
        }
    }
    if !status.is_success() {
        bail!("{} responds with {status}", options.url);
    }
    Ok(())
}

/// Runs `queuebox status`.
///
/// # Errors
/// The worker cannot be reached.
pub async fn status(options: &Options) -> anyhow::Result<()> {
    let (base, loaded) = base(options)?;
    let (status, whole) = read_with_errors(&base, loaded.as_ref()).await?;
    if let Some(loaded) = &loaded {
        Worker { base: &base, status: &status, is_chosen: options.url.is_some() }.confirm(loaded).await?;
    }
    match options.output {
        Output::Json => print_json(&advice::in_json(&whole)?)?,
        Output::Text => out!("{}", advice::in_lines(&overview(&status))),
    }
    Ok(())
}

fn explanation(status: &WorkerStatus) -> String {
    let numbered: String = status.causes.iter().enumerate().map(explain::numbered).collect();
    match status.backlog.as_ref().map(|backlog| &backlog.outbox) {
        _ if !numbered.is_empty() => numbered,
        Some(outbox) if outbox.oldest_due_age_seconds > 0.0 => {
            format!("Messages are being delivered. {}\n", waiting(status))
        }
        Some(outbox) if outbox.pending >= COUNT_BOUND.cast_signed() => format!(
            "No cause is known. At least {} None of the counted ones is due, but others may be: \
             look at one with \"queuebox explain --id\".\n",
            waiting(status)
        ),
        Some(outbox)
            if outbox.next_due_in_seconds.is_some() || outbox.oldest_pending_age_seconds >= SCHEDULED_SECONDS =>
        {
            let next = outbox.next_due_in_seconds.map(|next| format!(" The next is due in {}.", duration(next.ceil())));
            format!(
                "Nothing is blocking messages. {} None is due: they wait for a retry, or for their scheduled_at.{}\n",
                waiting(status),
                next.unwrap_or_default()
            )
        }
        _ => format!("Nothing is blocking messages. {}\n", waiting(status)),
    }
}

async fn get(url: &str) -> anyhow::Result<reqwest::Response> {
    let client = reqwest::Client::builder().timeout(ANSWER_MAX).no_proxy().build()?;
    client.get(url).send().await.map_err(|error| {
        let error = anyhow::Error::from(error);
        anyhow!("no response from {url}: {}", error.root_cause())
    })
}

/// The URL without a slash at its end.
///
/// # Errors It does not begin with http:// or https://.
pub fn address(url: &str) -> Result<String, WrongUsage> {
    if ["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) {
        return Ok(url.trim_end_matches('/').to_owned());
    }
    Err(WrongUsage(format!("invalid URL {url}: use http://{}", url.trim_start_matches('/').trim_end_matches('/'))))
}

/// The management port of the selected worker, and its manifests if they are given.
fn base(options: &Options) -> anyhow::Result<(String, Option<Loaded>)> {
    let loaded = options.given.has_manifests().then(|| manifests::load(&options.given)).transpose()?;
    let url = match (&options.url, &loaded) {
        (Some(url), _) => address(url)?,
        (None, Some(loaded)) => loaded.management_url(),
        (None, None) => USUAL_URL.to_owned(),
    };
    Ok((url, loaded))
}

/// Like [`read`], with the whole errors if the caller may use the admin API.
async fn read_with_errors(base: &str, loaded: Option<&Loaded>) -> anyhow::Result<(WorkerStatus, Value)> {
    let public = read(&format!("{base}/status?count=now")).await?;
    let destinations = &public.0.destinations;
    if destinations.iter().all(|it| it.last_error.is_none() && it.state != DestinationState::Down)
        && public.0.causes.iter().all(|cause| {
            cause.messages.is_empty() && !matches!(cause.kind, CauseKind::WebhooksRefused | CauseKind::HandlerFailing)
        })
    {
        return Ok(public);
    }
    match admin_api::get(base, "status", loaded).await {
        Ok(whole) => return Ok((WorkerStatus::deserialize(&whole)?, whole)),
        Err(error) if loaded.is_some_and(|loaded| loaded.relay.admin.is_some()) => {
            eprintln!("cannot show the whole errors: {error:#}")
        }
        Err(_) => {}
    }
    Ok(public)
}

/// The status, and the whole response, which has more if the worker is of a later release.
pub async fn read(url: &str) -> anyhow::Result<(WorkerStatus, Value)> {
    let answer = get(url)
        .await
        .map_err(|error| anyhow!("{error}; check that the worker is running, or use --url with its management port"))?;
    let status = answer.status();
    let text = answer.text().await?;
    // The data port, and other programs, have no such page.
    let is_status = |whole: &Value| status.is_success() || whole["causes"][0]["kind"] == "WorkerStarting";
    let whole = serde_json::from_str(&text).ok().filter(is_status);
    whole.and_then(|whole| Some((WorkerStatus::deserialize(&whole).ok()?, whole))).with_context(|| {
        format!(
            "{url} responds with {status}: this is not the management port of a worker. Use --url with \
             Relay.spec.http.managementPort (9090 by default), not the data port"
        )
    })
}

/// What keeps messages from moving, as reported by the worker.
fn causes(status: &WorkerStatus) -> impl Iterator<Item = &str> {
    status.causes.iter().map(|cause| cause.message.as_str())
}

/// Formats seconds, such as `3m 20s`.
fn duration(seconds: f64) -> String {
    #[allow(clippy::cast_possible_truncation, reason = "ages are small")]
    let whole = jiff::SignedDuration::from_secs(seconds as i64);
    format!("{whole:#}")
}

fn waiting(status: &WorkerStatus) -> String {
    let Some(backlog @ Backlog { outbox, .. }) = &status.backlog else {
        return "The backlog has not been counted yet.".to_owned();
    };
    let due = outbox.oldest_due_age_seconds;
    let oldest = if due > 0.0 { format!(", the oldest due for {}", duration(due)) } else { String::new() };
    format!("{} pending{oldest}; {} dead{}.", outbox.pending, outbox.dead, counted(backlog))
}

/// The age of the figures, if the database is not being counted.
fn counted(backlog: &Backlog) -> String {
    let age = backlog.counted_seconds_ago;
    if age >= 3.0 { format!(" (counted {} ago)", duration(age)) } else { String::new() }
}

/// The whole response as text.
fn overview(status: &WorkerStatus) -> String {
    let mut text = String::new();
    for cause in causes(status) {
        let _ = writeln!(text, "{cause}.");
    }
    let (Some(relay), database) = (&status.relay, &status.database) else { return text };
    let _ = writeln!(
        text,
        "Relay {}/{}, worker {} of {}, version {}: {:?}",
        relay.namespace,
        relay.name,
        status.worker.as_deref().unwrap_or("(not registered)"),
        status.workers,
        status.version,
        status.readiness,
    );
    let address = database.address.as_ref().map(|address| format!(" {address}")).unwrap_or_default();
    let state = if database.failing.is_none() { "OK" } else { "unavailable" };
    let schema = database.schema_version.map_or("unknown".to_owned(), |version| version.to_string());
    let _ = writeln!(text, "Database {}{address}, schema {schema}: {state}", database.kind);
    let _ = writeln!(text, "Lanes: {} outbox, {} inbox", status.lanes.outbox, status.lanes.inbox);
    let _ = writeln!(text, "Outbox: {}", waiting(status));
    for inbox in status.backlog.iter().flat_map(|backlog| &backlog.inbox) {
        let age = inbox.oldest_pending_age_seconds;
        let oldest = if age > 0.0 { format!(", the oldest for {}", duration(age)) } else { String::new() };
        let (source, consumption) = (&inbox.source, &inbox.consumption);
        let _ =
            writeln!(text, "Inbox {source}: {} pending ({consumption}){oldest}; {} dead.", inbox.pending, inbox.dead);
    }
    text.push_str(&handlers(status));
    text.push_str(&arrivals(status));
    let table = connectors(status);
    if !table.is_empty() {
        let _ = writeln!(text, "{table}");
    }
    text
}

/// One line for each Source.
fn arrivals(status: &WorkerStatus) -> String {
    let mut text = String::new();
    for source in status.sources.iter().filter(|source| !source.messages.is_empty()) {
        let last = source.last_arrival_seconds_ago.map(|age| format!("the last one {} ago", duration(age as f64)));
        let mut parts = vec![last.unwrap_or_else(|| "none yet".to_owned())];
        parts.extend(source.lag.map(|lag| format!("{lag} waiting at the broker")));
        let outcomes = source.outcomes();
        if !outcomes.is_empty() {
            parts.push(format!("since this worker started: {outcomes}"));
        }
        let _ = writeln!(text, "Arrivals of {}: {}.", source.name, parts.join("; "));
    }
    text
}

/// One line for each pull Source that has unfinished messages.
fn handlers(status: &WorkerStatus) -> String {
    let mut text = String::new();
    for pull in status.backlog.iter().flat_map(|backlog| &backlog.pull) {
        let states = pull.states.iter().filter(|it| it.messages > 0);
        let states: Vec<String> = states
            .map(|it| format!("{} {} (oldest {})", it.messages, it.state, duration(it.oldest_age_seconds)))
            .collect();
        if !states.is_empty() {
            let _ = writeln!(text, "Handlers of {}: {}.", pull.source, states.join(", "));
        }
    }
    text
}

/// One row for each source and destination.
fn connectors(status: &WorkerStatus) -> Table {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header(["", "name", "kind", "state", "queued", "in flight", "detail"]);
    for it in &status.sources {
        let (state, detail) = (format!("{:?}", it.state), it.detail.as_deref().unwrap_or_default());
        table.add_row(["source", &it.name, &it.kind, &state, "", "", detail]);
    }
    for it in &status.destinations {
        let (state, detail) = (format!("{:?}", it.state), it.detail.as_deref().unwrap_or_default());
        let (queued, in_flight) = (it.queued.to_string(), it.in_flight.to_string());
        table.add_row(["destination", &it.name, &it.kind, &state, &queued, &in_flight, detail]);
    }
    table
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn typed(status: &Value) -> WorkerStatus {
        WorkerStatus::deserialize(status).unwrap()
    }

    fn healthy() -> Value {
        json!({
            "version": "0.1.0", "readiness": "Ready", "relay": {"namespace": "a", "name": "shop"},
            "worker": "w", "workers": 1, "standBy": null, "causes": [],
            "database": {"kind": "postgres", "address": "10.0.0.7:5432/shop", "schemaVersion": 14, "failing": null},
            "lanes": {"outbox": 64, "inbox": 64},
            "backlog": {"outbox": {"pending": 3, "dead": 0, "oldestPendingAgeSeconds": 1.0, "oldestDueAgeSeconds": 0.0}, "inbox": []},
            "sources": [{"name": "in", "kind": "http", "state": "Up"}],
            "destinations": [{"name": "out", "kind": "http", "state": "Up", "queued": 2, "inFlight": 1}],
        })
    }

    #[test]
    fn healthy_worker_has_nothing_to_explain() {
        assert_eq!(explanation(&typed(&healthy())), "Nothing is blocking messages. 3 pending; 0 dead.\n");
        let text = overview(&typed(&healthy()));
        let start =
            "Relay a/shop, worker w of 1, version 0.1.0: Ready\nDatabase postgres 10.0.0.7:5432/shop, schema 14: OK\n";
        assert!(text.starts_with(start), "{text}");
    }

    #[test]
    fn nothing_is_never_said_while_a_due_message_waits() {
        let mut status = healthy();
        status["backlog"]["outbox"]["oldestDueAgeSeconds"] = json!(71.4);
        let text = explanation(&typed(&status));
        assert!(text.contains("the oldest due for 1m 11s") && !text.contains("Nothing"), "{text}");
    }

    #[test]
    fn messages_that_are_not_due_are_said_to_be_so() {
        let mut status = healthy();
        status["backlog"]["outbox"]["oldestPendingAgeSeconds"] = json!(60.0);
        assert!(explanation(&typed(&status)).contains("3 pending; 0 dead. None is due: "));
        status["backlog"]["outbox"] = json!({"pending": 1, "nextDueInSeconds": 32_399.5});
        assert!(explanation(&typed(&status)).ends_with("scheduled_at. The next is due in 9h.\n"));
    }

    #[test]
    fn nothing_is_claimed_of_messages_beyond_the_count() {
        let mut status = healthy();
        status["backlog"]["outbox"] = json!({"pending": COUNT_BOUND, "nextDueInSeconds": 32_399.5});
        let text = explanation(&typed(&status));
        assert!(text.contains("At least 100000 pending") && !text.contains("Nothing is blocking"), "{text}");
    }

    #[test]
    fn causes_come_first_everywhere() {
        let mut status = healthy();
        status["causes"] = json!([{"message": "Database unavailable for 12s: refused"}, {"kind": "OfTomorrow", "message": "Source in down: cut"}]);
        status["database"]["failing"] = json!("refused");
        let text = explanation(&typed(&status));
        assert_eq!(text, "1. Database unavailable for 12s: refused.\n2. Source in down: cut.\n");
        let text = overview(&typed(&status));
        assert!(
            text.starts_with("Database unavailable for 12s: refused.\n") && text.contains("schema 14: unavailable"),
            "{text}"
        );
    }

    #[test]
    fn figures_say_how_old_they_are() {
        let mut status = healthy();
        status["backlog"]["countedSecondsAgo"] = json!(0.2);
        assert_eq!(waiting(&typed(&status)), "3 pending; 0 dead.");
        status["backlog"]["countedSecondsAgo"] = json!(63.2);
        assert_eq!(waiting(&typed(&status)), "3 pending; 0 dead (counted 1m 3s ago).");
    }
}
