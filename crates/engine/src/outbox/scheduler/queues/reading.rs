//! Chooses the queues that the next poll reads, and hands its response to their buffers.

use std::collections::VecDeque;

use queuebox_core::{
    Uuid,
    message::OutboxRow,
    ports::outbox::{Polled, Read},
};
use tokio::time::Instant;

use super::{
    Queues,
    blocked::{Front, Reason},
    buffers::KeyBuffer,
};
use crate::outbox::{
    holds::Holds,
    scheduler::{
        Map,
        flow::Cohort,
        message::{Holder, QueueId},
    },
};

/// Rows that a read allows for each key at least. Finding the front of a queue costs as much as three more rows.
const ROWS_PER_KEY: usize = 4;
/// A read takes fewer keys to reach the ends of their queues, but makes room for at most this many rows of each.
const ROWS_PER_KEY_MAX: usize = 8;
/// Rows that a read allows for each key while keys have one row each. The second row shows where a queue ends.
const ROWS_PER_SHORT_QUEUE: usize = 2;

/// What the last read says about the next one.
#[derive(Default)]
pub struct LastRead {
    /// A read has ended at its bound on bytes, and none since then has brought all the single rows that it asked for.
    lacked_bytes: bool,
    /// The read was for buffers whose turn is near.
    was_for_turns: bool,
    /// The read left rows in one of its key queues.
    left_rows: bool,
    /// The read found at most one row in each of its key queues.
    had_short_queues: bool,
    /// The average number of rows in those of its key queues that had any.
    queue_length: usize,
    /// The [ages](Polled::ages) of its rows, from which they expire.
    ages: Map<Uuid, i64>,
}

impl LastRead {
    pub fn age_of(&self, id: Uuid) -> Option<i64> {
        self.ages.get(&id).copied()
    }
}

impl Queues {
    pub fn wants_read(&self) -> bool {
        !self.wanted.is_empty() || !self.wanted_for_turns.is_empty()
    }

    pub fn last_read_left_rows(&self) -> bool {
        self.last_read.left_rows
    }

    /// Puts the wanted buffers into a read, which has no scans yet.
    pub fn begin_read(&mut self, now: Instant) -> Read {
        self.just_ended.clear();
        let mut read = Read { lanes: self.lanes, ..Read::default() };
        // Turns must not wait until a backlog of large rows is read, and must not keep new groups from being found.
        for is_for_turns in [!self.last_read.was_for_turns, self.last_read.was_for_turns] {
            if read.queues.is_empty() && read.rows.is_empty() {
                self.last_read.was_for_turns = is_for_turns;
                self.choose_keys(&mut read, now);
            }
        }
        let batch_size = self.config.outbox.batch_size as usize;
        read.queues_from = self.floors.begin_read(&read.queues);
        let per_key = (batch_size - read.rows.len()) / read.queues.len().max(1);
        read.queue_limit = read.queue_limit.max(1).min(u32::try_from(per_key).unwrap_or(u32::MAX));
        read.bytes_max = self.bytes_per_read();
        read.payload_max = self.config.outbox.max_payload_bytes;
        read
    }

    fn wanted_list(&mut self) -> &mut VecDeque<QueueId> {
        if self.last_read.was_for_turns { &mut self.wanted_for_turns } else { &mut self.wanted }
    }

    /// The rows that a read makes room for with each key. A queue that fills this room must be read again only to find
    /// its end, so the room is one row more than the last queues had.
    fn rows_per_key(&self) -> usize {
        // Other buffers must be left to deliver during a read of many keys.
        if self.last_read.had_short_queues && self.buffers.len() >= self.config.bounds.queues * 2 {
            ROWS_PER_SHORT_QUEUE
        } else if self.ends_queues_quickly() {
            (self.last_read.queue_length + 1).clamp(ROWS_PER_KEY, ROWS_PER_KEY_MAX)
        } else {
            ROWS_PER_KEY
        }
    }

