//! A delivery as Pub/Sub takes it. Its limits are checked here, because one message that breaks a limit fails its whole
//! request.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use queuebox_connect::message_attributes;
use queuebox_core::{
    ports::Delivery,
    settings::pubsub::{ATTRIBUTES_MAX, MESSAGES_MAX, attribute_problem},
    standard_headers::Protocol,
};
use serde::Serialize;

use super::DestinationConfig;
use crate::{
    GOOGLE_TRACE_PARENT,
    fault::{Error, Kind},
};

const REQUEST_BYTES_MAX: usize = 10_000_000;
const KEY_BYTES_MAX: usize = 1_024;
const HINT: &str = "leave headers out with omitHeaders or pubsub.messageAttributes";
const EMPTY_REQUEST: &str = r#"{"messages":[]}"#;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Message<'a> {
    data: String,
    attributes: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ordering_key: Option<&'a str>,
}

/// The encoded messages of one request.
#[derive(Default)]
pub(super) struct Request {
    messages: Vec<String>,
    /// The size of the messages, with a comma after each.
    bytes: usize,
}

impl Request {
    /// Adds a message, unless it or the request would break a limit.
    pub fn push(&mut self, config: &DestinationConfig, delivery: &Delivery) -> Result<(), Error> {
        let message = encode(config, delivery).map_err(|reason| Error::new(Kind::Invalid, reason))?;
        let bytes = EMPTY_REQUEST.len() + self.bytes + message.len();
        if bytes > REQUEST_BYTES_MAX {
            let reason = format!("its request has {bytes} bytes in base64, and the limit is {REQUEST_BYTES_MAX}");
            return Err(Error::new(Kind::TooLarge, reason));
        }
        if self.count() == MESSAGES_MAX {
            return Err(Error::new(Kind::TooLarge, format!("a request may have {MESSAGES_MAX} messages")));
        }
        self.bytes += message.len() + 1;
        self.messages.push(message);
        Ok(())
    }

    pub fn count(&self) -> usize {
        self.messages.len()
    }

    pub fn into_body(self) -> String {
        format!(r#"{{"messages":[{}]}}"#, self.messages.join(","))
    }
}

pub(super) fn ordering_key<'a>(config: &DestinationConfig, delivery: &'a Delivery) -> Option<&'a str> {
    delivery.key.as_deref().filter(|_| config.settings.is_ordered)
}

fn encode(config: &DestinationConfig, delivery: &Delivery) -> Result<String, String> {
    let ordering_key = ordering_key(config, delivery);
    if let Some(key) = ordering_key.filter(|key| key.len() > KEY_BYTES_MAX) {
        return Err(format!("its key has {} bytes, and the limit is {KEY_BYTES_MAX}", key.len()));
    }
    let mut attributes = message_attributes(Protocol::PubSub, &config.headers, &config.omitted_headers, delivery);
    attributes.retain(|(name, _)| config.settings.sends(name));
    if attributes.len() > ATTRIBUTES_MAX {
        return Err(format!("it has {} attributes, and the limit is {ATTRIBUTES_MAX}; {HINT}", attributes.len()));
    }
    for (name, value) in &attributes {
        if let Some(problem) = attribute_problem(name, value) {
            return Err(format!("the header \"{name:.64}\" cannot be an attribute: {problem}; {HINT}"));
        }
    }
    let mut attributes = BTreeMap::from_iter(attributes);
    let is_wanted = config.settings.sends(GOOGLE_TRACE_PARENT) && !config.omitted_headers.contains(GOOGLE_TRACE_PARENT);
    if let Some(context) = attributes.get("traceparent").filter(|_| is_wanted && attributes.len() < ATTRIBUTES_MAX) {
        attributes.insert(GOOGLE_TRACE_PARENT.to_owned(), context.clone());
    }
    let message = Message { data: STANDARD.encode(&delivery.payload), attributes, ordering_key };
    serde_json::to_string(&message).map_err(|error| error.to_string())
}
