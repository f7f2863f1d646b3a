//! What each Source has received, and what went wrong with it. Status, causes and gauges are made from this.
//!
//! Its size depends only on the manifests.

mod history;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

pub use self::history::{History, LostWebhooks};
use crate::{
    inbox::observer::Arrival,
    source_events::{Moment, Recent, SourceEvents, age},
};

/// A path is reported when it has found nothing in this many messages, and never anything.
const MISSES_MIN: u64 = 5;
/// A Source with a smaller lag is only busy.
const LAG_MIN: u64 = 1000;

#[derive(Debug, Clone, Copy)]
enum PathResult {
    Matched,
    Missed(u64),
}

/// The activity of one Source, as this worker knows it.
#[derive(Debug, Clone, Default)]
pub struct SourceActivity {
    /// What has happened here since the start of the worker.
    pub events: SourceEvents,
    /// What all workers know together.
    pub history: History,
    paths: BTreeMap<&'static str, PathResult>,
    started_at: Option<Instant>,
}

impl SourceActivity {
    /// The time since the last message, or since the start of the worker if none is known.
    pub fn silence(&self) -> Duration {
        self.history.last_arrival.map(age).or(self.started_at.map(|at| at.elapsed())).unwrap_or_default()
    }

    /// The fields of the manifest that have never found a value, each with the number of messages.
    pub fn unmatched_paths(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.paths.iter().filter_map(|(field, result)| match result {
            PathResult::Missed(messages @ MISSES_MIN..) => Some((*field, *messages)),
            _ => None,
        })
    }

    pub(crate) fn add_arrival(&mut self, outcome: Arrival) {
        match self.events.counts.get_mut(outcome.as_str()) {
            Some(count) => *count += 1,
            None => _ = self.events.counts.insert(outcome.as_str().to_owned(), 1),
        }
        match outcome {
            Arrival::Stored | Arrival::Filtered => {
                self.events.last_usable = Some(Moment::now());
                self.events.unusable = None;
            }
            Arrival::DoubtfulRepeat | Arrival::DeadLetter | Arrival::Refused => {
                Recent::add(&mut self.events.unusable, ())
            }
            Arrival::Repeat | Arrival::GivenUp => {}
        }
        // A webhook is given up long after it has arrived.
        if outcome != Arrival::GivenUp {
            self.history.last_arrival = Some(jiff::Timestamp::now());
        }
    }

    pub(crate) fn add_path_result(&mut self, field: &'static str, matched: bool) {
        let result = self.paths.entry(field).or_insert(PathResult::Missed(0));
        *result = match *result {
            PathResult::Missed(messages) if !matched => PathResult::Missed(messages + 1),
            _ => PathResult::Matched,
        };
    }

    /// Records the lag. A broker that is too busy to tell it does not end a large one.
    pub fn set_lag(&mut self, lag: Option<u64>) {
        let events = &mut self.events;
        events.lag = lag;
        match lag {
            Some(LAG_MIN..) => events.lagging_since = events.lagging_since.or(Some(Moment::now())),
            Some(_) => events.lagging_since = None,
            None => {}
        }
    }

    fn expire(&mut self) {
        self.events.expire();
        self.history.expire();
    }
}

/// The activity of all Sources of a worker. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct SourceActivities(Arc<Mutex<BTreeMap<String, SourceActivity>>>);

impl SourceActivities {
    /// Reads or changes the activity of one Source.
    pub fn with<T>(&self, source: &str, access: impl FnOnce(&mut SourceActivity) -> T) -> T {
        let mut all = self.0.lock();
        if let Some(activity) = all.get_mut(source) {
            return access(activity);
        }
        let new = SourceActivity { started_at: Some(Instant::now()), ..SourceActivity::default() };
        access(all.entry(source.to_owned()).or_insert(new))
    }

    /// A copy by name of the Source, without events that are too old.
    pub fn snapshot(&self) -> BTreeMap<String, SourceActivity> {
        let mut all = self.0.lock();
        all.values_mut().for_each(SourceActivity::expire);
        all.clone()
    }
}
