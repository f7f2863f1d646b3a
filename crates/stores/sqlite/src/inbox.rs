//! Admitting messages once, and forwarding push rows (contract 2.4, 4.5, 5.2, 6.5, 8).

use std::{collections::HashSet, sync::atomic::Ordering};

use async_trait::async_trait;
use queuebox_core::{
    Class, Fault, LaneSet, Uuid,
    message::{Forward, NewInboxRow, PushRow},
    ports::{
        Admitted, Fence, Inbox, Record,
        inbox::{Forwarded, SourceBacklog, StoredDigest, StoredMessage},
        pull::PullBacklog,
    },
};
use queuebox_sql::{
    backlog,
    optional::INBOX_BYTES,
    payload,
    rows::{push_row, stored_message},
};
use serde_json::{Value, json};
use sqlx::{Row as _, Sqlite, query::Query, sqlite::SqliteArguments};

use crate::{
    SqliteStore,
    chunks::LARGEST_IN_INBOX,
    classify::{classify, is_raised, is_refused},
    lanes::LANE,
    outbox, read,
    row_reader::RowReader,
    session::Session,
    ticks,
};

const COLUMNS: &str = "INSERT INTO {inbox} ({i.id}, {i.source}, {i.idempotency_key}, {i.aggregate_id}, {i.event_type},
  {i.payload}, {i.headers}, {i.correlation_id}, {i.consumption}, {i.topic}, {i.trace_parent}, {i.state}, {i.last_error},
  {i.created_at}, {i.scheduled_at}
  , {i.payload_bytes}, {i.content_type} --if i.payload_bytes
  ) VALUES ";
const VALUES: &str = "(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
const VALUES_WITH_BYTES: &str = "(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
/// No target: a batch that is sent again meets its own ids as well.
const NEW_ONES: &str = " ON CONFLICT DO NOTHING RETURNING {i.id}";

/// The insert returns a row that a trigger has deleted all the same, so it also says whether the inbox has one.
const HAS_TRIGGER: &str = "EXISTS (SELECT 1 FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE)";

const NO_ROWS: &str = "INSERT INTO {inbox} ({i.source}) SELECT NULL WHERE 0";

/// Rows a statement: few texts, so that each is prepared once, and still few round trips.
const CHUNKS: [usize; 3] = [64, 8, 1];

const STORED_MESSAGE: &str = "
SELECT {i.id}, CAST(coalesce({i.payload}, '') AS BLOB), CAST(coalesce({bounded_headers {i.headers}}, '') AS BLOB), {cut {i.last_error}}
  FROM {inbox} WHERE {i.source} = ?1 AND {i.idempotency_key} = ?2";

/// What stands under the key, by the column's own idea of equality.
pub(crate) const STORED: &str = "
SELECT {i.source}, {i.idempotency_key} FROM {inbox} WHERE {i.source} = ?1 AND {i.idempotency_key} = ?2";

const WITH_ID: &str = "SELECT 1 FROM {inbox} WHERE {i.id} = ?1";

/// Without stored statistics SQLite takes "state = …" for the narrowest condition and sorts all that is pending (measured by
/// its plan), so the index is named where it is there.
pub(crate) const WAITING: &str = "
SELECT {i.id}, {cut {i.source}}, {cut {i.idempotency_key}}, {cut {i.aggregate_id}}, {cut {i.event_type}}, {cut {i.topic}}, {bounded_headers {i.headers}}, {cut {i.correlation_id}},
       {i.crashes}, {cut {i.trace_parent}}, rowid
  FROM {inbox}
       INDEXED BY {push_index} --if push_index
 WHERE {i.consumption} = 'push' AND {i.state} = 'pending' AND {i.scheduled_at} <= ?1
   AND {i.id} NOT IN (SELECT value FROM json_each(?2))
 ORDER BY {i.scheduled_at}, {i.created_at}, {i.id} LIMIT ?3";

/// `?1` is an array of `[inbox id, outbox id, topic, headers]`. `row_no`, and with it `sequence`, follows its order.
/// That is the order of `j.rowid`. For `j.key`, SQLite would sort the payloads of the whole batch in memory.
pub(crate) const FORWARD: &str = "
INSERT INTO {outbox} ({o.id}, {o.topic}, {o.key}, {o.payload}, {o.headers}, {o.trace_parent},
                      {o.payload_bytes}, {o.content_type}, --if i.payload_bytes
                      {o.max_attempts}, --if attempts
                      {o.scheduled_at}, {o.created_at}, {o.updated_at})
