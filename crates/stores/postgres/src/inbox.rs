//! The inbox behind its port: each message once, push rows on into the outbox (contract 3.2, 4.5, 5.2, 6).
//!
//! The unique constraint is the deduplication. An insert that meets the uncommitted row of another transaction waits for its
//! outcome, so a duplicate is answered only when the first row has committed.

use std::collections::HashSet;

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader, values::Ticks};
use async_trait::async_trait;
use queuebox_core::{
    Class, Fault, LaneSet, Uuid,
    message::{Forward, NewInboxRow, PushRow},
    ports::{
        Admitted, Fence, Inbox, Record,
        erasure::BODY_DIGEST,
        inbox::{AdmittedAndForwarded, Forwarded, SourceBacklog, StoredDigest, StoredMessage},
        pull::PullBacklog,
    },
};
use queuebox_sql::{
    Admission, Condition, backlog, payload,
    rows::{Cells, push_row, stored_message},
};

/// Room for the parameters of a row besides its payload and its headers.
const OTHER_COLUMNS_BYTES: usize = 2048;

const ADMIT: &str = "
WITH {received}, {store input}
SELECT id FROM stored";

/// The receipt is read once; row i gets i microseconds more, so that rows of one statement keep their order (contract 2.3).
pub(crate) const RECEIVED: &str = "clock AS MATERIALIZED (SELECT clock_timestamp() AS now), input AS MATERIALIZED (
    SELECT r.*, clock.now + (r.ord - 1) * interval '1 microsecond' AS receipt
      FROM clock, unnest($1::uuid[], $2::text[], $3::text[], $4::text[], $5::text[], $6::text[], $7::text[], $8::text[],
                         $9::text[], $10::text[], $11::text[], $12::bigint[], $13::timestamptz[], $14::text[], $15::bytea[], $16::text[])
           WITH ORDINALITY AS r(id, source, idempotency_key, aggregate_id, event_type, payload, headers, correlation_id,
                                consumption, topic, trace_parent, delay_us, published_at, error, payload_bytes, content_type, ord)
)";

/// Inserts the rows of the argument. Sorted by the bytes of the key, so that two flushes meet in the same order and cannot deadlock.
pub(crate) const STORE: &str = r#"stored AS (
    INSERT INTO {inbox} AS i ({i.id}, {i.source}, {i.idempotency_key}, {i.aggregate_id}, {i.event_type}, {i.payload}, {i.headers},
                         {i.correlation_id}, {i.consumption}, {i.state}, {i.last_error}, {i.created_at}, {i.topic},
                         {i.processed_at}, --if direct
                         {i.payload_bytes}, {i.content_type}, --if i.payload_bytes
                         {i.trace_parent}, {i.scheduled_at})
    SELECT r.id, r.source, r.idempotency_key, r.aggregate_id, r.event_type, r.payload::jsonb, r.headers::jsonb,
           r.correlation_id, r.consumption,
           CASE WHEN r.error IS NOT NULL THEN 'dead'
                WHEN r.is_direct THEN 'processed' --if direct
                ELSE 'pending' END,
           r.error, r.receipt, r.topic,
           CASE WHEN r.is_direct THEN r.receipt END, --if direct
           r.payload_bytes, r.content_type, --if i.payload_bytes
           r.trace_parent,
           least(r.published_at, r.receipt) + r.delay_us * interval '1 microsecond'
      FROM {1} r
     ORDER BY r.source COLLATE "C", r.idempotency_key COLLATE "C", r.ord
        ON CONFLICT ({i.source}, {i.idempotency_key}) DO NOTHING
    RETURNING i.{i.id} AS id
              , i.{i.topic} AS topic, i.{i.payload} AS payload, i.{i.aggregate_id} AS aggregate_id, --if direct
              i.{i.payload_bytes} AS payload_bytes, i.{i.content_type} AS content_type, --if direct --if i.payload_bytes
              i.{i.trace_parent} AS trace_parent, i.{i.state} = 'processed' AS is_marked, i.{i.scheduled_at} AS scheduled_at --if direct
)"#;

const NO_ROWS: &str = "INSERT INTO {inbox} ({i.source}) SELECT NULL WHERE false";

const STORED_MESSAGE: &str = "
SELECT i.{i.id}, i.{i.payload}::text, {bounded_headers i.{i.headers}}, {cut i.{i.last_error}}
  FROM {inbox} i WHERE i.{i.source} = $1 AND i.{i.idempotency_key} = $2";

