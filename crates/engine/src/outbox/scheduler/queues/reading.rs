//! Which queues the next poll reads, and how their rows become batches.

use queuebox_core::{
    Uuid,
    message::OutboxRow,
    ports::outbox::{FoundRow, Polled, Read},
};
use tokio::time::Instant;

use super::{
    Effect, Queues,
    admission::line_of,
    batch::BatchStage,
    blocked::{Front, Reason},
    requests::{url_hash, wait_end},
};
use crate::outbox::{
    expiry::time_left,
    holds::Holds,
    routing::Way,
    scheduler::{
        Map,
        flow::{Flow, LineId},
        message::{Loaded, QueueId, size},
    },
};

/// Rows that a read allows for each key at least. Finding the front of a queue costs as much as three more rows.
const ROWS_PER_KEY: usize = 4;
/// The same while each key has one row. The second shows where its queue ends.
const ROWS_PER_SHORT_QUEUE: usize = 2;

/// What the last read says about the next one.
#[derive(Default)]
pub struct LastRead {
    /// It ended at its bound on bytes.
    lacked_bytes: bool,
    /// It left rows in one of its key queues.
    left_rows: bool,
    /// It found at most one row in each of them.
    had_short_queues: bool,
    /// [`Polled::ages`].
    ages: Map<Uuid, i64>,
}

impl Queues {
    pub fn wants_read(&self) -> bool {
        !self.wanted.is_empty()
    }

    pub fn last_read_left_rows(&self) -> bool {
        self.last_read.left_rows
    }

    /// Puts the wanted batches into a read, which has no scans yet.
    pub fn begin_read(&mut self, flows: &mut [Flow], now: Instant) -> Read {
        self.just_ended.clear();
        let (bounds, batch_size) = (self.config.outbox.bounds, self.config.outbox.batch_size as usize);
        let mut read = Read { lanes: self.lanes, ..Read::default() };
        // Other batches must be left to deliver during a read of many keys.
        let reads_many = self.last_read.had_short_queues && self.batches.len() >= bounds.queues * 2;
        let rows_per_key = if reads_many { ROWS_PER_SHORT_QUEUE } else { ROWS_PER_KEY };
        while read.queues.len() + read.rows.len() < bounds.queues
            && read.queues.len() * rows_per_key + read.rows.len() < batch_size
            && !self.would_overtake_single_rows(&read)
            && let Some(queue) = self.wanted.pop_front()
        {
            self.add_to_read(flows, queue, &mut read, now);
        }
        read.queues_from = self.floors.begin_read(&read.queues);
        let per_key = (batch_size - read.rows.len()) / read.queues.len().max(1);
        read.queue_limit = read.queue_limit.max(1).min(u32::try_from(per_key).unwrap_or(u32::MAX));
        read.bytes_max = self.bytes_per_read();
        read.payload_max = self.config.outbox.max_payload_bytes;
        read
    }

    /// A store spends the bytes of a read on key queues first. While they do not last, later keys wait for the next read.
    fn would_overtake_single_rows(&self, read: &Read) -> bool {
        self.last_read.lacked_bytes && !read.rows.is_empty() && matches!(self.wanted.front(), Some(QueueId::Key(_)))
    }

    fn add_to_read(&mut self, flows: &mut [Flow], queue: QueueId, read: &mut Read, now: Instant) {
        let Some(batch) = self.batches.get(&queue).filter(|batch| batch.stage == BatchStage::Wanted) else { return };
        let to = batch.destination;
        let is_full = |line| flows[to].free_bytes(line, self.room(flows, to), now) == 0;
        if to < self.router() && (!self.may_read(flows, to, now) || batch.line.is_some_and(is_full)) {
            return self.skip_batch(flows, &queue, None, now);
        }
        if to == self.router() && self.free_bytes(to) == 0 {
            return self.wanted_later.push(queue);
        }
        if let Some(batch) = self.batches.get_mut(&queue) {
            (batch.stage, batch.read_again) = (BatchStage::Reading, false);
            read.queue_limit = read.queue_limit.max(u32::try_from(batch.rows_wanted).unwrap_or(u32::MAX));
        }
        match queue {
            QueueId::Key(queue) => read.queues.push(queue),
            QueueId::Single(id) => read.rows.push(id),
        }
    }

    pub fn read_failed(&mut self, flows: &mut [Flow]) {
        self.read_again_where(flows, |batch| batch.stage == BatchStage::Reading);
    }

