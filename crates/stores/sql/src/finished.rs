//! Counts, dates and deletes finished rows, with the same statements on all databases.

use queuebox_core::{
    Fault, Uuid,
    message::{DeadCode, State},
    ports::{
        Scope,
        history::{Deleted, ExpiredGroup},
    },
};

use crate::{
    history::is_finished,
    portable::{Decoder, Portable, Statement, select_ids},
    rows::Cells,
    template::fill,
};

const FAILED: &str = "
SELECT d.source, COUNT(*) FROM (
    SELECT {source} AS source FROM {table} {unlocked}
     WHERE {{t}.state} = {word dead}
       AND {has_failed}{is_ours}
     ORDER BY {indexed_time} DESC {limit {bound}}) d
 GROUP BY d.source";

/// Leaves out the dead letters that a customer's endpoint has caused.
const NOT_OF_ENDPOINT: &str = "
       AND CASE WHEN {o.destination} LIKE '%/%' AND ({o.last_error} LIKE 'endpoint_disabled:%' OR {o.last_error} LIKE 'refused: HTTP%'
                     OR {o.last_error} LIKE 'attempts:%' AND {o.last_error} NOT LIKE 'attempts: transform%') THEN 1 ELSE 0 END = 0";

const EXPIRED: &str = "
SELECT d.topic, d.target, d.is_child, COUNT(*), MIN(d.id) FROM (
    SELECT {readable {o.topic}} AS topic, {readable {o.destination}} AS target,
           CASE WHEN {o.parent_id} IS NULL THEN 0 ELSE 1 END AS is_child, {as_text {o.id}} AS id
      FROM {outbox} {unlocked}
     WHERE {o.state} = {word dead} AND {o.last_error} LIKE 'expired:%' AND {key {o.key}} LIKE '_%'
     ORDER BY {o.updated_at} DESC {limit {bound}}) d
 GROUP BY d.topic, d.target, d.is_child";

const DATE: &str = "
UPDATE {inbox} SET {i.processed_at} = {now}
 WHERE CASE WHEN {i.state} = {word dead} AND {i.processed_at} IS NULL THEN 1 END = 1 AND {i.id}";

/// The `CASE` leaves the planner no other index than that of the ids.
const FREE_TO_GO: &str = "SELECT t.{{t}.id} FROM {table} t WHERE CASE WHEN t.{{t}.state} = {word {state}} AND {is_free} THEN 1 END = 1 AND t.{{t}.id}";
const HAS_NO_OPEN_CHILD: &str = "(SELECT COUNT(*) FROM {outbox} c WHERE c.{o.parent_id} = t.{o.id}
    AND CASE WHEN c.{o.state} IN ({word pending}, {word processing}) THEN 1 END = 1) = 0";
const HOLDS_NO_AGGREGATE: &str = "(t.{i.lease_expires_at} IS NULL OR t.{i.lease_expires_at} < '9998-01-01')";

const DELETE: &str = "DELETE FROM {table} WHERE CASE WHEN {{t}.state} = {word {state}} THEN 1 END = 1 AND {{t}.id}";

/// The condition that the error in `column` has none of `codes`.
pub(crate) fn has_other_code(column: &str, codes: &[DeadCode]) -> String {
    let conditions = codes.iter().map(|code| format!("COALESCE({column}, '') NOT LIKE '{}:%'", code.as_str()));
    conditions.collect::<Vec<_>>().join(" AND ")
}

/// Fills in what differs between the tables. `{{t}.NAME}` is a column of the table.
pub(crate) fn for_table(template: &str, table: Scope) -> String {
    let names = ["table", "t", "source", "finished_at", "indexed_time", "is_free"];
    let texts = match table {
        Scope::Outbox => ["{outbox}", "o", "{word }", "{o.updated_at}", "{o.updated_at}", HAS_NO_OPEN_CHILD],
        Scope::Inbox => {
            ["{inbox}", "i", "{readable {i.source}}", "{i.processed_at}", "{i.created_at}", HOLDS_NO_AGGREGATE]
        }
    };
    fill(template, &names.into_iter().zip(texts).collect::<Vec<_>>())
}

/// Implements [`MessageHistory::count_failed`](queuebox_core::ports::MessageHistory::count_failed).
///
/// # Errors
/// The database failed.
pub async fn count_failed<P: Portable>(store: &P, table: Scope, bound: u64) -> Result<Vec<(String, u64)>, Fault> {
    let mut statement = Statement::default();
    let is_ours = if table == Scope::Outbox { NOT_OF_ENDPOINT } else { "" };
    let has_failed = has_other_code(&for_table("{{t}.last_error}", table), DeadCode::STOPPED);
    let parts = [("has_failed", has_failed.as_str()), ("is_ours", is_ours), ("bound", &bound.to_string())];
    statement.push::<P>(&fill(&for_table(FAILED, table), &parts), []);
    store.rows(Counts, statement).await
}

/// Implements [`MessageHistory::count_expired`](queuebox_core::ports::MessageHistory::count_expired).
///
/// # Errors
/// The database failed.
pub async fn count_expired<P: Portable>(store: &P, bound: u64) -> Result<Vec<ExpiredGroup>, Fault> {
    let mut statement = Statement::default();
    statement.push::<P>(&fill(EXPIRED, &[("bound", bound.to_string().as_str())]), []);
    store.rows(ExpiredGroups, statement).await
}

/// Implements [`MessageHistory::date_dead_letters`](queuebox_core::ports::MessageHistory::date_dead_letters).
///
/// # Errors
/// The database failed.
pub async fn date_dead_letters<P: Portable>(store: &P, ids: &[Uuid]) -> Result<(), Fault> {
    store.change(Statement::by_ids::<P>(DATE, [], ids)).await
}

/// Implements [`MessageHistory::delete_finished`](queuebox_core::ports::MessageHistory::delete_finished).
///
/// # Errors
/// The database failed, or refuses to delete one of the rows.
pub async fn delete<P: Portable>(store: &P, table: Scope, state: State, ids: &[Uuid]) -> Result<Deleted, Fault> {
    if !is_finished(table, state) {
        return Ok(Deleted::default());
    }
    let [find, delete] = [FREE_TO_GO, DELETE].map(|it| fill(&for_table(it, table), &[("state", state.as_str())]));
    let chosen = select_ids(store, &find, ids).await?;
    store.change(Statement::by_ids::<P>(&delete, [], &chosen)).await?;
    let kept = select_ids(store, &find, &chosen).await?;
    Ok(Deleted { rows: chosen.len().saturating_sub(kept.len()) as u64, kept })
}

struct Counts;

impl Decoder for Counts {
    type Row = (String, u64);

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        Ok((cells.text()?.unwrap_or_default(), cells.bigint()?.unwrap_or_default().unsigned_abs()))
    }
}

struct ExpiredGroups;

impl Decoder for ExpiredGroups {
    type Row = ExpiredGroup;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        Ok(ExpiredGroup {
            topic: cells.text()?.unwrap_or_default(),
            destination: cells.text()?,
            is_child: cells.int()? == Some(1),
            rows: cells.bigint()?.unwrap_or_default().unsigned_abs(),
            example: cells.text()?.and_then(|id| id.parse().ok()).unwrap_or_default(),
        })
    }
}
