//! What is known about the receiver of one group.
//!
//! When the breaker of a group opens, nothing tells an outage from a backlog of messages that are all refused. So the
//! messages that wait become the *backlog*, which gets a cohort and a breaker of its own. If only that backlog fails,
//! later messages pass it.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{breaker::Breaker, scope::Scope};

/// How long the failures of a group without messages are remembered. It outlasts the longest default back-off.
const REMEMBERED_FOR: Duration = Duration::from_secs(15 * 60);

/// What the messages of a cohort have been through.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Their first attempt is still to come.
    #[default]
    New,
    /// The same, but they have waited for an open breaker. They are read from the oldest on.
    Backlog,
    /// They have failed before.
    Retry,
    /// They are of the backlog, but not from its front, so they are the least like those that opened the breaker.
    Sample,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::New, Self::Backlog, Self::Retry, Self::Sample];
}

/// The requests of one cohort.
#[derive(Default)]
pub struct Record {
    pub in_flight: usize,
    pub has_asked: bool,
    /// One of its messages has succeeded since the breaker of its group last opened.
    pub has_succeeded: bool,
    pub failures_in_a_row: usize,
}

/// What the queues need to know about a group before a scan.
pub struct GroupView {
    pub index: usize,
    /// One of its cohorts has a permit, or has asked for one.
    pub is_busy: bool,
    pub is_in_trouble: bool,
    /// Whether a breaker or `Retry-After` holds each [`Kind`].
    pub holds: [bool; Kind::ALL.len()],
    /// The breaker of the destination is due for a probe, and this group may send it.
    pub may_probe_for_all: bool,
    pub is_failing: bool,
    pub failed_at: Option<Instant>,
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
    pub cohorts: [Record; Kind::ALL.len()],
    pub backlog_breaker: Breaker,
    /// How many more messages of the backlog may fail before that counts for a breaker.
    pub excused_failures: u32,
    /// Attempts that failed since the last success, and the number of the first of these requests.
    pub failures: u32,
    pub first_failure: u64,
    /// Its last request succeeded, or failed quickly.
    pub does_not_hang: bool,
    /// The stored records say that it hangs.
    pub is_said_to_hang: bool,
    /// It belongs to the [crowd](super::crowd).
    pub is_in_crowd: bool,
    /// The last run of failures in which the breaker of the destination has counted this group.
    pub counted_in_run: Option<u64>,
    pub last_failure: Option<(queuebox_core::ErrorText, Instant)>,
}

impl Group {
    pub fn cohort(&self, kind: Kind) -> &Record {
        &self.cohorts[kind as usize]
    }

    pub fn is_part(&self) -> bool {
        matches!(self.name, GroupName::Part(_))
    }

    pub fn forget_successes(&mut self) {
        self.cohorts.iter_mut().for_each(|cohort| cohort.has_succeeded = false);
        self.excused_failures = 0;
    }

    pub fn close_breakers(&mut self, success: Option<u64>) {
        if self.scope.breaker.is_open() {
            self.cohorts[Kind::Sample as usize].failures_in_a_row = 0;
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

    pub fn is_in_trouble(&self, now: Instant) -> bool {
        let is_recent = self.last_failure.as_ref().is_some_and(|(_, at)| now < *at + REMEMBERED_FOR);
        self.is_throttled(now) || (is_recent && (self.failures > 0 || self.scope.limiter.slowdown().is_some()))
    }
}
