//! The subscribers of messages with many copies. All of them together are the *crowd* of their destination.
//!
//! Each endpoint takes its own turns, so a tenant with thousands of them would get thousands of turns for each one of another
//! tenant. A copy does not show its tenant before it is read, but a scan shows how many copies its message has.
//!
//! The crowd therefore leaves the reserved permits to the other groups, and has a bounded part of the buffers. Those groups
//! can take further permits as the crowd returns them, until it has only half.

use super::{Cohort, Flow, Grouping};

/// Fewer copies of a message never make a crowd, however few permits there are.
const CROWD_MIN: usize = 8;

impl Flow {
    /// Takes note that a message with this many copies has one for this cohort. Its group stays in the crowd until it is forgotten.
    pub fn note_copies(&mut self, id: Cohort, copies: usize) {
        let is_many = copies >= self.ceiling.div_ceil(2).max(CROWD_MIN);
        self.groups[id.group].is_in_crowd |= is_many && self.grouping == Grouping::Separate;
    }

    pub fn is_in_crowd(&self, id: Cohort) -> bool {
        self.groups[id.group].is_in_crowd
    }

    /// Whether a cohort may have a reserved permit, if its group has no request in flight.
    pub(super) fn may_use_reserve(&self, id: Cohort) -> bool {
        !self.is_in_crowd(id) || self.crowd_in_flight < self.ceiling.div_ceil(2)
    }
}
