//! The headers that QueueBox adds to a message, on each kind of Destination.
//!
//! Connectors send what this table says. `queuebox diff` and `queuebox check` predict from it, and a test compares the
//! reference with it.

use std::borrow::Cow;

use self::Protocol::{Aws, Http, Kafka, Nats, PubSub, RabbitMq};
use crate::{OmittedHeaders, ports::Delivery};

/// Receivers recognize a repeat by this header.
pub const MESSAGE_ID: &str = "x-message-id";

/// All standard headers, in the order in which they are sent.
pub static ALL: &[StandardHeader] = &[
    // RabbitMQ has the property `message_id` instead.
    StandardHeader {
        name: MESSAGE_ID,
        column: "id",
        sent_by: &[Http, Kafka, Nats, Aws, PubSub],
        value: |it| text(it.id.to_string()),
    },
    StandardHeader { name: "x-topic", column: "topic", sent_by: EVERY_PROTOCOL, value: |it| text(&it.topic) },
    StandardHeader {
        name: "x-attempt",
        column: "attempt",
        sent_by: EVERY_PROTOCOL,
        value: |it| Some(Value::Number(it.attempt)),
    },
    StandardHeader {
        name: "x-message-key",
        column: "key",
        sent_by: &[Http, Nats, Aws, PubSub],
        value: |it| text(it.key.as_deref()?),
    },
];

const EVERY_PROTOCOL: &[Protocol] = &[Http, RabbitMq, Kafka, Nats, Aws, PubSub];

/// A header that replaces one of the same name in the Destination or the message, unless `omitHeaders` lists it.
#[derive(Debug)]
pub struct StandardHeader {
    /// In lower case.
    pub name: &'static str,
    /// The column of the outbox that an error about the value names.
    pub column: &'static str,
    pub sent_by: &'static [Protocol],
    /// A message without a value doesn't get the header.
    pub value: fn(&Delivery) -> Option<Value<'_>>,
}

/// The value of a standard header. Only RabbitMQ sends a number as such.
#[derive(Debug)]
pub enum Value<'a> {
    Text(Cow<'a, str>),
    Number(i32),
}

fn text<'a>(text: impl Into<Cow<'a, str>>) -> Option<Value<'a>> {
    Some(Value::Text(text.into()))
}

impl<'a> From<Value<'a>> for Cow<'a, str> {
    fn from(value: Value<'a>) -> Self {
        match value {
            Value::Text(text) => text,
            Value::Number(0) => "0".into(),
            Value::Number(number) => number.to_string().into(),
        }
    }
}

/// A kind of Destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Http,
    RabbitMq,
    Kafka,
    Nats,
    /// SQS and SNS.
    Aws,
    PubSub,
}

impl Protocol {
    /// Lists the standard headers of this protocol.
    pub fn headers(self) -> impl Iterator<Item = &'static StandardHeader> {
        ALL.iter().filter(move |header| header.sent_by.contains(&self))
    }

    /// Whether one of them has this name, in any case.
    pub fn sets(self, name: &str) -> bool {
        self.headers().any(|header| header.name.eq_ignore_ascii_case(name))
    }

    /// Lists those that a message gets, each with its value.
    pub fn values<'a, V: From<Value<'a>>>(
        self,
        delivery: &'a Delivery,
        omitted: &OmittedHeaders,
    ) -> impl Iterator<Item = (&'a str, V)> {
        let sent = self.headers().filter(|header| !omitted.contains(header.name));
        sent.filter_map(|header| Some((header.name, (header.value)(delivery)?.into())))
    }
}

/// Whether a received header must be dropped once the bytes of the body have changed, because a receiver would compare it
/// with the new body. A digest stays only if the manifest has `named` it.
pub fn is_stale_digest<'a>(name: &str, named: impl IntoIterator<Item = &'a String>) -> bool {
    let is_digest =
        ["Content-Digest", "Repr-Digest", "Digest", "Content-MD5"].iter().any(|it| it.eq_ignore_ascii_case(name));
    is_digest && !named.into_iter().any(|it| it.eq_ignore_ascii_case(name))
}
