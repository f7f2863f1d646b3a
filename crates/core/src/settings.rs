//! The checked settings of manifests, which the engine, the stores and the connectors act on.
//!
//! Those crates do not know manifests. So each setting is declared here, once: `api` fills it in when it checks a manifest,
//! and `catalog` passes it on. A type with secrets has a parameter `S`, which is a reference to the secret in `api`, and
//! the [`Secret`](crate::Secret) itself in a connector.
//!
//! The enums of this file are also used in manifests. Each has an empty description, so that the CRDs show the description
//! of its field.

pub mod auth;
pub mod aws;
mod delivery;
mod holding;
pub mod http;
mod intake;
pub mod kafka;
pub mod nats;
mod outbox;
pub mod pubsub;
pub mod rabbitmq;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::{
    delivery::{BreakerSettings, DeliverySettings, Rate},
    holding::{ChangeTopics, Holding},
    intake::{IntakeSettings, SourceKind},
    outbox::OutboxSettings,
};

/// How a connection to a database is encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum TlsMode {
    /// Not encrypted.
    Disable,
    /// Encrypted if the server supports it.
    #[default]
    Prefer,
    /// Encrypted. The certificate of the server is not verified.
    Require,
    /// Encrypted, and the certificate must come from a trusted CA. On PostgreSQL and MySQL the same as `VerifyFull`.
    #[serde(rename = "VerifyCA")]
    VerifyCa,
    /// Encrypted, and the certificate must come from a trusted CA and contain the host name.
    VerifyFull,
    /// Encrypted, and the certificate must come from `caFrom`, but need not name the host. For PostgreSQL and MySQL.
    #[serde(rename = "VerifyCAOnly")]
    VerifyCaOnly,
}

/// Whether PostgreSQL is behind a connection pooler in transaction mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum Pooler {
    /// Workers find out at their first connection.
    #[default]
    Auto,
    /// It is: workers keep nothing on a connection.
    Transaction,
    /// It is not.
    None,
}

/// What happens to a delivered message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum OnSent {
    /// It stays in the table with the state sent.
    #[default]
    Keep,
    /// It is deleted.
    Delete,
}

/// What happens when a transform fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum OnError {
    /// The attempt fails and is retried. A source rejects the message.
    #[default]
    Fail,
    /// The payload is used unchanged.
    Skip,
    /// The message becomes a dead letter. A source rejects the message.
    Dead,
}

impl OnError {
    /// The label `strategy` of `queuebox_transform_failures_total`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Fail => "Fail",
            Self::Skip => "Skip",
            Self::Dead => "Dead",
        }
    }
}

/// Idempotency key of messages that have none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum KeyFallback {
    /// SHA-256 of the body.
    #[default]
    Digest,
    /// Topic, partition and offset, or stream and sequence.
    Position,
}

/// How a Source tells a repeat from a new message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RepeatRule {
    /// A repeat has a known key and the same body.
    #[default]
    KeyAndBody,
    /// A repeat has a known key, whatever its body.
    Key,
    /// A repeat has a known body, whose digest is its key.
    Body,
    /// Messages have no key. Only a broker's redelivery is a repeat.
    Redelivery,
}

/// How many workers read a broker source at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum Readers {
    /// One, so that messages are stored in the order of the broker.
    One,
    /// All, in any order.
    All,
}

/// What the body of a webhook contains: `http.split`, `http.cloudEvents` and `payloadFormat` of a Source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BodyMode {
    /// One message.
    #[default]
    Whole,
    /// An array or NDJSON has one message in each element.
    Split,
    /// A CloudEvent, or a batch of them.
    CloudEvents,
    /// One message, whose bytes are stored unchanged. Also for brokers.
    Bytes,
}

/// How a Source stores the body of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum PayloadFormat {
    /// As JSON. Other bodies are refused.
    #[default]
    Json,
    /// Unchanged, with its content type.
    Bytes,
}

