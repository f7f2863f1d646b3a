//! An SQS message as the intake takes it.

use std::collections::BTreeMap;

use aws_sdk_sqs::types::{Message, MessageSystemAttributeName as System};
use base64::{Engine, engine::general_purpose::STANDARD};
use queuebox_core::{headers, ports::Received};
use serde::Deserialize;

use crate::config::Target;

/// The header with the name of the queue.
const RECEIVED_QUEUE: &str = "x-received-queue";
/// The header with the message group of a standard queue.
const RECEIVED_GROUP: &str = "x-received-group";

/// What SNS puts around a message, unless the subscription has raw message delivery.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Notification {
    r#type: String,
    topic_arn: String,
    message_id: String,
    message: String,
    #[serde(default)]
    message_attributes: BTreeMap<String, Attribute>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Attribute {
    r#type: String,
    value: serde_json::Value,
}

pub(super) fn received(message: &Message, queue: &Target, unwrap_sns: bool) -> Received {
    let system = |name: System| message.attributes().and_then(|attributes| attributes.get(&name));
    let body = message.body().unwrap_or_default();
    let attributes = message.message_attributes().into_iter().flatten().map(|(name, value)| {
        let binary = || text_of(value.binary_value().map(AsRef::as_ref).unwrap_or_default());
        (name.clone(), value.string_value().map_or_else(binary, str::to_owned))
    });
    // Only a FIFO queue orders a group. On a standard queue it names a tenant, whose messages must not wait for each other.
    let group = system(System::MessageGroupId);
    let (order, tenant) = if queue.is_fifo() { (group, None) } else { (None, group) };
    let mut received = Received {
        body: body.to_owned().into(),
        headers: attributes.collect(),
        message_id: message.message_id.clone(),
        record_key: order.cloned(),
        published_at_us: system(System::SentTimestamp).and_then(|ms| ms.parse::<i64>().ok()?.checked_mul(1_000)),
        is_redelivered: system(System::ApproximateReceiveCount).is_none_or(|count| count != "1"),
        ..Received::default()
    };
    // SQS has no order of attributes.
    received.headers.sort();
    let topic = if unwrap_sns { unwrap(&mut received, body) } else { None };
    crate::overflow::unpack(&mut received.headers);
    if unwrap_sns {
        received.set_origin(headers::RECEIVED_TOPIC, &topic.unwrap_or_default());
    }
    received.set_origin(RECEIVED_QUEUE, queue.name());
    received.set_origin(RECEIVED_GROUP, tenant.map_or("", String::as_str));
    received
}

/// If `body` is a notification, replaces it by its message and returns the ARN of its topic.
fn unwrap(received: &mut Received, body: &str) -> Option<String> {
    let notification = serde_json::from_str::<Notification>(body).ok().filter(|it| it.r#type == "Notification")?;
    received.body = notification.message.into();
    // SNS may deliver a notification twice, as two messages of SQS.
    received.message_id = Some(notification.message_id);
    for (name, Attribute { r#type, value }) in notification.message_attributes {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let bytes = r#type.starts_with("Binary").then(|| STANDARD.decode(&text).ok()).flatten();
        received.headers.push((name, bytes.map_or(text, |bytes| text_of(&bytes))));
    }
    Some(notification.topic_arn)
}

/// Like the binary headers of other brokers.
fn text_of(bytes: &[u8]) -> String {
    str::from_utf8(bytes).map_or_else(|_| format!("base64:{}", STANDARD.encode(bytes)), str::to_owned)
}
