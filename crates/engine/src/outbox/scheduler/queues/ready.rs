//! The keys that wait for a permit, in one queue for each cohort of a destination.

use std::{
    collections::VecDeque,
    ops::{Index, IndexMut},
};

use queuebox_core::message::Position;
use tokio::time::Instant;

use super::{
    divisions::RequestSize,
    freshness::{Filling, StartRate},
    probes::{ProbedRetries, Sample},
};
use crate::outbox::scheduler::{
    flow::{Cohort, Demand, Kind},
    message::QueueId,
    position::earliest,
};

#[derive(Default)]
pub struct ReadyQueue {
    /// The keys whose next message can start. An entry may be out of date.
    pub to_publish: VecDeque<QueueId>,
    /// How many keys have joined its end since it was sorted by partition.
    pub unsorted: usize,
    /// The next message of these waits for its turn to be claimed.
    pub to_claim: VecDeque<QueueId>,
    /// All buffers of the cohort, and their size when they were read.
    pub buffers: usize,
    pub bytes: u64,
    /// The part of them that is in requests.
    pub sending: Sending,
    /// The size of the last row that was read, which stands for those that were not.
    pub row_bytes: u64,
    pub starts: StartRate,
    pub filling: Option<Filling>,
    /// A scan from here finds the rows that were left in the table.
    pub skipped: Option<Position>,
    /// The same for the rows that were skipped since the last scan began. That scan does not pass them.
    pub just_skipped: Option<Position>,
}

#[derive(Clone, Copy, Default)]
pub struct Sending {
    pub buffers: usize,
    pub bytes: u64,
}

impl ReadyQueue {
    pub fn len(&self) -> usize {
        self.to_publish.len() + self.to_claim.len()
    }

    pub fn keys(&self) -> impl Iterator<Item = &QueueId> {
        self.to_claim.iter().chain(&self.to_publish)
    }

    pub fn skip_from(&mut self, position: Option<Position>) {
        self.skipped = earliest(self.skipped, position);
        self.just_skipped = earliest(self.just_skipped, position);
    }
}

/// The messages of one group.
#[derive(Default)]
pub struct Group {
    pub cohorts: [ReadyQueue; Kind::ALL.len()],
    /// Untried rows up to here are the backlog.
    pub backlog_end: Option<Position>,
    pub sample: Sample,
    pub probed_retries: ProbedRetries,
    pub request_size: RequestSize,
    /// The cohort that last had its regular turn to be probed, and the probes of new arrivals since then.
    probe_turn: (Kind, u32),
    backlog_end_at_last_probe: Option<Position>,
    /// Since when it has had messages that could not start.
    waiting_since: Option<Instant>,
}

impl Group {
    /// Makes all untried rows that were skipped so far the backlog.
    pub fn begin_backlog(&mut self) {
        let [new, backlog, ..] = &mut self.cohorts;
        backlog.skip_from(new.skipped.take());
        new.just_skipped = None;
        self.backlog_end = self.backlog_end.max(self.sample.last_position());
        (self.probe_turn, self.backlog_end_at_last_probe) = Default::default();
        self.probed_retries = ProbedRetries::default();
    }

    /// The cohort that the next probe comes from. Cohorts take turns, but a new arrival goes first.
    pub fn cohort_to_probe(&self) -> Option<Kind> {
        let mut kinds = Kind::ALL;
        kinds.rotate_left(self.probe_turn.0 as usize + 1);
        self.probes_arrival().then_some(Kind::Sample).into_iter().chain(kinds).find(|kind| self.has_messages(*kind))
    }

    /// Arrivals get only two probes in a row, because they may all be of a tenant that fails.
    pub fn probes_arrival(&self) -> bool {
        self.backlog_end > self.backlog_end_at_last_probe && self.probe_turn.1 < 2
    }

    pub fn first_skipped(&self) -> Option<Position> {
        self.cohorts.iter().filter_map(|cohort| cohort.skipped).min()
    }

    pub fn probe_started(&mut self, kind: Kind, row: Position) {
        if kind == Kind::Retry {
            self.probed_retries.add(row);
        }
        if kind == Kind::Sample && self.probes_arrival() {
            self.probe_turn.1 += 1;
            self.backlog_end_at_last_probe = self.backlog_end;
        } else {
            self.probe_turn = (kind, 0);
        }
    }

    fn has_messages(&self, kind: Kind) -> bool {
        let ready = &self.cohorts[kind as usize];
        ready.buffers > ready.sending.buffers
            || ready.skipped.is_some()
            || (kind == Kind::Sample && self.sample.newest_until(self.backlog_end).is_some())
    }

    /// Drops what is out of date. It runs before each scan.
    pub fn review(&mut self, now: Instant) {
        self.cohorts.iter_mut().for_each(|ready| ready.just_skipped = None);
        let has_skipped = self.first_skipped().is_some();
        self.sample.forget_until(self.first_skipped());
        let waits = has_skipped || self.cohorts.iter().any(|ready| ready.len() > 0);
        self.waiting_since = waits.then_some(self.waiting_since.unwrap_or(now));
    }
}

/// The groups of a destination, by the indexes that flow control gives them.
#[derive(Default)]
pub struct ReadyQueues {
    pub groups: Vec<Group>,
    /// The group that gets the next probe while all are down.
    pub group_to_probe: Option<usize>,
}

impl ReadyQueues {
    /// Adds the group if it is new.
    pub fn group(&mut self, index: usize) -> &mut Group {
        if index >= self.groups.len() {
            self.groups.resize_with(index + 1, Group::default);
        }
        &mut self.groups[index]
    }
}

impl Index<Cohort> for ReadyQueues {
    type Output = ReadyQueue;

    fn index(&self, id: Cohort) -> &ReadyQueue {
        &self.groups[id.group].cohorts[id.kind as usize]
    }
}

impl IndexMut<Cohort> for ReadyQueues {
    fn index_mut(&mut self, id: Cohort) -> &mut ReadyQueue {
        &mut self.group(id.group).cohorts[id.kind as usize]
    }
}

impl Demand for ReadyQueues {
    fn is_ready(&self, id: Cohort) -> bool {
        self[id].len() > 0
    }

    fn has_messages(&self, id: Cohort) -> bool {
        self.groups.get(id.group).is_some_and(|group| group.has_messages(id.kind))
    }

    fn has_best_probe(&self, id: Cohort, of_all_groups: bool) -> bool {
        (!of_all_groups || self.group_to_probe == Some(id.group))
            && self.groups.get(id.group).and_then(Group::cohort_to_probe) == Some(id.kind)
    }

    fn waiting_since(&self, group: usize) -> Option<Instant> {
        self.groups.get(group)?.waiting_since
    }
}
