//! When the next statement can wait for some milliseconds without holding up deliveries.

use tokio::time::Instant;

use super::{Look, Scheduler};

/// So many outcomes are worth a statement, and so many ready messages last until it is done.
const MANY: usize = 128;

impl Scheduler {
    /// Nothing but a few outcomes is to be written, and no queue to be read.
    pub fn outcomes_may_wait(&self) -> bool {
        let unwritten = &self.unwritten;
        unwritten.outcomes.len() < MANY
            && unwritten.claims.is_empty()
            && unwritten.routings.is_empty()
            && self.wanted.is_empty()
            && self.just_routed.is_empty()
            && self.retries.is_empty()
            && self.lanes.draining.is_empty()
    }

    /// There is no backlog: only new messages are to be found.
    pub fn keeps_up(&self, now: Instant) -> bool {
        let open = self.destinations.iter().map(|destination| destination.flow.is_open(now));
        !self.last_read_was_cut
            && self.scans.have_seen_all()
            && !self.scans.has_skipped_rows(open.chain([true]))
            && !self.has_share_behind(now)
    }

    /// Many messages wait in memory, and no scan is due.
    pub fn has_read_ahead(&self, look: Look, now: Instant) -> bool {
        self.destinations.iter().flat_map(|destination| destination.flow.ready_batches()).sum::<usize>() >= MANY
            && (look == Look::No
                || !(0..self.destinations.len())
                    .any(|index| self.wants_scan(index, now) || self.share_to_scan(index, now).is_some()))
    }
}
