//! The fields of a spec that the operator acts on itself. They count also while other fields are invalid, so that users
//! can always scale and pause their workers.

use queuebox_api::spec::{
    common::NameRef,
    relay::{AutoscalingSpec, DisruptionSpec, NetworkPolicySpec, ServiceSpec, StrategySpec},
};
use serde::{Deserialize, Deserializer, de::DeserializeOwned};
use serde_json::Value;

/// Fields of a Relay, Source or Destination. One that is unreadable counts as not set.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Controls {
    /// Of all three kinds.
    #[serde(deserialize_with = "or_default")]
    pub paused: bool,
    /// Of a Relay.
    #[serde(deserialize_with = "or_default")]
    pub replicas: Option<i32>,
    /// Of a Relay.
    #[serde(deserialize_with = "or_default")]
    pub autoscaling: Option<AutoscalingSpec>,
    /// Of a Relay.
    #[serde(deserialize_with = "or_default")]
    pub disruption: DisruptionSpec,
    /// Of a Relay.
    #[serde(deserialize_with = "or_default")]
    pub network_policy: NetworkPolicySpec,
    /// Of a Relay.
    #[serde(deserialize_with = "or_default")]
    pub service: Option<ServiceSpec>,
    /// Of a Relay.
    #[serde(deserialize_with = "or_default")]
    pub strategy: StrategySpec,
    #[serde(deserialize_with = "or_default")]
    admin: Admin,
    #[serde(deserialize_with = "or_default")]
    relay_ref: Option<NameRef>,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct Admin {
    enabled: Option<bool>,
}

impl Controls {
    /// `admin.enabled` of a Relay.
    pub fn is_admin_enabled(&self) -> bool {
        self.admin.enabled == Some(true)
    }

    /// The name of a Source's Relay.
    pub fn relay(&self) -> &str {
        self.relay_ref.as_ref().map_or("", |relay| &relay.name)
    }
}

fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(deserializer: D) -> Result<T, D::Error> {
    Ok(serde_json::from_value(Value::deserialize(deserializer)?).unwrap_or_default())
}
