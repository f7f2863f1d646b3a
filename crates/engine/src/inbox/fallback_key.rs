//! The idempotency key of a message in whose header and body the Source has found none. The first of these counts:
//!
//! 1. Kafka's record key, if the manifest asks for it.
//! 2. The id under which QueueBox has sent the message, which is the same in each attempt.
//! 3. The id that the protocol gives the message.
//! 4. The position in the topic or stream, if the manifest asks for it or the message has no body.
//! 5. The digest of the body.
//!
//! Keys are stored data. If this rule gave a message another key than an earlier release did, a redelivery after an
//! upgrade would be stored twice. So such a message also has a [`former_key`], which the intake looks up.

use queuebox_core::{headers, ports::Received, standard_headers::MESSAGE_ID};

use super::{
    attributes::{KeyOrigin, digest, key_problem, not_blank, record_key},
    intake::config::{KeyFallback, SourceConfig, SourceKind},
};

/// A webhook has only the id of a CloudEvent, or the digest if the manifest asks for it.
pub(super) fn fallback_key(config: &SourceConfig, received: &Received) -> Option<(String, KeyOrigin)> {
    if !config.kind.is_broker() {
        let id = received.message_id.clone();
        let key = id.or_else(|| config.settings.key_from_digest.then(|| digest(&received.body)));
        return key.map(|key| (key, KeyOrigin::Named));
    }
    Some(match id_in_header(config, received) {
        Some(id) => (id.to_owned(), KeyOrigin::Named),
        None => key_of_broker(config, received),
    })
}

/// The key that releases up to 0.3 gave a message instead of its [`fallback_key`]. They took `default_id`, the value at
/// `$.id`, if the manifest had no path. They took the id in the header only on Pub/Sub.
pub(super) fn former_key(
    config: &SourceConfig,
    received: &Received,
    default_id: Option<String>,
) -> Option<(String, KeyOrigin)> {
    if let Some(id) = default_id {
        return Some((id, KeyOrigin::Named));
    }
    let has_changed = config.kind != SourceKind::PubSub && id_in_header(config, received).is_some();
    has_changed.then(|| key_of_broker(config, received))
}

/// The id that the protocol gives a message. On Pub/Sub, the sender's own id comes before it.
pub(super) fn message_id(kind: SourceKind, received: &Received) -> Option<&str> {
    senders_id(received).filter(|_| kind == SourceKind::PubSub).or(received.message_id.as_deref())
}

/// The sender's own id, if it is the key. To RabbitMQ, QueueBox sends its id as the id of the protocol, so a header there
/// is that of an earlier hop.
fn id_in_header<'a>(config: &SourceConfig, received: &'a Received) -> Option<&'a str> {
    let is_read = !matches!(config.kind, SourceKind::Http | SourceKind::RabbitMq)
        && chosen_record_key(config, received).is_none();
    senders_id(received).filter(|id| is_read && key_problem("", id, config.limits.keys).is_none())
}

fn key_of_broker(config: &SourceConfig, received: &Received) -> (String, KeyOrigin) {
    let named = chosen_record_key(config, received).or_else(|| not_blank(&received.message_id));
    // All messages without a body, such as the deletes of Kafka, have the same digest.
    let uses_position = config.settings.key_fallback == KeyFallback::Position || received.body.is_empty();
    match (named, &received.position) {
        (Some(key), _) => (key, KeyOrigin::Named),
        (None, Some(position)) if uses_position => (position.clone(), KeyOrigin::Position),
        (None, _) => (digest(&received.body), KeyOrigin::Digest),
    }
}

fn chosen_record_key(config: &SourceConfig, received: &Received) -> Option<String> {
    record_key(config, received).filter(|_| config.settings.idempotency_from_record_key)
}

fn senders_id(received: &Received) -> Option<&str> {
    headers::last(&received.headers, MESSAGE_ID).filter(|id| !id.trim().is_empty())
}
