//! `queuebox dead-letters`: finished messages, by the rules of contract 11, directly in the Relay's database.

mod bulk;
pub mod cancel;
mod confirmation;
mod edit;

use std::sync::Arc;

use anyhow::bail;
use clap::{Args, Subcommand, ValueEnum};
use comfy_table::{Table, presets::ASCII_MARKDOWN};
use queuebox_admin::replay::{Lack, Request, RequestError, Verb, discard, list, replay, show};
use queuebox_api::checked;
use queuebox_catalog::Catalog;
use queuebox_core::{
    Uuid,
    ending::Ending,
    ports::{Scope, Store},
};
use queuebox_engine::inbox::intake::WebhookReplay;
use serde::Serialize;
use serde_json::{Value, json};

use self::confirmation::{Confirmation, print_dry_run};
use crate::{
    caller::caller,
    manifests::{self, Given, Loaded},
    output::{Output, Progress, print_json, print_pretty_json},
    store::checked_store,
};

/// `queuebox dead-letters`.
#[derive(Debug, Subcommand)]
pub enum DeadLetters {
    /// List dead letters with their reasons, newest first.
    List(Find),
    /// Count dead letters by destination and reason. Shows the 50 largest groups.
    Groups(bulk::Groups),
    /// Show one message with its payload, headers and failed attempts.
    Show(Show),
    /// Write dead letters with their payloads as JSON Lines, oldest first.
    Export(bulk::Export),
    /// Replace the payload or the headers of one dead letter or retrying message, and deliver it again.
    Correct(edit::Correct),
    /// Start the next attempt of one waiting message, or of all retries of a Destination or an endpoint.
    TryNow(edit::TryNow),
    /// Make a dead letter of one waiting message.
    GiveUp(edit::Retrying),
    /// Delete one message that is scheduled for later. `queuebox cancel` would keep it as a dead letter.
    Cancel(edit::Cancel),
    /// Deliver messages again. With --state, also messages that were delivered.
    Replay(Replay),
    /// Delete dead letters. QueueBox then no longer recognizes repeats of a received message.
    Discard(Change),
}

/// Dead letters are counted up to this number.
const COUNT_BOUND: u64 = 100_000;
/// Characters of a reason in a list.
const REASON_MAX: usize = 160;
/// The same for topics and keys. A UUID fits.
const NAME_MAX: usize = 40;

/// The table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum TableName {
    /// Messages to deliver.
    #[default]
    Outbox,
    /// Received messages.
    Inbox,
}

/// Filters. All conditions must hold.
#[derive(Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Filters {
    #[command(flatten)]
    #[serde(skip)]
    given: Given,

    /// The table.
    #[arg(long, value_enum, default_value_t)]
    #[serde(skip)]
    table: TableName,

    /// ID of the message. Can be repeated.
    #[arg(long = "id", value_name = "UUID")]
    ids: Vec<String>,

    /// Outbox: topic or topic pattern. Can be repeated.
    #[arg(long = "topic", value_name = "PATTERN")]
    topics: Vec<String>,

    /// Outbox: destination, or "(dropped)".
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,

    /// Outbox: the copies for this endpoint of endpointsFrom.
    #[arg(long, value_name = "ID")]
    endpoint: Option<String>,

    /// Outbox: key.
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    /// Inbox: source. Can be repeated.
    #[arg(long = "source", value_name = "NAME")]
    sources: Vec<String>,

    /// Inbox: event type.
    #[arg(long, value_name = "TYPE")]
    event_type: Option<String>,

    /// Inbox: aggregate ID, the key that orders received messages.
    #[arg(long, value_name = "ID")]
    aggregate_id: Option<String>,

    /// Inbox: push or pull.
    #[arg(long, value_name = "WAY")]
    consumption: Option<String>,

    /// Code of the reason, such as `attempts` or `no_route`.
    #[arg(long, value_name = "CODE")]
    code: Option<String>,

    /// Failed with a similar error: the text of another message. Times, numbers and IDs in it are ignored.
    #[arg(long, value_name = "TEXT")]
    error: Option<String>,

    /// In this group: a reason that `dead-letters groups` shows.
    #[arg(long, value_name = "REASON")]
    reason: Option<String>,

    /// Created after this time (ISO 8601).
    #[arg(long, value_name = "TIME")]
    created_after: Option<String>,

    /// Created before this time (ISO 8601).
    #[arg(long, value_name = "TIME")]
    created_before: Option<String>,

    /// Largest number of messages.
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
}

