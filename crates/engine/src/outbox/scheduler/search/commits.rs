//! Where rows can still appear below the cursor, because transactions do not commit in the order of their numbers.
//!
//! If the store names its open [`Writers`], the worker asks for them once a second while rows arrive:
//!
//! > A transaction that one list lacks inserts only above the highest number that was known at that list.
//!
//! When a transaction has left the list, the rows above that number are scanned once more, however long it took.
//! Without such lists, the rows of each period are scanned again at its end and at the end of the next one.

use std::time::Duration;

use queuebox_core::ports::outbox::Writers;
use tokio::time::Instant;

use crate::outbox::{scheduler::Map, trail::Trail};

/// Rows of shorter transactions are looked for all the time.
pub const LATE: Duration = Duration::from_secs(10);
const LIST_EVERY: Duration = Duration::from_secs(1);
/// A store without lists is asked again after this time. Under an old snapshot, lists go on for as long after the last row.
const LIST_AGAIN: Duration = Duration::from_secs(60);
/// A snapshot that has been the oldest for this long counts as old.
const OLD: Duration = Duration::from_secs(2);
/// The periods for a store without lists, in seconds. The sweep finds the rows of longer transactions.
const PERIODS: [u64; 4] = [10, 40, 160, 640];

/// The highest number that was known at some time.
#[derive(Clone, Copy)]
pub struct Mark {
    pub sequence: i64,
    pub at: Instant,
}

struct Period {
    length: Duration,
    began: Mark,
    /// The cursor when the period before this one began.
    before: i64,
}

pub struct Commits {
    /// The cursor, and when it last moved.
    cursor: Mark,
    trail: Trail<i64>,
    /// Rows above this number may have been missed, and are to be scanned once.
    missed: Option<i64>,
    has_lists: bool,
    list_at: Option<Instant>,
    /// The cursor when the list was asked for that is on its way.
    asked: Option<Mark>,
    /// At the list before the last one, and at the last one.
    listed: [Mark; 2],
    /// Each open transaction, with the mark of the last list that lacked it.
    open: Map<String, Mark>,
    oldest_snapshot: Option<(String, Instant)>,
    dead_rows: u64,
    periods: Option<[Period; PERIODS.len()]>,
}

impl Commits {
    pub fn new(now: Instant) -> Self {
        let start = Mark { sequence: i64::MIN, at: now };
        Self {
            cursor: start,
            trail: Trail::new(i64::MIN, LATE, now),
            missed: None,
            has_lists: false,
            list_at: Some(now),
            asked: None,
            listed: [start; 2],
            open: Map::default(),
            oldest_snapshot: None,
            dead_rows: 0,
            periods: None,
        }
    }

    /// A scan has ended. `is_at_end`: no rows are known above the cursor.
    pub fn scanned(&mut self, cursor: i64, is_at_end: bool, now: Instant) {
        let mark = Mark { sequence: cursor, at: now };
        self.trail.record(cursor, now);
        if cursor != self.cursor.sequence {
            self.cursor = mark;
            self.list_at.get_or_insert(now + LIST_EVERY);
        }
        // Periods begin at the end of the table, or each would read the whole backlog that the worker found at its start.
        if self.periods.is_none() && is_at_end && !self.has_lists {
            let period = |seconds| Period { length: Duration::from_secs(seconds), began: mark, before: cursor };
            self.periods = Some(PERIODS.map(period));
        }
        let mut missed = i64::MAX;
        for period in self.periods.iter_mut().flatten().filter(|period| now >= period.began.at + period.length) {
            missed = missed.min(period.before);
            (period.before, period.began) = (period.began.sequence, mark);
        }
        self.miss(missed);
    }

    fn miss(&mut self, after: i64) {
        if after < self.missed.unwrap_or(self.cursor.sequence) {
            self.missed = Some(after);
        }
    }

    pub fn has_missed(&self) -> bool {
        self.missed.is_some()
    }

    /// The number above which the next scan for late rows begins.
    pub fn begin_rescan(&mut self) -> i64 {
        let unsettled = self.open.values().map(|mark| mark.sequence).fold(self.listed[0].sequence, i64::min);
        let recent = if self.has_lists { self.trail.earlier().max(unsettled) } else { self.trail.earlier() };
        recent.min(self.missed.take().unwrap_or(i64::MAX))
    }

    pub fn next_list_at(&self) -> Option<Instant> {
        self.list_at.filter(|_| self.has_lists)
    }

    /// The highest known number, if the next poll is to be preceded by a list. An urgent poll leaves that to the next one.
    pub fn ask(&mut self, is_urgent: bool, now: Instant) -> Option<i64> {
        let sequence = self.cursor.sequence.max(self.listed[1].sequence);
        let can_wait = is_urgent && self.has_lists;
        self.asked = self.list_at.filter(|at| *at <= now && !can_wait).map(|_| Mark { sequence, at: now });
        self.asked.map(|mark| mark.sequence)
    }

    /// The store's response, if it was asked.
    pub fn answered(&mut self, writers: Option<Writers>, now: Instant) {
        let Some(asked) = self.asked.take() else { return };
        self.has_lists = writers.is_some();
        let Some(writers) = writers else {
            (self.list_at, self.oldest_snapshot) = (Some(now + LIST_AGAIN), None);
            return;
        };
        let (last, mut ended) = (self.listed[1], std::mem::take(&mut self.open));
        for name in writers.open {
            let mark = ended.remove(&name).unwrap_or(last);
            self.open.insert(name, mark);
        }
        self.miss(ended.values().map(|mark| mark.sequence).fold(last.sequence, i64::min));
        self.listed = [last, Mark { sequence: writers.highest.max(asked.sequence), at: asked.at }];
        if self.oldest_snapshot.as_ref().map(|(name, _)| name) != writers.oldest_snapshot.as_ref() {
            self.oldest_snapshot = writers.oldest_snapshot.map(|name| (name, now));
        }
        let watches_snapshot = self.oldest_snapshot.is_some() && now < self.cursor.at + LIST_AGAIN;
        // The rows between the last two lists are scanned again and again until a further list has settled them.
        let has_unsettled_rows = last.sequence < self.listed[1].sequence;
        self.list_at = (watches_snapshot || has_unsettled_rows || !self.open.is_empty()).then_some(now + LIST_EVERY);
        (self.dead_rows, self.periods) = (writers.dead_rows, None);
    }

    /// About how many dead rows an old snapshot keeps. `None` if there is no old snapshot.
    pub fn kept_rows(&self) -> Option<u64> {
        self.oldest_snapshot.as_ref().filter(|(_, since)| self.listed[1].at >= *since + OLD).map(|_| self.dead_rows)
    }

    /// No row up to this number is still to be committed, and no open transaction has written before this time.
    pub fn committed_until(&self) -> Option<Mark> {
        let oldest = self.open.values().chain([&self.listed[1]]).min_by_key(|mark| (mark.at, mark.sequence))?;
        self.has_lists.then_some(*oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_a_burst_are_not_scanned_again_after_two_lists() {
        let began = Instant::now();
        let mut commits = Commits::new(began);
        for (second, highest) in [(0, 0), (1, 600), (2, 600), (3, 600)] {
            let now = began + Duration::from_secs(second);
            commits.ask(false, now);
            commits.answered(Some(Writers { highest, ..Writers::default() }), now);
            commits.scanned(highest, true, now);
            commits.begin_rescan();
        }
        assert_eq!(commits.begin_rescan(), 600);
        assert_eq!(commits.next_list_at(), None);
    }
}
