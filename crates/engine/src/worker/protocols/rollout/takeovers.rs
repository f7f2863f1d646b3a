//! Finds the destinations that a rollout replaces, so that its check can try the new ones.
//!
//! The running workers can [move](crate::outbox::moves) the copies of such a trial back to the destinations that have left.

use std::collections::BTreeSet;

use queuebox_core::routing::Router;

use crate::{
    config::RelayConfig,
    outbox::evidence::{Evidence, routes::digest_of_delivery},
    worker::peers::{Connector, WorkerRecord},
};

/// A topic that another worker delivers to `theirs`, and that this one would deliver to `own` instead.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Takeover {
    pub topic: String,
    pub theirs: String,
    pub own: String,
}

/// Compares the destinations of each topic that `other` delivers. If several have left, it is unknown which belong
/// together, so each new one must do as well as the best of them.
pub fn find(config: &RelayConfig, other: &WorkerRecord) -> Vec<Takeover> {
    let mut takeovers = Vec::new();
    for topic in other.delivered_topics() {
        let gets_topic = |name: &str| other.rollout.routes.contains(&digest_of_delivery(topic, name));
        let own = BTreeSet::from_iter(config.candidates(topic, None).flat_map(|rule| rule.destinations));
        let connectors = other.findings.connectors.keys().chain(other.findings.paused.keys());
        let left = connectors
            .filter(|it| matches!(it, Connector::Destination(name) if gets_topic(name) && !own.contains(name)));
        let Some(best) = left.min_by_key(|it| !other.shows(it, Evidence::delivers)) else { continue };
        takeovers.extend(own.into_iter().filter(|name| !gets_topic(name)).map(|name| Takeover {
            topic: topic.clone(),
            theirs: best.name().to_owned(),
            own: name.clone(),
        }));
    }
    takeovers
}
