//! `queuebox explain`: why the messages of a Relay wait, or one message, or those of one key.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use clap::{Args, builder::NonEmptyStringValueParser};
use queuebox_admin::explain::{Diagnosis, Explainer, KeyReport, Obstacles};
use queuebox_api::status::{Cause, NamedMessage, PullBacklog, WorkerStatus};
use queuebox_core::{Uuid, ports::Scope};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{ANSWER_MAX, Worker, base, causes, endpoints, explanation, groups, handlers, read, read_with_errors};
use crate::{
    advice,
    manifests::{Loaded, WrongUsage},
    output::{Output, print_json},
    store::checked_store,
};

/// How long the explanation of one message waits for a worker, which it can do without.
const WORKER_PATIENCE: Duration = Duration::from_secs(1);

/// `queuebox explain`.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Options {
    #[command(flatten)]
    common: super::Options,

    /// Explain the messages with this ID, key, aggregate ID or sender's event ID. Needs the manifests, but no worker.
    #[arg(value_name = "TEXT", conflicts_with_all = ["id", "key"], value_parser = NonEmptyStringValueParser::new())]
    text: Option<String>,

    /// Explain the message with this ID, in either table. Needs the manifests, but no worker.
    #[arg(long, value_name = "UUID", conflicts_with = "key")]
    id: Option<Uuid>,

    /// Explain the messages with this key, aggregate ID or sender's event ID. Needs the manifests, but no worker.
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    key: Option<String>,
}

/// Runs the command.
///
/// # Errors
/// The worker or the database cannot be reached, or there is no message with the id.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let (base, loaded) = base(&options.common)?;
    let common = &options.common;
    let key = options.key.as_ref().or(options.text.as_ref());
    if options.id.is_none() && key.is_none() {
        return Box::pin(explain_relay(&base, loaded.as_ref(), common)).await;
    }
    let Some(loaded) = loaded else {
        let message = match options.text.as_deref().filter(|text| crate::is_manifest(text)) {
            Some(path) => format!("unexpected argument {path}; use -f {path}"),
            None => "--id, --key and TEXT read the database: name the manifests with -f".to_owned(),
        };
        bail!(WrongUsage(message));
    };
    let (store, causes) = tokio::join!(checked_store(&loaded), causes_of_worker(&base, &loaded, common));
    let store = store?;
    if let (Err(error), Some(_)) = (&causes, &options.common.url) {
        eprintln!("using only the database: {error:#}");
    }
    let obstacles = &Obstacles::read(store.as_ref(), &loaded.relay, &causes.unwrap_or_default()).await?;
    let explainer = Explainer { history: store.as_ref(), relay: &loaded.relay, obstacles };
    if let Some(id) = options.id.or_else(|| options.text.as_ref()?.parse().ok()) {
        let found = explainer.id(id).await?;
        // Keys and the ids of events may be UUIDs too.
        if !found.is_empty() || key.is_none() {
            return print_message(id, &found, common);
        }
    }
    let key = key.map_or("", String::as_str);
    print_key(key, &explainer.key(key).await?, common)
}

async fn causes_of_worker(base: &str, loaded: &Loaded, options: &super::Options) -> anyhow::Result<Vec<Cause>> {
    let response = timeout(WORKER_PATIENCE, read(&format!("{base}/status"))).await;
    let (status, _) = response.with_context(|| format!("no response from {base}"))??;
    let worker = Worker { base, status: &status, is_chosen: options.url.is_some() };
    if let Some(difference) = worker.difference(loaded).await {
        bail!(difference);
    }
    if worker.has_other_content(loaded) {
        eprintln!("warning: {base} has loaded other manifests, so it may route differently. SIGHUP reloads them");
    }
    Ok(status.causes)
}

fn print_message(id: Uuid, found: &[Diagnosis], options: &super::Options) -> anyhow::Result<()> {
    if found.is_empty() {
        bail!(
            "there is no message {id} in the outbox or the inbox: its transaction has not committed, or it was \
             deleted after its delivery"
        );
    }
    match options.output {
        Output::Json => print_json(&json!({ "messages": as_json(found)? }))?,
        Output::Text => out!("{}", advice::in_lines(&paragraphs(found))),
    }
    Ok(())
}

