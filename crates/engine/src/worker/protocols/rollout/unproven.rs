//! Marks the destinations that no message has reached since the rollout of a worker's template.

use std::collections::BTreeSet;

use crate::{
    outbox::evidence::{Deliveries, Evidence},
    worker::peers::{Connector, Peers, WorkerRecord},
};

/// `None` until the first read of the lanes.
#[derive(Default)]
pub struct Unproven(Option<BTreeSet<Connector>>);

impl Unproven {
    /// Marks them in the `new` record of this worker. `old` is its last one.
    pub fn mark(&mut self, new: &mut WorkerRecord, old: &WorkerRecord, peers: &Peers) {
        if new.rollout.template.is_none() {
            return;
        }
        let unproven = self.0.get_or_insert_with(|| at_the_start(new, peers));
        for worker in peers.all().filter(|it| it.has_template_of(new)).chain([&*new]) {
            unproven.retain(|destination| !worker.shows(destination, |it| it.has_delivered));
        }
        let all = new.findings.connectors.iter_mut().chain(&mut new.findings.paused);
        for (connector, evidence) in all.filter(|it| unproven.contains(it.0)) {
            let known = old.evidence(connector).is_some_and(|it| it.delivered_before);
            evidence.is_unproven = true;
            evidence.delivered_before = delivered_before(old, peers, connector).unwrap_or(known);
        }
    }
}

/// The destinations that the rollout of a starting worker has yet to prove: those in use before it, and new ones.
fn at_the_start(own: &WorkerRecord, peers: &Peers) -> BTreeSet<Connector> {
    let (same, earlier): (Vec<_>, Vec<_>) = peers.running().partition(|it| it.has_template_of(own));
    let is_unproven = |destination: &&Connector| {
        if !same.is_empty() {
            return same.iter().all(|it| it.shows(destination, |it| it.is_unproven));
        }
        earlier.iter().any(|it| !it.shows(destination, |it| !it.has_delivered && !it.is_unproven))
    };
    own.destinations().map(|(destination, _)| destination).filter(is_unproven).cloned().collect()
}

/// Whether the workers before this worker's template deliver to a destination, or did. `None` if no worker knows.
fn delivered_before(own: &WorkerRecord, peers: &Peers, destination: &Connector) -> Option<bool> {
    let (same, earlier): (Vec<_>, Vec<_>) = peers.running().partition(|it| it.has_template_of(own));
    let delivers = |it: &Evidence| match it.deliveries {
        Deliveries::Succeed => !it.cannot_connect(),
        Deliveries::None => it.delivered_before,
        Deliveries::Doubtful | Deliveries::Fail => false,
    };
    let of_earlier = earlier.iter().filter_map(|it| it.evidence(destination)).map(delivers).max();
    of_earlier.or_else(|| same.iter().filter_map(|it| it.evidence(destination)).map(|it| it.delivered_before).min())
}
