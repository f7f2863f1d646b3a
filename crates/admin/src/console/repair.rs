//! Sends messages again or discards them: first what it would do, then the doing, both by [`crate::replay`].

use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Path, Query, State},
    response::{Html, IntoResponse, Redirect, Response},
};
use maud::{Markup, html};
use queuebox_core::{
    Uuid,
    message::State as MessageState,
    ports::{
        Scope,
        history::{Direction, HistoryFilter, HistoryRow},
    },
};
use serde_json::{Map, Value, json};

use super::{
    Console, Pairs,
    access::Visitor,
    confirmation,
    consequences::{self, id_after_replay},
    export,
    filters::{self, time_field},
    format::{count, number},
    guard::check_form,
    list::messages,
    page::{Page, Problem, Section, message_path},
};
use crate::{
    admin,
    replay::{self, Caller, DryRun, Identity, Listed, Outcome, Request, RequestError, Verb},
};

/// Messages that one request moves at most, oldest first, unless it has a limit. The rest needs another one.
const LIMIT: u64 = 10_000;

/// Which rows are meant, and what is done with them.
pub(super) struct Asked {
    verb: Verb,
    pub table: Scope,
    fields: Map<String, Value>,
}

impl Asked {
    /// The fields of the admin API, as a form sends them: what was left empty is not there.
    fn parse(verb: &str, pairs: &Pairs) -> Result<Self, Problem> {
        let verb = match verb {
            "replay" => Verb::Replay,
            "discard" => Verb::Discard,
            _ => return Err(Problem::not_found("There is no such page.")),
        };
        Self::of(verb, pairs)
    }

    pub fn of(verb: Verb, pairs: &Pairs) -> Result<Self, Problem> {
        let table = match value(pairs, "table") {
            Some("inbox") => Scope::Inbox,
            Some("outbox") | None => Scope::Outbox,
            Some(_) => return Err(Problem::not_found("There is no such table.")),
        };
        let is_own = |name: &str| {
            ["table", "token", "sample", "done", super::once::FIELD].contains(&name)
                || confirmation::RESULT_NAMES.contains(&name)
        };
        let pairs = super::filled(pairs);
        let given = pairs.iter().filter(|(name, _)| !is_own(name));
        let fields = given.map(|(name, value)| {
            (name.clone(), if name.starts_with("created") { in_utc(value) } else { value.clone() })
        });
        let mut fields = admin::fields_of(fields).map_err(|failure| Problem::invalid(failure.error))?;
        // A wrong backlog must stop as a whole.
        if !matches!(verb, Verb::Export | Verb::Cancel) {
            fields.entry("limit").or_insert(json!(LIMIT));
        }
        Ok(Self { verb, table, fields })
    }

    pub fn request(&self) -> Result<Request, Problem> {
        Ok(Request::parse(self.table, self.verb, &self.fields)?)
    }

    /// Finds what the request would take.
    pub async fn preview(&self, console: &Console, visitor: &Visitor) -> Result<Outcome, Problem> {
        let mut fields = self.fields.clone();
        fields.insert("dryRun".to_owned(), true.into());
        let mut request = Request::parse(self.table, self.verb, &fields)?;
        request.listed_max = confirmation::LISTED_MAX;
        Ok(self.run(console, visitor, &request).await?)
    }

    /// Takes what the page at the address `preview` has shown.
    pub async fn confirm(&self, console: &Console, visitor: &Visitor, preview: String) -> Result<Outcome, Problem> {
        let request = self.request()?;
        let outcome = match request.confirm {
            Some(_) => self.run(console, visitor, &request).await,
            None => Err(RequestError::Outdated("Look at a new preview.")),
        };
        outcome.map_err(|error| Problem::of_confirmation(error, preview))
    }

