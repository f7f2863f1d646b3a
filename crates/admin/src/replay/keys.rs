//! Counts the keys of the rows that a request meets.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

use queuebox_core::ports::history::HistoryRow;
use serde::Serialize;

/// Maximum number of keys that a result names.
const SAMPLE: usize = 10;

/// Counts different keys with eight bytes for each, however long they are.
#[derive(Default)]
pub(super) struct Keys {
    hasher: RandomState,
    seen: HashSet<u64>,
    sample: Vec<String>,
}

impl Keys {
    /// Counts the key of a row, if it has one.
    pub(super) fn add(&mut self, row: &HistoryRow) {
        let Some(key) = row.key.as_deref().filter(|key| !key.is_empty()) else { return };
        let is_new = self.seen.insert(self.hasher.hash_one(key));
        if is_new && self.sample.len() < SAMPLE {
            self.sample.push(key.to_owned());
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.seen.len() as u64
    }
}

/// The keys that stay held after a replay, because it has skipped their expired messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StillHeld {
    /// Number of different keys.
    pub count: u64,
    /// The first of them.
    pub sample: Vec<String>,
}

impl StillHeld {
    /// Returns `None` if there are no keys.
    pub(super) fn of(keys: Keys) -> Option<Self> {
        let count = keys.count();
        (count > 0).then_some(Self { count, sample: keys.sample })
    }

    /// Names the keys in a sentence for users.
    pub fn describe(&self) -> String {
        let mut names: Vec<String> = self.sample.iter().map(|key| format!("{key:?}")).collect();
        let others = self.count - names.len() as u64;
        if others > 0 {
            names.push(format!("and {others} more"));
        }
        let keys_stay = if self.count == 1 { "key stays" } else { "keys stay" };
        format!("{} {keys_stay} held by expired messages: {}.", self.count, names.join(", "))
    }
}
