//! Where the worker has looked for rows, and where it looks next.
//!
//! > A scan only finds rows. What it misses or finds twice costs time, never order.
//!
//! The *cursor* is the last row that any scan has passed, in any lane. A *reader* is a destination or the router. Each
//! reader remembers one position instead of the rows that it has skipped, so a million waiting messages cost no memory.
//!
//! | Scan | Finds | Begins at |
//! |---|---|---|
//! | New rows | What was inserted | The cursor. A short step is repeated, for rows that were just being committed |
//! | Catch-up | What a reader or one of its cohorts had no room for | The first row that it skipped |
//! | Gained lanes | The rows of lanes that another worker had | The start of the table |
//! | Late commits | Rows that appeared below the cursor | Where [`commits`] may have been missed |
//! | Remainder | The middle of a long scan for late commits | Where that scan jumped ahead to the newest rows |
//! | Sweep | Manual edits | The start of the table |
//!
//! The first three run at full speed and take turns. The others are [rescans](rescan), which sleep after each step.
//! [`scans`] chooses among them. Rows that come [`due`] by time have an index and a scan of their own.
//!
//! A worker that gains lanes with many rows that it cannot take moves its cursor to the newest ones. New messages then need
//! not wait until it has read all rows that are scheduled, paused or waiting for a retry.

mod commits;
mod due;
mod rescan;
mod scans;

use std::{collections::BTreeMap, time::Duration};

use queuebox_core::{
    LaneSet,
    message::Position,
    ports::outbox::{Child, DueScan, FoundRow, Polled, Read, Scan, Writers},
};
use tokio::time::Instant;

use self::{
    commits::Commits,
    due::DueRows,
    rescan::{Remainder, Rescan},
};
use super::{
    message::Holder,
    position::{START, before},
};

/// From the end of a sweep to the next one.
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// The scan for due rows goes back to the oldest open transaction, which may be a replay. A longer one ends all floors.
/// Two reads without floors must take less than this, or none is set again.
const REACH_MAX: Duration = Duration::from_secs(60);
/// Queues get floors once a step of a scan has found this many rows with a key that are merely scheduled.
const MANY_SCHEDULED: usize = 32;
/// After a scan with this many rows, the next one is unlikely to be empty.
const MANY_NEW: u32 = 4;
/// Messages with this many copies can be routed faster than scans pass those copies.
const MANY_COPIES: usize = 32;

struct Running {
    scan: Scan,
    began: Instant,
    is_for_gained: bool,
    is_rescan: bool,
    is_urgent: bool,
    /// The earliest position that a destination or a gained lane was waiting for.
    first_wanted: Position,
    /// Positions that readers have asked for since the scan began. It may not show their rows, so it does not pass them.
    revisits: BTreeMap<Holder, Position>,
}

pub struct Search {
    cursor: Position,
    /// Lanes were gained, and no scan has shown yet whether they have many rows.
    may_jump: bool,
    /// The next scan, if it is to find messages that have waited for the move of their lanes.
    urgent: Option<(LaneSet, Position)>,
    /// The table may end before the cursor. The scan of the gained lanes finds out.
    is_cursor_doubtful: bool,
    /// Where the cursor was before the last scan, if that found only a few new rows.
    overlap: Option<Position>,
    /// The highest `sequence` of a routed row that was found. Queues would only end at the rows above it.
    routed_until: i64,
    /// The highest `sequence` of a message that has got [`MANY_COPIES`].
    many_copies_until: i64,
    /// The last scan reached the end of the table.
    at_end: bool,
    commits: Commits,
    destinations: usize,
    /// Where each reader goes on that has not caught up with the cursor, and the number above which it has nothing to find.
    catch_up: BTreeMap<Holder, (Position, i64)>,
    gained: Option<(LaneSet, Position)>,
    late: Rescan,
    late_until: Position,
    remainder: Remainder,
    sweep: Rescan,
    /// The sweep has passed the rows that are free of the [budget](crate::budget).
    is_sweep_long: bool,
    sweep_began: Instant,
    due: DueRows,
    /// Reads from the fronts of queues may pass many scheduled rows.
    has_many_scheduled: bool,
    /// The last scan for new rows has found several.
    has_many_new: bool,
    /// Rows that have got their destination since the last read began.
    just_routed: Vec<FoundRow>,
    running: Option<Running>,
    turn: usize,
    /// Rows of the next ordinary scan, if its bound is not lower.
    length: u32,
    /// True if a rescan ran instead of the scan for new rows, so the next poll must not wait.
    scan_was_preempted: bool,
}

impl Search {
    pub fn new(destinations: usize, now: Instant) -> Self {
        Self {
            cursor: START,
            may_jump: true,
            urgent: None,
            is_cursor_doubtful: false,
            overlap: None,
            routed_until: i64::MIN,
            many_copies_until: i64::MIN,
            at_end: false,
            commits: Commits::new(now),
            catch_up: BTreeMap::new(),
            destinations,
            gained: None,
            late: Rescan::new(now, now),
            late_until: START,
            remainder: Remainder::new(now),
            sweep: Rescan::new(now + SWEEP_EVERY, now),
            is_sweep_long: false,
            sweep_began: now,
            due: DueRows::new(now),
            has_many_scheduled: false,
            has_many_new: false,
            just_routed: Vec::new(),
            running: None,
            turn: 0,
            length: u32::MAX,
            scan_was_preempted: false,
        }
    }