    async fn run(&self, console: &Console, visitor: &Visitor, request: &Request) -> Result<Outcome, RequestError> {
        let (history, routes) = (console.parts.history.as_ref(), console.parts.relay.routes.as_slice());
        let (webhooks, caller) = (&console.parts.webhooks, Caller(visitor.name.clone()));
        match self.verb {
            Verb::Discard => replay::discard(history, routes, self.table, request, &caller, &|_| {}).await,
            Verb::Cancel => replay::cancel_matching(history, routes, self.table, request, &caller, &|_| {}).await,
            _ => replay::replay(history, routes, webhooks, self.table, request, &caller, &|_| {}).await,
        }
    }

    fn text(&self, name: &str) -> &str {
        self.fields.get(name).and_then(Value::as_str).unwrap_or_default()
    }
}

pub(super) fn value<'a>(pairs: &'a Pairs, name: &str) -> Option<&'a str> {
    pairs.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
}

/// A time field of a browser has no offset, and no seconds when they are zero.
pub(super) fn in_utc(text: &str) -> String {
    match text.len() {
        16 => format!("{text}:00Z"),
        19 => format!("{text}Z"),
        _ => text.to_owned(),
    }
}

/// `GET /console/dead-letters/{replay,discard}`: what it would do.
pub(super) async fn preview(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Path(verb): Path<String>,
    Query(pairs): Query<Pairs>,
) -> Result<Html<String>, Problem> {
    let asked = Asked::parse(&verb, &pairs)?;
    let mut outcome = asked.preview(&console, &visitor).await?;
    let found = outcome.dry_run.take().unwrap_or_default();
    let rows = rows_of(&console, asked.table, &found.sample).await?;
    let messages = count(found.matched, "message");
    let is_discard = asked.verb == Verb::Discard;
    let title = match (found.matched, is_discard) {
        (0, _) => "No such messages".to_owned(),
        (_, false) if !asked.text("to").is_empty() => format!("Send {messages} to {}?", asked.text("to")),
        (_, false) => format!("Send {messages} again?"),
        (_, true) => format!("Discard {messages}?"),
    };
    let content = html! {
        h1 { (title) }
        @if found.matched > 0 {
            (list_consequences(&console, &asked, &found).await)
            form.confirm method="post" action={ "/console/dead-letters/" (verb) } {
                input type="hidden" name="token" value=(visitor.form_token);
                @for (name, value) in pairs.iter().filter(|(name, _)| name != "token" && name != "sample") { input type="hidden" name=(name) value=(value); }
                @for id in &found.sample { input type="hidden" name="sample" value=(id); }
                (confirmation::field(&found.preview))
                @if is_discard && console.shows_payloads() { button type="submit" formaction=(export::PATH) { "Export " (messages) } }
                @if is_discard { button.danger type="submit" { "Discard " (messages) } }
                @else { button.primary type="submit" { "Send " (messages) " again" } }
                a href="/console/dead-letters" { "Cancel" }
            }
        }
        (consequences::left(asked.table, &outcome, &pairs))
        @if found.matched == 0 { (ways_out(&asked, &pairs)) }
        (narrow(&asked, &pairs))
        @if !rows.is_empty() {
            section {
                h2 { @if found.matched > rows.len() as u64 { "The oldest " (rows.len()) } @else { "Messages" } }
                (list(&console, asked.table, &rows).await)
            }
        }
    };
    Ok(Page::new("Dead letters", Section::DeadLetters, content).show(&console, &visitor))
}

/// Leads from a preview without messages to those that the user may have meant.
fn ways_out(asked: &Asked, pairs: &Pairs) -> Markup {
    let in_list = |(name, value): &(String, String)| {
        let name = if name == "aggregateId" { "key" } else { name };
        filters::NAMES.contains(&name).then(|| (name.to_owned(), value.clone()))
    };
    let list = format!("/console/messages?{}", super::query(&pairs.iter().filter_map(in_list).collect()));
    let (destination, endpoint) = (asked.text("destination"), asked.text("endpoint"));
    html! {
        p { "Messages that still wait or are being retried are no dead letters. QueueBox sends those by itself." }
        div.actions {
            @if !destination.is_empty() && !endpoint.is_empty() {
                a.button href=(super::endpoints::path(destination, endpoint)) { "Go to the endpoint, to try them now" }
            }
            a href=(list) { "List the messages in any state" }
            a href="/console/dead-letters" { "Back to the dead letters" }
        }
    }
}

