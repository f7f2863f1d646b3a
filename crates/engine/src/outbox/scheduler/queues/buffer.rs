//! A buffer: the messages from one read of a key queue. A message without a key is a buffer of its own.

use std::collections::VecDeque;

use queuebox_core::{Lane, LaneSet, Uuid, message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{Outlet, Queues};
use crate::outbox::scheduler::{
    flow::Cohort,
    message::{Holder, Loaded, Message, QueueId, Refusal, Stage},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BufferStage {
    Wanted,
    Reading,
    /// The conditions of routes are tested on its row.
    Evaluating,
    Held,
    /// It waits in its ready queue without rows, and is read when its turn is near.
    Parked,
}

pub struct KeyBuffer {
    pub holder: Holder,
    /// The cohort of its next message, unless that is not known yet or the buffer belongs to no destination.
    pub cohort: Option<Cohort>,
    /// The size of its messages when they were read, which counts in its cohort.
    pub bytes: u64,
    pub lane: Lane,
    pub stage: BufferStage,
    /// A scan from here finds the queue again.
    pub position: Position,
    pub read_at: Instant,
    pub fresh_until: Instant,
    /// The average size of the rows of its last read, and the URL of the first. They tell what fits into a request.
    pub row_bytes: Option<u64>,
    pub url: Option<u64>,
    /// How many rows its last read brought, and how many the next one is worth.
    pub rows_read: usize,
    pub rows_wanted: usize,
    /// It has no rows, but stays in its ready queue.
    pub keeps_turn: bool,
    /// Messages that were not published yet, in order.
    pub waiting: VecDeque<Loaded>,
    /// The started message that the others wait for.
    pub current: Option<Uuid>,
    /// The number of its messages that have started and are not written yet.
    pub started: u32,
    /// The queue may hold more than was read.
    pub read_again: bool,
    /// A row of it that the database refuses to write.
    pub refusal: Option<Box<Refusal>>,
}

impl KeyBuffer {
    /// Whether it must be read before its next message can start. That is also so after `batch.maxWait`, for the rows that
    /// its key has got meanwhile.
    pub fn is_stale(&self, now: Instant) -> bool {
        let is_old = |next: &Loaded| now > self.fresh_until || next.waits_until.is_some_and(|at| at <= now);
        self.stage == BufferStage::Parked || self.waiting.front().is_some_and(is_old)
    }

    pub fn is_being_read(&self) -> bool {
        matches!(self.stage, BufferStage::Wanted | BufferStage::Reading)
    }

    pub fn move_to(&mut self, cohort: Option<Cohort>, bytes: u64, outlets: &mut [Outlet]) {
        let Holder::Destination(to) = self.holder else { return };
        self.cohort.inspect(|before| outlets[to].remove_buffer(*before, self.bytes));
        cohort.inspect(|cohort| outlets[to].add_buffer(*cohort, bytes));
        (self.cohort, self.bytes) = (cohort, bytes);
    }
}

impl Queues {
    /// Reserves a queue, which counts in the capacity of its holder.
    fn add_buffer(
        &mut self,
        queue: QueueId,
        holder: Holder,
        cohort: Option<Cohort>,
        row: (Position, Lane),
        now: Instant,
    ) {
        self.loads[holder].buffers += 1;
        self.blocked.remove(&queue);
        let buffer = KeyBuffer {
            holder,
            cohort: None,
            bytes: 0,
            lane: row.1,
            stage: BufferStage::Held,
            position: row.0,
            read_at: now,
            fresh_until: now,
            row_bytes: None,
            url: None,
            rows_read: 0,
            rows_wanted: usize::MAX,
            keeps_turn: false,
            waiting: VecDeque::new(),
            current: None,
            started: 0,
            read_again: false,
            refusal: None,
        };
        self.buffers.entry(queue).insert_entry(buffer).into_mut().move_to(cohort, 0, &mut self.outlets);
    }

    /// Adds a buffer that is to be read.
    pub(super) fn want(
        &mut self,
        queue: QueueId,
        to: Holder,
        cohort: Option<Cohort>,
        row: (Position, Lane),
        now: Instant,
    ) {
        self.add_buffer(queue.clone(), to, cohort, row, now);
        self.read_again(&queue);
    }

    pub fn remove_buffer(&mut self, queue: &QueueId) {
        if let Some(mut buffer) = self.buffers.remove(queue) {
            self.loads[buffer.holder].buffers -= 1;
            if let (Holder::Destination(to), BufferStage::Reading, true) =
                (buffer.holder, buffer.stage, buffer.keeps_turn)
            {
                self.outlets[to].futile_reads += 1;
            }
            buffer.move_to(None, 0, &mut self.outlets);
        }
    }

    /// Drops the messages of a buffer that were not published. Its queue is read once the others have ended.
    pub(super) fn read_again(&mut self, queue: &QueueId) {
        self.drop_waiting(queue);
        self.end_if_done(queue);
    }

    pub(super) fn drop_waiting(&mut self, queue: &QueueId) {
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        buffer.read_again = true;
        for dropped in buffer.waiting.drain(..) {
            self.loads[buffer.holder].bytes -= dropped.bytes;
            self.claims.stop_waiting(dropped.row.id);
        }
    }

    pub(super) fn queues_where(&self, matches: impl Fn(&KeyBuffer) -> bool) -> Vec<QueueId> {
        self.buffers.iter().filter(|(_, buffer)| matches(buffer)).map(|(queue, _)| queue.clone()).collect()
    }

    pub(super) fn read_again_where(&mut self, matches: impl Fn(&KeyBuffer) -> bool) {
        self.queues_where(matches).iter().for_each(|queue| self.read_again(queue));
    }

    /// Drops the messages of lanes that are no longer active, except those that have started.
    pub fn drop_lanes(&mut self, lanes: LaneSet) {
        self.read_again_where(|buffer| lanes.contains(buffer.lane));
    }

    fn end_if_done(&mut self, queue: &QueueId) {
        match self.buffers.get_mut(queue) {
            Some(buffer)
                if buffer.started > 0 || !buffer.waiting.is_empty() || buffer.stage == BufferStage::Evaluating => {}
            Some(buffer) if buffer.read_again && self.lanes.contains(buffer.lane) => {
                buffer.stage = BufferStage::Wanted;
                if buffer.bytes > 0 {
                    buffer.move_to(buffer.cohort, 0, &mut self.outlets);
                }
                let list = if buffer.keeps_turn { &mut self.wanted_for_turns } else { &mut self.wanted };
                list.push_back(queue.clone());
            }
            Some(buffer) => {
                self.loads[buffer.holder].ended += 1;
                self.remove_buffer(queue);
            }
            None => {}
        }
    }

    pub(super) fn add_message(&mut self, queue: QueueId, row: FoundRow, stage: Stage) {
        let Some(buffer) = self.buffers.get_mut(&queue) else { return };
        buffer.current = Some(row.position.id);
        buffer.started += 1;
        let message = Message {
            row,
            queue,
            holder: buffer.holder,
            stage,
            flight: None,
            created_at_us: None,
            expires_at: None,
            read_at: buffer.read_at,
            published_at: None,
            failed_attempt: None,
            failure_summary: None,
            may_have_arrived: false,
        };
        self.started.insert(message.row.position.id, message);
    }

    /// Lets the next message of the buffer start, if it waited for this one.
    pub(super) fn unblock(&mut self, queue: &QueueId, id: Uuid) {
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        if buffer.current.take_if(|current| *current == id).is_some()
            && let Some(next) = buffer.waiting.front()
        {
            let cohort =
                self.outlets[next.destination].cohort_of(&next.row, &self.config.routes[next.route], buffer.cohort);
            self.outlets[next.destination].add_ready(cohort, queue.clone(), false);
            buffer.move_to(Some(cohort), buffer.bytes, &mut self.outlets);
        }
    }

    pub fn remove_message(&mut self, id: Uuid) -> Option<Message> {
        let message = self.started.remove(&id)?;
        self.claims.release(id);
        self.just_ended.insert(id);
        self.buffers.get_mut(&message.queue)?.started -= 1;
        self.unblock(&message.queue, id);
        self.end_if_done(&message.queue);
        Some(message)
    }

    /// Holds a row until its routing or its outcome is written.
    pub fn start_in_router(&mut self, row: FoundRow, stage: Stage, now: Instant) {
        let queue = QueueId::Single(row.position.id);
        self.add_buffer(queue.clone(), Holder::Router, None, (row.position, row.lane), now);
        self.add_message(queue, row, stage);
    }

    /// Reads the payload of a row whose route depends on a condition.
    pub fn read_for_router(&mut self, row: &FoundRow, now: Instant) {
        self.want(QueueId::Single(row.position.id), Holder::Router, None, (row.position, row.lane), now);
    }

    pub fn begin_evaluation(&mut self, id: Uuid, bytes: u64) {
        self.loads[Holder::Router].bytes += bytes;
        if let Some(buffer) = self.buffers.get_mut(&QueueId::Single(id)) {
            buffer.stage = BufferStage::Evaluating;
        }
    }

    /// Frees the memory of an evaluation. Returns whether it was the last one that was running.
    pub fn end_evaluation(&mut self, bytes: u64) -> bool {
        self.loads[Holder::Router].bytes -= bytes;
        self.wanted.extend(self.wanted_later.drain(..));
        self.loads[Holder::Router].bytes == 0
    }
}