    /// Fills the batches that were read. Returns whether any got rows. No floor may be set above `highest_floor`.
    pub fn take_rows(
        &mut self,
        flows: &mut [Flow],
        read: &mut Read,
        polled: &mut Polled,
        highest_floor: Option<i64>,
        now: Instant,
    ) -> bool {
        if !read.queues.is_empty() || !read.rows.is_empty() {
            self.last_read.lacked_bytes = polled.is_cut;
        }
        self.last_read.ages = polled.ages.drain(..).collect();
        let not_read = self.wanted.len();
        let highest_floor = self.check_floors(read, polled, highest_floor);
        let mut has_rows = self.take_queues(flows, read, polled, highest_floor, now);
        let mut rows: Map<Uuid, OutboxRow> = polled.rows.drain(..).map(|row| (row.id, row)).collect();
        for id in read.rows.drain(..) {
            let row = rows.remove(&id);
            let is_cut = polled.is_cut && row.is_none();
            has_rows |= self.fill_batch(flows, QueueId::Single(id), row.into_iter().collect(), is_cut, now);
        }
        if polled.is_cut {
            // Batches for which no bytes were left keep their place in line.
            self.wanted.rotate_left(not_read);
        }
        has_rows
    }

    fn take_queues(
        &mut self,
        flows: &mut [Flow],
        read: &mut Read,
        polled: &mut Polled,
        highest_floor: Option<i64>,
        now: Instant,
    ) -> bool {
        if !read.queues.is_empty() {
            self.last_read.left_rows =
                polled.is_cut || polled.queues.iter().any(|rows| rows.len() >= read.queue_limit as usize);
            self.last_read.had_short_queues = polled.queues.iter().all(|rows| rows.len() < ROWS_PER_SHORT_QUEUE);
        }
        let holds = Holds::new(&mut self.routes, &polled.dead_letters);
        let (mut queues, mut has_rows) = (polled.queues.drain(..), false);
        for (place, queue) in read.queues.drain(..).enumerate() {
            let (mut rows, dead_letter) = (queues.next().unwrap_or_default(), holds.end_of(&queue));
            let mut is_cut = polled.is_cut || rows.len() >= read.queue_limit as usize;
            if !self.floors.confirm(&queue, read.queues_from.get(place).copied(), &rows) {
                (rows, is_cut) = (Vec::new(), true);
            }
            is_cut &= !self.checked.shorten(&mut rows);
            if let Some((highest, first)) = highest_floor.zip(rows.first()) {
                // A dead letter that holds the key is the front of the queue, however it is made pending again.
                let front = dead_letter.map_or(first.sequence, |dead| dead.sequence.min(first.sequence));
                self.floors.raise(&queue, front.min(highest));
            }
            if let Some(position) = dead_letter {
                if let Some(first) = rows.first().filter(|first| first.position() > position) {
                    let front =
                        Front { position, lane: first.lane, reason: Reason::DeadLetter, line: None, read_at: now };
                    self.hold(flows, QueueId::Key(queue), front);
                    continue;
                }
                is_cut |= rows.last().is_some_and(|last| last.position() > position);
                rows.retain(|row| row.position() <= position);
            }
            has_rows |= self.fill_batch(flows, QueueId::Key(queue), rows, is_cut, now);
        }
        has_rows
    }

    /// Blocks a queue that has a dead letter at its front.
    fn hold(&mut self, flows: &mut [Flow], queue: QueueId, front: Front) {
        if self.batches.get(&queue).is_some_and(|batch| batch.stage == BatchStage::Reading) {
            self.remove_batch(flows, &queue);
            self.blocked.insert(queue, front);
        }
    }

