//! The hot path: settle and read in one statement, one round trip, one commit (`Outbox::poll`).
//!
//! The statement is put together from parts, and a part that is not asked for is not in it: some dozens of variants, each
//! prepared once per connection. Parameters have fixed numbers over all variants.
//!
//! ```text
//! fence ──► sent, failed                  (`settle.rs`)
//!       └─► queues, rows, bounded by bytes   (`read.rs`)
//!       └─► scan, due
//! ```
//!
//! All parts see one snapshot, from before the writes of the statement itself.

use std::sync::Arc;

use bytes::Bytes;
use queuebox_core::{
    Uuid,
    message::{OutboxRow, Payload},
    ports::{
        Fence,
        outbox::{FoundRow, Polled, Read, Settle},
    },
};
use queuebox_sql::{
    Condition,
    columns::ATTRIBUTES,
    rows::Content,
    template::fill,
    unreadable::{Broken, Flaw, FoundCells},
};
use sqlx::postgres::PgRow;

use super::{
    read::{self, Parts},
    settle::{FAILED, PARENTS, SENT, Settles},
};
use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader, values::Ticks};

/// The worker's own row. With writes it is locked, so that a takeover, which locks it FOR UPDATE, comes before or after this
/// statement, never in the middle; KEY SHARE does not stand in the way of the renewal. A poll that only reads takes no lock: the
/// lock would end with the statement anyway, and writing it would cost the flush of a commit.
pub(crate) const FENCE: &str = "
WITH fence AS MATERIALIZED (
    SELECT w.lease_expires_at AS lease
      FROM {worker} w
     WHERE w.worker = $1 AND w.token = $2 AND w.lease_expires_at > clock_timestamp()
       FOR KEY SHARE OF w --if locks
), clock AS MATERIALIZED (SELECT clock_timestamp() AS now)";

/// The head row: what was lost, what time it is, whether the server is read-only, where the pending rows end, and when
/// the next one comes due. It is missing when the fence does not hold. Columns are those of the rows behind it.
const HEAD: &str = "
SELECT 0 AS part, 0::bigint AS ord, NULL::uuid AS id, {last_pending} AS sequence, NULL::integer AS lane, NULL::text AS topic,
       NULL::text AS key, NULL::text AS destination, NULL::uuid AS parent_id,
       (current_setting('transaction_read_only') = 'on')::integer AS attempt, NULL::integer AS crashes,
       {next_due} AS scheduled_at, NULL::boolean AS is_scheduled, NULL::integer AS max_attempts, clock.now AS created_at, {attributes NULL::text AS *},
       NULL::text AS headers, NULL::text AS trace_parent, NULL::text AS format, NULL::bytea AS body, NULL::integer AS size, {lost} AS lost
       , NULL::text AS header_columns --if header_columns
  FROM fence, clock";

/// Sends texts as bytes, which the server does not check.
const AS_BYTES: &str = "
SELECT part, ord, id, sequence, lane, convert_to(topic, {encoding}), convert_to(key, {encoding}), convert_to(destination, {encoding}),
       parent_id, attempt, crashes, scheduled_at, is_scheduled, max_attempts, created_at, {attributes convert_to(*, {encoding})},
       convert_to(headers, {encoding}), convert_to(trace_parent, {encoding}), convert_to(format, {encoding}), body, size, lost
       , convert_to(header_columns, {encoding}) --if header_columns
  FROM (";

/// The ids are only compared if their numbers differ.
const LOST: &str = "CASE WHEN (SELECT count(*) FROM {part}) < cardinality({ids})
            THEN ARRAY(SELECT unnest({ids}) EXCEPT ALL SELECT id FROM {part}) END";

/// Which parts a statement has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Shape {
    sent: bool,
    failed: bool,
    read: Parts,
}

impl Shape {
    fn of(settles: &Settles<'_>, read: &Read) -> Self {
        Self { sent: !settles.sent.is_empty(), failed: !settles.failed.is_empty(), read: Parts::of(read) }
    }

    fn bits(self) -> u32 {
        let Parts { queues, endpoints, rows, scan, fronts, skips_lanes, due } = self.read;
        [self.sent, self.failed, queues, endpoints, rows, scan, fronts, skips_lanes, due]
            .iter()
            .fold(1, |bits, part| bits << 1 | u32::from(*part))
    }

