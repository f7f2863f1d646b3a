//! The writing half of a poll: outcomes, each under the whole condition of its row (contract 5.1.5).
//!
//! What was delivered is written by one statement that commits by itself. Everything else needs to know which rows it will change, so it
//! locks them first.

use std::collections::{HashMap, HashSet};

use queuebox_core::{
    Uuid,
    ending::NO_SUBSCRIBER,
    message::{Position, RowVersion},
    ports::{
        Fence,
        outbox::{Outcome, Settle},
    },
};
use serde_json::{Value, json};

use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::Error,
    row_reader::RowReader,
    values::{id_list, json},
};

/// Rows as they were read, `s`, and those of the table, `o`, found through the primary key.
pub(crate) const AS_READ: &str = "JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]', attempt INT PATH '$[2]',
                                       scheduled_at BIGINT PATH '$[3]', claimed INT PATH '$[4]')) s
  {by_position}";

/// Whether they still are; the parameter is our token.
pub(crate) const UNCHANGED: &str = "(s.claimed = 1 AND o.{o.state} = 'processing' AND o.{o.claim_token} = ?
    OR s.claimed = 0 AND o.{o.state} = 'pending' AND o.{o.attempt} = s.attempt AND {us {due_at o}} = s.scheduled_at)";

/// The join with the worker's row locks it in share mode, so that a takeover comes before or after this statement, never in the middle.
///
/// The server answers with the time that it wrote, by `LAST_INSERT_ID`: if it found fewer rows than we named, that time tells which.
const SENT: &str = "UPDATE {worker} w STRAIGHT_JOIN {as_read}
   SET o.{o.state} = 'sent', o.{o.crashes} = 0, o.{o.claimed_at} = NULL, o.{o.claim_token} = NULL, o.{o.lease_expires_at} = NULL,
       o.{o.updated_at} = {time LAST_INSERT_ID(TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', UTC_TIMESTAMP(6)))}
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) AND {unchanged}";

const SENT_AT: &str = "SELECT o.{o.id} FROM {as_read} WHERE o.{o.state} = 'sent' AND o.{o.updated_at} = {time ?}";

/// Locks the rows that are still as they were read.
const LOCK: &str = "SELECT o.{o.id}, o.{o.parent_id} FROM {as_read} WHERE {unchanged}{for_update o}";

/// Rows by position; further elements of the array: kind, what to add to `attempt`, microseconds from now, `last_error`, a failed attempt.
const OUTCOMES: &str = "
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     kind VARCHAR(10) CHARACTER SET ascii PATH '$[2]', counted INT PATH '$[3]', delay_us BIGINT PATH '$[4]',
                                     error MEDIUMTEXT CHARACTER SET utf8mb4 PATH '$[5]', line TEXT CHARACTER SET ascii PATH '$[6]')) s
  {by_position}
   SET o.{o.state} = CASE s.kind WHEN 'sent' THEN 'sent' WHEN 'dropped' THEN 'sent' WHEN 'dead' THEN 'dead' ELSE 'pending' END,
       o.{o.first_due_at} = {first_due}, --if o.first_due_at
       o.{o.attempt} = o.{o.attempt} + s.counted,
       o.{o.scheduled_at} = CASE s.kind WHEN 'retry' THEN TIMESTAMPADD(MICROSECOND, s.delay_us, UTC_TIMESTAMP(6))
                                        ELSE o.{o.scheduled_at} END,
       o.{o.last_error} = CASE WHEN s.kind IN ('retry', 'dead', 'dropped') THEN s.error ELSE o.{o.last_error} END,
       o.{o.failed_attempts} = {with_attempt s.line | CHAR(10 USING ascii)}, --if o.failed_attempts
       o.{o.crashes} = CASE s.kind WHEN 'release' THEN o.{o.crashes} ELSE 0 END,
       o.{o.updated_at} = UTC_TIMESTAMP(6), o.{o.claimed_at} = NULL, o.{o.claim_token} = NULL, o.{o.lease_expires_at} = NULL";

const DELETE: &str = "
DELETE o FROM JSON_TABLE(?, '$[*]' COLUMNS (id CHAR(36) CHARACTER SET ascii PATH '$')) s {by_id}";

/// Parents without an open child. Children of one parent that are settled in two transactions at the same time would not see each other end: the
/// engine settles rows with a parent in one call at a time.
const CHILDLESS: &str = "SELECT o.{o.id} FROM {outbox_by_id} WHERE o.{o.state} = 'sent' AND {no_open_child}";

/// A row as `{as_read}` takes it.
pub(super) fn row_as_read(position: Position, version: RowVersion) -> Value {
    json!([position.sequence, position.id, version.attempt, version.scheduled_at, i32::from(version.claimed)])
}

/// Releasing a row that was never claimed writes nothing.
pub(super) fn writes(settle: &Settle) -> bool {
    settle.outcome != Outcome::Release || settle.version.claimed
}

