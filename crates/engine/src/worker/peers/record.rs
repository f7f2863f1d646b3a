//! What a worker writes into `queuebox_worker.health`: one section for each [protocol](crate::worker::protocols).
//!
//! It is JSON that the release before and the one after read, so add fields, but never change one. Its times are only shown:
//! its writer removes what has expired, and the writer's lease shows that it is current. Routes without a login show its reasons.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use queuebox_core::Lane;
use serde::{Deserialize, Serialize};

use crate::{
    late::LateMessages,
    lease::AttemptCounts,
    outbox::{
        CountsByScope,
        evidence::{Digest, Evidence, consensus::Observations},
    },
    source_events::{Rejections, SourceEvents},
    trouble::Trouble,
    worker::shares::Reservations,
};

/// For each lane of the outbox, the last term in which its rows are known to fit the routes.
pub type CheckedTerms = BTreeMap<Lane, i64>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkerRecord {
    /// The version of its program. Records of 0.3 and earlier have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    #[serde(flatten)]
    pub findings: Findings,
    #[serde(flatten)]
    pub rollout: RolloutSection,
    #[serde(flatten)]
    pub standing: Standing,
    /// Its [shares](crate::worker::shares) of the limits, by Destination.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: BTreeMap<String, Reservations>,
    /// Its part in the [consensus](crate::outbox::evidence::consensus) on each Destination.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub receivers: BTreeMap<String, Observations>,
    /// Its requests to receivers that may have a rate limit, by Destination.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub throttles: BTreeMap<String, CountsByScope>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub checked_terms: CheckedTerms,
    /// It may have taken over lanes from a crashed worker with other or unknown routes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_met_other_crash: bool,
    #[serde(flatten)]
    pub figures: Figures,
    #[serde(flatten)]
    pub delays: Delays,
}

/// What works for a worker. The rollout check and the choice of the serving workers both compare it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Findings {
    /// Its Sources and Destinations, without those that are paused.
    pub connectors: BTreeMap<Connector, Evidence>,
    /// The Destinations that `queuebox pause` has paused.
    pub paused: BTreeMap<Connector, Evidence>,
    /// Messages of another worker's [`Refusal`](crate::outbox::evidence::Refusal) that have failed for this one too.
    pub also_failed: BTreeSet<String>,
}

/// A worker's part in the rollout check, as a new worker or as a running one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutSection {
    /// The same for all pods with the same manifests, image and settings. `None` outside of Kubernetes.
    pub template: Option<String>,
    /// It has not passed its rollout check yet.
    pub is_candidate: bool,
    /// Topics that it has delivered recently, without those of the next field.
    pub topics: BTreeSet<String>,
    /// Topics that it has delivered recently, and of which other messages had no route.
    pub partly_routed_topics: BTreeSet<String>,
    /// The [digests of its routes](crate::outbox::evidence::routes).
    pub routes: BTreeSet<Digest>,
    /// The indexes of the routes that have sent a message on in its trial.
    pub used_routes: BTreeSet<usize>,
    /// Messages that it would have ended in its trial.
    pub withheld: BTreeSet<Digest>,
    /// Such messages of another worker that this one has not delivered either.
    pub also_ended: BTreeSet<Digest>,
    /// For each of its destinations that the running workers lack, the one from which it takes over a topic.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub predecessors: BTreeMap<String, String>,
    /// The destinations for which its trial has had no message, by the names that the running workers know.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub wanted_lanes: BTreeSet<Connector>,
    /// It has delivered to such a destination, and has yet to give that lane to the new worker.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub owes_lane: bool,
}

/// Whether a worker wants lanes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Standing {
    /// It wants no lanes of the outbox.
    pub is_aside: bool,
    /// It wants no lanes of either table. It sets `is_aside` too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_stopping: bool,
    /// What fails for it that has worked for another worker.
    pub trouble: Option<String>,
}

/// What a worker has counted. It renews this every few seconds, and only next to other workers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// Its attempts since its start, by Destination.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub attempts: BTreeMap<String, AttemptCounts>,
    /// What has happened at its Sources, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: BTreeMap<String, SourceEvents>,
    /// The requests that it has rejected recently.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejections: Vec<Rejections>,
}

/// Why messages in a worker's lanes wait.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Delays {
    /// Its late messages, for each Destination that has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub late: Vec<LateMessages>,
    /// Its rows wait because another worker has newer routes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_outdated_routes: bool,
    /// What is wrong with each Destination that has trouble.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub troubles: BTreeMap<String, Trouble>,
}

/// A Source or Destination.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", from = "String")]
pub enum Connector {
    /// The Source of this name.
    Source(String),
    /// The Destination of this name.
    Destination(String),
}

