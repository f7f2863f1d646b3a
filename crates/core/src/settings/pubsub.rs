//! `spec.pubsub` of Destinations and Sources.

use std::time::Duration;

use crate::standard_headers::MESSAGE_ID;

/// The limits of Pub/Sub for the attributes of a message.
pub const ATTRIBUTES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 256;
const VALUE_BYTES_MAX: usize = 1_024;
/// The most messages of one request.
pub const MESSAGES_MAX: usize = 1_000;

/// A topic or subscription, and where its requests go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    /// The full name, such as `projects/shop/topics/orders`.
    pub name: String,
    pub region: Option<String>,
    /// A URL without a slash at its end. With `http://`, requests have no login.
    pub endpoint: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DestinationSettings {
    pub topic: Resource,
    /// Whether the key of a message becomes its ordering key.
    pub is_ordered: bool,
    /// The headers that become attributes, in addition to `x-message-id`. Without a list, all headers do.
    pub message_attributes: Option<Vec<String>>,
    /// The time limit of one attempt.
    pub timeout: Duration,
}

impl DestinationSettings {
    /// Whether a header of this name becomes an attribute.
    pub fn sends(&self, name: &str) -> bool {
        let is_listed = |names: &Vec<String>| names.iter().any(|it| it.eq_ignore_ascii_case(name));
        self.message_attributes.as_ref().is_none_or(is_listed) || name.eq_ignore_ascii_case(MESSAGE_ID)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceSettings {
    pub subscription: Resource,
    /// The most messages of one pull.
    pub batch_size: usize,
    /// The number of batches that are pulled and stored at the same time.
    pub concurrency: usize,
    /// How long a pulled message is reserved, in whole seconds. The time is extended until the message is stored.
    pub ack_deadline: Duration,
}

/// Why Pub/Sub would refuse this attribute, if it would.
pub fn attribute_problem(name: &str, value: &str) -> Option<String> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        Some(format!("its name has {} bytes, and Pub/Sub allows 1 to {NAME_BYTES_MAX}", name.len()))
    } else if crate::headers::has_prefix(name, "goog") && !name.starts_with("googclient_") {
        // Google's own libraries publish attributes that begin with `googclient_`, such as their trace context.
        Some("Pub/Sub reserves names that begin with goog".to_owned())
    } else if value.len() > VALUE_BYTES_MAX {
        Some(format!("its value has {} bytes, and Pub/Sub allows {VALUE_BYTES_MAX}", value.len()))
    } else {
        None
    }
}
