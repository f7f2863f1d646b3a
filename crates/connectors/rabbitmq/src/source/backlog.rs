//! What waits for a source: the messages that it has taken and not stored, and those at the broker.

use std::time::Duration;

use futures::StreamExt;
use lapin::{
    Channel,
    options::{BasicAckOptions, BasicCancelOptions, BasicConsumeOptions, BasicQosOptions},
    types::{FieldTable, ShortString},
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

    /// All messages of a queue. Of a stream, the unread ones up to the first of its last chunk.
    pub(super) async fn lag(&self, name: ShortString) -> Option<u64> {
        let state = self.0.lock().clone();
        let channel = state.channel.as_ref()?;
        let count = look_up(channel, name.clone()).await.ok()?.message_count();
        let waiting = match state.next_offset {
            None => count.into(),
            Some(_) if state.held == 0 && state.count_at_end == Some(count) => 0,
            Some(next) => {
                let last = first_offset(channel, name, stream::at_last_chunk()).await.ok()??;
                u64::try_from(last + 1 - next).unwrap_or(0)
            }
        };
        Some(state.held + waiting)
    }

    /// Whether the stream shows that it still has the message at `offset`.
    pub(super) async fn still_has(&self, name: ShortString, offset: i64) -> bool {
        let Some(channel) = self.0.lock().channel.clone() else { return false };
        let found = timeout(BUSY_WAIT + PROBE_WAIT, first_offset(&channel, name, stream::at(offset))).await;
        matches!(found, Ok(Ok(Some(found))) if found <= offset)
    }

    /// The offset of the last message that was read from a stream.
    pub(super) fn last_read(&self) -> Option<i64> {
        self.0.lock().next_offset.filter(|next| *next > 0).map(|next| next - 1)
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
                let has_more =
                    first_offset(state.channel.as_ref()?, name, stream::at(offset)).await.ok()? >= Some(offset);
                self.0.lock().count_at_end = (!has_more).then_some(count);
                Some(of(has_more.into()))
            }
        }
    }
}

/// The offset of the first message that a subscription with the arguments `from` gets.
///
/// A stream counts read messages too, so only reading it shows whether more follow. That takes none away.
async fn first_offset(channel: &Channel, stream: ShortString, from: FieldTable) -> lapin::Result<Option<i64>> {
    channel.basic_qos(1, BasicQosOptions::default()).await?;
    let mut consumer = channel.basic_consume(stream, "".into(), BasicConsumeOptions::default(), from).await?;
    let first = timeout(PROBE_WAIT, consumer.next()).await.ok().flatten().transpose()?;
    channel.basic_cancel(consumer.tag(), BasicCancelOptions::default()).await?;
    let Some(first) = first else { return Ok(None) };
    first.ack(BasicAckOptions::default()).await?;
    Ok(stream::offset(&first))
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
