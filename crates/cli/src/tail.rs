//! `queuebox tail`: the outcomes of messages from now on, as reported by a running worker.
//!
//! Invariants: it only reads. It ends by itself with `--limit` or `--for`. Missed outcomes are reported on standard
//! error, so that standard output contains only outcomes.

use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use futures::StreamExt as _;
use queuebox_api::{Secret, SecretResolver, checked};
use serde_json::Value;

use crate::{
    advice,
    manifests::{self, Given, Loaded, WrongUsage},
    output::Output,
    status::{self, identity::Worker},
};

/// Time limit without data. The worker sends a line at least every ten seconds.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// `queuebox tail`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Management port of a worker. Default: the port in the manifests, on this machine. Topics and keys are shown if
    /// the manifests enable the admin API.
    #[arg(long, value_name = "URL")]
    url: Option<String>,

    /// Only this topic.
    #[arg(long, value_name = "PATTERN")]
    topic: Option<String>,

    /// Only this destination.
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,

    /// Only this endpoint of endpointsFrom.
    #[arg(long, value_name = "ID")]
    endpoint: Option<String>,

    /// Only this key.
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    /// Only these outcomes: sent, failed (QueueBox retries), dead, expanded, dropped. Can be repeated.
    #[arg(long = "status", value_name = "STATUS", value_parser = ["sent", "failed", "dead", "expanded", "dropped"])]
    statuses: Vec<String>,

    /// Stop after this number of outcomes.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,

    /// Stop after this time, such as 30s or 5m.
    #[arg(long = "for", value_name = "DURATION", value_parser = queuebox_api::parse_duration)]
    duration: Option<Duration>,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

impl Options {
    fn query(&self) -> Vec<(&'static str, String)> {
        let given = [
            ("topic", &self.topic),
            ("destination", &self.destination),
            ("endpoint", &self.endpoint),
            ("key", &self.key),
        ];
        let mut query: Vec<_> = given.into_iter().filter_map(|(name, value)| Some((name, value.clone()?))).collect();
        if !self.statuses.is_empty() {
            query.push(("status", self.statuses.join(",")));
        }
        query
    }
}

/// Prints outcomes until it has enough, or the worker stops.
///
/// # Errors The worker is unreachable, has no admin API, or refuses the credentials.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let (url, credential) = Box::pin(place(options)).await?;
    let following = follow(options, &url, credential);
    match options.duration {
        None => following.await,
        Some(duration) => tokio::time::timeout(duration, following).await.unwrap_or(Ok(())),
    }
}

/// The URL of the worker, and the credentials.
async fn place(options: &Options) -> anyhow::Result<(String, Option<(String, Secret)>)> {
    let named = options.url.as_deref().map(status::address).transpose()?;
    let open = |base: String| {
        if options.topic.is_some() || options.key.is_some() {
            let message =
                "--topic and --key require the admin API: set Relay.spec.admin, and use -f with the manifests";
            return Err(anyhow::Error::from(WrongUsage(message.to_owned())));
        }
        Ok((format!("{base}/tail"), None))
    };
    let loaded = options.given.has_manifests().then(|| manifests::load(&options.given)).transpose()?;
    let base =
        named.or_else(|| loaded.as_ref().map(Loaded::management_url)).unwrap_or_else(|| status::USUAL_URL.to_owned());
    // If the worker does not respond, the request for its outcomes will say so.
    if let Ok((status, _)) = status::read(&format!("{base}/status")).await {
        if let Some(loaded) = &loaded {
            Worker { base: &base, status: &status, is_chosen: options.url.is_some() }.confirm(loaded).await?;
        }
        // The plugin follows every worker.
        if status.workers > 1 && !advice::is_under_plugin() {
            eprintln!("This shows one of {} workers. Follow each of the others with --url.", status.workers);
        }
    }
    let Some((loaded, admin)) = loaded.as_ref().and_then(|it| Some((it, it.relay.admin.as_ref()?))) else {
        return open(base);
    };
    let credential = admin.auth.as_ref().map(|auth| credential("tail", auth, loaded.secrets.as_ref())).transpose()?;
    Ok((format!("{base}/admin/tail"), credential))
}

/// The header that `admin.auth` requires.
pub fn credential(
    command: &str,
    auth: &checked::InboundAuth,
    secrets: &dyn SecretResolver,
) -> anyhow::Result<(String, Secret)> {
    let value = |accepted: &checked::Accepted| secrets.resolve(&accepted.current);
    Ok(match auth {
        checked::InboundAuth::Bearer(token) => {
            ("Authorization".to_owned(), Secret::new(format!("Bearer {}", value(token)?.expose())))
        }
        checked::InboundAuth::ApiKey { key, header } => (header.clone(), value(key)?),
        _ => {
            let message = format!("`queuebox {command}` supports only bearer and apiKey in Relay.spec.admin.auth");
            return Err(WrongUsage(message).into());
        }
    })
}

