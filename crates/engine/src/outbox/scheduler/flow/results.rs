//! Hands the result of a request to the scopes that it says something about.

use std::time::Duration;

use queuebox_core::{Class, Fault, Signal, Uuid, settings::RetryAfterScope};
use tokio::time::Instant;

use super::{Flow, GroupName, Grouping, Kind, Permit, group::Group, limiter::FailedRequest};
use crate::config::BreakerSettings;

/// A template can name any number of parts of a broker, and each would get probes. Outages of further parts count as
/// failures of the destination.
const PARTS_MAX: usize = 256;
/// A failure that takes longer than this keeps its permit from other groups for too long.
pub const QUICK_FAILURE: Duration = Duration::from_secs(1);

/// What a receiver has made of a request.
pub struct Response<'a> {
    pub first_message: Uuid,
    pub took: Duration,
    pub ended_at: Instant,
    pub result: Result<(), &'a Fault>,
}

/// A breaker has opened, so the messages that wait behind it become the backlog.
pub enum Outage {
    OfGroup,
    OfAll,
}

/// The failures of a destination since it last showed that it works.
#[derive(Default)]
pub struct FailureRun {
    /// The number of the request that showed it, which tells this run from others.
    after_request: u64,
    /// When the first connection or batch failed. All requests that were in flight then count as one failure.
    failed_together_at: Option<Instant>,
}

pub fn is_refusal(signal: Signal) -> bool {
    matches!(signal, Signal::RateLimited | Signal::Unavailable)
}

impl Flow {
    /// Takes a permit back. Without a `response`, it was not used or has shown nothing about the receiver.
    pub fn finish(&mut self, mut permit: Permit, response: Option<Response<'_>>) -> Option<Outage> {
        let group = permit.cohort.group;
        let open = |flow: &Self| [&flow.scope, &flow.groups[group].scope].map(|scope| scope.breaker.is_open());
        let before = open(self);
        if let Some(Response { first_message, took, ended_at: now, result }) = response {
            match result {
                Ok(()) => self.succeeded(first_message, &mut permit, took, now),
                Err(fault) => self.failed(first_message, &mut permit, fault, took, now),
            }
        }
        self.release(permit);
        match (before, open(self)) {
            ([false, _], [true, _]) => Some(Outage::OfAll),
            ([_, false], [_, true]) if !self.groups[group].is_part() => Some(Outage::OfGroup),
            _ => None,
        }
    }

    fn succeeded(&mut self, message: Uuid, permit: &mut Permit, took: Duration, now: Instant) {
        permit.probe_began = None;
        self.forget_record(permit.cohort.group);
        self.history.record(message, None, self.config.timeout, now);
        self.acceptance.succeeded(now - took);
        self.connection.close(None);
        let is_recovery = self.open_breaker(permit.cohort.group).is_some();
        if is_recovery {
            self.excuse_bad_backlog(permit.cohort, now - took);
            self.throttle_after_outage(permit.cohort.group, now);
        }
        self.close_breakers(permit, true);
        self.end_outage();
        if is_recovery {
            self.recoveries = self.recoveries.wrapping_add(1);
            self.sample_again(now);
        }
        let group = &mut self.groups[permit.cohort.group];
        (group.failures, group.does_not_hang) = (0, true);
        for (scope, entry) in [(&mut self.scope, permit.in_destination), (&mut group.scope, permit.in_group)] {
            scope.forget_rejections();
            scope.limiter.succeeded(entry, took, self.ceiling, now);
        }
        self.begin_counting(permit, now);
        let cohort = self.cohort_mut(permit.cohort);
        (cohort.has_succeeded, cohort.failures_in_a_row) = (true, 0);
    }