    /// Takes rows from the front of a queue, up to the first that is not due or goes elsewhere. Returns whether
    /// it took any. `is_cut` says that the queue may be longer than `rows`.
    fn fill_batch(
        &mut self,
        flows: &mut [Flow],
        queue: QueueId,
        rows: Vec<OutboxRow>,
        mut is_cut: bool,
        now: Instant,
    ) -> bool {
        // The batch is gone if its lane was drained meanwhile.
        let Some(batch) = self.batches.get(&queue).filter(|at| at.stage == BatchStage::Reading) else { return false };
        if is_cut && rows.is_empty() {
            self.read_again(flows, &queue);
            return false;
        }
        if batch.destination == self.router() {
            self.effects.push_back(Effect::ReadForRouter(batch.position, rows.into_iter().next().map(Box::new)));
            return true;
        }
        let (Some(first), expected) = (rows.first(), batch.destination) else {
            self.remove_batch(flows, &queue);
            return false;
        };
        let target = self.route_to(expected, first).map(|route| (expected, route));
        let Some((destination, route)) = target.or_else(|| self.move_batch(flows, &queue, first, now)) else {
            return false;
        };
        let Some((line, bytes_max)) = self.join_line(flows, &queue, first, route, now) else { return true };
        let (position, mut taken, mut taken_bytes) = (first.position(), Vec::with_capacity(rows.len()), 0);
        for row in rows {
            let bytes = size(&row);
            let fits = taken.is_empty() || (bytes < self.free_bytes(destination) && taken_bytes + bytes < bytes_max);
            let Some(route) = self.route_to(destination, &row).filter(|_| fits) else {
                // Once a row is routed, every destination scans from there. Until then its queue ends with it.
                is_cut = taken.is_empty() || row.due_in_us > 0 || self.queue_of(&FoundRow::from(&row)).is_some();
                break;
            };
            self.loads[destination].bytes += bytes;
            taken_bytes += bytes;
            let expires_at = flows[destination].config().max_age.and_then(|max_age| {
                now.checked_add(time_left(max_age, self.last_read.ages.get(&row.id).copied(), row.due_in_us))
            });
            let (url, waits_until) = (url_hash(&flows[destination], &row), wait_end(&flows[destination], &row, now));
            taken.push(Loaded { row: Box::new(row), destination, route, bytes, expires_at, waits_until, url });
        }
        let Some(batch) = self.batches.get_mut(&queue) else { return true };
        (batch.rows_read, batch.rows_wanted) = (taken.len(), batch.rows_wanted.saturating_mul(2));
        (batch.stage, batch.waiting, batch.read_again) = (BatchStage::Held, taken.into(), is_cut);
        (batch.position, batch.read_at, batch.refusal) = (position, now, None);
        batch.move_to(Some(line), taken_bytes, flows);
        let ready = flows[destination].ready(line);
        if !(std::mem::take(&mut batch.keeps_turn)
            && ready.to_claim.iter().chain(&ready.to_publish).any(|it| *it == queue))
        {
            flows[destination].add_ready(line, queue);
        }
        true
    }

    /// Puts a batch into the line of its first row, and returns that line with its free bytes. Skips the batch if the
    /// line has no room.
    fn join_line(
        &mut self,
        flows: &mut [Flow],
        queue: &QueueId,
        front: &OutboxRow,
        route: usize,
        now: Instant,
    ) -> Option<(LineId, u64)> {
        let batch = self.batches.get_mut(queue)?;
        let (to, expected) = (batch.destination, batch.line);
        let line = line_of(&mut flows[to], front, &self.config.routes[route], expected);
        batch.move_to(Some(line), 0, flows);
        let room = self.room(flows, to);
        if flows[to].keeps_batch(line, expected == Some(line), room, now) {
            return Some((line, flows[to].free_bytes(line, room, now)));
        }
        self.skip_batch(flows, queue, Some(front.position()), now);
        None
    }

    /// Replaces a batch whose first row is not due or goes elsewhere than the row that the scan found. Returns
    /// destination and route if the queue got a new batch. Otherwise its key is blocked.
    fn move_batch(
        &mut self,
        flows: &mut [Flow],
        queue: &QueueId,
        front: &OutboxRow,
        now: Instant,
    ) -> Option<(usize, usize)> {
        self.remove_batch(flows, queue);
        let first = FoundRow::from(front);
        let way = self.routes.way(&first.topic, first.destination.as_deref(), first.parent_id.is_some());
        if first.parent_id.is_none() && matches!(way, Way::Several { .. } | Way::Undecided) {
            // The ids of its children depend on whether it was replayed, which only a scan tells.
            self.effects.push_back(Effect::Revisit { reader: self.router(), row: first.position });
            return None;
        }
        let target = self.target(&first.topic, first.key.is_some(), first.destination.as_deref(), first.parent_id);
        if let Some((to, route)) = target.filter(|_| self.queue_of(&first).is_some_and(|(_, its)| its == *queue)) {
            let line = line_of(&mut flows[to], front, &self.config.routes[route], None);
            let reason = match queue {
                QueueId::Key(_) if first.due_in_us > 0 => Reason::Retry { bytes: size(front) },
                QueueId::Key(_) => Reason::Destination,
                QueueId::Single(_) => Reason::Line,
            };
            let (position, line) = (first.position, Some((flows[to].group_name(line), front.attempt > 0)));
            self.blocked.insert(queue.clone(), Front { position, lane: first.lane, reason, line, read_at: now });
        }
        self.found(flows, first, now);
        target.filter(|_| self.batches.contains_key(queue))
    }

    /// The route of a row, if it is due and goes to this destination.
    fn route_to(&mut self, destination: usize, row: &OutboxRow) -> Option<usize> {
        let (to, route) = self.target(&row.topic, row.key.is_some(), row.destination.as_deref(), row.parent_id)?;
        // After a lost response the router may still hold a row that is routed already.
        (to == destination && row.due_in_us <= 0 && !self.started.contains_key(&row.id)).then_some(route)
    }
}