impl WorkerRecord {
    /// Uses only ASCII, which a database of any encoding returns unchanged.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for unit in serde_json::to_string(self).unwrap_or_default().encode_utf16() {
            match u8::try_from(unit) {
                Ok(byte) if byte.is_ascii() => text.push(byte.into()),
                _ => text += &format!("\\u{unit:04x}"),
            }
        }
        text
    }

    /// Whether nothing is under way that needs further reads of the lanes: a rollout, a stop, a comparison or a division of limits.
    pub fn is_settled(&self) -> bool {
        let is_in_question = self.findings.connectors.values().any(|it| it.cannot_connect() || it.refusal.is_some())
            || self.receivers.values().any(|it| !it.messages.is_empty());
        let is_serving = !self.rollout.is_candidate && !self.standing.is_aside && self.standing.trouble.is_none();
        is_serving && self.shares.is_empty() && self.throttles.is_empty() && !is_in_question
    }

    pub fn has_template_of(&self, other: &Self) -> bool {
        self.rollout.template.is_some() && self.rollout.template == other.rollout.template
    }

    /// Whether it has this connector, with evidence that passes `test`.
    pub fn shows(&self, connector: &Connector, test: impl FnOnce(&Evidence) -> bool) -> bool {
        self.findings.connectors.get(connector).is_some_and(test)
    }

    pub fn predecessor(&self, connector: &Connector) -> Option<Connector> {
        let Connector::Destination(name) = connector else { return None };
        self.rollout.predecessors.get(name).cloned().map(Connector::Destination)
    }

    /// Its evidence for a connector, and for the destinations that take over from it.
    pub fn counterparts<'a>(&'a self, connector: &'a Connector) -> impl Iterator<Item = &'a Evidence> {
        let is_counterpart = move |it: &Connector| it == connector || self.predecessor(it).as_ref() == Some(connector);
        self.findings.connectors.iter().filter(move |(it, _)| is_counterpart(it)).map(|(_, evidence)| evidence)
    }

    /// What it knows about a connector, even if a user has paused that.
    pub fn evidence(&self, connector: &Connector) -> Option<&Evidence> {
        self.findings.connectors.get(connector).or_else(|| self.findings.paused.get(connector))
    }

    /// The destinations whose lanes it asks for. A worker that stops keeps its record, but asks for nothing.
    pub fn wanted_lanes(&self) -> impl Iterator<Item = &Connector> {
        self.rollout.wanted_lanes.iter().filter(|_| !self.standing.is_aside)
    }

    pub fn delivered_topics(&self) -> impl Iterator<Item = &String> {
        self.rollout.topics.iter().chain(&self.rollout.partly_routed_topics)
    }

    pub fn destinations(&self) -> impl Iterator<Item = (&Connector, &Evidence)> {
        self.findings.connectors.iter().filter(|(connector, _)| matches!(connector, Connector::Destination(_)))
    }
}

impl Connector {
    /// The name in its manifest.
    pub fn name(&self) -> &str {
        let (Self::Source(name) | Self::Destination(name)) = self;
        name
    }
}

impl fmt::Display for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source(name) => write!(f, "Source {name}"),
            Self::Destination(name) => write!(f, "Destination {name}"),
        }
    }
}

impl From<Connector> for String {
    fn from(connector: Connector) -> Self {
        connector.to_string()
    }
}

impl From<String> for Connector {
    fn from(text: String) -> Self {
        match text.split_once(' ').unwrap_or_default() {
            ("Destination", name) => Self::Destination(name.to_owned()),
            (_, name) => Self::Source(name.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::outbox::evidence::digest;

    #[test]
    fn digests_stay_the_same() {
        assert_eq!(digest(1), 0x340c_a71c);
    }

    #[test]
    fn a_stored_record_is_read_and_written_as_ascii() {
        let stored = r#"{"isAside": true, "later": 1, "topics": ["größe.📦"], "checkedTerms": {"3": 7},
            "connectors": {"Destination out": {"connection": {"Fails": "refused"}, "deliveries": "Fail"}}}"#;
        let record: WorkerRecord = serde_json::from_str(stored).unwrap();
        assert!(record.standing.is_aside);
        assert!(record.shows(&Connector::Destination("out".into()), Evidence::cannot_connect));
        assert!(record.to_text().is_ascii());
        assert_eq!(serde_json::from_str::<WorkerRecord>(&record.to_text()).unwrap(), record);
    }

    #[test]
    fn records_of_the_last_release_keep_all_their_fields() {
        let dump = include_str!("../../../../../tests/releases/3f908950/sqlite.sql");
        let rows = Vec::from_iter(dump.lines().filter(|line| line.starts_with("INSERT INTO queuebox_worker ")));
        assert_eq!(rows.len(), 2);
        for row in rows {
            let text = row[row.find('{').unwrap()..=row.rfind('}').unwrap()].replace("''", "'");
            let written = serde_json::from_str::<WorkerRecord>(&text).unwrap().to_text();
            let written: Value = serde_json::from_str(&written).unwrap();
            let stored: Value = serde_json::from_str(&text).unwrap();
            // That release wrote `wakesOthers` only for the one before it.
            for name in stored.as_object().unwrap().keys().filter(|name| *name != "wakesOthers") {
                assert!(written.get(name).is_some(), "{name}");
            }
        }
    }
}