    fn conditions(self, deletes: bool) -> Vec<Condition> {
        let conditions = [
            (self.sent, Condition::Sent),
            (self.failed, Condition::Failed),
            (self.sent || self.failed, Condition::Locks),
            (deletes, Condition::Delete),
        ];
        conditions.into_iter().filter_map(|(on, word)| on.then_some(word)).collect()
    }

    fn template(self, deletes: bool, as_bytes: bool) -> String {
        let writes = [(self.sent, "sent", SENT, "$4::uuid[]"), (self.failed, "failed", FAILED, "$8::uuid[]")];
        let writes: Vec<_> = writes.into_iter().filter(|(on, ..)| *on).collect();
        let mut sql = FENCE.to_owned();
        for (_, _, definition, _) in &writes {
            sql.push_str(definition);
        }
        if deletes && !writes.is_empty() {
            let ended = |part| format!("SELECT s.id, s.parent_id FROM {part} s WHERE s.parent_id IS NOT NULL");
            let ended: Vec<String> = writes.iter().map(|(_, part, ..)| ended(part)).collect();
            sql.push_str(&fill(PARENTS, &[("ended", &ended.join(" UNION ALL "))]));
        }
        let lost: Vec<String> =
            writes.iter().map(|(_, part, _, ids)| fill(LOST, &[("ids", ids), ("part", part)])).collect();
        sql.push_str(if as_bytes { AS_BYTES } else { "" });
        let lost = if lost.is_empty() { "NULL::uuid[]".to_owned() } else { lost.join(" || ") };
        let (last_pending, next_due) = (self.read.last_pending(), self.read.next_due());
        sql.push_str(&fill(HEAD, &[("last_pending", last_pending), ("next_due", next_due), ("lost", &lost)]));
        sql.push_str(&self.read.rows());
        sql.push_str(if as_bytes { ") answer" } else { "" });
        sql
    }
}

impl PostgresStore {
    /// Settles, then reads.
    pub(super) async fn poll_once(
        &self,
        fence: &Fence,
        settles: &[Settle],
        read: Option<&Read>,
    ) -> Result<Polled, Error> {
        let nothing = Read::default();
        let read = read.unwrap_or(&nothing);
        let (sql, args) = self.poll_call(fence, settles, read);
        let rows = self.db.rows(&sql, args).await?;
        let mut broken = Vec::new();
        let answer = answer(&rows, read, &mut broken);
        if !broken.is_empty() {
            Box::pin(self.end_broken(fence, &broken)).await;
        }
        if matches!(answer, Err(Error::ReadOnly)) {
            self.db.revalidate_idle();
        }
        answer
    }

    /// The statement of a poll with its parameters.
    pub(crate) fn poll_call(&self, fence: &Fence, settles: &[Settle], read: &Read) -> (Arc<str>, Args) {
        let split = Settles::split(settles, self.config.on_sent_delete);
        let args = Args::new().bind(fence.worker.as_str()).bind(fence.token).bind(read.lanes.as_i64());
        (self.poll_sql(Shape::of(&split, read)), read::bind(split.bind(args), read))
    }

    /// The statement that [`queuebox_core::ports::Outbox::poll`] would run, for tests of its plan.
    #[doc(hidden)]
    pub fn poll_statement(&self, settles: &[Settle], read: &Read) -> Arc<str> {
        self.poll_sql(Shape::of(&Settles::split(settles, self.config.on_sent_delete), read))
    }

    fn poll_sql(&self, shape: Shape) -> Arc<str> {
        let deletes = self.config.on_sent_delete;
        self.variant("poll", shape.bits(), || {
            (shape.template(deletes, self.tables.get().layout.is_sql_ascii), shape.conditions(deletes))
        })
    }
}

/// The column of the head row that has the ids of lost settles.
const LOST_IDS: usize = 20 + ATTRIBUTES.len();
/// The column with the size of the payload. For a row that is only found, that is its size in the table.
const SIZE: usize = LOST_IDS - 1;
/// The column that only the answers for a table with header columns have.
const HEADER_COLUMNS: usize = LOST_IDS + 1;

const QUEUE: i32 = 1;
const SINGLE: i32 = 2;
const SCANNED: i32 = 3;
const DUE: i32 = 4;

