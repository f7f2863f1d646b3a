//! What a Deployment records during a rollout. Later operators read it, so only add optional fields.

use queuebox_api::status::Part;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::blame::Digests;
use crate::plan::{names, object_view::ObjectView};

/// What the operator can return to until the wanted pods have passed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Fallback {
    /// The last template that had a ready worker. `None` if there was none, or if it must not run again.
    pub passed: Option<Template>,
    /// Why the current manifests have stalled.
    pub stall: Option<Stall>,
    /// The wanted pod template, while the Deployment has the passed one instead.
    pub postponed: Option<Value>,
}

/// A pod template with the id of its rollout.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Template {
    pub id: String,
    pub pod: Value,
}

/// It lasts until a new worker is ready, or until users change what it blames or force the rollout.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Stall {
    pub kind: StallKind,
    pub why: String,
    /// The rollout that stalled. `None` once another one was tried, because workers store only one verdict.
    pub rollout: Option<String>,
    /// The Relay has had no ready worker, and none has delivered since. So its workers know no topics to compare.
    pub awaits_delivery: bool,
    /// The parts of the manifests that the worker has listed with its verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<Part>,
    /// The new workers have ended, and `why` has their last words.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_crash: bool,
    /// What the check has blamed, as it was then. It is noted at the first change of the manifests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blamed: Option<Digests>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StallKind {
    /// New workers cannot do what the old ones do.
    Blocked,
    /// New pods have not become ready in time.
    Overdue,
}

impl Fallback {
    pub fn read(deployment: &ObjectView) -> Option<Self> {
        serde_json::from_str(deployment.annotation(names::FALLBACK_ANNOTATION)?).ok()
    }
}

impl Template {
    pub fn config_hash(&self) -> Option<&str> {
        self.pod["metadata"]["labels"][names::CONFIG_LABEL].as_str()
    }

    pub fn service_account(&self) -> Option<&str> {
        self.pod["spec"]["serviceAccountName"].as_str()
    }
}

impl Stall {
    pub fn new(kind: StallKind, why: &str, rollout: &str) -> Self {
        Self {
            kind,
            why: why.to_owned(),
            rollout: Some(rollout.to_owned()),
            awaits_delivery: false,
            parts: Vec::new(),
            is_crash: false,
            blamed: None,
        }
    }

    pub fn is_of(&self, rollout: &str) -> bool {
        self.rollout.as_deref() == Some(rollout)
    }
}
