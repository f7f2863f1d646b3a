//! The keys of which a producer has sent a record that the network may still deliver.
//!
//! > After a failure, the next record of a key goes through the same producer.
//!
//! Kafka refuses a late request once the partition has a higher sequence number or epoch of the same producer. A record of
//! another producer fences nothing, so the late request would be stored after it.

use std::{
    collections::{BTreeMap, HashMap, hash_map::Entry},
    hash::{DefaultHasher, Hash, Hasher},
    time::{Duration, Instant},
};

use parking_lot::RwLock;
use queuebox_core::{Lane, LaneSet};

use super::{receipt::Outcome, record::Record};
use crate::fault::Undelivered;

/// A key stays in doubt if its lane moves to another worker, so the number needs a bound.
const KEYS_MAX: usize = 400_000;
/// A key may never have another message. It keeps its lane from moving for no longer than a network holds a request.
const LATE_MAX: Duration = Duration::from_secs(15 * 60);

#[derive(Default)]
pub(super) struct Doubts(RwLock<Failures>);

#[derive(Default)]
struct Failures {
    /// The first failure of each key in doubt and its lane, by a hash of topic and key.
    keys: HashMap<u64, (Undelivered, Lane)>,
    lanes: BTreeMap<Lane, LaneInDoubt>,
}

#[derive(Default)]
struct LaneInDoubt {
    keys: usize,
    /// When a record of the lane last got no response.
    unanswered_at: Option<Instant>,
}

impl Doubts {
    pub fn add(&self, record: &Record<'_>, failed: Undelivered) {
        let Some(key) = key_of(record) else { return };
        let mut failures = self.0.write();
        if failures.keys.len() >= KEYS_MAX {
            tracing::warn!(
                keys = failures.keys.len(),
                "too many Kafka keys have failed; their late requests are no longer fenced"
            );
            *failures = Failures::default();
        }
        let Failures { keys, lanes } = &mut *failures;
        let lane = lanes.entry(record.lane).or_default();
        if let Entry::Vacant(new) = keys.entry(key) {
            new.insert((failed, record.lane));
            lane.keys += 1;
        }
        if failed.got_no_response() {
            lane.unanswered_at = Some(Instant::now());
        }
    }

    pub fn has(&self, record: &Record<'_>) -> bool {
        let keys = &self.0.read().keys;
        !keys.is_empty() && key_of(record).is_some_and(|key| keys.contains_key(&key))
    }

    /// Runs `sending`, which has an outcome for each of the `records`. A success ends a doubt that its key had before.
    pub async fn end_with(&self, records: &[&Record<'_>], sending: impl Future<Output = Vec<Outcome>>) -> Vec<Outcome> {
        let in_doubt = Vec::from_iter((0..records.len()).filter(|index| self.has(records[*index])));
        let outcomes = sending.await;
        let fenced = in_doubt.into_iter().filter(|index| outcomes[*index].is_ok());
        for key in fenced.filter_map(|index| key_of(records[index])) {
            let mut failures = self.0.write();
            if let Some((_, lane)) = failures.keys.remove(&key) {
                failures.lanes.entry(lane).and_modify(|lane| lane.keys -= 1);
            }
        }
        outcomes
    }

    /// The lanes of which a request may still arrive.
    pub fn lanes(&self) -> LaneSet {
        let is_open =
            |lane: &LaneInDoubt| lane.keys > 0 && lane.unanswered_at.is_some_and(|at| at.elapsed() < LATE_MAX);
        self.0.read().lanes.iter().filter(|(_, lane)| is_open(lane)).map(|(lane, _)| *lane).collect()
    }

    /// Counts the keys whose record got no response in time.
    pub fn timed_out(&self) -> usize {
        self.0.read().keys.values().filter(|(failed, _)| failed.given_up).count()
    }
}

fn key_of(record: &Record<'_>) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    (&record.topic, record.key.as_ref()?).hash(&mut hasher);
    Some(hasher.finish())
}
