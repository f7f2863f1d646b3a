//! The headers of CloudEvents 1.0 in binary mode, as each protocol binding names and encodes them.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use crate::headers::has_prefix;

/// Content type of an event in structured mode. Without `charset=UTF-8`, which the JavaScript SDK rejects.
pub const STRUCTURED: &str = "application/cloudevents+json";

/// What HTTP and NATS encode, in addition to all that is not ASCII.
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');

/// A protocol binding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Binding {
    /// `ce-id`, percent-encoded.
    Http,
    /// `ce_id`.
    Kafka,
    /// `ce-id`, percent-encoded. The content type is an attribute like the others.
    Nats,
    /// `ce-id`. The specification has no binding for AMQP 0-9-1, so this is what the Python SDK reads.
    RabbitMq,
    /// `ce-id`, as in Google's binding.
    PubSub,
}

impl Binding {
    /// The header for an attribute.
    pub fn header(self, attribute: &str, value: &str) -> (String, String) {
        match self {
            Self::Http | Self::Nats => (format!("ce-{attribute}"), utf8_percent_encode(value, ENCODED).to_string()),
            Self::Kafka => (format!("ce_{attribute}"), value.to_owned()),
            Self::RabbitMq | Self::PubSub => (format!("ce-{attribute}"), value.to_owned()),
        }
    }
}

/// Name and value of the attribute in a header of any binding. `None` for other headers.
pub fn attribute<'v>(header: &str, value: &'v str) -> Option<(String, Cow<'v, str>)> {
    let prefix = ["ce-", "ce_", "cloudEvents_", "cloudEvents:"].into_iter().find(|it| has_prefix(header, it))?;
    let value = value.trim();
    let decoded = if prefix == "ce-" { percent_decode_str(value).decode_utf8().ok() } else { None };
    Some((header[prefix.len()..].to_ascii_lowercase(), decoded.unwrap_or(value.into())))
}

/// Why neither a source nor a destination takes an attribute of this name. The specification allows no `_` or `-`, but
/// senders use them.
pub fn name_problem(name: &str) -> Option<&'static str> {
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte)) {
        return Some("its name must consist of letters and digits, \"_\" and \"-\"");
    }
    ["data", "data_base64"]
        .iter()
        .any(|it| it.eq_ignore_ascii_case(name))
        .then_some("its name is reserved for the payload")
}

/// Why receivers would reject an event with this attribute, if they would.
pub fn problem(name: &str, value: &str) -> Option<&'static str> {
    if let Some(problem) = name_problem(name) {
        Some(problem)
    } else if value.is_empty() {
        Some("it must not be empty")
    } else if value.contains(char::is_control) {
        Some("it must not contain control characters")
    } else {
        None
    }
}
