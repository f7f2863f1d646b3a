//! Changes one message: corrects a dead letter and sends it again, or cancels a scheduled message.
//!
//! As in a replay, the id of a message with several destinations stands for its copies.

use queuebox_api::checked::Relay;
use queuebox_core::{
    Class, Fault, Uuid, headers,
    message::{Format, State},
    ports::{
        MessageHistory, Pauses, Scope,
        history::{Direction, Edit, HistoryFilter, HistoryRow},
    },
    redact::redact,
    routing::Router,
};
use queuebox_engine::inbox::intake::WebhookReplay;
use serde::Serialize;
use serde_json::{Map, Value, json, value::RawValue};

use super::{
    Caller, Request, RequestError, Verb,
    entry::{children, show},
    outlast_reads, replay,
    retrying::{is_retrying, is_scheduled, is_unfinished},
    routing::destinations,
    unknown_field,
};

/// What replaces parts of a dead letter. `None` keeps a part.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Correction {
    /// JSON text.
    pub payload: Option<String>,
    /// JSON text of an object. It replaces all headers.
    pub headers: Option<String>,
}

/// The result of [`correct`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Corrected {
    /// Rows that were changed.
    pub corrected: u64,
    /// Those of them that were moved to `pending`. Fewer, if another user moved or deleted one meanwhile.
    pub moved: u64,
}

/// The result of [`cancel`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Cancelled {
    /// Rows that were deleted before they were due.
    pub cancelled: u64,
}

impl Correction {
    /// Reads the body of a request. Null is the same as an absent field.
    ///
    /// # Errors
    /// An unknown field.
    pub fn parse(fields: &Map<String, Value>) -> Result<Self, RequestError> {
        let known = ["payload", "headers"];
        if let Some(name) = fields.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(RequestError::Invalid(unknown_field(name, &known)));
        }
        let [payload, headers] = known.map(|name| fields.get(name).filter(|it| !it.is_null()).map(Value::to_string));
        Ok(Self { payload, headers })
    }

    fn check(&self, payload_max: u64) -> Result<(), String> {
        if *self == Self::default() {
            return Err("set a payload or headers; to send the message as it is, replay it".to_owned());
        }
        if let Some(payload) = &self.payload {
            serde_json::from_str::<&RawValue>(payload).map_err(|error| format!("payload: invalid JSON: {error}"))?;
            if payload.len() as u64 > payload_max {
                return Err(format!(
                    "payload: has {} bytes, but outbox.maxPayloadSize is {payload_max}",
                    payload.len()
                ));
            }
        }
        let Some(text) = &self.headers else { return Ok(()) };
        let all: Map<String, Value> =
            serde_json::from_str(text).map_err(|error| format!("headers: must be a JSON object: {error}"))?;
        if text.len() > headers::BYTES_MAX {
            return Err("headers: must have at most 1 MiB".to_owned());
        }
        // A user who copies the headers that QueueBox shows would send this word instead of a credential.
        match all.iter().find(|(_, value)| value.as_str().is_some_and(|value| value.contains("[REDACTED]"))) {
            Some((name, _)) => Err(format!("headers: {name:?} contains [REDACTED]; set its real value, or remove it")),
            None => Ok(()),
        }
    }
}

/// Replaces parts of a dead letter, and replays it. A message that waits for a retry is tried at once. It keeps its id.
///
/// # Errors
/// The correction is invalid, there is no such dead letter, or the database failed. If it fails between the two steps, the
/// message is corrected and still dead, and the request can be repeated.
pub async fn correct(
    (history, pauses): (&dyn MessageHistory, &dyn Pauses),
    relay: &Relay,
    webhooks: &WebhookReplay,
    table: Scope,
    id: Uuid,
    correction: &Correction,
    caller: &Caller,
) -> Result<Corrected, RequestError> {
    correction.check(relay.outbox.max_payload_bytes).map_err(RequestError::Invalid)?;
    let (payload, headers) = (correction.payload.as_deref(), correction.headers.as_deref());
    let paused = Paused::read(pauses, relay, table).await?;
    let rows = correctable(copies(history, table, id).await?, &paused);
    let is_dead = rows.iter().any(|row| row.state == State::Dead);
    let mut ids = Vec::new();
    for row in &rows {
        if payload.is_some() && show(history, table, row.id).await?.is_some_and(|it| it.entry.format != Format::Json) {
            let why = "payload: this message has bytes or no payload, and only JSON can be corrected";
            return Err(RequestError::Invalid(why.to_owned()));
        }
        let edit = match row.state {
            State::Dead => Edit::Correct { payload, headers },
            _ if paused.holds(row) => Edit::CorrectPaused { payload, headers },
            _ => Edit::TryNow { payload, headers },
        };
        if history.edit(table, row.id, edit).await.map_err(not_stored)? {
            let (caller, payload, headers) = (redact(&caller.0), payload.is_some(), headers.is_some());
            tracing::info!(caller, id = %row.id, payload, headers, "message of the {} corrected", table.as_str());
            ids.push(row.id);
        }
    }
    if !is_dead && !rows.is_empty() {
        // A worker may have read the old content, and would send it after a resume.
        if rows.iter().any(|row| paused.holds(row)) {
            outlast_reads().await;
        }
        return match ids.len() {
            corrected if corrected < rows.len() => Err(due_already(id, table, corrected)),
            corrected => Ok(Corrected { corrected: corrected as u64, moved: corrected as u64 }),
        };
    }
    if ids.is_empty() {
        return Err(RequestError::WrongState(format!(
            "Message {id} is not a dead letter and does not wait for a retry or in a pause, so it cannot be corrected."
        )));
    }
    let mut request = Request::parse(table, Verb::Replay, &Map::from_iter([("ids".to_owned(), json!(ids))]))?;
    request.include_rejected = true;
    let outcome = replay(history, &relay.routes, webhooks, table, &request, caller, &|_| {}).await?;
    if let Some(reason) = outcome.webhooks.first_refusal {
        return Err(RequestError::WrongState(format!(
            "Message {id} is corrected, but its Source still refuses it: {reason}"
        )));
    }
    Ok(Corrected { corrected: ids.len() as u64, moved: outcome.done })
}

