//! What the deliveries of a worker show, for its [comparison](crate::worker::protocols) with other workers.
//!
//! The types in this file are a part of the record that workers of other releases read. Add fields, but never change one.

pub mod attempts;
pub mod consensus;
pub mod endings;
pub mod routes;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Stands for a value that workers only compare.
pub type Digest = u32;

/// FNV-1a of the value's JSON. Digests are stored, so it must be the same in all releases.
pub fn digest(value: impl Serialize) -> Digest {
    let bytes = serde_json::to_vec(&value).unwrap_or_default();
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ Digest::from(*byte)).wrapping_mul(0x0100_0193))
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
    /// It is on trial and has never delivered. A request is under way, or its failures are about to be a [`Refusal`].
    pub awaits_result: bool,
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

/// Several attempts have failed since the last success. Without any success, one is enough after a while.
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
