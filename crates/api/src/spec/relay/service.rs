//! `spec.service`: the Service for webhooks.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// The Service that receives webhooks. It never has the management port.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct ServiceSpec {
    /// Type of the Service. Default ClusterIP.
    #[serde(rename = "type")]
    pub type_: Option<ServiceType>,
    /// Additional labels of the Service.
    pub labels: Option<BTreeMap<String, String>>,
    /// Annotations of the Service, such as those of a cloud's load balancer.
    pub annotations: Option<BTreeMap<String, String>>,
}

/// How a Service is exposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
pub enum ServiceType {
    /// Only inside the cluster.
    #[default]
    ClusterIP,
    /// On a port of every node.
    NodePort,
    /// Through a load balancer.
    LoadBalancer,
}
