//! Where the worker has looked for rows, and where it looks next.
//!
//! A scan only finds rows. What it misses or finds twice costs time, never order, so a position may always be
//! too far back. Each position that a scan passes moves on, whichever of them the scan was for.
//!
//! Ordinary scans run at full speed and take turns:
//!
//! - *Front*: new rows. This position only moves forward. A short step is repeated by the next one, which finds the
//!   rows that were just being committed.
//! - *Catch-up*: from the first row that a closed or full destination skipped, once it has room. Its
//!   [shares](super::flow) keep such positions too.
//! - *Gained*: all rows of lanes that were taken over or given to this worker.
//!
//! Rescans look for rows that those have missed. They rest after each step and its [rechecks](super::rechecks).
//! An ordinary scan that had to wait for a step follows it at once.
//!
//! - *Late*: rows do not commit in the order of their numbers. It starts where [commits](super::commits) may have been
//!   missed, and ends where the front was then.
//! - *Remainder*: the middle of a long scan for late rows. That one skips it, so that newer commits do not wait.
//! - *Sweep*: all rows, within the [`budget`]. It is the safety net for manual edits.

use std::time::Duration;

use queuebox_core::{LaneSet, Uuid, message::Position, ports::outbox::Scan};
use tokio::time::Instant;

use super::{
    blocked::BlockedKeys,
    commits::Commits,
    rescan::{Remainder, Rescan},
};
use crate::budget;

/// Before every row.
pub const START: Position = Position { sequence: i64::MIN, id: Uuid::nil() };
/// From the end of a sweep to the next one.
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// After a step that looks for rows that should not be there, it rests this many times what the step took.
const REST: u32 = 20;
/// Between the steps of a scan for late rows. Messages wait for it, so it takes its rest at the end.
const REST_WHILE_LATE: u32 = 2;
/// A scan for late rows takes this many steps from its start, and at most as many before its end.
const LATE_STEPS: u32 = 10;
/// Lower, because rechecks take far longer than their step, and a rescan must keep up with inserts.
const REST_AFTER_RECHECKS: u32 = 5;
const REST_MIN: Duration = Duration::from_millis(2);
const REST_MAX: Duration = Duration::from_secs(2);
/// Rows of a shortened scan, at least.
const SHORT_SCAN: u32 = 256;
/// Numbers that the front may have passed, if the next scan is to pass them again.
const OVERLAP_MAX: i64 = 64;
/// Numbers that a step of the sweep passes under an old snapshot, whose dead rows do not count for the limit of a scan.
const STEP_OVER_DEAD_ROWS: i64 = 10_000;

struct Running {
    scan: Scan,
    began: Instant,
    is_for_gained: bool,
    is_rescan: bool,
    /// The earliest position that a destination or a gained lane was waiting for.
    first_wanted: Position,
    /// Asked for since it began. It may be too old to show their rows, so it does not pass them.
    revisits: Vec<Option<Position>>,
}

/// The place just before all rows with the number of this one.
pub fn before(row: Position) -> Position {
    behind(row.sequence.saturating_sub(1))
}

/// The place just behind all rows with this number.
pub fn behind(sequence: i64) -> Position {
    Position { sequence, id: Uuid::max() }
}

pub fn earliest(one: Option<Position>, other: Option<Position>) -> Option<Position> {
    one.into_iter().chain(other).min()
}

pub struct Scans {
    pub front: Position,
    /// The table may end before the front. The scan of the gained lanes finds out.
    is_front_doubtful: bool,
    /// Where the front was before the last scan, if that found only a few new rows.
    overlap: Option<Position>,
    /// The highest `sequence` of a routed row that was found. Queues would only end at the rows behind it.
    pub routed_until: i64,
    /// The last scan reached the end of the table.
    at_end: bool,
    pub commits: Commits,
    /// Per destination, and for the router; `None` = it has caught up with the front.
    catch_up: Vec<Option<Position>>,
    /// The number behind which each catch-up has nothing to find.
    catch_up_until: Vec<i64>,
    gained: Option<(LaneSet, Position)>,
    late: Rescan,
    late_until: Position,
    remainder: Remainder,
    sweep: Rescan,
    /// The sweep has passed the rows that are free of the [`budget`].
    is_sweep_long: bool,
    pub sweep_began: Instant,
    pub blocked: BlockedKeys,
    running: Option<Running>,
    turn: usize,
    /// Rows of the next ordinary scan, if its bound is not lower.
    length: u32,
    /// A rescan took the turn of an ordinary scan without doing its work. That one is due at once.
    is_owed: bool,
}

