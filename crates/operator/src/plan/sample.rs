//! Reports of workers from their management port (`GET /status`).

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
pub use queuebox_api::status::WorkerStatus;
use queuebox_api::status::{Backlog, OutboxBacklog};

/// Maximum age of a report that counts as current.
pub const FRESH: Duration = Duration::from_secs(30);

/// Time without a response after which a database counts as down.
pub const DATABASE_DOWN_AFTER: Duration = Duration::from_secs(20);

/// One report of one pod.
#[derive(Debug, Clone, PartialEq)]
pub struct Sample {
    /// The pod.
    pub pod: String,
    /// When it was requested.
    pub at: Timestamp,
    /// The report.
    pub status: WorkerStatus,
}

impl Sample {
    /// Whether the report is current.
    pub fn is_fresh(&self, now: Timestamp) -> bool {
        age(self.at, now) <= FRESH
    }
}

/// Time from `then` to `now`. Zero if the clock was set back.
pub fn age(then: Timestamp, now: Timestamp) -> Duration {
    Duration::try_from(now.duration_since(then)).unwrap_or_default()
}

/// The work of all workers of a Relay.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Work {
    /// Rows that wait only for a worker.
    pub rows: i64,
    /// Seconds since the oldest of them could start.
    pub oldest_age_seconds: f64,
    /// Lanes with such a row.
    pub lanes: u32,
    /// Lanes in which a backlog is being delivered, even if more workers would not speed it up.
    pub late_lanes: u32,
}

/// Adds up the reports of workers. `None` if no worker has counted recently.
///
/// The table as a whole is counted more often than its startable rows, so its count bounds the sum. It also stands in
/// for the sum while a worker cannot finish its own count.
pub fn work(samples: &[Sample], now: Timestamp) -> Option<Work> {
    let (_, counted) = freshest(samples, now)?;
    let mut work = Work { rows: 0, oldest_age_seconds: 0.0, lanes: 0, late_lanes: 0 };
    let mut more = false;
    for sample in samples.iter().filter(|sample| sample.is_fresh(now)) {
        let startable = sample.status.backlog.as_ref().and_then(|backlog| backlog.outbox.startable).unwrap_or_default();
        work.rows += startable.rows;
        work.lanes += startable.lanes;
        work.oldest_age_seconds = work.oldest_age_seconds.max(startable.oldest_age_seconds);
        more |= startable.more && startable.rows > 0;
        work.late_lanes += sample.status.backlog.as_ref().and_then(|backlog| backlog.outbox.late_lanes).unwrap_or(0);
    }
    if more {
        let held = counted.held.unwrap_or_default() + counted.for_failing_endpoints.unwrap_or_default();
        work.rows = work.rows.max(counted.pending - held);
    }
    work.rows = work.rows.min(counted.pending);
    work.oldest_age_seconds = work.oldest_age_seconds.min(counted.oldest_due_age_seconds);
    Some(work)
}

/// The most recent count among the workers, with its time. A worker without its database keeps showing an old count,
/// which is ignored.
pub fn freshest(samples: &[Sample], now: Timestamp) -> Option<(Timestamp, &OutboxBacklog)> {
    freshest_of_both_tables(samples, now).map(|(at, backlog)| (at, &backlog.outbox))
}

/// The same with the inbox.
pub fn freshest_of_both_tables(samples: &[Sample], now: Timestamp) -> Option<(Timestamp, &Backlog)> {
    let is_down = |sample: &Sample| sample.status.database.failing_for().is_some_and(|it| it >= DATABASE_DOWN_AFTER);
    let reported = samples.iter().filter(|sample| sample.is_fresh(now) && !is_down(sample));
    let counted = reported.filter_map(|sample| {
        let backlog = sample.status.backlog.as_ref()?;
        let ago = Duration::try_from_secs_f64(backlog.counted_seconds_ago).unwrap_or_default();
        Some((sample.at.checked_sub(ago).unwrap_or(sample.at), backlog))
    });
    counted.max_by_key(|(at, _)| *at)
}
