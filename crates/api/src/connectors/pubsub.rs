//! `spec.pubsub` of Destinations and Sources.

use std::time::Duration;

pub use queuebox_core::settings::pubsub::{DestinationSettings, SourceSettings};
use queuebox_core::settings::{
    CloudEventsMode,
    pubsub::{Resource, attribute_problem},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use super::definition::{DestinationDefinition, PUBLISH_TIMEOUT, SourceDefinition};
use crate::{
    check::{Checker, http, source::Attributes},
    crd::rule,
    spec::{DestinationSpec, source::AttributeHeadersSpec},
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

const AT: &str = "spec.pubsub";
const NEEDS_REGION: &str = "Pub/Sub keeps order only within a region; set region or endpoint, or ordered: false";

/// Publishes messages to a Google Cloud Pub/Sub topic.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" =
    rule("has(self.region) || has(self.endpoint) || (has(self.ordered) && !self.ordered)", NEEDS_REGION)))]
pub struct PubSubDestinationSpec {
    /// Full name of the topic, such as projects/shop/topics/orders.
    #[schemars(length(min = 1, max = 512))]
    pub topic: String,
    /// Region that takes the messages, such as europe-west1. With ordered, this or endpoint is required.
    #[schemars(length(min = 1, max = 40))]
    pub region: Option<String>,
    /// URL to send requests to, instead of region. With http://, as for an emulator, there is no login.
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,
    /// Sends the key of a message as its ordering key. Without that, a batch can mix keys. Default true.
    pub ordered: Option<bool>,
    /// Names of the headers that are sent as attributes, in addition to x-message-id. Default: all.
    #[schemars(length(min = 1, max = 99), inner(length(min = 1, max = 256)))]
    pub message_attributes: Option<Vec<String>>,
    /// Longest time of one attempt. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
}

/// Reads a Google Cloud Pub/Sub subscription.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct PubSubSourceSpec {
    /// Full name of a pull subscription, such as projects/shop/subscriptions/returns.
    #[schemars(length(min = 1, max = 512))]
    pub subscription: String,
    /// Region to pull from, such as europe-west1. Default: Google chooses one.
    #[schemars(length(min = 1, max = 40))]
    pub region: Option<String>,
    /// URL to send requests to, instead of region. With http://, as for an emulator, there is no login.
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,
    /// Most messages of one pull. Default 100.
    #[schemars(range(min = 1, max = 1000))]
    pub batch_size: Option<u32>,
    /// Number of batches that a worker pulls and stores at the same time. Default 4.
    #[schemars(range(min = 1, max = 32))]
    pub concurrency: Option<u32>,
    /// Deadline that a worker keeps renewing while it stores a message, in whole seconds from 10s to 10m. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub ack_deadline: Option<DurationText>,
    /// States that messages contain an event type, so that topic can use {{ eventType }}. Default false.
    pub event_type_from_header: Option<bool>,
    /// Names of the attributes that contain idempotency key, aggregate ID and event type.
    pub attribute_headers: Option<AttributeHeadersSpec>,
}

impl PubSubDestinationSpec {
    pub(crate) fn is_ordered(&self) -> bool {
        self.ordered.unwrap_or(true)
    }
}

impl DestinationDefinition for DestinationSettings {
    type Spec = PubSubDestinationSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self> {
        if spec.is_ordered() && spec.region.is_none() && spec.endpoint.is_none() {
            checker.error(AT, NEEDS_REGION);
        }
        for (index, name) in spec.message_attributes.iter().flatten().enumerate() {
            check_attribute(checker, &format!("{AT}.messageAttributes[{index}]"), name, "");
        }
        Some(Self {
            topic: resource(checker, "topic", &spec.topic, spec.region.as_deref(), spec.endpoint.as_deref()),
            is_ordered: spec.is_ordered(),
            message_attributes: spec.message_attributes.clone(),
            timeout: spec.timeout.map_or(PUBLISH_TIMEOUT, |timeout| timeout.0),
        })
    }

    fn endpoint(&self) -> String {
        self.topic.name.clone()
    }

    fn endpoint_in(spec: &Value) -> Option<&str> {
        spec["topic"].as_str()
    }
}

