//! Turns the rows that were read from one queue into the messages of its buffer.

use std::{collections::BTreeSet, hash::BuildHasher};

use foldhash::fast::FixedState;
use queuebox_core::{message::OutboxRow, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{
    Effect, Queues,
    blocked::{Front, Reason},
    buffers::{KeyBuffer, ReadRows},
};
use crate::outbox::{
    expiry::time_left,
    publish::{partition_of, render},
    routing::Way,
    scheduler::{
        flow::{Cohort, Kind},
        message::{Holder, Loaded, QueueId, size},
    },
};

/// A key with this many messages shares no request, so their partitions need not be computed.
const OWN_REQUEST_FROM: usize = 32;

impl Queues {
    /// Gives a buffer the rows from the front of its queue. `is_cut` says that the queue may be longer than `rows`.
    /// Returns whether the read has found a row that the router or a destination can take.
    pub(super) fn load(&mut self, queue: QueueId, rows: Vec<OutboxRow>, is_cut: bool, now: Instant) -> bool {
        // The buffer is gone if its lane was drained meanwhile.
        let Some(buffer) = self.buffers.get(&queue).filter(|buffer| buffer.is_in_running_read()) else { return false };
        let holder = buffer.holder();
        if is_cut && rows.is_empty() {
            self.read_again(&queue);
            return false;
        }
        if holder == Holder::Router {
            self.effects.push_back(Effect::ReadForRouter(buffer.position(), rows.into_iter().next().map(Box::new)));
            return true;
        }
        let Some(first) = rows.first() else {
            self.end_empty_queue(&queue);
            return false;
        };
        let expected = holder.destination().and_then(|to| Some((to, self.route_to(to, first)?)));
        let Some((to, route)) = expected.or_else(|| self.replace_buffer(&queue, first, now)) else { return false };
        let Some((cohort, bytes_max)) = self.join_cohort(&queue, to, first, route, now) else { return true };

        let position = first.position();
        let is_in_ready_queue = self.buffers.get(&queue).is_some_and(KeyBuffer::keeps_turn);
        let read = self.take_front(to, rows, is_cut, bytes_max, now);
        self.fill_buffer(to, &queue, position, read, now);
        if bytes_max == 0 {
            self.park(to, &queue);
        }
        if !is_in_ready_queue {
            // The parts of a divided request have waited for their turn already. But they have failed, so they must not
            // pass better probes.
            let goes_first = self.divisions.limit_of(position.id).is_some()
                && cohort.kind != Kind::Sample
                && !self.outlets[to].probes(cohort, now);
            self.outlets[to].add_ready(cohort, queue, goes_first);
        }
        true
    }

    /// Takes rows up to the first that is not due, goes elsewhere or does not fit. The first row always fits.
    fn take_front(&mut self, to: usize, rows: Vec<OutboxRow>, is_cut: bool, bytes_max: u64, now: Instant) -> ReadRows {
        let bytes_max = bytes_max.min(self.free_bytes(Holder::Destination(to)));
        let mut read = ReadRows { messages: Vec::with_capacity(rows.len()), is_cut, lacked_memory: false };
        let mut bytes = 0;
        for row in rows {
            bytes += size(&row);
            read.lacked_memory = !read.messages.is_empty() && bytes >= bytes_max;
            let Some(route) = self.route_to(to, &row).filter(|_| !read.lacked_memory) else {
                // Once a row is routed, every destination scans from there. Until then the queue ends with that row.
                read.is_cut =
                    read.messages.is_empty() || row.due_in_us > 0 || self.queue_of(&FoundRow::from(&row)).is_some();
                break;
            };
            read.messages.push(self.loaded(row, to, route, now));
        }
        if self.outlets[to].sends_by_partition() {
            self.address_by_partitions(to, &mut read.messages);
        }
        read
    }

    /// Gives the messages of a key one address for all their partitions. So they stay in one request, and share it only
    /// with keys that any outage would hold up as well.
    fn address_by_partitions(&self, to: usize, messages: &mut [Loaded]) {
        let partition = |it: &Loaded| partition_of(&self.outlets[to].config, &it.row, &self.config.routes[it.route]);
        let address = match &*messages {
            [first, ..] if messages.len() >= OWN_REQUEST_FROM => FixedState::default().hash_one(first.row.id),
            _ => FixedState::default().hash_one(BTreeSet::from_iter(messages.iter().map(partition))),
        };
        messages.iter_mut().for_each(|message| message.address = address);
    }

    fn loaded(&self, row: OutboxRow, destination: usize, route: usize, now: Instant) -> Loaded {
        let config = &self.outlets[destination].config;
        let age = self.last_read.age_of(row.id);
        let expires_at =
            config.settings.max_age.and_then(|max_age| now.checked_add(time_left(max_age, age, row.due_in_us)));
        // `maxWait` counts from the due time, so a backlog never waits.
        let wait = config.batch.as_ref().map(|batch| time_left(batch.settings.max_wait, None, row.due_in_us));
        let waits_until = wait.filter(|wait| row.attempt == 0 && !wait.is_zero()).map(|wait| now + wait);
        // The connector compares the real URLs again, so a collision only divides a request.
        let url = config.batch.as_ref().and_then(|batch| batch.url.as_ref());
        let address = url.map_or(0, |url| FixedState::default().hash_one(render(url, &row)));
        Loaded { bytes: size(&row), row: Box::new(row), destination, route, expires_at, waits_until, address }
    }

    /// Puts a buffer into the cohort of its first row, and returns that cohort with the bytes that the buffer may keep.
    /// Skips the buffer if the cohort is held, or has too many and was not expecting this one.
    fn join_cohort(
        &mut self,
        queue: &QueueId,
        to: usize,
        first: &OutboxRow,
        route: usize,
        now: Instant,
    ) -> Option<(Cohort, u64)> {
        let budget = self.budget(to);
        let buffer = self.buffers.get(queue)?;
        let id = self.outlets[to].cohort_of(first, &self.config.routes[route], buffer.cohort());
        let is_expected = buffer.cohort() == Some(id) && (buffer.keeps_turn() || self.outlets[to].is_main(id));
        let keeps_turn = is_expected && buffer.keeps_turn();
        self.move_to_cohort(queue, id, is_expected);

        let most = self.outlets[to].share(id, budget, now).buffers;
        let may_stay = self.outlets[to].ready[id].buffers <= most || (is_expected && most > 0);
        if !may_stay {
            self.skip_buffer(queue, Some(first.position()), now);
            return None;
        }
        let bytes_max = if self.large_row_must_wait(to, size(first)) {
            0
        } else if keeps_turn {
            u64::MAX
        } else {
            self.prefetch_bytes(to, id, now)
        };
        Some((id, bytes_max))
    }

    /// Replaces a buffer whose first row is not due or goes elsewhere than the row that the scan found. Returns
    /// destination and route if the queue got a new buffer. Otherwise its key is blocked.
    fn replace_buffer(&mut self, queue: &QueueId, front: &OutboxRow, now: Instant) -> Option<(usize, usize)> {
        self.remove_buffer(queue);
        let first = FoundRow::from(front);
        let way = self.routes.way(&first.topic, first.destination.as_deref(), first.parent_id.is_some());
        if first.parent_id.is_none() && matches!(way, Way::Several { .. } | Way::Undecided) {
            // The ids of the row's children depend on whether it was replayed, which only a scan tells.
            self.effects.push_back(Effect::Revisit { reader: Holder::Router, row: first.position });
            return None;
        }
        let target =
            self.routes.target(&first.topic, first.key.is_some(), first.destination.as_deref(), first.parent_id);
        if let Some((to, route)) = target.filter(|_| self.queue_of(&first).is_some_and(|(_, its)| its == *queue)) {
            let cohort = self.outlets[to].cohort_of(front, &self.config.routes[route], None);
            let reason = match queue {
                QueueId::Key(_) if first.due_in_us > 0 => Reason::Retry { bytes: size(front) },
                QueueId::Key(_) => Reason::Destination,
                QueueId::Single(_) => Reason::Cohort,
            };
            let group = self.outlets[to].flow.group_name(cohort).clone();
            let cohort = Some((group, front.attempt > 0));
            let blocked = Front { position: first.position, lane: first.lane, reason, cohort, read_at: now };
            self.blocked.insert(queue.clone(), blocked);
        }
        self.found(first, now);
        target.filter(|_| self.buffers.contains_key(queue))
    }

    /// The route of a row, if it is due and goes to this destination.
    fn route_to(&mut self, destination: usize, row: &OutboxRow) -> Option<usize> {
        let (to, route) =
            self.routes.target(&row.topic, row.key.is_some(), row.destination.as_deref(), row.parent_id)?;
        let is_due = row.due_in_us <= 0 && !self.divisions.is_paused(row.id);
        // After a lost response the router may still hold a row that is routed already.
        (to == destination && is_due && !self.started.contains_key(&row.id)).then_some(route)
    }
}
