//! Everything that can happen to a buffer.
//!
//! > A buffer changes only in this module, together with the sums that count it.
//!
//! Other modules decide what is to happen. They can look at a [`KeyBuffer`], but never get a mutable one.

mod key_buffer;

use queuebox_core::{Lane, LaneSet, Uuid, message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use self::key_buffer::Membership;
pub use self::key_buffer::{KeyBuffer, ReadRows};
use super::{Outlet, Queues};
use crate::outbox::scheduler::{
    Map,
    flow::Cohort,
    message::{Holder, Loaded, Message, QueueId, Refusal, Stage},
};

/// The buffer of each queue that has one.
#[derive(Default)]
pub struct Buffers {
    by_queue: Map<QueueId, KeyBuffer>,
}

impl Buffers {
    pub fn get(&self, queue: &QueueId) -> Option<&KeyBuffer> {
        self.by_queue.get(queue)
    }

    pub fn contains_key(&self, queue: &QueueId) -> bool {
        self.by_queue.contains_key(queue)
    }

    pub fn len(&self) -> usize {
        self.by_queue.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_queue.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&QueueId, &KeyBuffer)> {
        self.by_queue.iter()
    }

    pub fn values(&self) -> impl Iterator<Item = &KeyBuffer> {
        self.by_queue.values()
    }

    pub fn queues_where(&self, matches: impl Fn(&KeyBuffer) -> bool) -> Vec<QueueId> {
        self.iter().filter(|(_, buffer)| matches(buffer)).map(|(queue, _)| queue.clone()).collect()
    }

    fn get_mut(&mut self, queue: &QueueId) -> Option<&mut KeyBuffer> {
        self.by_queue.get_mut(queue)
    }
}

/// Corrects the sums of cohorts after a buffer has changed.
fn recount(outlets: &mut [Outlet], before: Option<Membership>, after: Option<Membership>) {
    if let Some(Membership { destination, cohort, bytes }) = before {
        outlets[destination].remove_buffer(cohort, bytes);
    }
    if let Some(Membership { destination, cohort, bytes }) = after {
        outlets[destination].add_buffer(cohort, bytes);
    }
}

/// How buffers begin and end.
impl Queues {
    /// Gives a queue a buffer that is to be read.
    pub(super) fn want(
        &mut self,
        queue: QueueId,
        holder: Holder,
        cohort: Option<Cohort>,
        position: Position,
        lane: Lane,
    ) {
        self.add_buffer(queue.clone(), KeyBuffer::wanted(holder, cohort, position, lane));
        self.want_or_end(&queue, false);
    }

    /// Reserves a queue, which counts in the capacity of its holder.
    fn add_buffer(&mut self, queue: QueueId, buffer: KeyBuffer) {
        self.loads[buffer.holder()].buffers += 1;
        recount(&mut self.outlets, None, buffer.membership());
        self.blocked.remove(&queue);
        self.buffers.by_queue.entry(queue).insert_entry(buffer);
    }

    /// Removes a buffer that has no started message. Its rows stay in the table.
    pub fn remove_buffer(&mut self, queue: &QueueId) {
        let Some(mut buffer) = self.buffers.by_queue.remove(queue) else { return };
        self.forget(buffer.holder(), buffer.drop_waiting());
        self.loads[buffer.holder()].buffers -= 1;
        self.fronts.buffer_ended(queue);
        recount(&mut self.outlets, buffer.membership(), None);
        if let Holder::Destination(to) = buffer.holder()
            && buffer.is_in_running_read()
            && buffer.keeps_turn()
        {
            self.outlets[to].futile_reads += 1;
        }
    }

    /// Removes a buffer whose read has found no row. If it has used up an earlier read, it counts as ended like a buffer
    /// that knew the end of its queue.
    pub(super) fn end_empty_queue(&mut self, queue: &QueueId) {
        if let Some(buffer) = self.buffers.get(queue).filter(|it| it.row_bytes().is_some() && !it.keeps_turn()) {
            self.loads[buffer.holder()].ended += 1;
        }
        self.remove_buffer(queue);
    }

    /// Once a buffer has no messages left, lets it wait for a read if its queue may have more, and otherwise removes
    /// it.
    fn want_or_end(&mut self, queue: &QueueId, gains_turn: bool) {
        let Some(buffer) = self.buffers.get_mut(queue).filter(|buffer| buffer.is_spent()) else { return };
        if !buffer.may_have_more() || !self.lanes.contains(buffer.lane()) {
            self.loads[buffer.holder()].ended += 1;
            return self.remove_buffer(queue);
        }
        let keeps_turn = gains_turn || buffer.keeps_turn();
        let before = buffer.membership();
        buffer.want(keeps_turn);
        if buffer.membership() != before {
            recount(&mut self.outlets, before, buffer.membership());
        }
        let list = if keeps_turn { &mut self.wanted_for_turns } else { &mut self.wanted };
        list.push_back(queue.clone());
    }

    /// Frees the memory of messages that leave their buffer without being sent.
    fn forget(&mut self, holder: Holder, messages: impl IntoIterator<Item = Loaded>) {
        for message in messages {
            self.loads[holder].bytes -= message.bytes;
            self.claims.stop_waiting(message.row.id);
        }
    }
}

/// How buffers get their rows.
impl Queues {
    /// Notes that a wanted buffer is part of the read that begins.
    pub(super) fn begin_reading(&mut self, queue: &QueueId) {
        if let Some(buffer) = self.buffers.get_mut(queue) {
            buffer.begin_read();
        }
    }

    /// Moves a buffer that was read into the cohort of its first row. A turn that the buffer has kept stays valid only
    /// if the cohort `is_expected`.
    pub(super) fn move_to_cohort(&mut self, queue: &QueueId, cohort: Cohort, is_expected: bool) {
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        let before = buffer.membership();
        buffer.join_cohort(cohort);
        if !is_expected {
            buffer.lose_turn();
        }
        recount(&mut self.outlets, before, buffer.membership());
    }

    /// Puts the rows of a read into a buffer that is in their cohort. The first row is at `position`.
    pub(super) fn fill_buffer(&mut self, to: usize, queue: &QueueId, position: Position, read: ReadRows, now: Instant) {
        let fresh_until = now + self.fresh_for(to);
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        let before = buffer.membership();
        buffer.fill(position, read, now, fresh_until);
        let after = buffer.membership();
        recount(&mut self.outlets, before, after);
        if let Some(Membership { cohort, bytes, .. }) = after {
            self.loads[buffer.holder()].bytes += bytes;
            self.outlets[to].ready[cohort].row_bytes = buffer.row_bytes().unwrap_or_default();
        }
    }

    /// Tells the buffer of a queue that a scan has found a row of that queue. Returns false if the queue has no buffer.
    pub(super) fn show_row_to_buffer(&mut self, queue: &QueueId, row: Position) -> bool {
        let Some(buffer) = self.buffers.get_mut(queue) else { return false };
        if buffer.begins_after(row) {
            // The row committed late or was replayed, so the messages that wait give way.
            self.read_again(queue);
        } else if !buffer.has_waiting(row) {
            buffer.expect_more_rows();
        }
        true
    }
}

/// How buffers lose their rows.
impl Queues {
    /// Drops the messages of a buffer that were not sent. Its queue is read once its started messages have ended.
    pub(super) fn read_again(&mut self, queue: &QueueId) {
        self.drop_waiting(queue);
        self.want_or_end(queue, false);
    }

    pub(super) fn read_again_where(&mut self, matches: impl Fn(&KeyBuffer) -> bool) {
        for queue in self.buffers.queues_where(matches) {
            self.read_again(&queue);
        }
    }

    /// Drops the messages of lanes that are no longer active, except those that have started.
    pub fn drop_lanes(&mut self, lanes: LaneSet) {
        self.read_again_where(|buffer| lanes.contains(buffer.lane()));
    }

    /// Reads up to `rows` rows again for a buffer whose turn is near. The buffer keeps its place in the ready queue.
    pub(super) fn reload(&mut self, queue: &QueueId, rows: usize) {
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        if buffer.is_wanted() || buffer.is_in_running_read() {
            return;
        }
        if buffer.started() > 0 {
            // The buffer has just had its turn. It keeps none, because it first waits for a write that may take long.
            buffer.limit_next_read(buffer.rows_used().max(1));
            return self.read_again(queue);
        }
        buffer.limit_next_read(rows);
        self.drop_waiting(queue);
        self.want_or_end(queue, true);
    }

    /// Reads a key queue again if its buffer has, or may stand for, a row that has expired in the table.
    pub(super) fn drop_expired_row(&mut self, queue: &QueueId, row: Position, now: Instant) {
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        if buffer.has_waiting(row) || (buffer.keeps_turn() && buffer.is_stale(now)) {
            // The next rows of the key may well expire before their turn too.
            buffer.limit_next_read(1);
            self.read_again(queue);
        }
    }

    /// Lets a buffer wait without rows. It must have no started message, and the caller sees to its place in the ready
    /// queue.
    pub(super) fn park(&mut self, to: usize, queue: &QueueId) {
        self.drop_waiting(queue);
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        let before = buffer.membership();
        buffer.park();
        recount(&mut self.outlets, before, buffer.membership());
        self.outlets[to].may_have_parked = true;
    }

    fn drop_waiting(&mut self, queue: &QueueId) {
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        let holder = buffer.holder();
        let dropped = buffer.drop_waiting();
        self.forget(holder, dropped);
    }
}

/// How messages start and end.
impl Queues {
    /// Starts a message of a buffer. Later messages of that buffer wait until it [unblocks](Self::unblock) them.
    pub(super) fn start_message(&mut self, queue: QueueId, row: FoundRow, stage: Stage) {
        let Some(buffer) = self.buffers.get_mut(&queue) else { return };
        let Some(read_at) = buffer.read_at() else { return };
        let id = row.position.id;
        buffer.start_message(id);
        self.started.insert(id, Message::new(row, queue, buffer.holder(), stage, read_at));
    }

    /// Takes the payload of a started message out of its buffer. It counts as memory until
    /// [`end_publish`](Self::end_publish).
    pub(super) fn begin_publish(&mut self, id: Uuid, now: Instant) -> Option<Loaded> {
        let message = self.started.get_mut(&id)?;
        let loaded = self.buffers.get_mut(&message.queue)?.take_next()?;
        message.stage = Stage::Publish { bytes: loaded.bytes };
        message.published_at = Some(now);
        message.created_at_us = Some(loaded.row.created_at_us);
        message.expires_at = loaded.expires_at;
        Some(loaded)
    }

    /// Frees the memory of a message if it was being published. The caller must then change the stage of that message.
    pub(super) fn end_publish(&mut self, id: Uuid) {
        if let Some(Message { holder, stage: Stage::Publish { bytes }, .. }) = self.started.get(&id) {
            self.loads[*holder].bytes -= bytes;
        }
    }

    /// Starts the next message of a buffer only to write `stage`, and drops its payload. Returns the id of that
    /// message.
    pub(super) fn start_without_request(&mut self, queue: &QueueId, stage: Stage) -> Option<Uuid> {
        let buffer = self.buffers.get_mut(queue)?;
        let holder = buffer.holder();
        let next = buffer.take_next()?;
        let id = next.row.id;
        self.start_message(queue.clone(), next.row.as_ref().into(), stage);
        self.started.entry(id).and_modify(|message| message.created_at_us = Some(next.row.created_at_us));
        self.forget(holder, [next]);
        Some(id)
    }

    /// Lets the next message of a buffer start, if it has waited for the message `id`.
    pub(super) fn unblock(&mut self, queue: &QueueId, id: Uuid) {
        let Some(buffer) = self.buffers.get_mut(queue) else { return };
        if !buffer.unblock(id) {
            return;
        }
        let Some(next) = buffer.next_message() else { return };
        let outlet = &mut self.outlets[next.destination];
        let cohort = outlet.cohort_of(&next.row, &self.config.routes[next.route], buffer.cohort());
        outlet.add_ready(cohort, queue.clone(), false);
        let before = buffer.membership();
        buffer.join_cohort(cohort);
        recount(&mut self.outlets, before, buffer.membership());
    }

    /// Forgets a started message, and lets its buffer go on.
    pub fn remove_message(&mut self, id: Uuid) -> Option<Message> {
        let message = self.started.remove(&id)?;
        self.claims.release(id);
        self.just_ended.insert(id);
        self.unblock(&message.queue, id);
        self.buffers.get_mut(&message.queue)?.end_message();
        self.want_or_end(&message.queue, false);
        Some(message)
    }

    /// Keeps a refusal in the buffer of the started message that it is about.
    pub(super) fn note_refused_write(&mut self, refusal: Refusal) {
        if let Some(buffer) = self.buffer_of_message(refusal.id) {
            buffer.write_refused(refusal);
        }
    }

    /// Drops the refusal of a started message, because the database has taken its write.
    pub(super) fn note_accepted_write(&mut self, id: Uuid) {
        if let Some(buffer) = self.buffer_of_message(id) {
            buffer.write_accepted(id);
        }
    }

    fn buffer_of_message(&mut self, id: Uuid) -> Option<&mut KeyBuffer> {
        self.buffers.get_mut(&self.started.get(&id)?.queue)
    }
}

/// The buffers of the router.
impl Queues {
    /// Holds a row until its routing or its outcome is written.
    pub fn start_in_router(&mut self, row: FoundRow, stage: Stage, now: Instant) {
        let id = row.position.id;
        let queue = QueueId::Single(id);
        self.add_buffer(queue.clone(), KeyBuffer::in_router(row.position, row.lane, now));
        self.started.insert(id, Message::new(row, queue, Holder::Router, stage, now));
    }

    /// Reads the payload of a row whose route depends on a condition.
    pub fn read_for_router(&mut self, row: &FoundRow) {
        self.want(QueueId::Single(row.position.id), Holder::Router, None, row.position, row.lane);
    }

    /// Counts the memory of an evaluation, which may outlast the buffer of its row.
    pub fn begin_evaluation(&mut self, id: Uuid, bytes: u64) {
        self.loads[Holder::Router].bytes += bytes;
        if let Some(buffer) = self.buffers.get_mut(&QueueId::Single(id)) {
            buffer.begin_evaluation();
        }
    }

    /// Frees the memory of an evaluation. Returns whether it was the last one that was running.
    pub fn end_evaluation(&mut self, bytes: u64) -> bool {
        self.loads[Holder::Router].bytes -= bytes;
        self.wanted.extend(self.wanted_later.drain(..));
        self.loads[Holder::Router].bytes == 0
    }
}
