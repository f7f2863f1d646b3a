//! Chooses the next scan, and moves on each position that it has passed, whichever of them the scan was for.

use std::time::Duration;

use queuebox_core::{LaneSet, message::Position, ports::outbox::Scan};
use tokio::time::Instant;

use super::{Holder, Running, SWEEP_EVERY, Search, commits::Commits};
use crate::{
    budget,
    outbox::scheduler::position::{START, after_sequence, earliest},
};

/// A rescan rarely finds anything, so it sleeps this many times as long as each of its steps took.
const SLEEP_FACTOR: u32 = 20;
/// Messages wait for the scan for late commits. So it sleeps only twice as long as each step took, and longer at its end.
const LATE_SCAN_SLEEP_FACTOR: u32 = 2;
/// A scan for late rows takes this many steps from its start, and at most as many before its end.
const LATE_STEPS: u32 = 10;
/// Rechecks take far longer than the step that causes them. This lower factor lets a rescan keep up with inserts.
const RECHECK_SLEEP_FACTOR: u32 = 5;
const SLEEP_MIN: Duration = Duration::from_millis(2);
const SLEEP_MAX: Duration = Duration::from_secs(2);
/// Rows of a shortened scan, at least.
const SHORT_SCAN: u32 = 256;
/// If a scan moves the cursor by fewer sequence numbers than this, the next scan passes them again.
const OVERLAP_MAX: i64 = 64;
/// Numbers that a step of the sweep passes under an old snapshot, whose dead rows do not count for the limit of a scan.
const STEP_OVER_DEAD_ROWS: i64 = 10_000;

impl Search {
    /// Where the running scan ends at the latest, if it is a step of the sweep that would hold deliveries up.
    pub fn step_end(&self) -> Option<i64> {
        let running = self.running.as_ref().filter(|it| it.is_rescan && self.sweep.at == Some(it.scan.after))?;
        // Dead rows are mostly the newest ones. Their number is only an estimate.
        let first_dead = self.cursor.sequence.saturating_sub_unsigned(self.commits.kept_rows()?.saturating_mul(2));
        let end = running.scan.after.sequence.max(first_dead).max(0).saturating_add(STEP_OVER_DEAD_ROWS);
        (end < self.cursor.sequence).then_some(end)
    }

    /// A scan has filled a destination, and found its further rows in vain. The next one is only as long as the `room`
    /// that there will be. Those after it grow until this happens again.
    pub fn shorten_next_scan(&mut self, room: usize) {
        self.length = u32::try_from(room).unwrap_or(u32::MAX).max(SHORT_SCAN);
    }

    /// Lets a rescan sleep longer, because the rechecks of its last step have taken until now.
    pub fn extend_sleep(&mut self, now: Instant) {
        let late = std::cmp::max_by_key(&mut self.remainder.rescan, &mut self.late, |rescan| rescan.step_began);
        let is_late = late.step_began > self.sweep.step_began;
        let rescan = if is_late { late } else { &mut self.sweep };
        let took = now - rescan.step_began;
        let rest = if self.is_sweep_long && !is_late {
            budget::rest_after(took, SLEEP_MAX)
        } else {
            took * RECHECK_SLEEP_FACTOR
        };
        rescan.next = rescan.next.max(now + rest.min(SLEEP_MAX));
    }

