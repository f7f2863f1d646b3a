//! The inbox behind its port: each message once, push rows on into the outbox (contract 3.2, 4.5, 5.2, 6).
//!
//! The unique constraint is the deduplication. An insert that meets the uncommitted row of another transaction waits for its outcome, so
//! a duplicate is answered only when the first row has committed.

use std::collections::{HashMap, HashSet};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, LaneSet, Uuid,
    message::{Forward, NewInboxRow, PushRow},
    ports::{
        Admitted, Fence, Inbox, Record,
        inbox::{Forwarded, SourceBacklog, StoredMessage},
        pull::PullBacklog,
    },
};
use queuebox_sql::{
    Admission,
    admission::{PlainInsert, insert_new, insert_together, key, parts},
    backlog, payload,
    rows::{push_row, stored_message},
};
use tiberius::Row;

use crate::{
    SqlServerStore,
    error::{Error, SqlServer},
    fence_args,
    values::{Args, RowReader, Ticks, hex, id_list, json, json_value, ticks, time_text, us},
};

/// Messages in one statement. From 5,000 locks on the server may lock the whole table instead.
const ROWS_MAX: usize = 1_000;

/// `?1` is an array of arrays. The time is read once; row i gets i microseconds more, so that rows of a batch keep their order (contract 2.3). The
/// texts are long here, so that a value that does not fit is refused by the table and never cut.
///
/// The server's clock may stand still for 16 ms, so a batch begins behind the last row that still waits. A time more than a second ahead is
/// not from the same tick, and must not postpone every new message.
///
/// An insert counts the rows that a trigger has dropped, so with a trigger they are looked up.
const ADMIT: &str = "
DECLARE @clock DATETIME2 = SYSUTCDATETIME(), @now DATETIME2;
SELECT @now = ISNULL(DATEADD(MICROSECOND, 1, MAX(i.{i.created_at})), @clock)
  FROM {inbox} i {peek idx_inbox_state_created}
 WHERE i.{i.state} = N'pending' AND i.{i.created_at} >= @clock AND i.{i.created_at} < DATEADD(SECOND, 1, @clock);
INSERT INTO {inbox} ({i.id}, {i.source}, {i.idempotency_key}, {i.aggregate_id}, {i.event_type}, {i.correlation_id}, {i.consumption},
                     {i.payload_bytes}, {i.content_type}, --if i.payload_bytes
                     {i.topic}, {i.trace_parent}, {i.last_error}, {i.headers}, {i.payload}, {i.state}, {i.created_at}, {i.scheduled_at})
SELECT r.id, {text r.source}, {text r.idempotency_key}, {text r.aggregate_id}, {text r.event_type}, {text r.correlation_id}, r.consumption,
       CONVERT(VARBINARY(MAX), r.payload_bytes, 2), {text r.content_type}, --if i.payload_bytes
       {text r.topic}, r.trace_parent, {text r.error}, {json r.headers}, {json r.payload}, CASE WHEN r.error IS NULL THEN N'pending' ELSE N'dead' END,
       DATEADD(MICROSECOND, r.place, @now),
       DATEADD(MICROSECOND, CONVERT(INT, r.delay_us % 1000000), DATEADD(SECOND, CONVERT(INT, r.delay_us / 1000000),
           CASE WHEN r.published_at < DATEADD(MICROSECOND, r.place, @now) THEN r.published_at ELSE DATEADD(MICROSECOND, r.place, @now) END))
  FROM OPENJSON(?1) WITH (
           place INT '$[0]', id UNIQUEIDENTIFIER '$[1]', delay_us BIGINT '$[2]', published_at DATETIME2 '$[3]', consumption NVARCHAR(4) '$[4]',
           source NVARCHAR(MAX) '$[5]', idempotency_key NVARCHAR(MAX) '$[6]', aggregate_id NVARCHAR(MAX) '$[7]',
           event_type NVARCHAR(MAX) '$[8]', correlation_id NVARCHAR(MAX) '$[9]', topic NVARCHAR(MAX) '$[10]',
           trace_parent NVARCHAR(MAX) '$[11]', error NVARCHAR(MAX) '$[12]', headers NVARCHAR(MAX) '$[13]' AS JSON,
           payload NVARCHAR(MAX) '$[14]' AS JSON, content_type NVARCHAR(MAX) '$[15][0]', payload_bytes VARCHAR(MAX) '$[15][1]') r
