//! Corrects a dead letter, or cancels a scheduled message, both by [`crate::replay`].

use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Path, State},
    http::StatusCode,
    response::{Html, IntoResponse, Redirect, Response},
};
use maud::html;
use queuebox_core::{Uuid, message::Format, ports::Scope};
use serde::Deserialize;

use super::{
    Console,
    access::Visitor,
    format::{clock, count, short, when},
    guard::check_form,
    page::{Page, Problem, Section, message_path, name, reason},
};
use crate::replay::{self, Caller, Correction, Entry, RequestError};

/// Bytes of a payload that the form shows.
const PAYLOAD_MAX: usize = 1 << 20;
/// A form encodes a byte as up to three, and a line break as six.
pub(super) const FORM_BYTES_MAX: usize = 8 * PAYLOAD_MAX;

pub(super) type Shared = State<Arc<Console>>;
pub(super) type Message = Path<(String, String)>;

/// The fields of the forms for one message. An empty one keeps its part.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Fields {
    pub(super) token: Option<String>,
    pub(super) confirm: String,
    payload: String,
    headers: String,
}

pub(super) async fn find(console: &Console, (table, id): &(String, String)) -> Result<(Scope, Entry), Problem> {
    let table = match table.as_str() {
        "outbox" => Scope::Outbox,
        "inbox" => Scope::Inbox,
        _ => return Err(Problem::not_found("There is no such table.")),
    };
    let id = Uuid::parse_str(id).map_err(|_| Problem::invalid("That is not the id of a message."))?;
    let entry = replay::show_up_to(console.parts.history.as_ref(), table, id, replay::SMALL_PAYLOAD_MAX).await?;
    Ok((table, entry.ok_or_else(|| Problem::not_found(format!("There is no message {id}.")))?))
}

/// `GET /console/messages/{table}/{id}/correct`.
pub(super) async fn correction_form(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
) -> Result<Html<String>, Problem> {
    let (table, entry) = find(&console, &message).await?;
    let fields =
        Fields { payload: shown_payload(&console, &entry).unwrap_or_default().to_owned(), ..Fields::default() };
    Ok(form(&console, &visitor, table, &entry, &fields, None))
}

/// Exactly as stored, so that nothing but the user's edits changes it.
fn shown_payload<'a>(console: &Console, entry: &'a Entry) -> Option<&'a str> {
    let payload = entry.entry.payload.as_str();
    let is_json = entry.entry.format == Format::Json && entry.entry.omitted.payload_bytes.is_none();
    (console.shows_payloads() && is_json && payload.len() <= PAYLOAD_MAX).then_some(payload)
}

fn form(
    console: &Console,
    visitor: &Visitor,
    table: Scope,
    entry: &Entry,
    fields: &Fields,
    error: Option<&str>,
) -> Html<String> {
    let row = &entry.entry.row;
    let content = html! {
        h1 { "Correct " (short(name(row), 120)) }
        @if let Some(why) = &row.last_error { p.why { (reason(why)) } }
        form.correction method="post" {
            input type="hidden" name="token" value=(visitor.form_token);
            @if let Some(error) = error { p.error role="alert" { (error) } }
            label {
                @if shown_payload(console, entry).is_some() { "Payload (JSON)" }
                @else { "Payload (JSON). The stored one is not shown here. Leave this empty to keep it." }
                textarea name="payload" rows="14" spellcheck="false" { (fields.payload) }
            }
            label {
                "Headers (a JSON object that replaces all of them). Leave this empty to keep them."
                textarea name="headers" rows="2" spellcheck="false" { (fields.headers) }
            }
            p.muted { "The message keeps its id. What you replace cannot be brought back." }
            div.actions {
                button.primary type="submit" { "Save and send again" }
                a href=(message_path(table, row.id)) { "Back to the message" }
            }
        }
    };
    Page::new("Correct a message", Section::Messages, content).show(console, visitor)
}

/// `POST /console/messages/{table}/{id}/correct`. After a mistake the form comes back with what was typed.
pub(super) async fn correct(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
    Form(fields): Form<Fields>,
) -> Result<Response, Problem> {
    check_form(&visitor, fields.token.as_deref())?;
    let (table, entry) = find(&console, &message).await?;
    let given = |text: &str| (!text.trim().is_empty()).then(|| text.trim().replace("\r\n", "\n"));
    let correction = Correction { payload: given(&fields.payload), headers: given(&fields.headers) };
    let (parts, id, caller) = (&console.parts, entry.entry.row.id, Caller(visitor.name.clone()));
    match replay::correct(parts.history.as_ref(), &parts.relay, &parts.webhooks, table, id, &correction, &caller).await
    {
        // Its dead letter is gone, and the message has another id.
        Ok(_) if replay::is_refused_webhook(&entry.entry.row) => Ok(Redirect::to("/console/messages").into_response()),
        Ok(_) => Ok(Redirect::to(&message_path(table, id)).into_response()),
        Err(RequestError::Invalid(error)) => {
            Ok((StatusCode::BAD_REQUEST, form(&console, &visitor, table, &entry, &fields, Some(&error)))
                .into_response())
        }
        Err(error) => Err(error.into()),
    }
}

/// `GET /console/messages/outbox/{id}/cancel`.
pub(super) async fn confirm_cancel(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
) -> Result<Html<String>, Problem> {
    let (table, entry) = find(&console, &message).await?;
    let row = &entry.entry.row;
    let content = html! {
        h1 { "Cancel " (short(name(row), 120)) "?" }
        ul.consequences {
            li { "It is scheduled for " (clock(row.scheduled_at_us)) " UTC, " (when(row.scheduled_at_us)) "." }
            @if let (Some(_), Some(to)) = (row.parent_id, &row.destination) { li { "This cancels only its copy for " (to) "." } }
            li { "It is deleted, and cannot be brought back." }
        }
        form.confirm method="post" {
            input type="hidden" name="token" value=(visitor.form_token);
            button.danger type="submit" { "Cancel the message" }
            a href=(message_path(table, row.id)) { "Keep it" }
        }
    };
    Ok(Page::new("Cancel a message", Section::Messages, content).show(&console, &visitor))
}

/// `POST /console/messages/outbox/{id}/cancel`.
pub(super) async fn cancel(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
    Form(fields): Form<Fields>,
) -> Result<Html<String>, Problem> {
    check_form(&visitor, fields.token.as_deref())?;
    let (Scope::Outbox, entry) = find(&console, &message).await? else {
        return Err(Problem::invalid("Only messages of the outbox can be cancelled."));
    };
    let done =
        replay::cancel(console.parts.history.as_ref(), entry.entry.row.id, &Caller(visitor.name.clone())).await?;
    let content = html! {
        h1 { (count(done.cancelled, "message")) " cancelled" }
        p { a href="/console/messages?state=waiting" { "Back to the waiting messages" } }
    };
    Ok(Page::new("Cancel a message", Section::Messages, content).show(&console, &visitor))
}
