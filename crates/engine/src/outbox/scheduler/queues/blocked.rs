//! What is known of the queues that were read and left in the table. An entry that is wrong or missing costs time,
//! never order.
//!
//! - A scan shows neither the front of a queue nor its group. The map knows both, which saves a read for each row.
//! - Users can discard a dead letter or a retry that blocks a key. That leaves nothing for a scan to find, so the worker
//!   asks in turn whether these rows are still there.

use std::{collections::VecDeque, time::Duration};

use foldhash::HashSet;
use queuebox_core::{Lane, message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use crate::outbox::{
    holds::Holds,
    questions::Questions,
    scheduler::{Map, flow::GroupName, message::QueueId},
};

/// An entry that no question checks is dropped after this time, because users may edit or delete the front of a queue.
const CACHED_FOR: Duration = Duration::from_secs(60);
const ASK_EVERY: Duration = Duration::from_secs(1);
/// One poll asks about this many rows at most.
const ASKED_ROWS_MAX: usize = 1_000;
/// The database reads the payload of a retry to measure it. The questions of a poll end after this many bytes.
const ASKED_BYTES_MAX: u64 = 1 << 20;

/// Why the first row of a queue waits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// Its cohort is held or full.
    Cohort,
    /// It goes to another destination than later rows of its key, or its last request is paused.
    Destination,
    /// It is not due yet.
    Retry { bytes: u64 },
    /// It is a dead letter that holds its key.
    DeadLetter,
}

/// The first row of a queue.
pub struct Front {
    pub position: Position,
    pub lane: Lane,
    pub reason: Reason,
    /// Its group, and whether it has failed before. A dead letter is in no cohort.
    pub cohort: Option<(GroupName, bool)>,
    pub read_at: Instant,
}

impl Front {
    fn is_asked_about(&self) -> bool {
        matches!(self.reason, Reason::Retry { .. } | Reason::DeadLetter)
    }
}

pub struct BlockedKeys {
    /// Each front with the generation in which it was read. Only those of the current one hide later rows from scans.
    fronts: Map<QueueId, (Front, u64)>,
    generation: u64,
    capacity: usize,
    /// Entries with [`Reason::Cohort`] that were added since those last had to make room.
    added_for_cohorts: usize,
    /// The queues that the current round of questions has still to ask about, and those of the running poll.
    to_ask: VecDeque<QueueId>,
    asked: Vec<(QueueId, Position, Reason)>,
    next_questions_at: Option<Instant>,
}

impl BlockedKeys {
    pub fn new(capacity: usize) -> Self {
        Self {
            fronts: Map::default(),
            generation: 0,
            capacity,
            added_for_cohorts: 0,
            to_ask: VecDeque::new(),
            asked: Vec::new(),
            next_questions_at: None,
        }
    }

    /// When the map is full, the entries of cohorts make room first. The sweep takes care of keys that still do not fit.
    pub fn insert(&mut self, queue: QueueId, front: Front) {
        if self.fronts.len() >= self.capacity && self.added_for_cohorts * 8 >= self.capacity {
            self.fronts.retain(|_, (front, _)| front.reason != Reason::Cohort);
            self.added_for_cohorts = 0;
        }
        if self.fronts.len() < self.capacity {
            self.added_for_cohorts += usize::from(front.reason == Reason::Cohort);
            if front.is_asked_about() {
                self.next_questions_at.get_or_insert(front.read_at + ASK_EVERY);
            }
            self.fronts.insert(queue, (front, self.generation));
        }
    }

    pub fn remove(&mut self, queue: &QueueId) {
        if !self.fronts.is_empty() {
            self.fronts.remove(queue);
        }
    }

    /// Whether a scan can pass this row. The first row of its queue is found by itself, and its buffer takes the others.
    pub fn blocks(&self, queue: &QueueId, row: &FoundRow) -> bool {
        self.fronts.get(queue).is_some_and(|(front, generation)| {
            *generation == self.generation
                && front.reason != Reason::Cohort
                && front.position.sequence < row.position.sequence
        })
    }

