//! The statements of an [`Edit`], for all databases.

use queuebox_core::{
    Fault, Uuid,
    ports::{Scope, history::Edit},
};

use super::{HistoryStore, name_and_alias};
use crate::{
    Condition,
    optional::{INBOX_BYTES, OUTBOX_BYTES},
    portable::{Statement, Value},
};

/// A row that waits for its next attempt, and what ends the wait.
struct Retrying {
    condition: &'static str,
    try_now: &'static str,
    give_up: &'static str,
}

/// A row that is due keeps its time. A worker may be sending it, and could not write its outcome otherwise.
const OUTBOX: Retrying = Retrying {
    condition: "{o.state} = 'pending'",
    try_now: "{o.scheduled_at} = CASE WHEN {o.scheduled_at} > {soon} THEN {now} ELSE {o.scheduled_at} END, {o.updated_at} = {now}",
    give_up: "{o.state} = 'dead', {o.updated_at} = {now}",
};

/// With `keepOrder` the row is `processing` without a token, and waits for the end of its lease.
const INBOX: Retrying = Retrying {
    condition: "({i.state} = 'pending' OR {i.state} = 'processing' AND {i.claim_token} IS NULL)",
    try_now: "{i.scheduled_at} = CASE WHEN {i.scheduled_at} > {now} THEN {now} ELSE {i.scheduled_at} END,
       {i.lease_expires_at} = CASE WHEN {i.state} = 'processing' THEN {now} END",
    give_up: "{i.state} = 'dead', {i.processed_at} = {now}, {i.lease_expires_at} = NULL",
};

/// Implements [`MessageHistory::edit`](queuebox_core::ports::MessageHistory::edit).
pub async fn edit<S: HistoryStore>(store: &S, scope: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault> {
    let is_changed = store.count_changed(statement(store, scope, id, edit)).await? > 0;
    if is_changed && matches!(edit, Edit::TryNow { .. } | Edit::CorrectPaused { .. } | Edit::GiveUp { .. }) {
        store.notify_workers().await;
    }
    Ok(is_changed)
}

fn statement<S: HistoryStore>(store: &S, scope: Scope, id: Uuid, edit: Edit<'_>) -> Statement {
    let tables = store.tables().get();
    let (table, t) = name_and_alias(scope);
    let retrying = if scope == Scope::Outbox { OUTBOX } else { INBOX };
    let mut texts = Vec::new();
    let (change, condition) = match edit {
        Edit::Correct { payload, headers }
        | Edit::TryNow { payload, headers }
        | Edit::CorrectPaused { payload, headers } => {
            let mut sets = Vec::new();
            for (column, text) in [("payload", payload), ("headers", headers)] {
                let Some(text) = text else { continue };
                // An application's own table may have its JSON in a binary column.
                let value = if (t, column) == ("o", "payload") && tables.optional.has(Condition::BinaryPayload) {
                    texts.push(hex::encode(text));
                    "{from_hex {?}}"
                } else {
                    texts.push(text.to_owned());
                    "{as_json {?}}"
                };
                sets.push(format!("{{{t}.{column}}} = {value}"));
                // The old JSON may also be there, to keep its digits.
                if column == "payload" && tables.optional.has(if t == "o" { OUTBOX_BYTES } else { INBOX_BYTES }) {
                    sets.push(format!("{{{t}.payload_bytes}} = NULL"));
                }
            }
            let condition = if matches!(edit, Edit::TryNow { .. }) {
                let is_later = if t == "o" && !sets.is_empty() { " AND {o.scheduled_at} > {soon}" } else { "" };
                sets.push(retrying.try_now.to_owned());
                format!("{}{is_later}", retrying.condition)
            } else if matches!(edit, Edit::CorrectPaused { .. }) {
                sets.push("{o.scheduled_at} = {now}, {o.updated_at} = {now}".to_owned());
                OUTBOX.condition.to_owned()
            } else {
                format!("{{{t}.state}} = 'dead'")
            };
            (format!("UPDATE {table} SET {}", sets.join(", ")), condition)
        }
        Edit::GiveUp { error } => {
            texts.push(String::from(tables.adaptations.cut_error(scope, error)));
            let change = format!("UPDATE {table} SET {{{t}.last_error}} = {{?}}, {}", retrying.give_up);
            (change, retrying.condition.to_owned())
        }
        Edit::Cancel => (
            "DELETE FROM {outbox}".to_owned(),
            "{o.state} = 'pending' AND {o.attempt} = 0 AND {o.crashes} = 0 AND {o.scheduled_at} > {soon}".to_owned(),
        ),
        Edit::DeleteParent => ("DELETE FROM {outbox}".to_owned(), "{o.state} = 'sent'".to_owned()),
    };
    let template = format!("{change}\n WHERE {{{t}.id}} = {{?}} AND {condition}");
    Statement::new::<S>(&template, texts.into_iter().map(Value::Text).chain([Value::Id(id)]))
}
