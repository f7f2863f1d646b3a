//! The inbox behind its port: each message once, push rows on into the outbox (contract 3.2, 4.5, 5.2, 6).
//!
//! The unique constraint is the deduplication. An insert that meets the uncommitted row of another transaction waits for its outcome, so
//! a duplicate is answered only when the first row has committed.

use std::collections::HashSet;

use async_trait::async_trait;
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::{Forward, NewInboxRow, PushRow},
    ports::{
        Admitted, Fence, Inbox, Record,
        inbox::{Forwarded, SourceBacklog, StoredDigest, StoredMessage},
        pull::PullBacklog,
    },
};
use queuebox_sql::{
    Admission,
    admission::{PlainInsert, insert_new, insert_together, parts},
    backlog, payload,
    rows::{Cells, push_row, stored_message},
    template::fill,
};

use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::{Error, Mysql},
    row_reader::RowReader,
    values::{id_list, json},
};

/// Keys that one statement looks up.
const KEYS: usize = 500;

/// Messages that one statement forwards. Where `innodb_autoinc_lock_mode` is 1, as MariaDB has it, the counter of the outbox is locked
/// until the statement ends, and an application that inserts must not notice.
const FORWARDS: usize = 64;

/// The parameter is an array of arrays, the payload last, since each path reads up to its value. The time is read once; row i gets i
/// microseconds more, so that rows of one statement keep their order (contract 2.3). The columns are long, so that a value that does not
/// fit is refused by the table and never cut.
const ADMIT: &str = "
INSERT INTO {inbox} ({i.id}, {i.source}, {i.idempotency_key}, {i.aggregate_id}, {i.event_type}, {i.correlation_id}, {i.consumption},
                     {i.payload_bytes}, {i.content_type}, --if i.payload_bytes
                     {i.topic}, {i.trace_parent}, {i.last_error}, {i.headers}, {i.payload}, {i.state}, {i.created_at}, {i.scheduled_at})
SELECT r.id, r.source, r.idempotency_key, r.aggregate_id, r.event_type, r.correlation_id, r.consumption,
       FROM_BASE64(r.payload_bytes), r.content_type, --if i.payload_bytes
       r.topic, r.trace_parent, r.error, r.headers, r.payload, IF(r.error IS NULL, 'pending', 'dead'),
       UTC_TIMESTAMP(6) + INTERVAL r.place MICROSECOND,
       LEAST(UTC_TIMESTAMP(6) + INTERVAL r.place MICROSECOND,
             COALESCE(TIMESTAMP'1970-01-01 00:00:00' + INTERVAL r.published_at MICROSECOND,
                      UTC_TIMESTAMP(6) + INTERVAL r.place MICROSECOND)) + INTERVAL r.delay_us MICROSECOND
  FROM JSON_TABLE(?, '$[*]' COLUMNS (
           place BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]', delay_us BIGINT PATH '$[2]', published_at BIGINT PATH '$[3]',
           consumption CHAR(4) CHARACTER SET ascii PATH '$[4]', source LONGTEXT CHARACTER SET utf8mb4 PATH '$[5]',
           idempotency_key LONGTEXT CHARACTER SET utf8mb4 PATH '$[6]', aggregate_id LONGTEXT CHARACTER SET utf8mb4 PATH '$[7]',
           event_type LONGTEXT CHARACTER SET utf8mb4 PATH '$[8]', correlation_id LONGTEXT CHARACTER SET utf8mb4 PATH '$[9]',
           topic LONGTEXT CHARACTER SET utf8mb4 PATH '$[10]', trace_parent LONGTEXT CHARACTER SET utf8mb4 PATH '$[11]',
           error LONGTEXT CHARACTER SET utf8mb4 PATH '$[12]', headers LONGTEXT CHARACTER SET utf8mb4 PATH '$[13]',
           content_type LONGTEXT CHARACTER SET utf8mb4 PATH '$[14][0]', payload_bytes LONGTEXT CHARACTER SET ascii PATH '$[14][1]',
           payload LONGTEXT CHARACTER SET utf8mb4 PATH '$[15]')) r";

const STORED_MESSAGE: &str = "
SELECT i.{i.id}, i.{i.payload}, {bounded_headers i.{i.headers}}, {cut i.{i.last_error}}
  FROM {inbox} i WHERE i.{i.source} = ? AND i.{i.idempotency_key} = ?";

/// What stands under these keys, by the columns' own idea of equality.
const STORED: &str = "
SELECT {i.source}, {i.idempotency_key} FROM {inbox} WHERE ({i.source}, {i.idempotency_key}) IN ({keys})";