SELECT j.value ->> 1, j.value ->> 2, i.{i.aggregate_id}, i.{i.payload}, j.value ->> 3, i.{i.trace_parent},
       i.{i.payload_bytes}, i.{i.content_type}, --if i.payload_bytes
       ?3, --if attempts
       ?2, ?2, ?2
  FROM json_each(?1) AS j CROSS JOIN {inbox} AS i ON i.{i.id} = j.value ->> 0
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND i.{i.scheduled_at} <= ?2
 ORDER BY j.rowid";

pub(crate) const FORWARDED: &str = "
UPDATE {inbox} SET {i.state} = 'processed', {i.processed_at} = ?2, {i.crashes} = 0,
       {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL
 WHERE rowid IN (
    SELECT i.rowid FROM json_each(?1) AS j CROSS JOIN {inbox} AS i ON i.{i.id} = j.value ->> 0
     WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND i.{i.scheduled_at} <= ?2)
RETURNING {i.id}";

const DEAD_LETTER: &str = "
UPDATE {inbox} SET {i.state} = 'dead', {i.last_error} = ?2
 WHERE {i.id} = ?1 AND {i.consumption} = 'push' AND {i.state} = 'pending'";

/// For a row whose id cannot be read.
const END_UNREADABLE: &str = "
UPDATE {inbox} SET {i.state} = 'dead', {i.last_error} = ?2 WHERE rowid = ?1 AND {i.state} = 'pending'";

const COUNT_REFUSAL: &str = "
UPDATE {inbox} SET {i.crashes} = {i.crashes} + 1
 WHERE {i.id} = ?1 AND {i.consumption} = 'push' AND {i.state} = 'pending'";

/// The oldest pending rows, up to the bound, by source: exact below the bound; behind a larger backlog a source whose rows
/// are all younger is not seen. Counting each source by itself would read the whole backlog.
pub(crate) const BACKLOG: &str = "
SELECT source, consumption, SUM(state = 'pending'), SUM(state = 'dead'), MIN(CASE WHEN state = 'pending' THEN at END), ?2
  FROM (SELECT * FROM (SELECT {i.source} AS source, {i.consumption} AS consumption, {i.state} AS state, {i.created_at} AS at
          FROM {inbox} WHERE {i.state} = 'pending' ORDER BY {i.created_at} LIMIT ?1)
        UNION ALL
        SELECT * FROM (SELECT {i.source}, {i.consumption}, {i.state}, {i.created_at}
          FROM {inbox} WHERE {i.state} = 'dead' ORDER BY {i.created_at} DESC LIMIT ?1))
 GROUP BY source, consumption ORDER BY source, consumption";

pub(crate) const NEXT_DUE: &str = "
SELECT MIN({i.scheduled_at})
  FROM {inbox}
       INDEXED BY {push_index} --if push_index
 WHERE {i.consumption} = 'push' AND {i.state} = 'pending'";

/// A message with the time received.
#[derive(Clone, Copy)]
struct Receipt<'a> {
    place: usize,
    message: &'a NewInboxRow,
    payload: &'a str,
    received_us: i64,
}

impl SqliteStore {
    /// The first time received of `count` rows.
    fn receipts(&self, now_us: i64, count: usize) -> i64 {
        let first = first_receipt(self.inner.last_receipt_us.load(Ordering::Relaxed), now_us);
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        self.inner.last_receipt_us.store(first.saturating_add(count - 1), Ordering::Relaxed);
        first
    }

