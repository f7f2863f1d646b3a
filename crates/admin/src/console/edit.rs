//! Corrects a dead letter or a message that is being retried, by [`crate::replay`].

use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Path, State},
    http::StatusCode,
    response::{Html, IntoResponse, Redirect, Response},
};
use maud::{Markup, html};
use queuebox_core::{
    Uuid,
    message::{Format, State as MessageState},
    ports::{Scope, history::HistoryRow},
};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::{
    Console,
    access::Visitor,
    confirmation,
    format::{count, short},
    guard::check_form,
    list,
    page::{Page, Problem, Section, message_path, name, reason},
};
use crate::replay::{self, Caller, Correction, Entry, Identity, Listed, Paused, RequestError};

/// Bytes of a payload that the form shows.
const PAYLOAD_MAX: usize = 1 << 20;
/// A form lists this many copies, and compares their payloads.
const COPIES_SHOWN: usize = 20;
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
    #[serde(rename = "once")]
    _once: String,
    /// The [`Target::digest`] when the form was opened.
    opened: String,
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
    Ok((table, entry.ok_or_else(|| Problem::gone(console, table, id))?))
}

/// What a correction of one message would change.
struct Target {
    table: Scope,
    message: HistoryRow,
    /// The message itself, or some of its copies.
    rows: Vec<HistoryRow>,
    /// The number of its other copies.
    unchanged: usize,
    /// The content of the first of `rows`.
    first: Entry,
    /// Earlier corrections have changed only some of `rows`.
    has_several_payloads: bool,
    /// Stands for the payloads that a form can show. A form that is older than another correction must not undo that.
    digest: String,
}

impl Target {
    async fn read(console: &Console, message: &(String, String)) -> Result<Self, Problem> {
        let (table, entry) = find(console, message).await?;
        let (history, message) = (console.parts.history.as_ref(), entry.entry.row.clone());
        let copies = replay::copies(history, table, message.id).await?;
        let all = copies.len();
        let rows = correctable(console, table, copies).await?;
        let mut first = None::<Entry>;
        let mut has_several_payloads = false;
        let mut digest = Sha256::new();
        for row in rows.iter().take(COPIES_SHOWN) {
            let Some(copy) = replay::show_up_to(history, table, row.id, replay::SMALL_PAYLOAD_MAX).await? else {
                continue;
            };
            has_several_payloads |= first.as_ref().is_some_and(|first| first.entry.payload != copy.entry.payload);
            digest.update(shown_payload(console, &copy).unwrap_or_default());
            first.get_or_insert(copy);
        }
        Ok(Self {
            table,
            message,
            unchanged: all - rows.len(),
            rows,
            first: first.unwrap_or(entry),
            has_several_payloads,
            digest: hex::encode(digest.finalize()),
        })
    }

    fn was_changed_since(&self, form: &Fields) -> bool {
        !self.rows.is_empty() && !form.opened.is_empty() && form.opened != self.digest
    }

    fn listed(&self) -> Listed {
        Listed::of(Identity::Id, &self.rows)
    }
}

async fn correctable(console: &Console, table: Scope, copies: Vec<HistoryRow>) -> Result<Vec<HistoryRow>, Problem> {
    let paused = Paused::read(console.parts.pauses.as_ref(), &console.parts.relay, table).await?;
    Ok(replay::correctable(copies, &paused))
}

/// The button on the page of a message that is no dead letter itself, if a correction would change something.
pub(super) async fn button(console: &Console, table: Scope, entry: &Entry) -> Result<Markup, Problem> {
    let row = &entry.entry.row;
    let mut copies = Vec::from_iter(entry.children.iter().map(|child| child.0.clone()));
    if copies.is_empty() && row.state != MessageState::Dead {
        copies.push(row.clone());
    }
    let is_correctable = !correctable(console, table, copies).await?.is_empty();
    Ok(html! { @if is_correctable { a.button href={ (message_path(table, row.id)) "/correct" } { "Correct…" } } })
}

/// `GET /console/messages/{table}/{id}/correct`.
pub(super) async fn correction_form(
    State(console): Shared,
    Extension(visitor): Extension<Visitor>,
    Path(message): Message,
) -> Result<Html<String>, Problem> {
    let target = Target::read(&console, &message).await?;
    let payload = shown_payload(&console, &target.first).unwrap_or_default().to_owned();
    Ok(form(&console, &visitor, &target, &Fields { payload, ..Fields::default() }, None).await)
}

