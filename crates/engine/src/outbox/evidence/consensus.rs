//! Whether a receiver is down, by what all workers together know about it.
//!
//! > The workers see an outage when one worker with all of their messages would.
//!
//! Each worker's record names the messages that have failed since the last success. A worker that succeeds after it has
//! seen such a message says so in its own record, and all workers then forget that message. So no clocks are compared, and
//! no record changes while all is well. Workers that see an outage copy each other's messages, so a rolling update forgets
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_core::ports::outbox::FoundRow;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Digest, digest};
use crate::config::BreakerSettings;

/// A record names up to this many messages of a Destination.
const MESSAGES_MAX: usize = 32;

/// What the record of a worker says about the receiver of one Destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Observations {
    /// The messages that have failed since the last success, each with the attempts that it has used.
    pub messages: BTreeMap<Digest, u32>,
    /// They have failed for `breaker.openFor`, or are known to be an outage.
    has_lasted: bool,
    /// The messages of other workers after whose failure this one has had a success.
    ended: BTreeSet<Digest>,
    /// How often a success has closed a breaker.
    recoveries: u32,
}

/// What all workers together know about a receiver.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Consensus {
    pub is_down: bool,
    /// It grows when a success has closed a breaker of another worker.
    pub recoveries: u32,
    /// It grows when another worker has had a success, and no new message has failed here since.
    pub successes: u32,
}

/// This worker's part in the [`Consensus`] on one Destination.
#[derive(Default, Clone)]
pub struct Tracker {
    own: Observations,
    /// When the first of its own messages failed.
    since: Option<Instant>,
    /// The messages of the other workers in the last read of the lanes, and the sum of their recoveries.
    seen: BTreeSet<Digest>,
    seen_recoveries: u32,
    seen_deliveries: u64,
    has_succeeded_since_update: bool,
    has_ever_succeeded: bool,
    consensus: Consensus,
}

impl Tracker {
    pub fn succeeded(&mut self) {
        self.has_succeeded_since_update = true;
        self.has_ever_succeeded = true;
        self.own.messages.clear();
        self.restart_clock();
    }

    /// Takes a failure that an outage could have caused. A message that has failed or waited for a breaker before the last
    /// success may be a bad one, so only one that `is_new` counts.
    pub fn failed(&mut self, row: &FoundRow, is_new: bool, now: Instant) {
        let (id, attempts) = (digest(row.position.id), row.version.attempt.unsigned_abs().saturating_add(1));
        let is_added = (is_new || !self.has_ever_succeeded) && self.own.messages.len() < MESSAGES_MAX;
        // Further failures in a known outage would only cost writes of the record.
        let is_known = self.consensus.is_down && !self.has_succeeded_since_update;
        if !is_known && (is_added || self.own.messages.contains_key(&id)) {
            self.own.messages.insert(id, attempts);
            self.since.get_or_insert(now);
        }
    }

    /// Takes the records of the other workers, and returns that of this one.
    pub fn update(
        &mut self,
        others: &[&Observations],
        recoveries: u32,
        config: BreakerSettings,
        now: Instant,
    ) -> Observations {
        let has_succeeded = std::mem::take(&mut self.has_succeeded_since_update);
        let mut all = BTreeMap::from_iter(others.iter().flat_map(|it| it.messages.clone()));
        if has_succeeded {
            self.own.ended.append(&mut self.seen);
        }
        self.seen = all.keys().copied().collect();
        self.own.ended.retain(|id| self.seen.contains(id));
        let ended = BTreeSet::from_iter(others.iter().flat_map(|it| &it.ended).chain(&self.own.ended).copied());
        if self.own.messages.extract_if(.., |id, _| ended.contains(id)).count() > 0 {
            self.restart_clock();
        }
        self.own.has_lasted |= self.since.is_some_and(|since| now - since >= config.open_for);

        all.extend(&self.own.messages);
        let has_lasted = self.own.has_lasted || others.iter().any(|it| it.has_lasted);
        self.consensus.is_down = !has_succeeded && ended.is_empty() && is_outage(&all, has_lasted, config);
        if self.consensus.is_down && !is_outage(&self.own.messages, self.own.has_lasted, config) {
            self.own.messages = all.into_iter().take(MESSAGES_MAX).collect();
            self.own.has_lasted = true;
        }
        let of_others = others.iter().fold(0, |sum: u32, it| sum.saturating_add(it.recoveries));
        let has_recovered = std::mem::replace(&mut self.seen_recoveries, of_others) < of_others;
        self.consensus.recoveries = self.consensus.recoveries.wrapping_add(has_recovered.into());
        self.own.recoveries = recoveries;
        self.own.clone()
    }

    /// Takes the number of messages that the other workers have delivered. It lags, so it ends only a streak of failures
    /// whose messages are known to have failed before a success. Until that is known, the number waits.
    pub fn note_deliveries(&mut self, delivered: u64, is_failing: bool) {
        if is_failing && !self.own.messages.is_empty() {
            return;
        }
        let has_grown = std::mem::replace(&mut self.seen_deliveries, delivered) < delivered;
        if has_grown && is_failing {
            self.consensus.successes = self.consensus.successes.wrapping_add(1);
        }
    }

    pub fn consensus(&self) -> Consensus {
        self.consensus
    }

    fn restart_clock(&mut self) {
        self.since = None;
        self.own.has_lasted = false;
    }
}

/// With few keys, too few messages can fail. Their retries then count too, each one's next included. But one message alone
/// may be a bad one.
fn is_outage(messages: &BTreeMap<Digest, u32>, has_lasted: bool, config: BreakerSettings) -> bool {
    let failures = messages.values().map(|attempts| if has_lasted { u64::from(*attempts) + 1 } else { 1 });
    messages.len() > 1 && failures.sum::<u64>() >= config.failures.into()
}