    /// Begins a scan. `wants` says which readers can take rows, and `cohorts` has the positions of cohorts that can. At least
    /// one of them must.
    pub fn next_scan(
        &mut self,
        lanes: LaneSet,
        wants: &[Holder],
        cohorts: &[Position],
        may_rescan: bool,
        limit: u32,
        now: Instant,
    ) -> Scan {
        let wanted = wants.iter().map(|reader| self.catch_up.get(reader).map(|(at, _)| *at));
        let mut places: Vec<_> = wanted.map(|at| (lanes, at.or(self.overlap).unwrap_or(self.cursor))).collect();
        places.extend(cohorts.iter().map(|at| (lanes, *at)));
        places.extend(self.gained.map(|(gained, at)| (gained.intersect(lanes), at)));
        // A row that was found as due may lie above the cursor. A scan from there would move the cursor over unseen rows.
        places.iter_mut().for_each(|(_, at)| *at = self.cursor.min(*at));
        places.sort_by_key(|(_, at)| *at);
        places.dedup();
        let urgent = self.urgent.take().map(|(of, at)| (of.intersect(lanes), at)).filter(|(of, _)| !of.is_empty());
        let rescan = if std::mem::take(&mut self.scan_was_preempted) || !may_rescan || urgent.is_some() {
            None
        } else {
            self.next_rescan(limit, now)
        };
        self.turn += usize::from(rescan.is_none());
        let place = urgent.unwrap_or(places[self.turn % places.len()]);
        let (scan_lanes, after) = rescan.map_or(place, |at| (lanes, at.min(self.cursor)));
        let limit = if rescan.is_some() { limit } else { limit.min(self.length) };
        self.length = self.length.saturating_add(self.length / 4);
        let scan = Scan { lanes: scan_lanes, after, limit };
        let (is_for_gained, is_rescan) = (scan_lanes != lanes, rescan.is_some());
        self.running = Some(Running {
            scan,
            began: now,
            is_for_gained,
            is_rescan,
            is_urgent: urgent.is_some(),
            first_wanted: places[0].1,
            revisits: Default::default(),
        });
        scan
    }

    /// Begins a step of the rescan that has been due for longest. On an idle worker, that for late commits is always due.
    fn next_rescan(&mut self, limit: u32, now: Instant) -> Option<Position> {
        let due = self.late.next.min(self.sweep.next);
        if self.remainder.next_at().is_some_and(|at| at <= now.min(due)) {
            return self.remainder.begin_step(now);
        }
        if now < due {
            return None;
        }
        if self.late.next <= self.sweep.next {
            let newest =
                after_sequence(self.late_until.sequence.saturating_sub(i64::from(LATE_STEPS) * i64::from(limit)));
            if let Some(at) = self.late.at.filter(|at| self.late.steps >= LATE_STEPS && *at < newest) {
                self.remainder.add(at, newest);
                self.late.at = Some(newest);
            }
            let start = || {
                self.late_until = self.cursor;
                after_sequence(self.commits.begin_rescan()).min(self.cursor)
            };
            return Some(self.late.begin_step(start, now));
        }
        if self.sweep.at.is_none() {
            self.sweep_began = now;
        }
        Some(self.sweep.begin_step(|| START, now))
    }

    /// Ends the running scan, whose last row was `last`. Returns whether there is more to find.
    pub fn scanned(&mut self, last: Option<Position>, is_end: bool, now: Instant) -> bool {
        let Some(Running { scan, began, is_for_gained, is_rescan, first_wanted, revisits, .. }) = self.running.take()
        else {
            return false;
        };
        let last = last.unwrap_or(scan.after);
        let cursor = if is_for_gained { self.cursor } else { self.cursor.max(last) };
        // Where a place stands after this scan; `None` = there is nothing more for it before the cursor.
        let moved = |at: Position| {
            if at < scan.after || (!is_end && at > last) {
                Some(at)
            } else {
                Some(last).filter(|last| !is_end && *last < cursor)
            }
        };
        if let Some((lanes, at)) = self.gained
            && lanes.minus(scan.lanes).is_empty()
        {
            self.gained = moved(at).map(|at| (lanes, at));
        }
        if is_for_gained {
            // Above the cursor there may be more rows of these lanes.
            self.at_end &= is_end || last < cursor;
            return !is_end;
        }
        self.move_rescans(moved, scan.limit, now - began, now);
        self.catch_up.retain(|reader, (at, until)| {
            let next = earliest(moved(*at).filter(|at| at.sequence <= *until), revisits.get(reader).copied());
            *at = next.unwrap_or(*at);
            next.is_some()
        });
        if is_end || last >= self.cursor {
            self.at_end = is_end;
        }
        let is_short = is_end && cursor.sequence.saturating_sub(self.cursor.sequence) < OVERLAP_MAX;
        self.overlap = is_short.then_some(self.cursor);
        self.cursor = cursor;
        if self.is_cursor_doubtful && self.gained.is_none() {
            self.is_cursor_doubtful = false;
            self.rewind_cursor(last, now);
        }
        self.may_jump &= !self.has_seen_all();
        self.commits.scanned(self.cursor.sequence, self.at_end, now);
        self.scan_was_preempted = is_rescan && (!is_end || first_wanted < scan.after);
        !is_end && !is_rescan
    }

