//! The hot path: settle, then read (`Outbox::poll`).
//!
//! Each statement commits by itself and sees what was committed before it began. Scans run first, so that a row that they find is in its
//! queue as well.

use std::collections::HashSet;

use queuebox_core::{
    Uuid,
    ports::{
        Fence, Scope,
        outbox::{Polled, Read, Settle},
    },
};

use super::settle::writes;
use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader};

/// Whether either scan could find a row in any lane, and when the next row of our lanes comes due.
const HAS_ROWS: &str = "
SELECT EXISTS (SELECT 1 FROM {outbox} o
                      FORCE INDEX (idx_outbox_pending) --if indexes
                WHERE o.{o.state} = 'pending' AND o.{o.sequence} >= ? AND (o.{o.sequence} > ? OR o.{o.id} > ?))
    OR EXISTS (SELECT 1 FROM {outbox} o
                      FORCE INDEX (idx_outbox_later) --if indexes
                WHERE o.later_at <= UTC_TIMESTAMP(6) AND o.later_at >= {time ?}),
       ({next_due}), {fence}";

impl MysqlStore {
    /// Settles, then reads.
    pub(super) async fn poll_once(
        &self,
        fence: &Fence,
        settles: &[Settle],
        read: Option<&Read>,
    ) -> Result<Polled, Error> {
        let mut polled = Polled::default();
        let written: Vec<&Settle> = settles.iter().filter(|settle| writes(settle)).collect();
        // Rows that are pending again are not to be found by the call that wrote them.
        let mut hidden: HashSet<Uuid> =
            written.iter().filter(|settle| !settle.is_sent()).map(|settle| settle.position.id).collect();
        if written.is_empty() {
            if let Some(nothing) = self.check_fence_and_rows(fence, read).await? {
                return Ok(nothing);
            }
        } else {
            polled.lost = self.settle(fence, written).await?;
            polled.lost.iter().for_each(|id| {
                hidden.remove(id);
            });
        }
        if let Some(read) = read {
            let mut broken = Vec::new();
            self.read(fence, read, &hidden, &mut polled, &mut broken).await?;
            self.end_broken(fence, Scope::Outbox, &broken).await;
        }
        Ok(polled)
    }

    /// Checks the fence. For the poll of an idle worker that finds nothing, the same statement gives the whole result.
    async fn check_fence_and_rows(&self, fence: &Fence, read: Option<&Read>) -> Result<Option<Polled>, Error> {
        let only_scans = read.filter(|read| read.queues.is_empty() && read.rows.is_empty());
        let Some(Read { scan: Some(scan), due: Some(due), lanes, .. }) = only_scans else {
            return self.check_fence(fence).await.map(|()| None);
        };
        let args = Args::new().bind(scan.after.sequence).bind(scan.after.sequence).uuid(scan.after.id);
        let args = args.bind(due.after.map_or(0, |after| after.scheduled_at)).bind(lanes.bits());
        let row = self.fenced_row(fence, HAS_ROWS, args).await?;
        let mut cells = RowReader::of(&row);
        if cells.next::<i64>()? != 0 {
            return Ok(None);
        }
        Ok(Some(Polled { scan_ended: true, next_due_in_us: cells.next()?, ..Polled::default() }))
    }
}
