//! Makes dead letters of [expired](crate::outbox::expiry) messages, but never of one that is being sent.

use queuebox_core::ports::outbox::{FoundRow, Outcome};
use tokio::time::Instant;

use super::{Effect, Queues};
use crate::outbox::scheduler::message::{Holder, QueueId, Stage};

fn ended(error: String) -> Stage {
    Stage::Settle(Outcome::Dead { error, counted: false })
}

impl Queues {
    /// Ends the next message of a buffer. An expiry takes nothing of the limits of its destination.
    pub(super) fn expire_next(&mut self, to: usize, queue: &QueueId) {
        let Some(id) = self.start_without_request(queue, ended(crate::outbox::expiry::error())) else { return };
        self.effects.push_back(Effect::Settle(id));
        // On trial the dead letter will be withheld, so later messages must not overtake it either.
        if self.is_on_trial || self.outlets[to].config.settings.holding.holds_any() {
            self.read_again(queue);
        } else {
            self.unblock(queue, id);
        }
    }

    /// Ends a row that was found in the table. Returns false if too many writes wait already.
    pub fn expire(&mut self, row: &FoundRow, error: &str, now: Instant) -> bool {
        let id = row.position.id;
        // The other half of the router's capacity stays free for new messages.
        if !self.router_wants_scan(false) {
            return false;
        }
        let Some((_, queue)) = self.queue_of(row) else { return true };
        if !self.lanes.contains(row.lane) || self.started.contains_key(&id) {
            return true;
        }
        if self.buffers.get(&queue).is_some_and(|buffer| buffer.holder() != Holder::Router) {
            match queue {
                QueueId::Single(_) => self.remove_buffer(&queue),
                QueueId::Key(_) => self.drop_expired_row(&queue, row.position, now),
            }
        }
        if self.router_may_take(row) {
            self.start_in_router(row.clone(), ended(error.to_owned()), now);
            self.effects.push_back(Effect::Settle(id));
        }
        true
    }

    /// Rechecks the key of a row that [`expire`](Self::expire) has ended. Scans may have passed the rows that waited for it.
    pub fn recheck_after_expiry(&mut self, row: &FoundRow) {
        let Some((_, queue)) = self.queue_of(row) else { return };
        if self.blocked.waits_for(&queue, row.position)
            && self.lanes.contains(row.lane)
            && !self.buffers.contains_key(&queue)
        {
            self.want(queue, Holder::Recheck, None, row.position, row.lane);
        }
    }
}