/// The subquery makes one lookup in the unique index for each key, whatever the statistics say.
const STORED_DIGESTS: &str = "
SELECT k.key, (SELECT COALESCE(i.{i.headers}::jsonb ->> $3::text, '')
                 FROM {inbox} i WHERE i.{i.source} = $1 AND i.{i.idempotency_key} = k.key)
  FROM unnest($2::text[]) AS k(key)";

/// Which rows that were not inserted are stored. A trigger may skip a row, and a collation may take different bytes for equal.
const SAME_BYTES: &str = r#"
SELECT r.ord
  FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS r(source, idempotency_key, ord)
 WHERE EXISTS (SELECT FROM {inbox} i
                WHERE i.{i.source} = r.source AND i.{i.idempotency_key} = r.idempotency_key
                  AND i.{i.source} COLLATE "C" = r.source COLLATE "C"
                  AND i.{i.idempotency_key} COLLATE "C" = r.idempotency_key COLLATE "C")"#;

/// Through `idx_inbox_push_pending`, whose order is that of the rows.
pub(crate) const WAITING: &str = "
{fence}, waiting AS MATERIALIZED (
    SELECT i.{i.id} AS id, {cut i.{i.source}}, {cut i.{i.idempotency_key}}, {cut i.{i.aggregate_id}}, {cut i.{i.event_type}},
           {cut i.{i.topic}}, {bounded_headers i.{i.headers}} AS headers, {cut i.{i.correlation_id}}, i.{i.crashes}, {cut i.{i.trace_parent}},
           row_number() OVER () AS ord
      FROM (SELECT i.*
              FROM {inbox} i
             WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND EXISTS (SELECT FROM fence)
               AND i.{i.scheduled_at} <= (SELECT now FROM clock)
               AND ($3::bigint = -1 OR ($3::bigint >> {i.lane}) & 1 = 1)
               AND i.{i.id} NOT IN (SELECT unnest($5::uuid[]))
             ORDER BY i.{i.scheduled_at}, i.{i.created_at}, i.{i.id} LIMIT $4) i
)
SELECT NULL::uuid, NULL::text, NULL::text, NULL::text, NULL::text, NULL::text, NULL::text, NULL::text, NULL::integer, NULL::text, 0::bigint
  FROM fence
UNION ALL
SELECT * FROM waiting
ORDER BY 11";

/// The outbox row is made from what the mark returned: a mark that changes nothing makes no row, so a second row with another id
/// cannot appear. The payload never leaves the server. Rows are inserted in the order given, so `sequence` follows it.
///
/// The CASE leaves only the primary key: where the statistics show no pending rows, each batch would walk an index of all of them.
const FORWARD: &str = "
{fence}, marked AS (
    UPDATE {inbox} i
       SET {i.state} = 'processed', {i.processed_at} = clock_timestamp(), {i.crashes} = 0,
           {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL
      FROM unnest($3::uuid[], $4::uuid[], $5::text[], $6::text[]) WITH ORDINALITY AS f(inbox_id, outbox_id, topic, headers, ord)
     WHERE EXISTS (SELECT FROM fence)
       AND i.{i.id} = f.inbox_id AND CASE WHEN i.{i.consumption} = 'push' AND i.{i.state} = 'pending' THEN TRUE END
    RETURNING i.{i.id} AS id, f.ord, f.outbox_id, f.topic, f.headers, i.{i.payload} AS payload, i.{i.aggregate_id} AS aggregate_id,
              i.{i.payload_bytes} AS payload_bytes, i.{i.content_type} AS content_type, --if i.payload_bytes
              i.{i.trace_parent} AS trace_parent, i.{i.state} <> 'pending' AS is_marked
), {outbox_rows $7 | m.ord}
SELECT NULL::uuid FROM fence UNION ALL SELECT id FROM marked WHERE is_marked";

/// An outbox row for each row of `marked`. Arguments: the parameter with `max_attempts`, and the order of the rows.
pub(crate) const OUTBOX_ROWS: &str = "inserted AS (
    INSERT INTO {outbox} ({o.id}, {o.topic}, {o.key}, {o.payload}, {o.headers},
                          {o.payload_bytes}, {o.content_type}, --if i.payload_bytes
                      {o.max_attempts}, --if attempts
                          {o.trace_parent})
    SELECT m.outbox_id, m.topic{as_topic}, m.aggregate_id{as_key},
           m.payload, --unless binary_payload
           convert_to(m.payload::text, 'UTF8'), --if binary_payload
           m.headers::jsonb,
           m.payload_bytes, m.content_type, --if i.payload_bytes
           {1}::integer, --if attempts
           m.trace_parent
      FROM marked m WHERE m.is_marked ORDER BY {2}
)";

