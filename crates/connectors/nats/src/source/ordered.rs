//! Reads a durable as its only reader, and stores its messages in the order of the stream.
//!
//! The server sends new messages while earlier ones are unacknowledged, and sends those again in any order. So:
//!
//! > Messages are stored only while this reader holds all that are unacknowledged, sorted by their sequence in the stream.
//!
//! The server numbers its deliveries. On a new connection, and after a gap in these numbers, the reader asks how many messages
//! are unacknowledged, and has the missing ones sent again.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use async_nats::jetstream::{
    AckKind, Message,
    consumer::{Consumer, Info, pull},
};
use queuebox_connect::{End, not_stored};
use queuebox_core::{
    Fault,
    ports::{Admission, Intake},
    redact::redact,
    retry::Backoff,
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{
    Attempts, NatsSource, PULL_BYTES, PULL_WAIT, durable::ACK_PENDING_MIN, progress_period, recovery::ack_subject,
};
use crate::{fault::Error, link::Link};

/// How long a pull waits while messages are missing or held.
const SHORT_WAIT: Duration = Duration::from_millis(250);

/// The server does not say which messages are unacknowledged, so up to this many sequences are given back. Older ones come
/// after `ackWait`.
const RECALLED_MAX: usize = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Deliveries {
    /// All that are unacknowledged are held. The last one had this number.
    Complete { last: u64 },
    /// Some may have gone elsewhere. `missing`: how many at the last look.
    Unknown { since: Instant, missing: Option<usize> },
}

impl Deliveries {
    fn unknown() -> Self {
        Self::Unknown { since: Instant::now(), missing: None }
    }
}

pub(super) struct Reader<'a> {
    source: &'a NatsSource,
    link: &'a Link,
    consumer: &'a Consumer<pull::Config>,
    /// The messages that are not stored yet, by their sequence in the stream.
    held: BTreeMap<u64, Message>,
    deliveries: Deliveries,
}

impl<'a> Reader<'a> {
    pub fn new(source: &'a NatsSource, link: &'a Link, consumer: &'a Consumer<pull::Config>) -> Self {
        Self { source, link, consumer, held: BTreeMap::new(), deliveries: Deliveries::unknown() }
    }

    /// Nothing is given back at the end, because the next reader asks for it.
    pub async fn run(
        mut self,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        backoff: &mut Backoff,
        attempts: &mut Attempts,
    ) -> Result<Infallible, End<Error>> {
        let (source, progress_every) = (self.source, progress_period(self.consumer));
        let (mut pauses, mut is_storing, mut largest) = (Backoff::storing(), true, 0);
        loop {
            if is_storing {
                source.up(self.consumer, attempts).await;
            }
            let (count, wait) = stop.run_until_cancelled(self.next_pull()).await.ok_or(End::Stopped)??;
            let mut pull = source.pull(self.consumer, count, largest, wait).await?;
            let mut is_used_up = false;
            while !is_used_up {
                let arrived = stop.run_until_cancelled(pull.next_batch()).await.ok_or(End::Stopped)?;
                let arrived = arrived.map_err(|reason| source.failed(reason))?;
                is_used_up = arrived.is_empty();
                largest = arrived.iter().map(|message| message.payload.len()).max().unwrap_or(largest);
                self.hold(arrived).map_err(|error| source.failed(error))?;
                while matches!(self.deliveries, Deliveries::Complete { .. }) && !self.held.is_empty() {
                    backoff.reset();
                    let batch: Vec<Message> = std::mem::take(&mut self.held).into_values().collect();
                    let admissions = source.admit(&batch, &mut pull, intake, stop, progress_every).await?;
                    let fault = self.settle(batch, admissions).await.map_err(|error| source.failed(error))?;
                    is_storing = fault.is_none();
                    let Some(fault) = fault else {
                        pauses.reset();
                        source.up(self.consumer, attempts).await;
                        break;
                    };
                    let pause = pauses.pause();
                    source.health.cannot_store(pause, &fault);
                    tracing::warn!(stream = %source.config.settings.stream, ?pause, error = %redact(&fault.detail), "cannot store a message, retrying");
                    stop.run_until_cancelled(sleep(pause)).await.ok_or(End::Stopped)?;
                    // Messages of other aggregates may pass those that cannot be stored.
                    if self.has_room() {
                        break;
                    }
                }
            }
            source.demand_leader(self.consumer, &pull, stop).await?;
        }
    }

