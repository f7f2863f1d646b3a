//! How much each destination may hold in memory and have in flight.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

use super::{QueueId, Scheduler};
use crate::outbox::trail::Trail;

/// A fast destination holds as many batches as it ends in this time.
const READ_AHEAD: Duration = Duration::from_millis(150);

/// A limit of a destination that holds for all workers together, so that more workers send no more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SharedLimit {
    /// Requests at a time.
    MaxInFlight,
    /// Requests per second.
    Rate,
}

impl SharedLimit {
    /// Its field in the manifest of a Destination.
    pub fn field(self) -> &'static str {
        match self {
            Self::MaxInFlight => "limits.maxInFlight",
            Self::Rate => "limits.requestsPerSecond",
        }
    }
}

/// What the worker holds for one destination.
#[derive(Clone, Default)]
pub struct Load {
    /// Those that are still to be read included.
    pub batches: usize,
    /// Batches that have ended so far.
    pub ended: usize,
    /// The same, [`READ_AHEAD`] ago.
    ended_before: Option<Trail<usize>>,
    pub bytes: u64,
    pub in_flight: usize,
    /// Outcomes and routings that have changed their rows so far.
    pub written: u64,
    /// Batches whose next message can start. An entry may be out of date.
    pub ready: VecDeque<QueueId>,
    /// The same, where that message waits for its turn to be claimed.
    pub ready_to_claim: VecDeque<QueueId>,
    /// The limit that last kept a ready message from starting, and when.
    pub limited: Option<(SharedLimit, Instant)>,
}

impl Load {
    fn record_progress(&mut self, now: Instant) {
        self.ended_before.get_or_insert_with(|| Trail::new(self.ended, READ_AHEAD, now)).record(self.ended, now);
    }

    fn recently_ended(&self) -> usize {
        self.ended_before.as_ref().map_or(0, |before| self.ended - before.earlier())
    }
}

impl Scheduler {
    /// Lets the room of each destination follow its speed.
    pub fn adapt_capacity(&mut self, now: Instant) {
        self.loads.iter_mut().for_each(|load| load.record_progress(now));
    }

    /// The destination's `maxInFlight` is for the whole Relay. A worker has the share of its lanes, at least 1.
    fn max_in_flight(&self, destination: usize) -> usize {
        let limit = self.destinations[destination].config.max_in_flight as usize;
        (limit * self.lanes.active.len() as usize / usize::from(self.lanes.count)).max(1)
    }

    /// The outbox's `maxInFlight` bounds all destinations together, but each may always use its share of it.
    pub(super) fn may_start(&self, destination: usize, now: Instant) -> bool {
        let (in_flight, limit) = (self.loads[destination].in_flight, self.config.outbox.max_in_flight as usize);
        in_flight < self.max_in_flight(destination)
            && (in_flight < (limit / self.destinations.len()).max(1)
                || self.loads.iter().map(|load| load.in_flight).sum::<usize>() < limit)
            && self.destinations[destination].availability.may_start(now)
    }

    /// Records which shared limit keeps the next message waiting, after everything that may start has started.
    pub(super) fn note_limit(&mut self, destination: usize, now: Instant) {
        let load = &self.loads[destination];
        if load.ready.is_empty() && load.ready_to_claim.is_empty() {
            return;
        }
        let rate = self.destinations[destination].availability.rate.as_ref();
        if rate.is_some_and(|rate| rate.wait(now.into()).is_some()) {
            self.loads[destination].limited = Some((SharedLimit::Rate, now));
        } else if load.in_flight >= self.max_in_flight(destination) {
            self.loads[destination].limited = Some((SharedLimit::MaxInFlight, now));
        }
    }

    /// Twice what may be in flight and at least one read, so that a destination never waits for the database.
    /// Batches of a single message end quickly, so a fast destination needs more of them.
    fn max_batches(&self, destination: usize) -> usize {
        let outbox = &self.config.outbox;
        let least = (self.max_in_flight(destination) * 2).max(outbox.batch_size.min(512) as usize);
        least.max(self.loads[destination].recently_ended()).min(outbox.bounds.batches)
    }

    /// Each destination has an equal share of `maxInFlightBytes`, and the router as much for conditions.
    pub(super) fn free_bytes(&self, destination: usize) -> u64 {
        let share = self.config.outbox.max_in_flight_bytes / self.destinations.len().max(1) as u64;
        share.max(1).saturating_sub(self.loads[destination].bytes)
    }

    /// One read may take a destination beyond its share, so it leaves half of what is free to the others.
    pub(super) fn bytes_per_read(&self) -> u64 {
        let used = self.loads.iter().map(|load| load.bytes).sum();
        (self.config.outbox.max_in_flight_bytes.saturating_sub(used) / 2).max(1)
    }

    pub(super) fn may_read(&self, destination: usize, now: Instant) -> bool {
        self.destinations[destination].availability.is_open(now) && self.free_bytes(destination) > 0
    }

    pub(super) fn has_room(&self, destination: usize, now: Instant) -> bool {
        self.may_read(destination, now) && self.loads[destination].batches < self.max_batches(destination)
    }

    /// Only with half of its capacity free, or each message would cost a scan.
    pub(super) fn wants_scan(&self, destination: usize, now: Instant) -> bool {
        self.may_read(destination, now) && self.loads[destination].batches * 2 <= self.max_batches(destination)
    }
}
