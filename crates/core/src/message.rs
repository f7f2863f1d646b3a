//! Rows of the two tables as the engine sees them. Column meanings are in `design/contract.md` sections 2 and 3.

use bytes::Bytes;
use uuid::Uuid;

use crate::{lane::Lane, tables::Attributes};

/// States of both tables. `processed` is the inbox's word for finished, `sent` the outbox's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// Waits for its turn.
    Pending,
    /// Claimed, under a lease.
    Processing,
    /// Outbox: the destination took responsibility.
    Sent,
    /// Inbox: forwarded (push) or finished by the application (pull).
    Processed,
    /// Gets no further attempts by itself.
    Dead,
}

impl State {
    /// The word in the `state` column.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Processing => "processing",
            Self::Sent => "sent",
            Self::Processed => "processed",
            Self::Dead => "dead",
        }
    }

    /// Reads the word of the `state` column.
    pub fn parse(word: &str) -> Option<Self> {
        Some(match word {
            "pending" => Self::Pending,
            "processing" => Self::Processing,
            "sent" => Self::Sent,
            "processed" => Self::Processed,
            "dead" => Self::Dead,
            _ => return None,
        })
    }
}

/// How an inbox row leaves: forwarded by the relay, or handled by the application's own worker.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema,
)]
#[schemars(description = "")]
#[serde(rename_all = "lowercase")]
pub enum Consumption {
    /// The relay forwards it into the outbox.
    #[default]
    Push,
    /// The application's worker claims it.
    Pull,
}

impl Consumption {
    /// The word in the `consumption` column.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Pull => "pull",
        }
    }
}

/// The `last_error` of a row that a replay or a cancellation has expanded (contract 7.2). It shows that the row is a parent
/// when its children are gone. Workers write an [`ExpansionNote`](crate::expansion::ExpansionNote) instead.
pub const EXPANDED: &str = "expanded: the rows for its destinations have its id in parent_id";

/// How the `last_error` of every parent begins.
pub const EXPANDED_PREFIX: &str = "expanded:";

/// The `destination` of a row that a route has dropped, or that has no subscriber. It is not a valid name of a Destination.
pub const DROPPED: &str = "(dropped)";

/// Why a row is dead: the word before the colon in `last_error` (contract 3.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DeadCode {
    /// `attempt` reached `max_attempts`.
    Attempts,
    /// No route matches.
    NoRoute,
    /// The condition of a route could not be evaluated.
    Condition,
    /// A transform with `onError: Dead` failed.
    Transform,
    /// This message can never be taken.
    Refused,
    /// Its lease ended `maxCrashes` times without an outcome.
    Crashes,
    /// The topic template gave nothing.
    EmptyTopic,
    /// The topic template gave more than 255 characters.
    BadTopic,
    /// The database itself refused the outbox row.
    Forward,
    /// A broker body that is not usable JSON.
    NotJson,
    /// A broker message whose source transform failed.
    Rejected,
    /// A broker message with a key value that is too long or cannot be stored.
    BadKey,
    /// A broker message whose headers or properties could be read only in part.
    Undecodable,
    /// A broker message whose `$.id` belonged to a message with another body. Only releases up to 0.3 wrote this code.
    KeyConflict,
    /// A received message whose key is known, although it may be another event.
    DoubtfulRepeat,
    /// A verified webhook whose sender got an error. The row holds the request, and a replay receives it again.
    RefusedWebhook,
    /// A pull worker gave up.
    Handler,
    /// A user stopped it while it waited.
    Cancelled,
    /// It was not delivered within `maxAge` of its destination.
    Expired,
    /// It has no tenant, so its endpoints are unknown.
    NoTenant,
    /// Its endpoint is disabled.
    EndpointDisabled,
    /// More endpoints of its tenant subscribe to it than a message can have copies.
    TooManyEndpoints,
    /// Its `destination` leads to no endpoint, and nothing shows that the application has removed one.
    NoEndpoint,
}

impl DeadCode {
    /// Every code, in the order of the contract.
    pub const ALL: [Self; 23] = [
        Self::Attempts,
        Self::NoRoute,
        Self::Condition,
        Self::Transform,
        Self::Refused,
        Self::Crashes,
        Self::EmptyTopic,
        Self::BadTopic,
        Self::Forward,
        Self::NotJson,
        Self::Rejected,
        Self::BadKey,
        Self::Undecodable,
        Self::KeyConflict,
        Self::DoubtfulRepeat,
        Self::RefusedWebhook,
        Self::Handler,
        Self::Cancelled,
        Self::Expired,
        Self::NoTenant,
        Self::EndpointDisabled,
        Self::TooManyEndpoints,
        Self::NoEndpoint,
    ];

    /// Dead letters with these codes are kept only so that a user can still send them. They hold no key, and `queuebox wait`
    /// counts them as finished.
    pub const BLOCKING_NOTHING: &[Self] =
        &[Self::Cancelled, Self::EndpointDisabled, Self::NoEndpoint, Self::DoubtfulRepeat, Self::RefusedWebhook];

