//! Says why pending rows wait. The worker's survey finds rows by a scan of its own, so the answer does not depend on what
//! the scheduler has found.

use std::time::Duration;

use foldhash::HashSet;
use queuebox_core::{
    LaneSet, Uuid,
    ports::outbox::{FoundRow, KeyQueue},
};
use tokio::time::Instant;

use super::{Outlet, Queues, claims::needs_claim};
use crate::outbox::{
    routing::Way,
    scheduler::{
        flow::DestinationState,
        message::{Holder, Stage},
    },
};

/// A publish that has run for this long is waiting for its destination. A younger one may be the same row again.
const SLOW_PUBLISH: Duration = Duration::from_secs(1);

/// A pending row, with where it goes and why it waits.
#[derive(Debug, Clone)]
pub struct SurveyedRow {
    pub row: FoundRow,
    /// `None` = it is routed first.
    pub destination: Option<usize>,
    /// `None` if it keeps no order.
    pub queue: Option<KeyQueue>,
    /// The first pending row of its queue, which may be this one.
    pub front: Uuid,
    pub reason: Reason,
    /// It goes to an endpoint that fails, or that has refused the first row of its queue.
    pub has_failing_endpoint: bool,
    /// It waits only for this worker, so more workers would deliver it sooner.
    pub is_startable: bool,
    /// It is the first of its key, and its destination is up, but at one of its limits.
    pub is_behind_limit: bool,
    /// The worker publishes it, or writes its outcome.
    pub has_started: bool,
    /// Grows while rows of its destination move. For a row that is not routed yet: while any row does.
    pub progress: u64,
}

impl SurveyedRow {
    pub fn is_first(&self) -> bool {
        self.front == self.row.position.id
    }
}

/// What other parts of the scheduler know about rows that wait.
pub struct WaitReasons {
    /// Messages whose rows the database refuses to write.
    pub refused: HashSet<Uuid>,
    pub in_recovery: LaneSet,
    /// Another worker has a newer configuration.
    pub has_outdated_routes: bool,
}

/// What a pending row waits for. The tables show the first five reasons, and only the scheduler knows the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// It joins its queue later.
    Scheduled,
    /// This dead letter holds its key.
    DeadLetter(Uuid),
    /// It is not the first of its queue.
    EarlierMessage,
    /// It has failed, and backs off.
    NextAttempt,
    /// Its lane is not one of this worker's.
    OtherWorker,
    /// The endpoints of its tenant cannot be read.
    Lookup,
    /// The database refuses to write this row, or rows that take its capacity.
    Database,
    /// The receiver has not responded yet.
    Response,
    /// Its destination is paused or down.
    Destination,
    /// Flow control, memory or the bound on claims lets no further message start.
    Limit,
    /// It has no route here, but may have one in the configuration of another worker.
    NewerRoutes,
    /// It could start now.
    None,
}

impl Queues {
    /// Adds what the scheduler knows about the due ones among these rows.
    pub fn inspect(&mut self, rows: &mut [SurveyedRow], reasons: &WaitReasons, is_busy: bool, now: Instant) {
        let (states, written) = (self.status(is_busy, now), self.loads.all().map(|load| load.written).sum());
        let lets_all_start: Vec<bool> =
            self.outlets.iter().map(|it| it.flow.lets_start(None, &it.ready, now)).collect();
        for it in rows.iter_mut().filter(|it| it.row.due_in_us <= 0) {
            let is_own = self.lanes.contains(it.row.lane);
            if it.reason == Reason::None {
                it.reason =
                    if is_own { self.why_waiting(&it.row, &lets_all_start, reasons, now) } else { Reason::OtherWorker };
            }
            let is_held = matches!(it.reason, Reason::DeadLetter(_) | Reason::Lookup);
            it.is_startable = is_own && !is_held && self.is_startable(&it.row, &states, is_busy, now);
            it.has_started = self.started.contains_key(&it.row.position.id);
            // The survey suspects rows that start again and again without a change. Those of a divided request do that.
            let is_divided = self.divisions.limit_of(it.row.position.id).is_some();
            let is_limited = it.reason == Reason::Limit && it.destination.is_some() && !is_divided;
            it.is_behind_limit = is_limited && !it.has_started && reasons.refused.is_empty();
            it.progress = it.destination.map_or(written, |to| self.loads.destinations[to].written);
        }
    }

