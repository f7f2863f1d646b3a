//! What the deliveries of this worker show. The dispatcher records them.
//!
//! Keys are spread over lanes by chance. So this counts lanes instead of messages: bad messages then hit all workers
//! alike, and one busy key decides nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use queuebox_core::{Class, Fault, Lane, LaneSet, Signal, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{Deliveries, Digest, Evidence, Refusal, consensus::Tracker, digest, endings::Endings};
use crate::outbox::trial::NonDelivery;

/// Failures are a [`Refusal`] after this many attempts.
const REFUSAL_ATTEMPTS: u32 = 3;
/// A worker that has never delivered waits this long for those attempts, because its retries may be minutes apart.
const REFUSAL_AFTER: Duration = Duration::from_secs(20);
/// Failures count only after this long without a success, because errors often come faster than successes.
const GRACE: Duration = Duration::from_secs(4);
/// Failures in up to this many lanes may be the fault of their messages.
const DOUBTFUL_LANES: u32 = 2;
const WIDESPREAD_LANES: u32 = 6;
/// Fewer groups than this may fail on their own, unless another worker delivers to them.
const WIDESPREAD_GROUPS: usize = 6;
/// A [`Refusal`] names up to this many messages.
const MESSAGES_MAX: usize = 8;
const RELIABLE_FOR: Duration = Duration::from_secs(60);
const IN_USE_FOR: Duration = Duration::from_secs(600);
const TOPIC_KEPT_FOR: Duration = Duration::from_secs(3_600);
pub const TOPICS_MAX: usize = 100;
const TOPIC_BYTES_MAX: usize = 255;

#[derive(Default)]
pub struct Attempts {
    /// In the order of the Relay's destinations.
    pub destinations: Vec<DestinationAttempts>,
    pub delivered_topics: RecentTopics,
    pub endings: Endings,
    /// The messages that have failed for other workers, each with whether it has failed here too.
    pub watched: BTreeMap<String, bool>,
}

#[derive(Default, Clone)]
pub struct DestinationAttempts {
    pub delivered_at: Option<Instant>,
    pub failed_at: Option<Instant>,
    /// That of its latest delivery.
    lane: Option<Lane>,
    pub receiver: Tracker,
    /// An attempt has got no response since the last check of the connection.
    pub needs_check: bool,
    /// The groups that fail for other workers, each with whether this one has delivered to it since.
    pub watched_groups: BTreeMap<Digest, bool>,
    /// The same groups, each with whether it has failed here too.
    pub failing_groups: BTreeMap<Digest, bool>,
    /// A new worker has failures that no outage explains, so an outage here must not excuse them.
    pub is_rejected_elsewhere: bool,
    /// It has had such a failure itself, since its last success.
    is_rejected: bool,
    /// The lanes whose latest message was delivered, and those whose latest message failed.
    good_lanes: LaneSet,
    bad_lanes: LaneSet,
    failures: Option<Failures>,
}

/// The failures since the last success.
#[derive(Clone)]
struct Failures {
    since: Instant,
    attempts: u32,
    lanes: LaneSet,
    messages: BTreeSet<String>,
    groups: BTreeSet<Digest>,
    reason: String,
}

/// Each has the time and the lane of its latest message.
#[derive(Default)]
pub struct RecentTopics(foldhash::HashMap<String, (Instant, Lane)>);

impl Attempts {
    pub fn delivered(&mut self, destination: usize, row: &FoundRow, group: Option<&str>, now: Instant) {
        let Some(attempts) = self.destinations.get_mut(destination) else { return };
        (attempts.delivered_at, attempts.failures, attempts.needs_check) = (Some(now), None, false);
        attempts.is_rejected = false;
        attempts.lane = Some(row.lane);
        attempts.receiver.succeeded();
        attempts.good_lanes.insert(row.lane);
        attempts.bad_lanes.remove(row.lane);
        if let Some(group) = group.filter(|_| !attempts.watched_groups.is_empty()) {
            attempts.watched_groups.entry(digest(group)).and_modify(|has_delivered| *has_delivered = true);
        }
        self.delivered_topics.add(row, now);
        self.endings.note_result(row, true);
    }

