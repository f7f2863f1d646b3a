//! Erases rows, see [`queuebox_core::ports::erasure`].
//!
//! Every outcome, route and forward is written only to a row that is `pending` or `processing`. So whatever is on its way
//! when a row is erased can neither bring its content back nor copy it.

use queuebox_core::{
    Fault, Uuid,
    ports::{
        Scope,
        erasure::{BODY_DIGEST, ERASED_PREFIX, marks},
    },
};

use crate::{
    portable::{Portable, Statement, Value},
    template::fill,
};

/// The state comes last, since on MySQL each assignment sees those before it. A delivered row keeps the time of its delivery.
const OUTBOX: &str = "
UPDATE {outbox} {by_ids o}
   SET {o.headers} = '{}', {erased outbox},
       {o.payload} = '{}', --unless binary_payload
       {o.payload} = {as_bytes '{}'}, --if binary_payload
       {o.last_error} = CASE WHEN {o.state} = {word sent} THEN {?} ELSE {?} END,
       {o.updated_at} = CASE WHEN {o.state} = {word sent} THEN {o.updated_at} ELSE {now} END,
       {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL, {o.state} = {word sent}
 WHERE {o.id}";

const OUTBOX_DELETE: &str = "DELETE FROM {outbox} WHERE {o.id}";

const INBOX: &str = "
UPDATE {inbox} {by_ids i}
   SET {i.payload} = '{}', {i.headers} = {only_member {i.headers} | {digest}}, {erased inbox},
       {i.last_error} = CASE WHEN {i.state} = {word processed} THEN {?} ELSE {?} END,
       {i.processed_at} = CASE WHEN {i.state} = {word processed} THEN {i.processed_at} ELSE {now} END,
       {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL, {i.state} = {word processed}
 WHERE {i.id}";

/// Implements [`MessageHistory::erase`](queuebox_core::ports::MessageHistory::erase).
///
/// # Errors
/// The database failed.
pub async fn erase<P: Portable>(store: &P, table: Scope, ids: &[Uuid], caller: &str) -> Result<(), Fault> {
    if ids.is_empty() {
        return Ok(());
    }
    let (mut statement, marks) = (Statement::default(), marks(caller).map(Value::Text));
    match table {
        Scope::Outbox if store.deletes_sent() => statement.push::<P>(OUTBOX_DELETE, []),
        Scope::Outbox => statement.push::<P>(OUTBOX, marks),
        Scope::Inbox => statement.push::<P>(&fill(INBOX, &[("digest", BODY_DIGEST)]), marks),
    }
    statement.push::<P>(&format!(" IN ({})", vec!["{?}"; ids.len()].join(", ")), ids.iter().copied().map(Value::Id));
    store.change(statement).await
}

/// The placeholder `{not_erased LAST_ERROR}`, a condition of every replay.
pub(crate) fn not_erased(name: &str, column: &str) -> Option<String> {
    (name == "not_erased").then(|| format!("COALESCE({column}, '') NOT LIKE '{ERASED_PREFIX}%'"))
}
