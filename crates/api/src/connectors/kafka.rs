//! `spec.kafka` of Destinations and Sources.

mod sasl;

use std::time::Duration;

use queuebox_core::{
    record_key::KeyFormat,
    settings::{
        Compression, KeyFallback, OffsetReset,
        kafka::{DestinationSettings, Partitioner, SourceSettings},
    },
    template::{Column, Template, TemplateContext, Vocabulary},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

pub use self::sasl::{Sasl, SaslMechanism, SaslSpec};
use super::{
    broker::{address, servers},
    definition::{DestinationDefinition, PUBLISH_TIMEOUT, SourceDefinition},
};
use crate::{
    check::{Checker, source::Attributes},
    checked::Tls,
    crd::at_least_one,
    spec::{common::TlsSpec, source::AttributeHeadersSpec},
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Writes messages to a Kafka topic.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = at_least_one(&["topic", "topicFrom"])))]
pub struct KafkaDestinationSpec {
    /// Comma-separated list of host:port.
    #[schemars(length(min = 1))]
    pub bootstrap_servers: String,
    /// Name of the Kafka topic, or a template for it.
    #[schemars(length(min = 1, max = 16384))]
    pub topic: Option<String>,
    /// Column of the outbox that contains the Kafka topic. It replaces topic.
    pub topic_from: Option<Column>,
    /// Lets the broker create a topic that does not exist, if it has auto.create.topics.enable. Default true.
    pub allow_auto_create_topics: Option<bool>,
    /// Template for the record key. Default {{ key }}.
    #[schemars(length(max = 16384))]
    pub key_template: Option<String>,
    /// Form of the record key: Text, Int32 or Int64 (big-endian, as Java writes them), or Bytes, which decodes a key that
    /// begins with "base64:". Default Text.
    pub key_format: Option<KeyFormat>,
    /// Hash by which a key chooses its partition: Murmur2, as in Java's producer and Debezium, or Crc32, as in librdkafka.
    /// Default Murmur2.
    pub partitioner: Option<Partitioner>,
    /// Compression of the records: none, gzip, snappy, lz4 or zstd. Default none.
    pub compression: Option<Compression>,
    /// Longest time of one attempt, at least 2s. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
    /// Encrypts the connection. {} trusts the CA certificates of the system.
    pub tls: Option<TlsSpec>,
    /// Login.
    pub sasl: Option<SaslSpec>,
}

/// A Kafka topic.
#[derive(Debug, Clone, PartialEq)]
pub struct KafkaDestination {
    /// Where.
    pub cluster: KafkaCluster,
    pub settings: DestinationSettings,
}

impl DestinationDefinition for KafkaDestination {
    type Spec = KafkaDestinationSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self> {
        let at = "spec.kafka";
        let cluster = check_cluster(
            checker,
            at,
            &KafkaFields { servers: &spec.bootstrap_servers, tls: spec.tls.as_ref(), sasl: spec.sasl.as_ref() },
        );
        let topic = address(checker, at, "topic", spec.topic.as_ref(), spec.topic_from);
        let key = checker.template(
            &format!("{at}.keyTemplate"),
            spec.key_template.as_deref().unwrap_or("{{ key }}"),
            Vocabulary::Address,
        );
        let key_format = spec.key_format.unwrap_or_default();
        if let Some(key) = &key {
            check_key(checker, key, key_format);
        }
        let timeout = spec.timeout.map_or(PUBLISH_TIMEOUT, |timeout| timeout.0);
        if timeout < Duration::from_secs(2) {
            checker.error(&format!("{at}.timeout"), "must be at least 2s");
        }
        let allow_auto_create_topics = spec.allow_auto_create_topics.unwrap_or(true);
        let compression = spec.compression.unwrap_or_default();
        Some(Self {
            cluster,
            settings: DestinationSettings {
                topic: topic?,
                allow_auto_create_topics,
                key: key?,
                key_format,
                partitioner: spec.partitioner.unwrap_or_default(),
                compression,
                timeout,
            },
        })
    }

    fn endpoint(&self) -> String {
        self.cluster.bootstrap_servers.clone()
    }

    fn endpoint_in(spec: &Value) -> Option<&str> {
        spec["bootstrapServers"].as_str()
    }
}

/// Refuses a template that gives no key of its format, such as `order-{{ key }}` for a number.
fn check_key(checker: &Checker<'_>, template: &Template, format: KeyFormat) {
    // Each placeholder gets the shortest valid value.
    let value = if format == KeyFormat::Bytes { "AAAA" } else { "0" };
    let context = TemplateContext { topic: value, ..TemplateContext::default() };
    if let Err(form) = format.encode(template.clone().with_default(value).render(&context).unwrap_or_default()) {
        checker.error("spec.kafka.keyTemplate", format!("must give {form}, because keyFormat is {format:?}"));
    }
}

