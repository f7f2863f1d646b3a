//! Bounded reads that show why messages wait.

use uuid::Uuid;

use super::{Scope, history::HistoryRow};

/// The most rows that a [`WaitingQuery`] returns in each state.
pub const ROWS_MAX: usize = 1_000;

/// Which rows are read. They come in the order of their delivery, unless the variant names another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitingQuery<'a> {
    /// Up to [`ROWS_MAX`] rows of a table, in any state and order.
    Ids(Scope, &'a [Uuid]),
    /// The last pending outbox rows, the newest first.
    Newest,
    /// The outbox rows in a [queue](super::outbox::KeyQueue): first the claimed ones, then the pending ones.
    Queue {
        /// Their key.
        key: &'a str,
        /// Their column `destination`, if each destination has its own order.
        destination: Option<&'a str>,
    },
    /// The dead, the claimed and the pending outbox rows of a key.
    Key(&'a str),
    /// The dead, the claimed and the pending inbox rows of an aggregate.
    Aggregate {
        /// Their Source.
        source: &'a str,
        /// Their `aggregate_id`.
        id: &'a str,
    },
}

/// A row with the times that explain its wait. They are in microseconds since 1970, by the database's clock.
#[derive(Debug, Clone)]
pub struct WaitingRow {
    /// The row.
    pub row: HistoryRow,
    /// When it was read.
    pub now_us: i64,
    /// When it was first due, or last replayed.
    pub first_due_us: i64,
    /// When a worker or a consumer claimed it, if it still has the token of that claim.
    pub claimed_at_us: Option<i64>,
    /// `lease_expires_at`.
    pub lease_ends_us: Option<i64>,
}
