//! A group of messages, and the lines in which they wait.
//!
//! When the breaker of a group opens, nothing tells an outage from a backlog of messages that are all refused. So the
//! messages that wait become the *backlog*, which gets a line and a breaker of its own. If only that backlog fails,
//! later messages pass it.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{Lane, message::Position};
use tokio::time::Instant;

use super::{breaker::Breaker, scope::Scope};
use crate::outbox::scheduler::{message::QueueId, position::earliest};

/// How long the failures of a group without messages are remembered. It outlasts the longest default back-off.
const REMEMBERED_FOR: Duration = Duration::from_secs(15 * 60);

/// What the messages of a line have been through.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Kind {
    /// Their first attempt is still to come.
    #[default]
    New,
    /// The same, but they have waited for an open breaker. They are read from the oldest on.
    Backlog,
    /// They have failed before.
    Retry,
    /// They are of the backlog, and are read from its end. They are the least like those that opened the breaker.
    Newest,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::New, Self::Backlog, Self::Retry, Self::Newest];
}

/// The messages of one kind in one group.
#[derive(Default)]
pub struct Line {
    /// Batches in memory, and their size when they were read.
    pub batches: usize,
    pub bytes: u64,
    pub in_flight: usize,
    pub ready: Ready,
    pub waits_for_turn: bool,
    /// A scan from here finds the rows that were left in the table.
    pub skipped: Option<Position>,
    /// The same for the rows that were skipped since the last scan began. That scan does not pass them.
    pub just_skipped: Option<Position>,
    /// One of its messages has succeeded since the breaker of its group last opened.
    pub has_succeeded: bool,
    pub failures_in_a_row: usize,
}

/// The batches of a line whose next message can start. An entry may be out of date.
#[derive(Default)]
pub struct Ready {
    pub to_publish: VecDeque<QueueId>,
    /// The next message of these waits for its turn to be claimed.
    pub to_claim: VecDeque<QueueId>,
}

impl Line {
    pub fn has_just_succeeded(&self) -> bool {
        self.has_succeeded && self.failures_in_a_row == 0
    }

    pub fn ready_batches(&self) -> usize {
        self.ready.to_publish.len() + self.ready.to_claim.len()
    }

