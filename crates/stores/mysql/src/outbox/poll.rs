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

/// For all lanes: the last row that the scan could find, whether the due scan could find one, when the next row comes due,
/// and the time.
const OUTLOOK: &str = "
SELECT (SELECT o.{o.sequence} FROM {outbox} o
               FORCE INDEX (idx_outbox_pending) --if indexes
         WHERE o.{o.state} = 'pending' AND o.{o.sequence} >= ? AND (o.{o.sequence} > ? OR o.{o.id} > ?)
         ORDER BY o.{o.sequence} DESC LIMIT 1),
       EXISTS (SELECT 1 FROM {outbox} o
                      FORCE INDEX (idx_outbox_later) --if indexes
                WHERE o.later_at <= UTC_TIMESTAMP(6) AND o.later_at >= {time ?}),
       ({next_due}), {us UTC_TIMESTAMP(6)}, {fence}";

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
            if !self.check_fence_and_rows(fence, read, &mut polled).await? {
                return Ok(polled);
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

    /// Checks the fence, and notes how far the scans will get. Returns whether there may be rows to read. If not, this one
    /// statement has given the whole result.
    async fn check_fence_and_rows(
        &self,
        fence: &Fence,
        read: Option<&Read>,
        polled: &mut Polled,
    ) -> Result<bool, Error> {
        let Some(Read { scan: Some(scan), due, queues, rows, .. }) = read else {
            return self.check_fence(fence).await.map(|()| true);
        };
        let args = Args::new().bind(scan.after.sequence).bind(scan.after.sequence).uuid(scan.after.id);
        let due_from = due.map(|due| due.after.map_or(0, |after| after.scheduled_at));
        let row = self.fenced_row(fence, OUTLOOK, args.bind(due_from)).await?;
        let mut cells = RowReader::of(&row);
        polled.last_pending = cells.next()?;
        let has_due_rows = cells.next::<i64>()? != 0;
        if let Some(due) = due {
            polled.next_due_in_us = cells.next()?;
            polled.due_until = due.passed_until(0, cells.next()?);
        }
        polled.scan_ended = polled.last_pending.is_none();
        Ok(!polled.scan_ended || has_due_rows || !queues.is_empty() || !rows.is_empty())
    }
}