OPTION (MAXDOP 1);
IF EXISTS (SELECT 1 FROM sys.triggers t WHERE t.parent_id = OBJECT_ID(N'{inbox}') AND t.is_disabled = 0)
    IF EXISTS (SELECT 1 FROM OPENJSON(?1) WITH (source NVARCHAR(255) '$[5]', name NVARCHAR(255) '$[6]') k
                WHERE NOT EXISTS (SELECT 1 FROM {inbox} i
                                   WHERE i.{i.source} = {text k.source} {is SOURCE} AND i.{i.idempotency_key} = {text k.name} {is IDEMPOTENCY_KEY}))
        THROW 50000, 'the inbox did not store a message; look for a trigger that skips inserts or deletes new rows', 1";

const STORED_MESSAGE: &str = "
SELECT i.{i.id}, i.{i.payload}, {bounded_headers i.{i.headers}}, {cut i.{i.last_error}}
  FROM (SELECT CONVERT(NVARCHAR(255), ?1) AS source, CONVERT(NVARCHAR(255), ?2) AS name) k
  JOIN {inbox} i ON i.{i.source} = {text k.source} {is SOURCE} AND i.{i.idempotency_key} = {text k.name} {is IDEMPOTENCY_KEY}
OPTION (MAXDOP 1)";

/// What stands under the keys `?1`, by the columns' own idea of equality.
const STORED: &str = "
SELECT i.{i.source}, i.{i.idempotency_key}
  FROM OPENJSON(?1) WITH (source NVARCHAR(255) '$[0]', name NVARCHAR(255) '$[1]') k
  JOIN {inbox} i ON i.{i.source} = {text k.source} {is SOURCE} AND i.{i.idempotency_key} = {text k.name} {is IDEMPOTENCY_KEY}
OPTION (FORCE ORDER, LOOP JOIN, MAXDOP 1)";

/// In the order of `idx_inbox_push_pending`. `?3` are the lanes, `?4` the number of rows, `?5` those that are left out.
pub(crate) const WAITING_ROWS: &str = "
SELECT {is_live};
SELECT TOP (?4) i.{i.id}, {cut i.{i.source}}, {cut i.{i.idempotency_key}}, {cut i.{i.aggregate_id}}, {cut i.{i.event_type}}, {cut i.{i.topic}}, {bounded_headers i.{i.headers}},
       {cut i.{i.correlation_id}}, i.{i.crashes}, {cut i.{i.trace_parent}}, i.{i.scheduled_at}, i.{i.created_at}
  FROM {inbox} i {read idx_inbox_push_pending}
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = N'pending' AND i.{i.scheduled_at} <= SYSUTCDATETIME()
   AND (?3 = N'' OR SUBSTRING(?3, {i.lane} + 1, 1) = N'1')
   AND NOT EXISTS (SELECT 1 FROM OPENJSON(?5) WITH (id UNIQUEIDENTIFIER '$') x WHERE x.id = i.{i.id})
 ORDER BY {1}
OPTION (MAXDOP 1)";

const WAITING: &str = "{waiting i.{i.scheduled_at}, i.{i.created_at}}";
/// Sorts all of them, so it is only for the case that more rows share their times than are wanted.
const WAITING_TIES: &str = "{waiting i.{i.scheduled_at}, i.{i.created_at}, CONVERT(NVARCHAR(36), i.{i.id})}";

/// Push rows with an aggregate up to the times `?1` and `?2`, locked ones included; `?3` are the lanes.
const PEEK: &str = "
SELECT i.{i.id}, i.{i.aggregate_id}, i.{i.scheduled_at}, i.{i.created_at}
  FROM {inbox} i {peek idx_inbox_push_pending}
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = N'pending' AND i.{i.aggregate_id} IS NOT NULL
   AND i.{i.scheduled_at} <= ?1 AND (i.{i.scheduled_at} < ?1 OR i.{i.created_at} <= ?2)
   AND (?3 = N'' OR SUBSTRING(?3, {i.lane} + 1, 1) = N'1')