    /// Says why the first row of a queue waits.
    fn why_waiting(
        &mut self,
        row: &FoundRow,
        lets_all_start: &[bool],
        WaitReasons { refused, in_recovery, has_outdated_routes }: &WaitReasons,
        now: Instant,
    ) -> Reason {
        let has_refusals = !refused.is_empty();
        let Some((to, queue)) = self.queue_of(row) else {
            return match self.routes.way(&row.topic, row.destination.as_deref(), row.parent_id.is_some()) {
                _ if refused.contains(&row.position.id) || (has_refusals && !self.router_has_capacity()) => {
                    Reason::Database
                }
                Way::Nowhere | Way::Stranded | Way::Dropped | Way::Undecided if *has_outdated_routes => {
                    Reason::NewerRoutes
                }
                _ if (0..self.outlets.len()).any(|to| self.would_take(to, has_refusals, now)) => Reason::None,
                _ => Reason::Limit,
            };
        };
        let buffer = self.buffers.get(&queue);
        let current = buffer.and_then(|buffer| buffer.current());
        // Refused rows may also fill the capacity of its group, which is only a part of the destination's.
        let waits_for_refused =
            buffer.map_or(has_refusals && self.outlets[to].flow.has_groups(), |buffer| buffer.refusal().is_some());
        if waits_for_refused || current.into_iter().chain([row.position.id]).any(|id| refused.contains(&id)) {
            return Reason::Database;
        }
        if let Some(message) = current.and_then(|id| self.started.get(&id))
            && let Stage::Publish { .. } = message.stage
        {
            let is_slow = message.published_at.is_none_or(|at| now - at >= SLOW_PUBLISH);
            return if is_slow { Reason::Response } else { Reason::None };
        }
        if self.divisions.is_paused(row.position.id) {
            return Reason::Destination;
        }
        if self.outlets[to].lacks_memory() {
            return Reason::Response;
        }
        let of_buffer = buffer.and_then(|buffer| buffer.cohort_at(to));
        let is_in_table = buffer.is_none();
        let cohort = of_buffer.or_else(|| self.expected_cohort(to, &queue, row));
        // A few large requests can hold all keys that their cohort may have in memory.
        let outlet = &self.outlets[to];
        let is_full = |id| {
            outlet.batch_of(id).is_some()
                && outlet.ready[id].sending.buffers > 0
                && !outlet.admits(id, self.budget(to), now)
        };
        if cohort.is_some_and(|id| if is_in_table { is_full(id) } else { self.sendable_bytes(to, id, now) == 0 }) {
            return Reason::Limit;
        }
        let Outlet { flow, ready, .. } = outlet;
        let flow_allows = if cohort.is_some() { flow.lets_start(cohort, ready, now) } else { lets_all_start[to] };
        let waits_to_claim = needs_claim(row, *in_recovery) && (has_refusals || self.in_flight() > 0);
        if flow_allows && !waits_to_claim && self.would_take(to, has_refusals, now) {
            return Reason::None;
        }
        if flow.availability(now).is_up && flow.takes_messages(now) { Reason::Limit } else { Reason::Destination }
    }

    /// A destination whose memory is full has a reason only while something in there is published, refused or
    /// held back by its receiver.
    fn would_take(&self, to: usize, has_refusals: bool, now: Instant) -> bool {
        let Outlet { flow, ready, .. } = &self.outlets[to];
        let is_busy = flow.in_flight() > 0 || has_refusals || flow.holds_ready_messages(ready, now);
        self.may_start(to, now) && (self.wants_scan(to, now) || !is_busy)
    }

    /// Returns the states of the destinations.
    pub fn status(&self, is_busy: bool, now: Instant) -> Vec<DestinationState> {
        let mut oldest = vec![None; self.outlets.len()];
        for message in self.started.values().filter(|message| message.flight.is_some()) {
            let Holder::Destination(to) = message.holder else { continue };
            oldest[to] = message.published_at.into_iter().chain(oldest[to]).min();
        }
        let named = self.routes.names.iter().zip(&self.outlets).zip(oldest);
        let mut states =
            Vec::from_iter(named.map(|((name, it), at)| it.flow.status(name, is_busy, at, &it.ready, now)));
        let mut has_busy_key = vec![false; self.outlets.len()];
        let mut last_waiting = vec![None; self.outlets.len()];
        for buffer in self.buffers.values() {
            let Holder::Destination(to) = buffer.holder() else { continue };
            has_busy_key[to] |= buffer.may_have_more() || buffer.waiting().len() > 1;
            let (state, current) = (&mut states[to], buffer.current().and_then(|id| self.started.get(&id)));
            let is_in_flight = current.is_some_and(|message| matches!(message.stage, Stage::Publish { .. }));
            state.queued += buffer.waiting().len();
            state.in_flight += u32::from(is_in_flight);
            if state.limited_by.is_some() {
                last_waiting[to] = last_waiting[to].max(buffer.next_message().map(|it| it.row.position()));
            }
        }
        for (to, state) in states.iter_mut().enumerate() {
            let keys = self.loads.destinations[to].buffers;
            state.flow.usage = self.outlets[to].flow.limit_usage(keys, has_busy_key[to], now);
            let is_full = self.loads.destinations[to].bytes * 2 > self.config.bytes_per_destination();
            let has_read_ahead = state.queued >= state.in_flight as usize;
            state.flow.last_waiting = last_waiting[to].map(|it| it.id);
            state.flow.has_paused_batch = self.divisions.has_pause_for(to);
            state.flow.lacks_memory = (is_full && !has_read_ahead) || self.outlets[to].lacks_memory();
        }
        states
    }
}