    /// The lane of the latest delivery to each destination, and then those of the topics, the newest first.
    pub fn latest_lanes(&self) -> Vec<Lane> {
        let of_destinations = self.destinations.iter().filter_map(|it| it.delivered_at.zip(it.lane));
        let mut lists = [Vec::from_iter(of_destinations), Vec::from_iter(self.delivered_topics.0.values().copied())];
        lists.iter_mut().for_each(|list| list.sort_unstable_by(|first, second| second.cmp(first)));
        lists.into_iter().flatten().map(|(_, lane)| lane).collect()
    }

    /// Notes the failure of a message that may have failed for another worker before.
    pub fn failed_too(&mut self, destination: usize, row: &FoundRow, group: Option<&str>, fault: &Fault) {
        let Some(attempts) = self.destinations.get_mut(destination) else { return };
        if attempts.is_rejected_elsewhere && may_be_outage(fault) {
            return;
        }
        if let Some(group) = group {
            attempts.failing_groups.entry(digest(group)).and_modify(|has_failed| *has_failed = true);
        }
        self.watched.entry(row.position.id.to_string()).and_modify(|has_failed| *has_failed = true);
        self.endings.answer(row, NonDelivery::Undeliverable);
    }

    /// Counts a failure against this worker. It is no attempt if the message has only shared the request that failed.
    pub fn failed(
        &mut self,
        destination: usize,
        row: &FoundRow,
        group: Option<&str>,
        fault: &Fault,
        is_attempt: bool,
        now: Instant,
    ) {
        // All workers share a rate limit, so it says nothing about the one that meets it.
        let attempts = self.destinations.get_mut(destination).filter(|_| fault.signal != Signal::RateLimited);
        let Some(attempts) = attempts else { return };
        let id = row.position.id.to_string();
        attempts.failed_at = Some(now);
        attempts.needs_check |= matches!(fault.class, Class::NotConnected | Class::Ambiguous);
        // A message that already failed while others succeeded is probably a bad one.
        if row.version.attempt > 0 && attempts.failures.as_ref().is_none_or(|it| !it.messages.contains(&id)) {
            return;
        }
        attempts.is_rejected |= !may_be_outage(fault);
        attempts.good_lanes.remove(row.lane);
        attempts.bad_lanes.insert(row.lane);
        let failures = attempts.failures.get_or_insert_with(|| Failures {
            since: now,
            attempts: 0,
            lanes: LaneSet::EMPTY,
            messages: BTreeSet::new(),
            groups: BTreeSet::new(),
            reason: format!("every attempt failed: {}", queuebox_core::redact::redact(&fault.detail)),
        });
        failures.attempts = failures.attempts.saturating_add(1);
        failures.lanes.insert(row.lane);
        if failures.groups.len() < WIDESPREAD_GROUPS {
            failures.groups.extend(group.map(digest));
        }
        if is_attempt && failures.messages.len() < MESSAGES_MAX {
            failures.messages.insert(id);
        }
    }
}

impl DestinationAttempts {
    /// The time and the lane of its latest delivery, if it is in use.
    pub fn latest(&self, now: Instant) -> Option<(Instant, Lane)> {
        self.delivered_at.filter(|at| now - *at < IN_USE_FOR).zip(self.lane)
    }

    pub fn forget_failures(&mut self) {
        (self.failures, self.bad_lanes) = (None, LaneSet::EMPTY);
    }

    /// Whether its failures will be a [`Refusal`] within [`REFUSAL_AFTER`], unless a message is delivered.
    pub fn is_close_to_refusal(&self, now: Instant) -> bool {
        self.failures.as_ref().is_some_and(|it| !it.messages.is_empty() && now - it.since < REFUSAL_AFTER)
    }