    fn failed(&mut self, message: Uuid, permit: &mut Permit, fault: &Fault, took: Duration, now: Instant) {
        self.history.record(message, Some(fault), self.config.timeout, now);
        if fault.signal == Signal::TimedOut {
            self.note_timeout(now);
        }
        if fault.may_concern_all_messages() && permit.cohort.kind != Kind::Retry {
            self.acceptance.cast_doubt(now);
        }
        // Neither a connection nor a part costs attempts, so `breaker` in the manifest does not apply to them.
        if fault.class == Class::NotConnected {
            return self.connection.open(BreakerSettings::default(), now);
        }
        let is_probe = permit.probe_began.take().is_some();
        if let Some(part) = self.part_to_blame(fault, permit, now - took) {
            self.note_failure(part, permit);
            return self.groups[part].scope.breaker.open(BreakerSettings::default(), now);
        }
        self.forget_record(permit.cohort.group);
        self.note_failure(permit.cohort.group, permit);
        self.groups[permit.cohort.group].does_not_hang = took < QUICK_FAILURE && fault.signal != Signal::TimedOut;
        let is_expected = self.slow_down(permit, fault, took, now);
        let (group, is_first_attempt) = (&mut self.groups[permit.cohort.group], permit.cohort.kind != Kind::Retry);
        let [of_all, of_group] =
            [&mut self.scope, &mut group.scope].map(|it| it.blames_receiver(fault.signal, is_first_attempt));
        if !of_group && (!of_all || self.grouping == Grouping::Separate) {
            // The receiver works. But a request from before a breaker opened says nothing about the present.
            if is_probe || !(self.scope.breaker.is_open() || group.scope.breaker.is_open()) {
                self.close_breakers(permit, false);
            }
        } else if !is_expected && !self.was_counted_with_another(fault.signal, now - took, now) {
            self.count_for_breakers(permit, fault.signal, is_probe, now - took, now);
        }
        self.cohort_mut(permit.cohort).failures_in_a_row += 1;
    }

    /// Takes the result of a probe of the connection.
    pub fn connected(&mut self, result: Result<(), Fault>, now: Instant) {
        self.is_connecting = false;
        if !self.connection.is_open() {
            return;
        }
        self.history.record_connection(result.as_ref().err(), now);
        if result.is_err() {
            return self.connection.schedule_next_probe(&mut self.rng, now);
        }
        // The failures before were those of the lost connection.
        self.run.failed_together_at = None;
        self.connection.close(None);
        self.scope.breaker.close(None);
        self.groups.iter_mut().for_each(|group| group.close_breakers(None));
    }

    /// The group of the part that has an outage, unless holding that group would not have held this message.
    fn part_to_blame(&mut self, fault: &Fault, permit: &Permit, began: Instant) -> Option<usize> {
        let name = GroupName::Part(fault.part.as_deref()?.into());
        let index = (self.parts < PARTS_MAX || self.by_name.contains_key(&name)).then(|| self.group(&name))?;
        let part = &self.groups[index];
        // A message can start although its part is down if only a transform gives it that address.
        let was_down = part.scope.breaker.is_open() && part.last_failure.as_ref().is_some_and(|(_, at)| *at < began);
        (index == permit.cohort.group || !was_down).then_some(index)
    }

    fn note_failure(&mut self, group: usize, permit: &Permit) {
        let group = &mut self.groups[group];
        if group.failures == 0 {
            group.first_failure = permit.in_destination.number();
        }
        group.failures = group.failures.saturating_add(1);
        group.last_failure.clone_from(&self.history.last_failure);
    }

