//! Chooses how a worker names its transactions on PostgreSQL. `clients/sql/README.md` has the rule.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};

const PROBES: i64 = 10;

/// Returns a row if a snapshot before the handler's first statement would have been too early.
pub(crate) const IS_STRICT: &str = "SELECT 1 WHERE current_setting('transaction_isolation') <> 'read committed'";

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Naming {
    /// By a query, after which PostgreSQL refuses `SET TRANSACTION`.
    Locks,
    ApplicationName,
    /// The same, to see which isolation level the handler ends with.
    Probe,
}

/// What a worker has seen of its handler.
#[derive(Debug, Default)]
pub(crate) struct Namings {
    probes: AtomicI64,
    retry_probes: AtomicI64,
    avoids_snapshot: AtomicBool,
}

impl Namings {
    pub(crate) fn next(&self, has_isolation: bool, is_retry: bool) -> Naming {
        let take = |probes: &AtomicI64| probes.fetch_add(1, Relaxed) < PROBES;
        if self.avoids_snapshot.load(Relaxed) {
            Naming::ApplicationName
        } else if !has_isolation && (take(&self.probes) || is_retry && take(&self.retry_probes)) {
            Naming::Probe
        } else {
            Naming::Locks
        }
    }

    pub(crate) fn learn(&self, source: &str, chooses_level: bool) {
        if chooses_level && !self.avoids_snapshot.swap(true, Relaxed) {
            let cost = "so each attempt gets its own application_name; set the option isolation instead";
            tracing::warn!(source, "a handler or its connection chooses the isolation level, {cost}");
        }
        self.probes.store(PROBES, Relaxed);
    }
}
