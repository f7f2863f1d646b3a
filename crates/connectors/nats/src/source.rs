//! NATS as a source: one durable pull consumer of one stream. A message is acknowledged after it is stored (contract
//! 6.7).
//!
//! ```text
//!   connect ──► find or make the durable ──► pull ──► intake ──► ack ─┐
//!      ▲                                     ▲  ▲──────────────────────┘ stored
//!      │                                     └── pause ◄── nak ◄──────── not stored
//!      └── back-off ◄── connection, stream or durable gone
//! ```
//!
//! A pull asks for at most `batch_size` messages, and the next one starts only after it is used up. So no more messages
//! than that are unacknowledged. Each pull ends by itself after [`PULL_WAIT`], so that a server that has forgotten it
//! costs only seconds. A source with one reader has another loop, which is [`ordered`].

mod durable;
mod gaps;
mod ordered;
mod permissions;
mod raw;
mod recovery;
mod warnings;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_nats::jetstream::{
    self, AckKind,
    consumer::{Consumer, pull},
};
use async_trait::async_trait;
use futures::{FutureExt, StreamExt, future::BoxFuture};
use parking_lot::Mutex;
use queuebox_connect::{End, Health, Receive, STOP_GRACE, admit_through_outage, not_stored, run_source};
use queuebox_core::{
    Fault,
    headers::RECEIVED_SUBJECT,
    ports::{
        Admission, Intake, Received, Source,
        source::{BrokerBacklog, SourceHealth},
    },
    redact::redact,
    retry::Backoff,
    settings::Readers,
};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use self::{gaps::GapWatch, recovery::Found};
use crate::{
    config::{CONNECT_TIMEOUT, SourceConfig},
    fault::{Error, classify},
    link::Link,
    look_up::{NO_LEADER, lacks_leader},
};

/// How long one pull waits for messages.
const PULL_WAIT: Duration = Duration::from_secs(5);

/// Size of a batch above which no further message is added.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

/// Maximum size of one pull, estimated from the largest message of the last batch.
const PULL_BYTES: usize = 32 * 1024 * 1024;

/// How long a batch that is not full waits for another message. In total it waits at most [`LINGER_MAX`].
const LINGER: Duration = Duration::from_millis(1);

/// See [`LINGER`].
const LINGER_MAX: Duration = Duration::from_millis(5);

/// A JetStream stream as a source.
pub struct NatsSource {
    config: SourceConfig,
    health: Health,
    /// The durable, while it is read.
    reading: Mutex<Option<Consumer<pull::Config>>>,
    /// Settings of the server that keep messages from the source, or may do so.
    warnings: Mutex<Vec<String>>,
}

/// What one connection leaves to the next.
#[derive(Default)]
struct Attempts {
    /// Whether a connection has ended during a pull, perhaps because of a message.
    has_pulled: bool,
    /// Number of messages to pull one at a time, so that one that cannot be parsed holds back no other.
    singly: usize,
    /// The durable's ack floor when a search could not read the messages.
    unsearched_at: Option<u64>,
    /// Why the source is down until the ack floor has moved from there.
    stuck: Option<Error>,
    /// The subject whose denial has ended the last connection.
    denied: Option<String>,
}

/// Messages of one pull.
struct Pull {
    messages: pull::Batch,
    /// Messages that are received, but not yet passed to the intake.
    held: VecDeque<jetstream::Message>,
    /// Whether nothing more will come, because the pull is used up or failed.
    end: Option<Result<(), String>>,
    asked: usize,
    has_received: bool,
}

impl NatsSource {
    /// Creates a source that connects when it runs.
    pub fn new(config: SourceConfig) -> Self {
        Self {
            health: Health::of("stream", &config.settings.stream),
            config,
            reading: Mutex::default(),
            warnings: Mutex::default(),
        }
    }

    fn failed(&self, reason: impl ToString) -> End<Error> {
        End::Failed(self.error(reason))
    }

    fn error(&self, reason: impl ToString) -> Error {
        Error::Consumer {
            stream: self.config.settings.stream.clone(),
            durable: self.config.settings.durable.clone(),
            reason: reason.to_string(),
        }
    }

