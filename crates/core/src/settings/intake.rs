//! The settings of a Source that the engine acts on, whatever its connector.

use std::time::Duration;

use super::{BodyMode, KeyFallback, RepeatRule};
use crate::{filter::Filter, message::Consumption};

/// How the messages of one Source are stored (contract 13.2).
#[derive(Debug, Clone, PartialEq, Default)]
pub struct IntakeSettings {
    pub consumption: Consumption,
    /// The manifest of a broker's Source has no path of the key, so releases up to 0.3 may have stored its messages under
    /// their `$.id`.
    pub had_default_key_path: bool,
    pub repeat_rule: RepeatRule,
    /// Kafka's record key is an origin of the idempotency key, before the fallback.
    pub idempotency_from_record_key: bool,
    /// The last origin of the idempotency key of a broker's message.
    pub key_fallback: KeyFallback,
    /// The manifest names the digest as that origin. So a message without a key is a doubtful repeat of one with its body.
    pub withholds_equal_bodies: bool,
    /// The last origin of a webhook's idempotency key is the digest of its body, for senders that give some events no id.
    pub key_from_digest: bool,
    /// Stands before each aggregate id.
    pub aggregate_id_prefix: String,
    /// Each message is held for this long.
    pub initial_delay: Duration,
    pub body_mode: BodyMode,
    /// An invalid element in a webhook's batch becomes a dead letter, instead of failing the request.
    pub keeps_invalid_elements: bool,
    /// A verified webhook that is refused is kept as a dead letter.
    pub keeps_refused: bool,
    /// The names of the headers to store, or their beginnings and `*`. Without a list, all headers are stored.
    pub stored_headers: Option<Vec<String>>,
    pub filter: Filter,
}

/// Where messages come from; decides the order of origins (contract 6.2) and what becomes of messages that cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceKind {
    /// The sender waits for an answer.
    Http,
    /// RabbitMQ.
    RabbitMq,
    /// Kafka.
    Kafka,
    /// NATS JetStream.
    Nats,
    /// Amazon SQS.
    Sqs,
    /// Google Cloud Pub/Sub.
    PubSub,
}

impl SourceKind {
    /// As in manifests.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::RabbitMq => "rabbitmq",
            Self::Kafka => "kafka",
            Self::Nats => "nats",
            Self::Sqs => "sqs",
            Self::PubSub => "pubsub",
        }
    }

    /// Is it a broker? Then there is no response: a message that cannot be used becomes a dead row.
    pub fn is_broker(self) -> bool {
        self != Self::Http
    }

    /// Whether the broker gives messages a key of its own, which is an origin of the aggregate.
    pub fn has_record_keys(self) -> bool {
        match self {
            Self::Kafka | Self::Sqs | Self::PubSub => true,
            Self::Http | Self::RabbitMq | Self::Nats => false,
        }
    }
}