OPTION (MAXDOP 1)";

/// `?3` are ids of the inbox and of the outbox with topic and headers, `?4` is their number. Without all of them nothing is done, and the second result
/// names those that could be forwarded. The payload never leaves the server. Rows are inserted in the order given, so `sequence` follows it.
/// `?5` is their `max_attempts`, where that is written.
const FORWARD: &str = "
DECLARE @forwards TABLE (place INT NOT NULL PRIMARY KEY, inbox_id UNIQUEIDENTIFIER, outbox_id UNIQUEIDENTIFIER, topic NVARCHAR(MAX),
                         headers NVARCHAR(MAX));
INSERT INTO @forwards (place, inbox_id, outbox_id, topic, headers)
SELECT f.place, f.inbox_id, f.outbox_id, {text f.topic}, {json f.headers}
  FROM OPENJSON(?3) WITH (place INT '$[0]', inbox_id UNIQUEIDENTIFIER '$[1]', outbox_id UNIQUEIDENTIFIER '$[2]', topic NVARCHAR(MAX) '$[3]',
                          headers NVARCHAR(MAX) '$[4]' AS JSON) f;
BEGIN TRANSACTION;
UPDATE i
   SET {i.state} = N'processed', {i.processed_at} = SYSUTCDATETIME(), {i.crashes} = 0,
       {i.updated_at} = SYSUTCDATETIME(), --if updated_at
       {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL
  FROM @forwards f JOIN {inbox} i WITH (FORCESEEK, ROWLOCK) ON i.{i.id} = f.inbox_id
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = N'pending'
OPTION (FORCE ORDER, LOOP JOIN, MAXDOP 1);
IF @@ROWCOUNT < ?4
BEGIN
    ROLLBACK TRANSACTION;
    SELECT {is_live};
    SELECT i.{i.id} FROM @forwards f JOIN {inbox} i WITH (FORCESEEK) ON i.{i.id} = f.inbox_id
     WHERE i.{i.consumption} = 'push' AND i.{i.state} = N'pending';
    RETURN;
END;
INSERT INTO {outbox} ({o.id}, {o.topic}, {o.key}, {o.payload}, {o.headers},
                      {o.payload_bytes}, {o.content_type}, --if i.payload_bytes
                      {o.max_attempts}, --if attempts
                      {o.trace_parent})
SELECT f.outbox_id, f.topic, i.{i.aggregate_id},
       i.{i.payload}, --unless binary_payload
       CONVERT(VARBINARY(MAX), CONVERT(VARCHAR(MAX), i.{i.payload} COLLATE Latin1_General_100_BIN2_UTF8)), --if binary_payload
       f.headers,
       i.{i.payload_bytes}, i.{i.content_type}, --if i.payload_bytes
       ?5, --if attempts
       i.{i.trace_parent}
  FROM @forwards f JOIN {inbox} i WITH (FORCESEEK) ON i.{i.id} = f.inbox_id
 WHERE i.{i.state} <> N'pending'
 ORDER BY f.place
OPTION (FORCE ORDER, LOOP JOIN, MAXDOP 1);{commit}";

/// `?3` is the row, `?4` the reason of a dead one, or empty: then one refusal more is counted.
const SET_ASIDE: &str = "
DECLARE @changed INT;
BEGIN TRANSACTION;
UPDATE {inbox}
   SET {i.crashes} = {i.crashes} + CASE ?4 WHEN N'' THEN 1 ELSE 0 END, {i.last_error} = COALESCE(NULLIF(?4, N''), {i.last_error}),
       {i.updated_at} = CASE ?4 WHEN N'' THEN {i.updated_at} ELSE SYSUTCDATETIME() END, --if updated_at
       {i.state} = CASE ?4 WHEN N'' THEN N'pending' ELSE N'dead' END
 WHERE {i.id} = ?3 AND {i.consumption} = 'push' AND {i.state} = N'pending';
SET @changed = @@ROWCOUNT;{commit}
SELECT @changed";

/// Through `idx_inbox_state_created`, oldest first. No index knows sources, so the look is bounded over all of them together.
const BACKLOG: &str = "
SELECT r.source, r.consumption, SUM(CASE r.state WHEN N'pending' THEN 1 ELSE 0 END), SUM(CASE r.state WHEN N'dead' THEN 1 ELSE 0 END),
       MIN(CASE r.state WHEN N'pending' THEN r.created_at END), SYSUTCDATETIME()
  FROM (SELECT p.* FROM (
            SELECT TOP (?1) i.{i.source} AS source, i.{i.consumption} AS consumption, i.{i.state} AS state, i.{i.created_at} AS created_at
              FROM {inbox} i {read idx_inbox_state_created} WHERE i.{i.state} = N'pending' ORDER BY i.{i.created_at}) p
        UNION ALL
        SELECT d.* FROM (
            SELECT TOP (?1) i.{i.source} AS source, i.{i.consumption} AS consumption, i.{i.state} AS state, i.{i.created_at} AS created_at
              FROM {inbox} i {read idx_inbox_state_created} WHERE i.{i.state} = N'dead' ORDER BY i.{i.created_at}) d) r
 GROUP BY r.source, r.consumption ORDER BY r.source, r.consumption";

const NEXT_PUSH: &str = "
SELECT TOP (1) i.{i.scheduled_at}, SYSUTCDATETIME()
  FROM {inbox} i {read idx_inbox_push_pending}
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = N'pending' AND (?1 = N'' OR SUBSTRING(?1, {i.lane} + 1, 1) = N'1')
 ORDER BY i.{i.scheduled_at}";

/// A push row and its place in the order.
type Waiting = ((i64, i64, Uuid), PushRow);

fn waiting_row(row: Row) -> Result<Waiting, Error> {
    let mut cells = RowReader::of(row);
    let row = push_row(cells.next()?, &mut cells)?;
    let (Ticks(scheduled_at), Ticks(created_at)) = (cells.next()?, cells.next::<Option<Ticks>>()?.unwrap_or(Ticks(0)));
    Ok(((scheduled_at, created_at, row.id), row))
}

impl PlainInsert<SqlServer> for SqlServerStore {
    const BINARY: &str = crate::template::BINARY;
    const REPEATS_CONFLICTS: bool = false;

    async fn insert(&self, rows: &[(usize, &NewInboxRow)]) -> Result<(), Error> {
        self.db.rows(&self.sql(ADMIT), Args::new().text(rows_json(rows)?)).await.map(drop)
    }

    async fn stored(&self, rows: &[(usize, &NewInboxRow)]) -> Result<HashSet<(String, String)>, Error> {
        let keys: Vec<_> = rows.iter().map(|(_, row)| key(row)).collect();
        let mut stored = HashSet::new();
        for row in self.db.rows(&self.sql(STORED), Args::new().text(json(&keys)?)).await? {
            let mut cells = RowReader::of(row);
            stored.insert((cells.next()?, cells.next()?));
        }
        Ok(stored)
    }
}

impl SqlServerStore {
    /// A read that skips locked rows may miss the first of an aggregate and find the next one. Drops the rows behind a missed one.
    async fn end_before_missed(&self, rows: &mut Vec<Waiting>, lanes: LaneSet, exclude: &[Uuid]) -> Result<(), Error> {
        let Some(&((scheduled_at, created_at, _), _)) = rows.iter().rfind(|(_, row)| row.aggregate_id.is_some()) else {
            return Ok(());
        };
        let known: HashSet<Uuid> = rows.iter().map(|(_, row)| row.id).chain(exclude.iter().copied()).collect();
        let mut ends = HashMap::new();
        for row in self.db.rows(&self.sql(PEEK), Args::new().time(scheduled_at).time(created_at).lanes(lanes)).await? {
            let mut cells = RowReader::of(row);
            let (id, aggregate): (Uuid, String) = (cells.next()?, cells.next()?);
            let (Ticks(scheduled_at), Ticks(created_at)) = (cells.next()?, cells.next()?);
            if !known.contains(&id) {
                let place = (scheduled_at, created_at, id);
                let end = ends.entry(aggregate).or_insert(place);
                *end = place.min(*end);
            }
        }
        rows.retain(|(place, row)| {
            row.aggregate_id.as_ref().and_then(|key| ends.get(key)).is_none_or(|end| place < end)
        });
        Ok(())
    }

    async fn find_waiting(&self, sql: &'static str, args: Args) -> Result<Vec<Waiting>, Error> {
        let mut results = self.db.results(&self.sql(sql), args).await?.into_iter();
        let live = results.next().and_then(|rows| rows.into_iter().next()).ok_or(Error::Fenced)?;
        let mut live = RowReader::of(live);
        self.judge_fence(live.next()?, live.next()?)?;
        results.next().unwrap_or_default().into_iter().map(waiting_row).collect()
    }

    /// Rows that somebody else moved are found only when the mark misses them; then all is rolled back and the others are tried again.
    async fn forward_rows(&self, fence: &Fence, batch: &[Forward]) -> Result<Vec<Uuid>, Error> {
        let mut open: Vec<&Forward> = batch.iter().collect();
        while !open.is_empty() {
            let mut rows = Vec::with_capacity(open.len());
            for (place, one) in open.iter().enumerate() {
                rows.push((place, one.inbox_id, one.outbox_id, &one.topic, json_value(one.headers.as_bytes())?));
            }
            let attempts = self.templates.features().forwarded_attempts.unwrap_or_default();
            let args = fence_args(fence).text(json(&rows)?).number(rows.len()).number(attempts);
            let mut results = self.db.results(&self.sql(FORWARD), args).await?.into_iter();
            let (Some(live), Some(movable)) = (results.next(), results.next()) else { break };
            let mut live = live.into_iter().next().map(RowReader::of).ok_or(Error::Fenced)?;
            self.judge_fence(live.next()?, live.next()?)?;
            let movable: HashSet<Uuid> =
                movable.into_iter().map(|row| RowReader::of(row).next()).collect::<Result<_, _>>()?;
            open.retain(|one| movable.contains(&one.inbox_id));
        }
        let moved: HashSet<Uuid> = open.iter().map(|one| one.inbox_id).collect();
        Ok(batch.iter().map(|one| one.inbox_id).filter(|id| !moved.contains(id)).collect())
    }
}

/// The columns take any text, and the server pads texts with blanks before it compares them (contract 2.4).
fn check_values(rows: &[NewInboxRow]) -> Result<(), Error> {
    for row in rows {
        for (name, text) in [
            ("source", Some(&row.source)),
            ("idempotency key", Some(&row.idempotency_key)),
            ("aggregate id", row.aggregate_id.as_ref()),
        ] {
            if text.is_some_and(|text| text.ends_with(' ')) {
                return Err(Error::Value(format!("the {name} must not end with a blank: SQL Server ignores it")));
            }
        }
    }
    Ok(())
}

/// The parameter of [`ADMIT`].
fn rows_json(rows: &[(usize, &NewInboxRow)]) -> Result<String, Error> {
    let mut values = Vec::with_capacity(rows.len());
    for (place, row) in rows {
        values.push((
            place,
            row.id,
            row.delay_us,
            row.published_at_us.map(|us| time_text(ticks(us))),
            row.consumption.as_str(),
            &row.source,
            &row.idempotency_key,
            &row.aggregate_id,
            &row.event_type,
            &row.correlation_id,
            &row.topic,
            &row.trace_parent,
            &row.dead,
            json_value(row.headers.as_bytes())?,
            json_value(payload::json(row))?,
            (payload::content_type(row), payload::bytes(row).map(hex)),
        ));
    }
    json(&values)
}

#[async_trait]
impl Inbox for SqlServerStore {
    async fn admit(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.templates.tables.get().optional.demand_place(batch)?;
        let mut admission = Admission::new(parts(batch, ROWS_MAX));
        while let Some(part) = admission.next_part() {
            let stored = async {
                check_values(part)?;
                insert_new(self, part).await
            };
            admission.record(part, stored.await)?;
        }
        Ok(admission.answers())
    }

    async fn admit_together(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.templates.tables.get().optional.demand_place(batch)?;
        check_values(batch)?;
        insert_together(self, batch).await
    }

    async fn prove_writable(&self) -> Result<(), Fault> {
        self.db.rows(&self.sql(ADMIT), Args::new().text(rows_json(&[])?)).await?;
        Ok(())
    }

    async fn record(&self, record: Record<'_>) -> Result<Option<String>, Fault> {
        queuebox_sql::records::read(self, &record.scope(self.names.inbox())).await
    }

    async fn stream_readers(&self, stream: &str) -> Result<Vec<String>, Fault> {
        queuebox_sql::records::stream_readers(self, self.names.inbox(), stream).await
    }

    async fn save_record(&self, record: Record<'_>, content: &str) -> Result<(), Fault> {
        let scope = record.scope(self.names.inbox());
        match queuebox_sql::records::save(self, &scope, content).await {
            // Another worker saves the same record for the first time as well.
            Err(fault) if fault.code == FaultCode::UniqueViolation => {
                queuebox_sql::records::save(self, &scope, content).await
            }
            saved => saved,
        }
    }

    async fn stored_message(&self, source: &str, key: &str) -> Result<Option<StoredMessage>, Fault> {
        let rows = self.db.rows(&self.sql(STORED_MESSAGE), Args::new().text(source).text(key)).await?;
        Ok(rows.into_iter().next().map(|row| stored_message(&mut RowReader::of(row))).transpose()?)
    }

    async fn backdate(&self, source: &str, due_in_us: &[(&str, i64)]) -> Result<(), Fault> {
        queuebox_sql::backdate::backdate(self, source, due_in_us).await
    }

    async fn waiting(
        &self,
        fence: &Fence,
        lanes: LaneSet,
        limit: u32,
        exclude: &[Uuid],
    ) -> Result<Vec<PushRow>, Fault> {
        // One row more than is wanted shows whether those of the last time are complete.
        let args = fence_args(fence).lanes(lanes).number(i64::from(limit) + 1).text(id_list(exclude.iter().copied())?);
        let mut rows = self.find_waiting(WAITING, args.clone()).await?;
        let time = |row: &Waiting| (row.0.0, row.0.1);
        if rows.len() > limit as usize
            && let Some(last) = rows.last().map(time)
        {
            if rows.iter().any(|row| time(row) < last) {
                rows.retain(|row| time(row) < last);
            } else {
                rows = self.find_waiting(WAITING_TIES, args).await?;
            }
        }
        rows.sort_by_key(|(place, _)| *place);
        rows.truncate(limit as usize);
        if !self.templates.features().has_versions {
            self.end_before_missed(&mut rows, lanes, exclude).await?;
        }
        Ok(rows.into_iter().map(|(_, row)| row).collect())
    }

    async fn forward(&self, fence: &Fence, batch: &[Forward]) -> Result<Forwarded, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(Forwarded { lost: self.forward_rows(fence, batch).await? })
    }

    async fn set_aside(&self, fence: &Fence, id: Uuid, error: Option<&str>) -> Result<bool, Fault> {
        let error = error
            .map(|error| self.templates.tables.get().adaptations.cut_error(queuebox_core::ports::Scope::Inbox, error));
        let args = fence_args(fence).uuid(id).text(error.unwrap_or_default());
        Ok(self.db.row(&self.sql(SET_ASIDE), args).await?.next::<i64>()? == 1)
    }

    async fn pull_backlog(&self, source: &str, bound: u64) -> Result<PullBacklog, Fault> {
        queuebox_sql::pull::count(self, source, bound).await
    }

    async fn inbox_backlog(&self, bound: u64) -> Result<Vec<SourceBacklog>, Fault> {
        let rows = self.db.rows(&self.sql(BACKLOG), Args::new().number(backlog::inbox_rows(bound))).await?;
        rows.into_iter().map(|row| Ok(backlog::of_source(&mut RowReader::of(row), bound)?)).collect()
    }

    async fn next_push_due_in_us(&self, lanes: LaneSet) -> Result<Option<i64>, Fault> {
        let row = self.db.rows(&self.sql(NEXT_PUSH), Args::new().lanes(lanes)).await?.into_iter().next();
        let Some(mut cells) = row.map(RowReader::of) else { return Ok(None) };
        let (Ticks(due), Ticks(now)) = (cells.next()?, cells.next()?);
        Ok(Some(us(due - now).max(0)))
    }
}
