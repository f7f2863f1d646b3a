//! Counts, logs and remembers requests that the data port rejects. Many senders never repeat a webhook.
//!
//! Anyone may send requests, so memory, series and log lines are bounded by sources and statuses, and nothing of a
//! request is kept.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use prometheus::IntCounterVec;
use tokio::time::Instant;

use crate::source_events::{Moment, Recent, Rejections};

/// Statuses with which a source can reject a request. Their series start at 0, so that an alert sees the first one.
const STATUSES: [u16; 10] = [400, 401, 405, 408, 413, 415, 422, 429, 500, 503];
/// At most one line for each source and status in this time.
const LOG_EVERY: Duration = Duration::from_secs(60);
/// Time after the last rejection until it is forgotten.
pub const REMEMBERED: Duration = Duration::from_secs(600);

/// Recent rejections, and when they were last logged.
struct Entry {
    reasons: Recent<String>,
    logged_at: Instant,
}

impl Entry {
    fn is_recent(&self) -> bool {
        self.reasons.last_at.elapsed() < REMEMBERED
    }
}

type SourceAndStatus = (Option<String>, u16);

/// The rejections of a worker. Clones share them.
#[derive(Clone)]
pub struct RejectedWebhooks {
    counter: IntCounterVec,
    recent: Arc<Mutex<BTreeMap<SourceAndStatus, Entry>>>,
    /// The paths of all Sources. Only the log has them, because a path may serve as a secret.
    paths: Arc<str>,
}

impl RejectedWebhooks {
    pub(crate) fn new(counter: IntCounterVec) -> Self {
        Self { counter, recent: Arc::default(), paths: Arc::default() }
    }

    /// Names these paths in the log when a request has none of them.
    #[must_use]
    pub fn with_paths(self, paths: &[String]) -> Self {
        Self { paths: paths.join(", ").into(), ..self }
    }

    /// Starts the series of an HTTP source.
    pub fn add_source(&self, source: &str) {
        for status in STATUSES {
            self.counter.with_label_values(&[source, &status.to_string()]);
        }
    }

    /// A request was rejected. `reason` contains nothing of the request.
    pub fn record(&self, source: Option<&str>, status: u16, reason: &str) {
        self.counter.with_label_values(&[source.unwrap_or_default(), &status.to_string()]).inc();
        if let Some(count) = self.remember(source, status, reason) {
            let paths = (status == 404).then_some(&*self.paths);
            tracing::warn!(source, status, count, paths, "webhook rejected: {reason}");
        }
    }

    /// Returns the number of recent rejections if it is time to log them.
    fn remember(&self, source: Option<&str>, status: u16, reason: &str) -> Option<u64> {
        let (now, source) = (Instant::now(), source.map(str::to_owned));
        let mut recent = self.recent.lock();
        let last = recent.get(&(source.clone(), status)).filter(|last| last.is_recent());
        let count = last.map_or(1, |last| last.reasons.count + 1);
        let logged_at = last.map(|last| last.logged_at).filter(|at| now - *at < LOG_EVERY);
        let reasons = Recent { count, last: reason.to_owned(), last_at: Moment::now() };
        recent.insert((source, status), Entry { reasons, logged_at: logged_at.unwrap_or(now) });
        logged_at.is_none().then_some(count)
    }

    /// Those whose last one is recent.
    pub fn recent(&self) -> Vec<Rejections> {
        let recent = self.recent.lock();
        let rejections = |((source, status), entry): (&SourceAndStatus, &Entry)| Rejections {
            source: source.clone(),
            status: *status,
            reasons: entry.reasons.clone(),
        };
        recent.iter().filter(|(_, entry)| entry.is_recent()).map(rejections).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rejections_are_logged_once_a_minute_and_forgotten_after_ten() {
        let counter = IntCounterVec::new(prometheus::Opts::new("rejected", "Rejected"), &["source", "status"]).unwrap();
        let rejected = RejectedWebhooks::new(counter);
        let mut logged = Vec::new();
        for _ in 0..150 {
            logged.extend(rejected.remember(Some("github"), 401, "wrong"));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(logged, [1, 61, 121]);
        assert_eq!(rejected.remember(Some("github"), 413, "large"), Some(1), "another status has its own line");
        assert_eq!(
            rejected.recent().iter().map(|it| (it.status, it.reasons.count)).collect::<Vec<_>>(),
            [(401, 150), (413, 1)]
        );
        tokio::time::advance(REMEMBERED).await;
        assert_eq!(rejected.recent(), []);
        assert_eq!(rejected.remember(Some("github"), 401, "wrong"), Some(1));
    }
}
