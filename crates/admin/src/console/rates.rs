//! How many messages each destination took lately: what the counters of all workers said every few seconds, kept for
//! ten minutes.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_api::{checked::Relay, status::RecentAttempts};
use queuebox_engine::{
    lease::{AttemptCounts, HealthState},
    metrics::Metrics,
};
use tokio::time::Instant;

/// Time of one bar.
const SLOT: Duration = Duration::from_secs(10);
/// Bars that are kept.
pub(super) const SLOTS: usize = 60;
/// Bars of a minute.
const MINUTE: usize = 6;

#[derive(Debug, Clone, Copy)]
struct Slot {
    /// The attempts of all workers within it.
    added: AttemptCounts,
    /// The counters of this worker when it began.
    own_before: AttemptCounts,
}

#[derive(Debug, Default)]
struct Series {
    /// What the counters said when the present slot began: those of this worker, and of each other one.
    own: AttemptCounts,
    elsewhere: BTreeMap<String, AttemptCounts>,
    slots: VecDeque<Slot>,
}

#[derive(Debug, Default)]
struct Kept {
    slot_ends: Option<Instant>,
    by_destination: BTreeMap<String, Series>,
}

/// See the module. Cloning shares it.
#[derive(Debug, Clone, Default)]
pub struct Rates(Arc<Mutex<Kept>>);

impl Rates {
    /// Looks at the counters; to be called more often than a slot lasts.
    pub(crate) fn sample(&self, relay: &Relay, metrics: &Metrics, health: &HealthState) {
        let mut kept = self.0.lock();
        if kept.slot_ends.is_some_and(|end| Instant::now() < end) {
            return;
        }
        let is_first = kept.slot_ends.replace(Instant::now() + SLOT).is_none();
        for name in relay.destinations.iter().map(|it| &it.name) {
            let series = kept.by_destination.entry(name.clone()).or_default();
            let others =
                health.attempts_elsewhere.iter().filter_map(|(worker, it)| Some((worker.clone(), *it.get(name)?)));
            let before = std::mem::replace(&mut series.elsewhere, others.collect());
            let own_before = std::mem::replace(&mut series.own, metrics.attempts(name));
            if is_first {
                continue;
            }
            // The first counts of another worker may cover any time.
            let others = series.elsewhere.iter().filter_map(|(worker, now)| Some(now.since(*before.get(worker)?)));
            let added = others.chain([series.own.since(own_before)]).sum();
            if series.slots.len() == SLOTS {
                series.slots.pop_front();
            }
            series.slots.push_back(Slot { added, own_before });
        }
    }

    /// The attempts of this worker in all slots, and since the last one.
    pub(crate) fn recent(&self, destination: &str, metrics: &Metrics) -> RecentAttempts {
        let kept = self.0.lock();
        let full = kept.by_destination.get(destination).filter(|it| it.slots.len() == SLOTS);
        let before = full.and_then(|it| it.slots.front()).map(|it| it.own_before).unwrap_or_default();
        let AttemptCounts { delivered, failed } = metrics.attempts(destination).since(before);
        RecentAttempts { delivered, failed }
    }

    /// The time that the slots cover, until that is a minute.
    pub(super) fn less_than_a_minute(&self) -> Option<Duration> {
        let slots = self.0.lock().by_destination.values().next()?.slots.len();
        (slots < MINUTE).then(|| SLOT * slots as u32)
    }

    /// The attempts of all workers in each slot, the newest last.
    pub(super) fn of(&self, destination: &str) -> Vec<AttemptCounts> {
        let kept = self.0.lock();
        kept.by_destination.get(destination).into_iter().flat_map(|it| &it.slots).map(|it| it.added).collect()
    }
}

/// What the last minute saw.
pub(super) fn last_minute(slots: &[AttemptCounts]) -> AttemptCounts {
    slots.iter().rev().take(MINUTE).copied().sum()
}
