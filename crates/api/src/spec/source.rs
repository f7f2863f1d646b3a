//! `Source`: a named entrance (contract 13.2).

#![allow(clippy::duplicated_attributes, reason = "each printer column has a name and a type")]

use kube_derive::CustomResource;
use queuebox_core::{message::Consumption, settings::PayloadFormat};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{
    common::{NameRef, TransformSpec},
    status::SourceStatus,
};
use crate::{
    connectors::SourceConnectorSpec,
    crd::{exactly_one, source_rules},
    value::{DurationText, OneOrMany},
};

/// Receives messages from a webhook or a broker and stores them in the inbox of a Relay, once per idempotency key.
#[skip_serializing_none]
#[derive(CustomResource, Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    crates(kube_core = "::kube_core"),
    group = "queuebox.io",
    version = "v1alpha1",
    kind = "Source",
    plural = "sources",
    namespaced,
    status = "SourceStatus",
    shortname = "qbs",
    category = "queuebox",
    doc = "A named entrance: messages are stored in the inbox of its Relay, once per idempotency key.",
    printcolumn(name = "Type", type_ = "string", json_path = ".status.type"),
    printcolumn(name = "Relay", type_ = "string", json_path = ".spec.relayRef.name"),
    printcolumn(name = "Consumption", type_ = "string", json_path = ".status.consumption"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "URL", type_ = "string", json_path = ".status.url"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.summary")
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = source_rules()))]
pub struct SourceSpec {
    /// The Relay that stores the messages.
    pub relay_ref: NameRef,
    /// Stops receiving. Default false.
    pub paused: Option<bool>,
    /// How messages leave the inbox: push forwards them through the outbox, pull leaves them to workers of your
    /// application. Default push.
    pub consumption: Option<Consumption>,
    /// Json accepts only JSON. Bytes stores every body unchanged, with its content type, and reads nothing from it.
    /// Default Json.
    pub payload_format: Option<PayloadFormat>,
    /// Template for the topic of forwarded messages, with the placeholders source and eventType. Default {{ eventType
    /// }} for http, otherwise {{ source }}.
    #[schemars(length(min = 1, max = 16384))]
    pub topic: Option<String>,
    /// JSONPath of the idempotency key in the body, or a list of them. Required unless another field names the key.
    /// For brokers, an empty list selects the id of the message.
    pub idempotency_key_path: Option<OneOrMany>,
    /// JSONPath of the aggregate ID in the body, or a list of them. Messages with the same aggregate ID are handled one
    /// at a time, oldest first.
    pub aggregate_id_path: Option<OneOrMany>,
    /// JSONPath of the event type in the body, or a list of them.
    pub event_type_path: Option<OneOrMany>,
    /// JSONata expression for the idempotency key.
    #[schemars(length(min = 1, max = 16384))]
    pub idempotency_key_expression: Option<String>,
    /// For senders whose events have no ID. With Digest, messages with the same body are one. With None, each message is
    /// new, except when a broker delivers it again. Excludes all other settings for the idempotency key.
    pub idempotency_key_from: Option<IdempotencyKeyFrom>,
    /// Drops a message with a known idempotency key whatever its body, instead of keeping it as a doubtful repeat.
    /// Default true for the key that the sender in http.auth guarantees, otherwise false.
    pub trust_idempotency_key: Option<bool>,
    /// For brokers: does not take the idempotency key from the header x-idempotency-key. Default false.
    pub ignore_idempotency_key_header: Option<bool>,
    /// JSONata expression for the aggregate ID.
    #[schemars(length(min = 1, max = 16384))]
    pub aggregate_id_expression: Option<String>,
    /// Text to put before each aggregate ID, such as "shop:". Sources that forward share one order, so equal IDs of
    /// different senders would otherwise wait for each other.
    #[schemars(length(min = 1, max = 64))]
    pub aggregate_id_prefix: Option<String>,
    /// JSONata expression for the event type.
    #[schemars(length(min = 1, max = 16384))]
    pub event_type_expression: Option<String>,
    /// Delays each message by this time before it leaves the inbox.
    pub initial_delay: Option<DurationText>,
    /// Header with the time at which the message was published. Messages are sorted by it within initialDelay, which is
    /// required.
    #[schemars(length(min = 1, max = 255))]
    pub scheduled_at_header: Option<String>,
    /// JSONPath, or a list of them, of the time at which the message was published. Requires initialDelay.
    pub scheduled_at_path: Option<OneOrMany>,
    /// Changes the body before it is stored.
    pub transform: Option<TransformSpec>,
    /// Ignores messages with certain headers.
    pub filter: Option<FilterSpec>,
    /// The received headers that are stored and forwarded: names, or their beginnings followed by *. Default all but
    /// credentials.
    pub stored_headers: Option<Vec<String>>,
    /// Reports the Source in explain and in an alert when no message has arrived for this long. Default never.
    pub max_silence: Option<DurationText>,
    /// Exactly one connector.
    #[serde(flatten)]
    pub connector: SourceConnectorSpec,
}

/// The idempotency key of a Source whose events have no ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum IdempotencyKeyFrom {
    /// The SHA-256 of the body.
    Digest,
    /// QueueBox makes a key for each message.
    None,
}

/// Rules for headers.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct FilterSpec {
    /// Ignores messages that do not match all of these rules.
    pub require: Option<Vec<FilterRuleSpec>>,
    /// Ignores messages that match at least one of these rules.
    pub exclude: Option<Vec<FilterRuleSpec>>,
}

/// One rule with exactly one test of a header.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&["equals", "in", "matches", "exists"])))]
pub struct FilterRuleSpec {
    /// Name of the header. Case does not matter.
    #[schemars(length(min = 1, max = 255))]
    pub header: String,
    /// The value must be equal to this.
    pub equals: Option<String>,
    /// The value must be one of these.
    #[serde(rename = "in")]
    #[schemars(length(min = 1, max = 64))]
    pub one_of: Option<Vec<String>>,
    /// The value must match this topic pattern.
    #[schemars(length(min = 1, max = 255))]
    pub matches: Option<String>,
    /// The header must exist. Only true is allowed.
    #[schemars(extend("enum" = [true]))]
    pub exists: Option<bool>,
}

/// Names of the headers that contain idempotency key, aggregate ID and event type.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct AttributeHeadersSpec {
    /// Header with the idempotency key. Default x-idempotency-key.
    #[schemars(length(min = 1, max = 255))]
    pub idempotency_key: Option<String>,
    /// Header with the aggregate ID. Default x-aggregate-id.
    #[schemars(length(min = 1, max = 255))]
    pub aggregate_id: Option<String>,
    /// Header with the event type. Default x-event-type.
    #[schemars(length(min = 1, max = 255))]
    pub event_type: Option<String>,
}
