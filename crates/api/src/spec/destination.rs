//! `Destination`: a named exit (contract 13.3).

#![allow(clippy::duplicated_attributes, reason = "each printer column has a name and a type")]

use std::collections::BTreeMap;

use kube_derive::CustomResource;
use queuebox_core::settings::{BatchElement, BatchFormat, HeaderPrecedence, OnDeadLetter, RetryAfterScope};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{
    cloud_events::CloudEventsSpec,
    common::{BackoffSpec, TransformSpec},
    status::DestinationStatus,
};
use crate::{
    connectors::DestinationConnectorSpec,
    crd::{at_most_one, destination_rules, rule},
    value::{DurationText, POSITIVE_DURATION_PATTERN, POSITIVE_SIZE_PATTERN, SizeText},
};

/// Receives messages from the outbox, at least once each.
#[skip_serializing_none]
#[derive(CustomResource, Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    crates(kube_core = "::kube_core"),
    group = "queuebox.io",
    version = "v1alpha1",
    kind = "Destination",
    plural = "destinations",
    namespaced,
    status = "DestinationStatus",
    shortname = "qbd",
    category = "queuebox",
    doc = "A named exit: messages are delivered there at least once.",
    printcolumn(name = "Type", type_ = "string", json_path = ".status.type"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(
        name = "Delivering",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Delivering\")].status"
    ),
    printcolumn(name = "Endpoint", type_ = "string", json_path = ".status.endpoint", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.summary")
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = destination_rules()))]
pub struct DestinationSpec {
    /// Stops deliveries. The messages wait. Default false.
    pub paused: Option<bool>,
    /// Names that this Destination had before. It takes over their waiting messages, dead letters and pauses.
    #[schemars(length(max = 16), inner(length(min = 1, max = 253)))]
    pub former_names: Option<Vec<String>>,
    /// Headers that are sent with each message.
    #[schemars(extend("maxProperties" = 64))]
    pub headers: Option<BTreeMap<String, String>>,
    /// Headers whose values have placeholders, such as {{ key }}. They replace headers of the message. A header is left
    /// out if one of its values is missing.
    #[schemars(extend("maxProperties" = 64))]
    pub header_templates: Option<BTreeMap<String, String>>,
    /// Headers that are left out, whether QueueBox adds them or the message has them, such as x-attempt. headers and
    /// headerTemplates can then set them.
    #[schemars(length(max = 64), inner(length(min = 1, max = 255)))]
    pub omit_headers: Option<Vec<String>>,
    /// Whose header is sent if the message has one of the same name: Message or Destination. Default Message for
    /// the messages of your application, and Destination for those that a Source has received.
    pub header_precedence: Option<HeaderPrecedence>,
    /// Changes the payload before each attempt, after the transform of the route.
    pub transform: Option<TransformSpec>,
    /// Sends each message as a CloudEvent. {} uses the defaults.
    pub cloud_events: Option<CloudEventsSpec>,
    /// Sends several messages in one request to HTTP, Kafka or Pub/Sub. {} uses the defaults. Kafka has it by default, unless limits has a rate or maxInFlight.
    pub batch: Option<BatchSpec>,
    /// Limits of the traffic for the whole Relay. Each worker gets its share.
    pub limits: Option<LimitsSpec>,
    /// Lets groups of messages, such as tenants, take turns and fail on their own.
    pub fairness: Option<FairnessSpec>,
    /// Delays between attempts. Default: outbox.backoff of the Relay, or 5s to 6h with endpointsFrom if that is unset.
    pub backoff: Option<BackoffSpec>,
    /// Longest delay that the receiver can request with Retry-After. 0s ignores the header. Default 5m.
    pub retry_after_max: Option<DurationText>,
    /// What waits for Retry-After: the Message that got the response, or the whole Destination. Default Message.
    /// With fairness, the group of the message waits unless this is set to Message.
    pub retry_after_scope: Option<RetryAfterScope>,
    /// What later messages of a dead letter's key do. ReleaseKey: they are delivered. HoldKey: they wait until it is
    /// replayed or discarded. Default: HoldKey for the changes of a table that triggers publish, otherwise ReleaseKey.
    pub on_dead_letter: Option<OnDeadLetter>,
    /// A message that has been due for longer becomes a dead letter instead of being sent. Default: no limit.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub max_age: Option<DurationText>,
    /// Pauses a destination after many failures in a row.
    pub breaker: Option<BreakerSpec>,
    /// Exactly one connector.
    #[serde(flatten)]
    pub connector: DestinationConnectorSpec,
}