impl Scans {
    pub fn new(destinations: usize, now: Instant) -> Self {
        Self {
            front: START,
            is_front_doubtful: false,
            overlap: None,
            routed_until: i64::MIN,
            at_end: false,
            commits: Commits::new(now),
            catch_up: vec![None; destinations],
            catch_up_until: vec![i64::MIN; destinations],
            gained: None,
            late: Rescan::new(now, now),
            late_until: START,
            remainder: Remainder::new(now),
            sweep: Rescan::new(now + SWEEP_EVERY, now),
            is_sweep_long: false,
            sweep_began: now,
            blocked: BlockedKeys::default(),
            running: None,
            turn: 0,
            length: u32::MAX,
            is_owed: false,
        }
    }

    /// All rows of these lanes are to be found; the other lanes go on.
    pub fn gain(&mut self, lanes: LaneSet) {
        let known = self.gained.map_or(LaneSet::EMPTY, |(lanes, _)| lanes);
        self.gained = Some((lanes.union(known), START));
        // Another worker may have delivered rows that blocked keys when these lanes were last ours.
        self.blocked = BlockedKeys::default();
    }

    /// Scans all rows, and takes the last of them as the front. Frequent errors do not make that begin again and again.
    pub fn distrust_front(&mut self, lanes: LaneSet) {
        if !lanes.is_empty() && (!self.is_front_doubtful || self.gained.is_none()) {
            self.is_front_doubtful = true;
            self.gain(lanes);
        }
    }