    /// Looks for all rows of these lanes, while the other lanes go on.
    pub fn gain(&mut self, lanes: LaneSet, now: Instant) {
        let known = self.gained.map_or(LaneSet::EMPTY, |(lanes, _)| lanes);
        self.gained = Some((lanes.union(known), START));
        self.may_jump = true;
        self.urgent = self.gained;
        self.due = DueRows::new(now);
    }

    /// Whether the running scan is to be followed by a look at the newest rows, unless it reaches the end of the table.
    pub fn wants_newest(&self) -> bool {
        self.may_jump && self.running.as_ref().is_some_and(|running| !running.is_rescan)
    }

    /// Leaves the cursor where it is, until further lanes are gained.
    pub fn stay(&mut self) {
        self.may_jump = self.urgent.is_some();
    }

    /// Moves the cursor to just before the `newest` rows, and leaves the rows before them to the scan of gained lanes. It
    /// may also move back, to the messages that came while their lanes were on their way.
    pub fn jump(&mut self, lanes: LaneSet, newest: Position) {
        self.may_jump = false;
        let (gained, at) = self.gained.unwrap_or((lanes, self.cursor));
        if newest <= at {
            return;
        }
        self.urgent = Some((lanes, newest));
        self.gained = Some((if newest > self.cursor { lanes } else { gained }, at.min(self.cursor)));
        self.cursor = newest;
        self.overlap = None;
        self.at_end = false;
    }

    /// Scans all rows, and takes the last of them as the cursor. Frequent errors do not make that begin again and again.
    pub fn distrust_cursor(&mut self, lanes: LaneSet, now: Instant) {
        self.due = DueRows::new(now);
        if !lanes.is_empty() && (!self.is_cursor_doubtful || self.gained.is_none()) {
            self.is_cursor_doubtful = true;
            self.gain(lanes, now);
        }
    }

