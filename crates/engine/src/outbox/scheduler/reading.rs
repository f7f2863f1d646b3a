//! What the next poll reads, and what is done with the rows that it brings.

use queuebox_core::{
    Uuid,
    message::{DROPPED, OutboxRow, Payload, Position},
    ports::outbox::{FoundRow, KeyQueue, Polled, Read, Scan},
};
use tokio::time::Instant;

use super::{
    Loaded, Map, QueueId, Scheduler,
    batch::BatchStage,
    obstacles::Kind,
    scans::{before, behind},
    shares::Admission,
};
use crate::outbox::{holds::Holds, routing::Way, survey::Survey};

/// Added to the size of each message, so that many small ones are bounded as well.
const MESSAGE_OVERHEAD: u64 = 256;
/// Rows that a read allows for each key at least. Finding the front of a queue costs as much as three more rows.
const ROWS_PER_KEY: usize = 4;
/// The same while each key has one row. The second shows where its queue ends.
const ROWS_PER_SHORT_QUEUE: usize = 2;

/// How much a poll looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Look {
    /// Only reads what is known to be there.
    No,
    /// Scans for new rows.
    New,
    /// Also scans for due rows when none is expected.
    Everything,
}

/// What a row counts in the memory of the worker.
pub(super) fn size(row: &OutboxRow) -> u64 {
    let payload = if let Payload::Loaded(bytes) = &row.payload { bytes.len() } else { 0 };
    (payload + row.headers.len()) as u64 + MESSAGE_OVERHEAD
}

impl Scheduler {
    pub(super) fn next_read(&mut self, look: Look, now: Instant) -> Option<Read> {
        self.just_ended.clear();
        for row in std::mem::take(&mut self.just_routed) {
            if self.lanes.active.contains(row.lane) {
                self.found(row, now);
            }
        }
        if look != Look::No {
            self.review_shares(now);
        }
        let (bounds, batch_size) = (self.config.outbox.bounds, self.config.outbox.batch_size as usize);
        let mut read = Read { lanes: self.lanes.active, ..Read::default() };
        // Other batches must be left to deliver during a read of many keys.
        let reads_many = self.last_queues_were_short && self.batches.len() >= bounds.queues * 2;
        let rows_per_key = if reads_many { ROWS_PER_SHORT_QUEUE } else { ROWS_PER_KEY };
        while read.queues.len() + read.rows.len() < bounds.queues
            && read.queues.len() * rows_per_key + read.rows.len() < batch_size
            && !self.would_overtake_single_rows(&read)
            && let Some(queue) = self.wanted.pop_front()
        {
            self.add_to_read(queue, &mut read, now);
        }
        if look != Look::No && !read.lanes.is_empty() {
            read.scan = self.next_scan(now);
            read.scan_until = read.scan.and_then(|_| self.scans.step_end());
            // Retries have their own room, so they are looked for even if no new rows are.
            if read.scan.is_some() || (0..self.destinations.len()).any(|index| self.may_read(index, now)) {
                read.due = self.due.next_scan(look == Look::Everything && read.scan.is_some(), bounds.scan, now);
            }
        }
        self.add_floors(&mut read, now);
        let per_key = (batch_size - read.rows.len()) / read.queues.len().max(1);
        read.queue_limit = u32::try_from(per_key).unwrap_or(u32::MAX);
        read.queues_until = self.routes.fans_out.then_some(self.scans.routed_until);
        read.bytes_max = self.bytes_per_read();
        read.payload_max = self.config.outbox.max_payload_bytes;
        (!read.queues.is_empty() || !read.rows.is_empty() || read.scan.is_some() || read.due.is_some()).then_some(read)
    }

    /// A store spends the bytes of a read on key queues first. While they do not last, later keys wait for the next read.
    fn would_overtake_single_rows(&self, read: &Read) -> bool {
        self.last_read_lacked_bytes && !read.rows.is_empty() && matches!(self.wanted.front(), Some(QueueId::Key(_)))
    }

    fn next_scan(&mut self, now: Instant) -> Option<Scan> {
        let destinations = 0..self.destinations.len();
        let mut wants: Vec<bool> = destinations.clone().map(|index| self.wants_scan(index, now)).collect();
        // Rows for the router may stand behind those of closed destinations.
        let any_open = self.destinations.iter().any(|destination| destination.flow.is_open(now));
        wants.push(self.router_wants_scan() && (!any_open || wants.contains(&true)));
        let shares: Vec<_> = destinations.filter_map(|index| Some((index, self.share_to_scan(index, now)?))).collect();
        if shares.is_empty() && !wants.contains(&true) {
            return None;
        }
        let places: Vec<Position> = shares.iter().map(|(_, (_, at))| *at).collect();
        let limit = self.config.outbox.bounds.scan;
        let scan = self.scans.next(self.lanes.active, &wants, &places, !self.is_rechecking(), limit, now);
        let front = self.scans.front;
        for (destination, (share, _)) in shares.into_iter().filter(|(_, (_, at))| front.min(*at) == scan.after) {
            self.destinations[destination].flow.scanning(share);
        }
        Some(scan)
    }

