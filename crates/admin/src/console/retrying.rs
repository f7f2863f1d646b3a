//! What users can do with a message that waits for its next attempt.

use axum::{
    Extension, Form,
    extract::{Path, State},
    response::{Html, Redirect},
};
use maud::{Markup, html};
use queuebox_core::ports::Scope;

use super::{
    access::Visitor,
    confirmation,
    edit::{Fields, Message, Shared, find},
    format::short,
    guard::check_form,
    page::{Page, Problem, Section, message_path, name},
    repair::list,
};
use crate::replay::{self, Caller, Decision, Entry, Identity, Listed, is_scheduled, is_unfinished};

/// The buttons on the page of a message, with the one that corrects it.
pub(super) fn actions(visitor: &Visitor, table: Scope, entry: &Entry, correct: &Markup) -> Markup {
    let row = &entry.entry.row;
    let path = message_path(table, row.id);
    let rows = || entry.children.iter().map(|child| &child.0).chain([row]);
    html! {
        @if rows().any(is_unfinished) {
            div.actions {
                @if rows().any(is_scheduled) {
                    a.button href=(super::ticked::try_now_path(rows().filter(|row| is_scheduled(row)))) { "Send early…" }
                } @else {
                    form method="post" action={ (path) "/try-now" } {
                        input type="hidden" name="token" value=(visitor.form_token);
                        button.primary type="submit" { "Try now" }
                    }
                }
                (correct)
                a.button href={ (path) "/give-up" } { "Give up…" }
            }
        } @else if !correct.0.is_empty() { div.actions { (correct) } }
    }
}

/// `GET /console/messages/{table}/{id}/give-up`.
pub(super) async fn confirm(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
) -> Result<Html<String>, Problem> {
    let (table, entry) = find(&console, &message).await?;
    let row = &entry.entry.row;
    let rows = replay::waiting_copies(console.parts.history.as_ref(), table, row.id).await?;
    let content = html! {
        h1 { "Give up " (short(name(row), 120)) "?" }
        ul.consequences {
            li { "It becomes a dead letter, which you can send again or discard." }
            @if table == Scope::Inbox { li { "Later messages of its aggregate go on without it." } }
            @else { li { "Later messages of its key go on without it, unless it is a table's change, or its destination has " code { "HoldKey" } "." } }
        }
        form.confirm method="post" {
            input type="hidden" name="token" value=(visitor.form_token);
            (confirmation::field(&Listed::of(Identity::Id, &rows)))
            button.danger type="submit" { "Give up the message" }
            a href=(message_path(table, row.id)) { "Keep trying" }
        }
        (list(&console, table, &rows).await)
    };
    Ok(Page::new("Give up a message", Section::Messages, content).show(&console, &visitor))
}

/// `POST /console/messages/{table}/{id}/try-now`.
pub(super) async fn try_now(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
    Form(fields): Form<Fields>,
) -> Result<Redirect, Problem> {
    check_form(&visitor, fields.token.as_deref())?;
    let (table, entry) = find(&console, &message).await?;
    let id = entry.entry.row.id;
    replay::decide(console.parts.history.as_ref(), table, id, Decision::TryNow, &Caller(visitor.name)).await?;
    Ok(Redirect::to(&message_path(table, id)))
}

/// `POST /console/messages/{table}/{id}/give-up`.
pub(super) async fn give_up(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
    Form(fields): Form<Fields>,
) -> Result<Redirect, Problem> {
    check_form(&visitor, fields.token.as_deref())?;
    let (table, entry) = find(&console, &message).await?;
    let id = entry.entry.row.id;
    let shown = Listed::parse(&fields.confirm).unwrap_or_default();
    replay::give_up_shown(console.stored.as_ref(), table, id, &shown, &Caller(visitor.name)).await?;
    Ok(Redirect::to(&message_path(table, id)))
}
