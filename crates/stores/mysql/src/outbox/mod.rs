//! The outbox behind its port: the hot path ([`poll`]), claims and recovery, routing in the database, gauges.
//!
//! Neither server returns the rows that an UPDATE changed. Where that must be known, the rows are locked and read first, and then
//! written by their position.

mod claim;
mod moves;
mod poll;
pub(crate) mod read;
mod route;
pub(crate) mod settle;

use async_trait::async_trait;
use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::{Position, RowVersion},
    ports::{
        Fence, Outbox,
        outbox::{Move, OutboxBacklog, Polled, Read, Recovered, Routing, Settle},
    },
};

use crate::{MysqlStore, db::Args, row_reader::RowReader};

/// As on PostgreSQL: two statements at a time use the second core, and the flush of one does not keep the other waiting.
const PARALLEL_SETTLES: usize = 128;

/// Counts stop at the bound. The oldest row is looked for among the rows with the lowest sequences, where it stands unless a
/// transaction stayed open for longer than it took to insert `bound` rows behind it.
const BACKLOG: &str = "SELECT COUNT(*), {us UTC_TIMESTAMP(6)}, {us MIN(p.created_at)}, {us MIN(p.scheduled_at)},
       (SELECT COUNT(*) FROM (SELECT 1 FROM {outbox} o WHERE o.{o.state} = 'dead' LIMIT ?) d)
  FROM (SELECT o.{o.created_at} AS created_at, {due_at o} AS scheduled_at
          FROM {outbox} o
               FORCE INDEX (idx_outbox_pending) --if indexes
         WHERE o.{o.state} = 'processing'
         UNION ALL
       (SELECT o.{o.created_at}, {due_at o}
          FROM {outbox} o
               FORCE INDEX (idx_outbox_pending) --if indexes
         WHERE o.{o.state} = 'pending' ORDER BY o.{o.sequence} LIMIT ?)
         LIMIT ?) p";

impl queuebox_sql::adaptations::PollOnce for MysqlStore {
    async fn poll_as_given(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        Ok(self.poll_once(fence, settles, read).await?)
    }
}

#[async_trait]
impl Outbox for MysqlStore {
    async fn poll(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        queuebox_sql::adaptations::poll(self, fence, settles, read).await
    }

    fn parallel_settles(&self) -> Option<usize> {
        Some(PARALLEL_SETTLES)
    }

    fn settles_children_in_parallel(&self) -> bool {
        !self.config.on_sent_delete
    }

    async fn claim(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Fault> {
        Ok(self.claim_rows(fence, rows).await?)
    }

    async fn recover(&self, fence: &Fence, lanes: LaneSet, max_crashes: i32) -> Result<Recovered, Fault> {
        Ok(self.recover_rows(fence, lanes, max_crashes).await?)
    }

    async fn route(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.route_rows(fence, rows).await?)
    }

    async fn move_copies(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.move_rows(fence, moves).await?)
    }

    async fn outbox_backlog(&self, bound: u64) -> Result<OutboxBacklog, Fault> {
        let rows = self.db.rows(&self.sql(BACKLOG), Args::new().bind(bound).bind(bound).bind(bound)).await?;
        let Some(row) = rows.first() else { return Ok(OutboxBacklog::default()) };
        Ok(queuebox_sql::backlog::of_outbox(&mut RowReader::of(row))?)
    }

    async fn ages(&self, ids: &[Uuid]) -> Result<Vec<(Uuid, i64)>, Fault> {
        queuebox_sql::expiry::ages(self, ids).await
    }

    async fn now_us(&self) -> Result<i64, Fault> {
        queuebox_sql::portable::now_us(self).await
    }
}
