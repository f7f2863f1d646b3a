//! Watches the first deliveries of a new worker. Only they show a wrong path, or a token that the receiver refuses.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use queuebox_api::status::{Connector, Failure, RecentAttempts};
use queuebox_core::redact::redact;
use queuebox_engine::{metrics::Metrics, worker::WorkerView};
use tokio::time::Instant;

/// How long it waits for messages. A Destination that gets none has passed.
const LENGTH: Duration = Duration::from_secs(8);
/// The same while a Destination has only failed, in this trial or the one before, or the worker has no lanes.
const LENGTH_MAX: Duration = Duration::from_secs(30);
/// A Destination has failed after this number of attempts without a success …
const FAILURES_MIN: u64 = 3;
/// … and this much more time, because errors often come faster than successes.
const GRACE: Duration = Duration::from_secs(3);
/// Time with lanes that the first messages need.
const WITH_LANES_MIN: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub(super) struct Trial {
    /// The Destinations without a success so far, with their counts before the trial.
    open: BTreeMap<String, RecentAttempts>,
    /// Failures of the trial before, which only a success ends.
    earlier: Vec<Failure>,
    metrics: Arc<Metrics>,
}

impl Trial {
    pub fn new(destinations: BTreeSet<String>, earlier: Vec<Failure>, metrics: Arc<Metrics>) -> Self {
        let open = destinations.into_iter().map(|name| (name.clone(), attempts(&metrics, &name))).collect();
        Self { open, earlier, metrics }
    }

    /// Empty if the worker has passed.
    pub async fn failures(mut self, worker: WorkerView) -> Vec<Failure> {
        let (begun, mut failing_since) = (Instant::now(), None);
        let mut without_lanes_at = begun;
        loop {
            if worker.state().lease.lanes.0 == 0 {
                without_lanes_at = Instant::now();
            }
            self.open.retain(|name, before| attempts(&self.metrics, name).delivered == before.delivered);
            self.earlier
                .retain(|it| matches!(&it.connector, Connector::Destination(name) if self.open.contains_key(name)));
            let failing = self.with_failures(FAILURES_MIN);
            failing_since = (!failing.is_empty()).then(|| failing_since.unwrap_or_else(Instant::now));
            if failing_since.is_some_and(|since| since.elapsed() >= GRACE) {
                return failing.into_iter().map(|name| failure(name, &worker)).collect();
            }
            let is_doubtful = without_lanes_at.elapsed() < WITH_LANES_MIN
                || !self.earlier.is_empty()
                || !self.with_failures(1).is_empty();
            let is_over = begun.elapsed() >= if is_doubtful { LENGTH_MAX } else { LENGTH };
            if self.open.is_empty() || (is_over && failing.is_empty()) {
                return self.earlier;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn with_failures(&self, count: u64) -> Vec<String> {
        let open =
            self.open.iter().filter(|(name, before)| attempts(&self.metrics, name).failed >= before.failed + count);
        open.map(|(name, _)| name.clone()).collect()
    }
}

fn attempts(metrics: &Metrics, destination: &str) -> RecentAttempts {
    let count = |outcome| metrics.destination_messages.with_label_values(&[destination, outcome]).get();
    RecentAttempts { delivered: count("success"), failed: count("failure") }
}

/// It is shown without a login, so it does not quote the receiver.
fn failure(name: String, worker: &WorkerView) -> Failure {
    let state = worker.state();
    let found = state.dispatcher.destinations.iter().find(|it| it.name == name);
    let reason = format!("every attempt failed: {}", found.map_or("", |it| &it.flow.public_failure));
    Failure { connector: Connector::Destination(name), reason: redact(reason.trim_end_matches([':', ' '])) }
}