    /// When a scan is needed even without new rows.
    pub fn next_at(&self, now: Instant) -> Option<Instant> {
        let late = (self.late.at.is_some() || self.commits.has_missed()).then_some(self.late.next);
        [self.is_owed.then_some(now), late, self.remainder.next_at(), self.commits.next_list_at()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Where the running scan ends at the latest, if it is a step of the sweep that would hold deliveries up.
    pub fn step_end(&self) -> Option<i64> {
        let running = self.running.as_ref().filter(|it| it.is_rescan && self.sweep.at == Some(it.scan.after))?;
        // Dead rows are mostly the newest ones. Their number is only an estimate.
        let first_dead = self.front.sequence.saturating_sub_unsigned(self.commits.kept_rows()?.saturating_mul(2));
        let end = running.scan.after.sequence.max(first_dead).max(0).saturating_add(STEP_OVER_DEAD_ROWS);
        (end < self.front.sequence).then_some(end)
    }

    /// A row could not be taken: its destination (or the router) looks again from there on.
    pub fn revisit(&mut self, destination: usize, row: Position) {
        self.revisit_until(destination, row, i64::MAX);
    }

    /// A row has left the router. Only routed rows can have waited for it, so the rest of a backlog is not scanned again.
    pub fn revisit_routed(&mut self, destination: usize, row: Position) {
        self.revisit_until(destination, row, self.routed_until.max(row.sequence));
    }

    /// Lets a catch-up that is under way go on to the front.
    pub fn catch_up_fully(&mut self, destination: usize) {
        self.catch_up_until[destination] = i64::MAX;
    }

    fn revisit_until(&mut self, destination: usize, row: Position, sequence: i64) {
        let (before, until) = (before(row), &mut self.catch_up_until[destination]);
        *until = if self.catch_up[destination].is_some() { sequence.max(*until) } else { sequence };
        let at = &mut self.catch_up[destination];
        *at = earliest(*at, Some(before));
        if let Some(running) = &mut self.running {
            running.revisits[destination] = earliest(running.revisits[destination], Some(before));
        }
    }

    /// A scan has filled a destination, and found its further rows in vain. The next one is only as long as the `room`
    /// that there will be. Those after it grow until this happens again.
    pub fn shorten(&mut self, room: usize) {
        self.length = u32::try_from(room).unwrap_or(u32::MAX).max(SHORT_SCAN);
    }

    pub fn is_rescanning(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.is_rescan)
    }

    /// No scan from the position of this destination will come to the rows up to here.
    pub fn passed_until(&self, destination: usize) -> Position {
        self.catch_up[destination].map_or(self.front, |at| at.min(self.front))
    }

    /// Rows of gained lanes may be anywhere.
    pub fn is_gaining(&self) -> bool {
        self.gained.is_some()
    }

    /// The last step of a rescan has caused work until now.
    pub fn extend_rest(&mut self, now: Instant) {
        let late = std::cmp::max_by_key(&mut self.remainder.rescan, &mut self.late, |rescan| rescan.step_began);
        let is_late = late.step_began > self.sweep.step_began;
        let rescan = if is_late { late } else { &mut self.sweep };
        let took = now - rescan.step_began;
        let rest = if self.is_sweep_long && !is_late {
            budget::rest_after(took, REST_MAX)
        } else {
            took * REST_AFTER_RECHECKS
        };
        rescan.next = rescan.next.max(now + rest.min(REST_MAX));
    }

    /// `wants`: which destinations can take rows. `shares`: the positions of shares that can. There is at least one.
    pub fn next(
        &mut self,
        lanes: LaneSet,
        wants: &[bool],
        shares: &[Position],
        may_rescan: bool,
        limit: u32,
        now: Instant,
    ) -> Scan {
        let wanted = self.catch_up.iter().zip(wants).filter(|(_, wants)| **wants);
        let mut places: Vec<_> = wanted.map(|(at, _)| (lanes, at.or(self.overlap).unwrap_or(self.front))).collect();
        places.extend(shares.iter().map(|at| (lanes, *at)));
        places.extend(self.gained.map(|(gained, at)| (gained.intersect(lanes), at)));
        // A row that was found as due may lie behind the front. A scan from there would move the front over unseen rows.
        places.iter_mut().for_each(|(_, at)| *at = self.front.min(*at));
        places.sort_by_key(|(_, at)| *at);
        places.dedup();
        let rescan = if std::mem::take(&mut self.is_owed) || !may_rescan { None } else { self.next_rescan(limit, now) };
        self.turn += usize::from(rescan.is_none());
        let (scan_lanes, after) = rescan.map_or(places[self.turn % places.len()], |at| (lanes, at.min(self.front)));
        let limit = if rescan.is_some() { limit } else { limit.min(self.length) };
        self.length = self.length.saturating_add(self.length / 4);
        let scan = Scan { lanes: scan_lanes, after, limit };
        let (is_for_gained, is_rescan) = (scan_lanes != lanes, rescan.is_some());
        self.running = Some(Running {
            scan,
            began: now,
            is_for_gained,
            is_rescan,
            first_wanted: places[0].1,
            revisits: vec![None; wants.len()],
        });
        scan
    }

    /// The one that has been due for longer: on an idle worker the scan for late rows is due at every poll.
    fn next_rescan(&mut self, limit: u32, now: Instant) -> Option<Position> {
        let due = self.late.next.min(self.sweep.next);
        if self.remainder.next_at().is_some_and(|at| at <= now.min(due)) {
            return self.remainder.begin_step(now);
        }
        if now < due {
            return None;
        }
        if self.late.next <= self.sweep.next {
            let newest = behind(self.late_until.sequence.saturating_sub(i64::from(LATE_STEPS) * i64::from(limit)));
            if let Some(at) = self.late.at.filter(|at| self.late.steps >= LATE_STEPS && *at < newest) {
                self.remainder.add(at, newest);
                self.late.at = Some(newest);
            }
            let start = || {
                self.late_until = self.front;
                behind(self.commits.begin_rescan()).min(self.front)
            };
            return Some(self.late.begin_step(start, now));
        }
        if self.sweep.at.is_none() {
            self.sweep_began = now;
            self.blocked = BlockedKeys::default();
        }
        Some(self.sweep.begin_step(|| START, now))
    }

    /// Returns whether there is more to find.
    pub fn scanned(&mut self, last: Option<Position>, is_end: bool, now: Instant) -> bool {
        let Some(Running { scan, began, is_for_gained, is_rescan, first_wanted, revisits }) = self.running.take()
        else {
            return false;
        };
        let last = last.unwrap_or(scan.after);
        let front = if is_for_gained { self.front } else { self.front.max(last) };
        // Where a place stands after this scan; `None` = there is nothing more for it before the front.
        let moved = |at: Position| {
            if at < scan.after || (!is_end && at > last) {
                Some(at)
            } else {
                Some(last).filter(|last| !is_end && *last < front)
            }
        };
        if let Some((lanes, at)) = self.gained
            && lanes.minus(scan.lanes).is_empty()
        {
            self.gained = moved(at).map(|at| (lanes, at));
        }
        if is_for_gained {
            // Behind the front there may be more rows of these lanes.
            self.at_end &= is_end || last < front;
            return !is_end;
        }
        self.move_rescans(moved, scan.limit, now - began, now);
        for ((at, until), revisit) in self.catch_up.iter_mut().zip(&self.catch_up_until).zip(revisits) {
            *at = earliest(at.and_then(moved).filter(|at| at.sequence <= *until), revisit);
        }
        if is_end || last >= self.front {
            self.at_end = is_end;
        }
        let is_short = is_end && front.sequence.saturating_sub(self.front.sequence) < OVERLAP_MAX;
        self.overlap = is_short.then_some(self.front);
        self.front = front;
        if self.is_front_doubtful && self.gained.is_none() {
            self.is_front_doubtful = false;
            self.lower_front(last, now);
        }
        self.commits.scanned(self.front.sequence, self.at_end, now);
        self.is_owed = is_rescan && (!is_end || first_wanted < scan.after);
        !is_end && !is_rescan
    }

    /// Numbers behind `last` may be drawn again, so nothing that is known of them holds.
    fn lower_front(&mut self, last: Position, now: Instant) {
        (self.front, self.overlap, self.commits) = (self.front.min(last), None, Commits::new(now));
    }

    /// Moves the rescans on that a scan of up to `rows` has passed, and lets them rest.
    fn move_rescans(&mut self, moved: impl Fn(Position) -> Option<Position>, rows: u32, took: Duration, now: Instant) {
        let after = |times: u32| now + took.saturating_mul(times).clamp(REST_MIN, REST_MAX);
        let (until, next_round) = (self.late_until, after(REST.saturating_mul(self.late.steps)));
        self.late.move_on(|at| moved(at).filter(|at| *at < until), after(REST_WHILE_LATE), next_round);
        self.remainder.move_on(&moved, after(REST_WHILE_LATE), after(REST.saturating_mul(self.remainder.rescan.steps)));
        self.is_sweep_long = u64::from(self.sweep.steps) * u64::from(rows) > budget::FREE_ROWS;
        let next_step = if self.is_sweep_long { now + budget::rest_after(took, REST_MAX) } else { after(REST) };
        self.sweep.move_on(moved, next_step, now + SWEEP_EVERY);
    }

    /// Lanes that are not ours any more are not looked for.
    pub fn lose(&mut self, lanes: LaneSet) {
        self.gained =
            self.gained.map(|(gained, at)| (gained.minus(lanes), at)).filter(|(gained, _)| !gained.is_empty());
    }

    /// Every row that was there has been looked at.
    pub fn have_seen_all(&self) -> bool {
        self.at_end && self.gained.is_none()
    }

    /// Rows were found that an open destination had no capacity for?
    pub fn has_skipped_rows(&self, open: impl Iterator<Item = bool>) -> bool {
        self.catch_up.iter().zip(open).any(|(at, is_open)| is_open && at.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(sequence: i64) -> Position {
        Position { sequence, id: Uuid::nil() }
    }

    /// Begins an ordinary scan. Returns the number behind which it looks.
    fn begin(scans: &mut Scans) -> i64 {
        scans.next(LaneSet::first(64), &[true], &[], false, 1_000, Instant::now()).after.sequence
    }

    /// A whole scan that ends with the last row of the table.
    fn scan_to(scans: &mut Scans, last: i64) -> i64 {
        let after = begin(scans);
        scans.scanned(Some(at(last)), true, Instant::now());
        after
    }

    #[test]
    fn only_a_short_step_of_the_front_is_repeated() {
        let mut scans = Scans::new(1, Instant::now());
        let began = [100, 110, 120, 500, 500].map(|last| scan_to(&mut scans, last));
        assert_eq!(began, [i64::MIN, 100, 100, 110, 500]);
    }

    #[test]
    fn no_scan_begins_behind_the_front() {
        let mut scans = Scans::new(1, Instant::now());
        scan_to(&mut scans, 100);
        scans.revisit(0, at(5_000));
        assert_eq!(begin(&mut scans), 100);
    }

    #[test]
    fn a_scan_does_not_pass_a_row_that_was_routed_while_it_ran() {
        let mut scans = Scans::new(1, Instant::now());
        scan_to(&mut scans, 100);
        scans.revisit(0, at(10));
        assert_eq!(begin(&mut scans), 9);
        scans.revisit(0, at(50));
        scans.scanned(Some(at(900)), true, Instant::now());
        assert_eq!(begin(&mut scans), 49);
    }
}
