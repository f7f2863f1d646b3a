//! How many messages each destination took lately: what a counter said every few seconds, kept for ten minutes.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_api::{checked::Relay, status::RecentAttempts};
use queuebox_engine::metrics::Metrics;
use tokio::time::Instant;

/// Time of one bar.
const SLOT: Duration = Duration::from_secs(10);
/// Bars that are kept.
pub(super) const SLOTS: usize = 60;
/// Bars of a minute.
const MINUTE: usize = 6;

/// What was published within one slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Published {
    pub delivered: u64,
    pub failed: u64,
}

#[derive(Debug, Default)]
struct Kept {
    slot_began: Option<Instant>,
    /// What the counters said when the slot began.
    totals: BTreeMap<String, Published>,
    slots: BTreeMap<String, VecDeque<Published>>,
}

/// See the module. Cloning shares it.
#[derive(Debug, Clone, Default)]
pub struct Rates(Arc<Mutex<Kept>>);

impl Rates {
    /// Looks at the counters; to be called more often than a slot lasts.
    pub(crate) fn sample(&self, relay: &Relay, metrics: &Metrics) {
        let mut kept = self.0.lock();
        if kept.slot_began.is_some_and(|began| began.elapsed() < SLOT) {
            return;
        }
        let is_first = kept.slot_began.replace(Instant::now()).is_none();
        for destination in &relay.destinations {
            let total = total(&destination.name, metrics);
            let before = kept.totals.insert(destination.name.clone(), total).unwrap_or_default();
            if is_first {
                continue;
            }
            let slots = kept.slots.entry(destination.name.clone()).or_default();
            if slots.len() == SLOTS {
                slots.pop_front();
            }
            slots.push_back(Published {
                delivered: total.delivered.saturating_sub(before.delivered),
                failed: total.failed.saturating_sub(before.failed),
            });
        }
    }

    /// The attempts of all slots, and those since the last one.
    pub(crate) fn recent(&self, destination: &str, metrics: &Metrics) -> RecentAttempts {
        let kept = self.0.lock();
        let Published { mut delivered, mut failed } = total(destination, metrics);
        let full = kept.slots.get(destination).filter(|slots| slots.len() == SLOTS);
        if let Some((slots, sampled)) = full.zip(kept.totals.get(destination)) {
            delivered = delivered.saturating_sub(sampled.delivered) + slots.iter().map(|it| it.delivered).sum::<u64>();
            failed = failed.saturating_sub(sampled.failed) + slots.iter().map(|it| it.failed).sum::<u64>();
        }
        RecentAttempts { delivered, failed }
    }

    /// The slots of a destination, the newest last.
    pub(super) fn of(&self, destination: &str) -> Vec<Published> {
        let kept = self.0.lock();
        kept.slots.get(destination).map(|slots| slots.iter().copied().collect()).unwrap_or_default()
    }
}

fn total(destination: &str, metrics: &Metrics) -> Published {
    let total = |outcome| metrics.destination_messages.with_label_values(&[destination, outcome]).get();
    Published { delivered: total("success"), failed: total("failure") + total("endpoint_failure") }
}

/// What the last minute saw.
pub(super) fn last_minute(slots: &[Published]) -> Published {
    let last = &slots[slots.len().saturating_sub(MINUTE)..];
    last.iter().fold(Published::default(), |sum, slot| Published {
        delivered: sum.delivered + slot.delivered,
        failed: sum.failed + slot.failed,
    })
}
