//! The producer of [runs](super::runs), and how it gets over a failure without a gap.
//!
//! ```text
//!          a run fails               fatal error
//!   Open ──────────────► Draining ──────────────► Stopped
//!     ▲                     │
//!     └─────────────────────┘ the library holds no record
//! ```
//!
//! A drained producer keeps its id, so it can [fence its own late requests](super::doubts). Its next record skips the
//! sequence numbers of the discarded ones. If the broker misses those, the library raises its epoch.
//!
//! A stopped producer fences nothing. The library cannot hand its id to another one without a transactional id, which
//! needs an ACL of its own. Its connections are [reset](super::sockets), so only a proxy can still have a request.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use rdkafka::{
    producer::{Producer, PurgeConfig},
    types::RDKafkaErrorCode,
};
use tokio::{sync::watch, time::Instant};

use super::{doubts::Doubts, not_queued, polled::PolledProducer, receipt::hand_over, record::Record};
use crate::{client::DropElsewhere, fault::Undelivered};

/// If the first record took longer, the others are not sent, because they may have expired or been cancelled meanwhile.
const FIRST_RECORD_MAX: Duration = Duration::from_secs(1);
/// After a time-out, the runs of healthy partitions get this time to leave. To discard a request that the library has built
/// but not sent is a fatal error.
const GRACE: Duration = Duration::from_millis(200);
/// The library retries a failed request after this pause. A drain must discard it first, as earlier records may be gone.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(500);
const DISCARD_EVERY: Duration = Duration::from_millis(5);
/// This is longer than the library waits for any response.
const DRAIN_MAX: Duration = Duration::from_secs(30);

type Shared = Arc<DropElsewhere<Native>>;

enum State {
    Open(Shared),
    /// It takes no records, discards those that wait, and waits for the requests in flight.
    Draining,
    Stopped,
}

/// A producer that sends nothing more of a run after its first gap.
pub(super) struct RunProducer {
    /// Records are handed over while this is borrowed, so none can follow a discarded one.
    state: watch::Sender<State>,
    pub doubts: Doubts,
    batch_bytes: u64,
    next_batch_bytes: Arc<AtomicU64>,
}

impl RunProducer {
    pub fn new(native: PolledProducer, batch_bytes: u64, next_batch_bytes: Arc<AtomicU64>) -> Self {
        let state = watch::Sender::new(State::Open(Arc::new(DropElsewhere::new(Native(native)))));
        Self { state, doubts: Doubts::default(), batch_bytes, next_batch_bytes }
    }

    pub fn is_open(&self) -> bool {
        matches!(*self.state.borrow(), State::Open(_))
    }

    /// Calls `ask` with the library's producer, if it is open.
    pub fn with_open<T>(&self, ask: impl FnOnce(&PolledProducer) -> T) -> Option<T> {
        let native = match &*self.state.borrow() {
            State::Open(native) => native.clone(),
            State::Draining | State::Stopped => return None,
        };
        native.get().map(|native| ask(&native.0))
    }

    pub fn has_stopped(&self) -> bool {
        matches!(*self.state.borrow(), State::Stopped)
    }

    /// Waits until the producer is open or has stopped.
    pub async fn drained(&self) {
        let _ = self.state.subscribe().wait_for(|state| !matches!(state, State::Draining)).await;
    }

    /// Whether the record fits into a batch. A larger one is left to the ordinary producer, which survives a refusal.
    pub fn takes(&self, record: &Record<'_>) -> bool {
        record.size() <= self.batch_bytes
    }

