//! The reading half of a poll: key queues and single rows with their payloads, scans without.

use queuebox_core::{
    Fault, Uuid,
    message::{DeadCode, OutboxRow, Payload, Position, RowVersion, unreadable},
    ports::outbox::{DueScan, FoundRow, Polled, Read, Scan},
};
use queuebox_sql::{
    columns::ATTRIBUTES,
    key_ranges,
    portable::Portable as _,
    rows::Content,
    unreadable::{Broken, Flaw, Text, clamped, hyphenated, lossy},
};
use serde_json::Value;
use sqlx::{Row as _, sqlite::SqliteRow};

use crate::{SqliteStore, classify, lanes::LANE, row_reader::RowReader, session::Session, ticks};

pub(crate) const FOUND: &str = "o.{o.id}, o.{o.sequence}, {cut o.{o.topic}}, {cut o.{o.key}}, {cut o.{o.destination}}, o.{o.parent_id}, o.{o.attempt}, o.{o.crashes},
         {due_at o}, o.rowid, {due_at o} > o.{o.created_at}";

/// Pending rows without those that the same call has written; `?1` is a list of ids.
pub(crate) const PENDING: &str = "o.{o.state} = 'pending' AND o.{o.id} NOT IN (SELECT value FROM json_each(?1))";

/// The name of a row's [range](key_ranges), word for word as in the index of keys.
pub(crate) const RANGE: &str =
    "(CASE WHEN o.{o.parent_id} IS NOT NULL AND instr(o.{o.destination}, '/') > 0 THEN o.{o.destination} ELSE '' END)";

/// Key queues (`?2`, a list of [searches](key_ranges::Search::to_json), at most `?3` rows of each) and behind them
/// single rows (`?4`, a list of ids). Each search goes through the index of keys and stops at its
/// limit, so that a hot key costs what it returns. Rows of other destinations are skipped in the index.
///
/// The rows are picked first, by an index and a limit, and only then numbered and summed. `octet_length` of a plain column is read from
/// the record's head, so that a large payload is not touched before it is known to fit. `?5` now, `?6` `payload_max`, `?7` `bytes_max`,
/// `?8` `queues_until`.
///
/// The result has no order, because SQLite would make four more copies of a payload to sort it.
pub(crate) const LOADED: &str = "WITH picked AS (
    SELECT k.value ->> 4 AS place, o.rowid AS r, o.{o.sequence} AS a, o.{o.id} AS b, coalesce(octet_length({payload_bytes o}), octet_length({payload_text o})) AS size,
           min(coalesce(octet_length(o.{o.headers}), 0), 1048576) AS more
      FROM json_each(?2) AS k CROSS JOIN {outbox} AS o WHERE o.rowid IN (
        SELECT o.rowid FROM {outbox} AS o
         WHERE {pending} AND o.{o.key} = k.value ->> 0 AND o.{o.sequence} <= ?8
           AND {range} = k.value ->> 3 --if key_ranges
           AND (o.{o.attempt} > 0 OR o.{o.crashes} > 0 OR {due_at o} <= MAX(o.{o.created_at}, ?5))
           AND (k.value ->> 1 IS NULL OR o.{o.destination} IS NULL OR o.{o.destination} = k.value ->> 1
                OR o.{o.destination} = k.value ->> 2)
         ORDER BY o.{o.sequence}, o.{o.id} LIMIT ?3)
    UNION ALL
    SELECT json_array_length(?2) + i.key, o.rowid, o.{o.sequence}, o.{o.id}, coalesce(octet_length({payload_bytes o}), octet_length({payload_text o})),
           min(coalesce(octet_length(o.{o.headers}), 0), 1048576)
      FROM json_each(?4) AS i CROSS JOIN {outbox} AS o ON o.{o.id} = i.value WHERE {pending}),
summed AS (
    SELECT place, r, size,
           SUM(more + CASE WHEN size <= ?6 THEN size ELSE 0 END) OVER (ORDER BY place, a, b ROWS UNBOUNDED PRECEDING)
             - more - CASE WHEN size <= ?6 THEN size ELSE 0 END AS before,
           COUNT(*) OVER () AS found
      FROM picked)
