//! What a worker writes into `queuebox_worker.health`.
//!
//! It is JSON that workers of other releases read, so add fields, but never change one. Its times are only shown: its writer
//! removes what has expired, and the writer's lease shows that it is current. Routes without a login show its reasons.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use queuebox_core::ports::lanes::LaneOwnership;
use serde::{Deserialize, Serialize};

use super::checked::CheckedTerms;
use crate::{
    late::LateMessages,
    lease::AttemptCounts,
    outbox::evidence::{Digest, Evidence, consensus::Observations},
    source_events::{Rejections, SourceEvents},
    worker::shares::Reservations,
};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Health {
    /// See [`HealthOptions::template`](super::HealthOptions::template).
    pub template: Option<String>,
    /// It has not passed its rollout check yet.
    pub is_candidate: bool,
    /// It wants no lanes of the outbox.
    pub is_aside: bool,
    /// It wants no lanes of either table. It sets `is_aside` too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_stopping: bool,
    /// It wakes resting workers when it gives lanes away or stores rows for them. Earlier releases don't.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wakes_others: bool,
    /// Its rows wait because another worker has newer routes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_outdated_routes: bool,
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
    /// The [digests of its routes](crate::outbox::evidence::routes).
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
    /// Its part in the [consensus](crate::outbox::evidence::consensus) on each Destination.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub receivers: BTreeMap<String, Observations>,
    /// Up to which term the rows of each lane are [known to fit](super::checked) its routes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub checked_terms: CheckedTerms,
    /// Its attempts since its start, by Destination. It renews them every few seconds, and only next to other workers.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub attempts: BTreeMap<String, AttemptCounts>,
    /// What has happened at its Sources, by name. It renews this and the next field with its attempts.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: BTreeMap<String, SourceEvents>,
    /// The requests that it has rejected recently.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejections: Vec<Rejections>,
    /// Its late messages, for each Destination that has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub late: Vec<LateMessages>,
}

/// Returns the late messages in the records of all live workers.
pub fn recorded_late_messages(survey: &LaneOwnership) -> Vec<LateMessages> {
    let texts = survey.workers.iter().filter(|it| it.live).filter_map(|it| it.health.as_deref());
    texts.filter_map(|text| serde_json::from_str::<Health>(text).ok()).flat_map(|it| it.late).collect()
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

    /// Whether nothing is under way that needs further surveys: a rollout, a stop, a comparison or a division of limits.
    pub fn is_settled(&self) -> bool {
        let is_in_question = self.connectors.values().any(|it| it.cannot_connect() || it.refusal.is_some())
            || self.receivers.values().any(|it| !it.messages.is_empty());
        !self.is_candidate && !self.is_aside && self.trouble.is_none() && self.shares.is_empty() && !is_in_question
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
    use crate::outbox::evidence::digest;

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
