//! Reads the records of the Relay's other live workers from a survey.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_core::ports::lanes::LaneOwnership;

use super::record::{Connector, Evidence, Health};
use crate::config::RelayConfig;

#[derive(Default)]
pub struct Peers {
    /// By worker. The text tells whether a record has to be parsed again.
    records: BTreeMap<String, (String, Health)>,
    /// Some worker has no record, because its release or its tables are older. It shares the lanes evenly.
    pub lacks_records: bool,
    /// There are other workers, and none at all has a record, so the table cannot store them.
    pub lacks_column: bool,
}

impl Peers {
    pub fn read(&mut self, survey: &LaneOwnership, own_name: &str, config: &RelayConfig) {
        let mut before = std::mem::take(self).records;
        for row in
            survey.workers.iter().filter(|it| it.live && it.relay_uid == config.relay_uid && it.worker != own_name)
        {
            let known = before.remove(&row.worker).filter(|(text, _)| Some(text) == row.health.as_ref());
            match known.or_else(|| Some((row.health.clone()?, parse(row.health.as_ref()?, config)?))) {
                Some(record) => _ = self.records.insert(row.worker.clone(), record),
                None => self.lacks_records = true,
            }
        }
        self.lacks_column = self.lacks_records && survey.workers.iter().all(|it| it.health.is_none());
    }

    pub fn named(&self) -> impl Iterator<Item = (&str, &Health)> {
        self.records.iter().map(|(name, (_, health))| (name.as_str(), health))
    }

    pub fn all(&self) -> impl Iterator<Item = &Health> {
        self.records.values().map(|(_, health)| health)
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

    /// The destinations that the rollout of a starting worker has yet to prove: those in use before it, and new ones.
    pub fn unproven_for(&self, own: &Health) -> BTreeSet<Connector> {
        let (same, earlier): (Vec<&Health>, Vec<&Health>) = self.running().partition(|it| it.has_template_of(own));
        let is_unproven = |destination: &&Connector| {
            if !same.is_empty() {
                return same.iter().all(|it| it.shows(destination, |it| it.is_unproven));
            }
            let is_upgrade = self.lacks_records && !self.lacks_column;
            is_upgrade || earlier.iter().any(|it| !it.shows(destination, |it| !it.has_delivered && !it.is_unproven))
        };
        own.destinations().map(|(destination, _)| destination).filter(is_unproven).cloned().collect()
    }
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