    /// Dead letters with these codes were stopped on purpose, so a replay takes them only by their code or id. They count
    /// as no failure, except for an expired message that holds its key.
    pub const STOPPED: &[Self] = &[Self::Cancelled, Self::Expired, Self::DoubtfulRepeat];

    /// The code as it stands in `last_error`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Attempts => "attempts",
            Self::NoRoute => "no_route",
            Self::Condition => "condition",
            Self::Transform => "transform",
            Self::Refused => "refused",
            Self::Crashes => "crashes",
            Self::EmptyTopic => "empty_topic",
            Self::BadTopic => "bad_topic",
            Self::Forward => "forward",
            Self::NotJson => "not_json",
            Self::Rejected => "rejected",
            Self::BadKey => "bad_key",
            Self::Undecodable => "undecodable",
            Self::KeyConflict => "key_conflict",
            Self::DoubtfulRepeat => "doubtful_repeat",
            Self::RefusedWebhook => "refused_webhook",
            Self::Handler => "handler",
            Self::Cancelled => "cancelled",
            Self::Expired => "expired",
            Self::NoTenant => "no_tenant",
            Self::EndpointDisabled => "endpoint_disabled",
            Self::TooManyEndpoints => "too_many_endpoints",
            Self::NoEndpoint => "no_endpoint",
        }
    }

    /// The code of a stored error, if it is a known one.
    pub fn of(error: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|code| code.begins(error))
    }

    /// Whether a stored error has this code.
    pub fn begins(self, error: &str) -> bool {
        error.strip_prefix(self.as_str()).is_some_and(|rest| rest.starts_with(':'))
    }

    /// `code: text`, redacted and cut as every stored error is.
    pub fn because(self, text: &str) -> String {
        crate::redact::redact(&format!("{}: {text}", self.as_str()))
    }
}

/// A payload as read, within the bounds of the read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// JSON text as the database returns it, or bytes: see [`Format`].
    Loaded(Bytes),
    /// SQL's NULL, which only tables of applications allow.
    Null,
    /// Larger than `maxPayloadSize`: never loaded. Its size in bytes.
    TooLarge(u64),
    /// The row cannot be sent as it is stored. Why, such as "the topic is NULL".
    Unreadable(String),
}

/// The content type of bytes about which nothing is known.
pub const OCTET_STREAM: &str = "application/octet-stream";

/// In `content_type`, it makes zero bytes a tombstone, whatever type the headers name.
pub const TOMBSTONE_TYPE: &str = "tombstone";

/// What the bytes of a payload are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Format {
    /// JSON text, from the column `payload`.
    #[default]
    Json,
    /// Bytes that are sent unchanged, with their content type if the message has one.
    Bytes(Option<String>),
    /// The message has no payload, so its bytes are empty. Kafka calls that a tombstone.
    Absent,
}

impl Format {
    /// The message's own content type.
    pub fn content_type(&self) -> Option<&str> {
        if let Self::Bytes(content_type) = self { content_type.as_deref() } else { None }
    }

    /// The content type to send. `configured` is that of the destination, if it has one.
    pub fn sent_as<'a>(&'a self, configured: Option<&'a str>) -> Option<&'a str> {
        match self {
            Self::Json => Some(configured.unwrap_or("application/json")),
            Self::Bytes(own) => Some(own.as_deref().or(configured).unwrap_or(OCTET_STREAM)),
            Self::Absent => None,
        }
    }

    /// Whether expressions and templates can read the payload. Bytes count if their content type says JSON.
    pub fn is_json(&self) -> bool {
        let says_json = |content_type: &str| {
            let media_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
            media_type == "application/json" || media_type.ends_with("+json")
        };
        *self == Self::Json || self.content_type().is_some_and(says_json)
    }

    /// Refuses a payload that `reader`, such as "the transform", cannot read.
    ///
    /// # Errors
    /// The reason for the dead letter.
    pub fn demand_json(&self, reader: &str) -> Result<(), String> {
        match self.sent_as(None) {
            _ if self.is_json() => Ok(()),
            Some(content_type) => Err(format!("{reader} needs JSON, but the payload is binary ({content_type})")),
            None => Err(format!("{reader} needs JSON, but the message has no payload")),
        }
    }
}

/// What a dead letter says about a row that cannot be read.
pub fn unreadable(reason: &str) -> String {
    format!("cannot read this message: {reason}; fix it, then replay it")
}

/// A place in the order of the outbox. `sequence` is not unique (children carry their parent's), so the id decides ties.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The `sequence` column.
    pub sequence: i64,
    /// The `id` column.
    pub id: Uuid,
}

/// What a row looked like when it was read. Whatever is written to it later repeats this as a condition, so that a row that was changed in
/// between is left alone (contract 5.1.5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowVersion {
    /// `attempt` as read.
    pub attempt: i32,
    /// `scheduled_at` as read, in ticks that only the store understands.
    pub scheduled_at: i64,
    /// The row was written `processing` by this worker.
    pub claimed: bool,
}

