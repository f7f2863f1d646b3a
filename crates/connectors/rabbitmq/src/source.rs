//! RabbitMQ as a source: one queue, acknowledged after the message is stored (contract 6.7).
//!
//! ```text
//!   connect ──► consume ──► batch ──► intake ──► ack ─┐
//!      ▲                      ▲  ▲─────────────────────┘ stored
//!      │                      └── pause ◄─────────────── not stored
//!      └── back-off ◄── connection, channel or queue gone
//! ```
//!
//! Messages that could not be stored are kept here until they are. If they were given back, the broker would count
//! another delivery, and a quorum queue drops a message after its delivery limit. The same holds after the broker has taken
//! them back, so they are stored before the next subscription.
//!
//! Batches are handled one after the other, so rows are stored in the order of the queue. Meanwhile the broker sends up
//! to `prefetch` messages, of which a [throttle](crate::throttle) lets in `prefetch_bytes`.
//!
//! A stream keeps acknowledged messages, so the source saves its position after each batch.

mod backlog;
mod place;
mod subscribe;
mod takeover;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture};
use lapin::{Channel, Consumer, message::Delivery, options::BasicAckOptions, types::ShortString};
use queuebox_connect::{End, Health, Receive, STOP_GRACE, inbox_outage, not_stored, run_source};
use queuebox_core::{
    Fault, headers,
    ports::{
        Admission, Intake, Received, Source,
        source::{BrokerBacklog, SourceHealth},
    },
    redact::redact,
    retry::Backoff,
    settings::Readers,
};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use self::{backlog::Backlog, takeover::OrderCheck};
use crate::{
    config::{CONNECT_TIMEOUT, SourceConfig},
    fault::{Error, classify},
    frames::UNDECODABLE,
    link::{Link, words},
    stream::{self, Position},
    throttle::Throttle,
    values,
};

/// Maximum number of messages per call of the intake.
const BATCH_MAX: usize = 1000;

/// Size of a batch above which no further message is added.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

/// How long a batch that is not full waits for another message. In total it waits at most [`LINGER_MAX`].
const LINGER: Duration = Duration::from_millis(1);

/// See [`LINGER`].
const LINGER_MAX: Duration = Duration::from_millis(5);

/// Number of deliveries of one message after which to warn. A quorum queue drops a message after its delivery limit (20
/// by default since RabbitMQ 4), and AMQP does not reveal whether a queue has one.
const DELIVERIES_MANY: u64 = 10;

/// A RabbitMQ queue as a source.
pub struct RabbitSource {
    config: SourceConfig,
    health: Health,
    backlog: Backlog,
}

impl RabbitSource {
    /// Creates a source that connects when it runs.
    pub fn new(config: SourceConfig) -> Self {
        Self { health: Health::of("queue", &config.settings.queue), config, backlog: Backlog::default() }
    }

    async fn receive(
        &self,
        link: &Link,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        backoff: &mut Backoff,
        held: &mut Vec<(Delivery, Received)>,
    ) -> End<Error> {
        let subscribing = Box::pin(self.subscribe(link, intake.as_ref()));
        let mut subscription = tokio::select! {
            () = stop.cancelled() => return End::Stopped,
            subscribed = link.throttle().reading_for(self.config.prefetch_bytes, subscribing) => match subscribed {
                Ok(subscription) => subscription,
                Err(reason) => return End::Failed(self.lost(reason)),
            },
        };
        self.health.up();
        // Of the last message that has arrived from a stream.
        let mut position = None;
        let mut order = OrderCheck::default();
        let mut pauses = Backoff::storing();
        loop {
            let arrived = if held.is_empty() {
                tokio::select! {
                    () = stop.cancelled() => return End::Stopped,
                    batch = subscription.next_batch(link.throttle(), self.config.prefetch_bytes) => batch,
                }
            } else {
                subscription.arrived(BATCH_MAX.saturating_sub(held.len()))
            };
            match arrived {
                Ok(batch) => {
                    let begin = held.len();
                    if subscription.is_stream {
                        Box::pin(self.report_gap_before(&batch, intake.as_ref())).await;
                        position = batch.iter().rev().find_map(Position::of).or(position);
                        position.iter().for_each(|position| self.backlog.read_up_to(position.offset));
                    }
                    if self.has_one_reader() && order.has_late(&batch) {
                        tracing::warn!(
                            queue = %self.config.settings.queue,
                            "another consumer's messages came back after later ones, so their order may be lost; \
                             give the queue x-single-active-consumer"
                        );
                    }
                    held.extend(batch.into_iter().map(|mut delivery| {
                        let message = received(&mut delivery);
                        (delivery, message)
                    }));
                    self.warn_of_delivery_limit(held[begin..].iter().map(|(_, message)| message));
                    // Messages that cannot be stored must not keep out all others.
                    if begin > 0 && held.len() < BATCH_MAX {
                        let bytes: usize = held.iter().map(|(_, message)| message.body.len()).sum();
                        link.throttle().allow(self.config.prefetch_bytes.saturating_sub(bytes));
                    }
                }
                Err(reason) => return End::Failed(self.lost(reason)),
            }
            self.backlog.holds(held.len());
            let fault = match self.store(link, held, intake, stop).await {
                Ok(fault) => fault,
                Err(end) => return end,
            };
            self.backlog.holds(held.len());
            let Some(fault) = fault else {
                self.health.up();
                pauses.reset();
                backoff.reset();
                if let Some(position) = position.take() {
                    self.save(&position, intake.as_ref(), stop).await;
                }
                continue;
            };
            let pause = pauses.pause();
            self.health.cannot_store(pause, &fault);
            tracing::warn!(queue = %self.config.settings.queue, ?pause, error = %redact(&fault.detail), "cannot store a message, retrying");
            tokio::select! {
                () = stop.cancelled() => return End::Stopped,
                () = sleep(pause) => {}
            }
        }
    }

