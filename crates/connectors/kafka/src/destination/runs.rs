//! Sends a run, which is several records of one key, without waiting for each of them.
//!
//! > A record is stored only if all earlier ones of its run are.
//!
//! The ordinary producer cannot promise that, although it is idempotent. So runs have a producer of their own:
//!
//! | What would leave a gap | What prevents it |
//! |---|---|
//! | The library skips records that time out | It has no time-out here. At ours, the whole producer stops |
//! | It goes on after a batch that the broker refuses | `enable.gapless.guarantee` stops the producer instead |
//! | A partition accepts any sequence number from a producer that it does not know | The first record of a run is acknowledged before the others follow |
//!
//! The last rule also means that a partition that is down gets one record of each key, as it does without runs. Until a
//! stopped producer is replaced, the ordinary one sends all records.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::RwLock;
use rdkafka::{
    ClientConfig,
    error::KafkaResult,
    producer::{Producer, PurgeConfig, ThreadedProducer},
    types::RDKafkaErrorCode,
};
use tokio::time::Instant;

use super::{
    not_queued,
    producer::{BATCH_BYTES, Reports},
    receipt::hand_over,
    record::Record,
};
use crate::{
    client::DropElsewhere,
    fault::{Undelivered, reason_of},
};

/// A run takes two round trips, so a shorter one would gain nothing.
pub(super) const RUN_MIN: usize = 3;
/// Whatever stopped a producer may stop the next one too, so that one starts after this pause.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// How long a new producer may take to reach the cluster.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// If the first record took longer, the others are not sent, because they may have expired or been cancelled meanwhile.
const FIRST_RECORD_MAX: Duration = Duration::from_secs(1);

/// Keeps a producer for runs ready, from the first run on.
pub(super) struct Runs {
    config: ClientConfig,
    reports: Reports,
    current: RwLock<Option<Arc<RunProducer>>>,
    is_starting: AtomicBool,
    /// The largest batch of the next producer. It falls until the topics accept it, so that sizes stop no more producers.
    batch_bytes: Arc<AtomicU64>,
}

impl Runs {
    pub fn new(mut config: ClientConfig, reports: Reports) -> Arc<Self> {
        config.set("delivery.timeout.ms", "0").set("enable.gapless.guarantee", "true");
        let batch_bytes = Arc::new(BATCH_BYTES.into());
        Arc::new(Self { config, reports, current: RwLock::default(), is_starting: false.into(), batch_bytes })
    }

    /// The producer, if one is ready. Otherwise one is started in the background, which asks the cluster for `topic`.
    pub fn producer(self: &Arc<Self>, topic: &str) -> Option<Arc<RunProducer>> {
        let current = self.current.read();
        let running = current.as_ref().filter(|producer| producer.native.read().is_some());
        if running.is_none() && !self.is_starting.swap(true, Ordering::AcqRel) {
            let pause = if current.is_some() { RESTART_PAUSE } else { Duration::ZERO };
            tokio::spawn(self.clone().replace(topic.to_owned(), pause));
        }
        running.cloned()
    }

    pub fn stop(&self) {
        self.current.read().iter().for_each(|producer| producer.stop(RDKafkaErrorCode::PurgeQueue));
    }

    async fn replace(self: Arc<Self>, topic: String, pause: Duration) {
        tokio::time::sleep(pause).await;
        let runs = self.clone();
        match tokio::task::spawn_blocking(move || runs.start(&topic)).await {
            Ok(Ok(producer)) => *self.current.write() = Some(Arc::new(producer)),
            Ok(Err(error)) => {
                tracing::warn!(reason = reason_of(&error), "cannot start the Kafka producer for batches; retrying");
                tokio::time::sleep(RESTART_PAUSE).await;
            }
            Err(_runtime_stops) => {}
        }
        self.is_starting.store(false, Ordering::Release);
    }

    /// Blocks until the new producer has reached the cluster.
    fn start(&self, topic: &str) -> KafkaResult<RunProducer> {
        let (mut config, batch_bytes) = (self.config.clone(), self.batch_bytes.load(Ordering::Relaxed));
        let native =
            Native(config.set("batch.size", batch_bytes.to_string()).create_with_context(self.reports.clone())?);
        native.0.client().fetch_metadata(Some(topic), CONNECT_MAX)?;
        let native = RwLock::new(Some(DropElsewhere::new(native)));
        Ok(RunProducer { native, batch_bytes, next_batch_bytes: self.batch_bytes.clone() })
    }
}

/// A producer that sends nothing more after its first gap.
pub(super) struct RunProducer {
    /// `None` once it has stopped. Records are handed over under this lock, so none can follow a discarded one.
    native: RwLock<Option<DropElsewhere<Native>>>,
    batch_bytes: u64,
    next_batch_bytes: Arc<AtomicU64>,
}

impl RunProducer {
    /// Whether the record fits into a batch. A larger one is left to the ordinary producer, which survives a refusal.
    pub fn takes(&self, record: &Record<'_>) -> bool {
        record.size() <= self.batch_bytes
    }

    /// Returns how many records are certainly stored. An error is that of `first`, and then no other one was sent.
    pub async fn send(
        &self,
        first: &Record<'_>,
        others: &[Record<'_>],
        deadline: Instant,
    ) -> Result<usize, Undelivered> {
        let began = Instant::now();
        let partition = self.store(std::slice::from_ref(first), None, deadline).await?;
        let are_stored =
            began.elapsed() < FIRST_RECORD_MAX && self.store(others, Some(partition), deadline).await.is_ok();
        Ok(1 + if are_stored { others.len() } else { 0 })
    }

    async fn store(
        &self,
        records: &[Record<'_>],
        partition: Option<i32>,
        deadline: Instant,
    ) -> Result<i32, Undelivered> {
        // A worker that loses its lease drops this future, and the library would keep the records for ever.
        let mut abandoned = StopOnDrop(Some(self));
        let receipt = match self.native.read().as_ref().and_then(DropElsewhere::get) {
            Some(native) => hand_over(&native.0, records, partition),
            None => Err(not_queued(RDKafkaErrorCode::PurgeQueue)),
        };
        let outcome = async { receipt?.wait(deadline).await }.await;
        abandoned.0 = None;
        outcome.inspect_err(|failed| {
            if failed.is_too_large() {
                self.next_batch_bytes.fetch_min(self.batch_bytes.div_ceil(4), Ordering::Relaxed);
            }
            // A first record whose topic is missing leaves nothing behind, and must not disturb the other topics.
            if records.len() > 1 || failed.given_up || failed.may_blame_other_records() {
                self.stop(failed.code);
            }
        })
    }

    /// Discards what the producer holds, which ends all of its runs.
    fn stop(&self, reason: RDKafkaErrorCode) {
        if self.native.write().take().is_some() {
            let batch_bytes = self.next_batch_bytes.load(Ordering::Relaxed);
            tracing::info!(%reason, batch_bytes, "a Kafka batch was interrupted; sending records one by one for a moment");
        }
    }
}

struct StopOnDrop<'a>(Option<&'a RunProducer>);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.inspect(|producer| producer.stop(RDKafkaErrorCode::Interrupted));
    }
}

struct Native(ThreadedProducer<Reports>);

impl Drop for Native {
    /// Requests in flight go first, because that is a fatal error after which the library sends nothing. Otherwise it could
    /// retry such a request after the records before it were taken from the queue.
    fn drop(&mut self) {
        self.0.purge(PurgeConfig::default().inflight());
        self.0.purge(PurgeConfig::default().inflight().queue());
    }
}