/// Hash of an HMAC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum HmacAlgorithm {
    /// SHA-256.
    #[default]
    #[serde(rename = "HmacSHA256")]
    HmacSha256,
    /// SHA-512.
    #[serde(rename = "HmacSHA512")]
    HmacSha512,
    /// SHA-1, for senders and receivers that know nothing else.
    #[serde(rename = "HmacSHA1")]
    HmacSha1,
}

/// How bytes are written as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum Encoding {
    /// Hexadecimal.
    Hex,
    /// Base64 with the standard alphabet, with or without padding.
    Base64,
}

/// The unit of a time since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum TimestampUnit {
    /// Seconds.
    Seconds,
    /// Milliseconds.
    Milliseconds,
}

/// What an HMAC signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum SignaturePayloadFormat {
    /// Time, a dot, and the body.
    TimestampDotBody,
    /// The body.
    Body,
}

/// Method of the requests of an HTTP destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
#[serde(rename_all = "UPPERCASE")]
pub enum HttpMethod {
    /// `POST`.
    #[default]
    Post,
    /// `PUT`.
    Put,
    /// `PATCH`.
    Patch,
    /// `DELETE`, with the payload as body.
    Delete,
    /// `GET`, without a body.
    Get,
}

/// How an OAuth 2 client sends its ID and secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum ClientAuthentication {
    /// As form fields (`client_secret_post`).
    #[default]
    Form,
    /// In the header `Authorization` (`client_secret_basic`).
    Basic,
}

/// Whose header is sent if a message and its Destination have one of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum HeaderPrecedence {
    /// That of the message.
    Message,
    /// That of the Destination.
    Destination,
}

impl HeaderPrecedence {
    /// What holds for a message with these headers. Unless the manifest has `chosen` one, the application may replace a
    /// header of the Destination, but the sender of a forwarded message may not.
    pub fn of(chosen: Option<Self>, headers: &[(String, String)]) -> Self {
        let is_forwarded = || crate::headers::last(headers, crate::headers::INBOX_ID).is_some();
        chosen.unwrap_or_else(|| if is_forwarded() { Self::Destination } else { Self::Message })
    }
}

/// What waits when a receiver responds with `Retry-After`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum RetryAfterScope {
    /// The message that got the response.
    #[default]
    Message,
    /// All messages of the Destination.
    Destination,
}

/// What becomes of the later messages of a key when one is a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum OnDeadLetter {
    /// They are delivered.
    ReleaseKey,
    /// They wait until the dead letter is replayed or discarded.
    HoldKey,
}

/// An entry of `permanentStatuses`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusRule {
    /// One status, from 300 to 599.
    Exactly(u16),
    /// `4xx`, except 408, 425 and 429, which ask for another attempt.
    ClientErrors,
    /// `5xx`.
    ServerErrors,
}

impl StatusRule {
    /// Whether the rule applies to `status`.
    pub fn covers(self, status: impl Into<u16>) -> bool {
        let status = status.into();
        match self {
            Self::Exactly(code) => status == code,
            Self::ClientErrors => (400..500).contains(&status) && !matches!(status, 408 | 425 | 429),
            Self::ServerErrors => (500..600).contains(&status),
        }
    }
}

/// How the elements of a batch are joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum BatchFormat {
    /// One JSON array.
    #[default]
    JsonArray,
    /// One line for each element.
    JsonLines,
}

/// What a batch holds for each message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum BatchElement {
    /// An object with id, topic, key, headers and payload.
    #[default]
    Message,
    /// The payload alone.
    Payload,
}

/// `Destination.spec.batch`, with its defaults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchSettings {
    /// The most messages of a request.
    pub max_messages: usize,
    /// The largest body with more than one message.
    pub max_bytes: u64,
    /// How long a message waits for others.
    pub max_wait: std::time::Duration,
    /// How the elements are joined.
    pub format: BatchFormat,
    /// What an element is.
    pub element: BatchElement,
    /// Which messages share a request.
    pub scope: BatchScope,
}

/// Which messages share a request, and how they are handed to the [`Destination`](crate::ports::Destination).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BatchScope {
    /// Those of any keys. They go to `publish_batch`, and succeed or fail together.
    #[default]
    Destination,
    /// Those of one key. They go to `publish_runs`.
    Key,
    /// Those of all keys that go to the same partitions. They go to `publish_runs`.
    Partition,
}