    /// Stores the messages that the broker has taken back, after its consumer time-out or with a lost connection. Each new
    /// subscription would count a delivery for them. They come again, as duplicates.
    ///
    /// A message that fails for a reason of its own must not keep out all others. So it is left to the next subscription,
    /// unless the queue has shown that it counts deliveries.
    async fn store_without_connection(&self, held: Vec<(Delivery, Received)>, intake: &Arc<dyn Intake>) {
        let mut messages: Vec<Received> = held.into_iter().map(|(_, message)| message).collect();
        let mut pauses = Backoff::storing();
        loop {
            let admissions = intake.admit(messages.clone()).await;
            let is_outage = inbox_outage(intake.as_ref(), &admissions).await.is_some();
            let (mut admissions, mut first_fault) = (admissions.into_iter(), None);
            messages.retain(|_| not_stored(admissions.next()).map(|fault| first_fault.get_or_insert(fault)).is_some());
            let is_counted = messages.iter().any(|message| deliveries(message).is_some());
            let Some(fault) = first_fault.filter(|_| is_outage || is_counted) else { return };
            let pause = pauses.pause();
            self.health.cannot_store(pause, &fault);
            tracing::warn!(
                queue = %self.config.settings.queue,
                ?pause,
                error = %redact(&fault.detail),
                "cannot store a message, retrying before the next subscription"
            );
            sleep(pause).await;
        }
    }

    /// Reports the first offsets that a stream has left out, if it has deleted them. It also leaves out the entries in which
    /// other clients store their positions, but then it still has the message before them.
    async fn report_gap_before(&self, batch: &[Delivery], intake: &dyn Intake) {
        let offsets: Vec<i64> =
            self.backlog.last_read().into_iter().chain(batch.iter().filter_map(stream::offset)).collect();
        let Some(&[before, after]) = offsets.windows(2).find(|pair| pair[1] > pair[0] + 1) else { return };
        let Ok(name) = self.queue() else { return };
        if !self.backlog.still_has(name, before).await {
            intake.report_gap(&format!(
                "stream \"{}\" has deleted the offsets {} to {} before they were read; going on with its oldest message",
                self.config.settings.queue,
                before + 1,
                after - 1
            ));
        }
    }

