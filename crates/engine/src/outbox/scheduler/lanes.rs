//! The lanes of this worker: which are active, which go to another worker, which recover from a crash.

use queuebox_core::{Lane, LaneSet};
use tokio::time::Instant;

use super::{Scheduler, due::DueRows, rerouting::Checked, scans::Scans};

pub struct Lanes {
    pub count: u8,
    pub active: LaneSet,
    /// Nothing of these starts any more.
    pub draining: LaneSet,
    /// Their messages are claimed before they are published. A drained lane stays in here for its next owner.
    pub in_recovery: LaneSet,
    /// Their last owner crashed, and the router may not have seen all rows that it could have sent.
    pub inherited: LaneSet,
    pub(super) checked: Checked,
    /// Outcomes to write until each lane has recovered.
    recovery_left: [u32; 64],
}

impl Lanes {
    pub fn new(count: u8) -> Self {
        let none = LaneSet::EMPTY;
        Self {
            count: count.max(1),
            active: none,
            draining: none,
            in_recovery: none,
            inherited: none,
            checked: Checked::ALL,
            recovery_left: [0; 64],
        }
    }

    pub(super) fn count_outcome(&mut self, lane: Lane) {
        let left = &mut self.recovery_left[usize::from(lane)];
        *left = left.saturating_sub(1);
        if *left == 0 {
            self.in_recovery.remove(lane);
        }
    }
}

impl Scheduler {
    /// Lanes that are ours from now on. `in_recovery`: their last owner crashed, and what it was doing is unknown.
    pub fn own(&mut self, lanes: LaneSet, in_recovery: LaneSet, now: Instant) {
        if self.lanes.active.is_empty() {
            self.scans = Scans::new(self.router() + 1, now);
        } else {
            self.scans.gain(lanes);
        }
        if self.routes.fans_out {
            self.lanes.checked.forget(lanes);
        }
        self.due = DueRows::new(now);
        self.floors.clear();
        let in_flight = self.config.outbox.max_in_flight.max(self.config.outbox.bounds.crashed_in_flight);
        for lane in in_recovery.iter() {
            // More than its last owner can have had in flight.
            self.lanes.recovery_left[usize::from(lane)] = in_flight.saturating_mul(2);
            self.lanes.in_recovery.insert(lane);
        }
        self.lanes.inherited = self.lanes.inherited.union(in_recovery);
        self.lanes.draining = self.lanes.draining.minus(lanes);
        self.set_active(self.lanes.active.union(lanes), now);
    }

    /// The database responds again. It may now be a replica that lacks the last changes, so all rows are looked for.
    pub fn reconnected(&mut self, now: Instant) {
        self.scans.distrust_front(self.lanes.active);
        self.due = DueRows::new(now);
        self.floors.clear();
    }

    /// Nothing of these lanes starts any more. They can be given away once they are [drained](Self::take_drained).
    pub fn drain(&mut self, lanes: LaneSet, now: Instant) {
        self.lanes.draining = self.lanes.draining.union(lanes.intersect(self.lanes.active));
        self.set_active(self.lanes.active.minus(lanes), now);
        self.scans.lose(lanes);
        self.abandon_undecided_of(lanes, now);
        self.read_again_where(|batch| lanes.contains(batch.lane));
    }

    /// Draining lanes of which nothing is in memory any more. They are not ours when this returns.
    pub fn take_drained(&mut self) -> LaneSet {
        let draining = self.lanes.draining;
        if !draining.is_empty() {
            self.abandon_refused();
            self.lanes.draining = draining.intersect(self.lanes_in_memory());
        }
        draining.minus(self.lanes.draining)
    }

    fn lanes_in_memory(&self) -> LaneSet {
        self.batches.values().map(|batch| batch.lane).collect()
    }

    /// Workers share the rate of a destination as they share the lanes.
    fn set_active(&mut self, lanes: LaneSet, now: Instant) {
        self.lanes.active = lanes;
        for rate in self.destinations.iter_mut().filter_map(|destination| destination.flow.rate.as_mut()) {
            rate.set_share(f64::from(lanes.len().max(1)) / f64::from(self.lanes.count), now.into());
        }
    }

    /// A lane of which nothing can start has recovered as well.
    pub(super) fn end_idle_recoveries(&mut self, now: Instant) {
        let only_router = (0..=self.router()).map(|index| index == self.router());
        if self.scans.have_seen_all() && !self.scans.has_skipped_rows(only_router) {
            self.lanes.inherited = LaneSet::EMPTY;
        }
        let open = self.destinations.iter().map(|destination| destination.flow.is_open(now));
        if !self.lanes.in_recovery.is_empty()
            && self.just_routed.is_empty()
            && self.scans.have_seen_all()
            && !self.scans.has_skipped_rows(open)
            && !self.has_share_behind(now)
        {
            self.lanes.in_recovery = self.lanes.in_recovery.minus(self.lanes.active.minus(self.lanes_in_memory()));
        }
    }
}
