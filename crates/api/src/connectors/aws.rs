//! `spec.sqs` of Destinations and Sources, and `spec.sns` of Destinations.

mod identity;

use std::time::Duration;

use queuebox_core::settings::{
    CloudEventsMode,
    aws::{DestinationSettings, SourceSettings},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

pub use self::identity::{AwsIamSpec, AwsIdentity};
use super::definition::{DestinationDefinition, PUBLISH_TIMEOUT, SourceDefinition};
use crate::{
    check::{
        Checker,
        http::{endpoint, plain_url},
        source::Attributes,
    },
    spec::{DestinationSpec, source::AttributeHeadersSpec},
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Sends messages to an Amazon SQS queue.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct SqsDestinationSpec {
    /// URL of the queue. If it ends in .fifo, the key of a message is its message group.
    #[schemars(length(min = 1, max = 1024))]
    pub queue_url: String,
    /// AWS region. Default: the one in queueUrl.
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// URL to send requests to, such as that of a VPC endpoint or an emulator. Default: the host of queueUrl.
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,
    /// IAM role to assume. Default: use the credentials of the worker as they are.
    #[schemars(length(min = 1, max = 2048))]
    pub role_arn: Option<String>,
    /// Names of the headers that are sent, as message attributes. Default: all. Those that do not fit into 10
    /// share the attribute x-queuebox-headers.
    #[schemars(length(min = 1, max = 10), inner(length(min = 1, max = 256)))]
    pub message_attributes: Option<Vec<String>>,
    /// Longest time of one attempt. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
}

/// Publishes messages to an Amazon SNS topic.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct SnsDestinationSpec {
    /// ARN of the topic. If it ends in .fifo, the key of a message is its message group.
    #[schemars(length(min = 1, max = 1024))]
    pub topic_arn: String,
    /// AWS region. Default: the one in topicArn.
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// URL to send requests to, such as that of a VPC endpoint or an emulator. Default: that of SNS in the region.
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,
    /// IAM role to assume. Default: use the credentials of the worker as they are.
    #[schemars(length(min = 1, max = 2048))]
    pub role_arn: Option<String>,
    /// Names of the headers that are sent, as message attributes. Default: all. Those that do not fit into 10
    /// share the attribute x-queuebox-headers.
    #[schemars(length(min = 1, max = 10), inner(length(min = 1, max = 256)))]
    pub message_attributes: Option<Vec<String>>,
    /// Longest time of one attempt. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
}

/// Reads an Amazon SQS queue.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct SqsSourceSpec {
    /// URL of the queue.
    #[schemars(length(min = 1, max = 1024))]
    pub queue_url: String,
    /// AWS region. Default: the one in queueUrl.
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// URL to send requests to, such as that of a VPC endpoint or an emulator. Default: the host of queueUrl.
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,
    /// IAM role to assume. Default: use the credentials of the worker as they are.
    #[schemars(length(min = 1, max = 2048))]
    pub role_arn: Option<String>,
    /// Stores the message inside an SNS notification, with its attributes as headers. Other messages are stored as they
    /// are. Default false.
    pub unwrap_sns: Option<bool>,
    /// Time after which SQS hands out a message again if its worker has died, in whole seconds up to 1h. It replaces
    /// that of the queue, and is extended while the message is being stored. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub visibility_timeout: Option<DurationText>,
    /// How long one request waits for messages, in whole seconds up to 20s. Default 20s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub wait_time: Option<DurationText>,
    /// Number of batches of up to 10 messages that a worker receives and stores at the same time. Default 4.
    #[schemars(range(min = 1, max = 100))]
    pub concurrency: Option<u32>,
    /// States that messages contain an event type, so that topic can use {{ eventType }}. Default false.
    pub event_type_from_header: Option<bool>,
    /// Names of the message attributes that contain idempotency key, aggregate ID and event type.
    pub attribute_headers: Option<AttributeHeadersSpec>,
}

/// Where requests go, and who signs them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwsService {
    /// Who, and in which region.
    pub identity: AwsIdentity,
    /// `None` = the address that AWS has in the region.
    pub endpoint: Option<String>,
}

/// How messages are sent to a queue or topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwsSending {
    /// Where.
    pub service: AwsService,
    pub settings: DestinationSettings,
}

/// An SQS queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqsDestination {
    /// Its URL.
    pub queue_url: String,
    /// How.
    pub sending: AwsSending,
}

/// An SNS topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnsDestination {
    /// Its ARN.
    pub topic_arn: String,
    /// How.
    pub sending: AwsSending,
}

/// An SQS queue that is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqsSource {
    pub settings: SourceSettings,
    /// Where.
    pub service: AwsService,
}

impl DestinationDefinition for SqsDestination {
    type Spec = SqsDestinationSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self> {
        let iam = AwsIamSpec { region: spec.region.clone(), role_arn: spec.role_arn.clone() };
        let service = queue_service(checker, &spec.queue_url, spec.endpoint.as_deref(), &iam);
        let sending = sending(checker, "spec.sqs", service, spec.message_attributes.as_ref(), spec.timeout)?;
        Some(Self { queue_url: spec.queue_url.clone(), sending })
    }

    fn endpoint(&self) -> String {
        self.queue_url.clone()
    }

    fn endpoint_in(spec: &Value) -> Option<&str> {
        spec["queueUrl"].as_str()?.split(['?', '#']).next()
    }
}

