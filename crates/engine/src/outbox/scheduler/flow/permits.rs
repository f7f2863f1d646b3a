//! Which cohort gets the next permit for a request.
//!
//! Cohorts take turns, and one with fewer requests in flight goes first. With turns alone, a cohort with slow responses
//! would end up with all permits.

use std::time::Duration;

use tokio::time::Instant;

use super::{Cohort, Demand, Flow, Grouping, Kind, breaker::Breaker, limiter::Entry};

/// If the chosen cohort has not started its probe after this time, any cohort may. Its rows may be gone or blocked.
const PROBE_RESERVED_FOR: Duration = Duration::from_secs(1);
/// An eighth of the permits, but at most this many, are kept for groups that have no request in flight. So the first
/// groups that begin to hang cannot take all permits before their first time-out.
const RESERVED_PERMITS_MAX: usize = 8;
/// This many separate receivers with a backlog must begin to hang at the same time to take all permits.
pub(super) const SHARES: usize = 16;
/// This many failures in a row are rarely chance.
const FAILING_AFTER: usize = 3;

/// What the breakers and `Retry-After` allow a cohort.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Free,
    Probe,
    Held,
}

/// The right to one request. It counts for all limits until it is [returned](Flow::finish).
pub struct Permit {
    pub(super) cohort: Cohort,
    pub(super) in_destination: Entry,
    pub(super) in_group: Entry,
    has_started: bool,
    is_suspect: bool,
    may_hang: bool,
    is_of_crowd: bool,
    /// When it began, if it is a probe whose result is still unknown.
    pub(super) probe_began: Option<Instant>,
}

/// What the past requests of a cohort suggest.
pub struct Standing {
    /// Its messages are expected to fail.
    pub is_suspect: bool,
    /// It has a receiver of its own, which is expected to keep requests until they time out.
    pub hangs_alone: bool,
    /// The breaker of its group is open.
    pub is_down: bool,
    pub are_all_down: bool,
    pub failures_in_a_row: usize,
}

/// How many of this many permits a destination with groups reserves.
pub(super) fn reserved_permits(ceiling: usize) -> usize {
    ((ceiling + 4) / 8).min(RESERVED_PERMITS_MAX)
}

impl Permit {
    pub fn cohort(&self) -> Cohort {
        self.cohort
    }

    pub fn is_probe(&self) -> bool {
        self.probe_began.is_some()
    }
}

impl Flow {
    pub fn access(&self, id: Cohort, demand: &impl Demand, now: Instant) -> Access {
        let group = &self.groups[id.group];
        let of_scopes = self.scope.breaker.next_probe_at().max(group.scope.breaker.next_probe_at());
        let of_backlog = group.backlog_breaker.next_probe_at().filter(|_| id.kind == Kind::Backlog);
        let is_chosen = || of_scopes.is_none() || demand.has_best_probe(id, self.scope.breaker.is_open());
        match of_scopes.or(of_backlog) {
            _ if group.is_throttled(now) => Access::Held,
            None => Access::Free,
            Some(_) if self.is_sampling(id) => Access::Probe,
            Some(due) if now >= due + PROBE_RESERVED_FOR || (now >= due && is_chosen()) => Access::Probe,
            Some(_) => Access::Held,
        }
    }

    /// Whether a cohort may try messages from all over its backlog now, whatever the schedule of probes says.
    pub fn is_sampling(&self, id: Cohort) -> bool {
        id.kind == Kind::Sample && self.open_breaker(id.group).is_some_and(Breaker::is_sampling)
    }

    #[inline]
    pub fn standing(&self, id: Cohort) -> Standing {
        let (group, is_alone, is_suspect) =
            (&self.groups[id.group], self.grouping == Grouping::Separate, self.is_suspect(id));
        Standing {
            is_suspect,
            hangs_alone: is_alone && self.may_hang(id),
            is_down: group.scope.breaker.is_open() && !group.is_part(),
            are_all_down: self.scope.breaker.is_open(),
            failures_in_a_row: self.cohort(id).failures_in_a_row,
        }
    }

    /// Whether its receiver or the limit of its group holds a cohort back, so that more workers would not help it.
    pub fn waits_for_receiver(&self, id: Cohort, is_busy: bool, now: Instant) -> bool {
        let group = &self.groups[id.group];
        // After an outage, the new messages keep their failures until one of them is tried.
        let has_recovered = id.kind == Kind::New && group.failures == 0;
        group.holds(id.kind, now)
            || group.scope.limiter.slowdown().is_some()
            || (self.cohort(id).failures_in_a_row >= FAILING_AFTER && !has_recovered)
            || (self.grouping == Grouping::Separate && self.is_suspect(id))
            || (self.has_its_share(id) && !is_busy)
    }