SELECT {found}, s.place, s.found, o.{o.max_attempts}, o.{o.created_at}, {attributes {cut o.{o.*}}},
       {bounded_headers o.{o.headers}}, {cut o.{o.trace_parent}}, {payload_format o}, s.size,
       CASE WHEN s.size > ?6 THEN NULL ELSE coalesce({payload_bytes o}, {payload_text o}) END
       , json_object({header_columns}) --if header_columns
  FROM summed AS s CROSS JOIN {outbox} AS o ON o.rowid = s.r
 WHERE s.before < ?7";

/// The column of [`LOADED`] with the size of the payload. The payload and the header columns follow it.
const SIZE: usize = 18 + ATTRIBUTES.len();

pub(crate) const SCAN: &str = "SELECT {found} FROM {outbox} AS o WHERE {pending} AND o.{o.sequence} >= ?2 AND (o.{o.sequence} > ?2 OR o.{o.id} > ?3)
      ORDER BY o.{o.sequence}, o.{o.id} LIMIT ?4";

pub(crate) const DUE: &str = "SELECT {found} FROM {outbox} AS o WHERE {pending} AND o.{o.scheduled_at} > o.{o.created_at} AND o.{o.scheduled_at} <= ?5
      AND o.{o.scheduled_at} >= ?2 AND (o.{o.scheduled_at} > ?2 OR o.{o.id} > ?3)
      ORDER BY o.{o.scheduled_at}, o.{o.id} LIMIT ?4";

pub(crate) const NEXT_DUE: &str = "
SELECT MIN({o.scheduled_at}) FROM {outbox}
 WHERE {o.state} = 'pending' AND {o.scheduled_at} > {o.created_at} AND {o.scheduled_at} > ?1";

/// A row whose id or version cannot be read would be overtaken by the later ones of its key, so it ends dead (contract 4.2, 4.4).
/// Without a time of creation it could not be replayed.
const UNREADABLE: &str = "
UPDATE {outbox} SET {o.state} = 'dead', {o.last_error} = ?2, {o.updated_at} = ?3
 WHERE rowid = ?1 AND {o.state} = 'pending';
UPDATE {outbox} SET {o.created_at} = ?3 WHERE rowid = ?1 AND {o.created_at} IS NULL";

/// A pending row that cannot be read.
pub(crate) struct Unreadable {
    row: i64,
    id: String,
    reason: String,
}

impl Unreadable {
    fn of(row: &SqliteRow, reason: String) -> Result<Self, Fault> {
        let id = text(row, 0).unwrap_or_default();
        Ok(Self { row: row.try_get(9).map_err(|error| classify(&error))?, id, reason })
    }
}

impl SqliteStore {
    /// Ends rows that cannot be read, in a transaction that writes.
    pub(crate) async fn end_unreadable(&self, session: &mut Session, rows: &[Unreadable]) -> Result<(), Fault> {
        for one in rows {
            let error = DeadCode::Refused.because(&unreadable(&one.reason));
            let done = sqlx::query(self.sql(UNREADABLE))
                .bind(one.row)
                .bind(error)
                .bind(session.now.clone())
                .execute(session.connection())
                .await;
            match done {
                Ok(_) => tracing::error!(
                    id = one.id,
                    reason = one.reason,
                    "cannot read an outbox message; it is a dead letter"
                ),
                // The table itself refuses the update: the row stays, and the others go on.
                Err(error) if classify::is_refused(&error) => {
                    tracing::error!(id = one.id, reason = one.reason, error = %classify(&error), "cannot read an outbox message; skipping it");
                }
                Err(error) => return Err(classify(&error)),
            }
        }
        Ok(())
    }

    /// Reads all parts of `read`, without the rows `written`. Returns those that cannot be read; they must be ended before what was read is
    /// used.
    pub(crate) async fn read_parts(
        &self,
        session: &mut Session,
        read: &Read,
        written: &str,
        polled: &mut Polled,
    ) -> Result<Vec<Unreadable>, Fault> {
        polled.queues = vec![Vec::new(); read.queues.len()];
        let mut unreadable = Vec::new();
        if let Some(scan) = &read.scan {
            self.scan(session, scan, written, polled, &mut unreadable).await?;
        }
        if !read.lanes.contains(LANE) {
            return Ok(unreadable);
        }
        if let Some(due) = &read.due {
            self.due(session, due, written, polled, &mut unreadable).await?;
        }
        if !read.queues.is_empty() || !read.rows.is_empty() {
            self.load(session, read, written, polled, &mut unreadable).await?;
        }
        unreadable.sort_by_key(|one| one.row);
        unreadable.dedup_by_key(|one| one.row);
        Ok(unreadable)
    }