/// States, for commands that let the user choose them.
#[derive(Debug, Args, Serialize)]
pub struct States {
    /// State. Can be repeated. Default: dead.
    #[arg(long = "state", value_name = "STATE")]
    #[serde(rename = "state")]
    states: Vec<String>,
}

/// `queuebox dead-letters list`.
#[derive(Debug, Args, Serialize)]
pub struct Find {
    #[command(flatten)]
    #[serde(flatten)]
    filters: Filters,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    #[serde(skip)]
    output: Output,

    #[command(flatten)]
    #[serde(flatten)]
    states: States,

    /// Continue after the previous page.
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

/// `queuebox dead-letters show`.
#[derive(Debug, Args)]
pub struct Show {
    #[command(flatten)]
    given: Given,

    /// The table.
    #[arg(long, value_enum, default_value_t)]
    table: TableName,

    /// ID of the message.
    id: Uuid,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `queuebox dead-letters replay`.
#[derive(Debug, Args, Serialize)]
pub struct Replay {
    #[command(flatten)]
    #[serde(flatten)]
    change: Change,

    #[command(flatten)]
    #[serde(flatten)]
    states: States,

    /// Outbox: send the messages of --destination to this destination instead. A route for their topic must name it.
    #[arg(long, value_name = "NAME", requires = "destination")]
    to: Option<String>,
}

/// Options of `queuebox dead-letters discard`, which `replay` shares.
#[derive(Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    #[command(flatten)]
    #[serde(flatten)]
    filters: Filters,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    #[serde(skip)]
    output: Output,

    #[command(flatten)]
    #[serde(flatten)]
    confirmation: Confirmation,

    /// Inbox: include messages that were rejected when they arrived (not_json, rejected), and refused webhooks whose JSON
    /// can be passed on only in another form.
    #[arg(long)]
    include_rejected: bool,
}

impl TableName {
    fn scope(self) -> Scope {
        match self {
            Self::Outbox => Scope::Outbox,
            Self::Inbox => Scope::Inbox,
        }
    }
}

impl Filters {
    /// Every filter belongs to one of the tables. The error names the option as the user wrote it.
    fn fit_the_table(&self) -> Result<(), manifests::WrongUsage> {
        let of_outbox = [
            ("--topic", !self.topics.is_empty()),
            ("--destination", self.destination.is_some()),
            ("--endpoint", self.endpoint.is_some()),
            ("--key", self.key.is_some()),
        ];
        let of_inbox = [
            ("--source", !self.sources.is_empty()),
            ("--event-type", self.event_type.is_some()),
            ("--aggregate-id", self.aggregate_id.is_some()),
            ("--consumption", self.consumption.is_some()),
        ];
        let (others, table) = match self.table {
            TableName::Outbox => (&of_inbox[..], "inbox"),
            TableName::Inbox => (&of_outbox[..], "outbox"),
        };
        match others.iter().find(|(_, given)| *given) {
            Some((option, _)) => Err(manifests::WrongUsage(format!("{option} requires --table {table}"))),
            None => Ok(()),
        }
    }