    fn has_room(&self) -> bool {
        let bytes: usize = self.held.values().map(|message| message.payload.len()).sum();
        self.held.len() < ACK_PENDING_MIN && bytes < PULL_BYTES
    }

    /// How many messages to ask for, and how long to wait for them.
    async fn next_pull(&mut self) -> Result<(usize, Duration), End<Error>> {
        let config = &self.source.config;
        if let Deliveries::Unknown { since, missing: before } = self.deliveries {
            let durable = self.consumer.get_info().await.map_err(|error| self.source.failed(error))?;
            let missing = durable.num_ack_pending.saturating_sub(self.held.len());
            if missing > 0 && since.elapsed() < durable.config.ack_wait + PULL_WAIT {
                self.deliveries = Deliveries::Unknown { since, missing: Some(missing) };
                // A pull that finds none of them brings new messages, which must be held too.
                let is_in_vain = before == Some(missing);
                if is_in_vain {
                    sleep(SHORT_WAIT).await;
                }
                self.recall(&durable).await.map_err(|error| self.source.failed(error))?;
                return Ok((if is_in_vain { 1 } else { missing.min(config.settings.batch_size) }, SHORT_WAIT));
            }
            if missing > 0 {
                tracing::warn!(
                    stream = config.settings.stream,
                    durable = config.settings.durable,
                    "the durable has other readers, so its order may be lost; stop them, or set nats.readers: All"
                );
            }
            self.deliveries = Deliveries::Complete { last: durable.delivered.consumer_sequence };
        }
        Ok((config.settings.batch_size, if self.held.is_empty() { PULL_WAIT } else { SHORT_WAIT }))
    }

    /// Has the server send again what is unacknowledged and not here. It ignores the other sequences.
    async fn recall(&self, durable: &Info) -> Result<(), async_nats::Error> {
        let sequences = durable.ack_floor.stream_sequence + 1..=durable.delivered.stream_sequence;
        let mut absent = sequences.rev().filter(|it| !self.held.contains_key(it)).take(RECALLED_MAX).peekable();
        while let Some(sequence) = absent.next() {
            let (subject, nak) = (ack_subject(durable, sequence), AckKind::Nak(None).into());
            if absent.peek().is_some() {
                self.link.client.publish(subject, nak).await?;
            } else {
                // The server confirms the last one, so that the next pull comes after all of them.
                self.link.client.request(subject, nak).await?;
            }
        }
        Ok(())
    }

    fn hold(&mut self, arrived: Vec<Message>) -> Result<(), async_nats::Error> {
        for message in arrived {
            let (number, sequence) = message.info().map(|info| (info.consumer_sequence, info.stream_sequence))?;
            if let Deliveries::Complete { last } = self.deliveries {
                self.deliveries =
                    if number == last + 1 { Deliveries::Complete { last: number } } else { Deliveries::unknown() };
            }
            self.held.insert(sequence, message);
        }
        Ok(())
    }

    /// Acknowledges what is stored, and keeps the rest.
    async fn settle(
        &mut self,
        batch: Vec<Message>,
        admissions: Vec<Admission>,
    ) -> Result<Option<Fault>, async_nats::Error> {
        let (mut admissions, mut first_fault) = (admissions.into_iter(), None);
        for message in batch {
            if let Some(fault) = not_stored(admissions.next()) {
                first_fault.get_or_insert(fault);
                let sequence = message.info()?.stream_sequence;
                self.held.insert(sequence, message);
            } else {
                message.ack().await?;
            }
        }
        Ok(first_fault)
    }
}
