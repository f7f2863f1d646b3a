//! What the results of the intake mean for a partition: store its offset, or pause it and seek back.

use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use rdkafka::{Offset, TopicPartitionList, consumer::Consumer};

use super::Session;
use crate::source::group::Place;

/// Time limit of a seek. It waits for the library's own threads, not for the broker.
const SEEK_MAX: Duration = Duration::from_secs(2);

impl Session<'_> {
    pub(super) fn answered(&mut self, assignment: u64, taken: &[bool], reason: &str) {
        let Some(assigned) = self.partitions.iter_mut().find(|found| found.assignment == assignment) else { return };
        self.worker.health.forget_backlog();
        let verdict = assigned.progress.finish(taken, Instant::now());
        let place = assigned.place.clone();
        if verdict.back_to.is_some() {
            assigned.early.clear();
        }
        assigned.unstored =
            verdict.back_to.map(|(offset, _)| format!("cannot store record {offset} of {place:?}: {reason}"));
        self.tell_health();
        if let Some(offset) = verdict.done_before {
            self.store_offset(&place, offset);
        }
        if let Some((offset, pause)) = verdict.back_to {
            tracing::warn!(
                topic = place.0,
                partition = place.1,
                offset,
                ?pause,
                reason,
                "cannot store a record, pausing its partition before the next attempt"
            );
            // Nothing is polled from it meanwhile, whether the library pauses it or not.
            if let Err(error) = self.consumer.pause(&one(&place)) {
                tracing::debug!(topic = place.0, partition = place.1, %error, "partition not paused");
            }
        }
    }

    /// Also marks as done what the library has skipped: the markers of transactions, and aborted records. An offset that
    /// stayed before them would look like a gap once Kafka has deleted them.
    pub(super) fn store_positions(&mut self) {
        let Ok(positions) = self.consumer.position() else { return };
        let mut moved = Vec::new();
        for assigned in self.partitions.iter_mut().filter(|it| it.progress.has_stored_all() && it.early.is_empty()) {
            let position = positions.find_partition(&assigned.place.0, assigned.place.1).map(|it| it.offset());
            if let Some(Offset::Offset(offset)) = position
                && assigned.stored_position.replace(offset) != Some(offset)
            {
                moved.push((assigned.place.clone(), offset));
            }
        }
        for (place, offset) in moved {
            self.store_offset(&place, offset);
        }
    }

    /// Marks everything before `offset` as done. The library commits it soon, and before it gives the partition away.
    fn store_offset(&self, place: &Place, offset: i64) {
        let mut done = TopicPartitionList::new();
        let stored = done
            .add_partition_offset(&place.0, place.1, Offset::Offset(offset))
            .and_then(|()| self.consumer.store_offsets(&done));
        if let Err(error) = stored {
            // Another consumer takes over the partition. It repeats the records, and the inbox recognizes them.
            tracing::debug!(topic = place.0, partition = place.1, offset, %error, "offset not stored");
        }
    }

    /// Goes back to the failed record of each partition whose pause is over. If that fails the partition stays paused,
    /// since its next record would be behind the failed one.
    pub(super) fn resume_due(&mut self) {
        let now = Instant::now();
        for assigned in &mut self.partitions {
            let Some(offset) = assigned.progress.resume(now) else { continue };
            let (topic, partition) = (&assigned.place.0, assigned.place.1);
            let back = self
                .consumer
                .seek(topic, partition, Offset::Offset(offset), SEEK_MAX)
                .and_then(|()| self.consumer.resume(&one(&assigned.place)));
            if let Err(error) = back {
                tracing::warn!(topic, partition, offset, %error, "partition stays paused: it cannot go back yet");
                assigned.progress.pause_again(now);
            }
            assigned.filled.store(true, Ordering::Release);
        }
    }

    /// Discards offsets of a deleted topic that are stored but not committed. The library would commit them to the next
    /// topic of that name. Returns whether there are partitions of it.
    pub(super) fn forget(&self, topic: &str) -> bool {
        let mut nothing = TopicPartitionList::new();
        for assigned in self.partitions.iter().filter(|assigned| assigned.place.0 == topic) {
            let _ = nothing.add_partition_offset(topic, assigned.place.1, Offset::Invalid);
        }
        let held = nothing.count() > 0;
        if held && let Err(error) = self.consumer.store_offsets(&nothing) {
            tracing::debug!(topic, %error, "cannot discard the offsets of a deleted topic");
        }
        held
    }
}

fn one(place: &Place) -> TopicPartitionList {
    let mut one = TopicPartitionList::new();
    one.add_partition(&place.0, place.1);
    one
}
