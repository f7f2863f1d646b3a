//! What each Source has received, and what went wrong with it. Status, causes and gauges are made from this.
//!
//! Its size depends only on the manifests: of each kind of event, it keeps the number and the last one.

mod history;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::Uuid;
use tokio::time::Instant;

pub use self::history::{History, LostWebhooks};
use crate::inbox::observer::Arrival;

/// How long an event is reported after the last one of its kind. A loss at night must still show in the morning.
const REMEMBERED: Duration = Duration::from_secs(24 * 3600);
/// A path is reported when it has found nothing in this many messages, and never anything.
const MISSES_MIN: u64 = 5;
/// A Source with a smaller lag is only busy.
const LAG_MIN: u64 = 1000;

/// The number of recent events of one kind, and the last of them.
#[derive(Debug, Clone)]
pub struct Recent<T> {
    /// How many there were.
    pub count: u64,
    /// The details of the last one.
    pub last: T,
    /// When the last one happened.
    pub last_at: Instant,
}

impl<T> Recent<T> {
    pub(crate) fn add(recent: &mut Option<Self>, last: T) {
        Self::expire(recent);
        let count = recent.as_ref().map_or(0, |it| it.count) + 1;
        *recent = Some(Self { count, last, last_at: Instant::now() });
    }

    fn expire(recent: &mut Option<Self>) {
        recent.take_if(|it| it.last_at.elapsed() >= REMEMBERED);
    }
}

/// A message with a known key that may be another message.
#[derive(Debug, Clone)]
pub struct DoubtfulRepeat {
    /// Its dead letter.
    pub id: Uuid,
    /// Why it may be another message.
    pub difference: String,
}

/// A webhook that was refused for its content.
#[derive(Debug, Clone)]
pub struct RefusedWebhook {
    /// What the sender was told.
    pub reason: String,
    /// Whether the reason may contain a part of the body.
    pub quotes_body: bool,
    /// Whether it is kept as a dead letter.
    pub is_kept: bool,
}

#[derive(Debug, Clone, Copy)]
enum PathResult {
    Matched,
    Missed(u64),
}

/// The activity of one Source, as this worker knows it.
#[derive(Debug, Clone, Default)]
pub struct SourceActivity {
    /// Messages by outcome, since the start of the worker.
    pub counts: BTreeMap<Arrival, u64>,
    /// What all workers know together.
    pub history: History,
    /// Webhooks that wait in memory until the inbox takes them.
    pub waiting_webhooks: u64,
    /// Messages that wait at the broker, if it tells.
    pub lag: Option<u64>,
    /// Since when the lag has been large.
    pub lagging_since: Option<Instant>,
    /// A setting at the broker that keeps messages from the Source.
    pub warning: Option<String>,
    /// Messages that were kept as doubtful repeats.
    pub doubtful_repeats: Option<Recent<DoubtfulRepeat>>,
    /// Webhooks that were refused for their content.
    pub refusals: Option<Recent<RefusedWebhook>>,
    /// Reports of messages that the broker has deleted unread.
    pub gaps: Option<Recent<String>>,
    /// Reports that the Source has started again at the beginning of a topic or stream.
    pub rereadings: Option<Recent<String>>,
    /// Verified requests with a body that were answered as handshakes.
    pub handshakes: Option<Recent<()>>,
    paths: BTreeMap<&'static str, PathResult>,
    started_at: Option<Instant>,
}

impl SourceActivity {
    /// The time since the last message, or since the start of the worker if none is known.
    pub fn silence(&self) -> Duration {
        self.history.last_arrival.map(history::age).or(self.started_at.map(|at| at.elapsed())).unwrap_or_default()
    }

    /// The fields of the manifest that have never found a value, each with the number of messages.
    pub fn unmatched_paths(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.paths.iter().filter_map(|(field, result)| match result {
            PathResult::Missed(messages @ MISSES_MIN..) => Some((*field, *messages)),
            _ => None,
        })
    }

    pub(crate) fn add_arrival(&mut self, outcome: Arrival) {
        *self.counts.entry(outcome).or_default() += 1;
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
        self.lag = lag;
        match lag {
            Some(LAG_MIN..) => self.lagging_since = self.lagging_since.or(Some(Instant::now())),
            Some(_) => self.lagging_since = None,
            None => {}
        }
    }

    fn expire(&mut self) {
        Recent::expire(&mut self.doubtful_repeats);
        Recent::expire(&mut self.refusals);
        Recent::expire(&mut self.gaps);
        Recent::expire(&mut self.rereadings);
        Recent::expire(&mut self.handshakes);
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