async fn list_consequences(console: &Console, asked: &Asked, found: &DryRun) -> Markup {
    let target = if asked.text("to").is_empty() { asked.text("destination") } else { asked.text("to") };
    html! {
        ul.consequences {
            (consequences::of_some(console, asked.verb, &found.effects).await)
            @if asked.verb == Verb::Discard {
                li { "They are deleted, and cannot be brought back." }
                (export::advice(console))
                @if asked.table == Scope::Inbox { li { "A sender that repeats one of them is not recognized any more." } }
                @if asked.table == Scope::Inbox && found.keys > 0 { li { "If later messages of their aggregates wait for them, those go on." } }
            } @else {
                (consequences::of_outage(console, target).await)
                li { "Each starts again with all of its attempts." }
                li { (id_after_replay(asked.table)) }
                @if asked.table == Scope::Inbox { li { "A refused webhook passes its Source again instead, and gets a new id." } }
                @if found.keys > 0 { li { "They have " (count(found.keys, "key")) ". Later messages of " @if found.keys == 1 { "this key" } @else { "these keys" } " may have been delivered already; these arrive after them." } }
            }
            @if asked.fields.get("limit").and_then(Value::as_u64) == Some(found.matched) { li { "These are the oldest " (number(found.matched)) ". Repeat it for the rest." } }
        }
    }
}

/// A smaller choice of the same messages.
fn narrow(asked: &Asked, pairs: &Pairs) -> Markup {
    let key = if asked.table == Scope::Outbox { "key" } else { "aggregateId" };
    let shown = ["createdAfter", "createdBefore", key];
    let time = |name: &str| time_field(asked.text(name)).unwrap_or_default();
    html! {
        details.narrow open[shown.iter().any(|name| !asked.text(name).is_empty())] {
            summary { "Only some of them" }
            form method="get" {
                @for (name, value) in pairs.iter().filter(|(name, _)| !shown.contains(&name.as_str())) { input type="hidden" name=(name) value=(value); }
                label { "Created after (UTC)" input type="datetime-local" step="1" name="createdAfter" value=(time("createdAfter")); }
                label { "Created before (UTC)" input type="datetime-local" step="1" name="createdBefore" value=(time("createdBefore")); }
                label { @if asked.table == Scope::Outbox { "Key" } @else { "Aggregate" } input type="text" name=(key) value=(asked.text(key)); }
                button type="submit" { "Show" }
            }
        }
    }
}

/// `POST /console/dead-letters/{replay,discard}`.
pub(super) async fn act(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Path(verb): Path<String>,
    Form(pairs): Form<Pairs>,
) -> Result<Response, Problem> {
    check_form(&visitor, value(&pairs, "token"))?;
    let asked = Asked::parse(&verb, &pairs)?;
    let path = format!("/console/dead-letters/{verb}");
    let preview = format!("{path}?{}", confirmation::filters(&pairs));
    let Outcome { done, webhooks, differences, .. } = asked.confirm(&console, &visitor, preview).await?;
    let mut result = confirmation::result_pairs(differences, &pairs);
    if let Some(counts) = webhooks.describe() {
        return Ok(replayed_webhooks(&console, &visitor, done, &counts, &confirmation::notes(&path, &result)));
    }
    // One message is watched on its own page.
    let only = match asked.fields.get("ids").and_then(Value::as_array).map(Vec::as_slice) {
        Some([Value::String(id)]) if asked.verb == Verb::Replay && done > 0 => Uuid::parse_str(id).ok(),
        _ => None,
    };
    if let Some(id) = only {
        return Ok(Redirect::to(&message_path(asked.table, id)).into_response());
    }
    result.extend(pairs.into_iter().filter(|(name, _)| name == "sample" || name == "table"));
    Ok(Redirect::to(&format!("{path}/done?done={done}&{}", super::query(&result))).into_response())
}