const SET_ASIDE: &str = "
{fence}, moved AS (
    UPDATE {inbox} i
       SET {i.state} = CASE WHEN $4::text IS NULL THEN 'pending' ELSE 'dead' END,
           {i.last_error} = coalesce($4::text, i.{i.last_error}),
           {i.crashes} = i.{i.crashes} + CASE WHEN $4::text IS NULL THEN 1 ELSE 0 END
     WHERE EXISTS (SELECT FROM fence)
       AND i.{i.id} = $3 AND i.{i.consumption} = 'push' AND i.{i.state} = 'pending'
    RETURNING i.{i.id} AS id
)
SELECT NULL::uuid FROM fence UNION ALL SELECT id FROM moved";

/// Through `idx_inbox_state_created`, oldest first. No index knows sources, so the look is bounded over all of them together.
const BACKLOG: &str = "
WITH rows AS (
    (SELECT i.{i.source} AS source, i.{i.consumption} AS consumption, i.{i.state} AS state, i.{i.created_at} AS created_at
       FROM {inbox} i WHERE i.{i.state} = 'pending' ORDER BY i.{i.created_at} LIMIT $1)
    UNION ALL
    (SELECT i.{i.source}, i.{i.consumption}, i.{i.state}, i.{i.created_at}
       FROM {inbox} i WHERE i.{i.state} = 'dead' ORDER BY i.{i.created_at} LIMIT $1)
)
SELECT r.source, r.consumption, count(*) FILTER (WHERE r.state = 'pending'), count(*) FILTER (WHERE r.state = 'dead'),
       min(r.created_at) FILTER (WHERE r.state = 'pending'), statement_timestamp()
  FROM rows r GROUP BY r.source, r.consumption ORDER BY r.source, r.consumption";

const NEXT_PUSH: &str = "
SELECT clock_timestamp(), i.{i.scheduled_at}
  FROM {inbox} i
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND ($1::bigint = -1 OR ($1::bigint >> {i.lane}) & 1 = 1)
 ORDER BY i.{i.scheduled_at}, i.{i.created_at}, i.{i.id} LIMIT 1";

/// `$1` to `$16` of [`RECEIVED`]. `None` if a payload is not UTF-8.
pub(crate) fn received(rows: &[NewInboxRow]) -> Option<Args> {
    let payloads = rows.iter().map(|row| std::str::from_utf8(payload::json(row)).ok()).collect::<Option<Vec<_>>>()?;
    let texts = |of: fn(&NewInboxRow) -> &str| rows.iter().map(of).collect::<Vec<_>>();
    let nullable = |of: fn(&NewInboxRow) -> Option<&str>| rows.iter().map(of).collect::<Vec<_>>();
    let published = rows.iter().map(|row| row.published_at_us.map(Ticks::from_unix_us)).collect::<Vec<_>>();
    // A direct forward sends the headers twice.
    let bytes = rows.iter().map(|row| row.payload.len() + 2 * row.headers.len() + OTHER_COLUMNS_BYTES).sum();
    let args = Args::with_capacity(bytes)
        .bind(rows.iter().map(|row| row.id).collect::<Vec<_>>())
        .bind(texts(|row| &row.source))
        .bind(texts(|row| &row.idempotency_key))
        .bind(nullable(|row| row.aggregate_id.as_deref()))
        .bind(nullable(|row| row.event_type.as_deref()))
        .bind(payloads)
        .bind(texts(|row| &row.headers))
        .bind(nullable(|row| row.correlation_id.as_deref()))
        .bind(texts(|row| row.consumption.as_str()))
        .bind(nullable(|row| row.topic.as_deref()))
        .bind(nullable(|row| row.trace_parent.as_deref()))
        .bind(rows.iter().map(|row| row.delay_us).collect::<Vec<_>>())
        .bind(published)
        .bind(nullable(|row| row.dead.as_deref()))
        .bind(rows.iter().map(payload::bytes).collect::<Vec<_>>())
        .bind(nullable(payload::content_type));
    Some(args)
}

impl PostgresStore {
    /// The statement that [`Inbox::forward`] runs, for tests of its plan.
    #[doc(hidden)]
    pub fn forward_statement(&self) -> std::sync::Arc<str> {
        self.fenced(FORWARD)
    }