const HAS_WAITING: &str = "
SELECT EXISTS (SELECT 1 FROM {inbox} i
                      FORCE INDEX (idx_inbox_push_pending) --if indexes
                WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND i.{i.scheduled_at} <= UTC_TIMESTAMP(6)), {fence}";

/// In the order of `idx_inbox_push_pending`.
pub(crate) const WAITING: &str = "
SELECT i.{i.id}, {cut i.{i.source}}, {cut i.{i.idempotency_key}}, {cut i.{i.aggregate_id}}, {cut i.{i.event_type}}, {cut i.{i.topic}}, {bounded_headers i.{i.headers}},
       {cut i.{i.correlation_id}}, i.{i.crashes}, {cut i.{i.trace_parent}}
  FROM {inbox} i
       FORCE INDEX (idx_inbox_push_pending) --if indexes
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND i.{i.scheduled_at} <= UTC_TIMESTAMP(6)
   AND (? >> {i.lane}) & 1 = 1
   AND i.{i.id} NOT IN (SELECT x.id FROM JSON_TABLE(?, '$[*]' COLUMNS (
           id CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci PATH '$')) x)
 ORDER BY i.{i.scheduled_at}, i.{i.created_at}, i.{i.id} LIMIT ?";

const MARK: &str = "UPDATE {inbox_by_id}
   SET i.{i.state} = 'processed', i.{i.processed_at} = UTC_TIMESTAMP(6), i.{i.crashes} = 0,
       i.{i.claimed_at} = NULL, i.{i.claim_token} = NULL, i.{i.lease_expires_at} = NULL
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending'";

const MARKABLE: &str =
    "SELECT i.{i.id} FROM {inbox_by_id} WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending'";

/// The payload never leaves the server. Rows are inserted in the order given, so `sequence` follows it. A row that a trigger has
/// kept pending is left out, or it would be forwarded again and again.
const FORWARD: &str = "
INSERT INTO {outbox} ({o.id}, {o.topic}, {o.key}, {o.payload}, {o.headers},
                      {o.payload_bytes}, {o.content_type}, --if i.payload_bytes
                      {o.max_attempts}, --if attempts
                      {o.trace_parent})
SELECT f.outbox_id, f.topic, i.{i.aggregate_id}, i.{i.payload}, f.headers,
       i.{i.payload_bytes}, i.{i.content_type}, --if i.payload_bytes
       ?, --if attempts
       i.{i.trace_parent}
  FROM JSON_TABLE(?, '$[*]' COLUMNS (
           inbox_id CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci PATH '$[0]', outbox_id CHAR(36) PATH '$[1]',
           topic LONGTEXT CHARACTER SET utf8mb4 PATH '$[2]', headers LONGTEXT CHARACTER SET utf8mb4 PATH '$[3]')) f
       STRAIGHT_JOIN {inbox} i FORCE INDEX (PRIMARY) ON i.{i.id} = f.inbox_id
 WHERE i.{i.state} <> 'pending'";

/// `?` is the reason of a dead row, or null: then one refusal more is counted.
const SET_ASIDE: &str = "
UPDATE {inbox} i FORCE INDEX (PRIMARY)
   SET i.{i.crashes} = i.{i.crashes} + IF(? IS NULL, 1, 0), i.{i.last_error} = COALESCE(?, i.{i.last_error}),
       i.{i.state} = IF(? IS NULL, 'pending', 'dead')
 WHERE i.{i.id} = ? AND i.{i.consumption} = 'push' AND i.{i.state} = 'pending'";

/// Through `idx_inbox_state_created`, oldest first. No index knows sources, so the look is bounded over all of them together.
const BACKLOG: &str = "
SELECT r.source, r.consumption, SUM(r.state = 'pending') DIV 1, SUM(r.state = 'dead') DIV 1,
       {us MIN(IF(r.state = 'pending', r.created_at, NULL))}, {us UTC_TIMESTAMP(6)}
  FROM ((SELECT i.{i.source} AS source, i.{i.consumption} AS consumption, i.{i.state} AS state, i.{i.created_at} AS created_at
           FROM {inbox} i WHERE i.{i.state} = 'pending' ORDER BY i.{i.created_at} LIMIT ?)
        UNION ALL
        (SELECT i.{i.source}, i.{i.consumption}, i.{i.state}, i.{i.created_at}
           FROM {inbox} i WHERE i.{i.state} = 'dead' ORDER BY i.{i.created_at} LIMIT ?)) r
 GROUP BY r.source, r.consumption ORDER BY r.source, r.consumption";