    async fn scan(
        &self,
        session: &mut Session,
        scan: &Scan,
        written: &str,
        polled: &mut Polled,
        unreadable: &mut Vec<Unreadable>,
    ) -> Result<(), Fault> {
        if !scan.lanes.contains(LANE) {
            polled.scan_ended = true;
            return Ok(());
        }
        let query = sqlx::query(self.sql(SCAN))
            .bind(written.to_owned())
            .bind(scan.after.sequence)
            .bind(scan.after.id.to_string())
            .bind(i64::from(scan.limit));
        let rows = query.fetch_all(session.connection()).await.map_err(|error| classify(&error))?;
        polled.scan_ended = rows.len() < scan.limit as usize;
        polled.scanned = found_rows(&rows, session.now_us, unreadable)?;
        Ok(())
    }

    async fn due(
        &self,
        session: &mut Session,
        due: &DueScan,
        written: &str,
        polled: &mut Polled,
        unreadable: &mut Vec<Unreadable>,
    ) -> Result<(), Fault> {
        let query = sqlx::query(self.sql(DUE))
            .bind(written.to_owned())
            .bind(due.after.map_or_else(String::new, |after| ticks::text(after.scheduled_at)))
            .bind(due.after.map_or_else(String::new, |after| after.id.to_string()))
            .bind(i64::from(due.limit))
            .bind(session.now.clone());
        let rows = query.fetch_all(session.connection()).await.map_err(|error| classify(&error))?;
        polled.due = found_rows(&rows, session.now_us, unreadable)?;
        let next = sqlx::query(self.sql(NEXT_DUE))
            .bind(session.now.clone())
            .fetch_one(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        polled.next_due_in_us = text(&next, 0).and_then(|at| ticks::parse(&at)).map(|at| at - session.now_us);
        Ok(())
    }

    async fn load(
        &self,
        session: &mut Session,
        read: &Read,
        written: &str,
        polled: &mut Polled,
        unreadable: &mut Vec<Unreadable>,
    ) -> Result<(), Fault> {
        let searches = key_ranges::searches(&read.queues, self.has_key_ranges());
        let query = sqlx::query(self.sql(LOADED))
            .bind(written.to_owned())
            .bind(Value::from_iter(searches.map(|search| search.to_json())).to_string())
            .bind(i64::from(read.queue_limit))
            .bind(id_list(read.rows.iter().copied()))
            .bind(session.now.clone())
            .bind(clamp(read.payload_max))
            .bind(clamp(read.bytes_max.max(1)))
            .bind(read.queues_until.unwrap_or(i64::MAX));
        let mut rows = query.fetch_all(session.connection()).await.map_err(|error| classify(&error))?;
        // The columns are the place, the sequence and the id.
        rows.sort_by_cached_key(|row| (number(row, 11), number(row, 1), text(row, 0)));
        if let Some(row) = rows.first() {
            let found: i64 = row.try_get(12).map_err(|error| classify(&error))?;
            polled.is_cut = (rows.len() as u64) < found.unsigned_abs();
        }
        for row in &rows {
            let place: i64 = row.try_get(11).map_err(|error| classify(&error))?;
            match whole_row(row, session.now_us) {
                Ok(row) => match usize::try_from(place).ok().and_then(|place| polled.queues.get_mut(place)) {
                    Some(queue) => queue.push(row),
                    None => polled.rows.push(row),
                },
                // Tables of our own have checks that make nearly all of this impossible; others should not stop at one row.
                Err(reason) => {
                    polled.is_cut = true;
                    unreadable.push(Unreadable::of(row, reason)?);
                }
            }
        }
        for queue in &mut polled.queues {
            queue.truncate(read.queue_limit as usize);
        }
        Ok(())
    }
}

fn found_rows(rows: &[SqliteRow], now_us: i64, unreadable: &mut Vec<Unreadable>) -> Result<Vec<FoundRow>, Fault> {
    let mut found = Vec::with_capacity(rows.len());
    for row in rows {
        match found_row(row, now_us) {
            Ok((row, _)) => found.push(row),
            Err(reason) => unreadable.push(Unreadable::of(row, reason)?),
        }
    }
    Ok(found)
}

/// The bytes of a text or a blob, or the digits of a number.
pub(crate) fn bytes(row: &SqliteRow, column: usize) -> Text<'_> {
    row.try_get_unchecked(column).unwrap_or_default()
}