    /// Applies `Retry-After` and tells the limiters. Returns whether a pause or a throttle was already dealing with this
    /// failure, so that it is no matter for the breakers.
    fn slow_down(&mut self, permit: &Permit, fault: &Fault, took: Duration, now: Instant) -> bool {
        let pause = fault.retry_after.filter(|_| self.config.settings.retry_after_scope != RetryAfterScope::Message);
        let pause = pause.unwrap_or_default().min(self.config.settings.schedule.retry_after_max);
        let group = &mut self.groups[permit.cohort.group];
        // The first pause counts as one failure, or the breaker would open at once and could outlast it.
        let is_first_pause = group.scope.breaker.failures() + group.backlog_breaker.failures() <= 1;
        let extends_pause = is_first_pause && !pause.is_zero() && group.is_throttled(now);
        group.throttled_until = group.throttled_until.max(now.checked_add(pause));
        if !self.config.settings.is_adaptive {
            return extends_pause;
        }
        let request = FailedRequest { signal: fault.signal, took, ended_at: now, pause };
        group.scope.limiter.failed(permit.in_group, request);
        let is_refusal = is_refusal(fault.signal);
        if self.grouping == Grouping::Shared && (!is_refusal || self.may_throttle_all_groups()) {
            self.scope.limiter.failed(permit.in_destination, request);
        }
        extends_pause || (is_refusal && self.is_throttling(permit.cohort.group))
    }

    fn was_counted_with_another(&mut self, signal: Signal, began: Instant, now: Instant) -> bool {
        if signal != Signal::FailedTogether || self.grouping == Grouping::Separate {
            return false;
        }
        let earlier = self.run.failed_together_at;
        self.run.failed_together_at.get_or_insert(now);
        Some(began) < earlier
    }

    /// Only a success excuses the failures of earlier requests. A rejection may be the first of a long run.
    fn close_breakers(&mut self, permit: &Permit, is_success: bool) {
        let request = permit.in_destination.number();
        self.run = FailureRun { after_request: request, failed_together_at: None };
        self.scope.breaker.close(is_success.then_some(request));
        self.groups[permit.cohort.group].close_breakers(is_success.then_some(request));
    }

    /// A failure counts for a scope only if the message was expected to succeed, or was a probe.
    fn count_for_breakers(&mut self, permit: &Permit, signal: Signal, is_probe: bool, began: Instant, now: Instant) {
        let Some(config) = self.config.settings.breaker else { return };
        let (request, shares_receiver) = (permit.in_destination.number(), self.grouping == Grouping::Shared);
        if is_probe {
            self.begin_samples(permit.cohort.group, now);
        }
        let group = &mut self.groups[permit.cohort.group];
        let has_succeeded = group.cohort(permit.cohort.kind).has_succeeded;
        // A receiver that is only too slow fails for all workers too.
        let is_down = self.down_since.is_some_and(|since| since <= began) && group.scope.limiter.slowdown().is_none();
        let speaks_for_group = match permit.cohort.kind {
            // Refusals and time-outs may come from the load of so many attempts.
            Kind::Backlog if group.excused_failures > 0 && !is_refusal(signal) && signal != Signal::TimedOut => {
                group.excused_failures -= 1;
                return;
            }
            _ if is_down => true,
            Kind::New => true,
            // With many small groups, each failure is the first of its group.
            Kind::Backlog | Kind::Sample if group.failures == 1 => true,
            Kind::Backlog => has_succeeded,
            // Retries may be bad messages, and their back-off limits them. They only show a quota that has run out.
            Kind::Retry => has_succeeded && is_refusal(signal),
            Kind::Sample => false,
        };
        if !speaks_for_group && !is_probe {
            if permit.cohort.kind == Kind::Backlog {
                group.backlog_breaker.count_failure(request, config, now);
            }
            return;
        }
        let failures = if is_down { 1 } else { config.failures };
        if group.scope.breaker.count_failure(request, BreakerSettings { failures, ..config }, now) {
            group.forget_successes();
        }
        // The destination counts groups instead of messages. A group that already failed before the last success of
        // another one has trouble of its own, and its `first_failure` is too old to count.
        let run = self.run.after_request;
        if shares_receiver && group.counted_in_run.replace(run) != Some(run) {
            let config = BreakerSettings { failures: config.failures.max(2), ..config };
            if self.scope.breaker.count_failure(group.first_failure, config, now) {
                self.groups.iter_mut().for_each(Group::forget_successes);
            }
        }
    }
}
