//! Erases the messages of a key: first what it would do, then the doing, both by [`crate::erase`].

use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Query, State},
    response::{Html, Redirect},
};
use maud::{Markup, html};
use queuebox_core::ports::history::HistoryRow;
use serde::Deserialize;

use super::{
    Console,
    access::Visitor,
    confirmation, encoded,
    format::{count, number},
    guard::check_form,
    list::messages,
    page::{Page, Problem, Section},
};
use crate::{
    erase::{Outcome, Request, erase},
    replay::Caller,
};

/// The key is in the address also of a POST, since a form would change its line breaks.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Asked {
    key: String,
    /// Messages that the request before has erased.
    done: Option<u64>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Confirmation {
    token: Option<String>,
    #[serde(default)]
    confirm: String,
}

fn path(key: &str) -> String {
    format!("/console/erase?key={}", encoded(key))
}

/// Leads from a message to the preview for its key.
pub(super) fn link(row: &HistoryRow) -> Markup {
    html! {
        @if let Some(key) = row.key.as_deref().filter(|key| !key.is_empty()) {
            p.note { a href=(path(key)) { "Erase all messages of this key…" } }
        }
    }
}

/// `GET /console/erase`.
pub(super) async fn preview(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(Asked { key, done }): Query<Asked>,
) -> Result<Html<String>, Problem> {
    let found = if key.is_empty() || done.is_some() {
        Outcome::default()
    } else {
        let (request, caller) = (Request::new(&key, false)?, Caller(visitor.name.clone()));
        erase(console.parts.history.as_ref(), &console.parts.webhooks, &request, &caller, &|_| {}).await?
    };
    let all = count(found.rows(), "message");
    let content = html! {
        h1 {
            @if let Some(done) = done { (count(done, "message")) " erased" }
            @else if key.is_empty() { "Erase messages" }
            @else if found.rows() == 0 && !found.unsearched.is_empty() { "Some messages could not be searched" }
            @else if found.rows() == 0 { "Nothing to erase" }
            @else { "Erase " (all) "?" }
        }
        @if !key.is_empty() { p { "Key " code { (key) } } }
        @for remark in found.remarks() { p { (remark) } }
        @if found.rows() > 0 {
            (consequences(&found))
            form.confirm method="post" action=(path(&key)) {
                input type="hidden" name="token" value=(visitor.form_token);
                (confirmation::field(&found.confirm.unwrap_or_default()))
                button.danger type="submit" { "Erase " (all) }
                a href="/console/messages" { "Cancel" }
            }
            section {
                h2 { @if found.rows() > found.sample.len() as u64 { "The newest" } @else { "Messages" } }
                @let rows = Vec::from_iter(found.sample.iter().map(|(table, row)| (*table, row)));
                (messages(&console, &rows).await)
            }
        } @else {
            form.filters action="/console/erase" {
                label { "Key or aggregate id" input type="text" name="key" required; }
                button type="submit" { "Show" }
            }
        }
    };
    Ok(Page::new("Erase", Section::Messages, content).show(&console, &visitor))
}

fn consequences(found: &Outcome) -> Markup {
    html! {
        ul.consequences {
            li {
                "Payloads, headers and errors are removed for ever: " (number(found.outbox)) " in the outbox, "
                (number(found.inbox)) " in the inbox."
            }
            @if found.cancelled > 0 { li.warning { (count(found.cancelled, "waiting message")) " will be cancelled." } }
            @if found.dead_letters > 0 { li.warning { (count(found.dead_letters, "dead letter")) " will never be delivered." } }
            li { "None of them can be sent again. Ids, keys, topics and idempotency keys stay." }
        }
    }
}

/// `POST /console/erase`.
pub(super) async fn act(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(Asked { key, .. }): Query<Asked>,
    Form(confirmation): Form<Confirmation>,
) -> Result<Redirect, Problem> {
    check_form(&visitor, confirmation.token.as_deref())?;
    let (request, caller) = (Request::confirming(&key, &confirmation.confirm)?, Caller(visitor.name));
    let outcome = erase(console.parts.history.as_ref(), &console.parts.webhooks, &request, &caller, &|_| {}).await;
    let done = outcome.map_err(|error| Problem::of_confirmation(error, path(&key)))?.rows();
    Ok(Redirect::to(&format!("{}&done={done}", path(&key))))
}
