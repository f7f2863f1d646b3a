//! `Relay`: one database with its tables, routes and workers (contract 13.4).

#![allow(clippy::duplicated_attributes, reason = "each printer column has a name and a type")]

mod columns;
mod database;
mod pod;
mod ports;
mod service;
mod strategy;
mod tables;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use self::{columns::*, database::*, pod::*, ports::*, service::*, strategy::*, tables::*};
use super::{common::TransformSpec, status::RelayStatus};
use crate::{
    crd::{relay_rules, rule},
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// One database, its routes, and the workers that serve it.
#[skip_serializing_none]
#[derive(CustomResource, Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[kube(
    crates(kube_core = "::kube_core"),
    group = "queuebox.io",
    version = "v1alpha1",
    kind = "Relay",
    plural = "relays",
    namespaced,
    status = "RelayStatus",
    shortname = "qbr",
    category = "queuebox",
    doc = "One database, its routes, and the workers that serve it.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Workers", type_ = "string", json_path = ".status.workers"),
    printcolumn(name = "Pending", type_ = "integer", json_path = ".status.pending"),
    printcolumn(name = "Oldest", type_ = "string", json_path = ".status.oldest"),
    printcolumn(name = "Dead", type_ = "integer", json_path = ".status.dead"),
    printcolumn(name = "Database", type_ = "string", json_path = ".status.database", priority = 1),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".status.replicas", priority = 1),
    printcolumn(name = "Paused", type_ = "string", json_path = ".status.paused", priority = 1),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Reported", type_ = "date", json_path = ".status.reportedAt"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.summary")
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = relay_rules()))]
pub struct RelaySpec {
    /// Number of worker pods. Ignored while autoscaling is set. Default 1, or the chart's relayDefaults.replicas.
    #[schemars(range(min = 0, max = 1000), extend("default" = 1))]
    pub replicas: Option<i32>,
    /// Adjusts the number of worker pods to the backlog.
    pub autoscaling: Option<AutoscalingSpec>,
    /// Stops all workers after they have finished their deliveries. Default false.
    pub paused: Option<bool>,
    /// How worker pods are replaced. The rollout check needs an old pod that keeps running.
    pub strategy: Option<StrategySpec>,
    /// The PodDisruptionBudget of the worker pods.
    pub disruption: Option<DisruptionSpec>,
    /// The NetworkPolicy of the worker pods.
    pub network_policy: Option<NetworkPolicySpec>,
    /// The Service that receives webhooks. It is created for the first http Source. While this field is set, it stays
    /// after the last one is deleted.
    pub service: Option<ServiceSpec>,
    /// Settings of the worker pods, such as image and resources.
    pub pod: Option<PodSpec>,
    /// Time that a worker has to finish its deliveries when it stops, at most 15m. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub drain_timeout: Option<DurationText>,
    /// The database with the outbox and the inbox. Its kind is immutable. Default in a local run: SQLite in
    /// ./queuebox.db.
    pub database: Option<DatabaseSpec>,
    /// Which topics go to which destinations. The first route that matches is used.
    #[schemars(length(max = 256))]
    pub routes: Option<Vec<RouteSpec>>,
    /// How messages are read from the outbox and retried.
    pub outbox: Option<OutboxSpec>,
    /// How received messages are stored and forwarded.
    pub inbox: Option<InboxSpec>,
    /// When finished messages are deleted. By default they are kept forever.
    pub retention: Option<RetentionSpec>,
    /// How idle workers notice new messages.
    pub wake_up: Option<WakeUpSpec>,
    /// Addresses and ports of the workers, and settings for all HTTP destinations.
    pub http: Option<HttpSpec>,
    /// The admin API, which lists, replays and discards messages.
    pub admin: Option<AdminSpec>,
}

/// Adjusts the number of workers to the backlog.
#[skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "!has(self.minReplicas) || self.minReplicas <= self.maxReplicas", "minReplicas must not be greater than maxReplicas")))]
pub struct AutoscalingSpec {
    /// Lowest number of workers. Default 1.
    #[schemars(range(min = 1, max = 1000))]
    pub min_replicas: Option<i32>,
    /// Highest number of workers.
    #[schemars(range(min = 1, max = 1000))]
    pub max_replicas: i32,
    /// Messages ready for delivery per worker. With more of them, workers are added. Default 5000.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub target_pending: Option<i64>,
    /// Workers are added while the oldest message that is ready for delivery waits longer than this. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub target_oldest_age: Option<DurationText>,
}

/// The PodDisruptionBudget of the workers.
#[skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct DisruptionSpec {
    /// Creates a PodDisruptionBudget. Default true.
    pub enabled: Option<bool>,
    /// Number of worker pods that may be unavailable at the same time. Default 1.
    #[schemars(range(min = 1, max = 1000))]
    pub max_unavailable: Option<i32>,
}

/// The NetworkPolicy of the workers.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicySpec {
    /// Creates a NetworkPolicy for incoming connections. Only the operator can then reach the management port. Default
    /// false.
    pub enabled: Option<bool>,
    /// Who can reach the data port, written like from in an ingress rule. Default: everyone.
    pub data_from: Option<PodPart<Vec<NetworkPolicyPeer>>>,
    /// Who can reach the management port in addition to the operator, written like from in an ingress rule.
    pub management_from: Option<PodPart<Vec<NetworkPolicyPeer>>>,
}

/// Sends messages with certain topics to one or more destinations.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "has(self.destinations) != (has(self.drop) && self.drop)", "set either destinations or drop: true")))]
pub struct RouteSpec {
    /// Topic patterns. * stands for one segment without a dot, ** for any text.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 255)))]
    pub topics: Vec<String>,
    /// JSONata condition on the payload, $key and $headers. If it is false, the next route is tested.
    #[schemars(length(min = 1, max = 16384))]
    pub when: Option<String>,
    /// Names of Destinations. Each of them gets every message. Required unless drop is true.
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 253)))]
    pub destinations: Option<Vec<String>>,
    /// Finishes the messages without delivering them. Default false.
    pub drop: Option<bool>,
    /// Changes the payload before each attempt. The transform of the destination follows.
    pub transform: Option<TransformSpec>,
    /// Template for the routing key or record key. It replaces that of the destination.
    #[schemars(length(max = 16384))]
    pub routing_key: Option<String>,
    /// Value for placeholders of routingKey that are missing in the message. Without it, such a message becomes a dead
    /// letter.
    #[schemars(length(max = 255))]
    pub routing_key_missing_field_default: Option<String>,
}