    /// Moves queues from one list of wanted buffers into a read, until the read is full.
    fn choose_keys(&mut self, read: &mut Read, now: Instant) {
        let bounds = self.config.bounds;
        let batch_size = self.config.outbox.batch_size as usize;
        let is_for_turns = self.last_read.was_for_turns;
        let rows_per_key = self.rows_per_key();
        let is_full = |read: &Read| {
            let keys = read.queues.len() + 1;
            if is_for_turns {
                keys * read.queue_limit as usize + read.rows.len() >= batch_size
            } else {
                // A read without keys can always take one, however small `batchSize` is.
                let rows = if keys == 1 { 1 } else { keys * rows_per_key };
                rows + read.rows.len() > batch_size
            }
        };
        // Only the destinations of this read get the mark again.
        self.outlets.iter_mut().for_each(|outlet| outlet.has_unread_keys &= is_for_turns);
        // A store spends the bytes of a read on key queues first. While bytes are short, a single row goes first, and keys wait.
        if self.last_read.lacked_bytes
            && let Some(single) = self.wanted_list().iter().position(|queue| matches!(queue, QueueId::Single(_)))
        {
            self.wanted_list().make_contiguous()[..=single].rotate_right(1);
        }
        let mut later = Vec::new();
        while read.queues.len() + read.rows.len() < bounds.queues
            && !is_full(read)
            && let Some(queue) = self.wanted_list().pop_front()
        {
            if self.last_read.lacked_bytes && !read.rows.is_empty() && matches!(queue, QueueId::Key(_)) {
                later.push(queue);
                break;
            }
            later.extend(self.add_to_read(queue, read, now));
        }
        if self.wanted.is_empty() {
            self.outlets.iter_mut().for_each(|outlet| outlet.has_unread_keys = false);
        }
        later.into_iter().rev().for_each(|queue| self.wanted_list().push_front(queue));
    }

    /// Whether rows that a cohort reads now would only wait until they are stale, or would not fit.
    pub(super) fn has_prefetched_enough(&self, to: usize, id: Cohort, now: Instant) -> bool {
        let last = self.outlets[to].ready[id].to_publish.back().and_then(|queue| self.listed(queue, to, id));
        last.is_some_and(|last| last.is_stale(now) && last.next_message().is_none_or(|it| it.waits_until.is_none()))
            || self.prefetch_bytes(to, id, now) == 0
    }

    /// How many rows to read for a buffer. Rows that do not fit into memory would be read in vain.
    fn rows_to_read(&self, buffer: &KeyBuffer) -> u32 {
        let row_bytes = buffer.membership().map_or(0, |it| self.outlets[it.destination].ready[it.cohort].row_bytes);
        let fitting = self.free_bytes(buffer.holder()).checked_div(row_bytes).unwrap_or(u64::MAX);
        let most = fitting.clamp(1, self.config.outbox.batch_size.into());
        buffer.rows_wanted().min(most as usize) as u32
    }

    /// Adds a wanted queue to a read, or parks or skips its buffer. Returns the queue if it has to wait for a later
    /// read.
    fn add_to_read(&mut self, queue: QueueId, read: &mut Read, now: Instant) -> Option<QueueId> {
        let buffer = self.buffers.get(&queue).filter(|buffer| buffer.is_wanted())?;
        let is_full = self.free_bytes(buffer.holder()) == 0;
        let is_new = buffer.row_bytes().is_none()
            && !buffer.keeps_turn()
            && self.divisions.limit_of(buffer.position().id).is_none();
        let rows = self.rows_to_read(buffer);
        // All keys of a read have one limit, so a key that needs few rows is not read with one that needs many.
        let differs =
            matches!(queue, QueueId::Key(_)) && !read.queues.is_empty() && rows.ilog2() != read.queue_limit.ilog2();
        match (buffer.holder(), buffer.cohort()) {
            (Holder::Router, _) if is_full => self.wanted_later.push(queue),
            (Holder::Destination(to), _)
                if !self.outlets[to].flow.takes_messages(now) || (is_full && !buffer.keeps_turn()) =>
            {
                self.skip_buffer(&queue, None, now)
            }
            (Holder::Destination(to), Some(id)) if is_new && self.has_prefetched_enough(to, id, now) => {
                self.park(to, &queue);
                self.outlets[to].add_ready(id, queue, false);
            }
            // The queue is wanted again when its cohort has the permit, so the first free bytes go to that cohort.
            (Holder::Destination(to), _) if is_full => self.park(to, &queue),
            (Holder::Destination(to), Some(_))
                if buffer.keeps_turn()
                    && buffer.row_bytes().is_some_and(|bytes| self.large_row_must_wait(to, bytes)) =>
            {
                self.park(to, &queue)
            }
            _ if differs => return Some(queue),
            (holder, _) => {
                if let Holder::Destination(to) = holder {
                    self.outlets[to].has_unread_keys |= is_new;
                }
                self.begin_reading(&queue);
                match queue {
                    QueueId::Key(queue) => {
                        read.queue_limit = read.queue_limit.max(rows);
                        read.queues.push(queue);
                    }
                    QueueId::Single(id) => read.rows.push(id),
                }
            }
        }
        None
    }

