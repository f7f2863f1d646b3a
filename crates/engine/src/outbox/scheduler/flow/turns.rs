//! Which line starts the next message.
//!
//! Lines take turns, and one with fewer requests in flight goes first. With turns alone, a line with slow responses
//! would end up with all places.

use std::{cmp::Reverse, time::Duration};

use tokio::time::Instant;

use super::{Flow, Kind, LineId, group::Ready, limiter::Entry};
use crate::outbox::scheduler::message::QueueId;

/// If the chosen line has not started its probe after this time, any line may. Its rows may be gone or blocked.
const PROBE_RESERVED_FOR: Duration = Duration::from_secs(1);
/// An eighth of the places, but at most this many, are kept for groups that have no request in flight. So the first
/// groups that begin to hang cannot take all places before their first time-out.
const RESERVED_PLACES_MAX: usize = 8;

/// What the breakers and `Retry-After` allow a line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Free,
    Probe,
    Held,
}

/// The place of a request in flow control, from its start to its end.
pub struct Ticket {
    pub(super) line: LineId,
    pub(super) in_destination: Entry,
    pub(super) in_group: Entry,
    is_suspect: bool,
    may_hang: bool,
    /// When it began, if it is a probe whose result is still unknown.
    pub(super) probe_began: Option<Instant>,
}

impl Ticket {
    pub fn is_probe(&self) -> bool {
        self.probe_began.is_some()
    }
}

impl Flow {
    pub(super) fn access(&self, id: LineId, now: Instant) -> Access {
        let group = &self.groups[id.group];
        let of_scopes = self.scope.breaker.next_probe_at().max(group.scope.breaker.next_probe_at());
        let of_backlog = group.backlog_breaker.next_probe_at().filter(|_| id.kind == Kind::Backlog);
        let is_chosen = || {
            let is_its_group = !self.scope.breaker.is_open() || self.group_to_probe == Some(id.group);
            of_scopes.is_none() || (is_its_group && group.line_to_probe() == Some(id.kind))
        };
        match of_scopes.or(of_backlog) {
            _ if group.is_throttled(now) => Access::Held,
            None => Access::Free,
            Some(due) if now >= due + PROBE_RESERVED_FOR || (now >= due && is_chosen()) => Access::Probe,
            Some(_) => Access::Held,
        }
    }

    /// Whether the next message of this line is a probe.
    pub fn probes(&self, id: LineId, now: Instant) -> bool {
        self.access(id, now) == Access::Probe
    }

    /// Prefers a group that has not failed, then that with the newest arrival, then that with the oldest failure.
    pub(super) fn choose_group_to_probe(&self, now: Instant) -> Option<usize> {
        self.scope.breaker.next_probe_at().filter(|at| *at <= now)?;
        let candidates = self.used_groups().filter(|(_, group)| {
            group.line_to_probe().is_some()
                && !group.is_throttled(now)
                && group.scope.breaker.next_probe_at() <= Some(now)
        });
        let chosen = candidates.min_by_key(|(index, group)| {
            let failed_at = group.last_failure.as_ref().map(|(_, at)| *at);
            let arrival = group.backlog_end.filter(|_| group.probes_arrival());
            (self.group_to_probe != Some(*index), group.failures > 0, Reverse(arrival), failed_at)
        });
        chosen.map(|(index, _)| index)
    }

    /// Whether the messages of a line are expected to fail.
    pub(super) fn is_suspect(&self, id: LineId) -> bool {
        let (group, has_just_succeeded) = (&self.groups[id.group], self.line(id).has_just_succeeded());
        match id.kind {
            // Its next message may be the first of those that opened the breaker.
            Kind::Newest => true,
            Kind::New => self.has_groups() && group.failures > 0 && !has_just_succeeded,
            Kind::Backlog | Kind::Retry => !has_just_succeeded,
        }
    }

    /// Whether the destination as a whole lets a message start.
    pub fn may_start(&self, now: Instant) -> bool {
        self.in_flight() < self.ceiling && self.takes_messages(now) && self.next_start(now).is_none()
    }

    /// The places that are not reserved.
    pub(super) fn common_places(&self) -> usize {
        self.ceiling - if self.has_group_by() { ((self.ceiling + 4) / 8).min(RESERVED_PLACES_MAX) } else { 0 }
    }

    fn line_may_start(&self, id: LineId, now: Instant) -> bool {
        let (of_all, of_group) = (&self.scope.limiter, &self.groups[id.group].scope.limiter);
        let is_suspect = self.is_suspect(id);
        let has_common_place = of_all.in_flight() < self.common_places();
        // Suspects may hang until they time out, so all of them together get half of the places.
        // The newest of a backlog get an eighth more, because they may well be healthy.
        let extra = if id.kind == Kind::Newest { self.ceiling.div_ceil(8) } else { 0 };
        let has_place = if self.endpoint_has_its_share(id) {
            false
        } else if self.may_hang(id) {
            has_common_place && of_all.suspects() < self.ceiling.div_ceil(2) + extra
        } else {
            has_common_place || of_group.in_flight() == 0
        };
        match self.access(id, now) {
            Access::Held => false,
            // A probe does not wait for the time-outs of the requests before it, unless other scopes need the place.
            Access::Probe => has_place || self.main_scope().breaker.is_open(),
            Access::Free => has_place && [of_all, of_group].iter().all(|it| it.allows(is_suspect, now)),
        }
    }

