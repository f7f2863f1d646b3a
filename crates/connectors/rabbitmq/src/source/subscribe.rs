//! Subscribes to the queue of a source. In a stream, the subscription begins where the source left off.

use std::time::Duration;

use lapin::{
    Channel, Queue,
    options::{BasicAckOptions, BasicConsumeOptions, BasicQosOptions, QueueDeclareOptions},
    types::{FieldTable, ShortString},
};
use queuebox_core::ports::{Intake, Source as _};
use tokio::time::timeout;

use super::{RabbitSource, Subscription, place::Place};
use crate::{
    config::CONNECT_TIMEOUT,
    link::{Link, NOT_FOUND, PRECONDITION_FAILED},
    stream::{self, Position},
};

/// How long a stream may take to send a message that it has. Beyond its end it sends nothing, and no error either.
const RESUME_WAIT: Duration = Duration::from_secs(5);

impl RabbitSource {
    pub(super) async fn subscribe(&self, link: &Link, intake: &dyn Intake) -> Result<Subscription, String> {
        // Declaring a queue that exists fails unless all its arguments are repeated.
        if self.config.settings.declare_queue && !self.exists(link).await? {
            let channel = link.channel(CONNECT_TIMEOUT).await?;
            let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
            let arguments = if self.config.settings.is_stream { stream::declaration() } else { FieldTable::default() };
            link.within(CONNECT_TIMEOUT, channel.queue_declare(self.queue()?, options, arguments)).await?;
        }
        let queue = &self.config.settings.queue;
        let place =
            Place::find(intake, queue).await.map_err(|fault| format!("cannot read the saved position: {fault}"))?;
        // AMQP does not tell the type of a queue, but only a stream accepts an offset.
        let Some(mut subscription) = self.consume_stream(link, place.position()).await? else {
            if self.config.settings.is_stream {
                return Err("it is no stream; remove rabbitmq.stream, and give each Source its own queue".to_owned());
            }
            return self.consume_queue(link).await;
        };
        let saved = place.take(intake, queue).await.map_err(|fault| format!("cannot save the position: {fault}"))?;
        let Some(saved) = saved else { return Ok(subscription) };
        if self.resume(link, &mut subscription, &saved).await? {
            return Ok(subscription);
        }
        intake.save_position("").await.map_err(|fault| format!("cannot reset the saved position: {fault}"))?;
        intake.report_gap(&format!(
            "stream \"{}\" is not the one that was read up to offset {}; reading it from its oldest message",
            self.config.settings.queue, saved.offset
        ));
        link.within(CONNECT_TIMEOUT, subscription.channel.close(200, "OK".into())).await?;
        self.consume_stream(link, None).await?.ok_or_else(|| "it is no longer a stream".to_owned())
    }

    pub(super) async fn exists(&self, link: &Link) -> Result<bool, String> {
        let channel = link.channel(CONNECT_TIMEOUT).await?;
        Ok(link.unless_refused(NOT_FOUND, look_up(&channel, self.queue()?)).await?.is_some())
    }

    /// `None` if the queue is no stream.
    async fn consume_stream(&self, link: &Link, from: Option<&Position>) -> Result<Option<Subscription>, String> {
        let (channel, counting) = (link.channel(CONNECT_TIMEOUT).await?, link.channel(CONNECT_TIMEOUT).await?);
        self.set_prefetch(link, &channel).await?;
        let (options, arguments) = (BasicConsumeOptions::default(), stream::beginning_at(from));
        let consuming = channel.basic_consume(self.queue()?, "".into(), options, arguments);
        let consumer = link.unless_refused(PRECONDITION_FAILED, consuming).await?;
        self.backlog.begin(counting, consumer.as_ref().map(|_| from.map_or(0, |position| position.offset + 1)));
        Ok(consumer.map(|consumer| Subscription { channel, consumer, is_stream: true, peeked: None, end: None }))
    }

    async fn consume_queue(&self, link: &Link) -> Result<Subscription, String> {
        let (channel, peeked) = if self.has_one_reader() {
            self.take_over(link).await?
        } else {
            (link.channel(CONNECT_TIMEOUT).await?, None)
        };
        self.set_prefetch(link, &channel).await?;
        let consuming =
            channel.basic_consume(self.queue()?, "".into(), BasicConsumeOptions::default(), FieldTable::default());
        let consumer = if self.has_one_reader() {
            self.wait_for_leader(link, consuming).await?
        } else {
            link.within(CONNECT_TIMEOUT, consuming).await?
        };
        Ok(Subscription { channel, consumer, is_stream: false, peeked, end: None })
    }

    async fn set_prefetch(&self, link: &Link, channel: &Channel) -> Result<(), String> {
        link.within(CONNECT_TIMEOUT, channel.basic_qos(self.config.settings.prefetch, BasicQosOptions::default())).await
    }

    /// Skips the message at `saved`, which is stored already. `false` if the stream has another one there, or ends
    /// before it.
    async fn resume(&self, link: &Link, subscription: &mut Subscription, saved: &Position) -> Result<bool, String> {
        let first = match timeout(RESUME_WAIT, subscription.next()).await {
            Ok(first) => Some(first?),
            Err(_) => {
                // A round trip shows that the connection is not merely slow.
                self.set_prefetch(link, &subscription.channel).await?;
                subscription.arrived(1)?.pop()
            }
        };
        let Some(first) = first else { return Ok(false) };
        if stream::offset(&first).is_some_and(|offset| offset <= saved.offset) {
            link.within(CONNECT_TIMEOUT, first.ack(BasicAckOptions::default())).await?;
            return Ok(Position::of(&first).as_ref() == Some(saved));
        }
        subscription.peeked = Some(first);
        Ok(true)
    }
}

/// Declares nothing.
pub(super) async fn look_up(channel: &Channel, queue: ShortString) -> lapin::Result<Queue> {
    let options = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    channel.queue_declare(queue, options, FieldTable::default()).await
}
