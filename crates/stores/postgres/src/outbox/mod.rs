//! The outbox behind its port: the hot path ([`poll`]), claims and recovery, routing in the database, gauges.

mod broken;
mod claim;
mod moves;
pub(crate) mod poll;
pub(crate) mod read;
mod route;
pub(crate) mod settle;
mod writers;

use async_trait::async_trait;
use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::{Position, RowVersion},
    ports::{
        Fence, Outbox,
        outbox::{Move, OutboxBacklog, Polled, Read, Recovered, Routing, Settle, Writers},
        schema::Schema,
    },
};
use sqlx::postgres::PgRow;

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

/// A statement of its own costs as much as settling some twenty rows; two at a time use the second core, and the flush of one does
/// not keep the other waiting (measured, see design/performance.md).
const PARALLEL_SETTLES: usize = 256;

/// Counts stop at the bound. The oldest row is looked for among the rows with the lowest sequences, where it stands unless a
/// transaction stayed open for longer than it took to insert `bound` rows behind it.
///
/// Ages end at the start of the statement: during a slow count, the rows that it sees may have left.
const BACKLOG: &str = "
SELECT count(*), statement_timestamp(), min(created_at), min(scheduled_at),
       (SELECT count(*) FROM (SELECT FROM {outbox} o WHERE o.{o.state} = 'dead' LIMIT $1) dead)
  FROM (SELECT o.{o.created_at} AS created_at, {due_at o} AS scheduled_at
          FROM {outbox} o WHERE o.{o.state} = 'processing'
         UNION ALL
       (SELECT o.{o.created_at}, {due_at o} FROM {outbox} o WHERE o.{o.state} = 'pending' ORDER BY o.{o.sequence} LIMIT $1)
         LIMIT $1) pending";

/// The ids in the first column; the first row is the fence's and says that it holds.
pub(crate) fn fenced_ids(rows: &[PgRow]) -> Result<Vec<Uuid>, Error> {
    if rows.is_empty() {
        return Err(Error::Fenced);
    }
    let mut ids = Vec::with_capacity(rows.len());
    for row in rows {
        ids.extend(RowReader::of(row).next::<Option<Uuid>>()?);
    }
    Ok(ids)
}

impl queuebox_sql::adaptations::PollOnce for PostgresStore {
    async fn poll_as_given(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        match self.poll_once(fence, settles, read).await {
            // This right can be revoked at any time. A check then chooses statements that do without it.
            Err(error) if error.code().as_deref() == Some("42501") && error.to_string().contains("set_config") => {
                self.check().await?;
                Ok(Box::pin(self.poll_once(fence, settles, read)).await?)
            }
            polled => Ok(polled?),
        }
    }
}

#[async_trait]
impl Outbox for PostgresStore {
    async fn poll(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault> {
        queuebox_sql::adaptations::poll(self, fence, settles, read).await
    }

    fn parallel_settles(&self) -> Option<usize> {
        Some(PARALLEL_SETTLES)
    }

    fn settles_children_in_parallel(&self) -> bool {
        !self.config.on_sent_delete
    }

    fn polls_in_one_statement(&self) -> bool {
        true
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
        let bound = i64::try_from(bound).unwrap_or(i64::MAX);
        let rows = self.db.rows(&self.sql(BACKLOG), Args::new().bind(bound)).await?;
        let Some(row) = rows.first() else { return Ok(OutboxBacklog::default()) };
        Ok(queuebox_sql::backlog::of_outbox(&mut RowReader::of(row))?)
    }

    async fn writers(&self, after: i64) -> Result<Option<Writers>, Fault> {
        Ok(self.open_writers(after).await?)
    }

    async fn ages(&self, ids: &[Uuid]) -> Result<Vec<(Uuid, i64)>, Fault> {
        queuebox_sql::expiry::ages(self, ids).await
    }

    async fn now_us(&self) -> Result<i64, Fault> {
        queuebox_sql::portable::now_us(self).await
    }

    async fn woken(&self) {
        self.wake.woken().await;
    }

    fn is_listening(&self) -> bool {
        self.wake.state() == crate::wake::WakeState::Listening
    }
}