    /// Like [`blocks`](Self::blocks), but it also believes an entry that a sweep is about to check.
    pub fn is_behind_front(&self, queue: &QueueId, row: &FoundRow) -> bool {
        self.fronts.get(queue).is_some_and(|(front, _)| front.reason != Reason::Cohort && front.position < row.position)
    }

    /// Whether this row hides the later rows of its queue from scans.
    pub fn waits_for(&self, queue: &QueueId, row: Position) -> bool {
        self.fronts.get(queue).is_some_and(|(front, _)| front.reason != Reason::Cohort && front.position == row)
    }

    pub fn front_of(&self, queue: &QueueId) -> Option<Position> {
        self.fronts.get(queue).map(|(front, _)| front.position)
    }

    pub fn cohort_of(&self, queue: &QueueId) -> Option<&(GroupName, bool)> {
        self.fronts.get(queue)?.0.cohort.as_ref()
    }

    /// Makes the next scan read each blocked queue again.
    pub fn distrust(&mut self) {
        self.generation += 1;
    }

    /// Notes that a scan has seen this row. While it is the front of its queue, its group need not be read again.
    pub fn confirm(&mut self, queue: &QueueId, row: Position, now: Instant) {
        let entry = self.fronts.get_mut(queue);
        if let Some((front, generation)) = entry.filter(|(it, _)| it.reason == Reason::Cohort && it.position == row) {
            (front.read_at, *generation) = (now, self.generation);
        }
    }

    /// A sweep may take longer than [`CACHED_FOR`], so what the last one has seen stays in any case.
    pub fn expire(&mut self, now: Instant) {
        self.fronts
            .retain(|_, (it, seen)| it.is_asked_about() || *seen == self.generation || now < it.read_at + CACHED_FOR);
    }

    pub fn next_questions_at(&self) -> Option<Instant> {
        self.next_questions_at
    }

    /// Adds the rows whose turn it is to the questions.
    pub fn ask(&mut self, questions: &mut Questions, now: Instant) {
        self.asked.clear();
        if self.next_questions_at.is_none_or(|at| now < at) {
            return;
        }
        if self.to_ask.is_empty() {
            let open = self.fronts.iter().filter(|(_, (front, _))| front.is_asked_about());
            self.to_ask = open.map(|(queue, _)| queue.clone()).collect();
        }
        self.next_questions_at = (!self.to_ask.is_empty()).then_some(now + ASK_EVERY);
        let mut read = 0;
        while self.asked.len() < ASKED_ROWS_MAX
            && read < ASKED_BYTES_MAX
            && let Some(queue) = self.to_ask.pop_front()
        {
            let (Some((front, _)), QueueId::Key(of_key)) = (self.fronts.get(&queue), &queue) else { continue };
            match front.reason {
                Reason::DeadLetter => questions.held_keys.push(of_key.key.clone()),
                Reason::Retry { bytes } => {
                    questions.retries.push(front.position.id);
                    read += bytes;
                }
                Reason::Cohort | Reason::Destination => continue,
            }
            self.asked.push((queue, front.position, front.reason));
        }
    }

    /// Removes and returns the queues whose first row the answers lack, and those of lanes that are not ours.
    pub fn take_released(
        &mut self,
        questions: &Questions,
        holds: &Holds,
        is_ours: impl Fn(Lane) -> bool,
    ) -> Vec<(QueueId, Front)> {
        let pending: HashSet<_> = questions.pending_retries.iter().collect();
        let released = self.asked.drain(..).filter_map(|(queue, position, reason)| {
            let is_there = match &queue {
                QueueId::Key(queue) if reason == Reason::DeadLetter => holds.end_of(queue) == Some(position),
                _ => pending.contains(&position.id),
            };
            if is_there && is_ours(self.fronts.get(&queue)?.0.lane) {
                return None;
            }
            self.fronts.remove(&queue).map(|(front, _)| (queue, front))
        });
        released.collect()
    }
}