fn answer(rows: &[PgRow], read: &Read, broken: &mut Vec<Broken>) -> Result<Polled, Error> {
    let (head, rows) = rows.split_first().ok_or(Error::Fenced)?;
    if RowReader::at(head, 9).next::<i32>()? != 0 {
        return Err(Error::ReadOnly);
    }
    let next_due = RowReader::at(head, 11).ticks()?;
    let now = RowReader::at(head, 14).ticks()?.ok_or(Error::Fenced)?;
    let mut polled = Polled {
        lost: RowReader::at(head, LOST_IDS).next::<Option<_>>()?.unwrap_or_default(),
        queues: vec![Vec::new(); read.queues.len()],
        last_pending: RowReader::at(head, 3).next()?,
        next_due_in_us: next_due.map(|next| next.since(now).max(0)),
        ..Polled::default()
    };
    let (mut scanned, mut due) = (0, 0);
    for row in rows {
        let mut cells = RowReader::of(row);
        let (part, ord): (i32, i64) = (cells.next()?, cells.next()?);
        scanned += usize::from(part == SCANNED);
        due += usize::from(part == DUE);
        let (mut found, flaw) = match found_cells(&mut cells, now)?.decode() {
            Ok(found) => found,
            Err(row) => {
                polled.is_cut |= part == QUEUE;
                broken.push(row);
                continue;
            }
        };
        found.is_large =
            RowReader::at(row, SIZE).next::<Option<i32>>()?.map(i64::from) > Some(FoundRow::LARGE_BYTES.cast_signed());
        match part {
            QUEUE | SINGLE => {
                let Some(row) = whole_row(found, flaw, &mut cells, now)? else {
                    polled.is_cut = true;
                    continue;
                };
                let queue = usize::try_from(ord - 1).ok().filter(|_| part == QUEUE);
                match queue.and_then(|queue| polled.queues.get_mut(queue)) {
                    Some(queue) => queue.push(row),
                    None => polled.rows.push(row),
                }
            }
            SCANNED => {
                if ord > 0 {
                    polled.fronts.extend(whole_row(found.clone(), flaw, &mut cells, now)?);
                }
                polled.scanned.push(found);
            }
            _ => polled.due.push(found),
        }
    }
    polled.scan_ended = read.scan.is_some_and(|scan| scanned < scan.limit as usize);
    polled.due_until = read.due.and_then(|scan| scan.passed_until(due, now.0));
    // All parts come in order already, but for rows that share a sequence; nothing in SQL promises it.
    for queue in &mut polled.queues {
        queue.sort_by_key(OutboxRow::position);
    }
    polled.scanned.sort_by_key(|row| row.position);
    polled.fronts.sort_by_key(OutboxRow::position);
    // A row that the scan does not show may be the front of a key.
    if polled.scanned.len() < scanned {
        polled.fronts.clear();
    }
    polled.due.sort_by_key(|row| (row.version.scheduled_at, row.position.id));
    Ok(polled)
}

fn found_cells<'r>(cells: &mut RowReader<'r>, now: Ticks) -> Result<FoundCells<'r>, Error> {
    let (id, sequence, lane): (Option<Uuid>, _, Option<i32>) = (cells.next()?, cells.next()?, cells.next()?);
    let (topic, key, destination, parent_id) = (cells.bytes()?, cells.bytes()?, cells.bytes()?, cells.next()?);
    let (attempt, crashes, scheduled_at) = (cells.next()?, cells.next()?, cells.ticks()?);
    Ok(FoundCells {
        id: id.ok_or_else(|| Broken::id(None)),
        sequence,
        lane: lane.map(i64::from),
        topic,
        key,
        destination,
        parent_id,
        attempt,
        crashes,
        scheduled_at: scheduled_at.map(|at| at.0),
        is_scheduled: cells.next()?,
        due_in_us: scheduled_at.map(|at| at.since(now)),
    })
}

/// `None`: the read had no bytes left for this row.
fn whole_row(found: FoundRow, flaw: Flaw, cells: &mut RowReader<'_>, now: Ticks) -> Result<Option<OutboxRow>, Error> {
    let (max_attempts, created_at) = (cells.next()?, cells.ticks()?.unwrap_or(now));
    let content = Content::read(cells, flaw)?;
    let body = cells.bytes()?.map(Bytes::copy_from_slice);
    let Some(size) = cells.next::<Option<i32>>()? else { return Ok(None) };
    let payload = u64::try_from(size).ok().map(|size| body.map_or(Payload::TooLarge(size), Payload::Loaded));
    Ok(Some(content.into_row(
        found,
        max_attempts,
        created_at.unix_us(),
        payload,
        cells.bytes_if_there(HEADER_COLUMNS)?,
    )))
}
