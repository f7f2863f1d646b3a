//! What a broker shows of a delivery, for messages that have no key of their own.

use queuebox_core::{headers, ports::Received};

use super::SourceKind;
use crate::inbox::attributes::digest;

/// The position of a message in a stream of RabbitMQ.
const STREAM_OFFSET: &str = "x-stream-offset";

/// RabbitMQ changes the headers that begin like this when it delivers a message again.
const CHANGING_HEADERS: [&str; 5] =
    ["x-delivery-count", "x-acquired-count", "x-death", "x-first-death", "x-last-death"];

/// What the broker says about earlier deliveries of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    /// The message has a position, which is the same in each delivery.
    AtPosition,
    /// It has no position, and comes for the first time.
    First,
    /// It has no position, and a consumer may have had it before.
    Again,
}

impl Delivery {
    pub(super) fn of(received: &Received) -> Self {
        match position(received) {
            Some(_) => Self::AtPosition,
            None if received.is_redelivered => Self::Again,
            None => Self::First,
        }
    }
}

fn position(received: &Received) -> Option<&str> {
    received.position.as_deref().or_else(|| headers::last(&received.headers, STREAM_OFFSET))
}

/// A digest that is the same for each delivery of a message. Its time tells apart the messages that have had one position,
/// before and after their topic was created again. Without a position, the headers tell most messages apart.
pub(super) fn fingerprint(received: &Received) -> String {
    let published_ms = received.published_at_us.unwrap_or_default() / 1000;
    let mut text = format!("{} {published_ms} ", digest(&received.body));
    if let Some(position) = position(received) {
        text.push_str(position);
    } else {
        let changes = |name: &str| CHANGING_HEADERS.iter().any(|prefix| headers::has_prefix(name, prefix));
        for (name, value) in received.headers.iter().filter(|(name, _)| !changes(name)) {
            text.extend([name, ":", value, "\n"]);
        }
    }
    digest(text.as_bytes())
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
