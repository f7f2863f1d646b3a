//! One message: where it came from, where it goes, and what happens next.

use std::{collections::HashSet, sync::Arc};

use axum::{
    Extension,
    extract::{Path, State},
    response::Html,
};
use maud::{Markup, html};
use queuebox_api::{checked::Route, status::CauseKind};
use queuebox_core::{
    Uuid,
    message::{Consumption, Format, State as MessageState},
    ports::{
        Scope,
        history::{HistoryRow, Search},
    },
};
use serde_json::Value;

use super::{
    Console,
    access::Visitor,
    endpoints::Names,
    format::{clock, short, when},
    page::{Page, Problem, Section, message_path, name, prose, reason, state_badge, table_name},
};
use crate::{
    causes::{self, Cause},
    replay::{self, Entry},
};

/// Characters of a payload that a page shows.
const PAYLOAD_SHOWN: usize = 100_000;
/// Rows among which the outbox row of a received message is looked for.
const FORWARDED_WINDOW: u32 = 10_000;

/// A message through both tables.
struct Journey {
    received: Option<Entry>,
    /// The outbox row that the application or the forward wrote; a parent with its children.
    sent: Vec<Entry>,
    /// The message was forwarded, and its outbox row may be among those that were not read.
    is_cut: bool,
}

/// `GET /console/messages/{table}/{id}`.
pub(super) async fn show(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Path((table, id)): Path<(String, String)>,
) -> Result<Html<String>, Problem> {
    let table = match table.as_str() {
        "outbox" => Scope::Outbox,
        "inbox" => Scope::Inbox,
        _ => return Err(Problem::not_found("There is no such table.")),
    };
    let id = Uuid::parse_str(&id).map_err(|_| Problem::invalid("That is not the id of a message."))?;
    let history = console.parts.history.as_ref();
    let Some(entry) = replay::show(history, table, id).await? else {
        return Err(Problem::not_found(format!(
            "There is no message {id} in the {}. Retention may have deleted it.",
            table_name(table)
        )));
    };
    let journey = follow(&console, table, &entry).await?;
    let (_, causes) = causes::now(&console.parts, &console.database).await;
    let row = &entry.entry.row;
    let name = name(row);
    let columns = journey
        .sent
        .iter()
        .flat_map(|it| &it.children)
        .map(|child| &child.0)
        .chain([row])
        .filter_map(|it| it.destination.clone())
        .collect();
    let names = Names::of(&console, columns).await;
    let content = html! {
        header.title {
            h1 { (short(name, 120)) }
            (state_badge(row))
        }
        (facts(table, row, entry.entry.trace_parent.as_deref()))
        (super::repair::of_message(&visitor, table, row))
        (super::retrying::actions(&visitor, table, &entry))
        @if entry.children.iter().map(|child| &child.0).chain([row]).any(super::edit::is_scheduled) {
            div.actions { a.button href={ (message_path(table, id)) "/cancel" } { "Cancel…" } }
        }
        section {
            h2 { "Path" }
            ol.path {
                @if let Some(received) = &journey.received { (received_step(received, row.id)) }
                @for sent in &journey.sent { (outbox_steps(&console, sent, row.id, &causes, &names)) }
            }
            @if journey.is_cut {
                p.muted.note {
                    "Its way through the outbox is not shown, because this page reads only a part of that table."
                    @if let Some(key) = row.key.as_deref().filter(|key| !key.is_empty()) {
                        " " a href={ "/console/messages?by=key&q=" (super::encoded(key)) } { "Search all messages for its key" }
                    }
                }
            }
        }
        @for sent in journey.sent.iter().filter(|sent| sent.entry.row.id != id) { (super::attempts::section(&console, "Failed attempts in the outbox", sent)) }
        (super::attempts::section(&console, "Failed attempts", &entry))
        (payload(&console, &entry))
        (headers(&entry))
        (super::erase::link(row))
    };
    Ok(Page::new(&short(name, 60), Section::Messages, content).live().show(&console, &visitor))
}

async fn follow(console: &Console, table: Scope, entry: &Entry) -> Result<Journey, Problem> {
    let history = console.parts.history.as_ref();
    if table == Scope::Inbox {
        return follow_received(console, entry).await;
    }
    let parent = match entry.entry.row.parent_id {
        Some(parent) => replay::show(history, Scope::Outbox, parent).await?,
        None => None,
    };
    let sent = parent.unwrap_or_else(|| entry.clone());
    let received = match inbox_id(&sent) {
        Some(id) => replay::show(history, Scope::Inbox, id).await?,
        None => None,
    };
    Ok(Journey { received, sent: vec![sent], is_cut: false })
}

