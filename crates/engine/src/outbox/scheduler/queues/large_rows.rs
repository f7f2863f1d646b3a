//! Keeps the large copies for customers' endpoints from taking all bytes of their destination.
//!
//! Each endpoint may send one row of any size, so the subscribers of one large message could fill the memory for as long as
//! they take to respond. Large rows therefore leave the last eighth to the others. One of them may always be in memory.

use super::{Queues, ready::ReadyQueue};
use crate::outbox::scheduler::flow::Cohort;

impl Queues {
    /// Whether a row of this size must stay in the table for now.
    pub(super) fn large_row_must_wait(&self, to: usize, row_bytes: u64) -> bool {
        self.is_behind_large_rows(to, row_bytes, |ready| ready.bytes)
    }

    /// Whether the rows of a cohort cannot be read before a request has ended, so that it should not keep a permit.
    pub(super) fn waits_for_large_requests(&self, to: usize, id: Cohort) -> bool {
        self.is_behind_large_rows(to, self.outlets[to].ready[id].row_bytes, |ready| ready.sending.bytes)
    }

    /// `held` gives the bytes of a cohort that count.
    fn is_behind_large_rows(&self, to: usize, row_bytes: u64, held: fn(&ReadyQueue) -> u64) -> bool {
        let outlet = &self.outlets[to];
        if outlet.config.endpoints.is_none() {
            return false;
        }
        let budget = self.budget(to).bytes;
        // Smaller rows fill at most half of the bytes, even with all permits.
        let is_large = |bytes: u64| bytes.saturating_mul(outlet.flow.ceiling() as u64) > budget / 2;
        let mut cohorts = outlet.ready.groups.iter().flat_map(|group| &group.cohorts);
        is_large(row_bytes)
            && self.loads.destinations[to].bytes + row_bytes > budget / 8 * 7
            && cohorts.any(|ready| held(ready) > 0 && is_large(ready.row_bytes))
    }
}
