//! A named entrance, and the intake behind all entrances.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use uuid::Uuid;

use crate::Fault;

/// What [`Received::undecodable`] says of a Kafka record without a value.
pub const TOMBSTONE: &str = "the record is a tombstone: it has no value";

/// A message as it came, before anything was read out of it.
#[derive(Debug, Clone, Default)]
pub struct Received {
    /// The body's bytes as received.
    pub body: Bytes,
    /// Headers in order, names as received, repeated ones repeated. Values as contract 6.3 says. Without the secret ones.
    pub headers: Vec<(String, String)>,
    /// HTTP: given or new, already in the answer. Brokers: the property of the protocol, if it has one.
    pub correlation_id: Option<String>,
    /// The broker's own id: AMQP `message_id`, `Nats-Msg-Id`. Or the source and id of a CloudEvent.
    pub message_id: Option<String>,
    /// The content type, where the protocol has it outside of the headers.
    pub content_type: Option<String>,
    /// Kafka's record key as text, the message group of a FIFO queue of SQS, or the ordering key of Pub/Sub.
    pub record_key: Option<String>,
    /// The broker's own time of publishing, microseconds since 1970.
    pub published_at_us: Option<i64>,
    /// `topic/partition/offset` or `stream/sequence`.
    pub position: Option<String>,
    /// Why the message could be read only in part, or has no body at all. The intake stores it as a dead letter.
    pub undecodable: Option<String>,
    /// A worker may have had it before, and may have crashed because of it.
    pub is_redelivered: bool,
    /// HTTP: the sender has compressed the body, and `body` is the decoded one.
    pub was_compressed: bool,
}

impl Received {
    /// Notes how the message came, such as its routing key, in one of the `x-received-*` [`crate::headers`]. A header
    /// of the sender with this name is dropped, also if `value` is empty and so left out.
    pub fn set_origin(&mut self, name: &str, value: &str) {
        self.headers.retain(|(given, _)| !given.eq_ignore_ascii_case(name));
        if !value.is_empty() {
            // No destination would accept a line break in a forwarded header.
            self.headers.push((name.to_owned(), value.replace(char::is_control, "\u{fffd}")));
        }
    }
}

/// What the intake decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Admission {
    /// Stored and committed. A broker message that cannot be used is stored too, in state `dead`: acknowledge it.
    Stored(Uuid),
    /// Stored before. Acknowledge.
    Duplicate,
    /// Received messages that the filter ignored. Acknowledge.
    Filtered,
    /// HTTP only: the body had a list of messages, and the new ones are committed together.
    Split {
        /// How many are new.
        stored: usize,
        /// How many were stored before.
        duplicates: usize,
        /// How many the filter ignored.
        filtered: usize,
    },
    /// HTTP only: the Source cannot use the request. The intake may have kept it as a dead letter.
    Refused {
        /// What kind.
        kind: Refusal,
        /// For the sender; no secret.
        reason: String,
    },
    /// Not stored. Do not acknowledge; sending again is safe.
    Failed(Fault),
}

/// Kinds of refusal, for HTTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// 400 `Invalid JSON`.
    NotJson,
    /// 400 with the reason.
    BadAttribute,
    /// 422.
    Transform,
    /// 413 with the reason.
    TooLarge,
    /// 503 with the reason. An expression ran out of time, or one for an attribute out of memory.
    TimedOut,
}

