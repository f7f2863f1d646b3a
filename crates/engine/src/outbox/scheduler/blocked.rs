//! A cache of keys whose first row waits: for a retry, for its destination, or as a dead letter that holds the key.
//!
//! Scans skip the rows behind such a row. Without the cache each of them would cost a read of the queue. The
//! first row is never skipped, and its batch goes on with the others.
//!
//! When the cache is full, further keys are read as if there were none. Each sweep begins with an empty cache,
//! because a user may have deleted or edited a first row.

use queuebox_core::ports::outbox::FoundRow;

use super::{Map, QueueId};

#[derive(Default)]
pub struct BlockedKeys {
    first_sequence: Map<QueueId, i64>,
}

impl BlockedKeys {
    pub fn insert(&mut self, queue: QueueId, first: &FoundRow, capacity: usize) {
        if matches!(queue, QueueId::Key(_)) && self.first_sequence.len() < capacity {
            self.first_sequence.insert(queue, first.position.sequence);
        }
    }

    pub fn remove(&mut self, queue: &QueueId) {
        self.first_sequence.remove(queue);
    }

    pub fn blocks(&self, queue: &QueueId, row: &FoundRow) -> bool {
        self.first_sequence.get(queue).is_some_and(|first| *first < row.position.sequence)
    }
}