    /// Moves the cursor back to the table's last row. After a restore, the database reuses sequence numbers.
    fn rewind_cursor(&mut self, last: Position, now: Instant) {
        (self.cursor, self.overlap, self.commits) = (self.cursor.min(last), None, Commits::new(now));
    }

    /// Moves the rescans on that a scan of up to `rows` has passed, and lets them sleep.
    fn move_rescans(&mut self, moved: impl Fn(Position) -> Option<Position>, rows: u32, took: Duration, now: Instant) {
        let after = |times: u32| now + took.saturating_mul(times).clamp(SLEEP_MIN, SLEEP_MAX);
        let (until, next_round) = (self.late_until, after(SLEEP_FACTOR.saturating_mul(self.late.steps)));
        self.late.move_on(|at| moved(at).filter(|at| *at < until), after(LATE_SCAN_SLEEP_FACTOR), next_round);
        self.remainder.move_on(
            &moved,
            after(LATE_SCAN_SLEEP_FACTOR),
            after(SLEEP_FACTOR.saturating_mul(self.remainder.rescan.steps)),
        );
        self.is_sweep_long = u64::from(self.sweep.steps) * u64::from(rows) > budget::FREE_ROWS;
        let next_step =
            if self.is_sweep_long { now + budget::rest_after(took, SLEEP_MAX) } else { after(SLEEP_FACTOR) };
        self.sweep.move_on(moved, next_step, now + SWEEP_EVERY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(sequence: i64) -> Position {
        Position { sequence, id: queuebox_core::Uuid::nil() }
    }

    /// Begins an ordinary scan. Returns the number above which it looks.
    fn begin(scans: &mut Search) -> i64 {
        scans.next_scan(LaneSet::first(64), &[Holder::Router], &[], false, 1_000, Instant::now()).after.sequence
    }

    /// A whole scan that ends with the last row of the table.
    fn scan_to(scans: &mut Search, last: i64) -> i64 {
        let after = begin(scans);
        scans.scanned(Some(at(last)), true, Instant::now());
        after
    }

    #[test]
    fn only_a_short_step_of_the_cursor_is_repeated() {
        let mut scans = Search::new(1, Instant::now());
        let began = [100, 110, 120, 500, 500].map(|last| scan_to(&mut scans, last));
        assert_eq!(began, [i64::MIN, 100, 100, 110, 500]);
    }

    #[test]
    fn no_scan_begins_above_the_cursor() {
        let mut scans = Search::new(1, Instant::now());
        scan_to(&mut scans, 100);
        scans.revisit(Holder::Router, at(5_000));
        assert_eq!(begin(&mut scans), 100);
    }

    #[test]
    fn a_scan_does_not_pass_a_row_that_was_routed_while_it_ran() {
        let mut scans = Search::new(1, Instant::now());
        scan_to(&mut scans, 100);
        scans.revisit(Holder::Router, at(10));
        assert_eq!(begin(&mut scans), 9);
        scans.revisit(Holder::Router, at(50));
        scans.scanned(Some(at(900)), true, Instant::now());
        assert_eq!(begin(&mut scans), 49);
    }
}