/// Exactly as stored, so that nothing but the user's edits changes it.
fn shown_payload<'a>(console: &Console, entry: &'a Entry) -> Option<&'a str> {
    let payload = entry.entry.payload.as_str();
    let is_json = entry.entry.format == Format::Json && entry.entry.omitted.payload_bytes.is_none();
    (console.shows_payloads() && is_json && payload.len() <= PAYLOAD_MAX).then_some(payload)
}

async fn form(
    console: &Console,
    visitor: &Visitor,
    target: &Target,
    fields: &Fields,
    error: Option<&str>,
) -> Html<String> {
    let Target { table, message: row, first: entry, .. } = target;
    let (table, shown) = (*table, &target.rows[..target.rows.len().min(COPIES_SHOWN)]);
    let content = html! {
        h1 { "Correct " (short(name(row), 120)) }
        @if shown.iter().any(|it| it.id != row.id) {
            p {
                "This changes " (count(target.rows.len() as u64, "message")) " of those that were made for its destinations."
                @if target.unchanged > 0 { " The other " (target.unchanged) " stay as they are. To correct one of those, open its own page." }
            }
            (list::messages(console, &Vec::from_iter(shown.iter().map(|it| (table, it)))).await)
        } @else if let Some(why) = &row.last_error { p.why { (reason(why)) } }
        @if target.has_several_payloads {
            p.error { "Their payloads differ. This is that of the first, and it replaces all of them. To keep them apart, correct each on its own page." }
        }
        form.correction method="post" {
            input type="hidden" name="token" value=(visitor.form_token);
            (confirmation::field(&target.listed()))
            input type="hidden" name="opened" value=(target.digest);
            @if let Some(error) = error { p.error role="alert" { (error) } }
            @if target.was_changed_since(fields) {
                p { "This is its payload now:" }
                pre { (shown_payload(console, entry).unwrap_or_default()) }
            }
            label {
                @if shown_payload(console, entry).is_some() { "Payload (JSON)" }
                @else { "Payload (JSON). The stored one is not shown here. Leave this empty to keep it." }
                textarea name="payload" rows="14" spellcheck="false" { (fields.payload) }
            }
            label {
                "Headers (a JSON object that replaces all of them). Leave this empty to keep them."
                textarea name="headers" rows="2" spellcheck="false" { (fields.headers) }
            }
            p.muted {
                @if replay::is_refused_webhook(row) { "The webhook passes its Source again, and gets a new id." } @else { "The message keeps its id." }
                " What you replace cannot be brought back."
            }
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
    let target = Target::read(&console, &message).await?;
    let again = async |status: StatusCode, error: &str| {
        Ok((status, form(&console, &visitor, &target, &fields, Some(error)).await).into_response())
    };
    if !target.rows.is_empty() && Listed::parse(&fields.confirm).is_some_and(|shown| shown != target.listed()) {
        return again(
            StatusCode::CONFLICT,
            "Nothing was saved, because this would change other copies now. Check them, and save again.",
        )
        .await;
    }
    if target.was_changed_since(&fields) {
        let why = "Nothing was saved, because the payload was corrected after you opened this form. Compare both, and save again.";
        return again(StatusCode::CONFLICT, why).await;
    }
    let given = |text: &str| (!text.trim().is_empty()).then(|| text.trim().replace("\r\n", "\n"));
    let correction = Correction { payload: given(&fields.payload), headers: given(&fields.headers) };
    let (parts, Target { table, message, .. }, caller) = (&console.parts, &target, Caller(visitor.name.clone()));
    let database = (parts.history.as_ref(), parts.pauses.as_ref());
    match replay::correct(database, &parts.relay, &parts.webhooks, *table, message.id, &correction, &caller).await {
        // Its dead letter is gone, and the message has another id.
        Ok(_) if replay::is_refused_webhook(message) => Ok(Redirect::to("/console/messages").into_response()),
        Ok(_) => Ok(Redirect::to(&message_path(*table, message.id)).into_response()),
        Err(RequestError::Invalid(error) | RequestError::WrongState(error)) => {
            again(StatusCode::BAD_REQUEST, &error).await
        }
        Err(error) => Err(error.into()),
    }
}
