//! Lets the only reader of a queue begin when the messages of earlier readers are back in it.
//!
//! The broker keeps the unacknowledged messages of a reader until its connection has ended, and would send the later ones
//! to the next reader. Quorum queues have no exclusive consumers, so the consumers are counted.
//!
//! A quorum queue also reports no messages and no consumers if its leader is gone or takes more than 250 ms. So that
//! result counts only after a `basic.get`, to which only a leader with a quorum responds.

use std::{pin::pin, time::Duration};

use lapin::{Channel, Queue, message::Delivery, options::BasicGetOptions};
use tokio::time::{Instant, sleep, timeout};

use super::{RabbitSource, subscribe::look_up};
use crate::{
    config::CONNECT_TIMEOUT,
    link::{Link, words},
};

/// How long the only reader waits for other consumers to leave. The broker drops a silent one within three heartbeats.
/// If the node of that consumer is silent too, the other nodes need up to 75 seconds, with the default `net_ticktime`.
/// A quorum queue then takes its messages back but still counts it, so only this time tells that they are back.
const OTHERS_WAIT: Duration = Duration::from_secs(80);

/// Notices when a takeover has not kept the order: returned messages should come before all new ones.
#[derive(Default)]
pub(super) struct OrderCheck {
    has_seen_new: bool,
}

impl OrderCheck {
    /// Whether the next batch of a subscription has a returned message that came after a new one.
    pub(super) fn has_late(&mut self, batch: &[Delivery]) -> bool {
        let mut has_late = false;
        for delivery in batch {
            has_late |= delivery.redelivered && self.has_seen_new;
            self.has_seen_new |= !delivery.redelivered;
        }
        has_late
    }
}

impl RabbitSource {
    /// Returns the channel on which to subscribe, and the first message if that has arrived on it already.
    pub(super) async fn take_over(&self, link: &Link) -> Result<(Channel, Option<Delivery>), String> {
        match self.wait_until_alone(link).await {
            Ok(Some((channel, first))) => return Ok((channel, Some(first))),
            Ok(None) => {}
            // A quorum queue with `x-single-active-consumer` refuses `basic.get`, and keeps its order by itself.
            Err(reason) if reason.starts_with("RESOURCE_LOCKED") => {}
            Err(reason) if reason.starts_with("ACCESS_REFUSED") => tracing::warn!(
                queue = self.config.settings.queue,
                reason,
                "cannot count the consumers of the queue, so its order may be lost after a lost connection"
            ),
            Err(reason) => return Err(reason),
        }
        Ok((link.channel(CONNECT_TIMEOUT).await?, None))
    }

    async fn wait_until_alone(&self, link: &Link) -> Result<Option<(Channel, Delivery)>, String> {
        loop {
            let channel = link.channel(CONNECT_TIMEOUT).await?;
            if self.wait_for_consumers(link, &channel, 0).await?.is_none_or(|found| found.message_count() > 0) {
                return Ok(None);
            }
            let got = self.wait_for_leader(link, channel.basic_get(self.queue()?, BasicGetOptions::default())).await?;
            let consumers = link.within(CONNECT_TIMEOUT, look_up(&channel, self.queue()?)).await?.consumer_count();
            let message = match got {
                Some(got) => got.delivery,
                None if consumers == 0 => return Ok(None),
                None => continue,
            };
            // A quorum queue counts this channel as a consumer while it has the message.
            if consumers > 1 {
                self.wait_for_consumers(link, &channel, 1).await?;
            }
            // It sends returned messages in the order of their return. So one that was returned before must stay ahead of
            // the rest, and a new one must go behind them.
            if message.redelivered {
                return Ok(Some((channel, message)));
            }
            // A nack would move it to the end of a quorum queue that has no delivery limit.
            link.within(CONNECT_TIMEOUT, channel.close(200, "OK".into())).await?;
        }
    }

    /// Waits until the queue has this many consumers. `None` if that takes too long.
    async fn wait_for_consumers(&self, link: &Link, channel: &Channel, count: u32) -> Result<Option<Queue>, String> {
        let (began, queue) = (Instant::now(), &self.config.settings.queue);
        loop {
            let found = link.within(CONNECT_TIMEOUT, look_up(channel, self.queue()?)).await?;
            if found.consumer_count() == count {
                return Ok(Some(found));
            }
            if began.elapsed() > OTHERS_WAIT {
                tracing::warn!(
                    queue,
                    "the queue has other consumers, so its order may be lost; stop them, or set rabbitmq.readers: All"
                );
                return Ok(None);
            }
            if self.health.up() {
                tracing::info!(queue, "waiting for the other consumers of the queue to leave");
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits for a request that takes messages, as long as the connection lasts.
    ///
    /// A queue without a quorum keeps the request. If it were given up, it would still take messages later, and return
    /// them out of order.
    pub(super) async fn wait_for_leader<T>(
        &self,
        link: &Link,
        request: impl Future<Output = lapin::Result<T>>,
    ) -> Result<T, String> {
        let mut request = pin!(request);
        loop {
            if let Ok(response) = timeout(CONNECT_TIMEOUT, &mut request).await {
                return response.map_err(|error| words(&error));
            }
            // The client library never ends a `basic.get` whose message has arrived in part.
            if !link.is_up() {
                return Err("the connection was lost".to_owned());
            }
            self.health.down("it does not respond; if it is a quorum queue, check that most of its nodes are running");
        }
    }
}
