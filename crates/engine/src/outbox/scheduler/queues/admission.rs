//! Gives the rows that scans find a buffer in their cohort, or leaves them in the table.
//!
//! A rescan finds rows in a part of the table that their destination has passed. Few of them were missed. Most are
//! blocked, and each rescan finds them again, so they must neither fill a destination nor move its position back. Their
//! queues are therefore *rechecked*: they are read in buffers that belong to no destination, and the front of each then
//! counts as found. The next step of a rescan waits for these reads, which bounds their number.

use queuebox_core::{Lane, message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{
    Effect, Queues,
    blocked::{Front, Reason},
    outlet::stored_group,
    probes::SampledRow,
};
use crate::outbox::{
    holds::Holds,
    questions::Questions,
    scheduler::{
        flow::{Access, Cohort, Kind},
        message::{Holder, QueueId},
    },
};

/// For each row of a scan, how many of these rows have its `sequence`, which the copies of a message share.
pub fn copies_of_each(rows: &[FoundRow]) -> Vec<usize> {
    let messages = rows.chunk_by(|row, next| row.position.sequence == next.position.sequence);
    messages.flat_map(|copies| std::iter::repeat_n(copies.len(), copies.len())).collect()
}

impl Queues {
    /// Whether a row that the last poll has found is still for this worker to deliver.
    pub fn is_still_pending(&self, row: &FoundRow) -> bool {
        self.lanes.contains(row.lane) && !self.just_ended.contains(&row.position.id)
    }

    /// Takes a pending row, whose queue is to be read if its destination has capacity.
    pub fn found(&mut self, row: FoundRow, now: Instant) {
        let position = row.position;
        if let Some(to) = self.admit(row, None, 1, now) {
            self.effects.push_back(Effect::Revisit { reader: Holder::Destination(to), row: position });
        }
    }

    /// Takes a row of a scan that began at `scan_start`, and that has found this many `copies` of its message. Returns its
    /// destination if that has no capacity to read the row and learn its group.
    pub fn offer(&mut self, row: FoundRow, scan_start: Position, copies: usize, now: Instant) -> Option<usize> {
        self.admit(row, Some(scan_start), copies, now)
    }

    /// Gives a row to the router, to its buffer or to a new one, or skips it. Returns the destination of a row that is
    /// left to the caller.
    fn admit(&mut self, row: FoundRow, scan_start: Option<Position>, copies: usize, now: Instant) -> Option<usize> {
        if row.due_in_us > 0 {
            self.effects.push_back(Effect::ComesDue { in_us: row.due_in_us });
        }
        if row.joins_later() || self.divisions.is_paused(row.position.id) || self.started.contains_key(&row.position.id)
        {
            return None;
        }
        let Some((to, queue)) = self.queue_of(&row) else {
            self.effects.push_back(Effect::Route(row));
            return None;
        };
        if self.show_row_to_buffer(&queue, row.position) {
            return None;
        }
        if row.due_in_us <= 0 && !self.blocked.blocks(&queue, &row) {
            let cohort = self.expected_cohort(to, &queue, &row);
            if let Some(cohort) = cohort {
                self.outlets[to].flow.note_copies(cohort, copies);
            }
            let outlet = &self.outlets[to];
            let waits_for_scan = |cohort: Cohort| match scan_start {
                // Retries take turns to be probed.
                Some(_) if cohort.kind == Kind::Retry => {
                    let front = self.blocked.front_of(&queue).unwrap_or(row.position);
                    outlet.ready.groups[cohort.group].probed_retries.has_passed(front) && outlet.probes(cohort, now)
                }
                // A backlog is tried from its front. After successes at its end, a failing front would look like an outage.
                Some(start) => cohort.kind == Kind::Backlog && outlet.will_scan(cohort, start),
                // A probe is chosen among the rows of a scan. A row that has just come due may be the last probe again.
                None => outlet.probes(cohort, now) && outlet.will_scan(cohort, row.position),
            };
            if self.has_capacity(to, cohort, now) && !cohort.is_some_and(waits_for_scan) {
                self.want(queue, Holder::Destination(to), cohort, row.position, row.lane);
                if !self.has_capacity(to, cohort, now) {
                    self.effects.push_back(Effect::Filled { capacity: self.loads.destinations[to].buffers / 2 });
                }
            } else if cohort.is_some()
                && (stored_group(row.destination.as_deref()).is_none() || self.has_capacity(to, None, now))
            {
                // The rows of a held group are still read from time to time, in case users have moved them to another.
                if cohort.is_some_and(|id| outlet.flow.access(id, &outlet.ready, now) == Access::Free) {
                    self.blocked.confirm(&queue, row.position, now);
                }
                self.skip(queue, to, cohort, row.position, row.lane, now);
            } else {
                return Some(to);
            }
        }
        None
    }

    /// The cohort that the queue of a row is probably in, or `None` if its group is not known before it is read.
    pub(super) fn expected_cohort(&mut self, to: usize, queue: &QueueId, row: &FoundRow) -> Option<Cohort> {
        let known = self.blocked.cohort_of(queue);
        let stored = stored_group(row.destination.as_deref());
        let group = if self.outlets[to].flow.has_groups() {
            Some(stored.as_ref().or(known.map(|(group, _)| group))?)
        } else {
            None
        };
        let is_retry = known.is_some_and(|(_, is_retry)| *is_retry) || row.version.attempt > 0;
        Some(self.outlets[to].cohort_at(group, is_retry, row.position, None))
    }

    /// Leaves a row in the table, for a later scan of its cohort or its destination.
    fn skip(&mut self, queue: QueueId, to: usize, cohort: Option<Cohort>, row: Position, lane: Lane, now: Instant) {
        if !cohort.is_some_and(|cohort| self.outlets[to].skip(cohort, row, queue, lane, now)) {
            self.effects.push_back(Effect::Revisit { reader: Holder::Destination(to), row });
        }
    }

    /// Removes a buffer of which no message has started, and skips its rows. `front` is its first row, if that was read.
    pub(super) fn skip_buffer(&mut self, queue: &QueueId, front: Option<Position>, now: Instant) {
        let Some(buffer) = self.buffers.get(queue) else { return };
        let Holder::Destination(to) = buffer.holder() else { return };
        let front = front.or(buffer.keeps_turn().then_some(buffer.position()));
        let position = front.unwrap_or(buffer.position());
        let cohort = buffer.cohort();
        let lane = buffer.lane();
        // Without an entry among the blocked keys, a scan assumes a first attempt in the default group.
        if let Some(cohort) = cohort
            .filter(|cohort| front.is_some() && (cohort.kind == Kind::Retry || self.outlets[to].flow.has_groups()))
        {
            let cohort = Some((self.outlets[to].flow.group_name(cohort).clone(), cohort.kind == Kind::Retry));
            self.blocked.insert(queue.clone(), Front { position, lane, reason: Reason::Cohort, cohort, read_at: now });
        }
        self.remove_buffer(queue);
        self.skip(queue.clone(), to, cohort, position, lane, now);
    }

    /// Moves buffers into and out of their cohorts as flow control wants it, before each scan.
    pub fn review_cohorts(&mut self, now: Instant) {
        for to in 0..self.outlets.len() {
            if let Some(row) = self.outlets[to].review(self.config.bounds.buffers, now) {
                self.effects.push_back(Effect::Revisit { reader: Holder::Destination(to), row });
            }
            let outlet = &self.outlets[to];
            for cohort in Vec::from_iter(outlet.cohorts(now).filter(|id| outlet.ready[*id].len() > 0)) {
                self.give_way(to, cohort, now);
            }
            let outlet = &self.outlets[to];
            for cohort in Vec::from_iter(outlet.cohorts(now).filter(|id| outlet.has_sample(*id))) {
                while self.has_capacity(to, Some(cohort), now)
                    && let Some(SampledRow { position, queue, lane }) = self.outlets[to].take_sample(cohort, now)
                {
                    if self.lanes.contains(lane) && !self.buffers.contains_key(&queue) {
                        self.want(queue, Holder::Destination(to), Some(cohort), position, lane);
                    }
                }
            }
        }
    }

    /// Drops the ready buffers of a cohort that is held or has too many, the last ones first.
    fn give_way(&mut self, to: usize, cohort: Cohort, now: Instant) {
        while self.outlets[to].must_give_way(cohort, self.budget(to), now) {
            let ready = &mut self.outlets[to].ready[cohort];
            let Some(queue) = ready.to_publish.pop_back().or_else(|| ready.to_claim.pop_back()) else { return };
            match self.listed(&queue, to, cohort) {
                Some(buffer) if buffer.started() == 0 => {
                    self.skip_buffer(&queue, buffer.next_message().map(|next| next.row.position()), now);
                }
                Some(_) => self.read_again(&queue),
                None => {}
            }
        }
    }

    pub fn is_rechecking(&self) -> bool {
        self.loads[Holder::Recheck].buffers > 0
    }

    /// Rechecks the rows of a rescan. `passed` says up to where each destination has looked.
    pub fn recheck(&mut self, rows: &[FoundRow], passed: &[Position], now: Instant) {
        for row in rows.iter().filter(|row| row.due_in_us <= 0) {
            let Some((to, queue)) = self.queue_of(row) else { continue };
            if row.position > passed[to] || self.blocked.blocks(&queue, row) || self.buffers.contains_key(&queue) {
                continue;
            }
            let is_needed = match self.expected_cohort(to, &queue, row) {
                Some(cohort) => matches!(queue, QueueId::Key(_)) && !self.outlets[to].will_scan(cohort, row.position),
                None => self.outlets[to].flow.takes_messages(now),
            };
            if is_needed {
                self.want(queue, Holder::Recheck, None, row.position, row.lane);
            }
        }
    }

    /// Lets the sweep recheck all blocked keys, because a user may have edited their first rows.
    pub fn sweep_begins(&mut self, now: Instant) {
        self.blocked.expire(now);
        self.blocked.distrust();
    }

    pub fn next_questions_at(&self) -> Option<Instant> {
        self.blocked.next_questions_at()
    }

    pub fn ask_about_blocked_keys(&mut self, questions: &mut Questions, now: Instant) {
        self.blocked.ask(questions, now);
    }

    /// Rechecks the keys whose dead letter or retry is gone.
    pub fn recheck_released_keys(&mut self, questions: &Questions) {
        let holds = Holds::new(&self.routes, &questions.dead_letters);
        for (queue, front) in self.blocked.take_released(questions, &holds, |lane| self.lanes.contains(lane)) {
            if self.lanes.contains(front.lane) && !self.buffers.contains_key(&queue) {
                self.want(queue, Holder::Recheck, None, front.position, front.lane);
            }
        }
    }
}
