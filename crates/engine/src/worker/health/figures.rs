//! Counts what this worker has delivered and received, for the other workers to show.

use std::sync::Arc;

use tokio::time::Instant;

use super::record::Health;
use crate::{
    config::RelayConfig, inbox::rejected_webhooks::RejectedWebhooks, lease::COUNT_EVERY, metrics::Metrics,
    source_events::SourceEvents,
};

pub(in crate::worker) struct Figures {
    metrics: Arc<Metrics>,
    rejected: RejectedWebhooks,
    /// When they are renewed next.
    count_at: Instant,
}

impl Figures {
    pub fn new(metrics: Arc<Metrics>, rejected: RejectedWebhooks) -> Self {
        Self { metrics, rejected, count_at: Instant::now() }
    }

    /// Writes them into the `new` record. Between two counts, and while the worker `is_alone`, the `old` ones stay.
    pub fn write(&mut self, new: &mut Health, old: &Health, config: &RelayConfig, is_alone: bool, now: Instant) {
        if now < self.count_at || is_alone {
            new.attempts.clone_from(&old.attempts);
            new.sources.clone_from(&old.sources);
            new.rejections.clone_from(&old.rejections);
            return;
        }
        self.count_at = now + COUNT_EVERY;
        new.attempts = config.destinations.keys().map(|name| (name.clone(), self.metrics.attempts(name))).collect();
        new.sources = self.metrics.sources.snapshot().into_iter().map(|(name, it)| (name, it.events)).collect();
        new.sources.retain(|_, events| *events != SourceEvents::default());
        new.rejections = self.rejected.recent();
    }
}
