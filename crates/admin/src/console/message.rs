//! One message: where it came from, where it goes, and what happens next.

use std::{collections::HashMap, sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::{Path, State},
    response::Html,
};
use maud::{Markup, html};
use queuebox_api::checked::Route;
use queuebox_core::{
    Uuid,
    message::{Format, State as MessageState},
    ports::{Scope, history::HistoryRow},
};
use serde_json::Value;
use tokio::time::Instant;

use super::{
    Console,
    access::Visitor,
    endpoints::Names,
    format::{clock, short, when},
    page::{Page, Problem, Section, message_path, name, reason, state_badge},
};
use crate::{
    causes,
    explain::{
        self, Diagnosis, Explainer,
        follow::{Origin, is_forwarded},
    },
    replay::{self, Entry},
};

/// Characters of a payload that a page shows.
const PAYLOAD_SHOWN: usize = 100_000;
/// Bytes of a payload that a page indents. Parsed JSON can take a hundred times the memory of its text.
const INDENTED_MAX: usize = 256 << 10;
/// The most rows whose wait a page explains. Each further copy has that on its own page.
const EXPLAINED_MAX: usize = 20;
/// A page whose path takes longer to find is not shown again by itself.
const SLOW: Duration = Duration::from_secs(1);

/// The diagnoses of the rows that are not delivered, by their ids.
type Diagnoses = HashMap<Uuid, Diagnosis>;

/// A message through both tables.
struct Journey {
    received: Option<Entry>,
    /// The outbox row that the application or the forward wrote; a parent with its children.
    sent: Vec<Entry>,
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
    let entry = replay::show(history, table, id).await?.ok_or_else(|| Problem::gone(&console, table, id))?;
    let began = Instant::now();
    let journey = follow(&console, table, &entry).await?;
    let is_live = began.elapsed() < SLOW;
    let diagnoses = diagnose(&console, &journey, id).await?;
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
        @if visitor.may_change() {
            (actions(&console, &visitor, table, &entry, &journey).await?)
        }
        section {
            h2 { "Path" }
            ol.path {
                @if let Some(received) = &journey.received { (received_step(received, row.id, &diagnoses)) }
                @for sent in &journey.sent { (outbox_steps(&console, sent, row.id, &diagnoses, &names)) }
            }
            @if is_forwarded(row) && journey.sent.is_empty() {
                p.muted.note {
                    "The outbox no longer has this message. "
                    @if console.keeps_sent() { "Retention has deleted it, or a user has discarded it." }
                    @else { "It was deleted on delivery, or a user has discarded it." }
                }
            }
        }
        @for sent in journey.sent.iter().filter(|sent| sent.entry.row.id != id) { (super::attempts::section(&console, "Failed attempts in the outbox", sent)) }
        (super::attempts::section(&console, "Failed attempts", &entry))
        (corrected_copies(&console, &entry).await?)
        (payload(&console, "Payload", &entry))
        (headers(&entry))
        @if visitor.may_change() { (super::erase::link(row)) }
    };
    Ok(Page { is_live, ..Page::new(&short(name, 60), Section::Messages, content) }.show(&console, &visitor))
}

/// A forwarded message has the actions of its row in the outbox, so that its receiver sees the same id again.
async fn actions(
    console: &Console,
    visitor: &Visitor,
    table: Scope,
    entry: &Entry,
    journey: &Journey,
) -> Result<Markup, Problem> {
    let (table, entry) = match journey.sent.first() {
        Some(sent) if table == Scope::Inbox => (Scope::Outbox, sent),
        _ => (table, entry),
    };
    let row = &entry.entry.row;
    let correct = super::edit::button(console, table, entry).await?;
    Ok(html! {
        (super::repair::of_message(visitor, table, row))
        (super::retrying::actions(visitor, table, entry, &correct))
        @if entry.children.iter().map(|child| &child.0).chain([row]).any(replay::is_scheduled) {
            div.actions { a.button href={ "/console/cancel?ids=" (row.id) } { "Cancel…" } }
        }
    })
}

