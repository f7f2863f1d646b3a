//! Counts of the messages that wait, are in progress or are dead letters, for `queuebox wait`.

use uuid::Uuid;

use crate::message::State;

/// Which rows are counted. The caller applies patterns and routes to the groups.
#[derive(Debug, Clone, Default)]
pub struct UndeliveredFilter {
    /// Outbox: `key`. Inbox: `aggregate_id`.
    pub key: Option<String>,
    /// `created_at` is later, microseconds since 1970.
    pub created_after_us: Option<i64>,
    /// Rows up to this [place](Undelivered::last).
    pub up_to: Option<i64>,
    /// Outbox: counts the messages that were dropped or had no subscriber instead. That reads all `sent` rows.
    pub only_dropped: bool,
}

/// Rows that are alike.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undelivered {
    /// `pending`, `processing` or `dead`. Dropped messages are `sent`.
    pub state: State,
    /// Their topic. Inbox rows of earlier releases have none.
    pub topic: Option<String>,
    /// Outbox: `destination`, if they are routed. Inbox: `consumption`.
    pub target: Option<String>,
    /// They were never tried, and are due later by the database's clock.
    pub is_scheduled: bool,
    /// How many they are.
    pub rows: u64,
    /// The place of the last one. Outbox: its `sequence`. Inbox: its `created_at`, in microseconds since 1970.
    pub last: i64,
    /// One of them.
    pub example: Uuid,
}