    pub fn read_failed(&mut self, now: Instant) {
        self.fronts.read_failed(now);
        self.read_again_where(KeyBuffer::is_in_running_read);
    }

    /// Fills the buffers that were read. Returns whether any got rows. No floor may be set above `highest_floor`.
    pub fn take_rows(
        &mut self,
        read: &mut Read,
        polled: &mut Polled,
        highest_floor: Option<i64>,
        now: Instant,
    ) -> bool {
        if polled.is_cut || !read.rows.is_empty() {
            self.last_read.lacked_bytes = polled.is_cut;
        }
        self.last_read.ages = polled.ages.drain(..).collect();
        let wanted_before = self.wanted.len();
        let wanted_for_turns_before = self.wanted_for_turns.len();
        let highest_floor = self.check_floors(read, polled, highest_floor);
        let mut has_rows = self.take_queues(read, polled, highest_floor, now);
        let mut rows: Map<Uuid, OutboxRow> = polled.rows.drain(..).map(|row| (row.id, row)).collect();
        for id in read.rows.drain(..) {
            let row = rows.remove(&id);
            let is_cut = polled.is_cut && row.is_none();
            has_rows |= self.load(QueueId::Single(id), row.into_iter().collect(), is_cut, now);
        }
        if polled.is_cut {
            // Buffers for which no bytes were left are the first of the next read.
            self.wanted.rotate_left(wanted_before);
            self.wanted_for_turns.rotate_left(wanted_for_turns_before);
        }
        has_rows
    }

    /// Fills the buffers of key queues, each up to a dead letter that holds its key. Returns whether any got rows.
    fn take_queues(&mut self, read: &mut Read, polled: &mut Polled, highest_floor: Option<i64>, now: Instant) -> bool {
        if !read.queues.is_empty() {
            self.last_read.left_rows =
                polled.is_cut || polled.queues.iter().any(|rows| rows.len() >= read.queue_limit as usize);
            self.last_read.had_short_queues = polled.queues.iter().all(|rows| rows.len() < ROWS_PER_SHORT_QUEUE);
            let lengths = || polled.queues.iter().map(Vec::len).filter(|length| *length > 0);
            self.last_read.queue_length = lengths().sum::<usize>().div_ceil(lengths().count().max(1));
        }
        let holds = Holds::new(&self.routes, &polled.dead_letters);
        let mut queues = polled.queues.drain(..);
        let mut has_rows = false;
        for (index, queue) in read.queues.drain(..).enumerate() {
            let mut rows = queues.next().unwrap_or_default();
            let mut is_cut = polled.is_cut || rows.len() >= read.queue_limit as usize;
            if !self.floors.confirm(&queue, read.queues_from.get(index).copied(), &rows) {
                rows.clear();
                is_cut = true;
            }
            is_cut &= !self.checked.shorten(&mut rows);
            let dead_letter = holds.end_of(&queue);
            if let Some((highest, first)) = highest_floor.zip(rows.first()) {
                // A dead letter that holds the key is the front of the queue, however it is made pending again.
                let front = dead_letter.map_or(first.sequence, |dead| dead.sequence.min(first.sequence));
                self.floors.raise(&queue, front.min(highest));
            }
            if let Some(position) = dead_letter {
                if let Some(first) = rows.first().filter(|first| first.position() > position) {
                    let front =
                        Front { position, lane: first.lane, reason: Reason::DeadLetter, cohort: None, read_at: now };
                    self.hold(QueueId::Key(queue), front);
                    continue;
                }
                is_cut |= rows.last().is_some_and(|last| last.position() > position);
                rows.retain(|row| row.position() <= position);
            }
            has_rows |= self.load(QueueId::Key(queue), rows, is_cut, now);
        }
        has_rows
    }

    /// Blocks a queue that has a dead letter at its front.
    fn hold(&mut self, queue: QueueId, front: Front) {
        if self.buffers.get(&queue).is_some_and(KeyBuffer::is_in_running_read) {
            self.remove_buffer(&queue);
            self.blocked.insert(queue, front);
        }
    }
}
