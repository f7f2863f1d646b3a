//! `spec.strategy`: how worker pods are replaced.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::crd::rule;

/// How worker pods are replaced, as in a Deployment.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "!has(self.rollingUpdate) || !has(self.type) || self.type == 'RollingUpdate'", "rollingUpdate requires type RollingUpdate")))]
pub struct StrategySpec {
    /// Recreate stops all workers first, so new ones are not checked. Default RollingUpdate.
    #[serde(rename = "type")]
    pub type_: Option<StrategyType>,
    /// Limits of a rolling update.
    pub rolling_update: Option<RollingUpdateSpec>,
}

/// Whether old and new pods run at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum StrategyType {
    /// They do.
    RollingUpdate,
    /// All old pods stop first.
    Recreate,
}

/// Limits of a rolling update.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct RollingUpdateSpec {
    /// Number or percentage of additional pods. Default 25%.
    pub max_surge: Option<IntOrString>,
    /// Number or percentage of pods that may stop before new ones are ready. Default 0.
    pub max_unavailable: Option<IntOrString>,
}
