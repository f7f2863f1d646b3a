//! Rows that the forward skips for a while.

use std::collections::HashMap;

use queuebox_core::{Uuid, message::PushRow};
use tokio::time::Instant;

/// Rows that are left alone at most; behind this many of them a pass may find nothing else.
pub const PARKED_MAX: usize = 20_000;

/// Rows that cannot be forwarded as things are, and those that wait behind one of them, until when: a row that is held holds the later
/// ones of its aggregate, and nothing else (contract 4).
#[derive(Debug, Default)]
pub struct Parked {
    pub rows: HashMap<Uuid, Instant>,
    aggregates: HashMap<String, Instant>,
}

impl Parked {
    /// Until when an earlier row of its aggregate is held. Rows are read in order, so the earlier one is always met first.
    pub fn holds(&self, row: &PushRow) -> Option<Instant> {
        self.aggregates.get(row.aggregate_id.as_deref()?).copied()
    }

    /// False when too many rows are left alone already.
    pub fn add(&mut self, row: &PushRow, until: Instant) -> bool {
        if let Some(aggregate) = row.aggregate_id.clone().filter(|aggregate| !aggregate.is_empty()) {
            self.aggregates.insert(aggregate, until);
        }
        let has_room = self.rows.len() < PARKED_MAX;
        if has_room {
            self.rows.insert(row.id, until);
        }
        has_room
    }

    /// Lets go of what is to be looked at again.
    pub fn expire(&mut self, now: Instant) {
        self.rows.retain(|_, until| *until > now);
        self.aggregates.retain(|_, until| *until > now);
    }
}