    /// The request of a command. `options` contains these filters, and has the field names of the admin API.
    fn request(&self, verb: Verb, options: &impl Serialize) -> anyhow::Result<Request> {
        self.fit_the_table()?;
        let Value::Object(mut fields) = serde_json::to_value(options)? else { bail!("options must be a struct") };
        // These are the values of options that were not used.
        fields.retain(|_, value| ![json!(null), json!(false), json!([])].contains(value));
        Request::parse(self.table.scope(), verb, &fields)
            .map_err(|error| manifests::WrongUsage(error.to_string()).into())
    }
}

async fn open(given: &Given) -> anyhow::Result<(Arc<checked::Relay>, Arc<dyn Store>)> {
    let loaded = manifests::load(given)?;
    let store = checked_store(&loaded).await?;
    Ok((loaded.relay, store))
}

/// Builds the HTTP Sources for a replay in `table`. Only the inbox has refused webhooks.
fn webhook_replay(loaded: &Loaded, store: &Arc<dyn Store>, table: Scope) -> anyhow::Result<WebhookReplay> {
    if table == Scope::Outbox {
        return Ok(WebhookReplay::default());
    }
    Ok(Catalog::new(&loaded.relay, loaded.secrets.clone()).webhook_replay(store.clone())?)
}

/// Carries out `queuebox dead-letters …`.
///
/// # Errors
/// An invalid filter, or the database.
pub async fn run(command: &DeadLetters) -> anyhow::Result<()> {
    match command {
        DeadLetters::List(find) => print_list(find).await,
        DeadLetters::Groups(options) => bulk::groups(options).await,
        DeadLetters::Export(options) => bulk::export(options).await,
        DeadLetters::Correct(options) => edit::correct(options).await,
        DeadLetters::TryNow(options) => edit::try_now(options).await,
        DeadLetters::GiveUp(options) => edit::give_up(options).await,
        DeadLetters::Cancel(options) => edit::cancel(options).await,
        DeadLetters::Show(one) => print_row(one).await,
        DeadLetters::Replay(replay) => apply(&replay.change, Verb::Replay, replay).await,
        DeadLetters::Discard(change) => apply(change, Verb::Discard, change).await,
    }
}

async fn print_list(find: &Find) -> anyhow::Result<()> {
    let request = find.filters.request(Verb::List, find)?;
    let (relay, store) = open(&find.filters.given).await?;
    let page = list(store.as_ref(), &relay.routes, find.filters.table.scope(), &request).await?;
    let page = page.with_max_attempts(&relay);
    if find.output == Output::Json {
        return print_json(&page);
    }
    if find.filters.table == TableName::Outbox {
        let inbox = store.inbox_backlog(COUNT_BOUND).await?.iter().map(|source| source.dead).sum::<u64>();
        if inbox > 0 {
            eprintln!("The inbox also has {inbox} dead letter(s). List them with --table inbox.");
        }
    }
    if page.items.is_empty() {
        match page.next {
            Some(next) => outln!("Nothing matches among the messages read so far. More: --cursor {next}"),
            None => outln!("No messages found."),
        }
        if find.states.states.is_empty() && request.filter.is_given() {
            eprintln!("Only dead letters were searched. Use --state for other messages.");
        }
        return Ok(());
    }
    let mut table = Table::new();
    let has_endpoints = page.items.iter().any(|item| item.0.endpoint().is_some());
    let header = ["id", "state", "topic", "key", "attempt", "why"].into_iter();
    table.load_style(ASCII_MARKDOWN).set_header(header.chain(has_endpoints.then_some("endpoint")));
    for item in &page.items {
        let row = &item.0;
        let endpoint = has_endpoints.then(|| short(row.endpoint().unwrap_or_default(), REASON_MAX));
        let why = if row.ending() == Some(Ending::Dropped) { Some("dropped") } else { row.last_error.as_deref() };
        let cells = [
            row.id.to_string(),
            row.state.as_str().to_owned(),
            short(row.topic.as_deref().or(row.source.as_deref()).unwrap_or_default(), NAME_MAX),
            short(row.key.as_deref().unwrap_or_default(), NAME_MAX),
            row.attempt.to_string(),
            short(why.unwrap_or_default(), REASON_MAX),
        ];
        table.add_row(cells.into_iter().chain(endpoint));
    }
    outln!("{table}");
    if let Some(next) = page.next {
        outln!("More: --cursor {next}");
    }
    Ok(())
}

/// A list shows the start of a text in one line. `show` prints it completely.
fn short(text: &str, max: usize) -> String {
    let line: String = text.lines().next().unwrap_or_default().chars().take(max).collect();
    format!("{}{}", crate::output::printable(&line), if line.len() < text.len() { "…" } else { "" })
}

/// An id does not tell its table, so an error about a missing message says how to look in the other one.
fn other_table(table: TableName) -> String {
    let other = if table == TableName::Inbox { "outbox" } else { "inbox" };
    format!("For a message of the {other}, use --table {other}.")
}

async fn print_row(one: &Show) -> anyhow::Result<()> {
    let (relay, store) = open(&one.given).await?;
    let Some(entry) = show(store.as_ref(), one.table.scope(), one.id).await? else {
        bail!("message {} not found in the {:?} table. {}", one.id, one.table, other_table(one.table));
    };
    let entry = entry.with_max_attempts(&relay);
    let has_failed = one.table == TableName::Outbox && entry.entry.row.attempt > 0;
    if let Some(lack) = store.lack("outbox", "failed_attempts").filter(|_| has_failed) {
        eprintln!("Only the last error is kept. To keep all attempts: {lack}");
    }
    if !entry.entry.omitted.is_nothing() {
        eprintln!("\"omitted\" has only the size of the message, because {}", Lack::TooLarge.explanation());
    }
    if one.output == Output::Json {
        return print_json(&entry);
    }
    print_pretty_json(&entry)
}

async fn apply(change: &Change, verb: Verb, options: &impl Serialize) -> anyhow::Result<()> {
    let request = change.filters.request(verb, options)?;
    if !request.filter.is_given() {
        return Err(manifests::WrongUsage(RequestError::NoFilter(verb).to_string()).into());
    }
    let loaded = manifests::load(&change.filters.given)?;
    let store = checked_store(&loaded).await?;
    let routes = &loaded.relay.routes;
    let caller = caller();
    let table = change.filters.table.scope();
    let act = async |request: &Request| -> anyhow::Result<_> {
        let what = match (request.dry_run, verb) {
            (true, _) => "Searching",
            (false, Verb::Discard) => "Discarding",
            (false, _) => "Moving to pending",
        };
        let shown = Progress::of_rows(what, change.output);
        let progress = |rows: u64| shown.at(rows);
        Ok(match verb {
            Verb::Discard => discard(store.as_ref(), routes, table, request, &caller, &progress).await?,
            _ => {
                let webhooks = webhook_replay(&loaded, &store, table)?;
                replay(store.as_ref(), routes, &webhooks, table, request, &caller, &progress).await?
            }
        })
    };
    let word = if verb == Verb::Discard { "discarded" } else { "moved to pending" };
    let outcome = change.confirmation.carry_out(request.clone(), change.output, word, act).await?;
    if change.output == Output::Json {
        return print_json(&outcome.to_json());
    }
    match &outcome.dry_run {
        Some(found) => print_dry_run(found, word),
        None => outln!("{} {word}.", count(outcome.done, "message")),
    }
    for sentence in outcome.differences.sentences() {
        outln!("{sentence}");
    }
    if outcome.without_route > 0 {
        let to = request.to.as_deref().or(request.filter.destination.as_deref()).unwrap_or("the same destination");
        outln!("Skipped {} whose topic has no route to {to}.", count(outcome.without_route, "message"));
    }
    for (from, to) in &outcome.redirections {
        outln!("To send those of {from} to {to} instead, use --destination {from} --to {to}");
    }
    if let Some(counts) = outcome.webhooks.describe() {
        outln!("{}", crate::output::printable(&counts));
    }
    if outcome.skipped > 0 && table == Scope::Inbox {
        let skipped = count(outcome.skipped, "cancelled or doubtful message");
        outln!("Skipped {skipped}. Use --code cancelled, --code doubtful_repeat or --id to send them.");
    } else if outcome.skipped > 0 {
        let skipped = count(outcome.skipped, "cancelled or expired message");
        outln!("Skipped {skipped}. Use --code cancelled, --code expired or --id to send them.");
    }
    if let Some(held_keys) = &outcome.held_keys {
        outln!("{}", held_keys.describe());
        outln!("To free a key, delete its expired messages, or send them late:");
        for verb in ["discard", "replay"] {
            let command = format!("`queuebox dead-letters {verb} --code expired --key KEY --destination NAME`");
            outln!("  {}", crate::advice::in_text(&command));
        }
    }
    if outcome.maybe_saved > 0 {
        let skipped = count(outcome.maybe_saved, "message");
        outln!("Skipped {skipped} whose handler may have saved its writes. Check each, then use --id to send it.");
    }
    if outcome.left_rejected > 0 {
        let rejected = count(outcome.left_rejected, "message");
        outln!("Skipped {rejected} that QueueBox rejected on arrival. Use --include-rejected to include them.");
    }
    Ok(())
}

/// `1 message`, `2 messages`.
fn count(number: u64, what: &str) -> String {
    if number == 1 { format!("1 {what}") } else { format!("{number} {what}s") }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        replay: Replay,
    }

