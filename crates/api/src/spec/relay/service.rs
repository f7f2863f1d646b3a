//! `spec.service`: the Service for webhooks.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::crd::rule;

/// The Service that receives webhooks. It never has the management port.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "!(has(self.loadBalancerClass) || has(self.loadBalancerSourceRanges)) || (has(self.type) && self.type == 'LoadBalancer')",
    "loadBalancerClass and loadBalancerSourceRanges require type LoadBalancer")
    .and(rule("!has(self.externalTrafficPolicy) || (has(self.type) && self.type != 'ClusterIP')",
        "externalTrafficPolicy requires type NodePort or LoadBalancer"))))]
pub struct ServiceSpec {
    /// Type of the Service. Default ClusterIP.
    #[serde(rename = "type")]
    pub type_: Option<ServiceType>,
    /// Additional labels of the Service.
    pub labels: Option<BTreeMap<String, String>>,
    /// Annotations of the Service, such as those of a cloud's load balancer.
    pub annotations: Option<BTreeMap<String, String>>,
    /// Ranges of the addresses that may reach the load balancer, such as 192.0.2.0/24. Default: all.
    #[schemars(length(max = 256))]
    pub load_balancer_source_ranges: Option<Vec<String>>,
    /// Implementation of the load balancer. Kubernetes refuses to change it later.
    pub load_balancer_class: Option<String>,
    /// Local keeps the address of the sender, and uses only nodes with a worker. Default Cluster.
    pub external_traffic_policy: Option<TrafficPolicy>,
    /// Local lets pods reach only the workers on their node. Default Cluster.
    pub internal_traffic_policy: Option<TrafficPolicy>,
}

/// Which workers get the requests that arrive at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TrafficPolicy {
    /// All of them.
    Cluster,
    /// Those on that node.
    Local,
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