const NEXT_PUSH: &str = "
SELECT TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), i.{i.scheduled_at})
  FROM {inbox} i
       FORCE INDEX (idx_inbox_push_pending) --if indexes
 WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND (? >> {i.lane}) & 1 = 1
 ORDER BY i.{i.scheduled_at}, i.{i.created_at}, i.{i.id} LIMIT 1";

impl PlainInsert<Mysql> for MysqlStore {
    const BINARY: &str = "utf8mb4_nopad_bin (MariaDB) or utf8mb4_0900_bin (MySQL)";
    const REPEATS_CONFLICTS: bool = true;

    async fn insert(&self, rows: &[(usize, &NewInboxRow)]) -> Result<(), Error> {
        let tables = self.tables.get();
        let keeps_digits = !tables.layout.is_mariadb && tables.optional.has(queuebox_sql::optional::INBOX_BYTES);
        let rows = rows_json(rows, keeps_digits)?;
        self.db.write(&crate::statement(&tables, ADMIT), Args::new().bind(rows)).await.map(drop)
    }

    async fn stored(&self, rows: &[(usize, &NewInboxRow)]) -> Result<HashSet<(String, String)>, Error> {
        let mut stored = HashSet::new();
        for rows in rows.chunks(KEYS) {
            let keys = vec!["(?, ?)"; rows.len()].join(", ");
            let sql = self.names.render(&fill(STORED, &[("keys", &keys)]), &self.conditions());
            let args = rows
                .iter()
                .fold(Args::new(), |args, (_, row)| args.bind(row.source.as_str()).bind(row.idempotency_key.as_str()));
            for row in &self.db.rows_once(&sql, args).await? {
                let mut cells = RowReader::of(row);
                stored.insert((cells.next()?, cells.next()?));
            }
        }
        Ok(stored)
    }
}

impl MysqlStore {
    /// Rows that somebody else moved are found only when the mark misses them; then all is rolled back and the others are tried again.
    async fn forward_rows(&self, fence: &Fence, batch: &[Forward]) -> Result<Vec<Uuid>, Error> {
        let mut open: Vec<&Forward> = batch.iter().collect();
        while !open.is_empty() {
            match transaction!(self.db, |tx| self.forward_within(tx, fence, &open)) {
                Ok(kept) => {
                    open.retain(|one| !kept.contains(&one.inbox_id));
                    break;
                }
                Err(Error::Moved) => {}
                Err(error) => return Err(error),
            }
            let ids = id_list(open.iter().map(|one| one.inbox_id))?;
            let mut markable = HashSet::new();
            for row in &self.db.rows(&self.sql(MARKABLE), Args::new().bind(ids)).await? {
                markable.insert(RowReader::of(row).uuid()?);
            }
            open.retain(|one| markable.contains(&one.inbox_id));
        }
        let moved: HashSet<Uuid> = open.iter().map(|one| one.inbox_id).collect();
        Ok(batch.iter().map(|one| one.inbox_id).filter(|id| !moved.contains(id)).collect())
    }

    /// Returns the rows that a trigger has kept pending.
    ///
    /// The fence comes last: its lock on the worker's row would otherwise keep a renewal waiting for rows that somebody edits.
    async fn forward_within(&self, tx: &mut Conn, fence: &Fence, batch: &[&Forward]) -> Result<HashSet<Uuid>, Error> {
        let ids = id_list(batch.iter().map(|one| one.inbox_id))?;
        if tx.write(&self.sql(MARK), Args::new().bind(ids.as_str())).await?.rows_affected() != batch.len() as u64 {
            return Err(Error::Moved);
        }
        let mut inserted = 0;
        for part in batch.chunks(FORWARDS) {
            let rows: Vec<_> = part.iter().map(|one| (one.inbox_id, one.outbox_id, &one.topic, &one.headers)).collect();
            let tables = self.tables.get();
            let args = tables.layout.forwarded_attempts.into_iter().fold(Args::new(), Args::bind);
            inserted += tx.write(&crate::statement(&tables, FORWARD), args.bind(json(&rows)?)).await?.rows_affected();
        }
        let mut kept = HashSet::new();
        if inserted < batch.len() as u64 {
            for row in &tx.rows(&self.sql(MARKABLE), Args::new().bind(ids)).await? {
                kept.insert(RowReader::of(row).uuid()?);
            }
        }
        self.lock_fence(tx, fence).await?;
        Ok(kept)
    }
}

