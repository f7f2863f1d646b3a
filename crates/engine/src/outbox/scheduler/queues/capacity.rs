//! How much each destination may hold in memory. Each has its own capacity, so a slow one takes nothing from the others.

use std::time::Duration;

use queuebox_core::{message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::Queues;
use crate::outbox::{
    scheduler::{
        flow::{Flow, LineId, Room},
        message::QueueId,
    },
    trail::Trail,
};

/// A fast destination holds as many batches as it ends in this time.
const READ_AHEAD: Duration = Duration::from_millis(150);
/// A destination that ends this many batches in that time delivers rows about as quickly as it could read past them.
const FAST_BATCHES: usize = 1_200;
/// The rate of starts is measured over this time. Twice as much is well within the time for which a read is fresh.
const RATE_PERIOD: Duration = Duration::from_millis(500);
/// All lines of a destination together may hold this many times its room.
const ROOMS: usize = 4;

/// What the worker holds for one destination.
#[derive(Clone, Default)]
pub struct Load {
    /// Those that are still to be read included.
    pub batches: usize,
    /// Batches that have ended so far.
    pub ended: usize,
    /// The same, [`READ_AHEAD`] ago.
    ended_before: Option<Trail<usize>>,
    /// Messages that have started so far, and the same [`RATE_PERIOD`] ago.
    pub starts: usize,
    starts_before: Option<Trail<usize>>,
    pub bytes: u64,
    /// Outcomes and routings that have changed their rows so far.
    pub written: u64,
}

impl Load {
    fn record_progress(&mut self, now: Instant) {
        self.ended_before.get_or_insert_with(|| Trail::new(self.ended, READ_AHEAD, now)).record(self.ended, now);
        self.starts_before.get_or_insert_with(|| Trail::new(self.starts, RATE_PERIOD, now)).record(self.starts, now);
    }

    /// How many messages will probably start before a read that begins now is stale.
    pub fn expected_starts(&self) -> usize {
        self.starts_before.as_ref().map_or(0, |before| self.starts - before.earlier()) * 2
    }

    fn recently_ended(&self) -> usize {
        self.ended_before.as_ref().map_or(0, |before| self.ended - before.earlier())
    }
}

impl Queues {
    /// Lets the room of each destination follow its speed.
    pub fn adapt_capacity(&mut self, now: Instant) {
        self.loads.iter_mut().for_each(|load| load.record_progress(now));
    }

    /// The outbox's `maxInFlight` bounds all destinations together, but each may always use its share of it.
    pub(super) fn may_start(&self, flows: &[Flow], to: usize, now: Instant) -> bool {
        let limit = self.config.outbox.max_in_flight as usize;
        let is_within_share = flows[to].in_flight() < (limit / flows.len()).max(1);
        flows[to].may_start(now) && (is_within_share || flows.iter().map(Flow::in_flight).sum::<usize>() < limit)
    }

    /// Twice what may be in flight and at least one read, so that a destination never waits for the database.
    /// Batches of a single message end quickly, so a fast destination needs more of them.
    fn max_batches(&self, flows: &[Flow], to: usize) -> usize {
        let outbox = &self.config.outbox;
        let least = (flows[to].ceiling() * 2).max(outbox.batch_size.min(512) as usize);
        least.max(self.loads[to].recently_ended()).min(outbox.bounds.batches)
    }

    /// Each destination has an equal share of `maxInFlightBytes`, and the router as much for conditions.
    fn max_bytes(&self) -> u64 {
        (self.config.outbox.max_in_flight_bytes / self.destination_names.len().max(1) as u64).max(1)
    }

    pub(super) fn free_bytes(&self, to: usize) -> u64 {
        self.max_bytes().saturating_sub(self.loads[to].bytes)
    }

    pub(super) fn room(&self, flows: &[Flow], to: usize) -> Room {
        Room { batches: self.max_batches(flows, to), bytes: self.max_bytes() }
    }

    /// The batches of all lines together. A destination with groups reads rows only to learn their group, and so gets
    /// past those of a full group. A fast one is better off delivering them.
    fn max_batches_of_all(&self, flows: &[Flow], to: usize) -> usize {
        let is_fast = self.loads[to].recently_ended() >= FAST_BATCHES;
        self.max_batches(flows, to) * if is_fast && flows[to].has_groups() { 1 } else { ROOMS }
    }

    /// One read may take a destination beyond its share, so it leaves half of what is free to the others.
    pub(super) fn bytes_per_read(&self) -> u64 {
        let used = self.loads.iter().map(|load| load.bytes).sum();
        (self.config.outbox.max_in_flight_bytes.saturating_sub(used) / 2).max(1)
    }

    pub fn may_read(&self, flows: &[Flow], to: usize, now: Instant) -> bool {
        flows[to].takes_messages(now) && self.free_bytes(to) > 0
    }

    /// Whether there is room for one more batch, in this line or in one that is not known yet.
    pub(super) fn has_room(&self, flows: &[Flow], to: usize, line: Option<LineId>, now: Instant) -> bool {
        self.may_read(flows, to, now)
            && self.loads[to].batches < self.max_batches_of_all(flows, to)
            && line.map_or(flows[to].has_room_for_groups(), |line| flows[to].has_room(line, self.room(flows, to), now))
    }

    /// A destination scans only with half of its capacity free, or each message would cost a scan.
    fn is_half_empty(&self, flows: &[Flow], to: usize, now: Instant) -> bool {
        self.may_read(flows, to, now) && self.loads[to].batches * 2 <= self.max_batches_of_all(flows, to)
    }

    /// Whether to scan from the position of the destination.
    pub fn wants_scan(&self, flows: &[Flow], to: usize, now: Instant) -> bool {
        if flows[to].has_groups() {
            return self.is_half_empty(flows, to, now) && flows[to].has_room_for_groups();
        }
        self.has_room(flows, to, None, now) && flows[to].batches_of_main_line() * 2 <= self.max_batches(flows, to)
    }

    /// A line of the destination that wants a scan from its own position.
    pub fn line_to_scan(&self, flows: &[Flow], to: usize, now: Instant) -> Option<(LineId, Position)> {
        let may_scan = flows[to].has_skipped_rows() && self.is_half_empty(flows, to, now);
        may_scan.then(|| flows[to].next_scan(self.room(flows, to), now))?
    }

    pub(super) fn router_has_room(&self) -> bool {
        self.loads[self.router()].batches < self.config.outbox.bounds.routings
    }

    pub fn router_may_take(&self, row: &FoundRow) -> bool {
        self.router_has_room() && !self.batches.contains_key(&QueueId::Single(row.position.id))
    }

    /// The router also waits for half of its room, unless rows whose writes have failed may keep that room for long.
    pub fn router_wants_scan(&self, writes_have_failed: bool) -> bool {
        self.loads[self.router()].batches * 2 <= self.config.outbox.bounds.routings
            || (self.router_has_room() && writes_have_failed)
    }
}
