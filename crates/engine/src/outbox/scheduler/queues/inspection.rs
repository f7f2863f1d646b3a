//! Says why pending rows wait, and how much could start. The [watchdog](crate::worker::watchdog) finds rows by a scan of
//! its own, so the answer does not depend on what the scheduler has found.

use std::time::Duration;

use foldhash::HashSet;
use queuebox_core::{LaneSet, Uuid, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{Queues, claims::needs_claim};
use crate::outbox::{
    routing::Way,
    scheduler::{
        flow::{DestinationState, Flow},
        message::{QueueId, Stage},
    },
};

/// A publish that has run for this long is waiting for its destination. A younger one may be the same row again.
const SLOW_PUBLISH: Duration = Duration::from_secs(1);

/// A due row, as the scheduler sees it.
#[derive(Debug, Clone)]
pub struct DueRow {
    pub row: FoundRow,
    /// `None` = it is routed first.
    pub destination: Option<usize>,
    /// It is the first of its key, and its destination would take it now.
    pub could_start: bool,
    /// It is the first of its key, and its destination is up, but at one of its limits.
    pub is_behind_limit: bool,
    /// The worker publishes it, or writes its outcome.
    pub has_started: bool,
    /// Grows while rows of its destination move. For a row that is not routed yet: while any row does.
    pub progress: u64,
}

/// How much a worker has to do right now: what more workers could share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Startable {
    /// Messages that could start, or have started.
    pub rows: usize,
    /// Lanes that have one.
    pub lanes: u32,
    /// When the one that has been in memory longest was read.
    pub oldest_read: Option<Instant>,
    /// Not everything has been looked at yet: there may be more in the table.
    pub more: bool,
}

/// What other parts of the scheduler know about rows that wait.
pub struct Hindrances {
    /// Messages whose rows the database refuses to write.
    pub refused: HashSet<Uuid>,
    pub in_recovery: LaneSet,
    /// Another worker has a newer configuration.
    pub has_outdated_routes: bool,
}

/// What the first row of a queue waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    /// The database refuses to write this row, or rows that take its room.
    Database,
    /// The receiver has not responded yet.
    Response,
    /// Its destination is paused or down.
    Destination,
    /// Flow control, memory or the bound on claims lets no further message start.
    Limit,
    /// It has no route here, but may have one in the configuration of another worker.
    NewerRoutes,
}

impl Queues {
    /// Takes consecutive pending rows of the worker's lanes. A row counts as the first of its key if it is among these.
    pub fn inspect(
        &mut self,
        flows: &mut [Flow],
        rows: Vec<FoundRow>,
        hindrances: &Hindrances,
        now: Instant,
    ) -> Vec<DueRow> {
        let (mut queues, mut unrouted_keys, mut keys) = (HashSet::default(), HashSet::default(), HashSet::default());
        let (mut due, written) = (Vec::new(), self.loads.iter().map(|load| load.written).sum());
        let lets_all_start: Vec<bool> = flows.iter().map(|flow| flow.lets_start(None, now)).collect();
        for row in rows.into_iter().filter(|row| !row.joins_later()) {
            let queue = self.queue_of(&row);
            // A row that is not routed yet is in the queue of its key at every destination.
            let is_first = match (&row.key, &queue) {
                (None, _) => true,
                (Some(key), Some((_, queue))) => queues.insert(queue.clone()) && !unrouted_keys.contains(key),
                (Some(key), None) => unrouted_keys.insert(key.clone()) && !keys.contains(key),
            };
            keys.extend(row.key.clone());
            if row.due_in_us > 0 || !self.lanes.contains(row.lane) {
                continue;
            }
            let destination = queue.as_ref().map(|(destination, _)| *destination);
            let wait = is_first.then(|| self.why_waiting(flows, &row, queue, &lets_all_start, hindrances, now));
            let has_started = self.started.contains_key(&row.position.id);
            let is_limited = wait == Some(Some(Wait::Limit)) && destination.is_some();
            due.push(DueRow {
                row,
                destination,
                could_start: wait == Some(None),
                is_behind_limit: is_limited && !has_started && hindrances.refused.is_empty(),
                has_started,
                progress: destination.map_or(written, |to| self.loads[to].written),
            });
        }
        due
    }