    /// Checks the stream, the durable and the permissions. Returns a remark if the durable is missing.
    async fn check_all(&self) -> Result<Option<String>, Error> {
        let link = Link::open(&self.config.connection, CONNECT_TIMEOUT).await?;
        let looking_up = Box::pin(async {
            let stream = self.stream(&link).await?;
            self.find_durable(&stream).await.map(|durable| (stream, durable))
        });
        let (stream, durable) =
            link.unless_denied(permissions::is_fatal, looking_up).await.map_err(|it| self.error(it))??;
        let doubt = permissions::examine(&link, &self.config, durable.is_some()).await.map_err(|it| self.error(it))?;
        let remark = if durable.is_none() { Some(Box::pin(self.check_room(&link, &stream)).await?) } else { None };
        let (settings, stream) = (&self.config.settings, &stream.cached_info().config);
        let mut found = warnings::restrictions(settings, stream, durable.as_ref());
        found.extend(warnings::risks(settings, stream, durable.as_ref()));
        found.extend(doubt);
        *self.warnings.lock() = found;
        Ok(remark)
    }

    /// Finds the durable. After a failed pull, also removes the messages that cannot be parsed.
    async fn prepare(
        &self,
        link: &Link,
        intake: &dyn Intake,
        backoff: &mut Backoff,
        attempts: &mut Attempts,
    ) -> Result<Consumer<pull::Config>, Error> {
        let consumer = self.durable(link).await?;
        let durable = consumer.cached_info();
        if lacks_leader(durable.cluster.as_ref()) {
            return Err(self.error(NO_LEADER));
        }
        if let Some(subject) = attempts.denied.take() {
            // Otherwise the source would be up until it has a message to acknowledge.
            permissions::try_subject(link, subject).await;
        }
        attempts.singly = 0;
        if !attempts.has_pulled || durable.num_ack_pending == 0 {
            return Ok(consumer);
        }
        match recovery::search(link, durable, intake).await.map_err(|reason| self.error(reason))? {
            Found::Nothing => {}
            Found::Undecodable => {
                backoff.reset();
                attempts.singly = durable.num_ack_pending - 1;
            }
            Found::Unknown(reason) => {
                let (stream, floor) = (&self.config.settings.stream, durable.ack_floor.stream_sequence);
                tracing::warn!(
                    stream,
                    reason,
                    "cannot read the unacknowledged messages with STREAM.MSG.GET, pulling them one at a time"
                );
                attempts.singly = durable.num_ack_pending;
                // One lost connection proves nothing.
                if attempts.unsearched_at.replace(floor) == Some(floor) {
                    attempts.stuck = Some(self.error(format!(
                        "the connection ends at a message after sequence {floor}, probably for an invalid header; to \
                         make it a dead letter, allow publishing to $JS.API.STREAM.MSG.GET.{stream} ({reason})"
                    )));
                }
            }
        }
        Ok(consumer)
    }

    /// Reports the source as up, unless the message at which connections end is still there.
    async fn up(&self, consumer: &Consumer<pull::Config>, attempts: &mut Attempts) {
        if let Some(error) = &attempts.stuck
            && let Ok(now) = consumer.get_info().await
            && now.num_ack_pending > 0
            && Some(now.ack_floor.stream_sequence) == attempts.unsearched_at
        {
            self.health.down(&error.to_string());
            return;
        }
        attempts.stuck = None;
        self.health.up();
    }

