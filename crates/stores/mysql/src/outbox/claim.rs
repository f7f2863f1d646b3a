//! Rows that were written `processing` before they are published, and what becomes of them when their worker is gone (contract 5.4).

use queuebox_core::{
    LaneSet, Uuid,
    message::{Position, RowVersion},
    ports::{
        Fence,
        outbox::{DeadLetter, Recovered},
    },
};
use queuebox_sql::rows::{crashes_error, dead_letter};
use serde_json::{Value, json};

use super::settle::{ids, row_as_read};
use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::Error,
    row_reader::RowReader,
    values::json,
};

/// At most this many rows are recovered in one call.
const RECOVER_MAX: usize = 2_000;

/// Until the end of the worker's own lease, so that the next owner of the lane finds the rows' ended as well.
const CLAIM: &str = "UPDATE {worker} w STRAIGHT_JOIN {as_read}
   SET o.{o.state} = 'processing', o.{o.claim_token} = w.token, o.{o.lease_expires_at} = w.lease_expires_at,
       o.{o.claimed_at} = UTC_TIMESTAMP(6), o.{o.updated_at} = UTC_TIMESTAMP(6)
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6)
   AND o.{o.state} = 'pending' AND o.{o.attempt} = s.attempt AND {us {due_at o}} = s.scheduled_at";

/// Rows that bear our token already are ours: the reply of an earlier try may have been lost.
const CLAIMED: &str = "SELECT o.{o.id} FROM {as_read} WHERE o.{o.state} = 'processing' AND o.{o.claim_token} = ? AND o.{o.lease_expires_at} > UTC_TIMESTAMP(6)";

const EXPIRED: &str = "SELECT o.{o.sequence}, o.{o.crashes}, o.{o.parent_id}, o.{o.id}, {cut o.{o.topic}}, NULLIF({cut o.{o.key}}, ''), {cut o.{o.destination}}, o.{o.attempt}, {us o.{o.created_at}}
  FROM {outbox} o
       FORCE INDEX (idx_outbox_pending) --if indexes
 WHERE o.{o.state} = 'processing' AND (CAST(? AS UNSIGNED) >> {o.lane}) & 1 = 1
   AND (o.{o.lease_expires_at} IS NULL OR o.{o.lease_expires_at} <= UTC_TIMESTAMP(6))
 ORDER BY o.{o.sequence}, o.{o.id} LIMIT ? FOR UPDATE SKIP LOCKED";

/// Rows by position; the third element of the array is the new state.
const RECOVER: &str = "
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     state VARCHAR(10) CHARACTER SET ascii PATH '$[2]')) s
  {by_position}
   SET o.{o.state} = s.state, o.{o.last_error} = CASE s.state WHEN 'dead' THEN ? ELSE o.{o.last_error} END,
       o.{o.first_due_at} = {first_due}, --if o.first_due_at
       o.{o.crashes} = o.{o.crashes} + 1, o.{o.scheduled_at} = UTC_TIMESTAMP(6), o.{o.updated_at} = UTC_TIMESTAMP(6),
       o.{o.claimed_at} = NULL, o.{o.claim_token} = NULL, o.{o.lease_expires_at} = NULL";

const WAITING: &str = "
SELECT COUNT(*), BIT_OR(CAST(1 AS UNSIGNED) << {o.lane})
  FROM {outbox} o
       FORCE INDEX (idx_outbox_pending) --if indexes
 WHERE o.{o.state} = 'processing' AND (CAST(? AS UNSIGNED) >> {o.lane}) & 1 = 1
   AND (NOT o.{o.claim_token} <=> ? OR o.{o.lease_expires_at} <= UTC_TIMESTAMP(6))";

/// A row whose lease has ended.
struct Expired {
    sequence: i64,
    crashes: i32,
    parent_id: Option<Uuid>,
    row: DeadLetter,
}

impl Expired {
    fn of(row: &sqlx::mysql::MySqlRow, error: &str) -> Result<Self, Error> {
        let mut cells = RowReader::of(row);
        Ok(Self {
            sequence: cells.next()?,
            crashes: cells.next()?,
            parent_id: cells.optional_uuid()?,
            row: dead_letter(cells.uuid()?, &mut cells, error)?,
        })
    }
}

impl MysqlStore {
    pub(super) async fn claim_rows(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Error> {
        let mut rows = rows.to_vec();
        rows.sort_by_key(|(position, _)| *position);
        let list: Vec<Value> = rows.iter().map(|(position, version)| row_as_read(*position, *version)).collect();
        let list = json(&list)?;
        let args = Args::new().bind(list.as_str()).bind(fence.worker.as_str()).uuid(fence.token);
        let claimed = self.db.write(&self.sql(CLAIM), args).await?.rows_affected();
        if claimed == rows.len() as u64 && claimed > 0 {
            return Ok(rows.iter().map(|(position, _)| position.id).collect());
        }
        self.check_fence(fence).await?;
        let ours = self.db.rows(&self.sql(CLAIMED), Args::new().bind(list).uuid(fence.token)).await?;
        Ok(ids(&ours)?.into_iter().collect())
    }

    pub(super) async fn recover_rows(
        &self,
        fence: &Fence,
        lanes: LaneSet,
        max_crashes: i32,
    ) -> Result<Recovered, Error> {
        transaction!(self.db, |tx| self.recover_within(tx, fence, lanes, max_crashes))
    }

    async fn recover_within(
        &self,
        tx: &mut Conn,
        fence: &Fence,
        lanes: LaneSet,
        max_crashes: i32,
    ) -> Result<Recovered, Error> {
        let error = crashes_error(max_crashes);
        let args = Args::new().bind(lanes.bits()).bind(RECOVER_MAX as u64);
        let expired = tx.rows(&self.sql(EXPIRED), args).await?;
        let expired = expired.iter().map(|row| Expired::of(row, &error)).collect::<Result<Vec<_>, _>>()?;
        let ends = |row: &Expired| row.crashes.saturating_add(1) >= max_crashes;
        if !expired.is_empty() {
            let state = |row: &Expired| if ends(row) { "dead" } else { "pending" };
            let rows: Vec<Value> = expired.iter().map(|row| json!([row.sequence, row.row.id, state(row)])).collect();
            tx.write(&self.sql(RECOVER), Args::new().bind(json(&rows)?).bind(error.as_str())).await?;
            self.end_parents(tx, expired.iter().filter(|row| ends(row)).filter_map(|row| row.parent_id)).await?;
        }
        let waiting = tx.rows(&self.sql(WAITING), Args::new().bind(lanes.bits()).uuid(fence.token)).await?;
        let mut cells = RowReader::of(waiting.first().ok_or(Error::Fenced)?);
        let (unexpired, waiting): (u64, u64) = (cells.next()?, cells.next()?);
        self.lock_fence(tx, fence).await?;
        let (dead, pending): (Vec<_>, Vec<_>) = expired.into_iter().partition(ends);
        Ok(Recovered {
            pending: pending.len() as u64,
            dead: dead.into_iter().map(|dead| dead.row).collect(),
            unexpired,
            waiting: LaneSet::from_bits(waiting),
        })
    }
}
