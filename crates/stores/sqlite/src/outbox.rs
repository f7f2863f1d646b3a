//! Settling, claiming and recovering outbox rows (contract 3.1, 5.1, 5.4).

use std::collections::HashSet;

use async_trait::async_trait;
use queuebox_core::{
    Fault, LaneSet, Uuid,
    ending::NO_SUBSCRIBER,
    message::{Position, RowVersion},
    ports::{
        Fence, Outbox,
        outbox::{Move, OutboxBacklog, Outcome, Polled, Read, Recovered, Routing, Settle},
    },
};
use queuebox_sql::rows::dead_letter;
use serde_json::{Value, json};
use sqlx::Row as _;

use crate::{
    OnSent, SqliteStore,
    chunks::LARGEST_IN_OUTBOX,
    classify,
    lanes::LANE,
    read::{self, id_list},
    row_reader::RowReader,
    session::Session,
    ticks,
};

/// Rows of the array `?1` of `[id, attempt, scheduled_at, claimed, …]` that are still as they were read; `?2` is our token.
/// CROSS JOIN keeps the order: the array outside, each row sought by its id.
pub(crate) const AS_READ: &str = "json_each(?1) AS j CROSS JOIN {outbox} AS r ON r.{o.id} = j.value ->> 0
         WHERE CASE WHEN j.value ->> 3 THEN r.{o.state} = 'processing' AND r.{o.claim_token} = ?2
                    ELSE r.{o.state} = 'pending' AND r.{o.attempt} = j.value ->> 1 AND {due_at r} = j.value ->> 2 END";

pub(crate) const UNCLAIMED: &str =
    "{o.updated_at} = ?3, {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL";

pub(crate) const SENT: &str = "UPDATE {outbox} SET {o.state} = 'sent', {o.crashes} = 0, {unclaimed} WHERE rowid IN (SELECT r.rowid FROM {as_read}) RETURNING {o.id}";

/// The fifth element of the array is the line of the attempt. A sixth one replaces `last_error`.
pub(crate) const SENT_AND_RECORDED: &str = "WITH w AS MATERIALIZED (SELECT r.rowid AS row, j.value ->> 4 AS line, j.value ->> 5 AS error FROM {as_read}) UPDATE {outbox} AS o SET {o.state} = 'sent', {o.crashes} = 0,
       {o.failed_attempts} = {with_attempt w.line | char(10)}, --if o.failed_attempts
       {o.last_error} = coalesce(w.error, o.{o.last_error}), {unclaimed} FROM w WHERE o.rowid = w.row RETURNING {o.id}";

pub(crate) const SENT_AND_DELETED: &str =
    "DELETE FROM {outbox} WHERE rowid IN (SELECT r.rowid FROM {as_read}) RETURNING {o.id}, {o.parent_id}";

/// With `onSent: Delete` a parent goes with the last of its open children.
pub(crate) const CHILDLESS: &str = "
DELETE FROM {outbox} AS p
 WHERE p.{o.id} IN (SELECT value FROM json_each(?1)) AND p.{o.state} = 'sent'
   AND NOT EXISTS (SELECT 1 FROM {outbox} AS c
                    WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN ('pending', 'processing'))";

/// The same for children that are dead: only they and parents with open children stay.
pub(crate) const PARENTS_OF_THE_DEAD: &str = "
SELECT DISTINCT {o.parent_id} FROM {outbox}
 WHERE {o.id} IN (SELECT value FROM json_each(?1)) AND {o.state} = 'dead' AND {o.parent_id} IS NOT NULL";

pub(crate) const RELEASE: &str = "UPDATE {outbox} SET {o.state} = 'pending', {unclaimed} WHERE rowid IN (SELECT r.rowid FROM {as_read}) RETURNING {o.id}";

/// Further elements of the array: `scheduled_at`, `last_error`, a failed attempt. MATERIALIZED, since SQLite otherwise pulls the search into the
/// update and, bound by its CROSS JOIN, begins with a scan of the whole outbox (measured by its plan).
pub(crate) const RETRY: &str = "WITH w AS MATERIALIZED (SELECT r.rowid AS row, j.value ->> 4 AS at, j.value ->> 5 AS error, j.value ->> 6 AS line, j.value ->> 7 AS counted FROM {as_read}) UPDATE {outbox} AS o SET {o.state} = 'pending', {o.attempt} = o.{o.attempt} + w.counted, {o.crashes} = 0,
       {o.failed_attempts} = {with_attempt w.line | char(10)}, --if o.failed_attempts
       {o.first_due_at} = {first_due}, --if o.first_due_at
       {o.scheduled_at} = w.at, {o.last_error} = w.error, {unclaimed} FROM w WHERE o.rowid = w.row RETURNING {o.id}";

