//! Makes dead letters of waiting rows at the request of a user.
//!
//! Each condition stands in a `CASE`, which leaves the planner no other index than that of the ids.

use queuebox_core::{Fault, Uuid, message::DeadCode, ports::Scope};

use crate::{
    finished::{HAS_NO_OPEN_CHILD, for_table},
    portable::{Portable, Statement, Value, select_ids},
    template::fill,
};

/// A copy that a disabled endpoint has missed waits too, for the replay that follows its recovery.
const CAN_BE_CANCELLED: &str = "{{t}.state} IN ({word pending}, {word processing})
    OR {{t}.state} = {word dead} AND {{t}.last_error} LIKE 'endpoint_disabled:%'";

const CANCEL: &str = "
UPDATE {table} {by_ids {t}}
   SET {{t}.last_error} = {?}, {finished_at} = {now},
       {{t}.claimed_at} = NULL, {{t}.claim_token} = NULL, {{t}.lease_expires_at} = NULL, {{t}.state} = {word dead}
 WHERE CASE WHEN {can_be_cancelled} THEN 1 END = 1 AND {{t}.id}";

const CANCELLED: &str = "
SELECT {{t}.id} FROM {table} {by_ids {t}}
 WHERE CASE WHEN {{t}.state} = {word dead} AND {{t}.last_error} LIKE 'cancelled:%' THEN 1 END = 1 AND {{t}.id}";

const WAITING: &str =
    "SELECT {{t}.id} FROM {table} {by_ids {t}} WHERE CASE WHEN {can_be_cancelled} THEN 1 END = 1 AND {{t}.id}";

const PARENTS: &str = "SELECT {o.parent_id} FROM {outbox} {by_ids o} WHERE {o.id}";

const FREE_PARENTS: &str = "SELECT o.{o.id} FROM {outbox} o {by_ids o} WHERE {is_free} AND o.{o.id}";

const DELETE_PARENTS: &str = "DELETE FROM {outbox} WHERE CASE WHEN {o.state} = {word sent} THEN 1 END = 1 AND {o.id}";

/// `last_error` of an application's table may hold no more than 200 characters.
const CALLER_BYTES_MAX: usize = 150;

/// Implements [`MessageHistory::cancel`](queuebox_core::ports::MessageHistory::cancel).
///
/// # Errors
/// The database failed, or has kept a row waiting.
pub async fn cancel<P: Portable>(store: &P, table: Scope, ids: &[Uuid], caller: &str) -> Result<Vec<Uuid>, Fault> {
    let error = DeadCode::Cancelled.because(&format!("by {}", &caller[..caller.floor_char_boundary(CALLER_BYTES_MAX)]));
    let [cancel, waiting] =
        [CANCEL, WAITING].map(|it| for_table(&fill(it, &[("can_be_cancelled", CAN_BE_CANCELLED)]), table));
    store.change(Statement::by_ids::<P>(&cancel, [Value::Text(error)], ids)).await?;
    let cancelled = select_ids(store, &for_table(CANCELLED, table), ids).await?;
    if cancelled.len() < ids.len()
        && let Some(id) = select_ids(store, &waiting, ids).await?.first()
    {
        let detail = format!("message {id} still waits; look for a trigger or policy that ignores updates");
        return Err(Fault::misconfigured("not_cancelled", detail));
    }
    // With `onSent: Delete` a parent goes with the last of its open children.
    if table == Scope::Outbox && store.deletes_sent() {
        let parents = select_ids(store, PARENTS, &cancelled).await?;
        let free = select_ids(store, &fill(FREE_PARENTS, &[("is_free", HAS_NO_OPEN_CHILD)]), &parents).await?;
        store.change(Statement::by_ids::<P>(DELETE_PARENTS, [], &free)).await?;
    }
    Ok(cancelled)
}