    /// Whether the requests of a cohort are expected to keep their permits until they time out.
    fn may_hang(&self, id: Cohort) -> bool {
        self.is_suspect(id) && !(self.grouping == Grouping::Separate && self.groups[id.group].does_not_hang)
    }

    fn has_its_share(&self, id: Cohort) -> bool {
        self.grouping == Grouping::Separate
            && self.groups[id.group].scope.limiter.in_flight() >= self.ceiling.div_ceil(SHARES)
    }

    /// How many requests the rate and the throttle allow now, after those that have a permit.
    fn spare_starts(&self, now: Instant) -> usize {
        let tokens = self.rate.as_ref().map_or(usize::MAX, |rate| rate.available(now.into()));
        if self.scope.limiter.rate().is_some() { 0 } else { tokens.saturating_sub(self.reserved) }
    }

    /// Returns about how many permits could follow at once after one for this cohort, and the cohorts that will get the
    /// next ones. Suspect cohorts and others advance at different speeds, so only those like this one are named.
    pub fn forecast(&self, id: Cohort, now: Instant) -> (usize, impl Iterator<Item = Cohort>) {
        let (of_all, of_group) = (&self.scope.limiter, &self.groups[id.group].scope.limiter);
        let most = if self.may_hang(id) { self.ceiling.div_ceil(2) } else { self.common_permits() };
        let free = most.min(of_all.window()).min(of_group.window()).saturating_sub(self.in_flight());
        let spare =
            if of_group.rate().is_some() || self.has_its_share(id) { 0 } else { free.min(self.spare_starts(now)) };
        (spare, self.turns.iter().copied().filter(move |other| self.is_suspect(*other) == self.is_suspect(id)))
    }

    /// Whether the messages of a cohort are expected to fail.
    fn is_suspect(&self, id: Cohort) -> bool {
        let (group, record) = (&self.groups[id.group], self.cohort(id));
        let has_just_succeeded = record.has_succeeded && record.failures_in_a_row == 0;
        match id.kind {
            // Its next message may be the first of those that opened the breaker.
            Kind::Sample => true,
            Kind::New => self.has_groups() && (group.failures > 0 || group.is_said_to_hang) && !has_just_succeeded,
            Kind::Backlog | Kind::Retry => !has_just_succeeded,
        }
    }

    /// Whether the destination as a whole lets a message start.
    pub fn may_start(&self, now: Instant) -> bool {
        self.in_flight() < self.ceiling
            && self.takes_messages(now)
            && self.next_start(now).is_none()
            && (self.reserved == 0 || self.spare_starts(now) > 0)
    }

    /// The permits that are not reserved.
    pub(super) fn common_permits(&self) -> usize {
        self.ceiling - if self.has_group_by() { reserved_permits(self.ceiling) } else { 0 }
    }

    fn cohort_may_start(&self, id: Cohort, demand: &impl Demand, now: Instant) -> bool {
        let (of_all, of_group) = (&self.scope.limiter, &self.groups[id.group].scope.limiter);
        let is_suspect = self.is_suspect(id);
        let has_common_permit = of_all.in_flight() < self.common_permits();
        // Suspects may hang until they time out, so all of them together get half of the permits.
        // The sample of a backlog gets an eighth more, because it may well be healthy.
        let extra = if id.kind == Kind::Sample { self.ceiling.div_ceil(8) } else { 0 };
        let has_permit = if self.has_its_share(id) {
            false
        } else if self.may_hang(id) {
            has_common_permit && of_all.suspects() < self.ceiling.div_ceil(2) + extra
        } else {
            has_common_permit || (of_group.in_flight() == 0 && self.may_use_reserve(id))
        };
        match self.access(id, demand, now) {
            Access::Held => false,
            // A probe does not wait for the time-outs of the requests before it, unless other scopes need the permit.
            Access::Probe => has_permit || self.main_scope().breaker.is_open(),
            Access::Free => {
                has_permit && [of_all, of_group].iter().all(|it| it.allows(is_suspect, id.kind == Kind::New, now))
            }
        }
    }

    /// Whether a message of this cohort could start. If its cohort is not known, that must be true for all cohorts.
    pub fn lets_start(&self, cohort: Option<Cohort>, demand: &impl Demand, now: Instant) -> bool {
        let is_free = |id| self.cohort_may_start(id, demand, now) && self.access(id, demand, now) == Access::Free;
        cohort.map_or_else(|| self.cohorts().all(is_free), |id| self.cohort_may_start(id, demand, now))
    }

    /// Whether messages are ready, and no cohort may start one of them.
    pub fn holds_ready_messages(&self, demand: &impl Demand, now: Instant) -> bool {
        !self.turns.is_empty() && !self.turns.iter().any(|id| self.cohort_may_start(*id, demand, now))
    }

    /// When a message or a connection can start without any other event.
    pub fn next_timer(&self, now: Instant) -> Option<Instant> {
        self.connection.next_probe_at().or(self.next_start(now)).or(self.paced_until)
    }