    /// When a scan is needed even without new rows.
    pub fn next_scan_at(&self, now: Instant) -> Option<Instant> {
        let late = (self.late.at.is_some() || self.commits.has_missed()).then_some(self.late.next);
        [
            self.scan_was_preempted.then_some(now),
            late,
            self.remainder.next_at(),
            self.commits.next_list_at(),
            self.due.next,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Makes a reader look again from a row that it could not take.
    pub fn revisit(&mut self, reader: Holder, row: Position) {
        self.revisit_until(reader, row, i64::MAX);
    }

    pub fn readers(&self) -> impl Iterator<Item = Holder> + use<> {
        (0..self.destinations).map(Holder::Destination).chain([Holder::Router])
    }

    pub fn revisit_all(&mut self, row: Position) {
        self.readers().for_each(|reader| self.revisit(reader, row));
    }

    /// Makes all readers look again from a row that has left the router. Only routed rows can have waited for it, so the
    /// rest of a backlog is not scanned again.
    pub fn revisit_routed(&mut self, row: Position) {
        let until = self.routed_until.max(row.sequence);
        self.readers().for_each(|reader| self.revisit_until(reader, row, until));
    }

    /// Takes a message that has got these copies. Only rows of destinations can have waited for it.
    ///
    /// Copies share the number of their message, so later messages lie behind them. While a destination has yet to pass many
    /// copies, the router therefore stays at the newest rows, and the copies of other messages are found without a scan.
    pub fn add_copies(&mut self, message: &FoundRow, copies: &[Child]) {
        let row = message.position;
        if copies.len() >= MANY_COPIES {
            self.many_copies_until = self.many_copies_until.max(row.sequence);
        } else if self.catch_up.values().any(|(at, _)| at.sequence < self.many_copies_until) {
            copies.iter().filter(|it| !it.has_no_subscriber).for_each(|it| self.add_routed(message.copy(it)));
        } else {
            return self.revisit_routed(row);
        }
        let until = self.routed_until.max(row.sequence);
        (0..self.destinations).for_each(|to| self.revisit_until(Holder::Destination(to), row, until));
    }

    /// Lets a catch-up that is under way go on to the cursor.
    pub fn catch_up_fully(&mut self, reader: Holder) {
        self.catch_up.entry(reader).and_modify(|(_, until)| *until = i64::MAX);
    }

    fn revisit_until(&mut self, reader: Holder, row: Position, sequence: i64) {
        let before = before(row);
        let (at, until) = self.catch_up.entry(reader).or_insert((before, sequence));
        (*at, *until) = (before.min(*at), sequence.max(*until));
        if let Some(running) = &mut self.running {
            running.revisits.entry(reader).and_modify(|at| *at = before.min(*at)).or_insert(before);
        }
    }

    pub fn is_rescanning(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.is_rescan)
    }

    /// The number above which the rows of the running scan are new, if it should bring their payloads. That makes an empty
    /// scan dearer, and needs the fronts of their keys.
    pub fn fronts_after(&self) -> Option<i64> {
        self.new_rows_after().filter(|_| self.has_many_new && !self.needs_floors())
    }

    /// While the cursor is at the end of the table, a scan for late rows finds the new ones too.
    fn new_rows_after(&self) -> Option<i64> {
        let Running { scan, is_rescan, is_for_gained, .. } = self.running.as_ref()?;
        if *is_rescan || Some(scan.after) == self.overlap {
            self.at_end.then_some(self.cursor.sequence)
        } else {
            (!is_for_gained).then_some(scan.after.sequence)
        }
    }

    fn needs_floors(&self) -> bool {
        self.has_many_scheduled || self.commits.kept_rows().is_some()
    }

    /// No scan from the position of this reader will come to the rows up to here.
    pub fn passed_until(&self, reader: Holder) -> Position {
        self.catch_up.get(&reader).map_or(self.cursor, |(at, _)| self.cursor.min(*at))
    }

    /// Whether rows of gained lanes may still lie unseen below the cursor.
    pub fn is_gaining(&self) -> bool {
        self.gained.is_some()
    }

    /// Stops looking for the rows of lanes that are not ours any more.
    pub fn lose(&mut self, lanes: LaneSet) {
        self.gained =
            self.gained.map(|(gained, at)| (gained.minus(lanes), at)).filter(|(gained, _)| !gained.is_empty());
    }

    /// Whether every row that was there has been looked at.
    pub fn has_seen_all(&self) -> bool {
        self.at_end && self.gained.is_none()
    }

    pub fn has_skipped_rows(&self, reader: Holder) -> bool {
        self.catch_up.contains_key(&reader)
    }

    /// The position from which this reader has rows to find below the cursor, also in lanes that were just gained.
    pub fn first_skipped(&self, reader: Holder) -> Option<Position> {
        let of_reader = self.catch_up.get(&reader).map(|(at, _)| *at);
        of_reader.into_iter().chain(self.gained.map(|(_, at)| at)).min()
    }

    pub fn cursor(&self) -> Position {
        self.cursor
    }

    pub fn sweep_began(&self) -> Instant {
        self.sweep_began
    }

    pub fn routed_until(&self) -> i64 {
        self.routed_until
    }

    /// Takes a row that has got its destination. It counts as found before the next read, without a scan.
    pub fn add_routed(&mut self, row: FoundRow) {
        self.routed_until = self.routed_until.max(row.position.sequence);
        self.just_routed.push(row);
    }

    pub fn has_routed_rows(&self) -> bool {
        !self.just_routed.is_empty()
    }

    pub fn take_routed(&mut self, lanes: LaneSet) -> impl Iterator<Item = FoundRow> {
        self.just_routed.drain(..).filter(move |row| lanes.contains(row.lane))
    }

    pub fn expect_due(&mut self, in_us: i64, now: Instant) {
        self.due.expect(in_us, now);
    }

    /// The scan for due rows, if one is expected or if the caller needs it `in_any_case`.
    pub fn next_due_scan(&mut self, in_any_case: bool, limit: u32, now: Instant) -> Option<DueScan> {
        self.due.next_scan(in_any_case, limit, now)
    }

    /// The highest known sequence number, if the next poll is to be preceded by a list of open transactions.
    pub fn ask_for_writers(&mut self, now: Instant) -> Option<i64> {
        self.commits.ask(self.running.as_ref().is_some_and(|running| running.is_urgent), now)
    }

    /// Under an old snapshot or with many scheduled rows, returns the sequence number below which a row can only join its
    /// queue by coming due. The scan for due rows then goes back far enough to show each such row.
    pub fn highest_floor(&mut self, now: Instant) -> Option<i64> {
        let needs_floors = self.needs_floors();
        let committed = self.commits.committed_until().filter(|mark| needs_floors && now < mark.at + REACH_MAX);
        let sees_replays = self.due.reach_back(committed.map(|mark| mark.at));
        committed.filter(|_| sees_replays).map(|mark| mark.sequence)
    }

    /// Takes what a poll says about open transactions, routed rows and due rows. Returns whether more rows are due.
    pub fn polled(&mut self, read: &Read, polled: &Polled, writers: Option<Writers>, now: Instant) -> bool {
        self.commits.answered(writers, now);
        if let Some((scan, after)) = read.scan.zip(self.new_rows_after()) {
            let new = polled.scanned.iter().filter(|row| row.position.sequence > after).count();
            self.has_many_new = new >= scan.limit.min(MANY_NEW) as usize;
        }
        let scheduled = polled.scanned.iter().filter(|row| row.key.is_some() && row.joins_later()).count();
        let has_none_left = read.due.is_some() && polled.next_due_in_us.is_none();
        self.has_many_scheduled = (self.has_many_scheduled && !has_none_left) || scheduled >= MANY_SCHEDULED;
        let routed = polled.scanned.iter().chain(&polled.due).filter(|row| row.destination.is_some());
        self.routed_until = routed.map(|row| row.position.sequence).fold(self.routed_until, i64::max);
        read.due.is_some_and(|scan| self.due.scanned(scan, &polled.due, polled.due_until, polled.next_due_in_us, now))
    }
}