    async fn receive(
        &self,
        link: &Link,
        gaps: &GapWatch<'_>,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        backoff: &mut Backoff,
        attempts: &mut Attempts,
    ) -> End<Error> {
        let consumer = tokio::select! {
            () = stop.cancelled() => return End::Stopped,
            found = self.prepare(link, intake.as_ref(), backoff, attempts) => match found {
                Ok(consumer) => consumer,
                Err(error) => return End::Failed(error),
            },
        };
        // The first pull moves the durable past a gap.
        if stop.run_until_cancelled(gaps.check()).await.is_none() {
            return End::Stopped;
        }
        *self.reading.lock() = Some(consumer.clone());
        attempts.has_pulled = true;
        if self.has_one_reader() {
            let reader = ordered::Reader::new(self, link, &consumer);
            let Err(end) = Box::pin(reader.run(intake, stop, backoff, attempts)).await;
            return end;
        }
        let progress_every = progress_period(&consumer);
        let mut pauses = Backoff::storing();
        let mut is_storing = true;
        let mut largest = 0;
        loop {
            // After a failed store, the source is healthy again when one succeeds.
            if is_storing {
                self.up(&consumer, attempts).await;
            }
            let batch_size =
                if attempts.singly > 0 || attempts.stuck.is_some() { 1 } else { self.config.settings.batch_size };
            let mut pull = match self.pull(&consumer, batch_size, largest, PULL_WAIT).await {
                Ok(pull) => pull,
                Err(end) => return end,
            };
            loop {
                let arrived = tokio::select! {
                    () = stop.cancelled() => return pull.stop().await,
                    arrived = pull.next_batch() => arrived,
                };
                let batch = match arrived {
                    Ok(batch) if batch.is_empty() => break,
                    Ok(batch) => batch,
                    Err(reason) => return self.failed(reason),
                };
                backoff.reset();
                attempts.singly = attempts.singly.saturating_sub(batch.len());
                largest = batch.iter().map(|message| message.payload.len()).max().unwrap_or_default();
                match self.store(&batch, &mut pull, intake, stop, progress_every).await {
                    Ok(None) => {
                        pauses.reset();
                        is_storing = true;
                        if attempts.stuck.is_none() {
                            self.health.up();
                        }
                    }
                    Ok(Some(fault)) => {
                        is_storing = false;
                        tokio::select! {
                            () = stop.cancelled() => return pull.stop().await,
                            () = self.pause(&mut pull, pauses.pause(), &fault) => {}
                        }
                    }
                    Err(end) => return end,
                }
            }
            if let Err(end) = self.demand_leader(&consumer, &pull, stop).await {
                return end;
            }
        }
    }

    /// A pull also ends without messages if the durable has no leader, which must not look like an empty stream.
    async fn demand_leader(
        &self,
        consumer: &Consumer<pull::Config>,
        ended: &Pull,
        stop: &CancellationToken,
    ) -> Result<(), End<Error>> {
        if ended.has_received {
            return Ok(());
        }
        match stop.run_until_cancelled(consumer.get_info()).await.ok_or(End::Stopped)? {
            Ok(durable) if lacks_leader(durable.cluster.as_ref()) => Err(self.failed(NO_LEADER)),
            Ok(_) => Ok(()),
            Err(error) => Err(self.failed(error)),
        }
    }

    /// Asks for `count` messages, or fewer if the `largest` of the last batch had many bytes. The server refuses a pull
    /// that exceeds a limit of the durable.
    async fn pull(
        &self,
        consumer: &Consumer<pull::Config>,
        count: usize,
        largest: usize,
        wait: Duration,
    ) -> Result<Pull, End<Error>> {
        let durable = &consumer.cached_info().config;
        let max_batch = usize::try_from(durable.max_batch).ok().filter(|max| *max > 0).unwrap_or(usize::MAX);
        let asked = count.min(max_batch).min(PULL_BYTES / largest.max(1)).max(1);
        let wait = if durable.max_expires.is_zero() { wait } else { wait.min(durable.max_expires) };
        match timeout(CONNECT_TIMEOUT, consumer.batch().max_messages(asked).expires(wait).messages()).await {
            Ok(Ok(messages)) => Ok(Pull { messages, held: VecDeque::new(), end: None, asked, has_received: false }),
            Ok(Err(error)) => Err(self.failed(error)),
            Err(_) => Err(self.failed("the server accepts no request")),
        }
    }

    /// Waits after a failed store. The pull is not dropped: the server sends returned messages into it at once, and
    /// they would be gone until `ackWait` is over.
    async fn pause(&self, pull: &mut Pull, pause: Duration, fault: &Fault) {
        self.health.cannot_store(pause, fault);
        tracing::warn!(stream = %self.config.settings.stream, ?pause, error = %redact(&fault.detail), "cannot store a message, retrying");
        let until = Instant::now() + pause;
        pull.give_back(None).await;
        while pull.end.is_none() {
            if timeout_at(until, pull.await_one()).await.is_err() {
                return;
            }
        }
        // Other workers may be able to store them meanwhile.
        pull.give_back(None).await;
        sleep_until(until).await;
    }