    async fn admit_rows(&self, rows: &[NewInboxRow]) -> Result<Vec<Admitted>, Error> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let Some(args) = received(rows) else { return self.admit_around_bad_utf8(rows).await };
        let mut stored = HashSet::with_capacity(rows.len());
        for row in &self.insert_surviving(&self.sql(ADMIT), args).await? {
            stored.insert(RowReader::of(row).next::<Uuid>()?);
        }
        if !stored.is_empty() {
            self.wake_forwarding(rows).await;
        }
        self.answers(rows, &stored).await
    }

    /// `stored`: the rows that an insert has returned.
    pub(crate) async fn answers(&self, rows: &[NewInboxRow], stored: &HashSet<Uuid>) -> Result<Vec<Admitted>, Error> {
        let mut answers: Vec<Admitted> = rows
            .iter()
            .map(|row| if stored.contains(&row.id) { Admitted::New(row.id) } else { Admitted::Duplicate })
            .collect();
        if !stored.is_empty() {
            self.wake_handlers(rows).await;
        }
        if stored.len() < rows.len() {
            self.confirm_duplicates(rows, &mut answers).await?;
        }
        Ok(answers)
    }

    /// A body that is not UTF-8 cannot even be sent; the intake never lets one through.
    async fn admit_around_bad_utf8(&self, rows: &[NewInboxRow]) -> Result<Vec<Admitted>, Error> {
        let mut answers = Vec::with_capacity(rows.len());
        for row in rows {
            if std::str::from_utf8(payload::json(row)).is_ok() {
                answers.extend(Box::pin(self.admit_rows(std::slice::from_ref(row))).await?);
            } else {
                answers.push(Admitted::Refused(Fault::refused("value", "the payload is not UTF-8 text")));
            }
        }
        Ok(answers)
    }

    async fn confirm_duplicates(&self, rows: &[NewInboxRow], answers: &mut [Admitted]) -> Result<(), Error> {
        let duplicates = rows.iter().zip(answers).filter(|(_, answer)| **answer == Admitted::Duplicate);
        let (rows, answers): (Vec<_>, Vec<_>) = duplicates.unzip();
        let args = Args::new()
            .bind(rows.iter().map(|row| row.source.as_str()).collect::<Vec<_>>())
            .bind(rows.iter().map(|row| row.idempotency_key.as_str()).collect::<Vec<_>>());
        let mut same = HashSet::new();
        for row in &self.db.rows(&self.sql(SAME_BYTES), args).await? {
            same.insert(RowReader::of(row).next::<i64>()?);
        }
        for (answer, _) in answers.into_iter().zip(1..).filter(|(_, ord)| !same.contains(ord)) {
            if !self.tables.get().layout.merges_keys {
                *answer = Admitted::Refused(queuebox_sql::errors::insert_skipped());
            } else {
                *answer = Admitted::Collision(Fault::new(
                    Class::Misconfigured,
                    "collation",
                    "the unique constraint of the inbox takes another key for this one: the collation of source or \
                     idempotency_key is not deterministic. Change these columns to COLLATE \"C\"",
                ));
            }
        }
        Ok(())
    }

    /// `max_attempts` of forwarded rows. `None` = the column is left out.
    pub(crate) fn forwarded_attempts(&self) -> Option<i32> {
        self.config.forwarded_attempts.value(self.tables.get().layout.has_attempts_default)
    }

    /// Lost rows of a batch that the database took.
    async fn forward_rows(&self, fence: &Fence, batch: &[Forward]) -> Result<Vec<Uuid>, Error> {
        let args = Args::new()
            .bind(fence.worker.as_str())
            .bind(fence.token)
            .bind(batch.iter().map(|row| row.inbox_id).collect::<Vec<_>>())
            .bind(batch.iter().map(|row| row.outbox_id).collect::<Vec<_>>())
            .bind(batch.iter().map(|row| row.topic.as_str()).collect::<Vec<_>>())
            .bind(batch.iter().map(|row| row.headers.as_str()).collect::<Vec<_>>());
        let (sql, args) = match self.forwarded_attempts() {
            None => (self.fenced(FORWARD), args),
            Some(attempts) => {
                let make = || (FORWARD.to_owned(), vec![Condition::Locks, Condition::Attempts]);
                (self.variant(FORWARD, 1, make), args.bind(attempts))
            }
        };
        let marked: HashSet<Uuid> = crate::outbox::fenced_ids(&self.db.rows(&sql, args).await?)?.into_iter().collect();
        Ok(batch.iter().map(|row| row.inbox_id).filter(|id| !marked.contains(id)).collect())
    }
}

#[async_trait]
impl Inbox for PostgresStore {
    async fn admit(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.tables.get().optional.demand_place(batch)?;
        let mut admission = Admission::new(vec![batch]);
        while let Some(part) = admission.next_part() {
            admission.record(part, self.admit_rows(part).await)?;
        }
        Ok(admission.answers())
    }

