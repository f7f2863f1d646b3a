//! What a broker shows of a delivery, for messages that have no key of their own.

use queuebox_core::{headers, ports::Received};

use super::SourceKind;
use crate::inbox::attributes::digest;

/// The position of a message in a stream of RabbitMQ.
const STREAM_OFFSET: &str = "x-stream-offset";

/// The position of a message, which is the same in each delivery. A queue of RabbitMQ has none. Its flag "redelivered" is
/// no substitute, because messages that were only read ahead get it too.
pub(super) fn position(received: &Received) -> Option<&str> {
    received.position.as_deref().or_else(|| headers::last(&received.headers, STREAM_OFFSET))
}

/// A digest that is the same for each delivery of a message. Its time tells apart the messages that have had one position,
/// before and after their topic was created again.
pub(super) fn fingerprint(received: &Received) -> String {
    let published_ms = received.published_at_us.unwrap_or_default() / 1000;
    let position = position(received).unwrap_or_default();
    digest(format!("{} {published_ms} {position}", digest(&received.body)).as_bytes())
}

/// What identifies a message whatever its sender has set, if its protocol has such a thing.
pub(crate) fn id(kind: SourceKind, received: &Received) -> Option<String> {
    match kind {
        // SQS assigns the id itself. A webhook has one only when it is replayed.
        SourceKind::Sqs | SourceKind::Http => received.message_id.clone(),
        SourceKind::Kafka | SourceKind::Nats | SourceKind::RabbitMq | SourceKind::PubSub => {
            position(received).map(|_| fingerprint(received))
        }
    }
}
