//! Counts what this worker has delivered and received, for the other workers to show.

use std::sync::Arc;

use tokio::time::Instant;

use crate::{
    config::RelayConfig, inbox::rejected_webhooks::RejectedWebhooks, lease::COUNT_EVERY, metrics::Metrics,
    source_events::SourceEvents, worker::peers::Figures,
};

pub(in crate::worker) struct FigureCounter {
    metrics: Arc<Metrics>,
    rejected: RejectedWebhooks,
    /// When they are renewed next.
    count_at: Instant,
}

impl FigureCounter {
    pub fn new(metrics: Arc<Metrics>, rejected: RejectedWebhooks) -> Self {
        Self { metrics, rejected, count_at: Instant::now() }
    }

    /// Returns the figures for the record. Between two counts, and while the worker `is_alone`, the `old` ones stay.
    pub fn count(&mut self, old: &Figures, config: &RelayConfig, is_alone: bool, now: Instant) -> Figures {
        if now < self.count_at || is_alone {
            return old.clone();
        }
        self.count_at = now + COUNT_EVERY;
        let sources = self.metrics.sources.snapshot().into_iter().map(|(name, it)| (name, it.events));
        Figures {
            attempts: config.destinations.keys().map(|name| (name.clone(), self.metrics.attempts(name))).collect(),
            sources: sources.filter(|(_, events)| *events != SourceEvents::default()).collect(),
            rejections: self.rejected.recent(),
        }
    }
}
