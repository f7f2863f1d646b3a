//! Finds out which topics are changes of a table, for the destinations at which only those [hold their keys](super::holds).
//!
//! > A change holds its key for as long as it is a dead letter, whatever happens to the triggers.
//!
//! So a process forgets no topic, and learns them in three ways:
//! - from the changes that are in the outbox at its start, whose triggers may be gone,
//! - from the records of triggers, which name the changes that other workers will read,
//! - from each change that it reads, whose trigger may have lasted only for a moment.

use queuebox_core::{
    message::{Payload, State},
    ports::{Store, outbox::Polled, triggers::is_change},
    settings::{ChangeTopics, Holding},
};

use crate::config::RelayConfig;

/// The topics of those destinations.
struct Followers<'a>(Vec<&'a ChangeTopics>);

impl<'a> Followers<'a> {
    fn among(holdings: impl Iterator<Item = &'a Holding>) -> Self {
        let topics = holdings.filter_map(|holding| match holding {
            Holding::Changes(topics) => Some(topics),
            Holding::Nothing | Holding::Everything => None,
        });
        Self(topics.collect())
    }

    fn add(&self, topic: &str) {
        self.0.iter().for_each(|topics| topics.add(topic));
    }

    async fn add_recorded(&self, store: &dyn Store) {
        if self.0.is_empty() {
            return;
        }
        match store.change_topics().await {
            Ok(topics) => topics.iter().for_each(|topic| self.add(topic)),
            Err(fault) => tracing::debug!("cannot read the records of triggers: {fault}"),
        }
    }

    async fn add_stored(&self, store: &dyn Store, state: State) {
        if self.0.is_empty() {
            return;
        }
        match store.stored_change_topics(state).await {
            Ok(topics) => topics.iter().for_each(|topic| self.add(topic)),
            Err(fault) => tracing::warn!(state = state.as_str(), "cannot look for changes of tables: {fault}"),
        }
    }
}

/// Learns the topics at the start of a process: those of triggers, and those of the changes that have one of `states`.
pub async fn find_changes(store: &dyn Store, holdings: impl Iterator<Item = &Holding>, states: &[State]) {
    let followers = Followers::among(holdings);
    followers.add_recorded(store).await;
    for state in states {
        followers.add_stored(store, *state).await;
    }
}

/// Learns the topics of new triggers.
pub async fn follow_triggers(store: &dyn Store, config: &RelayConfig) {
    Followers::among(config.holdings()).add_recorded(store).await;
}

/// Learns the topics of the changes that a poll has read.
pub fn notice(config: &RelayConfig, polled: &Polled) {
    let mut followers = None;
    for row in polled.queues.iter().flatten().chain(&polled.rows).chain(&polled.fronts) {
        if let (Some(key), Payload::Loaded(payload)) = (&row.key, &row.payload)
            && is_change(&row.topic, key, payload)
        {
            followers.get_or_insert_with(|| Followers::among(config.holdings())).add(&row.topic);
        }
    }
}