    fn warn_of_delivery_limit<'a>(&self, messages: impl Iterator<Item = &'a Received>) {
        let deliveries = messages.filter_map(deliveries).max().unwrap_or(0);
        if deliveries >= DELIVERIES_MANY {
            tracing::warn!(
                queue = %self.config.settings.queue,
                deliveries,
                "RabbitMQ has delivered a message many times, and drops it when the queue has a delivery limit; \
                 give the queue a dead-letter exchange"
            );
        }
    }

    /// If this fails, the next batch saves a later position, or a restart reads some messages again.
    async fn save(&self, position: &Position, intake: &dyn Intake, stop: &CancellationToken) {
        let text = position.text();
        let too_late = async {
            stop.cancelled().await;
            sleep(STOP_GRACE).await;
        };
        tokio::select! {
            () = too_late => {}
            saved = intake.save_position(&text) => if let Err(fault) = saved {
                tracing::warn!(queue = %self.config.settings.queue, error = %redact(&fault.detail), "cannot save the position in the stream");
            },
        }
    }

    /// Passes `held` to the intake, and acknowledges what is stored. The rest stays in `held`, and the reason is
    /// returned.
    async fn store(
        &self,
        link: &Link,
        held: &mut Vec<(Delivery, Received)>,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
    ) -> Result<Option<Fault>, End<Error>> {
        let admitting = intake.admit(held.iter().map(|(_, message)| message.clone()).collect());
        tokio::pin!(admitting);
        let admissions = tokio::select! {
            admissions = &mut admitting => admissions,
            () = stop.cancelled() => match timeout(STOP_GRACE, admitting).await {
                Ok(admissions) => admissions,
                Err(_) => return Err(End::Stopped),
            },
        };
        // An acknowledgement on a connection that breaks at this moment may wait for ever.
        let settled = link.within(CONNECT_TIMEOUT, settle(held, admissions)).await;
        settled.map_err(|reason| End::Failed(self.lost(reason)))
    }

    fn queue(&self) -> Result<ShortString, String> {
        ShortString::try_new(self.config.settings.queue.as_str())
            .map_err(|_| "its name has more than 255 bytes".to_owned())
    }

    fn lost(&self, reason: String) -> Error {
        Error::Queue { queue: self.config.settings.queue.clone(), reason }
    }
}

/// A subscription that remembers its end while a batch is filled.
struct Subscription {
    channel: Channel,
    consumer: Consumer,
    is_stream: bool,
    /// A message that was looked at and comes next.
    peeked: Option<Delivery>,
    end: Option<String>,
}

impl Subscription {
    /// Everything that has arrived, at least one message. Then waits a little while more keeps coming, since one insert
    /// of several messages costs less than several inserts.
    async fn next_batch(&mut self, throttle: &Throttle, prefetch_bytes: usize) -> Result<Vec<Delivery>, String> {
        let first = match self.end.take() {
            Some(reason) => return Err(reason),
            None => throttle.reading_for(prefetch_bytes, self.next()).await?,
        };
        let mut bytes = first.data.len();
        let mut batch = vec![first];
        let until = Instant::now() + LINGER_MAX;
        while batch.len() < BATCH_MAX && bytes < BATCH_BYTES {
            match timeout_at(until.min(Instant::now() + LINGER), self.next()).await {
                Ok(Ok(delivery)) => {
                    bytes += delivery.data.len();
                    batch.push(delivery);
                }
                Ok(Err(reason)) => {
                    self.end = Some(reason);
                    break;
                }
                Err(_) => break,
            }
        }
        Ok(batch)
    }

    /// What has arrived by now, possibly nothing.
    fn arrived(&mut self, max: usize) -> Result<Vec<Delivery>, String> {
        let mut batch = Vec::new();
        while batch.len() < max
            && let Some(next) = self.next().now_or_never()
        {
            batch.push(next?);
        }
        Ok(batch)
    }

    async fn next(&mut self) -> Result<Delivery, String> {
        if let Some(delivery) = self.peeked.take() {
            return Ok(delivery);
        }
        match self.consumer.next().await {
            Some(Ok(delivery)) => Ok(delivery),
            Some(Err(error)) => Err(words(&error)),
            None => Err("the broker ended the subscription (queue deleted, or its node gone)".to_owned()),
        }
    }
}

/// Acknowledges what is stored, and keeps the rest.
async fn settle(held: &mut Vec<(Delivery, Received)>, admissions: Vec<Admission>) -> lapin::Result<Option<Fault>> {
    let mut first_fault = None;
    let (mut stored, mut rest) = (Vec::new(), Vec::new());
    let mut admissions = admissions.into_iter();
    for (delivery, message) in held.drain(..) {
        let Some(fault) = not_stored(admissions.next()) else {
            stored.push(delivery);
            continue;
        };
        first_fault.get_or_insert(fault);
        rest.push((delivery, message));
    }
    *held = rest;
    match stored.last() {
        Some(last) if held.is_empty() => {
            last.ack(BasicAckOptions { multiple: true }).await?;
        }
        _ => {
            for delivery in &stored {
                delivery.ack(BasicAckOptions::default()).await?;
            }
        }
    }
    Ok(first_fault)
}