/// The payloads of those copies of a message that a correction has changed.
async fn corrected_copies(console: &Console, original: &Entry) -> Result<Markup, Problem> {
    let mut copies =
        Vec::from_iter(original.children.iter().map(|child| &child.0).filter(|_| console.shows_payloads()));
    copies.sort_by_key(|row| (row.state == MessageState::Sent, row.attempt == 0));
    let mut sections = Vec::new();
    for row in copies.into_iter().take(EXPLAINED_MAX) {
        let history = console.parts.history.as_ref();
        let Some(copy) = replay::show_up_to(history, Scope::Outbox, row.id, replay::SMALL_PAYLOAD_MAX).await? else {
            continue;
        };
        if copy.lack().is_none() && copy.entry.payload != original.entry.payload {
            let to = row.destination.as_deref().unwrap_or_default();
            sections.push(payload(console, &format!("Corrected payload for {to}"), &copy));
        }
    }
    Ok(html! { @for section in sections { (section) } })
}

async fn follow(console: &Console, table: Scope, entry: &Entry) -> Result<Journey, Problem> {
    let history = console.parts.history.as_ref();
    if table == Scope::Inbox {
        let sent = explain::forwarded(history, &entry.entry.row).await?;
        return Ok(Journey { received: Some(entry.clone()), sent });
    }
    let parent = match entry.entry.row.parent_id {
        Some(parent) => replay::outline(history, Scope::Outbox, parent).await?,
        None => None,
    };
    let sent = parent.unwrap_or_else(|| entry.clone());
    let received = match Origin::of(&sent.entry) {
        Some(origin) => replay::outline(history, Scope::Inbox, origin.id).await?,
        None => None,
    };
    Ok(Journey { received, sent: vec![sent] })
}

async fn diagnose(console: &Console, journey: &Journey, shown: Uuid) -> Result<Diagnoses, Problem> {
    let (state, causes) = causes::now(&console.parts, &console.database, console.audience()).await;
    let obstacles = &causes::late::obstacles(&console.parts.relay, &state, &causes);
    let explainer = Explainer { history: console.parts.history.as_ref(), relay: &console.parts.relay, obstacles };
    let mut rows = Vec::from_iter(journey.received.iter().map(|it| (Scope::Inbox, &it.entry.row)));
    for sent in &journey.sent {
        rows.push((Scope::Outbox, &sent.entry.row));
        rows.extend(sent.children.iter().map(|child| (Scope::Outbox, &child.0)));
    }
    rows.retain(|(_, row)| replay::is_unfinished(row));
    rows.sort_by_key(|(_, row)| row.id != shown);
    let mut diagnoses = Diagnoses::new();
    for (table, row) in rows.into_iter().take(EXPLAINED_MAX) {
        diagnoses.extend(explainer.row(table, row.id).await?.map(|it| (row.id, it)));
    }
    Ok(diagnoses)
}