    /// Returns how many records are certainly stored. An error is that of `first`, and then no other one was sent.
    pub async fn send(
        self: &Arc<Self>,
        first: &Record<'_>,
        others: &[Record<'_>],
        deadline: Instant,
    ) -> Result<usize, Undelivered> {
        let began = Instant::now();
        let partition = self.doubts.end_with(first, self.store(std::slice::from_ref(first), None, deadline)).await?;
        let may_follow = !others.is_empty() && began.elapsed() < FIRST_RECORD_MAX;
        let are_stored = may_follow && self.store(others, Some(partition), deadline).await.is_ok();
        Ok(1 + if are_stored { others.len() } else { 0 })
    }

    async fn store(
        self: &Arc<Self>,
        records: &[Record<'_>],
        partition: Option<i32>,
        deadline: Instant,
    ) -> Result<i32, Undelivered> {
        let receipt = match &*self.state.borrow() {
            State::Open(native) => native.get().map(|native| hand_over(&native.0, records, partition)),
            State::Draining | State::Stopped => None,
        };
        let receipt = receipt.ok_or(not_queued(RDKafkaErrorCode::PurgeQueue))?;
        // A worker that loses its lease drops this future, and the library would keep the records for ever.
        let mut abandoned = StopOnDrop(Some(self));
        let outcome = async { receipt?.wait(deadline).await }.await;
        if let Err(failed) = outcome {
            self.recover(records, failed).await;
        }
        abandoned.0 = None;
        outcome
    }

    async fn recover(self: &Arc<Self>, records: &[Record<'_>], failed: Undelivered) {
        if failed.is_too_large() {
            self.next_batch_bytes.fetch_min(self.batch_bytes.div_ceil(4), Ordering::Relaxed);
        }
        // A first record whose topic is missing leaves nothing behind, and must not disturb the other topics.
        if records.len() == 1 && !failed.given_up && !failed.may_blame_other_records() {
            return;
        }
        self.doubts.add(&records[0], failed);
        // Records are purged because of another failure, whose drain may be over already.
        if failed.code == RDKafkaErrorCode::PurgeQueue {
            return;
        }
        let native = self.begin_drain();
        if failed.given_up {
            tokio::time::sleep(GRACE).await;
        }
        let Some(native) = native else { return };
        let batch_bytes = self.next_batch_bytes.load(Ordering::Relaxed);
        tracing::info!(reason = %failed.code, batch_bytes, "a Kafka batch was interrupted; sending records one by one for a moment");
        let producer = self.clone();
        if std::thread::Builder::new().name("kafka-drain".into()).spawn(move || producer.drain(native)).is_err() {
            self.stop();
        }
    }

    /// Closes an open producer to new records. Only the first caller gets it, and must drain it.
    fn begin_drain(&self) -> Option<Shared> {
        let mut taken = None;
        self.state.send_modify(|state| {
            if let State::Open(native) = state {
                taken = Some(native.clone());
                *state = State::Draining;
            }
        });
        taken
    }

    /// Blocks until the library holds no record, and then opens or stops the producer.
    fn drain(&self, native: Shared) {
        let Some(Native(library)) = native.get() else { return self.stop() };
        let began = Instant::now();
        while library.in_flight_count() > 0 {
            if self.has_stopped() || began.elapsed() > DRAIN_MAX {
                return self.stop();
            }
            // One broker's thread may hang in a lookup, which must not delay the purges of the others.
            library.purge(PurgeConfig::default().queue().non_blocking());
            std::thread::sleep(DISCARD_EVERY);
        }
        // This waits for the earlier purges too, so that none of them meets a new run.
        library.purge(PurgeConfig::default().queue());
        if library.client().fatal_error().is_some() {
            return self.stop();
        }
        self.state.send_modify(|state| {
            if matches!(state, State::Draining) {
                *state = State::Open(native);
            }
        });
    }

    /// Discards what the producer holds, which ends all of its runs.
    pub fn stop(&self) {
        let before = self.state.send_replace(State::Stopped);
        let keys = self.doubts.timed_out();
        if keys > 0 && !matches!(before, State::Stopped) {
            tracing::warn!(
                keys,
                "cannot fence Kafka batches that timed out; a late one may be stored after newer records"
            );
        }
    }
}

struct StopOnDrop<'a>(Option<&'a RunProducer>);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.inspect(|producer| producer.stop());
    }
}

struct Native(PolledProducer);

impl Drop for Native {
    /// Requests in flight go first, because that is a fatal error after which the library sends nothing. Otherwise it could
    /// retry such a request after the records before it were taken from the queue.
    fn drop(&mut self) {
        self.0.purge(PurgeConfig::default().inflight());
    }
}