    fn add_to_read(&mut self, queue: QueueId, read: &mut Read, now: Instant) {
        let Some(batch) = self.batches.get(&queue).filter(|batch| batch.stage == BatchStage::Wanted) else { return };
        if batch.destination < self.router() && !self.may_load(batch, now) {
            return self.skip_batch(&queue, now);
        }
        if batch.destination == self.router() && self.free_bytes(self.router()) == 0 {
            return self.conditions.without_room.push(queue);
        }
        if let Some(batch) = self.batches.get_mut(&queue) {
            (batch.stage, batch.read_again) = (BatchStage::Reading, false);
        }
        match queue {
            QueueId::Key(queue) => read.queues.push(queue),
            QueueId::Single(id) => read.rows.push(id),
        }
    }

    pub(super) fn read_failed(&mut self, now: Instant) {
        self.due.expect(0, now);
        self.read_again_where(|batch| batch.stage == BatchStage::Reading);
    }

    /// Returns whether it is worth looking again at once.
    pub(super) fn read_succeeded(&mut self, mut read: Read, mut polled: Polled, survey: Survey, now: Instant) -> bool {
        if self.is_rechecking() {
            self.scans.extend_rest(now);
        }
        // A step that ends early has passed everything up to its end, but has not seen the end of the table.
        let step_end = read.scan_until.filter(|_| polled.scan_ended).map(behind);
        polled.scan_ended &= step_end.is_none();
        self.check_routed_rows(read.scan, &polled);
        self.recheck_released(&survey, now);
        let mut has_more = self.take_batches(&mut read, &mut polled, now);
        self.scans.commits.answered(survey.writers, now);
        has_more |= read
            .due
            .is_some_and(|scan| self.due.scanned(scan, &polled.due, polled.due_until, polled.next_due_in_us, now));
        let routed = polled.scanned.iter().chain(&polled.due).filter(|row| row.destination.is_some());
        self.scans.routed_until = routed.map(|row| row.position.sequence).fold(self.scans.routed_until, i64::max);
        let last = step_end.or(polled.scanned.last().map(|row| row.position));
        for rows in [&mut polled.scanned, &mut polled.due] {
            rows.retain(|row| self.lanes.active.contains(row.lane) && !self.just_ended.contains(&row.position.id));
        }
        if self.scans.is_rescanning() {
            self.recheck(&polled.scanned, now);
        }
        if let Some(scan) = read.scan {
            has_more |=
                self.take_scanned(scan, scan.lanes == read.lanes, polled.scanned, (last, polled.scan_ended), now);
        }
        for row in polled.due {
            self.found(row, now);
        }
        self.end_idle_recoveries(now);
        has_more
    }

    /// Fills the batches that were read. Returns whether any got rows.
    fn take_batches(&mut self, read: &mut Read, polled: &mut Polled, now: Instant) -> bool {
        if !read.queues.is_empty() || !read.rows.is_empty() {
            self.last_read_lacked_bytes = polled.is_cut;
        }
        let not_read = self.wanted.len();
        let mut has_rows = self.take_queues(read, polled, now);
        let mut rows: Map<Uuid, OutboxRow> = polled.rows.drain(..).map(|row| (row.id, row)).collect();
        for id in read.rows.drain(..) {
            let row = rows.remove(&id);
            let is_cut = polled.is_cut && row.is_none();
            has_rows |= self.fill_batch(QueueId::Single(id), row.into_iter().collect(), is_cut, now);
        }
        if polled.is_cut {
            // Batches for which no bytes were left keep their place in line.
            self.wanted.rotate_left(not_read);
        }
        has_rows
    }