/// Why a row waits, or else the error with which it has ended.
fn why(row: &HistoryRow, diagnoses: &Diagnoses) -> Markup {
    html! {
        @if let Some(diagnosis) = diagnoses.get(&row.id) {
            p.explanation { (diagnosis.explanation()) }
            @if let Some(first) = &diagnosis.blocker {
                p { a href=(message_path(first.table(), first.message.row.id)) { "See the message that blocks it" } }
            }
        } @else if let Some(error) = &row.last_error { p.why { (reason(error)) } }
    }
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

fn received_step(entry: &Entry, shown: Uuid, diagnoses: &Diagnoses) -> Markup {
    let row = &entry.entry.row;
    let source = row.source.as_deref().unwrap_or_default();
    html! {
        li.(step_class(row, &[])) {
            div.step {
                (named(Scope::Inbox, row, shown, &html! { "Received from " strong { (source) } }))
                (state_badge(row))
            }
            p.muted { (when(row.created_at_us)) @if let Some(key) = &row.idempotency_key { ", idempotency key " code { (short(key, 80)) } } }
            (why(row, diagnoses))
        }
    }
}

fn outbox_steps(console: &Console, entry: &Entry, shown: Uuid, diagnoses: &Diagnoses, names: &Names) -> Markup {
    let row = &entry.entry.row;
    let is_expanded = !entry.children.is_empty() || row.is_copied();
    html! {
        li.done {
            div.step { (named(Scope::Outbox, row, shown, &html! { "In the outbox as " strong { (row.topic.as_deref().unwrap_or_default()) } })) }
            p.muted { (when(row.created_at_us)) @if is_expanded { ", one message for each destination" } }
        }
        @if !is_expanded { (delivery(console, row, shown, diagnoses, names)) }
        @for child in &entry.children { (delivery(console, &child.0, shown, diagnoses, names)) }
    }
}

fn delivery(console: &Console, row: &HistoryRow, shown: Uuid, diagnoses: &Diagnoses, names: &Names) -> Markup {
    let destinations = replay::destinations(row, &console.parts.relay.routes);
    let to = match destinations.as_slice() {
        [] if replay::is_conditional(row, &console.parts.relay.routes) => {
            "the destination that a condition selects".to_owned()
        }
        [] => "no destination".to_owned(),
        all => all.join(", "),
    };
    html! {
        li.(step_class(row, &console.parts.relay.routes)) {
            div.step {
                (named(Scope::Outbox, row, shown, &html! { "To " strong { (to) } }))
                @if let Some(id) = row.endpoint() { (names.link(&to, id)) }
                (state_badge(row))
            }
            @match row.state {
                MessageState::Sent => p.muted { @if let Some(at) = row.finished_at_us { (when(at)) } @if row.attempt > 0 { ", after " (super::format::count(row.attempt.unsigned_abs().into(), "failed attempt")) } },
                MessageState::Pending | MessageState::Processing => {},
                _ if replay::is_stopped(row, &console.parts.relay.routes) => p.muted { "Stopped" @if let Some(at) = row.finished_at_us { " " (when(at)) } "." },
                _ => p.muted { "Given up after " (super::format::count(row.attempt.unsigned_abs().into(), "attempt")) @if let Some(at) = row.finished_at_us { ", " (when(at)) } ". It is not tried again by itself." },
            }
            @if row.state != MessageState::Sent || row.is_erased() || row.is_dropped() { (why(row, diagnoses)) }
        }
    }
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

fn payload(console: &Console, title: &str, entry: &Entry) -> Markup {
    let text = &entry.entry.payload;
    html! {
        section {
            h2 { (title) }
            @if entry.entry.row.is_erased() { p.muted { "Erased." } }
            @else if !console.shows_payloads() { p.muted { "Hidden by " code { "admin.showPayloads" } "." } }
            @else if let Some(bytes) = entry.entry.omitted.payload_bytes { (omitted(&entry.entry.row, bytes)) }
            @else if entry.entry.format != Format::Json { (super::binary::payload(&entry.entry)) }
            @else { pre tabindex="0" { (short(indented(text).as_deref().unwrap_or(text), PAYLOAD_SHOWN)) } }
        }
    }
}

fn indented(json: &str) -> Option<String> {
    if json.len() > INDENTED_MAX {
        return None;
    }
    serde_json::to_string_pretty(&serde_json::from_str::<Value>(json).ok()?).ok()
}

/// Stands for a payload or headers that were not read.
fn omitted(row: &HistoryRow, bytes: u64) -> Markup {
    let table = if row.source.is_some() { Scope::Inbox } else { Scope::Outbox };
    html! {
        p { (bytes) " bytes, which is more than this worker can show. Export the message on a machine with more memory:" }
        pre { "queuebox dead-letters export -f MANIFESTS --table " (table.as_str()) " --state " (row.state.as_str()) " --id " (row.id) }
    }
}

fn headers(entry: &Entry) -> Markup {
    if let Some(bytes) = entry.entry.omitted.header_bytes {
        return html! { section { h2 { "Headers" } (omitted(&entry.entry.row, bytes)) } };
    }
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
