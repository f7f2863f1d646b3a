//! The outbox behind its port: the hot path ([`poll`]), claims and recovery, routing in the database, gauges.
//!
//! Where the store must know which rows a transaction changes, it locks and reads them first, by an update that changes nothing.

mod broken;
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

use crate::{SqlServerStore, values::Args};

/// As on PostgreSQL: two statements at a time use the second core, and the flush of one does not keep the other waiting.
const PARALLEL_SETTLES: usize = 128;

/// Counts stop at the bound. The oldest row is looked for among the rows with the lowest sequences, where it stands unless a
/// transaction stayed open for longer than it took to insert `bound` rows behind it.
const BACKLOG: &str = "
SELECT COUNT(*), SYSUTCDATETIME(), MIN(p.created_at), MIN(p.scheduled_at),
       (SELECT COUNT(*) FROM (SELECT TOP (?1) o.{o.id} FROM {outbox} o {read idx_outbox_state_updated} WHERE o.{o.state} = N'dead') d)
  FROM (SELECT TOP (?1) u.created_at, u.scheduled_at
          FROM (SELECT o.{o.created_at} AS created_at, {due_at o} AS scheduled_at
                  FROM {outbox} o {read idx_outbox_processing} WHERE o.{o.state} = N'processing'
                 UNION ALL
                SELECT w.created_at, w.scheduled_at
                  FROM (SELECT TOP (?1) o.{o.created_at} AS created_at, {due_at o} AS scheduled_at
                          FROM {outbox} o {read idx_outbox_pending}
                         WHERE o.{o.state} = N'pending' ORDER BY o.{o.sequence}) w) u) p";

impl queuebox_sql::adaptations::PollOnce for SqlServerStore {
    async fn poll_as_given(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        Ok(self.poll_once(fence, settles, read).await?)
    }
}

#[async_trait]
impl Outbox for SqlServerStore {
    async fn poll(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        queuebox_sql::adaptations::poll(self, fence, settles, read).await
    }

    fn parallel_settles(&self) -> Option<usize> {
        Some(PARALLEL_SETTLES)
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
        let mut cells = self.db.row(&self.sql(BACKLOG), Args::new().number(bound)).await?;
        Ok(queuebox_sql::backlog::of_outbox(&mut cells)?)
    }

    async fn ages(&self, ids: &[Uuid]) -> Result<Vec<(Uuid, i64)>, Fault> {
        queuebox_sql::expiry::ages(self, ids).await
    }

    async fn now_us(&self) -> Result<i64, Fault> {
        queuebox_sql::portable::now_us(self).await
    }
}
