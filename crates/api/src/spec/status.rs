//! What the operator reports (design: resources). Every status begins as `{observedGeneration: -1}`, so that a resource that
//! has not been processed yet can be told from one that is fine.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::connectors::{DestinationConnector, SourceConnector};

/// Status of a Source.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct SourceStatus {
    /// Generation of the manifest that this status describes. -1 = not processed yet.
    pub observed_generation: Option<i64>,
    /// The most important fact in one line.
    pub summary: Option<String>,
    /// Conditions such as Ready, each with its reason.
    pub conditions: Option<Vec<Condition>>,
    /// Kind of the connector.
    #[schemars(extend("description" = describe_type(SourceConnector::KINDS)))]
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// push or pull.
    pub consumption: Option<String>,
    /// Address at which an http Source receives webhooks inside the cluster.
    pub url: Option<String>,
}

/// Status of a Destination.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct DestinationStatus {
    /// Generation of the manifest that this status describes. -1 = not processed yet.
    pub observed_generation: Option<i64>,
    /// The most important fact in one line.
    pub summary: Option<String>,
    /// Conditions such as Ready, each with its reason.
    pub conditions: Option<Vec<Condition>>,
    /// Kind of the connector.
    #[schemars(extend("description" = describe_type(DestinationConnector::KINDS)))]
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// Address of the destination, without credentials.
    pub endpoint: Option<String>,
    /// Relays with a route to this destination.
    pub relays: Option<Vec<String>>,
}

/// Status of a Relay.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct RelayStatus {
    /// Generation of the manifest that this status describes. -1 = not processed yet.
    pub observed_generation: Option<i64>,
    /// The most important fact in one line.
    pub summary: Option<String>,
    /// Conditions such as Ready, each with its reason.
    pub conditions: Option<Vec<Condition>>,
    /// Kind of the database: postgres, sqlserver or mysql.
    pub database: Option<String>,
    /// True if spec.paused stops the workers, otherwise False.
    pub paused: Option<String>,
    /// Worker pods.
    pub replicas: Option<i32>,
    /// Worker pods that are ready.
    pub ready_replicas: Option<i32>,
    /// Ready and desired worker pods, such as 1/2.
    pub workers: Option<String>,
    /// Label selector of the worker pods.
    pub selector: Option<String>,
    /// Messages that wait for delivery. Absent if no worker has reported a number for five minutes.
    pub pending: Option<i64>,
    /// How long the oldest message has been ready for delivery.
    pub oldest: Option<String>,
    /// Dead letters.
    pub dead: Option<i64>,
    /// The backlog of the outbox with the time at which it was counted.
    pub backlog: Option<BacklogStatus>,
    /// Hash of the configuration that the workers use.
    pub config_hash: Option<String>,
    /// When the operator last wrote this status. It does so about once a minute, so an old time means that no operator
    /// is running.
    pub reported_at: Option<Time>,
    /// Version of QueueBox that the workers last reported. During an upgrade several, separated by commas.
    pub version: Option<String>,
    /// True if the admin API and the console are enabled, by spec.admin or by the defaults of the installation.
    pub admin_enabled: Option<bool>,
}

/// The backlog of the outbox.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct BacklogStatus {
    /// Messages that wait for delivery.
    pub pending: Option<i64>,
    /// Messages that wait only for a worker.
    pub startable: Option<i64>,
    /// How long the oldest message has been ready for delivery, in seconds.
    pub oldest_seconds: Option<i64>,
    /// Dead letters.
    pub dead: Option<i64>,
    /// Time of the count.
    pub observed_at: Option<Time>,
}

fn describe_type(kinds: &[&str]) -> String {
    let (last, others) = kinds.split_last().unwrap_or((&"", &[]));
    format!("Type: {} or {last}.", others.join(", "))
}
