//! Keeps what was read ahead from going out after its row has changed.
//!
//! > No message starts if its read ended more than [`FRESH_FOR`] ago.
//!
//! A stale batch is read again when its turn comes, and keeps that turn meanwhile. Otherwise new messages would overtake it
//! for ever. Only as many batches and rows are read again as the destination has lately used, so a slow destination causes
//! small reads. A fast one has no stale batches.

use queuebox_core::ports::outbox::FRESH_FOR;
use tokio::time::Instant;

use super::{
    Queues,
    batch::{Batch, BatchStage},
};
use crate::outbox::scheduler::{
    flow::{Flow, LineId},
    message::QueueId,
};

impl Batch {
    pub fn is_fresh(&self, now: Instant) -> bool {
        now <= self.read_at + FRESH_FOR
    }

    /// A batch is also read again after `batch.maxWait`, for the rows that its key has got meanwhile.
    fn is_stale_in(&self, to: usize, line: LineId, now: Instant) -> bool {
        let has_waited = self.waiting.front().and_then(|next| next.waits_until).is_some_and(|at| at <= now);
        (has_waited || !self.is_fresh(now)) && self.is_ready_in(to, line)
    }
}

impl Queues {
    /// Refreshes the batch whose turn it is, and the next ones, if it is stale. Returns whether its line must wait for that read.
    pub(super) fn awaits_refresh(
        &mut self,
        flows: &mut [Flow],
        queue: &QueueId,
        to: usize,
        line: LineId,
        now: Instant,
    ) -> bool {
        let Some(batch) = self.batches.get(queue) else { return false };
        if !batch.is_stale_in(to, line, now) {
            return batch.keeps_turn && batch.destination == to && batch.line == Some(line);
        }
        let count = self.loads[to].expected_starts().max(flows[to].ceiling()) / flows[to].lines_in_memory().max(1);
        let per_request = flows[to].config().batch.as_ref().map_or(1, |batch| batch.settings.max_messages);
        let (ready, count) = (flows[to].ready(line), count.max(per_request - 1));
        let next: Vec<QueueId> = ready.to_claim.iter().chain(&ready.to_publish).take(count).cloned().collect();
        for queue in [queue].into_iter().chain(&next) {
            let Some(batch) = self.batches.get_mut(queue).filter(|it| it.is_stale_in(to, line, now)) else { continue };
            batch.rows_wanted = (batch.rows_read - batch.waiting.len() + per_request) * 2;
            self.read_again(flows, queue);
            if let Some(batch) = self.batches.get_mut(queue) {
                // A batch that first waits for a write has just had its turn, and that write may take long.
                batch.keeps_turn = batch.stage == BatchStage::Wanted;
            }
        }
        self.batches.get(queue).is_some_and(|batch| batch.keeps_turn)
    }
}
