//! What a group remembers to find good probes: a sample of its untried rows, and which retries were probed.

use std::collections::BTreeMap;

use queuebox_core::{
    Lane, Uuid,
    message::{OutboxRow, Position},
};

use crate::outbox::scheduler::{Map, message::QueueId};

/// 2^64 divided by the golden ratio. The numbers whose products with it are smallest are evenly spread over any range.
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

#[derive(Clone)]
pub struct SampledRow {
    pub position: Position,
    pub queue: QueueId,
    pub lane: Lane,
}

/// Untried rows that were left in the table. Scans only go forwards, so they could not find these quickly.
#[derive(Default)]
pub struct Sample {
    newest: BTreeMap<Position, SampledRow>,
    /// The first of these are evenly spread over the backlog. So are those of all workers together.
    spread: BTreeMap<u64, SampledRow>,
}

impl Sample {
    /// Keeps at most `most` rows of each kind.
    pub fn add(&mut self, row: SampledRow, most: usize) {
        let rank = row.position.sequence.cast_unsigned().wrapping_mul(GOLDEN);
        if self.spread.len() < most || self.spread.last_key_value().is_some_and(|(last, _)| rank < *last) {
            self.spread.insert(rank, row.clone());
        }
        self.newest.insert(row.position, row);
        while self.newest.len() > most {
            self.newest.pop_first();
        }
        while self.spread.len() > most {
            self.spread.pop_last();
        }
    }

    /// Forgets the rows that scans have passed since.
    pub fn forget_until(&mut self, first_skipped: Option<Position>) {
        match first_skipped {
            Some(first) => self.spread.retain(|_, row| row.position > first),
            None => *self = Self::default(),
        }
    }

    pub fn last_position(&self) -> Option<Position> {
        self.newest.keys().next_back().copied()
    }

    pub fn newest_until(&self, end: Option<Position>) -> Option<&SampledRow> {
        self.newest.range(..=end?).next_back().map(|(_, row)| row)
    }

    pub fn first_of_spread(&self) -> Option<&SampledRow> {
        self.spread.values().next()
    }

    pub fn remove(&mut self, queue: &QueueId) {
        self.newest.retain(|_, row| row.queue != *queue);
        self.spread.retain(|_, row| row.queue != *queue);
    }
}

/// A probe leaves the attempts of a retry as they are, and its row is soon due again. So without this, the same few
/// messages would get all probes, although they may be bad ones.
#[derive(Default)]
pub struct ProbedRetries {
    counts: Map<Uuid, i32>,
    last: Option<Position>,
    /// The scan for the next probe passes the rows up to here. If it finds no other, the next scan passes none.
    passed: Option<Position>,
}

impl ProbedRetries {
    pub fn add(&mut self, row: Position) {
        *self.counts.entry(row.id).or_default() += 1;
        self.last = Some(row);
    }

    pub fn tries_of(&self, row: &OutboxRow) -> i32 {
        row.attempt.saturating_add(self.counts.get(&row.id).copied().unwrap_or(0))
    }

    pub fn begin_scan(&mut self) {
        self.passed = self.last.take();
    }

    pub fn has_passed(&self, row: Position) -> bool {
        Some(row) <= self.passed
    }
}