    /// `delivered_elsewhere` has those of its failing groups to which other workers deliver.
    pub fn evidence(&self, owned: LaneSet, delivered_elsewhere: &BTreeSet<Digest>, now: Instant) -> Evidence {
        let is_of_groups = |groups: &BTreeSet<Digest>| {
            (1..WIDESPREAD_GROUPS).contains(&groups.len()) && groups.is_disjoint(delivered_elsewhere)
        };
        let delivered_within = |limit| self.delivered_at.is_some_and(|at| now - at < limit);
        let lasting = self.failures.as_ref().filter(|it| now - it.since >= GRACE);
        let is_refusal = |it: &&Failures| {
            let has_waited = self.delivered_at.is_none() && now - it.since >= REFUSAL_AFTER;
            !it.messages.is_empty() && (it.attempts >= REFUSAL_ATTEMPTS || has_waited)
        };
        let (good, bad) = (self.good_lanes.len(), self.bad_lanes.len());
        let deliveries = match lasting {
            None if self.delivered_at.is_some() => Deliveries::Succeed,
            None if self.failures.is_none() => Deliveries::None,
            Some(failures) if failures.lanes.len() <= DOUBTFUL_LANES && good > bad => Deliveries::Doubtful,
            _ => Deliveries::Fail,
        };
        Evidence {
            deliveries,
            has_delivered: self.delivered_at.is_some(),
            is_in_use: delivered_within(IN_USE_FOR),
            is_reliable: lasting.is_none()
                && delivered_within(RELIABLE_FOR)
                && self.good_lanes.intersect(owned).len() > 2 * self.bad_lanes.intersect(owned).len(),
            delivered_groups: confirmed(&self.watched_groups),
            failing_groups: confirmed(&self.failing_groups),
            is_outage: deliveries == Deliveries::Fail && !self.is_rejected,
            is_rejected: self.is_rejected && self.delivered_at.is_none(),
            refusal: lasting.filter(is_refusal).map(|failures| Refusal {
                reason: failures.reason.clone(),
                messages: failures.messages.clone(),
                groups: failures.groups.clone(),
                is_widespread: failures.lanes.len() >= WIDESPREAD_LANES && !is_of_groups(&failures.groups),
            }),
            ..Evidence::default()
        }
    }
}

impl RecentTopics {
    pub fn add(&mut self, row: &FoundRow, now: Instant) {
        if let Some(latest) = self.0.get_mut(&row.topic) {
            *latest = (now, row.lane);
        } else if self.0.len() < TOPICS_MAX && row.topic.len() <= TOPIC_BYTES_MAX {
            self.0.insert(row.topic.clone(), (now, row.lane));
        }
    }

    pub fn current(&mut self, now: Instant) -> BTreeSet<String> {
        self.0.retain(|_, (seen_at, _)| now - *seen_at < TOPIC_KEPT_FOR);
        self.0.keys().cloned().collect()
    }
}

fn may_be_outage(fault: &Fault) -> bool {
    matches!(fault.class, Class::NotConnected | Class::Ambiguous)
        || !matches!(fault.signal, Signal::None | Signal::Rejected(_))
}

/// Replaces what other workers ask about, and keeps the answers that are known.
pub fn watch<'a, T: Ord + Clone + 'a>(watched: &mut BTreeMap<T, bool>, asked: impl Iterator<Item = &'a T>) {
    *watched = asked.map(|it| (it.clone(), watched.get(it) == Some(&true))).collect();
}

/// What has happened here, of all that other workers ask about.
pub fn confirmed<T: Ord + Clone>(watched: &BTreeMap<T, bool>) -> BTreeSet<T> {
    watched.iter().filter(|(_, has_happened)| **has_happened).map(|(it, _)| it.clone()).collect()
}
