//! The lanes of this worker: which are active, which go to another worker, which recover from a crash.

use queuebox_core::{Lane, LaneSet};

pub struct Lanes {
    count: u8,
    active: LaneSet,
    draining: LaneSet,
    in_recovery: LaneSet,
    /// Their last owner crashed, and the router may not have seen all rows that it could have sent.
    inherited: LaneSet,
    /// Their last owner had the same routes, so it has sent no row that needs copies.
    with_same_routes: LaneSet,
    /// The same for lanes that are taken, and not gained yet.
    expected_with_same_routes: LaneSet,
    /// Outcomes to write until each lane has recovered.
    recovery_left: [u32; 64],
}

impl Lanes {
    pub(super) fn new(count: u8) -> Self {
        let none = LaneSet::EMPTY;
        Self {
            count: count.max(1),
            active: none,
            draining: none,
            in_recovery: none,
            inherited: none,
            with_same_routes: none,
            expected_with_same_routes: none,
            recovery_left: [0; 64],
        }
    }

    /// The number of lanes of all workers.
    pub(super) fn count(&self) -> u8 {
        self.count
    }

    pub fn active(&self) -> LaneSet {
        self.active
    }

    /// The lanes that go to another worker. None of their messages starts any more.
    pub fn draining(&self) -> LaneSet {
        self.draining
    }

    /// The lanes whose messages are claimed before they are published. A drained lane stays in here for its next owner.
    pub fn in_recovery(&self) -> LaneSet {
        self.in_recovery
    }

    /// The lanes of which a crashed worker with other routes may have sent rows without recording it. A backup looks like
    /// a crash too, and must not change the ids of copies.
    pub(super) fn after_crash(&self) -> LaneSet {
        self.in_recovery.union(self.inherited).minus(self.with_same_routes)
    }

    pub(super) fn expect(&mut self, lanes: LaneSet, from_same_routes: LaneSet) {
        let others = self.expected_with_same_routes.minus(lanes);
        self.expected_with_same_routes = others.union(from_same_routes.intersect(lanes));
    }

    /// Each lane that is `in_recovery` stays so for this number of `outcomes`.
    pub(super) fn gain(&mut self, lanes: LaneSet, in_recovery: LaneSet, checked: LaneSet, outcomes: u32) {
        let same = checked.union(self.expected_with_same_routes).intersect(lanes);
        self.with_same_routes = self.with_same_routes.minus(lanes).union(same);
        self.expected_with_same_routes = self.expected_with_same_routes.minus(lanes);
        in_recovery.iter().for_each(|lane| self.recovery_left[usize::from(lane)] = outcomes);
        self.in_recovery = self.in_recovery.union(in_recovery);
        self.inherited = self.inherited.union(in_recovery);
        self.draining = self.draining.minus(lanes);
        self.active = self.active.union(lanes);
    }

    pub(super) fn drain(&mut self, lanes: LaneSet) {
        self.draining = self.draining.union(lanes.intersect(self.active));
        self.active = self.active.minus(lanes);
    }

    /// Gives up the draining lanes that have nothing in memory, and returns them.
    pub(super) fn take_drained(&mut self, in_memory: LaneSet) -> LaneSet {
        let drained = self.draining.minus(in_memory);
        self.draining = self.draining.minus(drained);
        drained
    }

    pub(super) fn count_outcome(&mut self, lane: Lane) {
        let left = &mut self.recovery_left[usize::from(lane)];
        *left = left.saturating_sub(1);
        if *left == 0 {
            self.in_recovery.remove(lane);
        }
    }

    pub(super) fn router_has_seen_all(&mut self) {
        self.inherited = LaneSet::EMPTY;
    }

    /// Ends the recovery of the active lanes that have nothing in memory.
    pub(super) fn end_idle_recoveries(&mut self, in_memory: LaneSet) {
        self.in_recovery = self.in_recovery.minus(self.active.minus(in_memory));
    }
}