    /// Passes one batch to the intake, and acknowledges or returns each message. `Ok` contains the fault if some were
    /// not stored.
    async fn store(
        &self,
        batch: &[jetstream::Message],
        pull: &mut Pull,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        progress_every: Duration,
    ) -> Result<Option<Fault>, End<Error>> {
        let admissions = self.admit(batch, pull, intake, stop, progress_every).await?;
        settle(batch, admissions).await.map_err(|error| self.failed(error))
    }

    /// Passes one batch to the intake, and keeps the server from delivering it again meanwhile.
    async fn admit(
        &self,
        batch: &[jetstream::Message],
        pull: &mut Pull,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        progress_every: Duration,
    ) -> Result<Vec<Admission>, End<Error>> {
        let admitting = admit_through_outage(intake.as_ref(), batch, received, |reason| _ = self.health.down(reason));
        tokio::pin!(admitting);
        let mut ticks = interval(progress_every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.tick().await;
        let admissions = loop {
            tokio::select! {
                admissions = &mut admitting => break admissions,
                _ = ticks.tick() => pull.in_progress(batch).await.map_err(|error| self.failed(error))?,
                () = stop.cancelled() => match timeout(STOP_GRACE, &mut admitting).await {
                    Ok(admissions) => break admissions,
                    Err(_) => return Err(End::Stopped),
                },
            }
        };
        Ok(admissions)
    }
}

/// A third of the time after which the server would deliver a message again.
fn progress_period(consumer: &Consumer<pull::Config>) -> Duration {
    let config = &consumer.cached_info().config;
    let shortest = config.backoff.iter().copied().chain([config.ack_wait]).filter(|wait| !wait.is_zero()).min();
    (shortest.unwrap_or(Duration::from_secs(30)) / 3).max(Duration::from_millis(10))
}

impl Pull {
    /// Everything that has arrived. Then waits a little while more keeps coming, since one insert of several messages
    /// costs less than several inserts. Empty if the pull is used up.
    async fn next_batch(&mut self) -> Result<Vec<jetstream::Message>, String> {
        if self.held.is_empty() {
            match self.end.take() {
                Some(end) => return end.map(|()| Vec::new()),
                None => self.await_one().await,
            }
        }
        let until = Instant::now() + LINGER_MAX;
        while self.end.is_none() && self.held.len() < self.asked {
            if timeout_at(until.min(Instant::now() + LINGER), self.await_one()).await.is_err() {
                break;
            }
        }
        if self.held.is_empty()
            && let Some(end) = self.end.take()
        {
            return end.map(|()| Vec::new());
        }
        let mut bytes = 0;
        let mut batch = Vec::with_capacity(self.held.len());
        while bytes < BATCH_BYTES
            && let Some(message) = self.held.pop_front()
        {
            bytes += message.payload.len();
            batch.push(message);
        }
        Ok(batch)
    }

    async fn await_one(&mut self) {
        match self.messages.next().await {
            None => self.end = Some(Ok(())),
            Some(Ok(message)) => {
                self.has_received = true;
                self.held.push_back(message);
            }
            Some(Err(error)) => self.end = Some(Err(error.to_string())),
        }
    }

    fn gather(&mut self) {
        while self.end.is_none() && self.await_one().now_or_never().is_some() {}
    }

    async fn in_progress(&mut self, batch: &[jetstream::Message]) -> Result<(), async_nats::Error> {
        self.gather();
        for message in batch.iter().chain(&self.held) {
            message.ack_with(AckKind::Progress).await?;
        }
        Ok(())
    }

    /// With a delay, so that the messages do not come back into this pull before its connection is closed.
    async fn stop(&mut self) -> End<Error> {
        self.give_back(Some(Duration::from_secs(1))).await;
        End::Stopped
    }