async fn follow(options: &Options, url: &str, credential: Option<(String, Secret)>) -> anyhow::Result<()> {
    let client = reqwest::Client::builder().read_timeout(SILENCE_MAX).no_proxy().build()?;
    let query = options.query();
    let full = if query.is_empty() { reqwest::Url::parse(url) } else { reqwest::Url::parse_with_params(url, query) };
    let mut request = client.get(full.map_err(|error| WrongUsage(format!("--url: {error}")))?);
    if let Some((name, value)) = &credential {
        request = request.header(name, value.expose());
    }
    let answer = request.send().await.with_context(|| format!("no response from {url}; is the worker running?"))?;
    let status = answer.status();
    if !status.is_success() {
        let text = answer.text().await.unwrap_or_default();
        let hint = match status.as_u16() {
            404 => {
                "; check that this is the management port (Relay.spec.http.managementPort) of a worker with these manifests"
            }
            401 => "; use -f with its manifests, which contain the credentials",
            _ => "",
        };
        bail!("{url} responds with {status}: {text}{hint}");
    }
    eprintln!("Following {url}. Stop with Ctrl-C.");
    print_lines(options, answer).await
}

async fn print_lines(options: &Options, answer: reqwest::Response) -> anyhow::Result<()> {
    let mut left = options.limit;
    let mut buffer = Vec::new();
    let mut chunks = answer.bytes_stream();
    while let Some(chunk) = chunks.next().await {
        buffer.extend_from_slice(&chunk.context("lost the connection to the worker")?);
        while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = buffer.drain(..=end).collect();
            let Some(outcome) = outcome(&line)? else { continue };
            match options.output {
                Output::Json => outln!("{outcome}"),
                Output::Text => outln!("{}", text(&outcome)),
            }
            left = left.map(|left| left - 1);
            if left == Some(0) {
                return Ok(());
            }
        }
    }
    eprintln!("The worker has stopped.");
    Ok(())
}

/// The outcome in a line, if there is one.
fn outcome(line: &[u8]) -> anyhow::Result<Option<Value>> {
    let line = line.trim_ascii();
    if line.is_empty() {
        return Ok(None);
    }
    let value: Value = serde_json::from_slice(line).context("the worker sent invalid JSON")?;
    if let Some(missed) = value.get("missed") {
        eprintln!("Skipped {missed} outcome(s), because there are too many to show. Use a filter.");
        return Ok(None);
    }
    Ok(Some(value))
}

fn text(outcome: &Value) -> String {
    let word = |field: &str| outcome[field].as_str().unwrap_or_default();
    let mut text = format!("{}  {:8}  {}  {}", word("at"), word("status"), word("messageId"), word("topic"));
    for (label, field) in [("  key ", "key"), ("  -> ", "destination"), ("/", "endpoint")] {
        if !word(field).is_empty() {
            text.push_str(label);
            text.push_str(word(field));
        }
    }
    text.push_str(&format!("  attempt {}", outcome["attempt"]));
    if !outcome["ageMs"].is_null() {
        text.push_str(&format!("  {} ms old", outcome["ageMs"]));
    }
    if !word("error").is_empty() {
        text.push_str(": ");
        text.push_str(word("error"));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_outcome_is_one_line() {
        let dead = json!({
            "at": "2026-09-21T14:13:20Z", "status": "dead", "messageId": "m", "topic": "order.made", "key": "k",
            "destination": "shop", "attempt": 4, "ageMs": 1500, "error": "HTTP 500",
        });
        assert_eq!(
            text(&dead),
            "2026-09-21T14:13:20Z  dead      m  order.made  key k  -> shop  attempt 4  1500 ms old: HTTP 500"
        );
        let expanded = json!({"at": "t", "status": "expanded", "messageId": "m", "topic": "a", "attempt": 0});
        assert_eq!(text(&expanded), "t  expanded  m  a  attempt 0");
    }

    #[test]
    fn what_is_no_outcome_is_not_printed() {
        assert_eq!(outcome(b"\n").unwrap(), None);
        assert_eq!(outcome(b"{\"missed\":7}\n").unwrap(), None);
        assert!(outcome(b"<html>\n").is_err());
    }
}
