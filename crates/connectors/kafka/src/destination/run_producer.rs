//! The producer of [runs](super::runs), and how it gets over a failure without a gap.
//!
//! ```text
//!          a run fails               fatal error
//!   Open ──────────────► Draining ──────────────► Stopped
//!     ▲                     │
//!     └─────────────────────┘ the library holds no record
//! ```
//!
//! A drain first [ends the connections](super::sockets), which puts all records back into the library's queues. To
//! discard one that is still in a request would be a fatal error.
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

use super::{
    doubts::Doubts,
    not_queued,
    polled::PolledProducer,
    receipt::{Outcome, hand_over},
    record::Record,
};
use crate::{client::DropElsewhere, fault::Undelivered};

/// If the first records took longer, the others are not sent, because they may have expired or been cancelled meanwhile.
const FIRST_RECORDS_MAX: Duration = Duration::from_secs(1);
/// After a time-out, the runs of healthy partitions get this time to end before their connections do.
const GRACE: Duration = Duration::from_millis(200);
const DISCARD_EVERY: Duration = Duration::from_millis(5);
/// This is longer than the library waits for any response.
const DRAIN_MAX: Duration = Duration::from_secs(30);

/// Records with the same topic and key, in order.
pub(super) struct Run<'a> {
    pub first: &'a Record<'a>,
    pub others: Vec<Record<'a>>,
}

type Shared = Arc<DropElsewhere<Native>>;

enum State {
    Open(Shared),
    /// It takes no records, and discards those that it has.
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

    /// Returns for each run how many records are certainly stored. An error is that of the first record, and then no other
    /// one of that run was sent.
    pub async fn send(self: &Arc<Self>, runs: &[Run<'_>], deadline: Instant) -> Vec<Result<usize, Undelivered>> {
        let began = Instant::now();
        let firsts = Vec::from_iter(runs.iter().map(|run| run.first));
        let unassigned = Vec::from_iter(firsts.iter().map(|first| (*first, None)));
        let partitions = self.doubts.end_with(&firsts, self.store(&unassigned, deadline)).await;
        let may_follow = began.elapsed() < FIRST_RECORDS_MAX;
        let mut others = Vec::new();
        for (run, partition) in runs.iter().zip(&partitions).filter(|(_, first)| may_follow && first.is_ok()) {
            others.extend(run.others.iter().map(|record| (record, partition.ok())));
        }
        let outcomes = if others.is_empty() { Vec::new() } else { self.store(&others, deadline).await };
        let mut outcomes = outcomes.as_slice();
        let stored = |(run, first): (&Run<'_>, Outcome)| {
            first?;
            let own = outcomes.split_off(..run.others.len().min(outcomes.len())).unwrap_or_default();
            Ok(1 + own.iter().take_while(|outcome| outcome.is_ok()).count())
        };
        runs.iter().zip(partitions).map(stored).collect()
    }

    /// A record has a partition if it follows the first one of its run.
    async fn store(self: &Arc<Self>, records: &[(&Record<'_>, Option<i32>)], deadline: Instant) -> Vec<Outcome> {
        let receipt = match &*self.state.borrow() {
            State::Open(native) => native.get().map(|native| hand_over(&native.0, records)),
            State::Draining | State::Stopped => None,
        };
        let Some(receipt) = receipt else { return vec![Err(not_queued(RDKafkaErrorCode::PurgeQueue)); records.len()] };
        // A worker that loses its lease drops this future, and the library would keep the records for ever.
        let mut abandoned = StopOnDrop(Some(self));
        let outcomes = receipt.wait(deadline).await;
        let mut failures = Vec::new();
        for ((record, partition), outcome) in records.iter().zip(&outcomes) {
            // A first record whose topic is missing leaves nothing behind, and must not disturb the other topics.
            if let Err(failed) = *outcome
                && (partition.is_some() || failed.given_up || failed.may_blame_other_records())
            {
                self.doubts.add(record, failed);
                failures.push(failed);
            }
        }
        self.recover(&failures).await;
        abandoned.0 = None;
        outcomes
    }

    async fn recover(self: &Arc<Self>, failures: &[Undelivered]) {
        if failures.iter().any(|failed| failed.is_too_large()) {
            self.next_batch_bytes.fetch_min(self.batch_bytes.div_ceil(4), Ordering::Relaxed);
        }
        // Records are purged because of another failure, whose drain may be over already.
        let own = failures.iter().filter(|failed| failed.code != RDKafkaErrorCode::PurgeQueue);
        let Some(failed) = own.max_by_key(|failed| failed.given_up) else { return };
        let native = self.begin_drain();
        if failed.given_up {
            tokio::time::sleep(GRACE).await;
        }
        let Some(native) = native else { return };
        let batch_bytes = self.next_batch_bytes.load(Ordering::Relaxed);
        tracing::info!(reason = %failed.code, batch_bytes, "a Kafka batch was interrupted; sending the records of each key one by one for a moment");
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
        let (sockets, began) = (&library.context().sockets, Instant::now());
        while library.in_flight_count() > 0 {
            if self.has_stopped() || began.elapsed() > DRAIN_MAX {
                return self.stop();
            }
            // After a fatal error the library sends nothing more, and its requests in flight may still end well.
            if library.client().fatal_error().is_some() || sockets.cut() {
                // One broker's thread may hang in a lookup, which must not delay the purges of the others.
                library.purge(PurgeConfig::default().queue().non_blocking());
            }
            std::thread::sleep(DISCARD_EVERY);
        }
        // This waits for the earlier purges too, so that none of them meets a new run.
        library.purge(PurgeConfig::default().queue());
        if library.client().fatal_error().is_some() {
            return self.stop();
        }
        sockets.restore();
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
