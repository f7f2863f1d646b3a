//! An SQS queue as a source.
//!
//! ```text
//!   wait for the inbox ──► receive up to 10 ──► store, and keep them hidden ──► delete what is stored
//! ```
//!
//! Several of these loops run at the same time. The order of a FIFO queue still holds, because SQS hands out no message
//! of a group while an earlier one is hidden.

mod queue;
mod received;

use std::{
    convert::Infallible,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use aws_sdk_sqs::types::Message;
use futures::future::{BoxFuture, join_all};
use queuebox_connect::{Health, STOP_GRACE, admit_through_outage, not_stored, until_writable};
use queuebox_core::{
    Fault,
    ports::{
        Intake, Source,
        source::{BrokerBacklog, SourceHealth},
    },
    redact::redact,
    retry::Backoff,
};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use self::{queue::Queue, received::received};
use crate::{config::SourceConfig, fault::Error};

/// An SQS queue as a source.
pub struct SqsSource {
    queue: Queue,
    health: Health,
    /// Loops that have failed and don't receive again yet. The source is up when there is none.
    failing: AtomicUsize,
    /// Has a receiver for each loop that holds messages while the inbox is down. No loop takes more until all are gone.
    holding: watch::Sender<()>,
    /// Has a receiver for each loop that waits for messages.
    receiving: watch::Sender<()>,
}

/// What one loop knows of its failures.
struct Failures {
    receiving: Backoff,
    storing: Backoff,
    is_counted: bool,
}

enum Failure {
    Request(Error),
    /// With the pause for which the messages stay hidden.
    Store(Box<Fault>, Duration),
}

impl SqsSource {
    /// Creates a source that connects when it runs.
    pub fn new(config: SourceConfig) -> Self {
        let queue = Queue::new(config);
        Self {
            health: Health::of("queue", queue.target.name()),
            queue,
            failing: AtomicUsize::new(0),
            holding: watch::Sender::new(()),
            receiving: watch::Sender::new(()),
        }
    }

    /// One of the loops. Returns only at a stop.
    async fn poll(&self, intake: &dyn Intake, stop: &CancellationToken) -> Option<Infallible> {
        let mut failures =
            Failures { receiving: Backoff::connecting(), storing: Backoff::storing(), is_counted: false };
        loop {
            stop.run_until_cancelled(until_writable(intake, |reason| _ = self.health.down(reason))).await?;
            let pause = match self.receive(intake, stop, &mut failures).await? {
                Failure::Request(error) => {
                    let reason = error.without_messages().fault(&self.queue.target).detail;
                    if self.health.down(&reason) {
                        tracing::warn!(reason, "cannot receive from SQS, retrying");
                    }
                    failures.receiving.pause()
                }
                Failure::Store(fault, pause) => {
                    let (queue, reason) = (self.queue.target.name(), redact(&fault.detail));
                    tracing::warn!(queue, reason, "cannot store a message, leaving it in the queue");
                    self.health.cannot_store(pause, &fault);
                    pause
                }
            };
            if !std::mem::replace(&mut failures.is_counted, true) {
                self.failing.fetch_add(1, SeqCst);
            }
            stop.run_until_cancelled(sleep(pause)).await?;
        }
    }

    /// Receives and stores until something fails, or until a stop.
    async fn receive(&self, intake: &dyn Intake, stop: &CancellationToken, failures: &mut Failures) -> Option<Failure> {
        loop {
            stop.run_until_cancelled(self.holding.closed()).await?;
            // The first response shows that the source is up, so it should come soon.
            let wait = if self.health.get() == SourceHealth::Up {
                self.queue.config.settings.wait_time
            } else {
                Duration::from_secs(1)
            };
            let receiving = self.receiving.subscribe();
            let messages = match stop.run_until_cancelled(self.queue.receive(wait)).await? {
                Ok(messages) => messages,
                Err(error) => return Some(Failure::Request(error)),
            };

            drop(receiving);
            if std::mem::take(&mut failures.is_counted) {
                self.failing.fetch_sub(1, SeqCst);
            }
            if self.failing.load(SeqCst) == 0 && self.holding.is_closed() && self.health.up() {
                tracing::info!(queue = self.queue.target.name(), "receiving from SQS");
            }
            let grace = async {
                stop.cancelled().await;
                sleep(STOP_GRACE).await;
            };
            let stored = tokio::select! {
                stored = self.store(intake, &messages, &mut failures.storing) => stored,
                () = grace => return None,
            };
            match stored {
                Ok(()) => failures.receiving.reset(),
                Err(failure) => return Some(failure),
            }
        }
    }

    /// Deletes what the inbox has. The others come again after a pause.
    async fn store(&self, intake: &dyn Intake, messages: &[Message], backoff: &mut Backoff) -> Result<(), Failure> {
        if messages.is_empty() {
            return Ok(());
        }
        let (queue, unwraps) = (&self.queue.target, self.queue.config.settings.unwrap_sns);
        let holding = OnceLock::new();
        let down = |reason: &str| {
            holding.get_or_init(|| self.holding.subscribe());
            self.health.down(reason);
        };
        let admitting = admit_through_outage(intake, messages, |message| received(message, queue, unwraps), down);
        let mut admissions = tokio::select! {
            admissions = admitting => admissions.into_iter(),
            never = self.keep_hidden(messages) => match never {},
        };
        let (mut stored, mut failed, mut first_fault) = (Vec::new(), Vec::new(), None);
        for message in messages {
            match not_stored(admissions.next()) {
                None => stored.push(message),
                Some(fault) => {
                    failed.push(message);
                    first_fault.get_or_insert(fault);
                }
            }
        }
        let deleted = self.queue.delete(stored).await;
        let Some(fault) = first_fault else {
            backoff.reset();
            return deleted.map_err(Failure::Request);
        };
        let pause = backoff.pause_without_jitter();
        // If this fails, they come again after their visibility timeout.
        let _ = self.queue.hide(&failed, pause).await;
        Err(Failure::Store(Box::new(fault), pause))
    }

    async fn keep_hidden(&self, messages: &[Message]) -> Infallible {
        let (messages, timeout): (Vec<&Message>, _) =
            (messages.iter().collect(), self.queue.config.settings.visibility_timeout);
        loop {
            sleep(timeout / 3).await;
            if let Err(error) = self.queue.hide(&messages, timeout).await {
                let reason = error.fault(&self.queue.target).detail;
                tracing::warn!(reason, "cannot extend the visibility timeout, so messages may be received again");
            }
        }
    }
}

#[async_trait]
impl Source for SqsSource {
    fn kind(&self) -> &'static str {
        "sqs"
    }

    async fn run(&self, intake: Arc<dyn Intake>, stop: BoxFuture<'static, ()>) {
        let stopping = CancellationToken::new();
        let loops: Vec<_> =
            (0..self.queue.config.settings.concurrency).map(|_| self.poll(intake.as_ref(), &stopping)).collect();
        let watch = async {
            stop.await;
            stopping.cancel();
        };
        tokio::join!(join_all(loops), watch);
        self.failing.store(0, SeqCst);
        self.health.down("stopped");
    }

    fn health(&self) -> SourceHealth {
        self.health.get()
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        self.queue.waiting().await.map(|_| None).map_err(|error| error.without_messages().fault(&self.queue.target))
    }

    async fn lag(&self) -> Option<u64> {
        self.queue.waiting().await.ok()
    }

    async fn backlog(&self) -> Option<BrokerBacklog> {
        // SQS also counts the messages of a FIFO queue that wait behind one that another process has.
        if self.queue.target.is_fifo() {
            return None;
        }
        // A request that waits would get any message, while the count of SQS may be a minute old.
        if !self.receiving.is_closed() {
            return Some(BrokerBacklog::default());
        }
        Some(BrokerBacklog { waiting: self.queue.waiting().await.ok()?, position: None })
    }
}
