//! Finds the topics whose destination a rollout replaces, and keeps the [pairs](crate::outbox::replacements) in the database.

use std::collections::BTreeSet;

use queuebox_core::{
    Fault,
    ports::{Record, Store},
    routing::Router,
};

use crate::{
    config::RelayConfig,
    outbox::{
        evidence::{digest, routes::digest_of_delivery},
        replacements::{Pair, pair},
    },
    worker::peers::{Connector, WorkerRecord},
};

/// This many fit into a record. The oldest are forgotten.
const PAIRS_MAX: usize = 10;

/// A topic that another worker delivers to `theirs`, and that this one would deliver to `own` instead.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Takeover {
    pub topic: String,
    pub theirs: String,
    pub own: String,
}

/// Compares the destinations of each topic that `other` delivers. If several have left or joined, it is unknown which
/// belong together.
pub fn find(config: &RelayConfig, other: &WorkerRecord) -> Vec<Takeover> {
    let connectors = other.findings.connectors.keys().chain(other.findings.paused.keys());
    let names = Vec::from_iter(connectors.filter(|it| matches!(it, Connector::Destination(_))).map(Connector::name));
    let of_topic = |topic: &String| {
        let gets_topic = |name: &&str| other.rollout.routes.contains(&digest_of_delivery(topic, name));
        let theirs = BTreeSet::from_iter(names.iter().copied().filter(gets_topic));
        let own = BTreeSet::from_iter(config.plain_destinations(topic));
        let is_new = |name: &&str| !gets_topic(name);
        let left = Vec::from_iter(theirs.difference(&own).copied());
        let joined = Vec::from_iter(own.iter().copied().filter(is_new));
        let (&[theirs], &[own]) = (left.as_slice(), joined.as_slice()) else { return None };
        let takeover = Takeover { topic: topic.clone(), theirs: theirs.to_owned(), own: own.to_owned() };
        (!shares_a_route(config, pair(theirs, own))).then_some(takeover)
    };
    other.delivered_topics().filter_map(of_topic).collect()
}

/// Adds these takeovers to the stored pairs, and lets this worker route by all of them.
pub async fn exchange(store: &dyn Store, config: &RelayConfig, found: &BTreeSet<Takeover>) -> Result<(), Fault> {
    let record = Record::ReplacedDestinations { relay: digest(&config.relay_uid) };
    let stored: Vec<Pair> =
        store.record(record).await?.and_then(|it| serde_json::from_str(&it).ok()).unwrap_or_default();
    let mut pairs = stored.clone();
    pairs.retain(|pair| !shares_a_route(config, *pair));
    for new in found.iter().map(|it| pair(&it.theirs, &it.own)) {
        if !pairs.contains(&new) {
            pairs.insert(0, new);
        }
    }
    let kept = &pairs[..pairs.len().min(PAIRS_MAX)];
    if kept != stored {
        store.save_record(record, &serde_json::json!(kept).to_string()).await?;
    }
    config.replacements.set(pairs);
    Ok(())
}

/// A message of such a route has a copy for each of them, so neither may get that of the other.
fn shares_a_route(config: &RelayConfig, pair: Pair) -> bool {
    config.rules().any(|rule| pair.iter().all(|wanted| rule.destinations.iter().any(|name| digest(name) == *wanted)))
}
