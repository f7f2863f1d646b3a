//! Counts dead letters, with the same statements on all databases.

use queuebox_core::{
    Fault,
    message::DeadCode,
    ports::{Scope, history::ExpiredGroup},
};

use crate::{
    portable::{Decoder, Portable, Statement},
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
    SELECT {readable {cut {o.topic}}} AS topic, {readable {cut {o.destination}}} AS target,
           CASE WHEN {o.parent_id} IS NULL THEN 0 ELSE 1 END AS is_child, {as_text {o.id}} AS id
      FROM {outbox} {unlocked}
     WHERE {o.state} = {word dead} AND {o.last_error} LIKE 'expired:%' AND {key {o.key}} LIKE '_%'
     ORDER BY {o.updated_at} DESC {limit {bound}}) d
 GROUP BY d.topic, d.target, d.is_child";

/// For the outbox row `o`. It is a count, because servers turn `NOT EXISTS` into a join that reads all children.
pub(crate) const HAS_NO_OPEN_CHILD: &str =
    "(SELECT COUNT(*) FROM {outbox} c {by_parent} WHERE c.{o.parent_id} = o.{o.id}
    AND CASE WHEN c.{o.state} IN ({word pending}, {word processing}) THEN 1 END = 1) = 0";

/// The condition that the error in `column` has none of `codes`.
pub(crate) fn has_other_code(column: &str, codes: &[DeadCode]) -> String {
    let conditions = codes.iter().map(|code| format!("COALESCE({column}, '') NOT LIKE '{}:%'", code.as_str()));
    conditions.collect::<Vec<_>>().join(" AND ")
}

/// Fills in what differs between the tables. `{{t}.NAME}` is a column of the table.
pub(crate) fn for_table(template: &str, table: Scope) -> String {
    let names = ["table", "t", "source", "finished_at", "indexed_time"];
    let texts = match table {
        Scope::Outbox => ["{outbox}", "o", "{word }", "{o.updated_at}", "{o.updated_at}"],
        Scope::Inbox => ["{inbox}", "i", "{readable {cut {i.source}}}", "{i.processed_at}", "{i.created_at}"],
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
