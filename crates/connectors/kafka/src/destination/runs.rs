//! Sends runs, each of which is several records of one key, without waiting for each record.
//!
//! > A record is stored only if all earlier ones of its run are.
//!
//! The ordinary producer cannot promise that, although it is idempotent. So runs have a producer of their own:
//!
//! | What would leave a gap | What prevents it |
//! |---|---|
//! | The library skips records that time out | It has no time-out here. At ours, the whole producer [is drained](super::run_producer) |
//! | It goes on after a batch that the broker refuses | `enable.gapless.guarantee` stops the producer instead |
//! | A partition accepts any sequence number from a producer that it does not know | The first record of a run is acknowledged before the others follow |
//!
//! The last rule also means that a partition that is down gets one record of each key, as it does without runs. While
//! this producer is not open, the ordinary one sends all records, except those of keys [in doubt](super::doubts).

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::RwLock;
use queuebox_core::LaneSet;
use rdkafka::{ClientConfig, error::KafkaResult, producer::Producer};

use super::{
    polled::PolledProducer,
    producer::{BATCH_BYTES, Reports},
    record::Record,
    run_producer::RunProducer,
};
use crate::fault::reason_of;

/// A run takes two round trips, so a request with only shorter ones would gain nothing.
pub(super) const RUN_MIN: usize = 3;
/// Whatever stopped a producer may stop the next one too, so that one starts after this pause.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// How long a new producer may take to reach the cluster.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// The bounds of the wait for a response, after which the library repeats a request on a new connection.
const RESPONSE_MIN: Duration = Duration::from_secs(1);
const RESPONSE_MAX: Duration = Duration::from_secs(20);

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
    pub fn new(mut config: ClientConfig, reports: Reports, timeout: Duration) -> Arc<Self> {
        // A silent connection ends before our time-out, so that its requests get a second chance.
        let response_max = (timeout * 2 / 3).clamp(RESPONSE_MIN, RESPONSE_MAX);
        config.set("socket.timeout.ms", response_max.as_millis().to_string());
        config.set("delivery.timeout.ms", "0").set("enable.gapless.guarantee", "true");
        let batch_bytes = Arc::new(BATCH_BYTES.into());
        Arc::new(Self { config, reports, current: RwLock::default(), is_starting: false.into(), batch_bytes })
    }

    /// The producer, if one is ready. Otherwise one is started in the background, which asks the cluster for `topic`.
    pub fn producer(self: &Arc<Self>, topic: &str) -> Option<Arc<RunProducer>> {
        let current = self.current.read();
        let running = current.as_ref().filter(|producer| !producer.has_stopped());
        if running.is_none() && !self.is_starting.swap(true, Ordering::AcqRel) {
            let pause = if current.is_some() { RESTART_PAUSE } else { Duration::ZERO };
            tokio::spawn(self.clone().replace(topic.to_owned(), pause));
        }
        running.filter(|producer| producer.is_open()).cloned()
    }

    /// The producer, if it has to send one of these records to fence an earlier one of its key.
    pub fn in_doubt_about(&self, records: &[&Record<'_>]) -> Option<Arc<RunProducer>> {
        let current = self.current.read();
        let running = current.as_ref().filter(|producer| !producer.has_stopped());
        running.filter(|producer| records.iter().any(|record| producer.doubts.has(record))).cloned()
    }

    /// The lanes of the keys that the producer has yet to fence.
    pub fn lanes_in_doubt(&self) -> LaneSet {
        let current = self.current.read();
        current.as_ref().filter(|producer| !producer.has_stopped()).map_or(LaneSet::EMPTY, |it| it.doubts.lanes())
    }

    /// Calls `ask` with the library's producer, if one is open. No lock is held meanwhile.
    pub fn with_open<T>(&self, ask: impl FnOnce(&PolledProducer) -> T) -> Option<T> {
        let producer = self.current.read().clone()?;
        producer.with_open(ask)
    }

    pub fn stop(&self) {
        self.current.read().iter().for_each(|producer| producer.stop());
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
            PolledProducer::start(config.set("batch.size", batch_bytes.to_string()), self.reports.for_another())?;
        native.client().fetch_metadata(Some(topic), CONNECT_MAX)?;
        Ok(RunProducer::new(native, batch_bytes, self.batch_bytes.clone()))
    }
}