    async fn admit_together(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.tables.get().optional.demand_place(batch)?;
        Ok(self.admit_rows(batch).await?)
    }

    fn forwards_directly(&self) -> bool {
        true
    }

    async fn admit_and_forward(
        &self,
        batch: &[NewInboxRow],
        forwards: &[Forward],
    ) -> Result<Option<AdmittedAndForwarded>, Fault> {
        self.tables.get().optional.demand_place(batch)?;
        Ok(self.forward_directly(batch, forwards).await?)
    }

    async fn prove_writable(&self) -> Result<(), Fault> {
        self.db.rows(&self.sql(NO_ROWS), Args::new()).await?;
        Ok(())
    }

    async fn record(&self, record: Record<'_>) -> Result<Option<String>, Fault> {
        queuebox_sql::records::read(self, &record.scope(self.names.inbox())).await
    }

    async fn stream_readers(&self, stream: &str) -> Result<Vec<String>, Fault> {
        queuebox_sql::records::stream_readers(self, self.names.inbox(), stream).await
    }

    async fn save_record(&self, record: Record<'_>, content: &str) -> Result<(), Fault> {
        queuebox_sql::records::save(self, &record.scope(self.names.inbox()), content).await
    }

    async fn stored_digests(&self, source: &str, keys: &[&str]) -> Result<Vec<StoredDigest>, Fault> {
        let args = Args::new().bind(source).bind(keys).bind(BODY_DIGEST);
        let mut digests = Vec::with_capacity(keys.len());
        for row in &self.db.rows(&self.sql(STORED_DIGESTS), args).await? {
            let mut cells = RowReader::of(row);
            if let (Some(key), Some(digest)) = (cells.text()?, cells.text()?) {
                digests.push(StoredDigest { key, digest });
            }
        }
        Ok(digests)
    }

    async fn stored_message(&self, source: &str, key: &str) -> Result<Option<StoredMessage>, Fault> {
        let rows = self.db.rows(&self.sql(STORED_MESSAGE), Args::new().bind(source).bind(key)).await?;
        Ok(rows.first().map(|row| stored_message(&mut RowReader::of(row))).transpose()?)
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
        let sql = self.sql(WAITING);
        let args = Args::new()
            .bind(fence.worker.as_str())
            .bind(fence.token)
            .bind(lanes.as_i64())
            .bind(i64::from(limit))
            .bind(exclude);
        let rows = self.db.rows(&sql, args).await?;
        let mut waiting = Vec::with_capacity(rows.len());
        let (_, found) = rows.split_first().ok_or(Error::Fenced)?;
        for row in found {
            let mut cells = RowReader::of(row);
            waiting.push(push_row(cells.next()?, &mut cells)?);
        }
        Ok(waiting)
    }

    async fn forward(&self, fence: &Fence, batch: &[Forward]) -> Result<Forwarded, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(Forwarded { lost: self.forward_rows(fence, batch).await? })
    }

    async fn set_aside(&self, fence: &Fence, id: Uuid, error: Option<&str>) -> Result<bool, Fault> {
        let error =
            error.map(|error| self.tables.get().adaptations.cut_error(queuebox_core::ports::Scope::Inbox, error));
        let args = Args::new().bind(fence.worker.as_str()).bind(fence.token).bind(id).bind(error);
        let rows = self.db.rows(&self.fenced(SET_ASIDE), args).await?;
        Ok(!crate::outbox::fenced_ids(&rows)?.is_empty())
    }

    async fn pull_backlog(&self, source: &str, bound: u64) -> Result<PullBacklog, Fault> {
        queuebox_sql::pull::count(self, source, bound).await
    }

    async fn inbox_backlog(&self, bound: u64) -> Result<Vec<SourceBacklog>, Fault> {
        let rows = self.db.rows(&self.sql(BACKLOG), Args::new().bind(backlog::inbox_rows(bound))).await?;
        rows.iter().map(|row| Ok(backlog::of_source(&mut RowReader::of(row), bound)?)).collect()
    }

    async fn next_push_due_in_us(&self, lanes: LaneSet) -> Result<Option<i64>, Fault> {
        let rows = self.db.rows(&self.sql(NEXT_PUSH), Args::new().bind(lanes.as_i64())).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let mut cells = RowReader::of(row);
        let (now, due) = (cells.ticks()?, cells.ticks()?);
        Ok(now.zip(due).map(|(now, due)| due.since(now).max(0)))
    }
}
