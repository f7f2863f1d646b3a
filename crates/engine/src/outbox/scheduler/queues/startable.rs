//! Says which rows wait only for this worker, so that more workers would deliver them sooner. The
//! worker's survey finds the rows in the table. Nothing here changes what the worker does.

use std::time::Duration;

use queuebox_core::{message::Position, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{Queues, buffers::KeyBuffer, outlet::stored_group};
use crate::outbox::scheduler::{
    flow::{Cohort, DEFAULT_GROUP, DestinationState, Kind},
    message::Holder,
};

/// A receiver that has responded to no request for this long would not respond to other workers either.
const SILENT_AFTER: Duration = Duration::from_secs(10);

/// Whether a destination would take more messages than it gets.
fn takes_more(state: &DestinationState, now: Instant) -> bool {
    state.held_because.is_none()
        && state.limited_by.is_none()
        && state.silent_since.is_none_or(|since| now < since + SILENT_AFTER)
}

impl Queues {
    /// The first row that nothing holds back, in memory or skipped for lack of it. All earlier rows have a reason to wait.
    /// `skipped` tells from where a destination has to scan again.
    pub fn first_free_row(
        &self,
        states: &[DestinationState],
        skipped: impl Fn(usize) -> Option<Position>,
        is_busy: bool,
        now: Instant,
    ) -> Option<Position> {
        let is_free = |buffer: &&KeyBuffer| match buffer.holder() {
            _ if buffer.refusal().is_some() => false,
            Holder::Destination(to) => {
                takes_more(&states[to], now)
                    && !buffer.cohort().is_some_and(|id| self.outlets[to].flow.waits_for_receiver(id, is_busy, now))
            }
            Holder::Router => true,
            Holder::Recheck => false,
        };
        let mut first = self.buffers.values().filter(is_free).map(|buffer| buffer.position()).min()?;
        for (to, outlet) in self.outlets.iter().enumerate().filter(|(to, _)| takes_more(&states[*to], now)) {
            let of_cohorts = outlet.cohorts(now).filter_map(|id| {
                outlet.ready[id].skipped.filter(|_| !outlet.flow.waits_for_receiver(id, is_busy, now))
            });
            first = of_cohorts.chain(skipped(to)).fold(first, Position::min);
        }
        Some(first)
    }

    /// Whether a due row waits only for this worker. `is_busy` says that the worker is short of processor time.
    pub(super) fn is_startable(
        &mut self,
        row: &FoundRow,
        states: &[DestinationState],
        is_busy: bool,
        now: Instant,
    ) -> bool {
        let Some((to, queue)) = self.queue_of(row) else {
            let routes = self.routes.candidates(&row.topic);
            let mut names = routes.iter().flat_map(|(route, _)| &self.config.routes[*route].destinations);
            return names.any(|name| states.iter().any(|state| state.name == *name && takes_more(state, now)));
        };
        if !takes_more(&states[to], now) || self.blocked.is_behind_front(&queue, row) {
            return false;
        }
        let outlet = &self.outlets[to];
        let buffer = self.buffers.get(&queue);
        // A worker with time and permits to spare already sends this key as quickly as the receiver responds.
        let has_room = !is_busy && self.in_flight() < self.config.outbox.max_in_flight as usize;
        if buffer.is_some_and(|buffer| has_room || buffer.refusal().is_some()) {
            return false;
        }
        let cohort = buffer.and_then(|buffer| buffer.cohort_at(to)).or_else(|| {
            let stored = stored_group(row.destination.as_deref());
            let name = stored.as_ref().or(self.blocked.cohort_of(&queue).map(|(name, _)| name));
            let group = name.map_or(Some(DEFAULT_GROUP), |name| outlet.flow.known_group(name))?;
            Some(Cohort { group, kind: if row.version.attempt > 0 { Kind::Retry } else { Kind::New } })
        });
        !cohort.is_some_and(|id| outlet.flow.waits_for_receiver(id, is_busy, now))
    }
}