impl SourceDefinition for SourceSettings {
    type Spec = PubSubSourceSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec, source: &mut Attributes<'_>) -> Option<Self> {
        source.use_broker_headers(checker, AT, spec.attribute_headers.as_ref(), spec.event_type_from_header);
        let ack_deadline = spec.ack_deadline.map_or(Duration::from_secs(30), |time| time.0);
        if ack_deadline.subsec_nanos() != 0 || !(10..=600).contains(&ack_deadline.as_secs()) {
            checker.error(&format!("{AT}.ackDeadline"), "must be a whole number of seconds from 10s to 10m");
        }
        Some(Self {
            subscription: resource(
                checker,
                "subscription",
                &spec.subscription,
                spec.region.as_deref(),
                spec.endpoint.as_deref(),
            ),
            batch_size: spec.batch_size.unwrap_or(100) as usize,
            concurrency: spec.concurrency.unwrap_or(4) as usize,
            ack_deadline,
        })
    }
}

fn resource(checker: &Checker<'_>, field: &str, name: &str, region: Option<&str>, endpoint: Option<&str>) -> Resource {
    let at = format!("{AT}.{field}");
    match name.split('/').collect::<Vec<_>>()[..] {
        ["projects", project, kind, id] if is_project(project) && kind.strip_suffix('s') == Some(field) => {
            if !is_id(id) {
                let hint = "use 3 to 255 letters, digits and -_.~+%, and begin with a letter but not with goog";
                checker.error_with_hint(&at, &format!("invalid name {id:?}"), hint);
            }
        }
        _ => checker.error(&at, format!("must be like projects/my-project/{field}s/orders")),
    }
    if region.is_some_and(|region| !is_region(region)) {
        checker.error(&format!("{AT}.region"), "must be a region such as europe-west1");
    } else if region.is_some() && endpoint.is_some() {
        checker.warning(&format!("{AT}.region"), "has no effect with endpoint");
    }
    let endpoint = endpoint.and_then(|text| http::endpoint(checker, AT, text));
    Resource { name: name.to_owned(), region: region.map(str::to_owned), endpoint }
}

fn consists_of(text: &str, symbols: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || symbols.contains(character))
}

/// A project has an id or a number. Some ids begin with a domain and a colon.
fn is_project(text: &str) -> bool {
    text.starts_with(char::is_alphanumeric) && consists_of(text, "-_.:")
}

fn is_id(text: &str) -> bool {
    let has_valid_start = text.starts_with(char::is_alphabetic) && !text.starts_with("goog");
    has_valid_start && (3..=255).contains(&text.len()) && consists_of(text, "-_.~+%")
}

/// The region becomes a part of a host name. A zone, such as `europe-west1-b`, has no host.
fn is_region(text: &str) -> bool {
    text.starts_with(char::is_alphabetic) && text.ends_with(char::is_numeric) && consists_of(text, "-")
}

fn check_attribute(checker: &Checker<'_>, at: &str, name: &str, value: &str) {
    if let Some(problem) = attribute_problem(name, value) {
        checker.error(at, format!("invalid attribute: {problem}"));
    }
}

/// Refuses the other fields of a Destination with which no valid message could be sent.
pub(crate) fn check_destination(checker: &Checker<'_>, spec: &DestinationSpec, settings: &DestinationSettings) {
    for (name, value) in spec.headers.iter().flatten().filter(|(name, _)| settings.sends(name)) {
        check_attribute(checker, &format!("spec.headers.{name}"), name, value);
    }
    for (name, _) in spec.header_templates.iter().flatten().filter(|(name, _)| settings.sends(name)) {
        check_attribute(checker, &format!("spec.headerTemplates.{name}"), name, "");
    }
    let needed: &[&str] = match spec.cloud_events.as_ref().map(|events| events.mode.unwrap_or_default()) {
        Some(CloudEventsMode::Binary) => &["content-type", "ce-specversion", "ce-id", "ce-source", "ce-type"],
        Some(CloudEventsMode::Structured) => &["content-type"],
        None => &[],
    };
    if !needed.iter().all(|name| settings.sends(name)) {
        checker.error(&format!("{AT}.messageAttributes"), format!("must list {} with cloudEvents", needed.join(", ")));
    }
}
