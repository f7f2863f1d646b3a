//! Takes records from the partitions, and passes them to the intake in batches.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::Sender,
    },
    time::{Duration, Instant},
};

use queuebox_core::ports::{Admission, Intake, Received};
use rdkafka::{Message, consumer::base_consumer::PartitionQueue, message::BorrowedMessage};

use super::{Session, Wake, kick};
use crate::source::{
    group::{Group, Place},
    partition::Progress,
    received::received,
};

/// Size at which a batch is full, whatever its number of records.
const BATCH_BYTES: usize = 4 << 20;

/// How often every queue is read even if its callback was silent.
const SWEEP_PAUSE: Duration = Duration::from_secs(1);

/// A partition that this consumer owns.
pub(super) struct Assigned {
    pub place: Place,
    /// Distinguishes this assignment from earlier ones of the same partition, whose results may still arrive.
    pub assignment: u64,
    queue: PartitionQueue<Group>,
    /// Whether the queue may have records.
    pub filled: Arc<AtomicBool>,
    /// Records that arrived before the partition had its own queue.
    pub early: VecDeque<(i64, Received)>,
    pub progress: Progress,
    /// Why the next record could not be stored, as long as that is so.
    pub unstored: Option<String>,
    /// The position of the consumer when it was last marked as done.
    pub stored_position: Option<i64>,
    /// No record was taken yet. The last owner of the partition may have had the first ones.
    is_new: bool,
}

impl Assigned {
    fn is_ready(&self) -> bool {
        self.progress.is_idle() && (self.filled.load(Ordering::Acquire) || !self.early.is_empty())
    }

    /// The next records, with their offsets.
    fn take(&mut self, cap: usize) -> (Vec<i64>, Vec<Received>) {
        let (limit, is_redelivered) = (self.progress.share(cap), self.is_new);
        let (mut offsets, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
        while batch.len() < limit && bytes < BATCH_BYTES {
            let (offset, record) = match self.early.pop_front() {
                Some(early) => early,
                None => {
                    // Reset before reading: later records set it again.
                    self.filled.store(false, Ordering::Release);
                    match self.queue.poll(Duration::ZERO) {
                        Some(Ok(record)) => (record.offset(), received(&record)),
                        Some(Err(_complained_already)) => continue,
                        None => return (offsets, batch),
                    }
                }
            };
            bytes += record.body.len();
            offsets.push(offset);
            self.is_new = false;
            batch.push(Received { is_redelivered, ..record });
        }
        self.filled.store(true, Ordering::Release);
        (offsets, batch)
    }
}

impl Session<'_> {
    pub(super) fn assign(&mut self, place: Place) {
        let Some(mut queue) = self.consumer.split_partition_queue(&place.0, place.1) else {
            tracing::error!(topic = place.0, partition = place.1, "the partition has no queue");
            return;
        };
        let filled = Arc::new(AtomicBool::new(true));
        let (fill, wake) = (filled.clone(), kick(&self.kicked, &self.worker.wake));
        queue.set_nonempty_callback(move || {
            fill.store(true, Ordering::Release);
            wake();
        });
        self.worker.assignments += 1;
        self.partitions.retain(|assigned| assigned.place != place);
        self.partitions.push(Assigned {
            place,
            assignment: self.worker.assignments,
            queue,
            filled,
            early: VecDeque::new(),
            progress: Progress::default(),
            unstored: None,
            stored_position: None,
            is_new: true,
        });
    }

    pub(super) fn keep_early(&mut self, record: &BorrowedMessage<'_>) {
        let (topic, partition) = (record.topic(), record.partition());
        if let Some(assigned) =
            self.partitions.iter_mut().find(|found| found.place.0 == topic && found.place.1 == partition)
        {
            assigned.early.push_back((record.offset(), received(record)));
        }
    }

    /// Passes records of every idle partition to the intake, at most `maxPollRecords` together.
    pub(super) fn hand_out(&mut self) {
        if self.swept.elapsed() > SWEEP_PAUSE {
            self.swept = Instant::now();
            self.store_positions();
            self.partitions.iter().for_each(|assigned| assigned.filled.store(true, Ordering::Release));
        }
        let mut ready: Vec<usize> = (0..self.partitions.len()).filter(|at| self.partitions[*at].is_ready()).collect();
        if ready.is_empty() {
            return;
        }
        self.turn = self.turn.wrapping_add(1);
        let first = self.turn % ready.len();
        ready.rotate_left(first);
        let mut free = (self.worker.config.settings.max_poll_records.max(1) as usize).saturating_sub(self.in_flight());
        let alone = self.partitions.len() == 1;
        for (place, at) in ready.iter().enumerate() {
            if free == 0 {
                return;
            }
            // Equal shares. A quarter stays free, so that one slow partition cannot take everything.
            let even = free / (ready.len() - place);
            let cap = if alone { free } else { even.min(free * 3 / 4).max(1) };
            free -= self.hand_out_one(*at, cap);
        }
    }

    fn hand_out_one(&mut self, at: usize, cap: usize) -> usize {
        let Some(assigned) = self.partitions.get_mut(at) else { return 0 };
        let (offsets, batch) = assigned.take(cap);
        let count = batch.len();
        if count > 0 {
            assigned.progress.start(offsets);
            let reply = Reply {
                wake: self.worker.wake.clone(),
                assignment: assigned.assignment,
                taken: Vec::with_capacity(count),
                reason: String::new(),
            };
            self.worker.runtime.spawn(reply.fill(self.worker.intake.clone(), batch));
        }
        count
    }

    pub(super) fn in_flight(&self) -> usize {
        self.partitions.iter().map(|assigned| assigned.progress.in_flight()).sum()
    }
}

/// Sends the results of the intake when it is dropped. If the intake panics or the runtime stops it sends none, which
/// counts as a failure.
struct Reply {
    wake: Sender<Wake>,
    assignment: u64,
    taken: Vec<bool>,
    /// Why the first failed record failed.
    reason: String,
}

impl Reply {
    async fn fill(mut self, intake: Arc<dyn Intake>, batch: Vec<Received>) {
        for answer in intake.admit(batch).await {
            let failed = match answer {
                Admission::Stored(_) | Admission::Duplicate | Admission::Filtered | Admission::Split { .. } => None,
                Admission::Failed(fault) => Some(format!("{}: {fault}", fault.code)),
                Admission::Refused { reason, .. } => Some(reason),
            };
            self.taken.push(failed.is_none());
            if let Some(reason) = failed.filter(|_| self.reason.is_empty()) {
                self.reason = reason;
            }
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        let _ = self.wake.send(Wake::Answers {
            assignment: self.assignment,
            taken: std::mem::take(&mut self.taken),
            reason: std::mem::take(&mut self.reason),
        });
    }
}
