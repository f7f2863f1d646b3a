//! A batch: the messages from one read of a key queue. A message without a key is a batch of its own.

use std::collections::VecDeque;

use queuebox_core::{Lane, LaneSet, Uuid, message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{Queues, admission::line_of};
use crate::outbox::scheduler::{
    flow::{Flow, LineId, Ticket},
    message::{Loaded, Message, QueueId, Refusal, Stage},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BatchStage {
    Wanted,
    Reading,
    /// The conditions of routes are tested on its row.
    Evaluating,
    Held,
}

pub struct Batch {
    pub destination: usize,
    /// The line of its next message, unless that is not known yet or the batch belongs to no destination.
    pub line: Option<LineId>,
    /// The size of its messages when they were read, which counts in its line.
    pub bytes: u64,
    pub lane: Lane,
    pub stage: BatchStage,
    /// A scan from here finds the queue again.
    pub position: Position,
    pub read_at: Instant,
    /// How many rows its last read brought, and how many the next one is worth.
    pub rows_read: usize,
    pub rows_wanted: usize,
    /// It is being read again, and its line waits for that.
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

impl Batch {
    /// Whether its next message can start in this line.
    pub fn is_ready_in(&self, destination: usize, line: LineId) -> bool {
        self.destination == destination && self.line == Some(line) && self.current.is_none() && !self.waiting.is_empty()
    }

    pub fn move_to(&mut self, line: Option<LineId>, bytes: u64, flows: &mut [Flow]) {
        if let Some(before) = self.line {
            flows[self.destination].remove_batch(before, self.bytes);
        }
        if let Some(line) = line {
            flows[self.destination].add_batch(line, bytes);
        }
        (self.line, self.bytes) = (line, bytes);
    }
}

impl Queues {
    /// Reserves a queue, and its place in the capacity of a destination.
    fn add_batch(&mut self, queue: QueueId, destination: usize, row: (Position, Lane), now: Instant) -> &mut Batch {
        self.loads[destination].batches += 1;
        self.blocked.remove(&queue);
        let batch = Batch {
            destination,
            line: None,
            bytes: 0,
            lane: row.1,
            stage: BatchStage::Held,
            position: row.0,
            read_at: now,
            rows_read: 0,
            rows_wanted: usize::MAX,
            keeps_turn: false,
            waiting: VecDeque::new(),
            current: None,
            started: 0,
            read_again: false,
            refusal: None,
        };
        self.batches.entry(queue).insert_entry(batch).into_mut()
    }

    /// Adds a batch that is to be read.
    pub(super) fn want(
        &mut self,
        flows: &mut [Flow],
        queue: QueueId,
        to: usize,
        line: Option<LineId>,
        row: (Position, Lane),
        now: Instant,
    ) {
        self.add_batch(queue.clone(), to, row, now).move_to(line, 0, flows);
        self.read_again(flows, &queue);
    }

    pub fn remove_batch(&mut self, flows: &mut [Flow], queue: &QueueId) {
        if let Some(mut batch) = self.batches.remove(queue) {
            self.loads[batch.destination].batches -= 1;
            batch.move_to(None, 0, flows);
        }
    }

    /// Drops the messages of a batch that were not published. Its queue is read once the others have ended.
    pub(super) fn read_again(&mut self, flows: &mut [Flow], queue: &QueueId) {
        self.drop_waiting(queue);
        self.end_if_done(flows, queue);
    }

    pub(super) fn drop_waiting(&mut self, queue: &QueueId) {
        let Some(batch) = self.batches.get_mut(queue) else { return };
        batch.read_again = true;
        for dropped in batch.waiting.drain(..) {
            self.loads[batch.destination].bytes -= dropped.bytes;
            self.claims.stop_waiting(dropped.row.id);
        }
    }

    pub(super) fn read_again_where(&mut self, flows: &mut [Flow], matches: impl Fn(&Batch) -> bool) {
        let queues = self.batches.iter().filter(|(_, batch)| matches(batch)).map(|(queue, _)| queue.clone());
        for queue in queues.collect::<Vec<_>>() {
            self.read_again(flows, &queue);
        }
    }

    /// Drops the messages of lanes that are no longer active, except those that have started.
    pub fn drop_lanes(&mut self, flows: &mut [Flow], lanes: LaneSet) {
        self.read_again_where(flows, |batch| lanes.contains(batch.lane));
    }

    fn end_if_done(&mut self, flows: &mut [Flow], queue: &QueueId) {
        match self.batches.get_mut(queue) {
            Some(batch) if batch.started > 0 || !batch.waiting.is_empty() || batch.stage == BatchStage::Evaluating => {}
            Some(batch) if batch.read_again && self.lanes.contains(batch.lane) => {
                batch.stage = BatchStage::Wanted;
                if batch.bytes > 0 {
                    batch.move_to(batch.line, 0, flows);
                }
                self.wanted.push_back(queue.clone());
            }
            Some(batch) => {
                self.loads[batch.destination].ended += 1;
                self.remove_batch(flows, queue);
            }
            None => {}
        }
    }

    pub(super) fn add_message(&mut self, queue: QueueId, row: FoundRow, stage: Stage, ticket: Option<Ticket>) {
        let Some(batch) = self.batches.get_mut(&queue) else { return };
        batch.current = Some(row.position.id);
        batch.started += 1;
        let message = Message {
            row,
            queue,
            destination: batch.destination,
            stage,
            ticket,
            created_at_us: batch.waiting.front().map(|next| next.row.created_at_us),
            read_at: batch.read_at,
            published_at: None,
            failed_attempt: None,
            failure_summary: None,
            may_have_arrived: false,
        };
        self.started.insert(message.row.position.id, message);
    }

    /// Lets the next message of the batch start, if it waited for this one.
    pub(super) fn unblock(&mut self, flows: &mut [Flow], queue: &QueueId, id: Uuid) {
        let Some(batch) = self.batches.get_mut(queue) else { return };
        if batch.current.take_if(|current| *current == id).is_some()
            && let Some(next) = batch.waiting.front()
        {
            let line = line_of(&mut flows[batch.destination], &next.row, &self.config.routes[next.route], batch.line);
            batch.move_to(Some(line), batch.bytes, flows);
            flows[batch.destination].add_ready(line, queue.clone());
        }
    }

    pub fn remove_message(&mut self, flows: &mut [Flow], id: Uuid) -> Option<Message> {
        let message = self.started.remove(&id)?;
        self.claims.release(id);
        self.just_ended.insert(id);
        self.batches.get_mut(&message.queue)?.started -= 1;
        self.unblock(flows, &message.queue, id);
        self.end_if_done(flows, &message.queue);
        Some(message)
    }

    /// Holds a row until its routing or its outcome is written.
    pub fn start_in_router(&mut self, row: FoundRow, stage: Stage, now: Instant) {
        let queue = QueueId::Single(row.position.id);
        self.add_batch(queue.clone(), self.router(), (row.position, row.lane), now);
        self.add_message(queue, row, stage, None);
    }

    /// Reads the payload of a row whose route depends on a condition.
    pub fn read_for_router(&mut self, flows: &mut [Flow], row: &FoundRow, now: Instant) {
        self.want(flows, QueueId::Single(row.position.id), self.router(), None, (row.position, row.lane), now);
    }

    pub fn begin_evaluation(&mut self, id: Uuid, bytes: u64) {
        let router = self.router();
        self.loads[router].bytes += bytes;
        if let Some(batch) = self.batches.get_mut(&QueueId::Single(id)) {
            batch.stage = BatchStage::Evaluating;
        }
    }

    /// Frees the memory of an evaluation. Returns whether it was the last one that was running.
    pub fn end_evaluation(&mut self, bytes: u64) -> bool {
        let router = self.router();
        self.loads[router].bytes -= bytes;
        self.wanted.extend(self.wanted_later.drain(..));
        self.loads[router].bytes == 0
    }
}