    /// Whether a message of this line could start. If its line is not known, that must be true for all lines.
    pub fn lets_start(&self, line: Option<LineId>, now: Instant) -> bool {
        let is_free = |id| self.line_may_start(id, now) && !self.probes(id, now);
        line.map_or_else(|| self.lines().all(is_free), |id| self.line_may_start(id, now))
    }

    /// Whether messages are ready, and no line may start one of them.
    pub fn holds_ready_messages(&self, now: Instant) -> bool {
        !self.turns.is_empty() && !self.turns.iter().any(|id| self.line_may_start(*id, now))
    }

    /// When a message or a connection can start without any other event.
    pub fn next_timer(&self, now: Instant) -> Option<Instant> {
        self.connection.next_probe_at().or(self.next_start(now)).or(self.paced_until)
    }

    fn next_start(&self, now: Instant) -> Option<Instant> {
        let by_rate = self.rate.as_ref().and_then(|rate| rate.wait(now.into())).map(|wait| now + wait);
        self.throttled_until(now).max(by_rate).max(self.scope.limiter.paced_until(now))
    }

    pub fn add_ready(&mut self, id: LineId, queue: QueueId) {
        let line = self.line_mut(id);
        line.ready.to_publish.push_back(queue);
        if !std::mem::replace(&mut line.waits_for_turn, true) {
            self.turns.push_back(id);
        }
    }

    /// The ready batches of a line whose turn it is.
    pub fn ready(&mut self, id: LineId) -> &mut Ready {
        &mut self.line_mut(id).ready
    }

    pub fn ready_batches(&self) -> usize {
        self.turns.iter().map(|id| self.line(*id).ready_batches()).sum()
    }

    /// Begins the turn of a line that may start a message. The caller must [end](Self::end_turn) it.
    pub fn next_turn(&mut self, now: Instant) -> Option<LineId> {
        let fair_share = self.main_scope().limiter.window().min(self.ceiling).div_ceil(self.turns.len().max(1));
        let mut best = None;
        self.paced_until = None;
        for (place, id) in self.turns.iter().enumerate() {
            let in_flight = self.line(*id).in_flight;
            if !self.line_may_start(*id, now) {
                let paced_until = self.groups[id.group].scope.limiter.paced_until(now);
                self.paced_until = self.paced_until.into_iter().chain(paced_until).min();
            } else if best.is_none_or(|(_, least)| in_flight < least) {
                best = Some((place, in_flight));
                if in_flight < fair_share {
                    break;
                }
            }
        }
        self.turns.remove(best?.0)
    }

    /// Begins a turn for each line with ready batches. The caller must [end](Self::end_turn) them all.
    pub fn all_turns(&mut self) -> impl Iterator<Item = LineId> + use<> {
        std::mem::take(&mut self.turns).into_iter()
    }

    pub fn end_turn(&mut self, id: LineId) {
        let line = self.line_mut(id);
        line.waits_for_turn = line.ready_batches() > 0;
        if line.waits_for_turn {
            self.turns.push_back(id);
        }
    }

    /// Ends a turn in which the line could start nothing. It is the first to be asked again.
    pub fn postpone_turn(&mut self, id: LineId) {
        self.end_turn(id);
        self.turns.rotate_right(usize::from(self.line(id).waits_for_turn));
    }

    /// Gives a request its place, until it has [ended](Self::end_request).
    pub fn begin_request(&mut self, line: LineId, now: Instant) -> Ticket {
        if let Some(rate) = &mut self.rate {
            rate.take(now.into());
        }
        let (is_suspect, may_hang, is_probe) = (self.is_suspect(line), self.may_hang(line), self.probes(line, now));
        if is_probe {
            self.scope.breaker.schedule_next_probe(now);
            self.groups[line.group].probe_started(line.kind, now);
        }
        self.line_mut(line).in_flight += 1;
        Ticket {
            line,
            in_destination: self.scope.limiter.enter(may_hang, now),
            in_group: self.groups[line.group].scope.limiter.enter(is_suspect, now),
            is_suspect,
            may_hang,
            probe_began: is_probe.then_some(now),
        }
    }

    pub fn end_request(&mut self, ticket: Ticket) {
        self.line_mut(ticket.line).in_flight -= 1;
        let group = &mut self.groups[ticket.line.group];
        group.scope.limiter.leave(ticket.is_suspect);
        self.scope.limiter.leave(ticket.may_hang);
        if let Some(began) = ticket.probe_began {
            for breaker in [&mut self.scope.breaker, &mut group.scope.breaker, &mut group.backlog_breaker] {
                breaker.repeat_probe(began);
            }
        }
    }
}
