//! Reads the records of the Relay's other live workers from a survey.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_core::ports::lanes::{LaneOwnership, WorkerRow};

use super::record::{Connector, Health};
use crate::{
    config::RelayConfig,
    outbox::evidence::{Connection, Deliveries, Evidence},
};

#[derive(Default)]
pub struct Peers {
    /// By worker. The text tells whether a record has to be parsed again.
    records: BTreeMap<String, (String, Health)>,
    /// A running worker of the last survey is gone.
    pub has_lost_one: bool,
}

impl Peers {
    pub fn read(&mut self, survey: &LaneOwnership, own_name: &str, config: &RelayConfig) {
        let mut before = std::mem::take(self).records;
        let record_of = |row: &WorkerRow| Some((row.health.clone()?, parse(row.health.as_ref()?, config)?));
        for row in
            survey.workers.iter().filter(|it| it.live && it.relay_uid == config.relay_uid && it.worker != own_name)
        {
            let known = before.remove(&row.worker).filter(|(text, _)| Some(text) == row.health.as_ref());
            self.records.extend(known.or_else(|| record_of(row)).map(|record| (row.worker.clone(), record)));
        }
        self.has_lost_one = before.values().any(|(_, it)| !it.is_candidate);
    }

    pub fn named(&self) -> impl Iterator<Item = (&str, &Health)> {
        self.records.iter().map(|(name, (_, health))| (name.as_str(), health))
    }

    pub fn all(&self) -> impl Iterator<Item = &Health> {
        self.records.values().map(|(_, health)| health)
    }

    /// Those whose routes have the same hash as those of the worker `name`.
    pub fn with_routes_of(&self, survey: &LaneOwnership, name: &str) -> impl Iterator<Item = &Health> {
        let hash = |name: &str| survey.workers.iter().find(|it| it.worker == name)?.config.rsplit('/').next();
        self.named().filter(move |(other, _)| hash(other) == hash(name)).map(|(_, health)| health)
    }

    /// Those that have passed their rollout check.
    pub fn running(&self) -> impl Iterator<Item = &Health> {
        self.all().filter(|it| !it.is_candidate)
    }

    /// Whether another worker needs to know if this one can connect.
    pub fn ask_about(&self, connector: &Connector) -> bool {
        self.all().any(|other| match connector {
            _ if other.is_candidate => !other.shows(connector, Evidence::connects),
            Connector::Destination(_) => other.shows(connector, Evidence::cannot_connect),
            Connector::Source(_) => false,
        })
    }

    /// Whether the workers before this worker's template deliver to a destination, or did. `None` if no worker knows.
    pub fn delivered_before(&self, own: &Health, destination: &Connector) -> Option<bool> {
        let (same, earlier): (Vec<&Health>, Vec<&Health>) = self.running().partition(|it| it.has_template_of(own));
        let delivers = |it: &Evidence| match it.deliveries {
            Deliveries::Succeed => !it.cannot_connect(),
            Deliveries::None => it.delivered_before,
            Deliveries::Doubtful | Deliveries::Fail => false,
        };
        let of_earlier = earlier.iter().filter_map(|it| it.evidence(destination)).map(delivers).max();
        of_earlier.or_else(|| same.iter().filter_map(|it| it.evidence(destination)).map(|it| it.delivered_before).min())
    }

    /// The destinations that the rollout of a starting worker has yet to prove: those in use before it, and new ones.
    pub fn unproven_for(&self, own: &Health) -> BTreeSet<Connector> {
        let (same, earlier): (Vec<&Health>, Vec<&Health>) = self.running().partition(|it| it.has_template_of(own));
        let is_unproven = |destination: &&Connector| {
            if !same.is_empty() {
                return same.iter().all(|it| it.shows(destination, |it| it.is_unproven));
            }
            earlier.iter().any(|it| !it.shows(destination, |it| !it.has_delivered && !it.is_unproven))
        };
        own.destinations().map(|(destination, _)| destination).filter(is_unproven).cloned().collect()
    }
}

/// Reads the record of a worker on other tables. It is never renewed, and such a worker checks no connections for this one.
/// So each connection counts as working, unless its deliveries fail.
pub fn parse_remote(text: &str, config: &RelayConfig) -> Option<Health> {
    let mut health = parse(text, config)?;
    for evidence in health.connectors.values_mut() {
        let fails = evidence.deliveries == Deliveries::Fail;
        evidence.connection = if fails { Connection::Fails(String::new()) } else { Connection::Works };
    }
    health.paused.clear();
    Some(health)
}

/// A renamed Destination must still connect. Its deliveries are not compared, because workers with the former name could
/// not deliver the rows that a trial has given the new one.
fn parse(text: &str, config: &RelayConfig) -> Option<Health> {
    let mut health: Health = serde_json::from_str(text).ok()?;
    for (former, current) in config.routes.iter().flat_map(|route| &route.former_names) {
        if let Some(Evidence { connection, .. }) = health.connectors.remove(&Connector::Destination(former.clone())) {
            let evidence = Evidence { connection, is_unproven: true, is_renamed: true, ..Evidence::default() };
            health.connectors.insert(Connector::Destination(current.clone()), evidence);
        }
    }
    Some(health)
}
