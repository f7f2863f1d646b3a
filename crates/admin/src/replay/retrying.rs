//! Makes a waiting message due, or gives it up. The database decides whether it still waits.

use queuebox_api::checked::Relay;
use queuebox_core::{
    Uuid,
    message::{DeadCode, State},
    ports::{
        MessageHistory, Scope,
        endpoints::Recipient,
        history::{Edit, HistoryFilter, HistoryRow},
    },
    redact::redact,
    routing::Router,
};
use queuebox_engine::pages::Pages;
use serde::Serialize;

use super::{Caller, Identity, Listed, RequestError, edit::copies, outlast_reads, routing::destinations};

/// What becomes of the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// Its next attempt is due at once.
    TryNow,
    /// It becomes a dead letter.
    GiveUp,
}

/// The result of [`decide`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Decided {
    /// Rows that were changed.
    pub changed: u64,
}

/// An attempt has failed, and the message is not finished.
pub(crate) fn is_retrying(row: &HistoryRow) -> bool {
    row.attempt > 0 && is_unfinished(row)
}

pub(crate) fn is_unfinished(row: &HistoryRow) -> bool {
    matches!(row.state, State::Pending | State::Processing)
}

/// The error for a message that is retrying, but that a worker may have in hand.
fn in_progress(id: Uuid) -> RequestError {
    RequestError::WrongState(format!(
        "The next attempt of message {id} is due or in progress. If it fails, repeat the request."
    ))
}

/// Tries a message now, or gives it up.
///
/// # Errors
/// There is no such message, it does not wait, or the database failed.
pub async fn decide(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
    decision: Decision,
    caller: &Caller,
) -> Result<Decided, RequestError> {
    change(history, table, id, waiting_copies(history, table, id).await?, decision, caller).await
}

/// It waits for a time that its application chose, and not for a retry.
pub(crate) fn is_scheduled(row: &HistoryRow) -> bool {
    let is_untried = row.state == queuebox_core::message::State::Pending && row.attempt == 0 && row.crashes == 0;
    is_untried && row.source.is_none() && row.scheduled_at_us > jiff::Timestamp::now().as_microsecond() + 1_000_000
}

/// The time for which a message is scheduled, if [`Decision::TryNow`] would send it before that.
///
/// # Errors
/// As [`decide`].
pub async fn scheduled_time(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
) -> Result<Option<jiff::Timestamp>, RequestError> {
    let rows = waiting_copies(history, table, id).await?;
    let scheduled = rows.iter().find(|row| is_scheduled(row));
    Ok(scheduled.and_then(|row| jiff::Timestamp::from_microsecond(row.scheduled_at_us).ok()))
}

/// The rows that a decision about this message changes.
pub(crate) async fn waiting_copies(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
) -> Result<Vec<HistoryRow>, RequestError> {
    let mut rows = copies(history, table, id).await?;
    rows.retain(is_unfinished);
    // If some copies are being retried, the request is about those.
    if rows.iter().any(is_retrying) {
        rows.retain(is_retrying);
    }
    if rows.is_empty() {
        return Err(RequestError::WrongState(format!("Message {id} is finished, so it does not wait.")));
    }
    Ok(rows)
}

/// Gives up those copies of a message that were shown.
pub(crate) async fn give_up_shown(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
    shown: &Listed,
    caller: &Caller,
) -> Result<Decided, RequestError> {
    let mut rows = copies(history, table, id).await?;
    rows.retain(|row| is_unfinished(row) && shown.covers(Identity::Id, row));
    if rows.is_empty() {
        return Err(RequestError::WrongState(format!("What was shown of message {id} no longer waits.")));
    }
    change(history, table, id, rows, Decision::GiveUp, caller).await
}

async fn change(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
    rows: Vec<HistoryRow>,
    decision: Decision,
    caller: &Caller,
) -> Result<Decided, RequestError> {
    let (caller, mut changed) = (redact(&caller.0), 0);
    let code = if table == Scope::Outbox { DeadCode::Attempts } else { DeadCode::Handler }.as_str();
    for row in rows {
        let last = row.last_error.as_deref().unwrap_or_default();
        let colon = if last.is_empty() { "" } else { ": " };
        let error = format!("{code}: given up by {caller}{colon}{}", last.trim_start_matches("handler: "));
        let (edit, done) = match decision {
            Decision::TryNow => (Edit::TryNow { payload: None, headers: None }, "made due"),
            Decision::GiveUp => (Edit::GiveUp { error: &error }, "given up"),
        };
        if history.edit(table, row.id, edit).await? {
            tracing::info!(caller, id = %row.id, "message of the {} {done}", table.as_str());
            changed += 1;
        }
    }
    if changed > 0 && (table, decision) == (Scope::Outbox, Decision::GiveUp) {
        outlast_reads().await;
    }
    if changed == 0 { Err(in_progress(id)) } else { Ok(Decided { changed }) }
}

/// Makes all retries of the endpoint with this id due.
///
/// # Errors
/// The Relay has no endpoints, or the database failed.
pub async fn try_endpoint_now(
    history: &dyn MessageHistory,
    relay: &Relay,
    endpoint: &str,
    caller: &Caller,
) -> Result<Decided, RequestError> {
    let destinations: Vec<_> = relay.destinations.iter().filter(|it| it.endpoints().is_some()).collect();
    if destinations.is_empty() {
        return Err(RequestError::Invalid("endpoint: no Destination of this Relay has endpointsFrom".to_owned()));
    }
    let mut changed = 0;
    for destination in destinations {
        for id in crate::endpoint_id::spellings(endpoint) {
            changed +=
                history.endpoints()?.retry_now(&Recipient::new(&destination.name, Some(&id)).column(), None).await?;
        }
    }
    tracing::info!(caller = redact(&caller.0), endpoint, rows = changed, "retries of the endpoint made due");
    Ok(Decided { changed })
}

/// Makes all retries for one Destination due.
///
/// # Errors
/// The Relay has no such Destination, or the database failed.
pub async fn try_destination_now(
    history: &dyn MessageHistory,
    relay: &Relay,
    destination: &str,
    caller: &Caller,
) -> Result<Decided, RequestError> {
    let name = relay.routes.current_name(destination);
    if relay.destinations.iter().all(|it| it.name != name) {
        return Err(RequestError::Invalid(format!("destination: no route of this Relay names {destination:?}")));
    }
    let pending = HistoryFilter { states: vec![State::Pending], ..HistoryFilter::default() };
    let (mut pages, mut changed) = (Pages::new(Scope::Outbox, pending, false), 0);
    while let Some(rows) = pages.next(history).await? {
        for row in rows.iter().filter(|row| is_retrying(row) && destinations(row, &relay.routes).contains(&name)) {
            changed +=
                u64::from(history.edit(Scope::Outbox, row.id, Edit::TryNow { payload: None, headers: None }).await?);
        }
    }
    tracing::info!(caller = redact(&caller.0), destination, rows = changed, "retries of the destination made due");
    Ok(Decided { changed })
}