fn outcome(settle: &Settle) -> Value {
    let (kind, counted, delay_us, error) = match &settle.outcome {
        Outcome::Sent => ("sent", 0, 0, None),
        Outcome::NoSubscriber => ("dropped", 0, 0, Some(NO_SUBSCRIBER)),
        Outcome::Retry { delay_us, error } => ("retry", 1, *delay_us, Some(error.as_str())),
        Outcome::Postpone { delay_us, error } => ("retry", 0, *delay_us, Some(error.as_str())),
        Outcome::Dead { error, counted } => ("dead", i32::from(*counted), 0, Some(error.as_str())),
        Outcome::Release => ("release", 0, 0, None),
    };
    let line = settle.failed_attempt.as_deref().unwrap_or_default();
    json!([settle.position.sequence, settle.position.id, kind, counted, delay_us, error, line])
}

impl MysqlStore {
    /// Writes the outcomes; returns the ids of rows that were not as they were read. Locks are taken in the order of `sequence`.
    pub(super) async fn settle(&self, fence: &Fence, mut settles: Vec<&Settle>) -> Result<Vec<Uuid>, Error> {
        settles.sort_by_key(|settle| settle.position);
        let rows: Vec<Value> = settles.iter().map(|settle| row_as_read(settle.position, settle.version)).collect();
        let rows = json(&rows)?;
        let done = if !self.config.on_sent_delete && settles.iter().all(|settle| settle.is_only_sent()) {
            match self.settle_sent(fence, &rows, settles.len()).await? {
                None => return Ok(Vec::new()),
                Some(done) => done,
            }
        } else {
            transaction!(self.db, |tx| self.settle_within(tx, fence, &rows, &settles))?
        };
        Ok(settles.iter().map(|settle| settle.position.id).filter(|id| !done.contains(id)).collect())
    }

    /// The rows that were written; `None` = all of them.
    async fn settle_sent(&self, fence: &Fence, rows: &str, count: usize) -> Result<Option<HashSet<Uuid>>, Error> {
        let args = Args::new().bind(rows).bind(fence.worker.as_str()).uuid(fence.token).uuid(fence.token);
        let written = self.db.write(&self.sql(SENT), args).await?;
        if written.rows_affected() == count as u64 {
            return Ok(None);
        }
        self.check_fence(fence).await?;
        if written.rows_affected() == 0 {
            return Ok(Some(HashSet::new()));
        }
        let args = Args::new().bind(rows).bind(written.last_insert_id());
        ids(&self.db.rows(&self.sql(SENT_AT), args).await?).map(Some)
    }

    async fn settle_within(
        &self,
        tx: &mut Conn,
        fence: &Fence,
        rows: &str,
        settles: &[&Settle],
    ) -> Result<HashSet<Uuid>, Error> {
        let parents = self.lock_as_read(tx, fence, rows).await?;
        let found = || settles.iter().filter(|settle| parents.contains_key(&settle.position.id));
        let deletes = |settle: &Settle| self.config.on_sent_delete && settle.is_sent();
        let outcomes: Vec<Value> = found().filter(|settle| !deletes(settle)).map(|settle| outcome(settle)).collect();
        if !outcomes.is_empty() {
            tx.write(&self.sql(OUTCOMES), Args::new().bind(json(&outcomes)?)).await?;
        }
        let sent: Vec<Uuid> = found().filter(|settle| deletes(settle)).map(|settle| settle.position.id).collect();
        self.delete_rows(tx, &sent).await?;
        let ended = found()
            .filter(|settle| matches!(settle.outcome, Outcome::Sent | Outcome::NoSubscriber | Outcome::Dead { .. }));
        self.end_parents(tx, ended.filter_map(|settle| parents.get(&settle.position.id).copied().flatten())).await?;
        self.lock_fence(tx, fence).await?;
        Ok(parents.into_keys().collect())
    }

    /// Locks those rows of an `{as_read}` list that have not changed; returns their parents by id.
    pub(super) async fn lock_as_read(
        &self,
        tx: &mut Conn,
        fence: &Fence,
        rows: &str,
    ) -> Result<HashMap<Uuid, Option<Uuid>>, Error> {
        let rows = tx.rows(&self.sql(LOCK), Args::new().bind(rows).uuid(fence.token)).await?;
        rows.iter()
            .map(|row| {
                let mut cells = RowReader::of(row);
                Ok((cells.uuid()?, cells.optional_uuid()?))
            })
            .collect()
    }

    async fn delete_rows(&self, tx: &mut Conn, rows: &[Uuid]) -> Result<(), Error> {
        if !rows.is_empty() {
            tx.write(&self.sql(DELETE), Args::new().bind(id_list(rows.iter().copied())?)).await?;
        }
        Ok(())
    }

    /// With `onSent: Delete` a parent goes with the last of its open children, be that sent or dead.
    pub(super) async fn end_parents(&self, tx: &mut Conn, parents: impl Iterator<Item = Uuid>) -> Result<(), Error> {
        let parents: HashSet<Uuid> = parents.collect();
        if !self.config.on_sent_delete || parents.is_empty() {
            return Ok(());
        }
        let childless = tx.rows(&self.sql(CHILDLESS), Args::new().bind(id_list(parents)?)).await?;
        self.delete_rows(tx, &ids(&childless)?.into_iter().collect::<Vec<_>>()).await
    }
}

/// The ids in the first column.
pub(super) fn ids(rows: &[sqlx::mysql::MySqlRow]) -> Result<HashSet<Uuid>, Error> {
    rows.iter().map(|row| RowReader::of(row).uuid()).collect()
}
