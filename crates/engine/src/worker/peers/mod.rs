//! The records through which the workers of a Relay know of each other. This module reads them, and decides nothing.

mod record;
mod releases;

use std::collections::BTreeMap;

use queuebox_core::ports::lanes::{LaneOwnership, WorkerRow};

pub(super) use self::record::{CheckedTerms, Delays, Figures, Findings, RolloutSection, Standing, WorkerRecord};
pub(super) use self::releases::RELEASE;
pub use self::{record::Connector, releases::too_old_worker};
use crate::{config::RelayConfig, late::LateMessages, outbox::evidence::Evidence};

/// The records of the Relay's other live workers.
#[derive(Default)]
pub(super) struct Peers {
    /// By worker. The text tells whether a record has to be parsed again.
    records: BTreeMap<String, (String, WorkerRecord)>,
    /// A running worker of the last read of the lanes is gone.
    pub has_lost_one: bool,
}

impl Peers {
    pub fn read(&mut self, ownership: &LaneOwnership, own_name: &str, config: &RelayConfig) {
        let mut before = std::mem::take(&mut self.records);
        let record_of = |row: &WorkerRow| Some((row.health.clone()?, parse(row.health.as_ref()?, config)?));
        let is_peer = |row: &&WorkerRow| row.live && row.relay_uid == config.relay_uid && row.worker != own_name;
        for row in ownership.workers.iter().filter(is_peer) {
            let known = before.remove(&row.worker).filter(|(text, _)| Some(text) == row.health.as_ref());
            self.records.extend(known.or_else(|| record_of(row)).map(|record| (row.worker.clone(), record)));
        }
        self.has_lost_one = before.values().any(|(_, it)| !it.rollout.is_candidate);
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub fn named(&self) -> impl Iterator<Item = (&str, &WorkerRecord)> {
        self.records.iter().map(|(name, (_, record))| (name.as_str(), record))
    }

    pub fn all(&self) -> impl Iterator<Item = &WorkerRecord> {
        self.records.values().map(|(_, record)| record)
    }

    /// What the other workers with the routes of the worker `name` have checked, also those that have crashed.
    pub fn checked_by_same_routes(&self, ownership: &LaneOwnership, name: &str) -> Vec<CheckedTerms> {
        let terms = |row: &WorkerRow| match self.records.get(&row.worker) {
            Some((_, record)) => Some(record.checked_terms.clone()),
            None => Some(serde_json::from_str::<WorkerRecord>(row.health.as_ref()?).ok()?.checked_terms),
        };
        let others = ownership.workers.iter().filter(|row| row.worker != name && has_routes_of(ownership, row, name));
        others.filter_map(terms).collect()
    }

    /// Those that have passed their rollout check.
    pub fn running(&self) -> impl Iterator<Item = &WorkerRecord> {
        self.all().filter(|it| !it.rollout.is_candidate)
    }
}

/// Whether the routes of a worker have the same hash as those of the worker `name`.
pub(super) fn has_routes_of(ownership: &LaneOwnership, worker: &WorkerRow, name: &str) -> bool {
    let own = ownership.workers.iter().find(|row| row.worker == name);
    own.is_some_and(|own| own.config.rsplit('/').next() == worker.config.rsplit('/').next())
}

/// Returns the late messages in the records of all live workers.
pub fn recorded_late_messages(ownership: &LaneOwnership) -> Vec<LateMessages> {
    let texts = ownership.workers.iter().filter(|it| it.live).filter_map(|it| it.health.as_deref());
    texts.filter_map(|text| serde_json::from_str::<Delays>(text).ok()).flat_map(|it| it.late).collect()
}

/// Reads a record, and gives renamed Destinations their current names.
///
/// A renamed Destination must still connect. Its deliveries are not compared, because workers with the former name could
/// not deliver the rows that a trial has given the new one.
pub(super) fn parse(text: &str, config: &RelayConfig) -> Option<WorkerRecord> {
    let mut record: WorkerRecord = serde_json::from_str(text).ok()?;
    let connectors = &mut record.findings.connectors;
    for (former, current) in config.routes.iter().flat_map(|route| &route.former_names) {
        if let Some(Evidence { connection, .. }) = connectors.remove(&Connector::Destination(former.clone())) {
            let evidence = Evidence { connection, is_unproven: true, is_renamed: true, ..Evidence::default() };
            connectors.insert(Connector::Destination(current.clone()), evidence);
        }
    }
    Some(record)
}
