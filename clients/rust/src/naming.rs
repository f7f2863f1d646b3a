//! Chooses how a worker names its transactions on PostgreSQL. `clients/sql/README.md` has the rule.

use std::{
    error::Error,
    iter::successors,
    sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed},
};

const PROBES: i64 = 10;

/// Returns a row if a snapshot before the handler's first statement would have been too early.
pub(crate) const IS_STRICT: &str = "SELECT 1 WHERE current_setting('transaction_isolation') <> 'read committed'";

/// PostgreSQL's response to each statement after a failed one.
pub(crate) const ALREADY_FAILED: &str = "25P02";

/// Says whether this error or one of its causes names a failed statement.
pub(crate) fn shows_failed_statement(error: &(dyn Error + 'static)) -> bool {
    sqlstates(error).any(|code| code != ALREADY_FAILED)
}

/// The codes of the server in this error and its causes.
pub(crate) fn sqlstates(error: &(dyn Error + 'static)) -> impl Iterator<Item = String> {
    successors(Some(error), |&error| error.source()).take(10).filter_map(sqlstate)
}

#[cfg(feature = "sqlx-postgres")]
fn sqlstate(error: &(dyn Error + 'static)) -> Option<String> {
    Some(error.downcast_ref::<Box<dyn sqlx::error::DatabaseError>>()?.code()?.into_owned())
}

#[cfg(not(feature = "sqlx-postgres"))]
fn sqlstate(_: &(dyn Error + 'static)) -> Option<String> {
    None
}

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
    avoids_snapshot: AtomicBool,
}

impl Namings {
    pub(crate) fn next(&self, has_isolation: bool) -> Naming {
        if self.avoids_snapshot.load(Relaxed) {
            Naming::ApplicationName
        } else if !has_isolation && self.probes.fetch_add(1, Relaxed) < PROBES {
            Naming::Probe
        } else {
            Naming::Locks
        }
    }

    pub(crate) fn learn(&self, source: &str, chooses_level: bool) {
        if chooses_level && !self.avoids_snapshot.swap(true, Relaxed) {
            let cost = "so each attempt gets its own application_name; set the option isolation instead";
            tracing::warn!(source, "a handler or its connection may choose the isolation level, {cost}");
        }
        self.probes.store(PROBES, Relaxed);
    }
}