/// A pending row of the outbox, as read.
#[derive(Debug, Clone)]
pub struct OutboxRow {
    /// `id`; on the wire `X-Message-Id`.
    pub id: Uuid,
    /// `sequence`: the order within a key.
    pub sequence: i64,
    /// Computed by the statement from `coalesce(nullif(key, ''), parent_id, id)`.
    pub lane: Lane,
    /// Selects the routes.
    pub topic: String,
    /// The unit of order; `None` for null and empty.
    pub key: Option<String>,
    /// Set on children only.
    pub destination: Option<String>,
    /// Set on children only.
    pub parent_id: Option<Uuid>,
    /// JSON text or bytes.
    pub payload: Payload,
    /// Which of the two.
    pub format: Format,
    /// JSON text of the `headers` column, unchecked.
    pub headers: String,
    /// Further columns of the outbox, such as `aggregate_type`.
    pub attributes: Attributes,
    /// W3C trace context, if stored.
    pub trace_parent: Option<String>,
    /// Failed attempts so far.
    pub attempt: i32,
    /// Ceiling of `attempt`; `None` = that of the Relay.
    pub max_attempts: Option<i32>,
    /// Crashes counted; above 0 the message is a possible poison message.
    pub crashes: i32,
    /// `scheduled_at` as read, in ticks that only the store understands.
    pub scheduled_at: i64,
    /// Microseconds until the row is due, by the database's clock; 0 or less = due.
    pub due_in_us: i64,
    /// `created_at` in microseconds since 1970.
    pub created_at_us: i64,
}

impl OutboxRow {
    /// A message with a JSON payload that is due, and has no place in a table.
    pub fn unstored(id: Uuid, topic: String, payload: Bytes) -> Self {
        Self {
            id,
            sequence: 0,
            lane: 0,
            topic,
            key: None,
            destination: None,
            parent_id: None,
            payload: Payload::Loaded(payload),
            format: Format::Json,
            headers: "{}".to_owned(),
            attributes: Default::default(),
            trace_parent: None,
            attempt: 0,
            max_attempts: None,
            crashes: 0,
            scheduled_at: 0,
            due_in_us: 0,
            created_at_us: 0,
        }
    }

    /// Where the row stands in the order.
    pub fn position(&self) -> Position {
        Position { sequence: self.sequence, id: self.id }
    }

    /// The condition of its settle, as long as the row was not claimed.
    pub fn version(&self) -> RowVersion {
        RowVersion { attempt: self.attempt, scheduled_at: self.scheduled_at, claimed: false }
    }
}

/// A message that the intake has accepted, ready for the inbox. The store computes the time received (contract 2.3).
#[derive(Debug, Clone)]
pub struct NewInboxRow {
    /// `id`, made by QueueBox.
    pub id: Uuid,
    /// Name of the source.
    pub source: String,
    /// With `source` the identity of the message.
    pub idempotency_key: String,
    /// Unit of order; becomes the key of the forwarded row.
    pub aggregate_id: Option<String>,
    /// For the topic template.
    pub event_type: Option<String>,
    /// JSON text or bytes.
    pub payload: Bytes,
    /// Which of the two.
    pub format: Format,
    /// JSON text of an object of strings.
    pub headers: String,
    /// Given or new.
    pub correlation_id: Option<String>,
    /// Fixed when the message is received.
    pub consumption: Consumption,
    /// Rendered when the message is received; push rows only.
    pub topic: Option<String>,
    /// W3C trace context.
    pub trace_parent: Option<String>,
    /// `initialDelay` in microseconds; `scheduled_at` = min(publish time, time received) + delay.
    pub delay_us: i64,
    /// Publish time in microseconds since 1970, where a source reads one.
    pub published_at_us: Option<i64>,
    /// Stored in state `dead` with this `last_error` (code first) instead of `pending`.
    pub dead: Option<String>,
}

/// A due push row of the inbox, without its payload, which never leaves the database when it is forwarded.
#[derive(Debug, Clone)]
pub struct PushRow {
    /// `id`; on the wire `x-inbox-id`.
    pub id: Uuid,
    /// Name of the source.
    pub source: String,
    /// With `source` the identity of the message.
    pub idempotency_key: String,
    /// Becomes the key.
    pub aggregate_id: Option<String>,
    /// For the topic template of rows without a stored topic.
    pub event_type: Option<String>,
    /// Rendered when the message is received; null in older rows.
    pub topic: Option<String>,
    /// JSON text of the stored headers.
    pub headers: String,
    /// Sent on as `X-Correlation-Id`.
    pub correlation_id: Option<String>,
    /// W3C trace context, if stored.
    pub trace_parent: Option<String>,
    /// Crashes counted so far (used for refused forwards, code `forward`).
    pub crashes: i32,
    /// Why the row cannot be forwarded as it is stored.
    pub unreadable: Option<String>,
}

/// A push row on its way into the outbox. The payload, aggregate and trace context are copied inside the database.
#[derive(Debug, Clone)]
pub struct Forward {
    /// The inbox row.
    pub inbox_id: Uuid,
    /// Id of the new outbox row.
    pub outbox_id: Uuid,
    /// Its topic.
    pub topic: String,
    /// Its headers, JSON text, with the four relay headers set.
    pub headers: String,
}
