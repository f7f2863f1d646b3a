//! What a worker writes into `queuebox_worker.health`.
//!
//! It is JSON that workers of other releases read, so add fields, but never change one. It has no times: its writer
//! removes what has expired, and the writer's lease shows that it is current. Routes without a login show its reasons.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use queuebox_core::ports::lanes::LaneOwnership;
use serde::{Deserialize, Serialize};

use crate::worker::shares::Reservations;

/// Stands for a value that workers only compare.
pub type Digest = u32;

/// FNV-1a of the value's JSON. Digests are stored, so it must be the same in all releases.
pub fn digest(value: impl Serialize) -> Digest {
    let bytes = serde_json::to_vec(&value).unwrap_or_default();
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ Digest::from(*byte)).wrapping_mul(0x0100_0193))
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Health {
    /// See [`HealthOptions::template`](super::HealthOptions::template).
    pub template: Option<String>,
    /// It has not passed its rollout check yet.
    pub is_candidate: bool,
    /// It wants no lanes of the outbox.
    pub is_aside: bool,
    /// What fails for it that has worked for another worker.
    pub trouble: Option<String>,
    /// Its Sources and Destinations, without those that are paused.
    pub connectors: BTreeMap<Connector, Evidence>,
    /// The Destinations that `queuebox pause` has paused.
    pub paused: BTreeMap<Connector, Evidence>,
    /// Topics that it has delivered recently, without those of the next field.
    pub topics: BTreeSet<String>,
    /// Topics that it has delivered recently, and of which other messages had no route.
    pub partly_routed_topics: BTreeSet<String>,
    /// The [digests of its routes](super::routes). Earlier releases have none.
    pub routes: BTreeSet<Digest>,
    /// The indexes of the routes that have sent a message on in its trial.
    pub used_routes: BTreeSet<usize>,
    /// Messages that it would have ended in its trial.
    pub withheld: BTreeSet<Digest>,
    /// Such messages of another worker that this one has not delivered either.
    pub also_ended: BTreeSet<Digest>,
    /// Messages of another worker's [`Refusal`] that have failed for this one too.
    pub also_failed: BTreeSet<String>,
    /// Its [shares](crate::worker::shares) of the limits, by Destination.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: BTreeMap<String, Reservations>,
    /// What keeps its late messages waiting, by Destination. These sentences are only shown to users.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub obstacles: BTreeMap<String, String>,
}

/// Returns the [obstacles](Health::obstacles) in the records of all live workers.
pub fn recorded_obstacles(survey: &LaneOwnership) -> BTreeMap<String, String> {
    let texts = survey.workers.iter().filter(|it| it.live).filter_map(|it| it.health.as_deref());
    texts.filter_map(|text| serde_json::from_str::<Health>(text).ok()).flat_map(|it| it.obstacles).collect()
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

/// What one worker knows about one connector.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Evidence {
    pub connection: Connection,
    pub deliveries: Deliveries,
    /// It has delivered since its start.
    pub has_delivered: bool,
    /// It has delivered within the last ten minutes.
    pub is_in_use: bool,
    /// It has delivered within the last minute, and few of its lanes have failures.
    pub is_reliable: bool,
    /// No worker of its template has delivered since their rollout.
    pub is_unproven: bool,
    /// It is unproven, and the workers before that rollout were delivering.
    pub delivered_before: bool,
    /// The groups of another worker's [`Refusal`] to which it has delivered since.
    pub delivered_groups: BTreeSet<Digest>,
    /// Such groups that have failed for it too.
    pub failing_groups: BTreeSet<Digest>,
    /// Its deliveries fail, and only in the ways of an outage.
    pub is_outage: bool,
    /// It has never delivered, and has had a failure that no outage explains, such as a 404.
    pub is_rejected: bool,
    pub refusal: Option<Refusal>,
    /// The worker knows the destination by a former name. Only readers of the record set this.
    #[serde(skip)]
    pub is_renamed: bool,
}

/// The result of a recent check or delivery.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Connection {
    #[default]
    Unknown,
    Works,
    Fails(String),
}

/// How the latest messages have fared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deliveries {
    #[default]
    None,
    Succeed,
    /// One or two have failed, which may be their own fault.
    Doubtful,
    Fail,
}

/// Several attempts have failed since the last success.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Refusal {
    pub reason: String,
    /// The ids of the first messages.
    pub messages: BTreeSet<String>,
    /// The first of their groups, for a destination with `groupBy`.
    pub groups: BTreeSet<Digest>,
    /// A few bad keys or tenants cannot explain it.
    pub is_widespread: bool,
}

impl Health {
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

    pub fn has_template_of(&self, other: &Self) -> bool {
        self.template.is_some() && self.template == other.template
    }

    /// Whether it has this connector, with evidence that passes `test`.
    pub fn shows(&self, connector: &Connector, test: impl FnOnce(&Evidence) -> bool) -> bool {
        self.connectors.get(connector).is_some_and(test)
    }

    /// What it knows about a connector, even if a user has paused that.
    pub fn evidence(&self, connector: &Connector) -> Option<&Evidence> {
        self.connectors.get(connector).or_else(|| self.paused.get(connector))
    }

    pub fn delivered_topics(&self) -> impl Iterator<Item = &String> {
        self.topics.iter().chain(&self.partly_routed_topics)
    }

    pub fn destinations(&self) -> impl Iterator<Item = (&Connector, &Evidence)> {
        self.connectors.iter().filter(|(connector, _)| matches!(connector, Connector::Destination(_)))
    }
}

impl Evidence {
    pub fn connects(&self) -> bool {
        self.connection == Connection::Works
    }

    pub fn delivers(&self) -> bool {
        matches!(self.deliveries, Deliveries::Succeed | Deliveries::Doubtful)
    }

    pub fn cannot_connect(&self) -> bool {
        matches!(self.connection, Connection::Fails(_))
    }

    /// Whether it cannot connect, or nearly all of its messages fail.
    pub fn is_broken(&self) -> bool {
        self.cannot_connect() || self.refusal.as_ref().is_some_and(|it| it.is_widespread)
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
    use super::*;

    #[test]
    fn digests_stay_the_same() {
        assert_eq!(digest(1), 0x340c_a71c);
    }

    #[test]
    fn a_stored_record_is_read_and_written_as_ascii() {
        let stored = r#"{"isAside": true, "later": 1, "topics": ["größe.📦"],
            "connectors": {"Destination out": {"connection": {"Fails": "refused"}, "deliveries": "Fail"}}}"#;
        let health: Health = serde_json::from_str(stored).unwrap();
        assert!(health.is_aside && health.shows(&Connector::Destination("out".into()), Evidence::cannot_connect));
        assert!(health.to_text().is_ascii());
        assert_eq!(serde_json::from_str::<Health>(&health.to_text()).unwrap(), health);
    }
}