fn print_key(key: &str, report: &KeyReport, options: &super::Options) -> anyhow::Result<()> {
    let KeyReport { waiting, dead_letters, is_cut, is_unknown, messages } = report;
    if options.output == Output::Json {
        let messages = as_json(messages)?;
        print_json(
            &json!({ "waiting": waiting, "deadLetters": dead_letters, "hasMore": *is_cut || *is_unknown, "messages": messages }),
        )?;
        return Ok(());
    }
    let at_least = if *is_cut { "at least " } else { "" };
    outln!("Key {key:?}: {at_least}{waiting} waiting, {dead_letters} dead.");
    if *is_unknown {
        outln!("The search for its finished messages takes too long. The console can search them all.");
    } else if messages.is_empty() {
        outln!("No message has this key or ID. Retention may have deleted it.");
    }
    out!("{}", advice::in_lines(&paragraphs(messages)));
    Ok(())
}

fn as_json(messages: &[Diagnosis]) -> anyhow::Result<Value> {
    advice::in_json(&Vec::from_iter(messages.iter().map(Diagnosis::to_json)))
}

fn paragraphs(messages: &[Diagnosis]) -> String {
    messages.iter().filter_map(|it| paragraph(&it.named(), "", true)).collect()
}

fn paragraph(message: &NamedMessage, indent: &str, has_advice: bool) -> Option<String> {
    let advice = message.advice.as_ref().filter(|_| has_advice).map(|advice| format!("{indent}  {advice}\n"));
    let (title, explanation) = (message.title.as_ref()?, message.explanation.as_ref()?);
    Some(format!("{indent}{title}\n{indent}  {explanation}\n{}", advice.unwrap_or_default()))
}

/// Prints a cause with the messages that it names. The advice for the first one fits the others too.
pub(super) fn numbered((index, cause): (usize, &Cause)) -> String {
    let messages = cause.messages.iter().enumerate().filter_map(|(place, it)| paragraph(it, "   ", place == 0));
    format!("{}. {}.\n{}", index + 1, cause.message, messages.collect::<String>())
}

async fn explain_relay(base: &str, loaded: Option<&Loaded>, options: &super::Options) -> anyhow::Result<()> {
    let (mut status, _) = read_with_errors(base, loaded)
        .await
        .map_err(|error| anyhow!("{error:#}. With --id or --key, the database is enough"))?;
    if let Some(loaded) = loaded {
        Worker { base, status: &status, is_chosen: options.url.is_some() }.confirm(loaded).await?;
    }
    if options.output == Output::Json {
        print_json(&causes(&status).map(advice::in_text).collect::<Vec<_>>())?;
        return Ok(());
    }
    if let Some(loaded) = loaded {
        optional("read the messages", describe_messages(&mut status, loaded)).await;
    }
    out!("{}", advice::in_lines(&(explanation(&status) + &handlers(&status))));
    if let Some(loaded) = loaded {
        out!("{}", optional("name the endpoints", endpoints::lines(loaded)).await);
        out!("{}", optional("name the groups", groups::lines(base, loaded)).await);
    } else if status.causes.iter().any(|cause| !cause.messages.is_empty()) {
        outln!("For keys and whole errors, name the manifests with -f. The worker's log has the errors too.");
    }
    Ok(())
}

/// Runs a step that the explanation can do without, and reports its failure.
async fn optional<T: Default>(what: &str, step: impl Future<Output = anyhow::Result<T>>) -> T {
    let result = Box::pin(timeout(ANSWER_MAX, step)).await.context("no response in time").flatten();
    result.inspect_err(|error| eprintln!("cannot {what}: {error:#}")).unwrap_or_default()
}

/// Reads the keys and errors of the named messages from the database, which needs no login at the worker.
async fn describe_messages(status: &mut WorkerStatus, loaded: &Loaded) -> anyhow::Result<()> {
    if status.causes.iter().all(|cause| cause.messages.is_empty()) {
        return Ok(());
    }
    let store = checked_store(loaded).await?;
    let obstacles = &Obstacles::read(store.as_ref(), &loaded.relay, &status.causes).await?;
    let explainer = Explainer { history: store.as_ref(), relay: &loaded.relay, obstacles };
    for cause in &mut status.causes {
        for named in &mut cause.messages {
            let table = if named.table == "inbox" { Scope::Inbox } else { Scope::Outbox };
            if let Some(diagnosis) = explainer.row(table, named.id.parse()?).await? {
                *named = diagnosis.named();
                cause.message = cause.message.replace(PullBacklog::HIDDEN, "see below");
            }
        }
    }
    Ok(())
}
