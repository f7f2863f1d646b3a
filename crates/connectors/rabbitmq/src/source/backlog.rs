//! What waits for a source: the messages that it has taken and not stored, and those at the broker.

use std::time::Duration;

use futures::StreamExt;
use lapin::{
    Channel,
    options::{BasicAckOptions, BasicCancelOptions, BasicConsumeOptions, BasicQosOptions},
    types::ShortString,
};
use parking_lot::Mutex;
use queuebox_core::ports::source::BrokerBacklog;
use tokio::time::timeout;

use super::subscribe::look_up;
use crate::stream;

/// How long the broker may take while the source holds messages. Its response may wait behind more of them.
const BUSY_WAIT: Duration = Duration::from_secs(1);

/// How long a stream may take to send a message that it has.
const PROBE_WAIT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Backlog(Mutex<State>);

#[derive(Default, Clone)]
struct State {
    /// A channel of its own, since a refusal closes it.
    channel: Option<Channel>,
    held: u64,
    /// Of a stream: the offset of the next message.
    next_offset: Option<i64>,
    /// The number of messages in the stream when it was last found to be read to its end.
    count_at_end: Option<u32>,
}

impl Backlog {
    /// A subscription has begun: to a stream at `next_offset`, or else to a queue.
    pub(super) fn begin(&self, channel: Channel, next_offset: Option<i64>) {
        *self.0.lock() = State { channel: Some(channel), next_offset, ..State::default() };
    }

    pub(super) fn forget(&self) {
        *self.0.lock() = State::default();
    }

    pub(super) fn holds(&self, messages: usize) {
        self.0.lock().held = messages as u64;
    }

    pub(super) fn read_up_to(&self, offset: i64) {
        self.0.lock().next_offset = Some(offset + 1);
    }

    pub(super) async fn ask(&self, name: ShortString) -> Option<BrokerBacklog> {
        let state = self.0.lock().clone();
        let of = |waiting: u32| BrokerBacklog { waiting: state.held + u64::from(waiting), position: None };
        let count = async || look_up(state.channel.as_ref()?, name.clone()).await.ok();
        if state.held > 0 {
            let queue = timeout(BUSY_WAIT, count()).await.ok().flatten();
            let own = queue.filter(|queue| state.next_offset.is_none() && queue.consumer_count() <= 1);
            return Some(of(own.map_or(0, |queue| queue.message_count())));
        }
        let queue = count().await?;
        let count = queue.message_count();
        match state.next_offset {
            // With `x-single-active-consumer` or priorities, all messages may go to other consumers, even while the
            // queue grows. So only a number that stands still shows that none of them takes any.
            None => Some(BrokerBacklog { position: (queue.consumer_count() > 1).then_some(count.into()), ..of(count) }),
            Some(_) if state.count_at_end == Some(count) => Some(of(0)),
            Some(offset) => {
                let has_more = has_message_at(state.channel.as_ref()?, name, offset).await.ok()?;
                self.0.lock().count_at_end = (!has_more).then_some(count);
                Some(of(has_more.into()))
            }
        }
    }
}

/// A stream counts read messages too, so only reading it shows whether more follow. That takes none away.
async fn has_message_at(channel: &Channel, stream: ShortString, offset: i64) -> lapin::Result<bool> {
    channel.basic_qos(1, BasicQosOptions::default()).await?;
    let mut consumer =
        channel.basic_consume(stream, "".into(), BasicConsumeOptions::default(), stream::at(offset)).await?;
    let first = timeout(PROBE_WAIT, consumer.next()).await.ok().flatten().transpose()?;
    channel.basic_cancel(consumer.tag(), BasicCancelOptions::default()).await?;
    let Some(first) = first else { return Ok(false) };
    first.ack(BasicAckOptions::default()).await?;
    Ok(stream::offset(&first) >= Some(offset))
}

#[cfg(test)]
mod tests {
    use lapin::{
        BasicProperties, Connection, ConnectionProperties,
        options::{BasicPublishOptions, QueueDeclareOptions},
        types::{AMQPValue, FieldTable},
    };

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_message_that_a_stream_has_not_sent_is_a_backlog() {
        let url = queuebox_testkit::rabbitmq().await.fresh_vhost().await;
        let connection = Connection::connect(&url, ConnectionProperties::default()).await.unwrap();
        let (channel, mut arguments) = (connection.create_channel().await.unwrap(), FieldTable::default());
        arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
        let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
        channel.queue_declare("s".into(), durable, arguments).await.unwrap();
        for _ in 0..2 {
            let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
            channel.basic_publish("".into(), "s".into(), options, b"1", properties).await.unwrap();
        }
        let backlog = Backlog::default();
        let waiting = async |next_offset| {
            backlog.begin(channel.clone(), Some(next_offset));
            backlog.ask("s".into()).await.map(|backlog| backlog.waiting)
        };
        let is_found = || async { (waiting(1).await == Some(1)).then_some(()) };
        queuebox_testkit::eventually("the second message is found", Duration::from_secs(60), is_found).await;
        assert_eq!(waiting(2).await, Some(0));
    }
}