    fn take_queues(&mut self, read: &mut Read, polled: &mut Polled, now: Instant) -> bool {
        if !read.queues.is_empty() {
            self.last_read_was_cut =
                polled.is_cut || polled.queues.iter().any(|rows| rows.len() >= read.queue_limit as usize);
            self.last_queues_were_short = polled.queues.iter().all(|rows| rows.len() < ROWS_PER_SHORT_QUEUE);
        }
        let highest_floor = self.check_floors(read, polled, now);
        let holds = Holds::new(&mut self.routes, &polled.dead_letters);
        let (mut queues, mut has_rows) = (polled.queues.drain(..), false);
        for (place, queue) in read.queues.drain(..).enumerate() {
            let mut rows = queues.next().unwrap_or_default();
            let mut is_cut = polled.is_cut || rows.len() >= read.queue_limit as usize;
            if !self.floors.confirm(&queue, read.queues_from.get(place).copied(), &rows) {
                (rows, is_cut) = (Vec::new(), true);
            }
            is_cut &= !self.lanes.checked.shorten(&mut rows);
            if let Some((highest, first)) = highest_floor.zip(rows.first()) {
                self.floors.raise(&queue, first.sequence.min(highest));
            }
            if let Some(dead) = holds.end_of(&queue) {
                if let Some(first) = rows.first().filter(|first| first.position() > dead) {
                    self.hold(QueueId::Key(queue), &FoundRow { position: dead, ..first.into() }, now);
                    continue;
                }
                is_cut |= rows.last().is_some_and(|last| last.position() > dead);
                rows.retain(|row| row.position() <= dead);
            }
            has_rows |= self.fill_batch(QueueId::Key(queue), rows, is_cut, now);
        }
        has_rows
    }

    /// First the positions move on, then the rows that cannot be taken move them back. Returns whether there is more.
    fn take_scanned(
        &mut self,
        scan: Scan,
        is_of_all_lanes: bool,
        rows: Vec<FoundRow>,
        (last, is_end): (Option<Position>, bool),
        now: Instant,
    ) -> bool {
        let passed: Vec<Position> = (0..self.destinations.len()).map(|index| self.scans.passed_until(index)).collect();
        let (mut first_unread, is_gaining) = (vec![None; passed.len()], self.scans.is_gaining() || !is_of_all_lanes);
        // A share leaves the rows behind the position of its destination to that destination's catch-up.
        for (index, _) in self.destinations.iter().enumerate().filter(|(_, it)| it.flow.has_skipped_rows()) {
            self.scans.catch_up_fully(index);
        }
        let is_ahead_of_router = scan.after > self.scans.passed_until(self.router());
        let has_more = self.scans.scanned(last, is_end, now);
        for row in rows {
            let position = row.position;
            if is_ahead_of_router && self.waits_for_earlier_decisions(&row) {
                self.scans.revisit(self.router(), position);
                continue;
            }
            let Admission::Unread(to) = self.offer(row, now) else { continue };
            if is_gaining || position > passed[to] || !self.destinations[to].flow.is_open(now) {
                self.scans.revisit(to, position);
            } else {
                // Some group has skipped this row. If the destination went back, it would read all later ones again.
                first_unread[to].get_or_insert(before(position));
            }
        }
        if is_of_all_lanes {
            for (index, destination) in self.destinations.iter_mut().enumerate() {
                let until = Some(last.unwrap_or(scan.after)).filter(|last| !is_end && *last < passed[index]);
                destination.flow.scanned(scan.after, first_unread[index].or(until));
            }
        }
        has_more
    }

    /// A dead letter is at the front of a queue.
    fn hold(&mut self, queue: QueueId, dead: &FoundRow, now: Instant) {
        if self.batches.get(&queue).is_some_and(|batch| batch.stage == BatchStage::Reading) {
            self.remove_batch(&queue);
            self.watch_obstacle(&queue, (dead.position, dead.lane), Kind::DeadLetter, now);
            self.scans.blocked.insert(queue, dead, self.config.outbox.bounds.blocked_keys);
        }
    }

