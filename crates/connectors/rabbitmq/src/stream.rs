//! The position of a source in a RabbitMQ stream. Over AMQP the broker does not remember it, so the intake does.

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use lapin::{
    message::Delivery,
    types::{AMQPValue, FieldTable},
};
use sha2::{Digest, Sha256};

/// The argument of a subscription, and the header of a delivery.
const OFFSET: &str = "x-stream-offset";

/// A message of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: i64,
    /// Of the body. A stream that is created again counts from 0, so the offset alone may mean another message.
    digest: String,
}

impl Position {
    /// `None` if the delivery has no offset.
    pub(crate) fn of(delivery: &Delivery) -> Option<Self> {
        let offset = offset(delivery)?;
        Some(Self { offset, digest: STANDARD_NO_PAD.encode(Sha256::digest(&delivery.data)) })
    }

    /// Reads what [`Position::text`] wrote.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (offset, digest) = text.split_once(' ')?;
        Some(Self { offset: offset.parse().ok()?, digest: digest.to_owned() })
    }

    pub(crate) fn text(&self) -> String {
        format!("{} {}", self.offset, self.digest)
    }
}

pub(crate) fn offset(delivery: &Delivery) -> Option<i64> {
    delivery.properties.headers().as_ref()?.inner().get(OFFSET)?.as_long_long_int()
}

/// Arguments of a subscription that begins with the message at `position`, or else with the oldest one.
pub(crate) fn beginning_at(position: Option<&Position>) -> FieldTable {
    position.map_or_else(|| arguments(AMQPValue::LongString("first".into())), |position| at(position.offset))
}

/// The same for the message at `offset`, or the next one that the stream still has.
pub(crate) fn at(offset: i64) -> FieldTable {
    arguments(AMQPValue::LongLongInt(offset))
}

/// The same for the last chunk, which has the messages that the broker has written together most recently.
pub(crate) fn at_last_chunk() -> FieldTable {
    arguments(AMQPValue::LongString("last".into()))
}

/// Arguments of a declaration that makes a stream.
pub(crate) fn declaration() -> FieldTable {
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
    arguments
}

fn arguments(offset: AMQPValue) -> FieldTable {
    let mut arguments = FieldTable::default();
    arguments.insert(OFFSET.into(), offset);
    arguments
}