/// Further elements of the array: what to add to `attempt`, `last_error`, a failed attempt.
pub(crate) const DEAD: &str = "WITH w AS MATERIALIZED (SELECT r.rowid AS row, j.value ->> 4 AS counted, j.value ->> 5 AS error, j.value ->> 6 AS line FROM {as_read}) UPDATE {outbox} AS o SET {o.state} = 'dead', {o.attempt} = o.{o.attempt} + w.counted, {o.crashes} = 0,
       {o.failed_attempts} = {with_attempt w.line | char(10)}, --if o.failed_attempts
       {o.last_error} = w.error, {unclaimed} FROM w WHERE o.rowid = w.row RETURNING {o.id}";

/// Until the worker's own lease ends. A row that bears our token already is claimed again: the reply may have been lost.
pub(crate) const CLAIM: &str = "
UPDATE {outbox} SET {o.state} = 'processing', {o.claim_token} = ?2, {o.claimed_at} = ?3, {o.updated_at} = ?3,
       {o.lease_expires_at} = ?4
 WHERE rowid IN (
    SELECT r.rowid FROM json_each(?1) AS j CROSS JOIN {outbox} AS r ON r.{o.id} = j.value ->> 0
     WHERE r.{o.state} = 'processing' AND r.{o.claim_token} = ?2
        OR r.{o.state} = 'pending' AND r.{o.attempt} = j.value ->> 1 AND {due_at r} = j.value ->> 2)
RETURNING {o.id}";

pub(crate) const ABANDONED_ROWS: &str = "SELECT rowid FROM {outbox} WHERE {o.state} = 'processing'
           AND ({o.lease_expires_at} IS NULL OR {o.lease_expires_at} <= ?1)";

/// Rows of others that are `processing`: those whose lease has ended, those that hold their keys yet.
pub(crate) const ABANDONED: &str = "
SELECT COUNT(*) FILTER (WHERE {o.lease_expires_at} IS NULL OR {o.lease_expires_at} <= ?1),
       COUNT(*) FILTER (WHERE {o.lease_expires_at} > ?1 AND {o.claim_token} IS NOT ?2)
  FROM {outbox} WHERE {o.state} = 'processing'";

