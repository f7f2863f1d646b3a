//! What has happened at a Source, as workers tell each other. A sender reaches one worker, and users may ask another.
//!
//! Workers of other releases read these types, so add fields, but never change one. Of each kind of event they have the
//! number and the last one.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use queuebox_core::Uuid;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// How long an event is reported after the last one of its kind. A loss at night must still show in the morning.
pub(crate) const REMEMBERED: Duration = Duration::from_secs(24 * 3600);

/// When something happened. Other workers learn it by the time of day.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(from = "Timestamp", into = "Timestamp")]
pub struct Moment {
    instant: Instant,
    time: Timestamp,
}

impl Moment {
    /// The present.
    pub fn now() -> Self {
        Self { instant: Instant::now(), time: Timestamp::now() }
    }

    /// The time that has passed since.
    pub fn elapsed(self) -> Duration {
        self.instant.elapsed()
    }

    fn is_after(self, other: Self) -> bool {
        self.time > other.time
    }
}

impl PartialEq for Moment {
    fn eq(&self, other: &Self) -> bool {
        self.time == other.time
    }
}

impl Eq for Moment {}

impl From<Timestamp> for Moment {
    fn from(time: Timestamp) -> Self {
        Self { instant: Instant::now().checked_sub(age(time)).unwrap_or_else(Instant::now), time }
    }
}

impl From<Moment> for Timestamp {
    fn from(moment: Moment) -> Self {
        moment.time
    }
}

/// Zero for a time in the future, which the clock of another worker may give.
pub(crate) fn age(time: Timestamp) -> Duration {
    Timestamp::now().duration_since(time).try_into().unwrap_or_default()
}

/// The number of recent events of one kind, and the last of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recent<T> {
    /// How many there were.
    pub count: u64,
    /// The details of the last one.
    pub last: T,
    /// When the last one happened.
    pub last_at: Moment,
}

impl<T: Clone> Recent<T> {
    pub(crate) fn add(recent: &mut Option<Self>, last: T) {
        Self::expire(recent);
        let count = recent.as_ref().map_or(0, |it| it.count) + 1;
        *recent = Some(Self { count, last, last_at: Moment::now() });
    }

    fn expire(recent: &mut Option<Self>) {
        recent.take_if(|it| it.last_at.elapsed() >= REMEMBERED);
    }

    fn merge(&mut self, other: &Self) {
        self.count += other.count;
        if other.last_at.is_after(self.last_at) {
            self.last.clone_from(&other.last);
            self.last_at = other.last_at;
        }
    }

    fn merge_into(sum: &mut Option<Self>, other: Option<&Self>) {
        match (sum.as_mut(), other) {
            (Some(sum), Some(other)) => sum.merge(other),
            (Some(_), None) => {}
            (None, _) => *sum = other.cloned(),
        }
    }
}

/// A message with a known key that may be another message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DoubtfulRepeat {
    /// Its dead letter.
    pub id: Uuid,
    /// Why it may be another message.
    pub difference: String,
}

/// A webhook that was refused for its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedWebhook {
    /// What the sender was told. Other workers get only its summary.
    pub reason: queuebox_core::ErrorText,
    /// Whether the whole reason may contain a part of the body.
    pub quotes_body: bool,
    /// Whether it is kept as a dead letter.
    pub is_kept: bool,
}

/// Recent requests to one Source that the data port has rejected with one status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejections {
    /// `None` = the path belongs to no Source.
    pub source: Option<String>,
    /// The HTTP status.
    pub status: u16,
    /// Their reasons contain nothing of a request.
    pub reasons: Recent<String>,
}

impl Rejections {
    /// Adds up those with the same Source and status.
    pub(crate) fn sum(all: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut sums = BTreeMap::<_, Self>::new();
        for it in all {
            sums.entry((it.source.clone(), it.status)).and_modify(|sum| sum.reasons.merge(&it.reasons)).or_insert(it);
        }
        sums.into_values().collect()
    }
}

/// What has happened at one Source since the start of a worker, or of several.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SourceEvents {
    /// Messages by the label of their outcome.
    pub counts: BTreeMap<String, u64>,
    /// Webhooks that wait in memory until the inbox takes them.
    pub waiting_webhooks: u64,
    /// Messages that wait at the broker, if it tells.
    pub lag: Option<u64>,
    /// Since when the lag has been large.
    pub lagging_since: Option<Moment>,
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
    /// When the last message came that was stored as a new one, or was filtered.
    pub last_usable: Option<Moment>,
    /// The messages since then that were refused, or were dead letters on arrival.
    pub unusable: Option<Recent<()>>,
}

impl SourceEvents {
    /// Adds the events of another worker. If `is_partitioned`, each worker knows only the lag of its own partitions.
    pub fn add(&mut self, other: &Self, is_partitioned: bool) {
        for (outcome, count) in &other.counts {
            *self.counts.entry(outcome.clone()).or_default() += count;
        }
        self.waiting_webhooks += other.waiting_webhooks;
        self.lag = match self.lag.zip(other.lag) {
            Some((own, theirs)) if is_partitioned => Some(own + theirs),
            _ => self.lag.max(other.lag),
        };
        self.lagging_since = self.lagging_since.into_iter().chain(other.lagging_since).min_by_key(|it| it.time);
        self.warning = self.warning.take().or_else(|| other.warning.clone());
        Recent::merge_into(&mut self.doubtful_repeats, other.doubtful_repeats.as_ref());
        Recent::merge_into(&mut self.refusals, other.refusals.as_ref());
        self.last_usable = self.last_usable.into_iter().chain(other.last_usable).max_by_key(|it| it.time);
        let last_usable = self.last_usable;
        let is_current = |it: &Recent<()>| last_usable.is_none_or(|usable| it.last_at.is_after(usable));
        self.unusable.take_if(|it| !is_current(it));
        Recent::merge_into(&mut self.unusable, other.unusable.as_ref().filter(|it| is_current(it)));
        Recent::merge_into(&mut self.gaps, other.gaps.as_ref());
        Recent::merge_into(&mut self.rereadings, other.rereadings.as_ref());
        Recent::merge_into(&mut self.handshakes, other.handshakes.as_ref());
    }

    pub(crate) fn expire(&mut self) {
        Recent::expire(&mut self.doubtful_repeats);
        Recent::expire(&mut self.refusals);
        Recent::expire(&mut self.unusable);
        Recent::expire(&mut self.gaps);
        Recent::expire(&mut self.rereadings);
        Recent::expire(&mut self.handshakes);
    }
}
