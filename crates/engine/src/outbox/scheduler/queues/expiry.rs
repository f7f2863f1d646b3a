//! Makes dead letters of [expired](crate::outbox::expiry) messages, but never of one that is being sent.

use queuebox_core::{
    ports::outbox::{FoundRow, Outcome},
    settings::OnDeadLetter,
};
use tokio::time::Instant;

use super::{Effect, Queues};
use crate::outbox::scheduler::{
    flow::Flow,
    message::{QueueId, Stage},
};

fn ended(error: String) -> Stage {
    Stage::Settle(Outcome::Dead { error, counted: false })
}

impl Queues {
    /// Ends the next message of a batch. That takes nothing of the limits of its destination.
    pub(super) fn expire_next(&mut self, flows: &mut [Flow], queue: &QueueId) {
        let Some(next) = self.batches.get_mut(queue).and_then(|batch| batch.waiting.pop_front()) else { return };
        let id = next.row.id;
        self.loads[next.destination].bytes -= next.bytes;
        self.claims.stop_waiting(id);
        self.add_message(queue.clone(), next.row.as_ref().into(), ended(crate::outbox::expiry::error()), None);
        self.started.entry(id).and_modify(|message| message.created_at_us = Some(next.row.created_at_us));
        self.effects.push_back(Effect::Settle(id));
        match flows[next.destination].config().on_dead_letter {
            // The dead letter will be withheld, so later messages must not overtake it.
            _ if self.is_on_trial => self.read_again(flows, queue),
            OnDeadLetter::HoldKey => self.read_again(flows, queue),
            OnDeadLetter::ReleaseKey => self.unblock(flows, queue, id),
        }
    }

    /// Ends a row that was found in the table. Returns false if too many writes wait already.
    pub fn expire(&mut self, flows: &mut [Flow], row: &FoundRow, error: &str, now: Instant) -> bool {
        let id = row.position.id;
        // The other half of the router's room stays free for new messages.
        if !self.router_wants_scan(false) {
            return false;
        }
        let Some((_, queue)) = self.queue_of(row) else { return true };
        if !self.lanes.contains(row.lane) || self.started.contains_key(&id) {
            return true;
        }
        if let Some(batch) = self.batches.get(&queue).filter(|batch| batch.destination != self.router()) {
            if matches!(queue, QueueId::Single(_)) {
                self.drop_waiting(&queue);
                self.remove_batch(flows, &queue);
            } else if batch.waiting.binary_search_by_key(&row.position.sequence, |next| next.row.sequence).is_ok() {
                self.read_again(flows, &queue);
            }
        }
        if self.router_may_take(row) {
            self.start_in_router(row.clone(), ended(error.to_owned()), now);
            self.effects.push_back(Effect::Settle(id));
        }
        true
    }

    /// Rechecks the key of a row that [`expire`](Self::expire) has ended. Scans may have passed the rows that waited for it.
    pub fn recheck_after_expiry(&mut self, flows: &mut [Flow], row: &FoundRow, now: Instant) {
        let Some((_, queue)) = self.queue_of(row) else { return };
        if self.blocked.waits_for(&queue, row.position)
            && self.lanes.contains(row.lane)
            && !self.batches.contains_key(&queue)
        {
            self.want(flows, queue, self.rechecks(), None, (row.position, row.lane), now);
        }
    }
}
