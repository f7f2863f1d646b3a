//! The idempotency key of a message in whose header and body the Source has found none. The first of these counts:
//!
//! 1. The id of the message: see [`message_id`].
//! 2. Kafka's record key, if the manifest asks for it.
//! 3. The position in the topic or stream, if the manifest asks for it or the message has no body.
//! 4. The digest of the body.
//!
//! Keys are stored data. If this rule gave a message another key than an earlier release did, a redelivery after an
//! upgrade, or to a worker of the other release, would be stored twice. So only a change of the manifest may change a key.

use queuebox_core::{headers, ports::Received, standard_headers::MESSAGE_ID};

use super::{
    attributes::{KeyOrigin, digest, not_blank, record_key},
    intake::config::{KeyFallback, SourceConfig, SourceKind},
};

/// A webhook has only the id of a CloudEvent, or the digest if the manifest asks for it.
pub(super) fn fallback_key(config: &SourceConfig, received: &Received) -> Option<(String, KeyOrigin)> {
    let id = message_id(config.kind, received).map(str::to_owned);
    if !config.kind.is_broker() {
        let key = id.or_else(|| config.settings.key_from_digest.then(|| digest(&received.body)));
        return key.map(|key| (key, KeyOrigin::Named));
    }
    let named =
        not_blank(&id).or_else(|| record_key(config, received).filter(|_| config.settings.idempotency_from_record_key));
    // All messages without a body, such as the deletes of Kafka, have the same digest.
    let uses_position = config.settings.key_fallback == KeyFallback::Position || received.body.is_empty();
    Some(match (named, &received.position) {
        (Some(key), _) => (key, KeyOrigin::Named),
        (None, Some(position)) if uses_position => (position.clone(), KeyOrigin::Position),
        (None, _) => (digest(&received.body), KeyOrigin::Digest),
    })
}

/// The id that the protocol gives a message. Only on Pub/Sub does the sender's own id come before it.
pub(super) fn message_id(kind: SourceKind, received: &Received) -> Option<&str> {
    senders_id(received).filter(|_| kind == SourceKind::PubSub).or(received.message_id.as_deref())
}

/// Whether QueueBox has tried to send this message before, and the earlier attempt may have got another fallback key.
/// On RabbitMQ and Pub/Sub, that key is the id that all attempts have.
pub(super) fn hides_a_repeat(config: &SourceConfig, received: &Received) -> bool {
    matches!(config.kind, SourceKind::Kafka | SourceKind::Nats | SourceKind::Sqs)
        && !config.settings.idempotency_from_record_key
        && senders_id(received).is_some()
        && headers::last(&received.headers, "x-attempt").is_some_and(|attempt| attempt != "0")
}

fn senders_id(received: &Received) -> Option<&str> {
    headers::last(&received.headers, MESSAGE_ID).filter(|id| !id.trim().is_empty())
}