/// The parameter of [`ADMIT`]. With `keeps_digits`, JSON whose [numbers](crate::numbers) might change is stored as bytes too.
fn rows_json(rows: &[(usize, &NewInboxRow)], keeps_digits: bool) -> Result<String, Error> {
    let mut values = Vec::with_capacity(rows.len());
    for (place, row) in rows {
        // The intake never lets another one through.
        let text = std::str::from_utf8(payload::json(row)).map_err(|error| sqlx::Error::Encode(error.into()))?;
        let (content_type, bytes) = if keeps_digits && crate::numbers::may_change(text) {
            (Some(payload::UNTYPED), Some(text.as_bytes()))
        } else {
            (payload::content_type(row), payload::bytes(row))
        };
        values.push((
            place,
            row.id,
            row.delay_us,
            row.published_at_us,
            row.consumption.as_str(),
            &row.source,
            &row.idempotency_key,
            &row.aggregate_id,
            &row.event_type,
            &row.correlation_id,
            &row.topic,
            &row.trace_parent,
            &row.dead,
            &row.headers,
            (content_type, bytes.map(|bytes| BASE64.encode(bytes))),
            text,
        ));
    }
    json(&values)
}

#[async_trait]
impl Inbox for MysqlStore {
    async fn admit(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.tables.get().optional.demand_place(batch)?;
        let mut admission = Admission::new(parts(batch, usize::MAX));
        while let Some(part) = admission.next_part() {
            admission.record(part, insert_new(self, part).await)?;
        }
        Ok(admission.answers())
    }

    async fn admit_together(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault> {
        self.tables.get().optional.demand_place(batch)?;
        insert_together(self, batch).await
    }

    async fn prove_writable(&self) -> Result<(), Fault> {
        self.db.write(&self.sql(ADMIT), Args::new().bind(rows_json(&[], false)?)).await?;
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
        queuebox_sql::digests::read(self, source, keys).await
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
        if !RowReader::of(&self.fenced_row(fence, HAS_WAITING, Args::new()).await?).flag()? {
            return Ok(Vec::new());
        }
        let args = Args::new().bind(lanes.bits()).bind(id_list(exclude.iter().copied())?).bind(limit);
        let rows = self.db.rows(&self.sql(WAITING), args).await?;
        let mut waiting = Vec::with_capacity(rows.len());
        for row in &rows {
            let mut cells = RowReader::of(row);
            match cells.id()? {
                Ok(id) => waiting.push(push_row(id, &mut cells)?),
                Err(row) => self.end_broken(fence, queuebox_core::ports::Scope::Inbox, &[row]).await,
            }
        }
        Ok(waiting)
    }

    async fn forward(&self, fence: &Fence, batch: &[Forward]) -> Result<Forwarded, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(Forwarded { lost: self.forward_rows(fence, batch).await? })
    }

    async fn set_aside(&self, fence: &Fence, id: Uuid, error: Option<&str>) -> Result<bool, Fault> {
        let reason =
            error.map(|error| self.tables.get().adaptations.cut_error(queuebox_core::ports::Scope::Inbox, error));
        Ok(transaction!(self.db, |tx| async {
            let args = Args::new().bind(reason).bind(reason).bind(reason).uuid(id);
            let changed = tx.write(&self.sql(SET_ASIDE), args).await?.rows_affected();
            self.lock_fence(tx, fence).await?;
            Ok(changed == 1)
        })?)
    }

    async fn pull_backlog(&self, source: &str, bound: u64) -> Result<PullBacklog, Fault> {
        queuebox_sql::pull::count(self, source, bound).await
    }

    async fn inbox_backlog(&self, bound: u64) -> Result<Vec<SourceBacklog>, Fault> {
        let limit = backlog::inbox_rows(bound);
        let rows = self.db.rows(&self.sql(BACKLOG), Args::new().bind(limit).bind(limit)).await?;
        rows.iter().map(|row| Ok(backlog::of_source(&mut RowReader::of(row), bound)?)).collect()
    }

    async fn next_push_due_in_us(&self, lanes: LaneSet) -> Result<Option<i64>, Fault> {
        let rows = self.db.rows(&self.sql(NEXT_PUSH), Args::new().bind(lanes.bits())).await?;
        Ok(rows.first().map(|row| RowReader::of(row).next::<i64>()).transpose()?.map(|us| us.max(0)))
    }
}