/// Looks for the id of a received message among the newest rows of the outbox, which have it in a header.
async fn follow_received(console: &Console, entry: &Entry) -> Result<Journey, Problem> {
    let (history, row) = (console.parts.history.as_ref(), &entry.entry.row);
    let mut journey = Journey { received: Some(entry.clone()), sent: Vec::new(), is_cut: false };
    if row.state != MessageState::Processed {
        return Ok(journey);
    }
    let search = Search { text: row.id.to_string(), window: FORWARDED_WINDOW, limit: 10, ..Search::default() };
    let found = history.search(Scope::Outbox, &search).await?;
    // The copies have that header too, and may be so many that their original is not among the results.
    let mut originals: Vec<Uuid> = found.rows.iter().map(|it| it.parent_id.unwrap_or(it.id)).collect();
    let mut seen = HashSet::new();
    originals.retain(|id| seen.insert(*id));
    for id in originals {
        let original = replay::show(history, Scope::Outbox, id).await?;
        journey.sent.extend(original.filter(|it| it.entry.row.parent_id.is_none() && inbox_id(it) == Some(row.id)));
    }
    journey.is_cut = journey.sent.is_empty() && found.next.is_some() && row.consumption == Some(Consumption::Push);
    Ok(journey)
}

/// The inbox row that an outbox row was made of.
fn inbox_id(entry: &Entry) -> Option<Uuid> {
    let headers: Value = serde_json::from_str(&entry.entry.headers).ok()?;
    Uuid::parse_str(headers.get("x-inbox-id")?.as_str()?).ok()
}

fn facts(table: Scope, row: &HistoryRow, trace_parent: Option<&str>) -> Markup {
    let key = if table == Scope::Outbox { "Key" } else { "Aggregate" };
    html! {
        dl.facts {
            div { dt { "Id" } dd { code data-copy { (row.id) } } }
            @if let Some(value) = &row.key { div { dt { (key) } dd { code data-copy { (value) } } } }
            @if let Some(value) = row.endpoint() { div { dt { "Endpoint" } dd { code data-copy { (value) } } } }
            @if let Some(value) = &row.idempotency_key { div { dt { "Idempotency key" } dd { code data-copy { (value) } } } }
            @if let Some(value) = &row.event_type { div { dt { "Event type" } dd { (value) } } }
            @if let Some(value) = trace_parent.and_then(|parent| parent.split('-').nth(1)) { div { dt { "Trace id" } dd { code data-copy { (value) } } } }
            div { dt { "Created" } dd { (when(row.created_at_us)) " " span.muted { (clock(row.created_at_us)) } } }
        }
    }
}

fn received_step(entry: &Entry, shown: Uuid) -> Markup {
    let row = &entry.entry.row;
    let source = row.source.as_deref().unwrap_or_default();
    html! {
        li.(step_class(row, &[])) {
            div.step {
                (named(Scope::Inbox, row, shown, &html! { "Received from " strong { (source) } }))
                (state_badge(row))
            }
            p.muted { (when(row.created_at_us)) @if let Some(key) = &row.idempotency_key { ", idempotency key " code { (short(key, 80)) } } }
            @if let Some(error) = &row.last_error { p.why { (reason(error)) } }
        }
    }
}

fn outbox_steps(console: &Console, entry: &Entry, shown: Uuid, causes: &[Cause], names: &Names) -> Markup {
    let row = &entry.entry.row;
    let is_expanded = !entry.children.is_empty() || row.is_copied();
    html! {
        li.done {
            div.step { (named(Scope::Outbox, row, shown, &html! { "In the outbox as " strong { (row.topic.as_deref().unwrap_or_default()) } })) }
            p.muted { (when(row.created_at_us)) @if is_expanded { ", one message for each destination" } }
        }
        @if !is_expanded { (delivery(console, row, shown, causes, names)) }
        @for child in &entry.children { (delivery(console, &child.0, shown, causes, names)) }
    }
}