    fn next_start(&self, now: Instant) -> Option<Instant> {
        let by_rate = self.rate.as_ref().and_then(|rate| rate.wait(now.into())).map(|wait| now + wait);
        self.throttled_until(now).max(by_rate).max(self.scope.limiter.holds_all_until(now))
    }

    /// Lets a cohort wait for its turn, unless it already does.
    pub fn ask(&mut self, id: Cohort) {
        if !std::mem::replace(&mut self.cohort_mut(id).has_asked, true) {
            self.turns.push_back(id);
        }
    }

    /// The cohorts that have [asked](Self::ask) for a permit, and wait for their turns.
    pub fn turns(&self) -> impl Iterator<Item = Cohort> {
        self.turns.iter().copied()
    }

    /// Gives a permit to the cohort whose turn it is, while the destination [may start](Self::may_start) a request. The
    /// caller must [start](Self::start) it, or [keep its turn](Self::keep_turns).
    pub fn grant(&mut self, demand: &impl Demand, now: Instant) -> Option<Permit> {
        let fair_share = self.main_scope().limiter.window().min(self.ceiling).div_ceil(self.turns.len().max(1));
        let mut best = None;
        self.paced_until = None;
        for (index, id) in self.turns.iter().enumerate() {
            let in_flight = self.cohort(*id).in_flight;
            if !self.cohort_may_start(*id, demand, now) {
                let paced_until =
                    self.groups[id.group].scope.limiter.paced_until(now).max(self.scope.limiter.paced_until(now));
                self.paced_until = self.paced_until.into_iter().chain(paced_until).min();
            } else if best.is_none_or(|(_, least)| in_flight < least) {
                best = Some((index, in_flight));
                if in_flight < fair_share {
                    break;
                }
            }
        }
        let cohort = self.turns.remove(best?.0)?;
        let (is_suspect, may_hang) = (self.is_suspect(cohort), self.may_hang(cohort));
        let probe_began = (self.access(cohort, demand, now) == Access::Probe).then_some(now);
        self.reserved += 1;
        let is_of_crowd = self.is_in_crowd(cohort);
        self.crowd_in_flight += usize::from(is_of_crowd);
        self.cohort_mut(cohort).in_flight += 1;
        self.scope.limiter.enter(may_hang);
        self.groups[cohort.group].scope.limiter.enter(is_suspect);
        let (in_destination, in_group) = Default::default();
        Some(Permit {
            cohort,
            in_destination,
            in_group,
            has_started: false,
            is_suspect,
            may_hang,
            is_of_crowd,
            probe_began,
        })
    }

    /// Ends a round of grants. The cohorts that have not used their permits are the first in the next one.
    pub fn keep_turns(&mut self, unused: &[Cohort], demand: &impl Demand, now: Instant) {
        for &id in unused.iter().rev() {
            self.cohort_mut(id).has_asked = demand.is_ready(id);
            if demand.is_ready(id) {
                self.turns.push_front(id);
            }
        }
        self.note_limit(demand, now);
    }

    /// Uses a permit, which ends the turn of its cohort. Rates count from now, so a slow read causes no burst.
    pub fn start(&mut self, permit: &mut Permit, now: Instant) {
        if let Some(rate) = &mut self.rate {
            rate.take(now.into());
        }
        self.started += 1;
        self.cohort_mut(permit.cohort).has_asked = false;
        let is_sample = self.is_sampling(permit.cohort);
        let group = &mut self.groups[permit.cohort.group];
        for breaker in [&mut self.scope.breaker, &mut group.scope.breaker, &mut group.backlog_breaker] {
            if is_sample {
                breaker.count_sample();
            } else if permit.is_probe() {
                breaker.schedule_next_probe(&mut self.rng, now);
            }
        }
        let is_new = permit.cohort.kind == Kind::New;
        permit.in_destination = self.scope.limiter.started(is_new, &mut self.rng, now);
        permit.in_group = group.scope.limiter.started(is_new, &mut self.rng, now);
        (permit.has_started, self.reserved) = (true, self.reserved - 1);
    }

    pub(super) fn release(&mut self, permit: Permit) {
        self.reserved -= usize::from(!permit.has_started);
        self.crowd_in_flight -= usize::from(permit.is_of_crowd);
        self.cohort_mut(permit.cohort).in_flight -= 1;
        let group = &mut self.groups[permit.cohort.group];
        group.scope.limiter.leave(permit.is_suspect);
        self.scope.limiter.leave(permit.may_hang);
        if let Some(began) = permit.probe_began.filter(|_| permit.has_started) {
            for breaker in [&mut self.scope.breaker, &mut group.scope.breaker, &mut group.backlog_breaker] {
                breaker.repeat_probe(began);
            }
        }
    }
}
