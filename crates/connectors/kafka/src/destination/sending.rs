//! Chooses the producer for each run of a request.
//!
//! The ordinary producer gets only the first record of a run, and the engine comes back with the rest. If that would take
//! several round trips, the [producer for runs](super::runs) gets all of them. A key [in doubt](super::doubts) stays with
//! the producer that can fence it.

use std::{sync::Arc, time::Duration};

use queuebox_core::ports::Delivery;
use tokio::time::Instant;

use super::{
    KafkaDestination,
    producer::Producers,
    record::Record,
    run_producer::{Run, RunProducer},
    runs::RUN_MIN,
};
use crate::fault::Undelivered;

/// A run whose first message could be rendered.
struct Front<'a> {
    /// The place of the run in its request.
    index: usize,
    record: Record<'a>,
    next: &'a [Delivery],
}

impl KafkaDestination {
    /// Returns how many records of each run are stored, or `None` if the messages may no longer leave. The first message
    /// must be one that can be rendered.
    ///
    /// # Errors
    /// The failure of the first record, if none is stored. A record that has failed because of another one is first sent
    /// again alone.
    pub(super) async fn send(
        &self,
        producers: &Arc<Producers>,
        runs: &[&[Delivery]],
        began: Instant,
        budget: Duration,
    ) -> Result<Option<Vec<usize>>, Undelivered> {
        let mut fronts = Vec::with_capacity(runs.len());
        for (index, run) in runs.iter().enumerate() {
            fronts.extend(self.record(&run[0]).map(|record| Front { index, record, next: &run[1..] }));
        }
        let mut stored = vec![0; runs.len()];
        let mut deadline = began + budget;
        loop {
            let records = Vec::from_iter(fronts.iter().map(|front| &front.record));
            if let Some(producer) = producers.runs.in_doubt_about(&records) {
                tokio::time::timeout_at(deadline, producer.drained()).await.map_err(|_| Undelivered::TIMED_OUT)?;
            }
            if !runs[0][0].may_leave().await {
                return Ok(None);
            }
            let has_long_run = fronts.iter().any(|front| 1 + front.next.len() >= RUN_MIN);
            let open = has_long_run.then(|| producers.runs.producer(&records[0].topic)).flatten();
            let run_producer = producers.runs.in_doubt_about(&records).or(open);
            let is_for_runs = |Front { record, .. }: &&Front<'_>| {
                let may_begin_run = has_long_run && record.key.is_some() && !producers.doubts.has(record);
                run_producer.as_ref().is_some_and(|it| it.doubts.has(record) || (may_begin_run && it.takes(record)))
            };
            let (whole, single): (Vec<_>, Vec<_>) = fronts.iter().partition(is_for_runs);
            let records = Vec::from_iter(single.iter().map(|front| &front.record));
            let (of_whole, of_single) = tokio::join!(
                self.send_whole_runs(run_producer.as_ref(), &whole, deadline),
                producers.send(&records, deadline)
            );
            let outcomes = of_whole.into_iter().chain(of_single.into_iter().map(|outcome| outcome.map(|_| 1)));
            let mut first_failure = None;
            for (front, outcome) in whole.iter().chain(&single).zip(outcomes) {
                stored[front.index] = outcome.unwrap_or(0);
                first_failure = first_failure.or(outcome.err().filter(|_| front.index == 0));
            }
            let Some(failed) = first_failure.filter(|_| stored.iter().all(|count| *count == 0)) else {
                let mut topics =
                    Vec::from_iter(fronts.iter().filter(|it| stored[it.index] > 0).map(|it| &it.record.topic));
                topics.dedup();
                topics.into_iter().for_each(|topic| self.partitions.keep_known(producers, topic));
                return Ok(Some(stored));
            };
            if !failed.may_blame_other_records() || whole.first().is_none_or(|front| front.index > 0) {
                return Err(failed);
            }
            // A record that has waited this long is not just the victim of another one.
            if began.elapsed() > budget / 2 {
                return Err(Undelivered::TIMED_OUT);
            }
            // The library keeps a record for a whole time-out, so giving up earlier would let it arrive late.
            deadline = Instant::now() + budget;
            fronts.truncate(1);
            fronts[0].next = &[];
            stored.truncate(1);
        }
    }

    /// Kafka keeps no order between partitions, so a run ends where the topic or the record key changes.
    async fn send_whole_runs(
        &self,
        producer: Option<&Arc<RunProducer>>,
        fronts: &[&Front<'_>],
        deadline: Instant,
    ) -> Vec<Result<usize, Undelivered>> {
        let Some(producer) = producer.filter(|_| !fronts.is_empty()) else { return Vec::new() };
        let mut runs = Vec::with_capacity(fronts.len());
        for Front { record: first, next, .. } in fronts {
            let follows = |it: &Record<'_>| it.topic == first.topic && it.key == first.key && producer.takes(it);
            let others = next.iter().map_while(|delivery| self.record(delivery).ok().filter(follows)).collect();
            runs.push(Run { first, others });
        }
        producer.send(&runs, deadline).await
    }
}