/// How often a quorum queue has delivered the message before.
fn deliveries(message: &Received) -> Option<u64> {
    headers::last(&message.headers, "x-delivery-count")?.parse().ok()
}

/// Takes the body out of the delivery, which is acknowledged later.
fn received(delivery: &mut Delivery) -> Received {
    let body = Bytes::from(std::mem::take(&mut delivery.data));
    let properties = &delivery.properties;
    let text = |property: &Option<ShortString>| property.as_ref().map(ToString::to_string);
    let left_out = properties.cluster_id().as_ref().and_then(|id| id.as_str().strip_prefix(UNDECODABLE));
    let mut message = Received {
        body,
        headers: properties.headers().as_ref().map(values::headers).unwrap_or_default(),
        correlation_id: text(properties.correlation_id()),
        message_id: text(properties.message_id()),
        content_type: text(properties.content_type()),
        record_key: None,
        published_at_us: properties.timestamp().and_then(|seconds| i64::try_from(seconds).ok()?.checked_mul(1_000_000)),
        position: None,
        undecodable: left_out.map(str::to_owned),
        is_redelivered: delivery.redelivered,
        was_compressed: false,
    };
    message.set_origin(headers::RECEIVED_EXCHANGE, delivery.exchange.as_str());
    message.set_origin(headers::RECEIVED_ROUTING_KEY, delivery.routing_key.as_str());
    message.set_origin(headers::RECEIVED_TYPE, properties.kind().as_ref().map_or("", ShortString::as_str));
    message
}

/// The source as [`run_source`] uses it. A type of its own keeps `Link` private.
struct Receiver<'a>(&'a RabbitSource);

impl Receive for Receiver<'_> {
    type Link = Link;
    type State = ();
    type Error = Error;

    fn health(&self) -> &Health {
        &self.0.health
    }

    async fn connect(&self) -> Result<Link, Error> {
        Link::open(&self.0.config.connection).await
    }

    async fn serve(
        &self,
        link: Link,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        backoff: &mut Backoff,
        _: &mut (),
    ) -> End<Error> {
        let mut held = Vec::new();
        let end = self.0.receive(&link, intake, stop, backoff, &mut held).await;
        self.0.backlog.forget();
        // Closing the connection returns unacknowledged messages to the queue.
        link.close().await;
        if !held.is_empty() && matches!(end, End::Failed(_)) {
            self.0.backlog.holds(held.len());
            let stored = stop.run_until_cancelled(self.0.store_without_connection(held, intake)).await;
            self.0.backlog.forget();
            return stored.map_or(End::Stopped, |()| end);
        }
        end
    }

    fn report(&self, error: Error, _: &mut ()) -> String {
        let reason = error.to_string();
        tracing::warn!(queue = %self.0.config.settings.queue, error = %redact(&reason), "not receiving");
        reason
    }
}

#[async_trait]
impl Source for RabbitSource {
    fn kind(&self) -> &'static str {
        "rabbitmq"
    }

    async fn run(&self, intake: Arc<dyn Intake>, stop: BoxFuture<'static, ()>) {
        run_source(&Receiver(self), intake, stop).await;
    }

    fn has_one_reader(&self) -> bool {
        self.config.settings.readers == Readers::One
    }

    fn health(&self) -> SourceHealth {
        self.health.get()
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        let link = Link::open(&self.config.connection).await.map_err(|error| classify(&error))?;
        let exists = self.exists(&link).await;
        link.close().await;
        let reason = match exists {
            Ok(true) => return Ok(None),
            Ok(false) if self.config.settings.declare_queue => {
                return Ok(Some(format!(
                    "queue \"{}\" does not exist yet; a worker declares it",
                    self.config.settings.queue
                )));
            }
            Ok(false) => "it does not exist; create it, or set declareQueue: true".to_owned(),
            // Some versions want more than the right to read for this.
            Err(reason) if reason.starts_with("ACCESS_REFUSED") => {
                return Ok(Some(format!("the user may not look up queue \"{}\"", self.config.settings.queue)));
            }
            Err(reason) => reason,
        };
        Err(classify(&self.lost(reason)))
    }

    async fn lag(&self) -> Option<u64> {
        self.backlog.lag(self.queue().ok()?).await
    }

    async fn backlog(&self) -> Option<BrokerBacklog> {
        self.backlog.ask(self.queue().ok()?).await
    }
}