    /// Says why the first row of a queue waits. `None` means that it has no reason to. A row without a `queue` is still
    /// to be routed.
    fn why_waiting(
        &mut self,
        flows: &mut [Flow],
        row: &FoundRow,
        queue: Option<(usize, QueueId)>,
        lets_all_start: &[bool],
        Hindrances { refused, in_recovery, has_outdated_routes }: &Hindrances,
        now: Instant,
    ) -> Option<Wait> {
        let has_refusals = !refused.is_empty();
        let Some((to, queue)) = queue else {
            return match self.routes.way(&row.topic, row.destination.as_deref(), row.parent_id.is_some()) {
                _ if refused.contains(&row.position.id) || (has_refusals && !self.router_has_room()) => {
                    Some(Wait::Database)
                }
                Way::Nowhere | Way::Dropped | Way::Undecided if *has_outdated_routes => Some(Wait::NewerRoutes),
                _ if (0..flows.len()).any(|to| self.would_take(flows, to, has_refusals, now)) => None,
                _ => Some(Wait::Limit),
            };
        };
        let batch = self.batches.get(&queue);
        let current = batch.and_then(|batch| batch.current);
        // Refused rows may also fill the room of its group, which is only a part of the destination's.
        let waits_for_refused = batch.map_or(has_refusals && flows[to].has_groups(), |batch| batch.refusal.is_some());
        if waits_for_refused || current.into_iter().chain([row.position.id]).any(|id| refused.contains(&id)) {
            return Some(Wait::Database);
        }
        if let Some(message) = current.and_then(|id| self.started.get(&id))
            && let Stage::Publish { .. } = message.stage
        {
            return message.published_at.is_none_or(|at| now - at >= SLOW_PUBLISH).then_some(Wait::Response);
        }
        let line = self.expected_line(&mut flows[to], &queue, row);
        let flow_allows = if line.is_some() { flows[to].lets_start(line, now) } else { lets_all_start[to] };
        let waits_to_claim =
            needs_claim(row, *in_recovery) && (has_refusals || flows.iter().any(|flow| flow.in_flight() > 0));
        if flow_allows && !waits_to_claim && self.would_take(flows, to, has_refusals, now) {
            return None;
        }
        Some(if flows[to].is_up() && flows[to].takes_messages(now) { Wait::Limit } else { Wait::Destination })
    }

    /// A destination whose memory is full has a reason only while something in there is published, refused or
    /// held back by its receiver.
    fn would_take(&self, flows: &[Flow], to: usize, has_refusals: bool, now: Instant) -> bool {
        let is_busy = flows[to].in_flight() > 0 || has_refusals || flows[to].holds_ready_messages(now);
        self.may_start(flows, to, now) && (self.wants_scan(flows, to, now) || !is_busy)
    }

    /// Adds the messages in memory to the states of their destinations, and counts those that could start.
    pub fn count_into(&self, flows: &[Flow], states: &mut [DestinationState], now: Instant) -> Startable {
        let mut startable = Startable::default();
        let mut lanes = LaneSet::EMPTY;
        for batch in self.batches.values() {
            let Some(state) = states.get_mut(batch.destination) else { continue };
            state.queued += batch.waiting.len();
            let current = batch.current.and_then(|id| self.started.get(&id));
            let in_flight = current.filter(|message| matches!(message.stage, Stage::Publish { .. }));
            if let Some(message) = in_flight {
                let since = message.published_at.max(flows[batch.destination].responded_at());
                let since = since.filter(|_| !flows[batch.destination].has_endpoints());
                state.silent_since = state.silent_since.into_iter().chain(since).min();
                state.in_flight += 1;
            }
            // A batch counts once: its messages go one after the other, however many workers there are.
            let is_free = state.held_because.is_none()
                && state.limited_by.is_none()
                && !batch.line.is_some_and(|line| flows[batch.destination].waits_for_endpoint(line));
            if is_free && (in_flight.is_some() || !batch.waiting.is_empty()) {
                startable.rows += 1;
                startable.oldest_read = Some(startable.oldest_read.unwrap_or(now).min(batch.read_at));
                lanes.insert(batch.lane);
            }
        }
        Startable { lanes: lanes.len(), ..startable }
    }
}
