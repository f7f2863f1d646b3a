//! The messages that end without a delivery. A new worker names those that it would end, and the running workers
//! answer which of them they have ended too.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_core::{
    message::DeadCode,
    ports::{endpoints::Recipient, outbox::FoundRow},
};
use tokio::time::Instant;

use super::{Digest, attempts::RecentTopics, digest};
use crate::outbox::trial::NonDelivery;

/// The most topics of each list of a trial.
const TOPICS_MAX: usize = 1_000;
/// The most messages that stand for a topic.
pub const MESSAGES_MAX: usize = 100;

#[derive(Default)]
pub struct Endings {
    /// The topics of which messages have ended, and those of them that had no route.
    pub topics: RecentTopics,
    pub unrouted_topics: RecentTopics,
    /// The messages that new workers would end, each with whether it has ended here too.
    pub watched: BTreeMap<Digest, bool>,
    /// `None` for a worker that is ready.
    pub trial: Option<TrialResults>,
}

/// What a worker on trial has done with its messages.
#[derive(Default)]
pub struct TrialResults {
    /// The routes that an evaluation has chosen. The row only shows their destinations, which routes may share.
    matched_routes: BTreeSet<usize>,
    /// The routes that have sent a message on, and the topics of these messages.
    pub used_routes: BTreeSet<usize>,
    pub routed_topics: BTreeSet<String>,
    /// For each topic and destination that has had a result, whether any message was delivered.
    pub deliveries: BTreeMap<(String, String), bool>,
    /// The code and the messages of each ending and topic, since the last read of the lanes.
    pub withheld: BTreeMap<(NonDelivery, String), (&'static str, BTreeSet<Digest>)>,
}

impl Endings {
    pub fn is_on_trial(&self) -> bool {
        self.trial.is_some()
    }

    pub fn is_watching(&self) -> bool {
        !self.watched.is_empty()
    }

    pub fn matched(&mut self, route: Option<usize>) {
        if let Some(trial) = &mut self.trial {
            trial.matched_routes.extend(route);
        }
    }

    pub fn routed(&mut self, row: &FoundRow, routes: Vec<usize>) {
        let Some(trial) = self.trial.as_mut().filter(|_| !routes.is_empty()) else { return };
        trial.used_routes.extend(routes.into_iter().filter(|route| trial.matched_routes.contains(route)));
        if trial.routed_topics.len() < TOPICS_MAX {
            trial.routed_topics.insert(row.topic.clone());
        }
    }

    /// Notes a delivery or a dead letter at the destination of a row.
    pub fn note_result(&mut self, row: &FoundRow, is_delivered: bool) {
        let Some(trial) = &mut self.trial else { return };
        let destination = Recipient::parse(row.destination.as_deref().unwrap_or_default()).name;
        let key = (row.topic.clone(), destination.to_owned());
        if trial.deliveries.len() < TOPICS_MAX || trial.deliveries.contains_key(&key) {
            *trial.deliveries.entry(key).or_default() |= is_delivered;
        }
    }

    pub fn ended(&mut self, row: &FoundRow, ending: NonDelivery, code: &'static str, now: Instant) {
        self.topics.add(row, now);
        if code == DeadCode::NoRoute.as_str() {
            self.unrouted_topics.add(row, now);
        }
        if ending == NonDelivery::Undeliverable {
            self.note_result(row, false);
        }
        self.answer(row, NonDelivery::Dropped);
        self.answer(row, NonDelivery::Undeliverable);
        if let Some(trial) = self.trial.as_mut().filter(|it| it.withheld.len() < TOPICS_MAX) {
            let (_, messages) = trial.withheld.entry((ending, row.topic.clone())).or_insert((code, BTreeSet::new()));
            if messages.len() < MESSAGES_MAX {
                messages.insert(name(row, ending));
            }
        }
    }

    /// Notes that a message fares no better here than with this ending of a new worker.
    pub fn answer(&mut self, row: &FoundRow, ending: NonDelivery) {
        if self.is_watching() {
            self.watched.entry(name(row, ending)).and_modify(|has_ended| *has_ended = true);
        }
    }
}

/// How records name a message. The ending is a part of it, because a failed attempt excuses no mistake in the routes.
fn name(row: &FoundRow, ending: NonDelivery) -> Digest {
    digest((row.position.id.to_string(), ending == NonDelivery::Undeliverable))
}