    async fn insert(&self, session: &mut Session, rows: &[Receipt<'_>]) -> Result<HashSet<Uuid>, sqlx::Error> {
        let tables = self.inner.tables.get();
        let has_bytes = tables.optional.has(INBOX_BYTES);
        let values = vec![if has_bytes { VALUES_WITH_BYTES } else { VALUES }; rows.len()].join(", ");
        let sql = tables.render(&format!("{COLUMNS}{values}{NEW_ONES}, {HAS_TRIGGER}"), &[]);
        let mut query = sqlx::query(queuebox_sql::statement(sql));
        for row in rows {
            query = bind_row(query, row);
            if has_bytes {
                query = query.bind(payload::bytes(row.message)).bind(payload::content_type(row.message));
            }
        }
        let mut new = HashSet::with_capacity(rows.len());
        for row in query.bind(self.names().inbox()).fetch_all(session.connection()).await? {
            let (id, has_trigger): (String, bool) = (row.try_get(0)?, row.try_get(1)?);
            if !has_trigger
                || sqlx::query(self.sql(WITH_ID)).bind(&id).fetch_optional(session.connection()).await?.is_some()
            {
                new.insert(id.parse().unwrap_or(Uuid::nil()));
            }
        }
        Ok(new)
    }

    /// Inserts what the database takes, and commits nothing.
    async fn insert_batch(&self, session: &mut Session, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        let mut answers: Vec<Option<Admitted>> = vec![None; batch.len()];
        let first = self.receipts(session.now_us, batch.len());
        let mut rows = Vec::with_capacity(batch.len());
        for (place, message) in batch.iter().enumerate() {
            match std::str::from_utf8(payload::json(message)) {
                Ok(payload) => rows.push(Receipt { place, message, payload, received_us: first + place as i64 }),
                Err(_) => {
                    answers[place] = Some(Admitted::Refused(Fault::refused("not_utf8", "the body is not UTF-8 text")))
                }
            }
        }
        let mut rest = rows.as_slice();
        for size in CHUNKS {
            while rest.len() >= size {
                let (chunk, behind) = rest.split_at(size);
                self.insert_each(session, chunk, &mut answers).await?;
                rest = behind;
            }
        }
        let missing = || Fault::transient("admit", "a message of the batch has no answer");
        answers.into_iter().map(|answer| answer.ok_or_else(missing)).collect()
    }

    /// Inserts rows; those that the database refuses are told, each by itself.
    async fn insert_each(
        &self,
        session: &mut Session,
        rows: &[Receipt<'_>],
        answers: &mut [Option<Admitted>],
    ) -> Result<(), Fault> {
        let new = match self.insert(session, rows).await {
            Ok(new) => new,
            // It may pass, and later rows of the aggregate must not go ahead meanwhile: nothing of the batch is stored.
            Err(error) if is_raised(&error) => return Err(classify(&error)),
            // The statement alone was undone, the transaction goes on: find the guilty row.
            Err(error) if is_refused(&error) && rows.len() > 1 => {
                for row in rows {
                    Box::pin(self.insert_each(session, std::slice::from_ref(row), answers)).await?;
                }
                return Ok(());
            }
            Err(error) if is_refused(&error) => {
                answers[rows[0].place] = Some(Admitted::Refused(classify(&error)));
                return Ok(());
            }
            Err(error) => return Err(classify(&error)),
        };
        for row in rows {
            let id = row.message.id;
            let answer =
                if new.contains(&id) { Admitted::New(id) } else { self.conflict(session, row.message).await? };
            answers[row.place] = Some(answer);
        }
        Ok(())
    }

    /// Why nothing was inserted: the key is stored byte for byte, or the column takes two keys for one (contract 2.4).
    async fn conflict(&self, session: &mut Session, message: &NewInboxRow) -> Result<Admitted, Fault> {
        let stored: Option<(String, String)> = sqlx::query_as(self.sql(STORED))
            .bind(&message.source)
            .bind(&message.idempotency_key)
            .fetch_optional(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        Ok(match stored {
            Some((source, key)) if source == message.source && key == message.idempotency_key => Admitted::Duplicate,
            Some(_) => Admitted::Collision(Fault::new(
                Class::Misconfigured,
                "collation",
                "a column of the unique constraint (source, idempotency_key) takes different texts for equal; declare both \
                 columns with COLLATE BINARY",
            )),
            None if self.has_id(session, message.id).await? => {
                Admitted::Refused(Fault::refused("id_in_use", format!("another message has the id {}", message.id)))
            }
            None => Admitted::Refused(queuebox_sql::errors::insert_skipped()),
        })
    }

    async fn has_id(&self, session: &mut Session, id: Uuid) -> Result<bool, Fault> {
        let row = sqlx::query(self.sql(WITH_ID)).bind(id.to_string()).fetch_optional(session.connection()).await;
        Ok(row.map_err(|error| classify(&error))?.is_some())
    }

    async fn end_unreadable_push(&self, fence: &Fence, row: Option<i64>, reason: &str) -> Result<(), Fault> {
        let error = queuebox_sql::unreadable::Broken { id: None, reason: reason.to_owned() }.error();
        let mut session = self.write(Some(fence)).await?;
        match sqlx::query(self.sql(END_UNREADABLE)).bind(row).bind(error).execute(session.connection()).await {
            Ok(_) => tracing::error!(reason, "cannot read an inbox message; it is a dead letter"),
            Err(error) if is_refused(&error) => {
                tracing::error!(reason, error = %classify(&error), "cannot read an inbox message; skipping it")
            }
            Err(error) => return Err(classify(&error)),
        }
        session.commit().await
    }

    /// `max_attempts` of forwarded rows; `None` = the column is left out.
    pub(crate) fn forwarded_attempts(&self) -> Option<i32> {
        self.inner.tables.get().layout.forwarded_attempts
    }

    /// Inserts and marks; returns the number of new outbox rows, and the inbox rows that were marked.
    async fn move_on(&self, session: &mut Session, batch: &[&Forward]) -> Result<(u64, HashSet<Uuid>), sqlx::Error> {
        let rows: Vec<Value> = batch
            .iter()
            .map(|one| json!([one.inbox_id.to_string(), one.outbox_id.to_string(), one.topic, one.headers]))
            .collect();
        let mut inserted = 0;
        let mut marked: Vec<String> = Vec::with_capacity(rows.len());
        for chunk in self.chunks(session, LARGEST_IN_INBOX, &rows).await? {
            let insert =
                sqlx::query(self.sql(FORWARD)).bind(&chunk).bind(session.now.clone()).bind(self.forwarded_attempts());
            inserted += insert.execute(session.connection()).await?.rows_affected();
            let mark = sqlx::query_scalar(self.sql(FORWARDED)).bind(chunk).bind(session.now.clone());
            marked.append(&mut mark.fetch_all(session.connection()).await?);
        }
        Ok((inserted, marked.iter().filter_map(|id| id.parse().ok()).collect()))
    }
}

#[async_trait]
impl Inbox for SqliteStore {
    async fn admit(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.inner.tables.get().optional.demand_place(batch)?;
        let mut session = self.write(None).await?;
        let answers = self.insert_batch(&mut session, batch).await?;
        session.commit().await?;
        Ok(answers)
    }

    async fn admit_together(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.inner.tables.get().optional.demand_place(batch)?;
        let mut session = self.write(None).await?;
        let answers = self.insert_batch(&mut session, batch).await?;
        for answer in &answers {
            if let Admitted::Refused(fault) | Admitted::Collision(fault) = answer {
                return Err(fault.clone());
            }
        }
        session.commit().await?;
        Ok(answers)
    }

    async fn prove_writable(&self) -> Result<(), Fault> {
        let mut session = self.write(None).await?;
        sqlx::query(self.sql(NO_ROWS)).execute(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await
    }

    async fn record(&self, record: Record<'_>) -> Result<Option<String>, Fault> {
        queuebox_sql::records::read(self, &record.scope(self.names().inbox())).await
    }

    async fn stream_readers(&self, stream: &str) -> Result<Vec<String>, Fault> {
        queuebox_sql::records::stream_readers(self, self.names().inbox(), stream).await
    }

    async fn save_record(&self, record: Record<'_>, content: &str) -> Result<(), Fault> {
        queuebox_sql::records::save(self, &record.scope(self.names().inbox()), content).await
    }

    async fn stored_digests(&self, source: &str, keys: &[&str]) -> Result<Vec<StoredDigest>, Fault> {
        queuebox_sql::digests::read(self, source, keys).await
    }

    async fn stored_message(&self, source: &str, key: &str) -> Result<Option<StoredMessage>, Fault> {
        let mut session = self.read(None).await?;
        let query = sqlx::query(self.sql(STORED_MESSAGE)).bind(source).bind(key);
        let row = query.fetch_optional(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        row.map(|row| stored_message(&mut RowReader::at(&row, 0))).transpose()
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
        let mut session = self.read(Some(fence)).await?;
        if !lanes.contains(LANE) {
            session.commit().await?;
            return Ok(Vec::new());
        }
        let rows = sqlx::query(self.sql(WAITING))
            .bind(session.now.clone())
            .bind(outbox::ids(exclude))
            .bind(i64::from(limit))
            .fetch_all(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        session.commit().await?;
        let mut waiting = Vec::with_capacity(rows.len());
        for row in &rows {
            match read::id(row) {
                Ok(id) => waiting.push(push_row(id, &mut RowReader::at(row, 1))?),
                Err(reason) => self.end_unreadable_push(fence, read::number(row, 10), &reason).await?,
            }
        }
        Ok(waiting)
    }

    async fn forward(&self, fence: &Fence, batch: &[Forward]) -> Result<Forwarded, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        if batch.is_empty() {
            return Ok(Forwarded::default());
        }
        let mut open: Vec<&Forward> = batch.iter().collect();
        let moved = loop {
            let mut session = self.write(Some(fence)).await?;
            let (inserted, marked) = self.move_on(&mut session, &open).await.map_err(|error| classify(&error))?;
            if inserted <= marked.len() as u64 {
                session.commit().await?;
                break marked;
            }
            // A trigger has skipped the mark of a row, which would be forwarded again and again. All is rolled back.
            open.retain(|one| marked.contains(&one.inbox_id));
        };
        self.inner.wake.notify();
        let lost = batch.iter().map(|one| one.inbox_id).filter(|id| !moved.contains(id)).collect();
        Ok(Forwarded { lost })
    }

    async fn set_aside(&self, fence: &Fence, id: Uuid, error: Option<&str>) -> Result<bool, Fault> {
        let mut session = self.write(Some(fence)).await?;
        let query = match error {
            Some(error) => sqlx::query(self.sql(DEAD_LETTER)).bind(id.to_string()).bind(error),
            None => sqlx::query(self.sql(COUNT_REFUSAL)).bind(id.to_string()),
        };
        let changed = query.execute(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        Ok(changed.rows_affected() == 1)
    }

    async fn pull_backlog(&self, source: &str, bound: u64) -> Result<PullBacklog, Fault> {
        queuebox_sql::pull::count(self, source, bound).await
    }

    async fn inbox_backlog(&self, bound: u64) -> Result<Vec<SourceBacklog>, Fault> {
        let mut session = self.read(None).await?;
        let rows = sqlx::query(self.sql(BACKLOG))
            .bind(i64::try_from(bound).unwrap_or(i64::MAX))
            .bind(session.now.clone())
            .fetch_all(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        session.commit().await?;
        rows.iter().map(|row| backlog::of_source(&mut RowReader::at(row, 0), bound)).collect()
    }

    async fn next_push_due_in_us(&self, lanes: LaneSet) -> Result<Option<i64>, Fault> {
        if !lanes.contains(LANE) {
            return Ok(None);
        }
        let mut session = self.read(None).await?;
        let next: Option<String> = sqlx::query_scalar(self.sql(NEXT_DUE))
            .fetch_one(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        let now_us = session.now_us;
        session.commit().await?;
        Ok(next.and_then(|at| ticks::parse(&at)).map(|at| (at - now_us).max(0)))
    }
}

/// Now, or just after the last one of this process: SQLite's clock has milliseconds, and two batches may fall into one.
/// After a step back of the clock by more than a second receipts follow the clock again.
fn first_receipt(last_us: i64, now_us: i64) -> i64 {
    if (now_us..now_us + 1_000_000).contains(&last_us) { last_us + 1 } else { now_us }
}

fn bind_row<'q>(query: Query<'q, Sqlite, SqliteArguments>, row: &Receipt<'_>) -> Query<'q, Sqlite, SqliteArguments> {
    let message = row.message;
    let from = message.published_at_us.map_or(row.received_us, |published| published.min(row.received_us));
    query
        .bind(message.id.to_string())
        .bind(message.source.clone())
        .bind(message.idempotency_key.clone())
        .bind(message.aggregate_id.clone())
        .bind(message.event_type.clone())
        .bind(row.payload.to_owned())
        .bind(message.headers.clone())
        .bind(message.correlation_id.clone())
        .bind(message.consumption.as_str())
        .bind(message.topic.clone())
        .bind(message.trace_parent.clone())
        .bind(if message.dead.is_some() { "dead" } else { "pending" })
        .bind(message.dead.clone())
        .bind(ticks::text(row.received_us))
        .bind(ticks::text(from.saturating_add(message.delay_us)))
}

#[cfg(test)]
mod tests {
    use super::first_receipt;

    #[test]
    fn receipts_rise_within_a_millisecond() {
        let now = 1_764_470_000_123_000;
        assert_eq!(first_receipt(0, now), now);
        assert_eq!(first_receipt(now + 499, now), now + 500, "a second batch in the same millisecond");
        assert_eq!(first_receipt(now - 1, now), now);
        assert_eq!(first_receipt(now + 3_600_000_000, now), now, "the clock was set back");
    }
}