pub(crate) const RECOVER: &str = "UPDATE {outbox} AS o SET {o.crashes} = {o.crashes} + 1,
       {o.first_due_at} = {first_due}, --if o.first_due_at
       {o.state} = CASE WHEN {o.crashes} + 1 >= ?2 THEN 'dead' ELSE 'pending' END,
       {o.last_error} = CASE WHEN {o.crashes} + 1 >= ?2
         THEN 'crashes: its worker ended ' || ({o.crashes} + 1) || ' times in a row while it held this message; look for what'
              || ' in it ends a worker, then replay it'
         ELSE {o.last_error} END,
       {o.scheduled_at} = ?1, {o.updated_at} = ?1, {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
     WHERE rowid IN ({abandoned} LIMIT 2000)
    RETURNING {o.state}, {o.id}, {cut {o.topic}}, {cut {o.key}}, {cut {o.destination}}, {o.attempt}, {o.created_at}, {cut {o.last_error}}";

/// The claimed rows and the oldest pending ones, up to the bound: their number, the oldest, and the longest due among them.
/// A minimum over all pending rows would read the whole backlog, since no index knows `created_at`.
pub(crate) const PENDING: &str = "
SELECT COUNT(*), MIN(at), MIN(CASE WHEN due <= ?2 THEN due END), MIN(due)
  FROM (SELECT {o.created_at} AS at, {o.scheduled_at} AS due FROM {outbox} WHERE {o.state} = 'processing'
         UNION ALL
        SELECT * FROM (SELECT {o.created_at}, {o.scheduled_at} FROM {outbox}
                        WHERE {o.state} = 'pending' ORDER BY {o.sequence} LIMIT ?1)
         LIMIT ?1)";

pub(crate) const LONGEST_DUE_LATER: &str = "
SELECT MIN({o.scheduled_at}) FROM {outbox}
 WHERE {o.state} = 'pending' AND {o.scheduled_at} > {o.created_at} AND {o.scheduled_at} <= ?1";

pub(crate) const DEAD_ROWS: &str = "
SELECT COUNT(*) FROM (SELECT 1 FROM {outbox} WHERE {o.state} = 'dead' LIMIT ?1)";

/// `[id, attempt, scheduled_at, claimed]`, and what else the statement needs.
pub(crate) fn row_as_read(position: Position, version: RowVersion, more: impl IntoIterator<Item = Value>) -> Value {
    let mut row = vec![
        json!(position.id.to_string()),
        json!(version.attempt),
        json!(ticks::text(version.scheduled_at)),
        json!(version.claimed),
    ];
    row.extend(more);
    Value::Array(row)
}

/// Releasing a row that was never claimed writes nothing.
fn writes(settle: &Settle) -> bool {
    settle.outcome != Outcome::Release || settle.version.claimed
}

/// Settles by statement.
#[derive(Default)]
struct Batches {
    sent: Vec<Value>,
    retry: Vec<Value>,
    dead: Vec<Value>,
    release: Vec<Value>,
}

impl Batches {
    fn of(session: &Session, settles: &[Settle]) -> Self {
        let mut batches = Self::default();
        for settle in settles {
            let row = |more: Vec<Value>| row_as_read(settle.position, settle.version, more);
            let line = || json!(settle.failed_attempt.as_deref().unwrap_or_default());
            match &settle.outcome {
                Outcome::Sent => batches.sent.push(row(vec![line()])),
                Outcome::NoSubscriber => batches.sent.push(row(vec![line(), json!(NO_SUBSCRIBER)])),
                Outcome::Release if !writes(settle) => {}
                Outcome::Release => batches.release.push(row(vec![])),
                Outcome::Retry { delay_us, error } | Outcome::Postpone { delay_us, error } => {
                    let counted = i32::from(matches!(settle.outcome, Outcome::Retry { .. }));
                    batches.retry.push(row(vec![
                        json!(session.later(*delay_us)),
                        json!(error),
                        line(),
                        json!(counted),
                    ]));
                }
                Outcome::Dead { error, counted } => {
                    batches.dead.push(row(vec![json!(i32::from(*counted)), json!(error), line()]));
                }
            }
        }
        batches
    }
}

/// The one lane, or none.
fn lane_if(wanted: bool) -> LaneSet {
    if wanted { LaneSet::first(1) } else { LaneSet::EMPTY }
}

impl SqliteStore {
    /// Writes the outcomes; returns the ids of rows that were not as they were read.
    async fn settle(&self, session: &mut Session, fence: &Fence, settles: &[Settle]) -> Result<Vec<Uuid>, Fault> {
        let batches = Batches::of(session, settles);
        let mut done = HashSet::with_capacity(settles.len());
        let delete = self.inner.config.on_sent == OnSent::Delete;
        if delete {
            done.extend(self.delete_sent(session, fence, batches.sent).await?);
        } else {
            let has_lines = settles.iter().any(|settle| settle.is_sent() && !settle.is_only_sent());
            let statement = if has_lines { SENT_AND_RECORDED } else { SENT };
            done.extend(self.change(session, fence, statement, batches.sent, None).await?);
        }
        done.extend(self.change(session, fence, RETRY, batches.retry, None).await?);
        let dead = self.change(session, fence, DEAD, batches.dead, None).await?;
        self.end_parents(session, &dead).await?;
        done.extend(dead);
        done.extend(self.change(session, fence, RELEASE, batches.release, None).await?);
        let asked = settles.iter().filter(|settle| writes(settle)).map(|settle| settle.position.id);
        Ok(asked.filter(|id| !done.contains(id)).collect())
    }

    /// With `onSent: Delete`: deletes parents of these dead rows that have no open child.
    pub(crate) async fn end_parents(&self, session: &mut Session, dead: &[Uuid]) -> Result<(), Fault> {
        if dead.is_empty() || self.inner.config.on_sent != OnSent::Delete {
            return Ok(());
        }
        let run = async {
            let parents: Vec<String> = sqlx::query_scalar(self.sql(PARENTS_OF_THE_DEAD))
                .bind(ids(dead))
                .fetch_all(session.connection())
                .await?;
            if !parents.is_empty() {
                let parents = Value::from(parents).to_string();
                sqlx::query(self.sql(CHILDLESS)).bind(parents).execute(session.connection()).await?;
            }
            Ok(())
        };
        run.await.map_err(|error: sqlx::Error| classify(&error))
    }

    /// Runs one of the statements over `{as_read}`; returns the ids that changed. `more` is the fourth parameter of those that have it.
    pub(crate) async fn change(
        &self,
        session: &mut Session,
        fence: &Fence,
        sql: &'static str,
        rows: Vec<Value>,
        more: Option<String>,
    ) -> Result<Vec<Uuid>, Fault> {
        let mut ids: Vec<String> = Vec::with_capacity(rows.len());
        for chunk in self.chunks(session, LARGEST_IN_OUTBOX, &rows).await.map_err(|error| classify(&error))? {
            let mut query =
                sqlx::query_scalar(self.sql(sql)).bind(chunk).bind(fence.token.to_string()).bind(session.now.clone());
            if let Some(more) = &more {
                query = query.bind(more);
            }
            ids.append(&mut query.fetch_all(session.connection()).await.map_err(|error| classify(&error))?);
        }
        Ok(ids.iter().filter_map(|id| id.parse().ok()).collect())
    }

    async fn delete_sent(&self, session: &mut Session, fence: &Fence, rows: Vec<Value>) -> Result<Vec<Uuid>, Fault> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let run = async {
            let deleted = sqlx::query(self.sql(SENT_AND_DELETED))
                .bind(Value::Array(rows).to_string())
                .bind(fence.token.to_string())
                .fetch_all(session.connection())
                .await?;
            let column = |n: usize| deleted.iter().filter_map(move |row| row.try_get::<Option<String>, _>(n).ok()?);
            let parents: Vec<Value> = column(1).map(Value::from).collect();
            if !parents.is_empty() {
                sqlx::query(self.sql(CHILDLESS))
                    .bind(Value::Array(parents).to_string())
                    .execute(session.connection())
                    .await?;
            }
            Ok(column(0).filter_map(|id| id.parse().ok()).collect())
        };
        run.await.map_err(|error: sqlx::Error| classify(&error))
    }

    /// Ended, and not ended, of others.
    async fn abandoned(&self, session: &mut Session, fence: &Fence) -> Result<(u64, u64), Fault> {
        let (ended, held): (i64, i64) = sqlx::query_as(self.sql(ABANDONED))
            .bind(session.now.clone())
            .bind(fence.token.to_string())
            .fetch_one(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        Ok((ended.unsigned_abs(), held.unsigned_abs()))
    }

    async fn backlog(&self, session: &mut Session, bound: i64) -> Result<OutboxBacklog, sqlx::Error> {
        let pending = sqlx::query(self.sql(PENDING))
            .bind(bound)
            .bind(session.now.clone())
            .fetch_one(session.connection())
            .await?;
        let later =
            sqlx::query(self.sql(LONGEST_DUE_LATER)).bind(session.now.clone()).fetch_one(session.connection()).await?;
        let dead: i64 = sqlx::query_scalar(self.sql(DEAD_ROWS)).bind(bound).fetch_one(session.connection()).await?;
        let (oldest, due, later) = (read::text(&pending, 1), read::text(&pending, 2), read::text(&later, 0));
        let first_due = read::text(&pending, 3).and_then(|at| ticks::parse(&at));
        let age = |at: Option<String>| at.and_then(|at| ticks::parse(&at)).map_or(0, |at| (session.now_us - at).max(0));
        Ok(OutboxBacklog {
            pending: pending.try_get::<i64, _>(0)?.unsigned_abs(),
            dead: dead.unsigned_abs(),
            oldest_pending_age_us: age(oldest),
            oldest_due_age_us: age(due).max(age(later)),
            next_due_in_us: first_due.map_or(0, |at| (at - session.now_us).max(0)),
        })
    }
}

impl queuebox_sql::adaptations::PollOnce for SqliteStore {
    /// With nothing to settle this is a read transaction: it sees one snapshot, and no writer waits for it.
    async fn poll_as_given(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        let mut polled = Polled::default();
        let mut session = if settles.is_empty() {
            self.read(Some(fence)).await?
        } else {
            let mut session = self.write(Some(fence)).await?;
            polled.lost = self.settle(&mut session, fence, settles).await?;
            session
        };
        if let Some(read) = read {
            let written = settles.iter().filter(|settle| !settle.is_sent() && writes(settle));
            let written = written.map(|settle| settle.position.id);
            let written = id_list(written.filter(|id| !polled.lost.contains(id)));
            let unreadable = self.read_parts(&mut session, read, &written, &mut polled).await?;
            if !unreadable.is_empty() {
                if settles.is_empty() {
                    session.commit().await?;
                    session = self.write(Some(fence)).await?;
                }
                self.end_unreadable(&mut session, &unreadable).await?;
            }
        }
        session.commit().await?;
        Ok(polled)
    }
}

#[async_trait]
impl Outbox for SqliteStore {
    async fn poll(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        queuebox_sql::adaptations::poll(self, fence, settles, read).await
    }

    async fn claim(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Fault> {
        let mut session = self.write(Some(fence)).await?;
        let wishes = rows.iter().map(|(position, version)| row_as_read(*position, *version, [])).collect();
        let lease = session.lease.clone();
        let claimed = self.change(&mut session, fence, CLAIM, wishes, lease).await?;
        session.commit().await?;
        let claimed: HashSet<_> = claimed.into_iter().collect();
        Ok(rows.iter().map(|(position, _)| position.id).filter(|id| claimed.contains(id)).collect())
    }

    async fn recover(&self, fence: &Fence, lanes: LaneSet, max_crashes: i32) -> Result<Recovered, Fault> {
        if !lanes.contains(LANE) {
            self.read(Some(fence)).await?.commit().await?;
            return Ok(Recovered::default());
        }
        let mut session = self.read(Some(fence)).await?;
        let found = self.abandoned(&mut session, fence).await?;
        session.commit().await?;
        if found.0 == 0 {
            return Ok(Recovered { unexpired: found.1, waiting: lane_if(found.1 > 0), ..Recovered::default() });
        }
        let mut session = self.write(Some(fence)).await?;
        let rows = sqlx::query(self.sql(RECOVER))
            .bind(session.now.clone())
            .bind(max_crashes)
            .fetch_all(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        let mut dead = Vec::new();
        for row in rows.iter().filter(|row| read::bytes(row, 0) == Some(b"dead")) {
            let id = read::text(row, 1).and_then(|id| id.parse().ok()).unwrap_or_default();
            dead.push(dead_letter(id, &mut RowReader::at(row, 2), &read::text(row, 7).unwrap_or_default())?);
        }
        let dead_ids: Vec<Uuid> = dead.iter().map(|dead| dead.id).collect();
        self.end_parents(&mut session, &dead_ids).await?;
        // What the bound left for the next call holds its keys like what has not ended.
        let left = self.abandoned(&mut session, fence).await?;
        session.commit().await?;
        let (pending, unexpired) = ((rows.len() - dead.len()) as u64, left.0 + left.1);
        Ok(Recovered { pending, dead, unexpired, waiting: lane_if(unexpired > 0) })
    }

    async fn route(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        let mut session = self.write(Some(fence)).await?;
        let routed: HashSet<_> = self.route_all(&mut session, fence, rows).await?.into_iter().collect();
        session.commit().await?;
        Ok(rows.iter().map(|routing| routing.position.id).filter(|id| !routed.contains(id)).collect())
    }

    async fn move_copies(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        self.move_rows(fence, moves).await
    }

    async fn outbox_backlog(&self, bound: u64) -> Result<OutboxBacklog, Fault> {
        let mut session = self.read(None).await?;
        let bound = i64::try_from(bound).unwrap_or(i64::MAX);
        let backlog = self.backlog(&mut session, bound).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        Ok(backlog)
    }

    async fn ages(&self, ids: &[Uuid]) -> Result<Vec<(Uuid, i64)>, Fault> {
        queuebox_sql::expiry::ages(self, ids).await
    }

    async fn now_us(&self) -> Result<i64, Fault> {
        let session = self.read(None).await?;
        let now_us = session.now_us;
        session.commit().await?;
        Ok(now_us)
    }

    async fn woken(&self) {
        self.wait_for_change().await;
    }
}

/// Ids of a JSON array, for the statements of other files.
pub(crate) fn ids(ids: &[Uuid]) -> String {
    id_list(ids.iter().copied())
}