/// The way in, the same for HTTP and brokers: filter → attributes → transform → store (contract 6.1). The engine implements it,
/// one per source.
#[async_trait]
pub trait Intake: Send + Sync + 'static {
    /// Handles a batch; one answer per message, in order. Rows are stored in the order of the batch. Tries passing failures
    /// again in place, for as long as the source is configured to.
    async fn admit(&self, batch: Vec<Received>) -> Vec<Admission>;

    /// Resolves when no webhook waits in memory for the end of an outage. The data port calls it before it stops.
    async fn drained(&self) {}

    /// Shows that the inbox accepts inserts now, and stores nothing. Waits as long as the table is locked.
    async fn prove_writable(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// What [`Intake::save_position`] saved last, in any worker.
    async fn position(&self) -> Result<Option<String>, Fault> {
        Ok(None)
    }

    /// Saves how far the source has read, for a broker that does not remember it. At most 255 characters.
    async fn save_position(&self, _position: &str) -> Result<(), Fault> {
        Ok(())
    }

    /// The Sources that have read `stream`, and that the Relay no longer has. None if this Source has a place of its own.
    async fn removed_readers(&self, _stream: &str) -> Result<Vec<RemovedReader>, Fault> {
        Ok(Vec::new())
    }

    /// Saves that the position belongs to `stream`. No further Source then takes over from the Source `replaced`.
    async fn save_stream(&self, _stream: &str, _replaced: Option<&str>) -> Result<(), Fault> {
        Ok(())
    }

    /// Reports that the broker no longer has the place where the source left off, so that messages may be missing.
    fn report_gap(&self, _detail: &str) {}

    /// Reports that the source starts at the beginning of a topic or stream that it has read before.
    fn report_rereading(&self, _detail: &str) {}

    /// Reports that a verified request with a body was taken for a handshake, so that it was not stored.
    fn report_handshake(&self) {}
}

/// A Source that has read a stream, and was then removed or renamed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemovedReader {
    /// Its name.
    pub source: String,
    /// Its last [position](Intake::position).
    pub position: Option<String>,
}

/// State of a source, for readiness, status and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SourceHealth {
    /// Receiving.
    Up,
    /// Not receiving, and why, in words that name the queue, topic or stream. Redacted.
    Down(String),
}

/// What waits at a broker for a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BrokerBacklog {
    /// Messages that this process could be given, or was given and has not acknowledged. Not those that are reserved
    /// for another consumer.
    pub waiting: u64,
    /// A number that changes when any consumer of the source acknowledges a message, if the broker has one.
    pub position: Option<u64>,
}

/// A broker source: polls its broker and hands batches to the intake. HTTP sources are routes of the data port, not pollers.
///
/// Laws (tested by `queuebox_conformance::source`):
/// - A message is acknowledged only after the intake answered [`Admission::Stored`], `Duplicate` or `Filtered`.
/// - No message is taken from the broker before [`Intake::prove_writable`] has succeeded: a broker may count deliveries.
/// - For the same reason, no message is given back while the inbox is down.
/// - A message that the client library cannot parse reaches the intake all the same, and so do its neighbours.
/// - A failed store is given back as contract 6.7 says; nothing is acknowledged past it.
/// - If the broker shows that it has deleted unread messages, the source calls [`Intake::report_gap`].
/// - If it has lost its place and starts at the beginning again, it calls [`Intake::report_rereading`].
/// - `run` ends only when `stop` resolves, whatever the broker does, and then within a few seconds.
#[async_trait]
pub trait Source: Send + Sync + 'static {
    /// `rabbitmq`, `kafka`, `nats`.
    fn kind(&self) -> &'static str;

    /// Receives until `stop` resolves. Reconnects by itself.
    async fn run(&self, intake: Arc<dyn Intake>, stop: futures::future::BoxFuture<'static, ()>);

    /// Whether only one worker at a time may [`run`](Self::run) it, because the broker would spread the messages of an aggregate
    /// over all of them. It is then run again each time that this worker gets its turn.
    fn has_one_reader(&self) -> bool {
        false
    }

    /// Receiving or not.
    fn health(&self) -> SourceHealth;

    /// For `queuebox doctor`: connects, and checks what the manifest names. Creates nothing and takes no message. `Some`
    /// is a remark, such as what a worker will create.
    async fn examine(&self) -> Result<Option<String>, Fault>;

    /// Asks the broker what waits. `None` if that is not known now. The worker calls it every few seconds while the
    /// source is up and stores nothing, and may drop the future.
    async fn backlog(&self) -> Option<BrokerBacklog> {
        None
    }

    /// How many messages the source is behind its broker, also while it is busy. `None` if that is not known now. The
    /// worker calls it every few seconds, and may drop the future.
    async fn lag(&self) -> Option<u64> {
        Some(self.backlog().await?.waiting)
    }

    /// A setting at the broker that keeps messages from the source, and what to do about it. It is known after
    /// [`examine`](Self::examine), and once the source has connected.
    fn warning(&self) -> Option<String> {
        None
    }
}