    /// Takes rows from the front of a queue, up to the first that is not due or goes elsewhere. Returns whether
    /// it took any. `is_cut`: the queue may be longer than `rows`.
    fn fill_batch(&mut self, queue: QueueId, rows: Vec<OutboxRow>, mut is_cut: bool, now: Instant) -> bool {
        // The batch is gone if its lane was drained meanwhile.
        let Some(batch) = self.batches.get(&queue).filter(|at| at.stage == BatchStage::Reading) else { return false };
        if batch.destination == self.router() && !(is_cut && rows.is_empty()) {
            self.loaded_undecided(&queue, rows.first(), now);
            return true;
        }
        let (Some(first), expected) = (rows.first(), batch.destination) else {
            if is_cut {
                self.read_again(&queue)
            } else {
                self.remove_batch(&queue)
            };
            return false;
        };
        if self.route_to(expected, first).is_none() {
            self.move_batch(&queue, first, now);
        }
        let Some(batch) = self.batches.get(&queue).filter(|batch| batch.started == 0) else { return false };
        let (destination, position) = (batch.destination, first.position());
        let Some((share, bytes_max)) = self.join_share(&queue, destination, first, now) else { return true };
        let (mut taken, mut taken_bytes) = (Vec::with_capacity(rows.len()), 0);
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
            taken.push(Loaded { row: Box::new(row), destination, route, bytes });
        }
        if let Some(batch) = self.batches.get_mut(&queue) {
            (batch.stage, batch.waiting, batch.read_again) = (BatchStage::Held, taken.into(), is_cut);
            (batch.position, batch.read_at, batch.refusal) = (position, now, None);
            batch.move_to(Some(share), taken_bytes, &mut self.destinations[destination].flow);
        }
        self.destinations[destination].flow.add_ready(share, queue);
        true
    }

    /// The front of a queue decides where its batch belongs, not the row that the scan found. The key stays
    /// blocked unless that gives it a new batch.
    fn move_batch(&mut self, queue: &QueueId, front: &OutboxRow, now: Instant) {
        self.remove_batch(queue);
        let first = FoundRow::from(front);
        let way = self.routes.way(&first.topic, first.destination.as_deref(), first.parent_id.is_some());
        if first.parent_id.is_none() && matches!(way, Way::Several { .. } | Way::Undecided) {
            // The ids of its children depend on whether it was replayed, which only a scan tells.
            return self.scans.revisit(self.router(), first.position);
        }
        if let Some((destination, _)) = self.queue_of(&first).filter(|(_, its_queue)| its_queue == queue) {
            let (destination, capacity) = (&mut self.destinations[destination], self.config.outbox.bounds.blocked_keys);
            let share = destination.share_of(front, None);
            destination.remember_share(queue, share, capacity, now);
            self.scans.blocked.insert(queue.clone(), &first, capacity);
            if first.due_in_us > 0 {
                self.watch_obstacle(queue, (first.position, first.lane), Kind::Retry { bytes: size(front) }, now);
            }
        }
        self.found(first, now);
    }

    /// A pending row was found. Its queue is to be read, if its destination has room.
    fn found(&mut self, row: FoundRow, now: Instant) {
        let position = row.position;
        if let Admission::Unread(destination) = self.offer(row, now) {
            self.scans.revisit(destination, position);
        }
    }

    fn offer(&mut self, row: FoundRow, now: Instant) -> Admission {
        if row.due_in_us > 0 {
            self.due.expect(row.due_in_us, now);
        }
        if row.joins_later() || self.started.contains_key(&row.position.id) {
            return Admission::Decided;
        }
        let Some((destination, queue)) = self.queue_of(&row) else {
            self.route(row, now);
            return Admission::Decided;
        };
        if let Some(batch) = self.batches.get_mut(&queue) {
            match batch.waiting.binary_search_by_key(&row.position.sequence, |next| next.row.sequence) {
                Ok(_) => {}
                // It committed late or was replayed: the messages that wait give way.
                Err(0) if !batch.waiting.is_empty() => self.read_again(&queue),
                Err(_) => batch.read_again = true,
            }
        } else if row.due_in_us <= 0 && !self.scans.blocked.blocks(&queue, &row) {
            return self.admit(queue, destination, &row, now);
        }
        Admission::Decided
    }

    /// Destination and queue of a row; `None` = it needs the router first.
    pub(super) fn queue_of(&mut self, row: &FoundRow) -> Option<(usize, QueueId)> {
        let (destination, _) = self.target(&row.topic, row.key.is_some(), row.destination.as_deref(), row.parent_id)?;
        let queue = row.key.as_deref().map_or(QueueId::Single(row.position.id), |key| {
            let destination = self.routes.fans_out.then(|| self.destinations[destination].name.clone());
            QueueId::Key(KeyQueue { key: key.into(), destination })
        });
        Some((destination, queue))
    }

    /// The route of a row, if it is due and goes to this destination.
    fn route_to(&mut self, destination: usize, row: &OutboxRow) -> Option<usize> {
        let (to, route) = self.target(&row.topic, row.key.is_some(), row.destination.as_deref(), row.parent_id)?;
        // After a lost response the router may still hold a row that is routed already.
        (to == destination && row.due_in_us <= 0 && !self.started.contains_key(&row.id)).then_some(route)
    }

    /// Destination and route of a row; `None` = it needs the router first.
    fn target(&mut self, topic: &str, has_key: bool, to: Option<&str>, parent: Option<Uuid>) -> Option<(usize, usize)> {
        let Way::One { destination, route } = self.routes.way(topic, to, parent.is_some()) else { return None };
        let needs_column = (self.routes.fans_out && has_key) || to == Some(DROPPED);
        let is_routed = !needs_column || to == Some(&self.destinations[destination].name);
        is_routed.then_some((destination, route))
    }
}