/// The result of a replay with refused webhooks. Their dead letters are gone or unchanged, so there is nothing to watch.
pub(super) fn replayed_webhooks(
    console: &Console,
    visitor: &Visitor,
    done: u64,
    counts: &str,
    notes: &Markup,
) -> Response {
    let content = html! {
        h1 { (count(done, "message")) " sent again" }
        p { (counts) }
        (notes)
        p { a href="/console/dead-letters" { "Back to the dead letters" } }
    };
    Page::new("Dead letters", Section::DeadLetters, content).show(console, visitor).into_response()
}

/// `GET /console/dead-letters/{replay,discard}/done`: what became of them.
pub(super) async fn result(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Path(verb): Path<String>,
    Query(pairs): Query<Pairs>,
) -> Result<Html<String>, Problem> {
    let done: u64 = value(&pairs, "done").and_then(|done| done.parse().ok()).unwrap_or_default();
    let table = if value(&pairs, "table") == Some("inbox") { Scope::Inbox } else { Scope::Outbox };
    let ids: Vec<Uuid> = pairs
        .iter()
        .filter(|(name, _)| name == "sample")
        .filter_map(|(_, id)| Uuid::parse_str(id).ok())
        .take(10)
        .collect();
    let rows = if verb == "discard" { Vec::new() } else { rows_of(&console, table, &ids).await? };
    let content = html! {
        (confirmation::heading(done, if verb == "discard" { "discarded" } else { "sent again" }, &pairs))
        (confirmation::notes(&format!("/console/dead-letters/{verb}"), &pairs))
        @if !rows.is_empty() { p.muted { "What becomes of the oldest " (rows.len()) ":" } (list(&console, table, &rows).await) }
        p { a href="/console/dead-letters" { "Back to the dead letters" } }
    };
    Ok(Page::new("Dead letters", Section::DeadLetters, content).live().show(&console, &visitor))
}

pub(super) async fn rows_of(console: &Console, table: Scope, ids: &[Uuid]) -> Result<Vec<HistoryRow>, Problem> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let filter = HistoryFilter { ids: ids.to_vec(), ..HistoryFilter::default() };
    Ok(console.parts.history.page(table, &filter, Direction::OldestFirst, None, ids.len() as u32).await?)
}

pub(super) async fn list(console: &Console, table: Scope, rows: &[HistoryRow]) -> Markup {
    let rows: Vec<_> = rows.iter().map(|row| (table, row)).collect();
    messages(console, &rows).await
}

/// What can be done with one finished message.
pub(super) fn of_message(visitor: &Visitor, table: Scope, row: &HistoryRow) -> Markup {
    let name = table.as_str();
    let link =
        |verb: &str| format!("/console/dead-letters/{verb}?table={name}&ids={}&state={}", row.id, row.state.as_str());
    html! {
        @match row.state {
            MessageState::Dead => div.actions {
                form method="post" action="/console/dead-letters/replay" {
                    input type="hidden" name="token" value=(visitor.form_token);
                    input type="hidden" name="table" value=(name);
                    input type="hidden" name="ids" value=(row.id);
                    (confirmation::field(&Listed::of(Identity::Ending, [row])))
                    button.primary type="submit" { "Send again" }
                }
                a.button href={ (message_path(table, row.id)) "/correct" } { "Correct…" }
                a.button href=(link("discard")) { "Discard…" }
            },
            MessageState::Sent | MessageState::Processed if row.is_copied() || row.is_erased() => {},
            MessageState::Sent | MessageState::Processed => div.actions { a.button href=(link("replay")) { "Send again…" } },
            MessageState::Pending | MessageState::Processing => {},
        }
    }
}