/// Reads Kafka topics.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct KafkaSourceSpec {
    /// Comma-separated list of host:port.
    #[schemars(length(min = 1))]
    pub bootstrap_servers: String,
    /// Consumer group.
    #[schemars(length(min = 1, max = 255))]
    pub group_id: String,
    /// Topics to read.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 249)))]
    pub topics: Vec<String>,
    /// Where reading starts in a topic that the consumer group has never read: earliest or latest. Default earliest.
    /// New partitions, and those whose offsets are gone, are read from their oldest record.
    pub auto_offset_reset: Option<OffsetReset>,
    /// Largest number of records that are read but not stored yet. Default 100.
    #[schemars(range(min = 1, max = 100_000))]
    pub max_poll_records: Option<u32>,
    /// Uses the record key as idempotency key if the headers contain none. Default false.
    pub idempotency_from_record_key: Option<bool>,
    /// Encrypts the connection. {} trusts the CA certificates of the system.
    pub tls: Option<TlsSpec>,
    /// Login.
    pub sasl: Option<SaslSpec>,
    /// States that messages contain an event type, so that topic can use {{ eventType }}. Default false.
    pub event_type_from_header: Option<bool>,
    /// Names of the headers that contain idempotency key, aggregate ID and event type.
    pub attribute_headers: Option<AttributeHeadersSpec>,
    /// Idempotency key of messages that have none: Digest (SHA-256 of the body) or Position (topic, partition and
    /// offset). If you set Digest, a second message with the same body is a doubtful repeat. By default it is passed
    /// on, and the key is the digest, or the position if idempotencyKeyPath is an empty list.
    pub idempotency_key_fallback: Option<KeyFallback>,
}

/// Kafka topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaSource {
    /// Where.
    pub cluster: KafkaCluster,
    pub settings: SourceSettings,
}

impl SourceDefinition for KafkaSource {
    type Spec = KafkaSourceSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec, source: &mut Attributes<'_>) -> Option<Self> {
        let at = "spec.kafka";
        source.use_broker_headers(checker, at, spec.attribute_headers.as_ref(), spec.event_type_from_header);
        for (index, topic) in spec.topics.iter().enumerate() {
            let is_name = topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
            if !topic.is_empty() && !is_name {
                checker.error(
                    &format!("{at}.topics[{index}]"),
                    format!("invalid Kafka topic {topic:?}: use letters, digits, \".\", \"_\" and \"-\""),
                );
            }
            if !topic.is_empty() && spec.topics[..index].contains(topic) {
                checker.error(&format!("{at}.topics[{index}]"), format!("duplicate value {topic:?}"));
            }
        }
        source.use_key_fallback(spec.idempotency_key_fallback);
        source.settings.idempotency_from_record_key = spec.idempotency_from_record_key.unwrap_or(false);
        Some(Self {
            cluster: check_cluster(
                checker,
                at,
                &KafkaFields { servers: &spec.bootstrap_servers, tls: spec.tls.as_ref(), sasl: spec.sasl.as_ref() },
            ),
            settings: SourceSettings {
                group_id: spec.group_id.clone(),
                topics: spec.topics.clone(),
                auto_offset_reset: spec.auto_offset_reset.unwrap_or_default(),
                max_poll_records: spec.max_poll_records.unwrap_or(100),
            },
        })
    }
}

/// A Kafka cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaCluster {
    /// Comma separated.
    pub bootstrap_servers: String,
    /// Encryption; `None` = off.
    pub tls: Option<Tls>,
    /// Login.
    pub sasl: Option<Sasl>,
}

/// The fields of a Kafka cluster.
struct KafkaFields<'s> {
    servers: &'s str,
    tls: Option<&'s TlsSpec>,
    sasl: Option<&'s SaslSpec>,
}

fn check_cluster(checker: &Checker<'_>, at: &str, fields: &KafkaFields<'_>) -> KafkaCluster {
    servers(checker, &format!("{at}.bootstrapServers"), fields.servers, |server| {
        let (host, port) = server.rsplit_once(':').unwrap_or((server, ""));
        (host.is_empty() || port.parse::<u16>().is_err()).then_some("must be a comma-separated list of host:port")
    });
    KafkaCluster {
        bootstrap_servers: fields.servers.to_owned(),
        tls: checker.tls(&format!("{at}.tls"), fields.tls),
        sasl: fields.sasl.and_then(|spec| sasl::check(checker, &format!("{at}.sasl"), spec, fields)),
    }
}
