//! Counts the *startable* messages of this worker's lanes: those that more workers would deliver sooner.
//!
//! > Their number and their age come from the table. The scheduler only says which rows have another reason to wait.
//!
//! No statement could count them, because only the worker knows the routes and the state of each receiver.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use queuebox_core::{Lane, LaneSet, message::Position};

use super::OVERDUE_US;
use crate::outbox::SurveyedRow;

/// The first free row is the median of this many observations. A single one could fall between two reads.
const OBSERVATIONS: usize = 5;
/// A lane occupies one worker however long it is, so it counts for no more than the default `targetPending`.
const ROWS_PER_LANE_MAX: u64 = 5_000;
/// A count that ran out of time with fewer rows has only met a slow database.
const BACKLOG_MIN: u64 = 1_000;

/// The startable messages of one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Startable {
    /// Their number at the last count.
    pub rows: u64,
    /// The number of lanes that have one.
    pub lanes: u32,
    /// For how long the oldest of them had been due at the last count.
    pub oldest_age: Duration,
    /// The count ran out of time in the middle of a backlog.
    pub more: bool,
}

/// The result of a count. It is kept by lane, so that a lane that has moved does not count for two workers.
#[derive(Clone, Default)]
pub struct Count {
    /// Earlier rows don't count. Without it, none does.
    first_row: Option<Position>,
    lanes: BTreeMap<Lane, LaneCount>,
    /// The rows that were read for it, and how long that took.
    pub rows: u64,
    pub took: Duration,
    is_cut_short: bool,
}

#[derive(Clone, Default)]
struct LaneCount {
    rows: u64,
    oldest_age: Duration,
}

impl Count {
    pub fn from_row(first_row: Option<Position>) -> Self {
        Self { first_row, ..Self::default() }
    }

    pub fn of_lanes(&self, own: LaneSet) -> Startable {
        let mut sum = Startable::default();
        for (_, lane) in self.lanes.iter().filter(|(lane, _)| own.contains(**lane)) {
            sum.rows += lane.rows;
            sum.lanes += 1;
            sum.oldest_age = sum.oldest_age.max(lane.oldest_age);
        }
        Startable { more: self.is_cut_short && sum.rows >= BACKLOG_MIN, ..sum }
    }

    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Adds a page that `took` this long to read.
    pub fn add(&mut self, rows: &[SurveyedRow], took: Duration) {
        let rows = &rows[rows.partition_point(|it| self.first_row.is_none_or(|first| it.row.position < first))..];
        self.rows += rows.len() as u64;
        self.took += if rows.is_empty() { Duration::ZERO } else { took };
        for SurveyedRow { row, .. } in rows.iter().filter(|it| it.is_startable && it.row.due_in_us <= -OVERDUE_US) {
            let lane = self.lanes.entry(row.lane).or_default();
            lane.rows = ROWS_PER_LANE_MAX.min(lane.rows + 1);
            lane.oldest_age = lane.oldest_age.max(Duration::from_micros(row.due_in_us.unsigned_abs()));
        }
    }

    pub fn cut_short_if(&self, is_cut_short: bool) -> Self {
        Self { is_cut_short, ..self.clone() }
    }

    pub fn full_lanes(&self) -> LaneSet {
        self.lanes.iter().filter(|(_, count)| count.rows == ROWS_PER_LANE_MAX).map(|(lane, _)| *lane).collect()
    }
}

/// What the dispatcher has lately reported as the first row that nothing holds back. All earlier rows have a reason to wait.
#[derive(Default)]
pub struct FirstFreeRow(VecDeque<Option<Position>>);

impl FirstFreeRow {
    pub fn observe(&mut self, row: Option<Position>) {
        self.0.push_front(row);
        self.0.truncate(OBSERVATIONS);
    }

    /// `None` if most observations show no free row.
    pub fn median(&self) -> Option<Position> {
        let mut seen = Vec::from_iter(self.0.iter().flatten().copied());
        seen.sort_unstable();
        seen.get(OBSERVATIONS / 2).copied()
    }
}