    #[test]
    fn options_make_the_same_request_as_the_admin_api() {
        let (id, time) = (Uuid::nil(), "2026-01-31T08:00:00Z");
        let cases = [
            (String::new(), json!({})),
            (
                format!(
                    "--id {id} --topic a.* --destination d --key k --code attempts --error e --limit 2 --state sent"
                ),
                json!({ "ids": [id], "topics": ["a.*"], "destination": "d", "key": "k", "code": "attempts",
                    "error": "e", "limit": 2, "state": ["sent"] }),
            ),
            (
                format!(
                    "--table inbox --source s --event-type t --aggregate-id a --consumption pull \
                     --created-after {time} --created-before {time} --dry-run --include-rejected"
                ),
                json!({ "sources": ["s"], "eventType": "t", "aggregateId": "a", "consumption": "pull",
                    "createdAfter": time, "createdBefore": time, "dryRun": true, "includeRejected": true }),
            ),
        ];
        for (options, body) in cases {
            let Line { replay } = Line::parse_from(format!("replay -f manifests {options}").split_whitespace());
            let filters = &replay.change.filters;
            let expected = Request::parse(filters.table.scope(), Verb::Replay, body.as_object().unwrap()).unwrap();
            assert_eq!(filters.request(Verb::Replay, &replay).unwrap(), expected);
        }
    }
}
