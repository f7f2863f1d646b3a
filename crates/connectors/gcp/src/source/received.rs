//! A pulled message, and its form for the intake.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use queuebox_core::{headers, ports::Received};
use serde::{Deserialize, Deserializer, de::Error};

const RECEIVED_SUBSCRIPTION: &str = "x-received-subscription";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Pulled {
    pub ack_id: String,
    message: Message,
    /// Pub/Sub counts deliveries only for a subscription with a dead-letter topic.
    delivery_attempt: Option<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Message {
    message_id: String,
    #[serde(default, deserialize_with = "from_base64")]
    data: Bytes,
    #[serde(default)]
    attributes: BTreeMap<String, String>,
    ordering_key: Option<String>,
    publish_time: Option<jiff::Timestamp>,
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    STANDARD.decode(String::deserialize(deserializer)?).map(Bytes::from).map_err(Error::custom)
}

impl Pulled {
    pub fn key(&self) -> Option<&str> {
        self.message.ordering_key.as_deref().filter(|key| !key.is_empty())
    }

    pub fn received(&self, subscription: &str) -> Received {
        let message = &self.message;
        let mut headers = Vec::from_iter(message.attributes.clone());
        if let (None, Some(context)) =
            (headers::last(&headers, "traceparent"), message.attributes.get(crate::GOOGLE_TRACE_PARENT))
        {
            headers::set(&mut headers, "traceparent", context);
        }
        let mut received = Received {
            body: message.data.clone(),
            message_id: Some(message.message_id.clone()),
            headers,
            position: Some(message.message_id.clone()),
            record_key: self.key().map(str::to_owned),
            published_at_us: message.publish_time.map(jiff::Timestamp::as_microsecond),
            is_redelivered: self.delivery_attempt != Some(1),
            ..Received::default()
        };
        received.set_origin(RECEIVED_SUBSCRIPTION, subscription);
        received
    }
}