/// A text for users to look at.
pub(crate) fn text(row: &SqliteRow, column: usize) -> Option<String> {
    lossy(bytes(row, column))
}

/// `None`: NULL, or a value of another type.
pub(crate) fn number(row: &SqliteRow, column: usize) -> Option<i64> {
    row.try_get(column).unwrap_or_default()
}

fn time(row: &SqliteRow, column: usize, name: &str) -> Result<i64, String> {
    let text = text(row, column).ok_or_else(|| format!("{name} is NULL"))?;
    let at = ticks::parse(&text).filter(|_| !is_blob(row, column));
    at.ok_or_else(|| format!("invalid time {text:?} in {name}: use a text of the form 2026-01-31T08:00:00.000000Z"))
}

/// A blob never equals a text, so a row could not be found again by it.
pub(crate) fn is_blob(row: &SqliteRow, column: usize) -> bool {
    use sqlx::{TypeInfo as _, ValueRef as _};
    row.try_get_raw(column).is_ok_and(|value| !value.is_null() && value.type_info().name() == "BLOB")
}

/// The id in the first column.
pub(crate) fn id(row: &SqliteRow) -> Result<Uuid, String> {
    if is_blob(row, 0) {
        return Err("the id is a blob, not a text".to_owned());
    }
    hyphenated(bytes(row, 0)).ok_or_else(|| Broken::id(bytes(row, 0)).reason)
}

fn found_row(row: &SqliteRow, now_us: i64) -> Result<(FoundRow, Flaw), String> {
    let needed = |column, name| number(row, column).ok_or_else(|| format!("{name} is NULL or no integer"));
    // QueueBox's own columns: what is beyond them can never be compared with, so it cannot be settled.
    let small = |column, name| i32::try_from(needed(column, name)?).map_err(|_| format!("{name} is beyond 32 bits"));
    let scheduled_at = time(row, 8, "scheduled_at")?;
    let mut flaw = Flaw::default();
    if is_blob(row, 3) {
        flaw.note("key", "is a blob, not a text");
    }
    let found = FoundRow {
        position: Position { sequence: needed(1, "sequence")?, id: id(row)? },
        version: RowVersion { attempt: small(6, "attempt")?, scheduled_at, claimed: false },
        lane: LANE,
        topic: flaw.required("topic", bytes(row, 2)),
        key: if is_blob(row, 3) { None } else { flaw.key(bytes(row, 3)) },
        destination: flaw.text("destination", bytes(row, 4)),
        parent_id: hyphenated(bytes(row, 5)),
        crashes: small(7, "crashes")?,
        is_scheduled: number(row, 10).ok_or("created_at is NULL")? != 0,
        due_in_us: scheduled_at - now_us,
        is_large: false,
    };
    Ok((found, flaw))
}

fn whole_row(row: &SqliteRow, now_us: i64) -> Result<OutboxRow, String> {
    let (found, mut flaw) = found_row(row, now_us)?;
    let max_attempts = number(row, 13).map(clamped);
    if max_attempts.is_none() && bytes(row, 13).is_some() {
        flaw.note("column max_attempts", "is not an integer");
    }
    let content = Content::read(&mut RowReader::at(row, 15), flaw).map_err(|fault| fault.detail)?;
    let header_columns = if row.len() > SIZE + 2 { bytes(row, SIZE + 2) } else { None };
    let body = bytes(row, SIZE + 1).map(|bytes| Payload::Loaded(bytes.to_vec().into()));
    let payload = number(row, SIZE).map(|size| body.unwrap_or(Payload::TooLarge(size.unsigned_abs())));
    Ok(content.into_row(found, max_attempts, time(row, 14, "created_at")?, payload, header_columns))
}

fn clamp(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// A JSON array of ids, for `json_each`.
pub(crate) fn id_list(ids: impl Iterator<Item = Uuid>) -> String {
    let mut list = String::from("[");
    for id in ids {
        if list.len() > 1 {
            list.push(',');
        }
        list.push('"');
        list.push_str(id.hyphenated().encode_lower(&mut Uuid::encode_buffer()));
        list.push('"');
    }
    list.push(']');
    list
}
