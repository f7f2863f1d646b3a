//! How much each destination may hold in memory. Each has its own capacity, so a slow one takes nothing from the others.

use std::{
    ops::{Index, IndexMut},
    time::Duration,
};

use queuebox_core::{message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{Outlet, Queues, prefetch::PrefetchBudget};
use crate::outbox::{
    scheduler::{
        flow::Cohort,
        message::{Holder, QueueId},
    },
    trail::Trail,
};

/// A fast destination holds as many buffers as it ends in this time.
const READ_AHEAD: Duration = Duration::from_millis(400);
/// A destination that ends this many buffers in that time delivers rows about as quickly as it could read past them.
const FAST_BUFFERS: usize = 3_200;
/// All cohorts of a destination together may hold this many times its capacity.
const BUDGETS: usize = 4;
/// With `batch`, the budget has at most one key for this many of its bytes, because parked keys take memory too.
const BYTES_PER_KEY: u64 = 1024;

/// What the worker holds for one destination.
#[derive(Clone, Default)]
pub struct Load {
    /// Those that are still to be read included.
    pub buffers: usize,
    /// Buffers that have ended so far.
    pub ended: usize,
    /// The same, [`READ_AHEAD`] ago.
    ended_before: Option<Trail<usize>>,
    pub bytes: u64,
    /// Outcomes and routings that have changed their rows so far.
    pub written: u64,
}

impl Load {
    fn record_progress(&mut self, now: Instant) {
        self.ended_before.get_or_insert_with(|| Trail::new(self.ended, READ_AHEAD, now)).record(self.ended, now);
    }

    fn recently_ended(&self) -> usize {
        self.ended_before.as_ref().map_or(0, |before| self.ended - before.earlier())
    }
}

#[derive(Default)]
pub struct Loads {
    pub destinations: Vec<Load>,
    pub router: Load,
    pub rechecks: Load,
}

impl Loads {
    pub fn all(&self) -> impl Iterator<Item = &Load> {
        self.destinations.iter().chain([&self.router, &self.rechecks])
    }
}

impl Index<Holder> for Loads {
    type Output = Load;

    fn index(&self, holder: Holder) -> &Load {
        match holder {
            Holder::Destination(to) => &self.destinations[to],
            Holder::Router => &self.router,
            Holder::Recheck => &self.rechecks,
        }
    }
}

impl IndexMut<Holder> for Loads {
    fn index_mut(&mut self, holder: Holder) -> &mut Load {
        match holder {
            Holder::Destination(to) => &mut self.destinations[to],
            Holder::Router => &mut self.router,
            Holder::Recheck => &mut self.rechecks,
        }
    }
}

impl Queues {
    /// Lets the capacity of each destination follow its speed.
    pub fn adapt_capacity(&mut self, now: Instant) {
        self.loads.destinations.iter_mut().for_each(|load| load.record_progress(now));
    }

    /// The outbox's `maxInFlight` bounds all destinations together, but each may always use its share of it.
    pub(super) fn may_start(&self, to: usize, now: Instant) -> bool {
        let limit = self.config.outbox.max_in_flight as usize;
        let is_within_share = self.outlets[to].flow.in_flight() < (limit / self.outlets.len()).max(1);
        self.outlets[to].flow.may_start(now)
            && !self.outlets[to].lacks_memory()
            && (is_within_share || self.in_flight() < limit)
    }

    pub fn in_flight(&self) -> usize {
        self.outlets.iter().map(|outlet| outlet.flow.in_flight()).sum()
    }

    /// Twice what may be in flight and at least one read, so that a destination never waits for the database.
    /// Buffers of a single message end quickly, so a fast destination needs more of them.
    fn max_buffers(&self, to: usize) -> usize {
        let least = (self.outlets[to].flow.ceiling() * 2).max(self.config.outbox.batch_size.min(512) as usize);
        least.max(self.loads.destinations[to].recently_ended()).min(self.config.bounds.buffers)
    }

    /// Whether the destinations have just ended as many buffers as one read can fill.
    pub(super) fn ends_queues_quickly(&self) -> bool {
        self.loads.destinations.iter().map(Load::recently_ended).sum::<usize>() >= self.config.bounds.queues
    }

    /// With `batch`, the keys for twice this many requests.
    fn keys_for_requests(&self, to: usize, requests: usize) -> usize {
        let Some(batch) = self.outlets[to].batch_of(Cohort::MAIN) else { return 0 };
        let fitting = (self.max_bytes(Holder::Destination(to)) / BYTES_PER_KEY) as usize;
        (batch.max_messages * requests * 2).min(fitting).min(self.config.bounds.buffers * 8)
    }

    /// Each destination has an equal share of `maxInFlightBytes`, and the router as much for conditions. With `batch`, half
    /// of it is for the bodies of requests, which are copies of the payloads.
    fn max_bytes(&self, holder: Holder) -> u64 {
        let has_bodies = holder.destination().is_some_and(|to| self.outlets[to].config.batch.is_some());
        (self.config.bytes_per_destination() / (1 + u64::from(has_bodies))).max(1)
    }

    pub(super) fn free_bytes(&self, holder: Holder) -> u64 {
        self.max_bytes(holder).saturating_sub(self.loads[holder].bytes)
    }

    pub(super) fn budget(&self, to: usize) -> PrefetchBudget {
        let buffers = self.max_buffers(to).max(self.keys_for_requests(to, self.outlets[to].most_in_flight + 1));
        PrefetchBudget { buffers, bytes: self.max_bytes(Holder::Destination(to)) }
    }

    /// How many more bytes a cohort may read before its turn. The last quarter is for learning groups, and for turns.
    pub(super) fn prefetch_bytes(&self, to: usize, id: Cohort, now: Instant) -> u64 {
        let (outlet, budget) = (&self.outlets[to], self.budget(to));
        let is_full = outlet.flow.has_groups() && self.loads.destinations[to].bytes > budget.bytes / 4 * 3;
        if is_full { 0 } else { outlet.share(id, budget, now).bytes.saturating_sub(outlet.ready[id].bytes) }
    }

    /// The buffers of all cohorts together. A destination with groups reads rows only to learn their group, and so gets
    /// past those of a full group. A fast one is better off delivering them.
    fn max_buffers_of_all(&self, to: usize) -> usize {
        let is_fast = self.loads.destinations[to].recently_ended() >= FAST_BUFFERS;
        self.budget(to).buffers.max(self.keys_for_requests(to, self.outlets[to].usage.cohorts))
            * if is_fast && self.outlets[to].flow.has_groups() { 1 } else { BUDGETS }
    }

    /// One read may take a destination beyond its share, so it leaves half of what is free to the others.
    pub(super) fn bytes_per_read(&self) -> u64 {
        let used = self.loads.all().map(|load| load.bytes).sum();
        (self.config.outbox.max_in_flight_bytes.saturating_sub(used) / 2).max(1)
    }

    pub fn may_read(&self, to: usize, now: Instant) -> bool {
        self.outlets[to].flow.takes_messages(now) && self.free_bytes(Holder::Destination(to)) > 0
    }

    /// Whether there is capacity for one more buffer, in this cohort or in one that is not known yet.
    pub(super) fn has_capacity(&self, to: usize, cohort: Option<Cohort>, now: Instant) -> bool {
        self.may_read(to, now)
            && self.loads.destinations[to].buffers < self.max_buffers_of_all(to)
            && cohort.map_or(!self.outlets[to].usage.has_too_many_groups, |cohort| {
                self.outlets[to].admits(cohort, self.budget(to), now)
                    && (!self.outlets[to].flow.is_in_crowd(cohort) || self.crowd_has_room(to, 4))
            })
    }

    /// Whether the subscribers of messages with many copies have less than this many quarters of their buffers. They may
    /// have fewer than half of all, so that the destination goes on scanning.
    ///
    /// A subscriber without a buffer remembers a position in the table. If there are too many groups to remember, the limit
    /// would only cause scans, so it does not apply.
    fn crowd_has_room(&self, to: usize, quarters: usize) -> bool {
        let usage = &self.outlets[to].usage;
        let most = self.max_buffers_of_all(to) * 3 / 8;
        usage.crowd * 4 < most.max(1) * quarters || usage.groups * 4 >= self.config.bounds.buffers * 3
    }

    /// A destination scans only with half of its capacity free, or each message would cost a scan. The further capacity of
    /// `batch` is for more keys in each group, so it allows neither more groups nor more keys whose group is unknown.
    fn is_half_empty(&self, to: usize, now: Instant) -> bool {
        let (Outlet { usage, .. }, buffers) = (&self.outlets[to], self.loads.destinations[to].buffers);
        self.may_read(to, now)
            && buffers * 2 <= self.max_buffers_of_all(to)
            && (buffers - usage.buffers).max(usage.cohorts / 2) * 2 <= self.max_buffers(to) * BUDGETS
    }

    /// Whether to scan from the position of the destination.
    pub fn wants_scan(&self, to: usize, now: Instant) -> bool {
        if self.outlets[to].flow.has_groups() {
            return self.is_half_empty(to, now) && !self.outlets[to].usage.has_too_many_groups;
        }
        self.has_capacity(to, None, now) && self.outlets[to].ready[Cohort::MAIN].buffers * 2 <= self.budget(to).buffers
    }

    /// A cohort of the destination that wants a scan from its own position.
    pub fn cohort_to_scan(&self, to: usize, now: Instant) -> Option<(Cohort, Position)> {
        let may_scan = self.outlets[to].has_skipped_rows() && self.is_half_empty(to, now);
        may_scan.then(|| self.outlets[to].next_scan(self.budget(to), self.crowd_has_room(to, 3), now))?
    }

    /// The queues and rows that all destinations and the router hold.
    pub fn buffer_count(&self) -> usize {
        self.loads.all().map(|load| load.buffers).sum()
    }

    pub(super) fn router_has_capacity(&self) -> bool {
        self.loads[Holder::Router].buffers < self.config.bounds.routings
    }

    pub fn router_may_take(&self, row: &FoundRow) -> bool {
        self.router_has_capacity() && !self.buffers.contains_key(&QueueId::Single(row.position.id))
    }

    /// The router also waits for half of its capacity, unless rows whose writes have failed may keep that capacity for long.
    pub fn router_wants_scan(&self, writes_have_failed: bool) -> bool {
        self.loads[Holder::Router].buffers * 2 <= self.config.bounds.routings
            || (self.router_has_capacity() && writes_have_failed)
    }
}
