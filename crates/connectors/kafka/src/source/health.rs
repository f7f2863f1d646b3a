//! The health of the source and its lag. Logs when the health changes.

use parking_lot::Mutex;
use queuebox_core::{ports::source::SourceHealth, redact::redact};

/// Shared by the source's thread and health checks.
#[derive(Debug)]
pub(super) struct Health {
    state: queuebox_connect::Health,
    /// Records that waited at the last check.
    lag: Mutex<Option<u64>>,
    /// The same, unless something was stored since.
    backlog: Mutex<Option<u64>>,
}

impl Health {
    pub(super) fn new(why: String) -> Self {
        Self { state: queuebox_connect::Health::new(&why), lag: Mutex::default(), backlog: Mutex::default() }
    }

    pub(super) fn lag(&self) -> Option<u64> {
        *self.lag.lock()
    }

    pub(super) fn backlog(&self) -> Option<u64> {
        *self.backlog.lock()
    }

    pub(super) fn set_lag(&self, lag: Option<u64>) {
        *self.lag.lock() = lag;
        *self.backlog.lock() = lag;
    }

    pub(super) fn forget_backlog(&self) {
        *self.backlog.lock() = None;
    }

    pub(super) fn get(&self) -> SourceHealth {
        self.state.get()
    }

    /// Records that the source receives again. Logs the change.
    pub(super) fn up(&self, group: &str) {
        if self.state.up() {
            tracing::info!(group, "Kafka source is receiving");
        }
    }

    /// Records that the source does not receive. Logs the change.
    pub(super) fn down(&self, why: String) {
        if self.state.down(&why) {
            tracing::warn!(why = redact(&why), "Kafka source is not receiving");
        }
    }

    /// Records that the source was stopped.
    pub(super) fn stopped(&self, group: &str) {
        self.state.down(&format!("consumer group {group:?} is stopped"));
    }
}