fn delivery(console: &Console, row: &HistoryRow, shown: Uuid, causes: &[Cause], names: &Names) -> Markup {
    let destinations = replay::destinations(row, &console.parts.relay.routes);
    let to = match destinations.as_slice() {
        [] if replay::is_conditional(row, &console.parts.relay.routes) => {
            "the destination that a condition selects".to_owned()
        }
        [] => "no destination".to_owned(),
        all => all.join(", "),
    };
    let attempts_max = row.max_attempts.unwrap_or(console.parts.relay.max_attempts(row.destination.as_deref()));
    let is_due = row.scheduled_at_us <= jiff::Timestamp::now().as_microsecond();
    let keeps_order = !console
        .parts
        .relay
        .destinations
        .iter()
        .any(|it| it.name == to && it.endpoints().is_some_and(|from| !from.is_ordered));
    html! {
        li.(step_class(row, &console.parts.relay.routes)) {
            div.step {
                (named(Scope::Outbox, row, shown, &html! { "To " strong { (to) } }))
                @if let Some(id) = row.endpoint() { (names.link(&to, id)) }
                (state_badge(row))
            }
            @match row.state {
                MessageState::Sent => p.muted { @if let Some(at) = row.finished_at_us { (when(at)) } @if row.attempt > 0 { ", after " (super::format::count(row.attempt.unsigned_abs().into(), "failed attempt")) } },
                MessageState::Pending | MessageState::Processing => {
                    @if row.attempt > 0 { p.muted { (row.attempt) " of " (attempts_max) " attempts failed." } }
                    @if !is_due { p { @if row.attempt == 0 && row.crashes == 0 { "Scheduled. It is sent " } @else { "Next attempt " } (when(row.scheduled_at_us)) "." } }
                    @else if let Some(cause) = holding(causes, &destinations) { p { "It waits: " (prose(&cause.message())) "." } }
                    @else { p.muted { "Due now." @if keeps_order { " Earlier messages of its key go first." } } }
                },
                _ if replay::is_stopped(row, &console.parts.relay.routes) => p.muted { "Stopped" @if let Some(at) = row.finished_at_us { " " (when(at)) } "." },
                _ => p.muted { "Given up after " (super::format::count(row.attempt.unsigned_abs().into(), "attempt")) @if let Some(at) = row.finished_at_us { ", " (when(at)) } ". It is not tried again by itself." },
            }
            @if let (Some(error), true) = (&row.last_error, row.state != MessageState::Sent || row.is_erased() || row.is_dropped()) { p.why { (reason(error)) } }
        }
    }
}

/// What keeps all messages for one of these destinations waiting.
pub(super) fn holding<'a>(causes: &'a [Cause], destinations: &[&str]) -> Option<&'a Cause> {
    let holds = |name: &String| {
        name == "database"
            || name == "outbox-poller"
            || destinations.iter().any(|to| *name == format!("destination.{to}"))
    };
    let kinds = [CauseKind::DestinationPaused, CauseKind::DestinationThrottled];
    causes.iter().find(|cause| {
        cause.is_timed && (cause.components.iter().any(holds) || destinations.iter().any(|to| cause.is(&kinds, to)))
    })
}

/// A step of the path; the message that the page shows needs no link.
fn named(table: Scope, row: &HistoryRow, shown: Uuid, text: &Markup) -> Markup {
    html! { @if row.id == shown { span { (text) } } @else { a href=(message_path(table, row.id)) { (text) } } }
}

fn step_class(row: &HistoryRow, routes: &[Route]) -> &'static str {
    match row.state {
        MessageState::Dead if replay::is_stopped(row, routes) => "stopped",
        MessageState::Sent if row.is_dropped() => "stopped",
        MessageState::Sent | MessageState::Processed => "done",
        MessageState::Dead => "dead",
        MessageState::Pending | MessageState::Processing => "open",
    }
}

fn payload(console: &Console, entry: &Entry) -> Markup {
    let text = &entry.entry.payload;
    let readable = serde_json::from_str::<Value>(text).and_then(|value| serde_json::to_string_pretty(&value));
    html! {
        section {
            h2 { "Payload" }
            @if entry.entry.row.is_erased() { p.muted { "Erased." } }
            @else if !console.shows_payloads() { p.muted { "Hidden by " code { "admin.showPayloads" } "." } }
            @else if entry.entry.format != Format::Json { (super::binary::payload(&entry.entry)) }
            @else { pre tabindex="0" { (short(&readable.unwrap_or_else(|_| text.clone()), PAYLOAD_SHOWN)) } }
        }
    }
}

fn headers(entry: &Entry) -> Markup {
    let Value::Object(headers) = replay::shown_headers(&entry.entry.headers) else { return html! {} };
    html! {
        @if !headers.is_empty() {
            section {
                h2 { "Headers" }
                dl.facts.headers {
                    @for (name, value) in &headers {
                        div { dt { (name) } dd { @match value { Value::String(text) => (text), other => (other) } } }
                    }
                }
            }
        }
    }
}
