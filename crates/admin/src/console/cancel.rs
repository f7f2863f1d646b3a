//! Cancels waiting messages: a form for the filter, what it would stop, and the confirmation.

use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Query, State},
    response::{Html, Redirect},
};
use maud::{Markup, html};
use queuebox_core::ports::Scope;

use super::{
    Console, Pairs,
    access::Visitor,
    confirmation,
    filters::time_field,
    format::count,
    guard::check_form,
    page::{Page, Problem, Section},
    repair::{Asked, list, rows_of, value},
};
use crate::replay::{NotStopped, Outcome, Verb};

const PATH: &str = "/console/cancel";

/// `GET /console/cancel`.
pub(super) async fn preview(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(mut pairs): Query<Pairs>,
) -> Result<Html<String>, Problem> {
    let left_by_last = NotStopped {
        dead_letters: take_count(&mut pairs, "deadLetters"),
        without_copies: take_count(&mut pairs, "withoutCopies"),
    };
    let asked = Asked::of(Verb::Cancel, &pairs)?;
    let request = asked.request()?;
    let has_filter = request.filter.is_given() || request.all;
    let outcome = if has_filter { Some(asked.preview(&console, &visitor).await?) } else { None };
    let not_stopped = outcome.as_ref().map_or(left_by_last, |it| it.not_stopped);
    let found = outcome.and_then(|it| it.dry_run).unwrap_or_default();
    let (rows, messages) = (rows_of(&console, asked.table, &found.sample).await?, count(found.matched, "message"));
    let has_endpoints = console.parts.relay.destinations.iter().any(|it| it.endpoints().is_some());
    let content = html! {
        @if let Some(done) = value(&pairs, "done").and_then(|done| done.parse().ok()) { (confirmation::heading(done, "cancelled", &pairs)) }
        @else if !has_filter { h1 { "Cancel waiting messages" } }
        @else if found.matched == 0 { h1 { "No waiting message matches" } }
        @else { h1 { "Cancel " (messages) "?" } }
        (confirmation::notes(PATH, &pairs))
        @if value(&pairs, "done").is_some() { p { a href="/console/messages" { "Back to the messages" } } }
        @if not_stopped != NotStopped::default() {
            ul.consequences { @for warning in not_stopped.warnings() { li.warning { (warning) } } }
        }
        @if has_endpoints && asked.table == Scope::Outbox { p.muted { (NotStopped::WITHOUT_SUBSCRIBER) } }
        (filters(asked.table, &pairs))
        @if found.matched > 0 {
            ul.consequences {
                @if request.delete { li.warning { "They are deleted, and cannot be brought back." } }
                @else { li { "They become dead letters, which you can send again or discard." } }
                li { "This takes all that wait, also those that are scheduled or retrying." }
                li { "Later messages of their keys go on. A message that is being sent may still arrive." }
            }
            form.confirm method="post" action="/console/cancel" {
                input type="hidden" name="token" value=(visitor.form_token);
                @for (name, value) in pairs.iter().filter(|(name, _)| name != "token") { input type="hidden" name=(name) value=(value); }
                (confirmation::field(&found.preview))
                button.danger type="submit" { "Cancel " (messages) }
                a href="/console/messages?state=waiting" { "Keep them" }
            }
            section {
                h2 { @if found.matched > rows.len() as u64 { "The oldest " (rows.len()) } @else { "Messages" } }
                (list(&console, asked.table, &rows).await)
            }
        }
    };
    Ok(Page::new("Cancel", Section::Messages, content).show(&console, &visitor))
}

/// Removes a count that [`act`] has put into the address, because it is no filter.
fn take_count(pairs: &mut Pairs, name: &str) -> u64 {
    let number = value(pairs, name).and_then(|text| text.parse().ok()).unwrap_or_default();
    pairs.retain(|(given, _)| given != name);
    number
}

fn filters(table: Scope, pairs: &Pairs) -> Markup {
    let (texts, other) = match table {
        Scope::Outbox => ([("topic", "Topic or pattern"), ("key", "Key"), ("destination", "Destination")], "inbox"),
        Scope::Inbox => ([("source", "Source"), ("aggregateId", "Aggregate"), ("eventType", "Event type")], "outbox"),
    };
    html! {
        p.muted { "In the " (table.as_str()) ". " a href={ "/console/cancel?table=" (other) } { "Look in the " (other) " instead" } }
        form.filters action="/console/cancel" {
            input type="hidden" name="table" value=(table.as_str());
            @for (name, title) in texts.into_iter().chain((table == Scope::Outbox).then_some(("endpoint", "Endpoint"))).chain([("ids", "Id")]) {
                label { (title) input type="text" name=(name) value=[value(pairs, name)]; }
            }
            @for (name, title) in [("createdAfter", "Created after (UTC)"), ("createdBefore", "Created before (UTC)")] {
                label { (title) input type="datetime-local" step="1" name=(name) value=[value(pairs, name).and_then(time_field)]; }
            }
            button type="submit" { "Show" }
        }
    }
}

/// `POST /console/cancel`.
pub(super) async fn act(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Form(pairs): Form<Pairs>,
) -> Result<Redirect, Problem> {
    check_form(&visitor, value(&pairs, "token"))?;
    let asked = Asked::of(Verb::Cancel, &pairs)?;
    let preview = format!("{PATH}?{}", confirmation::filters(&pairs));
    let Outcome { done, not_stopped, differences, .. } = asked.confirm(&console, &visitor, preview).await?;
    let result = super::query(&confirmation::result_pairs(differences, &pairs));
    let left = format!("deadLetters={}&withoutCopies={}", not_stopped.dead_letters, not_stopped.without_copies);
    Ok(Redirect::to(&format!("{PATH}?table={}&done={done}&{left}&{result}", asked.table.as_str())))
}