/// Sends several messages together. With kafka and pubsub, only maxMessages and maxBytes apply.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
// CEL cannot read days.
#[schemars(extend("x-kubernetes-validations" = rule(
    "!has(self.maxWait) || self.maxWait.contains('d') || duration(self.maxWait) <= duration('5s')",
    "maxWait must be at most 5s")))]
pub struct BatchSpec {
    /// Most messages in a request. Default 100, or 1000 with kafka and pubsub.
    #[schemars(range(min = 1, max = 1_000))]
    pub max_messages: Option<u32>,
    /// Largest body. A larger message is sent alone. Default 1MiB.
    #[schemars(extend("pattern" = POSITIVE_SIZE_PATTERN))]
    pub max_bytes: Option<SizeText>,
    /// How long a message waits for others to fill its request, at most 5s. Default 0s.
    pub max_wait: Option<DurationText>,
    /// JsonArray or JsonLines. Default JsonArray.
    pub format: Option<BatchFormat>,
    /// Message: each element has id, topic, key, headers and payload. Payload: it is the payload alone. Default Message.
    pub element: Option<BatchElement>,
    /// Makes the body from the array of elements. With JsonLines, each item of its result is a line. onError must not
    /// be Skip.
    pub transform: Option<TransformSpec>,
}

/// Limits of the traffic.
#[skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" =
    rule("!has(self.burst) || has(self.requestsPerSecond) || has(self.requestsPerMinute)",
        "burst requires requestsPerSecond or requestsPerMinute")
    .and(at_most_one(&["requestsPerSecond", "requestsPerMinute"]))))]
pub struct LimitsSpec {
    /// Most deliveries at the same time. Default 64 for http, 256 with endpointsFrom, otherwise outbox.maxInFlight of the Relay.
    #[schemars(range(min = 1, max = 100_000))]
    pub max_in_flight: Option<u32>,
    /// Deliveries per second.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub requests_per_second: Option<u32>,
    /// Deliveries per minute, instead of requestsPerSecond. They are spread over the minute.
    #[schemars(range(min = 1, max = 60_000_000))]
    pub requests_per_minute: Option<u32>,
    /// Deliveries that can start at once after a pause. Default: those of one second, and at least 1.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub burst: Option<u32>,
    /// Sends less than these limits while the receiver responds with 429 or 503, or times out. Default true.
    pub adaptive: Option<bool>,
}

/// Lets groups of messages, such as tenants, take turns and fail on their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FairnessSpec {
    /// The group of a message: a template with topic, key, aggregateType, headers.NAME or payload.NAME, before any
    /// transform. Messages that lack a value share one group.
    #[schemars(length(min = 1))]
    pub group_by: String,
}

/// Whether a destination is paused after many failures in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum BreakerMode {
    /// It is paused.
    #[default]
    Auto,
    /// It is not paused.
    Disabled,
}

/// Pauses a destination after many failures in a row.
#[skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct BreakerSpec {
    /// Auto or Disabled. Default Auto.
    pub mode: Option<BreakerMode>,
    /// First attempts that must fail in a row to pause the destination. Default 10.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub failures: Option<u32>,
    /// Longest time between two probes. If it is not set, that time doubles from 1s to 10s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub open_for: Option<DurationText>,
}
