//! Tells an outage from bad messages, where the failures of one worker's new messages cannot.
//!
//! - A backlog may be bad only at its front. So the first failed probe is followed by a *sample* from all over it.
//! - If messages succeed next to a failing backlog, that backlog gets its first attempts.
//! - While the [consensus](Consensus) of all workers is an outage, one failure opens a breaker.

use std::time::Duration;

use queuebox_core::Fault;
use tokio::time::Instant;

use super::{Cohort, Flow, Grouping, acceptance::Acceptance, breaker::Breaker, is_refusal, results::QUICK_FAILURE};
use crate::outbox::evidence::consensus::Consensus;

/// The messages of a sample, for all workers and groups together. If the receiver accepts a tenth of the backlog, they all
/// fail less than once in a hundred times.
const SAMPLE: f64 = 48.0;
/// Once a backlog is known to have bad messages, this many more may fail. So all of a thousand get their first attempts,
/// even with a worker that has more than its share of them.
const EXCUSED_FAILURES: f64 = 1_280.0;

/// The failed attempts after which a message becomes a dead letter.
#[derive(Clone, Copy)]
pub struct AttemptLimit {
    pub attempts: i32,
    /// The row or its endpoint sets it, instead of the Relay.
    pub is_own: bool,
}

impl Flow {
    /// The first open breaker of the destination, a group and its backlog.
    pub(super) fn open_breaker(&self, group: usize) -> Option<&Breaker> {
        let group = &self.groups[group];
        [&self.scope.breaker, &group.scope.breaker, &group.backlog_breaker].into_iter().find(|it| it.is_open())
    }

    /// For how long a breaker has held all messages of a group. Endpoints have rules of their own for their retries.
    pub(super) fn outage_of(&self, group: usize, now: Instant) -> Option<Duration> {
        let group = Some(&self.groups[group]).filter(|it| !it.is_part() && self.grouping != Grouping::Separate)?;
        let since = [&self.scope.breaker, &group.scope.breaker].into_iter().filter_map(Breaker::opened_at).min()?;
        Some(now - since)
    }

    /// Whether a failure is part of an outage or due to a rate limit, and so uses no attempt.
    pub fn spares_attempts(&self, group: usize, fault: &Fault, limit: AttemptLimit, now: Instant) -> bool {
        let is_throttled = is_refusal(fault.signal) && self.is_throttling(group);
        let counts_always = limit.is_own && fault.is_response() && !fault.describes_destination;
        let is_in_outage = !counts_always && self.breaker_excuses(group, limit.attempts, now);
        // A message that allows only one attempt must not be repeated.
        limit.attempts > 1 && (self.blames_destination(fault) || is_throttled || is_in_outage)
    }

    /// Whether a response describes the destination, and no other message has been accepted to refute that. Each endpoint
    /// is a receiver of its own, and is disabled instead.
    pub(super) fn blames_destination(&self, fault: &Fault) -> bool {
        let accepts_nothing = self.acceptance.is_in_doubt() || self.down_since.is_some();
        fault.describes_destination && accepts_nothing && self.grouping != Grouping::Separate
    }

    /// While the destination accepts nothing, an outage may last for any time. A group that fails while others succeed may
    /// only have bad messages, which must become dead letters.
    fn breaker_excuses(&self, group: usize, max_attempts: i32, now: Instant) -> bool {
        let is_short = |lasted: Duration| lasted < self.config.settings.schedule.total(max_attempts);
        let is_total = |lasted: Duration| self.history.has_only_failed_for(lasted, now);
        self.outage_of(group, now).is_some_and(|lasted| is_total(lasted) || is_short(lasted))
    }

    /// Takes note of new lanes. It is unknown whether the destination has accepted anything since their messages failed.
    pub fn lanes_gained(&mut self, now: Instant) {
        self.acceptance.cast_doubt(now);
    }

    pub fn set_consensus(&mut self, new: Consensus, now: Instant) {
        let old = std::mem::replace(&mut self.consensus, new);
        if old.recoveries != new.recoveries {
            self.sample_again(now);
        }
        if old.successes != new.successes && self.is_up() {
            self.history.end_streak();
            self.acceptance = Acceptance::Proven;
        }
        if new.is_down {
            self.down_since.get_or_insert(now);
        } else {
            self.end_outage();
        }
    }

    /// Closes the breakers that have had too few failures to open by themselves.
    pub(super) fn end_outage(&mut self) {
        let Some(config) = self.down_since.take().and(self.config.settings.breaker) else { return };
        let groups = self.groups.iter_mut().filter(|it| !it.is_part() && it.scope.breaker.failures() < config.failures);
        groups.for_each(|group| group.scope.breaker.close(None));
    }

    /// Takes a success that is about to close a breaker. If other messages have just failed, they were to blame.
    pub(super) fn excuse_bad_backlog(&mut self, id: Cohort, began: Instant) {
        let (is_sample, group) = (self.is_sampling(id), &mut self.groups[id.group]);
        let has_just_failed = group.last_failure.as_ref().is_some_and(|(_, at)| began < *at + QUICK_FAILURE);
        if (is_sample && has_just_failed) || (group.backlog_breaker.is_open() && !group.scope.breaker.is_open()) {
            group.excused_failures = (EXCUSED_FAILURES * self.share_of_lanes) as u32;
        }
    }

    /// Takes a failed probe. The breaker of a backlog opens only after a success, so its sample is not shared with workers.
    pub(super) fn begin_samples(&mut self, group: usize, now: Instant) {
        let Some(of_group) = self.sample_of_group(now) else { return };
        self.scope.breaker.begin_sample(SAMPLE * self.share_of_lanes);
        self.groups[group].scope.breaker.begin_sample(of_group * self.share_of_lanes);
        self.groups[group].backlog_breaker.begin_sample(of_group);
    }

    /// A success has closed a breaker in some worker, so those that are still open may hold healthy messages.
    pub(super) fn sample_again(&mut self, now: Instant) {
        let Some(of_group) = self.sample_of_group(now).filter(|_| self.grouping != Grouping::Separate) else { return };
        self.scope.breaker.set_sample(SAMPLE);
        self.groups.iter_mut().for_each(|group| group.scope.breaker.set_sample(of_group));
    }

    /// `None` while requests time out, because a sample would add to an overload, and if users have set a fixed pause.
    fn sample_of_group(&self, now: Instant) -> Option<f64> {
        let has_default_pauses = self.config.settings.breaker.is_some_and(|it| it.first_probe_after < it.open_for);
        let groups_of_users = (self.by_name.len() - 1).max(1);
        (has_default_pauses && self.recent_timeouts(now) == 0).then(|| SAMPLE / groups_of_users as f64)
    }
}
