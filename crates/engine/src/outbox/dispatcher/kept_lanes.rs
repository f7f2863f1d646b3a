//! Keeps a lane that is to move while one of its keys is [in doubt](queuebox_core::ports::Destination::lanes_in_doubt).
//!
//! Only this worker's next success of that key makes the receiver refuse the late request. So a drained lane becomes
//! active again, which lets the failed message have its retry, and is drained once more when the doubt has ended.

use std::{collections::BTreeMap, time::Duration};

use queuebox_core::{Lane, LaneSet};
use tokio::time::Instant;

pub struct KeptLanes {
    longest: Duration,
    /// When each lane moves in spite of its doubts.
    deadlines: BTreeMap<Lane, Instant>,
}

impl KeptLanes {
    /// The other half of `drain_timeout` is left for the requests that are then in flight.
    pub fn new(drain_timeout: Duration) -> Self {
        Self { longest: drain_timeout / 2, deadlines: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.deadlines.is_empty()
    }

    /// Returns those of the `drained` lanes that must become active again.
    pub fn keep(&mut self, drained: LaneSet, in_doubt: LaneSet, now: Instant) -> LaneSet {
        for lane in drained.iter() {
            self.deadlines.entry(lane).or_insert(now + self.longest);
        }
        let kept = drained.minus(self.ended(in_doubt, now));
        self.deadlines.retain(|lane, _| kept.contains(*lane) || !drained.contains(*lane));
        kept
    }

    /// The lanes that need not be kept any longer.
    pub fn ended(&self, in_doubt: LaneSet, now: Instant) -> LaneSet {
        let ended = self.deadlines.iter().filter(|(lane, deadline)| !in_doubt.contains(**lane) || now >= **deadline);
        ended.map(|(lane, _)| *lane).collect()
    }
}