impl Default for BatchSettings {
    fn default() -> Self {
        Self {
            max_messages: 100,
            max_bytes: 1 << 20,
            max_wait: std::time::Duration::ZERO,
            format: BatchFormat::default(),
            element: BatchElement::default(),
            scope: BatchScope::default(),
        }
    }
}

/// `http.endpointsFrom`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointsFrom {
    /// `NAME` or `SCHEMA.NAME`, made of letters, digits and underscores.
    pub table: String,
    /// Gives the tenant of a message.
    pub tenant: crate::template::Template,
    /// Whether URLs may lead to addresses that are not on the internet.
    pub allow_private_addresses: bool,
    /// Networks that no URL may lead to, even if private addresses are allowed.
    pub blocked_networks: Vec<ipnet::IpNet>,
    /// The column with each endpoint's own headers. Its name is made like that of the table.
    pub headers_column: Option<String>,
    /// Whether a copy waits for the earlier ones of its key.
    pub is_ordered: bool,
    /// Whether URLs may begin with `http://`.
    pub allow_http: bool,
    /// An endpoint is disabled when its attempts have all failed for this long.
    pub disable_after: std::time::Duration,
    /// For this long after `disabled_at`, an endpoint gets its copies as dead letters.
    pub keep_missed_for: std::time::Duration,
    /// The topic of the message that announces a disabling.
    pub disabled_topic: Option<String>,
    /// The topic of the message which announces that an endpoint has been failing for `failing_after`.
    pub failing_topic: Option<String>,
    /// The topic of the message that announces the first success after that.
    pub recovered_topic: Option<String>,
    /// Shorter failures are not announced.
    pub failing_after: std::time::Duration,
    /// Failed attempts until a copy is a dead letter, unless its row says otherwise.
    pub max_attempts: i32,
}

impl EndpointsFrom {
    /// Whether failures or recoveries are announced. Only that needs the columns of migration 20.
    pub fn announces_failures(&self) -> bool {
        self.failing_topic.is_some() || self.recovered_topic.is_some()
    }
}

/// How the names of the headers of Standard Webhooks begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum HeaderPrefix {
    /// As in the specification.
    #[default]
    #[serde(rename = "webhook-")]
    Webhook,
    /// As Svix sends them.
    #[serde(rename = "svix-")]
    Svix,
}

impl HeaderPrefix {
    /// The headers for the id, the time and the signature.
    pub fn headers(self) -> [&'static str; 3] {
        match self {
            Self::Webhook => ["webhook-id", "webhook-timestamp", "webhook-signature"],
            Self::Svix => ["svix-id", "svix-timestamp", "svix-signature"],
        }
    }
}

/// Type of a RabbitMQ exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
#[serde(rename_all = "lowercase")]
pub enum ExchangeType {
    /// Compares the routing key with patterns.
    #[default]
    Topic,
    /// Compares the routing key exactly.
    Direct,
    /// Ignores the routing key.
    Fanout,
    /// Compares headers.
    Headers,
}

/// Whether RabbitMQ keeps a message on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
#[serde(rename_all = "lowercase")]
pub enum DeliveryMode {
    /// On disk.
    #[default]
    Persistent,
    /// In memory.
    Transient,
}

/// Where reading starts if the consumer group has no committed offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
#[serde(rename_all = "lowercase")]
pub enum OffsetReset {
    /// At the oldest record.
    #[default]
    Earliest,
    /// At the next record.
    Latest,
}

/// How a message is sent as a CloudEvent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum CloudEventsMode {
    /// The attributes are headers, and the payload is the body.
    #[default]
    Binary,
    /// The body is a JSON object with the attributes and the payload.
    Structured,
}

/// Compression of the batches that a Kafka producer sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    /// Not compressed.
    #[default]
    None,
    /// gzip.
    Gzip,
    /// Snappy.
    Snappy,
    /// LZ4.
    Lz4,
    /// Zstandard.
    Zstd,
}