impl DestinationDefinition for SnsDestination {
    type Spec = SnsDestinationSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self> {
        let at = "spec.sns";
        let endpoint = spec.endpoint.as_deref().and_then(|text| endpoint(checker, at, text));
        let iam = AwsIamSpec { region: spec.region.clone(), role_arn: spec.role_arn.clone() };
        let service = match spec.topic_arn.split(':').collect::<Vec<_>>()[..] {
            ["arn", _, "sns", region, account, name] if !region.is_empty() && !account.is_empty() && is_name(name) => {
                iam.check(checker, at, "topicArn", Some(region)).map(|identity| AwsService { identity, endpoint })
            }
            _ => {
                checker.error("spec.sns.topicArn", "must be like arn:aws:sns:eu-west-1:123456789012:orders");
                None
            }
        };
        let sending = sending(checker, at, service, spec.message_attributes.as_ref(), spec.timeout)?;
        Some(Self { topic_arn: spec.topic_arn.clone(), sending })
    }

    fn endpoint(&self) -> String {
        self.topic_arn.clone()
    }

    fn endpoint_in(spec: &Value) -> Option<&str> {
        spec["topicArn"].as_str()
    }
}

impl SourceDefinition for SqsSource {
    type Spec = SqsSourceSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec, source: &mut Attributes<'_>) -> Option<Self> {
        source.use_broker_headers(checker, "spec.sqs", spec.attribute_headers.as_ref(), spec.event_type_from_header);
        let seconds = |field: &str, given: Option<DurationText>, default: u64, max: u64| {
            let time = given.map_or(Duration::from_secs(default), |time| time.0);
            if time.subsec_nanos() != 0 || time.as_secs() > max {
                checker
                    .error(&format!("spec.sqs.{field}"), format!("must be a whole number of seconds, at most {max}s"));
            }
            time
        };
        let iam = AwsIamSpec { region: spec.region.clone(), role_arn: spec.role_arn.clone() };
        Some(Self {
            settings: SourceSettings {
                queue_url: spec.queue_url.clone(),
                unwrap_sns: spec.unwrap_sns.unwrap_or(false),
                visibility_timeout: seconds("visibilityTimeout", spec.visibility_timeout, 30, 3_600),
                wait_time: seconds("waitTime", spec.wait_time, 20, 20),
                concurrency: spec.concurrency.unwrap_or(4) as usize,
            },
            service: queue_service(checker, &spec.queue_url, spec.endpoint.as_deref(), &iam)?,
        })
    }
}

/// The SDK would send to AWS whatever the host of the queue's URL is. So any other host becomes the endpoint.
fn queue_service(checker: &Checker<'_>, queue_url: &str, given: Option<&str>, iam: &AwsIamSpec) -> Option<AwsService> {
    let at = "spec.sqs";
    let given = given.and_then(|text| endpoint(checker, at, text));
    let url = plain_url(checker, "spec.sqs.queueUrl", queue_url)?;
    if !url.path().rsplit_once('/').is_some_and(|(account, name)| !account.is_empty() && is_name(name)) {
        checker.error("spec.sqs.queueUrl", "must be like https://sqs.eu-west-1.amazonaws.com/123456789012/orders");
        return None;
    }
    let host = url.host_str()?;
    let identity = iam.check(checker, at, "queueUrl", AwsIamSpec::region_of_host(host))?;
    let is_usual = host == format!("sqs.{}.amazonaws.com", identity.region);
    Some(AwsService { identity, endpoint: given.or_else(|| (!is_usual).then(|| url.origin().ascii_serialization())) })
}

/// The name of a queue or topic.
fn is_name(name: &str) -> bool {
    let name = name.strip_suffix(".fifo").unwrap_or(name);
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}

fn sending(
    checker: &Checker<'_>,
    at: &str,
    service: Option<AwsService>,
    message_attributes: Option<&Vec<String>>,
    timeout: Option<DurationText>,
) -> Option<AwsSending> {
    for (index, name) in message_attributes.into_iter().flatten().enumerate() {
        check_attribute_name(checker, &format!("{at}.messageAttributes[{index}]"), name);
    }
    let timeout = timeout.map_or(PUBLISH_TIMEOUT, |timeout| timeout.0);
    Some(AwsSending {
        service: service?,
        settings: DestinationSettings { message_attributes: message_attributes.cloned(), timeout },
    })
}

fn check_attribute_name(checker: &Checker<'_>, at: &str, name: &str) {
    let is_part =
        |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    let is_reserved = ["aws.", "amazon."].iter().any(|prefix| queuebox_core::headers::has_prefix(name, prefix));
    if !name.split('.').all(is_part) || is_reserved {
        let hint = "use letters, digits, \"_\", \"-\" and single dots, and don't begin with AWS. or Amazon.";
        checker.error_with_hint(at, &format!("invalid name of a message attribute {name:?}"), hint);
    }
}

impl AwsSending {
    /// Whether a header of this name becomes a message attribute.
    pub(crate) fn sends(&self, name: &str) -> bool {
        self.settings
            .message_attributes
            .as_ref()
            .is_none_or(|names| names.iter().any(|it| it.eq_ignore_ascii_case(name)))
    }

    /// The fields of a Destination with which no message could be sent.
    pub(crate) fn check_destination(&self, checker: &Checker<'_>, spec: &DestinationSpec) {
        let sent: Vec<&String> = spec.headers.iter().flatten().map(|it| it.0).filter(|name| self.sends(name)).collect();
        for name in &sent {
            check_attribute_name(checker, &format!("spec.headers.{name}"), name);
        }
        if self.settings.message_attributes.is_none() && sent.len() > 6 {
            let message = "AWS allows 10 message attributes, and QueueBox sets up to 4; choose with messageAttributes";
            checker.warning("spec.headers", message);
        }
        if spec.cloud_events.as_ref().is_some_and(|it| it.mode.unwrap_or_default() == CloudEventsMode::Binary) {
            let message = "Binary needs more than the 10 message attributes that AWS allows";
            checker.error_with_hint("spec.cloudEvents.mode", message, "set mode: Structured");
        }
    }
}