    pub fn skip_from(&mut self, position: Option<Position>) {
        self.skipped = earliest(self.skipped, position);
        self.just_skipped = earliest(self.just_skipped, position);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum GroupName {
    /// A value of `groupBy`. It is empty for messages that have none.
    Value(Arc<str>),
    /// A queue, stream or partition of a broker. Its messages form a group while it has an outage.
    Part(Arc<str>),
}

impl Default for GroupName {
    fn default() -> Self {
        Self::Value(Arc::default())
    }
}

#[derive(Default)]
pub struct Group {
    pub name: GroupName,
    pub scope: Scope,
    /// The end of the pause that the receiver asked for.
    pub throttled_until: Option<Instant>,
    pub lines: [Line; Kind::ALL.len()],
    pub backlog_breaker: Breaker,
    /// Untried rows up to here are the backlog.
    pub backlog_end: Option<Position>,
    /// The last untried rows that were skipped. Scans only go forwards, so they could not find these quickly.
    pub newest: BTreeMap<Position, (QueueId, Lane)>,
    /// The line that last had its regular turn to be probed, and the probes of new arrivals since then.
    probe_turn: (Kind, u32),
    backlog_end_at_last_probe: Option<Position>,
    /// Attempts that failed since the last success, and the number of the first of these requests.
    pub failures: u32,
    pub first_failure: u64,
    /// Its last request succeeded, or failed quickly.
    pub does_not_hang: bool,
    /// The last run of failures in which the breaker of the destination has counted this group.
    pub counted_in_run: Option<u64>,
    pub last_failure: Option<(String, Instant)>,
    /// Since when it has had messages that could not start.
    pub waiting_since: Option<Instant>,
}

impl Group {
    pub fn line(&self, kind: Kind) -> &Line {
        &self.lines[kind as usize]
    }

    pub fn is_part(&self) -> bool {
        matches!(self.name, GroupName::Part(_))
    }

    /// Makes all untried rows that were skipped so far the backlog.
    pub fn begin_backlog(&mut self) {
        let [new, backlog, ..] = &mut self.lines;
        backlog.skip_from(new.skipped.take());
        new.just_skipped = None;
        self.lines.iter_mut().for_each(|line| line.has_succeeded = false);
        self.backlog_end = self.backlog_end.max(self.last_skipped());
        (self.probe_turn, self.backlog_end_at_last_probe) = Default::default();
    }

    pub fn newest_of_backlog(&self) -> Option<Position> {
        self.newest.range(..=self.backlog_end?).next_back().map(|(position, _)| *position)
    }

    /// The line that the next probe comes from. Lines take turns, but a new arrival goes first.
    pub fn line_to_probe(&self) -> Option<Kind> {
        let mut kinds = Kind::ALL;
        kinds.rotate_left(self.probe_turn.0 as usize + 1);
        self.probes_arrival().then_some(Kind::Newest).into_iter().chain(kinds).find(|kind| self.has_messages(*kind))
    }

    /// Arrivals get only two probes in a row, because they may all be of a tenant that fails.
    pub fn probes_arrival(&self) -> bool {
        self.backlog_end > self.backlog_end_at_last_probe && self.probe_turn.1 < 2
    }

    pub fn probe_started(&mut self, kind: Kind, now: Instant) {
        self.scope.breaker.schedule_next_probe(now);
        self.backlog_breaker.schedule_next_probe(now);
        if kind == Kind::Newest && self.probes_arrival() {
            self.probe_turn.1 += 1;
            self.backlog_end_at_last_probe = self.backlog_end;
        } else {
            self.probe_turn = (kind, 0);
        }
    }

    pub fn close_breakers(&mut self, success: Option<u64>) {
        if self.scope.breaker.is_open() {
            self.lines[Kind::Newest as usize].failures_in_a_row = 0;
        }
        self.scope.breaker.close(success);
        self.backlog_breaker.close(success);
    }

    pub fn is_throttled(&self, now: Instant) -> bool {
        self.throttled_until.is_some_and(|until| now < until)
    }

    /// Whether its own breakers or `Retry-After` hold the messages of this kind.
    pub fn holds(&self, kind: Kind, now: Instant) -> bool {
        self.is_throttled(now)
            || self.scope.breaker.is_open()
            || (kind == Kind::Backlog && self.backlog_breaker.is_open())
    }

    pub fn has_messages(&self, kind: Kind) -> bool {
        let line = self.line(kind);
        line.batches > line.in_flight
            || line.skipped.is_some()
            || (kind == Kind::Newest && self.newest_of_backlog().is_some())
    }

    pub fn is_in_memory(&self) -> bool {
        self.lines.iter().any(|line| line.batches > 0 || line.in_flight > 0 || line.waits_for_turn)
    }

    pub fn first_skipped(&self) -> Option<Position> {
        self.lines.iter().filter_map(|line| line.skipped).min()
    }

    pub fn last_skipped(&self) -> Option<Position> {
        self.newest.keys().next_back().copied()
    }

    /// Drops what is out of date. It runs before each scan.
    pub fn review(&mut self, now: Instant) {
        self.scope.limiter.end_idle_pace(now);
        self.lines.iter_mut().for_each(|line| line.just_skipped = None);
        let has_skipped = self.first_skipped().is_some();
        if !has_skipped {
            self.newest.clear();
        }
        let waits = has_skipped || self.lines.iter().any(|line| line.ready_batches() > 0);
        self.waiting_since = waits.then_some(self.waiting_since.unwrap_or(now));
    }

    pub fn is_in_trouble(&self, now: Instant) -> bool {
        let is_recent = self.last_failure.as_ref().is_some_and(|(_, at)| now < *at + REMEMBERED_FOR);
        self.is_throttled(now) || (is_recent && (self.failures > 0 || self.scope.limiter.slowdown().is_some()))
    }
}