    /// Returns everything that has arrived but was not passed to the intake.
    async fn give_back(&mut self, delay: Option<Duration>) {
        self.gather();
        for message in self.held.drain(..) {
            if message.ack_with(AckKind::Nak(delay)).await.is_err() {
                return;
            }
        }
    }
}

/// Acknowledges what is stored, and returns the rest.
async fn settle(batch: &[jetstream::Message], admissions: Vec<Admission>) -> Result<Option<Fault>, async_nats::Error> {
    let mut fault = None;
    let mut admissions = admissions.into_iter();
    for message in batch {
        match not_stored(admissions.next()) {
            None => message.ack().await?,
            Some(failed) => {
                message.ack_with(AckKind::Nak(None)).await?;
                fault.get_or_insert(failed);
            }
        }
    }
    Ok(fault)
}

fn received(message: &jetstream::Message) -> Received {
    let headers = headers(message.headers.as_ref());
    let message_id =
        headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("Nats-Msg-Id")).map(|(_, id)| id.clone());
    let info = message.info().ok();
    let mut received = Received {
        body: message.payload.clone(),
        headers,
        correlation_id: None,
        message_id,
        content_type: None,
        record_key: None,
        published_at_us: info
            .as_ref()
            .and_then(|info| i64::try_from(info.published.unix_timestamp_nanos() / 1000).ok()),
        position: info.as_ref().map(|info| format!("{}/{}", info.stream, info.stream_sequence)),
        undecodable: None,
        is_redelivered: info.is_some_and(|info| info.delivered > 1),
        was_compressed: false,
    };
    received.set_origin(RECEIVED_SUBJECT, &message.subject);
    received
}

/// One value per name, the last. The client library does not keep the order of names.
fn headers(map: Option<&async_nats::HeaderMap>) -> Vec<(String, String)> {
    let mut headers: Vec<(String, String)> = map
        .into_iter()
        .flat_map(async_nats::HeaderMap::iter)
        .filter_map(|(name, values)| Some((name.to_string(), values.last()?.to_string())))
        .collect();
    headers.sort();
    headers
}

/// The source as [`run_source`] uses it. A type of its own keeps `Link` private.
struct Receiver<'a>(&'a NatsSource);

impl Receive for Receiver<'_> {
    type Link = Link;
    type State = Attempts;
    type Error = Error;

    fn health(&self) -> &Health {
        &self.0.health
    }

    async fn connect(&self) -> Result<Link, Error> {
        Link::open(&self.0.config.connection, CONNECT_TIMEOUT).await
    }

    async fn serve(
        &self,
        link: Link,
        intake: &Arc<dyn Intake>,
        stop: &CancellationToken,
        backoff: &mut Backoff,
        attempts: &mut Attempts,
    ) -> End<Error> {
        let gaps = GapWatch::new(self.0, &link, intake.as_ref());
        let receiving = async {
            tokio::select! {
                never = gaps.keep_checking() => match never {},
                end = self.0.receive(&link, &gaps, intake, stop, backoff, attempts) => end,
                () = link.lost() => self.0.failed("the connection was lost"),
            }
        };
        let received = link.unless_denied(permissions::is_fatal, Box::pin(receiving)).await;
        let end = received.unwrap_or_else(|denied| {
            attempts.denied = permissions::used_while_up(&denied);
            self.0.failed(denied)
        });
        *self.0.reading.lock() = None;
        self.0.warnings.lock().clear();
        link.close().await;
        end
    }

    fn report(&self, error: Error, attempts: &mut Attempts) -> String {
        let reason = attempts.stuck.take().unwrap_or(error).to_string();
        tracing::warn!(stream = %self.0.config.settings.stream, error = %redact(&reason), "not receiving");
        reason
    }
}

#[async_trait]
impl Source for NatsSource {
    fn kind(&self) -> &'static str {
        "nats"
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
        self.check_all().await.map_err(|error| classify(&error))
    }

    fn warning(&self) -> Option<String> {
        Some(self.warnings.lock().join("; ")).filter(|all| !all.is_empty())
    }

    /// Without unacknowledged messages: those of a worker that crashed are reserved for it until `ackWait` is over.
    async fn backlog(&self) -> Option<BrokerBacklog> {
        let consumer = self.reading.lock().clone()?;
        let durable = consumer.get_info().await.ok()?;
        Some(BrokerBacklog { waiting: durable.num_pending, position: Some(durable.ack_floor.stream_sequence) })
    }
}
