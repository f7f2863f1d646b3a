//! Moves finished rows back to `pending`, and changes where they go.

use queuebox_core::{
    Fault, Uuid,
    message::{EXPANDED_PREFIX, State},
    ports::Scope,
};

use super::{HistoryStore, column, filter::has_state, is_finished};
use crate::portable::{Portable, Statement, Value, in_dialect};

/// For the outbox row `o`.
pub(super) const HAS_NO_CHILD: &str = "NOT EXISTS (SELECT 1 FROM {outbox} c {by_parent} WHERE c.{o.parent_id} = o.{o.id} AND c.{o.parent_id} IS NOT NULL)";

/// A row that was never tried keeps a time in the future, which its application chose. That comes first, because MySQL
/// assigns from left to right.
const OUTBOX_PENDING: &str = "
       {o.scheduled_at} = CASE WHEN o.{o.attempt} = 0 AND o.{o.crashes} = 0 AND o.{o.scheduled_at} > {soon}
                               THEN o.{o.scheduled_at} ELSE {clock} END,
       {o.state} = {word pending}, {o.attempt} = 0, {o.crashes} = 0, {o.updated_at} = {clock},
       {o.last_error} = NULL, {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL";

/// All rows get the same `scheduled_at`, so that `created_at` decides their order.
/// A dead letter with a lease keeps its place, because its aggregate has waited for it.
const INBOX_PENDING: &str = "
       {i.state} = {word pending}, {i.attempt} = 0, {i.crashes} = 0, {i.processed_at} = NULL,
       {i.scheduled_at} = CASE WHEN i.{i.lease_expires_at} > {now} THEN i.{i.scheduled_at} ELSE {now} END,
       {i.updated_at} = {now}, --if updated_at
       {i.last_error} = NULL, {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL";

/// Implements [`MessageHistory::requeue`](queuebox_core::ports::MessageHistory::requeue).
pub async fn requeue<S: HistoryStore>(
    store: &S,
    table: Scope,
    ids: &[Uuid],
    states: &[State],
) -> Result<Vec<Uuid>, Fault> {
    let states = Vec::from_iter(states.iter().copied().filter(|state| is_finished(table, *state)));
    if states.is_empty() {
        return Ok(Vec::new());
    }
    let error = column(table, "last_error");
    // The CASE leaves the planner no other index than that of the ids.
    let mut condition = format!("CASE WHEN {} THEN 1 END = 1 AND {{not_erased {error}}}", has_state(table, &states));
    if table == Scope::Outbox {
        // A parent that was expanded stays: its id stands for its children.
        let is_expanded = format!("o.{{o.state}} = {{word sent}} AND COALESCE({error}, '') LIKE '{EXPANDED_PREFIX}%'");
        condition.push_str(&format!("\n   AND NOT ({is_expanded}) AND {HAS_NO_CHILD}"));
    }
    let condition = in_dialect::<S>(&condition);
    let assignments = in_dialect::<S>(if table == Scope::Outbox { OUTBOX_PENDING } else { INBOX_PENDING });
    let moved = store.update_rows(table, ids, &condition, &assignments).await?;
    if !moved.is_empty() {
        store.notify_workers().await;
    }
    Ok(moved)
}

/// Implements [`MessageHistory::set_destinations`](queuebox_core::ports::MessageHistory::set_destinations).
///
/// # Errors
/// The database failed.
pub async fn set_destinations<P: Portable>(store: &P, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
    // The CASE leaves the planner no other index than that of the ids.
    const CLEAR: &str = "UPDATE {outbox} {by_ids o} SET {o.destination} = NULL
 WHERE CASE WHEN {o.parent_id} IS NULL AND {o.state} IN ({word sent}, {word dead}) THEN 1 END = 1 AND {o.id}";
    const REPLACE: &str = "UPDATE {outbox} {by_ids o} SET {o.destination} = {?}
 WHERE CASE WHEN {o.parent_id} IS NOT NULL AND {o.state} IN ({word sent}, {word dead}) THEN 1 END = 1 AND {o.id}";
    if ids.is_empty() {
        return Ok(());
    }
    let text = if to.is_some() { REPLACE } else { CLEAR };
    store.change(Statement::by_ids::<P>(text, to.map(Value::from), ids)).await
}