/// Those of the [`copies`] of a message that a correction changes: its dead letters, or else those that wait for a retry
/// or for the end of a pause.
pub(crate) fn correctable(mut rows: Vec<HistoryRow>, paused: &Paused<'_>) -> Vec<HistoryRow> {
    let is_dead = rows.iter().any(|row| row.state == State::Dead);
    let waits = |row: &HistoryRow| is_retrying(row) || (is_unfinished(row) && !is_scheduled(row) && paused.holds(row));
    rows.retain(|row| if is_dead { row.state == State::Dead } else { waits(row) });
    rows
}

/// The Destinations that their manifests or users have paused.
pub(crate) struct Paused<'a> {
    relay: &'a Relay,
    names: Vec<&'a str>,
}

impl<'a> Paused<'a> {
    /// A pause holds no row of the inbox.
    pub async fn read(pauses: &dyn Pauses, relay: &'a Relay, table: Scope) -> Result<Self, Fault> {
        if table == Scope::Inbox {
            return Ok(Self { relay, names: Vec::new() });
        }
        let by_users = pauses.pauses().await?;
        let is_paused = |name: &str| by_users.iter().any(|pause| relay.routes.current_name(&pause.destination) == name);
        let all = relay.destinations.iter().filter(|it| it.settings.paused || is_paused(&it.name));
        Ok(Self { relay, names: all.map(|it| it.name.as_str()).collect() })
    }

    fn holds(&self, row: &HistoryRow) -> bool {
        matches!(destinations(row, &self.relay.routes)[..], [only] if self.names.contains(&only))
    }
}

fn due_already(id: Uuid, table: Scope, corrected: usize) -> RequestError {
    let others = if corrected > 0 { format!(" {corrected} of its copies are corrected.") } else { String::new() };
    let cure = if table == Scope::Outbox { "Pause its destination, and" } else { "If it fails," };
    RequestError::WrongState(format!(
        "The next attempt of message {id} is due or in progress.{others} {cure} repeat the request."
    ))
}

fn not_stored(fault: Fault) -> RequestError {
    if fault.class == Class::Refused {
        return RequestError::Invalid(format!("the database refuses it: {}", redact(fault.whole())));
    }
    fault.into()
}

/// Deletes a message of the outbox that is scheduled for later and was never tried.
///
/// # Errors
/// There is no such message, it is not scheduled (any more), or the database failed.
pub async fn cancel(history: &dyn MessageHistory, id: Uuid, caller: &Caller) -> Result<Cancelled, RequestError> {
    let mut cancelled = 0;
    // A worker may make the copies of the message between reading and deleting it. That happens only once.
    for _ in 0..2 {
        let rows = copies(history, Scope::Outbox, id).await?;
        for row in rows.iter().filter(|row| row.state == State::Pending) {
            if history.edit(Scope::Outbox, row.id, Edit::Cancel).await? {
                tracing::info!(caller = redact(&caller.0), id = %row.id, "scheduled message cancelled");
                cancelled += 1;
            }
        }
        if cancelled == 0 {
            continue;
        }
        if let Some(parent) = rows.first().and_then(|row| row.parent_id)
            && children(history, parent).await?.is_empty()
        {
            history.edit(Scope::Outbox, parent, Edit::DeleteParent).await?;
        }
        return Ok(Cancelled { cancelled });
    }
    Err(RequestError::WrongState(format!(
        "Message {id} cannot be cancelled: it is due within a second, or has been tried already. Use \"queuebox cancel\"."
    )))
}

/// The children of the row, or the row itself if it has none.
pub(crate) async fn copies(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
) -> Result<Vec<HistoryRow>, RequestError> {
    let filter = HistoryFilter { ids: vec![id], ..HistoryFilter::default() };
    let own = history.page(table, &filter, Direction::OldestFirst, None, 1).await?;
    let children = if table == Scope::Outbox { children(history, id).await? } else { Vec::new() };
    match (children.is_empty(), own.is_empty()) {
        (false, _) => Ok(children),
        (true, false) => Ok(own),
        (true, true) => Err(RequestError::NotFound(format!("There is no message {id} in the {}.", table.as_str()))),
    }
}
