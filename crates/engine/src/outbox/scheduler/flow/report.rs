//! What users and metrics see of flow control. None of it decides which message starts.

use std::{cmp::Reverse, time::Duration};

use queuebox_core::{Class, ErrorText, Fault, Uuid, ports::pauses::Pause, redact::redact};
use rand::Rng;
use tokio::time::Instant;

use super::{
    Cohort, CountsByScope, DEFAULT_GROUP, Demand, Flow, GroupName, Grouping, Kind, LimitUsage, scope::Scope,
    unavailable::Unavailable,
};
use crate::{late::FAILING_NAMED, outbox::endpoints::CommonFailure};

/// How long a limit counts after it kept a message waiting. It is free for moments, such as between two reads.
const LIMITED_FOR: Duration = Duration::from_secs(5);
/// This many of the groups that fail most are named, and as many of those that have waited longest.
const NAMED_GROUPS: usize = 10;

/// How much a destination gets from one worker.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct FlowState {
    /// Deliveries that may be in flight now.
    pub window: usize,
    /// The worker's share of `limits.maxInFlight`.
    pub ceiling: usize,
    /// Requests per second, while the receiver's refusals limit them.
    pub pace: Option<f64>,
    /// Why the window is below its ceiling, or why requests are throttled.
    pub slowdown: Option<Slowdown>,
    /// Groups that have state.
    pub known_groups: usize,
    /// Groups whose messages wait for their breaker or for `Retry-After`.
    pub held_groups: usize,
    /// The groups that fail or wait most. Their names are users' data.
    pub groups: Vec<GroupState>,
    /// Why messages wait without losing an attempt, until one of them is delivered.
    pub unavailable: Option<Fault>,
    /// The summary of the last failure, also after a success.
    pub public_failure: String,
    /// Most of its endpoints that worked lately now fail.
    pub has_common_failure: bool,
    /// The payloads of its requests fill most of its share of `outbox.maxInFlightBytes`.
    pub lacks_memory: bool,
    /// A batch has failed, and waits to be sent again. Its rows do not show that.
    pub has_paused_batch: bool,
    /// All attempts have failed for `breaker.openFor`.
    pub always_fails: bool,
    /// The messages that have failed last. Some may have finished since.
    pub last_failed: Vec<Uuid>,
    /// The newest message in memory, while messages wait for a limit.
    pub last_waiting: Option<Uuid>,
    /// How often a success has closed a breaker.
    pub(crate) recoveries: u32,
    /// What the throttles of the other workers need to know.
    pub(crate) counts: CountsByScope,
    /// Decides the share of the limits that the worker asks the others for.
    pub usage: LimitUsage,
}

/// A group of `fairness.groupBy` in one worker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupState {
    /// Empty for messages whose group cannot be computed.
    pub name: String,
    /// Its messages wait for its breaker or for `Retry-After`.
    pub is_held: bool,
    /// Why it gets less than the destination allows.
    pub slowdown: Option<Slowdown>,
    /// Deliveries in progress.
    pub in_flight: usize,
    /// Attempts that failed since its last success.
    pub failures: u32,
    /// Why the last of them failed.
    pub last_error: Option<ErrorText>,
    /// Since when it has had messages that could not start.
    pub waiting_since: Option<Instant>,
}

/// State of a destination as seen by one worker.
#[derive(Debug, Clone, PartialEq)]
pub struct DestinationState {
    /// Name.
    pub name: String,
    /// Messages in memory that wait for a publish.
    pub queued: usize,
    /// Publishes under way.
    pub in_flight: u32,
    /// Circuit breaker: 0 = closed, 1 = half open, 2 = open.
    pub breaker: i64,
    /// Why its messages are held, if they are.
    pub held_because: Option<String>,
    /// The end of the pause that the receiver asked for, unless the connection or the breaker holds messages too.
    pub throttled_until: Option<Instant>,
    /// By its manifest or by users.
    pub is_paused: bool,
    /// The pause by users, if there is one.
    pub pause: Option<Pause>,
    /// Its publishes that failed since the last success of any worker, and since when.
    pub failing: Option<(u32, Instant)>,
    /// Why the last of them failed, and when.
    pub last_failure: Option<(ErrorText, Instant)>,
    /// When the last of its messages that wait for a retry comes due.
    pub retries_until: Option<Instant>,
    /// Publishes are under way, and none has ended since then.
    pub silent_since: Option<Instant>,
    /// The limit that its messages wait for. They are not startable then.
    pub limited_by: Option<SharedLimit>,
    /// Its window and its groups.
    pub flow: FlowState,
}

impl DestinationState {
    /// Shows a Destination with endpoints as failing. The failures of single endpoints never do that.
    pub(crate) fn set_common_failure(&mut self, failure: &CommonFailure, now: Instant) {
        let text = format!("most endpoints that worked lately now fail, for example with {}", failure.error);
        self.failing = Some((failure.endpoints, failure.since));
        self.last_failure = Some((text.as_str().into(), now));
        self.flow.public_failure = text;
        self.flow.has_common_failure = true;
    }
}

/// A limit of a destination that holds for all workers together, so that more workers send no more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SharedLimit {
    /// Requests at a time.
    MaxInFlight,
    /// Requests per second.
    Rate,
    /// What the receiver can take.
    Receiver,
}

impl SharedLimit {
    /// Its field in the manifest of a Destination.
    pub fn field(self) -> &'static str {
        match self {
            Self::MaxInFlight => "limits.maxInFlight",
            Self::Rate => "limits.requestsPerSecond",
            Self::Receiver => "limits.adaptive",
        }
    }
}

/// Why a receiver gets less than its limits allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slowdown {
    /// It responds with 429.
    RateLimited,
    /// It responds with 503.
    Unavailable,
    /// Requests time out.
    TimedOut,
    /// Never reported, because only failures slow a receiver down. Its metric stays, for queries that name it.
    SlowResponses,
}

impl Slowdown {
    /// All reasons.
    pub const ALL: [Self; 4] = [Self::RateLimited, Self::Unavailable, Self::TimedOut, Self::SlowResponses];

    /// Its name in metrics and in the status.
    pub fn code(self) -> &'static str {
        match self {
            Self::RateLimited => "http_429",
            Self::Unavailable => "http_503",
            Self::TimedOut => "timeout",
            Self::SlowResponses => "slow_responses",
        }
    }

    /// The reason in words.
    pub fn describe(self) -> &'static str {
        match self {
            Self::RateLimited => "the receiver responded with 429",
            Self::Unavailable => "the receiver responded with 503",
            Self::TimedOut => "requests timed out",
            Self::SlowResponses => "response times approach the time-out",
        }
    }
}

/// The latest results of a destination.
#[derive(Default)]
pub struct History {
    /// Attempts that failed since the last success, and since when.
    failing: Option<(u32, Instant)>,
    /// Those of them that were the fault of the receiver.
    receiver_failures: u32,
    /// Why the last publish or probe failed, and when.
    pub last_failure: Option<(ErrorText, Instant)>,
    /// Its summary, which stays after a success.
    public_failure: String,
    /// The messages whose last attempt has failed, the newest first.
    failed: Vec<Uuid>,
    responded_at: Option<Instant>,
    /// When the last retry that this worker has scheduled comes due.
    retries_until: Option<Instant>,
    /// The limit that last kept a ready message from starting, and when.
    limited: Option<(SharedLimit, Instant)>,
    unavailable: Unavailable,
}

impl History {
    pub fn record(&mut self, message: Uuid, fault: Option<&Fault>, timeout: Duration, now: Instant) {
        self.responded_at = Some(now);
        self.unavailable.record(message, fault, timeout, now);
        self.failed.retain(|id| *id != message);
        let Some(fault) = fault else { return self.end_streak() };
        self.note(fault, now);
        self.failed.truncate(FAILING_NAMED - 1);
        self.failed.insert(0, message);
        if fault.class != Class::NotConnected {
            let (failures, since) = self.failing.unwrap_or((0, now));
            self.failing = Some((failures.saturating_add(1), since));
            let counts = fault.may_concern_all_messages();
            self.receiver_failures = if counts { self.receiver_failures.saturating_add(1) } else { 0 };
        }
    }

    pub fn has_only_failed_for(&self, duration: Duration, now: Instant) -> bool {
        self.failing.is_some_and(|(_, since)| now - since >= duration)
    }

    /// Takes a success of any worker.
    pub fn end_streak(&mut self) {
        self.failing = None;
        self.last_failure = None;
        self.receiver_failures = 0;
    }

    pub fn record_connection(&mut self, fault: Option<&Fault>, now: Instant) {
        self.receiver_failures = 0;
        match fault {
            Some(fault) => self.note(fault, now),
            None => self.unavailable.reconnected(now),
        }
    }

    pub fn waited_for_token_at(&self) -> Option<Instant> {
        self.limited.filter(|(limit, _)| *limit == SharedLimit::Rate).map(|(_, at)| at)
    }

    fn note(&mut self, fault: &Fault, now: Instant) {
        self.last_failure = Some((fault.text().map(redact), now));
        self.public_failure = redact(&fault.detail);
    }
}

/// Whether a destination works, for logs and the watchdog.
pub struct Availability<'a> {
    /// It is connected, and its breaker is closed.
    pub is_up: bool,
    pub throttled_until: Option<Instant>,
    pub last_failure: Option<&'a str>,
}

impl Flow {
    /// The scope that stands for the whole destination.
    pub(super) fn main_scope(&self) -> &Scope {
        if self.has_group_by() { &self.scope } else { &self.groups[DEFAULT_GROUP].scope }
    }

    /// Whether all attempts have failed for `openFor`, although they may be too few to open a breaker.
    fn always_fails(&self) -> bool {
        let History { failing, last_failure, receiver_failures, .. } = &self.history;
        let lasted = failing.zip(last_failure.as_ref()).map(|((_, since), (_, last))| *last - since);
        self.config.settings.breaker.is_some_and(|it| *receiver_failures > it.failures && lasted >= Some(it.open_for))
            && (!self.has_group_by() || self.scope.breaker.failures() > 1)
    }

    pub(super) fn is_up(&self) -> bool {
        !self.connection.is_open() && !self.main_scope().breaker.is_open()
    }

    pub fn availability(&self, now: Instant) -> Availability<'_> {
        let last_failure = self.history.last_failure.as_ref().map(|(why, _)| why.summary());
        Availability { is_up: self.is_up(), throttled_until: self.throttled_until(now), last_failure }
    }

    /// Draws the time until the next attempt of a message, and remembers it for the status.
    pub fn retry_delay(
        &mut self,
        group: usize,
        attempt: i32,
        fault: &Fault,
        rng: &mut impl Rng,
        now: Instant,
    ) -> Duration {
        if fault.is_outage {
            return self.history.unavailable.delay(rng, now);
        }
        let mut schedule = self.config.settings.schedule;
        // The breaker holds the message instead, so that it is due when the outage ends.
        if let Some(breaker) = self.outage_of(group, now).and(self.config.settings.breaker) {
            schedule.max = schedule.max.min(breaker.open_for);
        }
        let mut delay = schedule.delay(attempt, fault.retry_after, rng);
        // Without further attempts the back-off stays as it is, so the pause grows with the outage instead.
        if self.blames_destination(fault) && self.outage_of(group, now).is_none() {
            let longest = self.config.settings.breaker.unwrap_or_default().open_for.min(schedule.max);
            let lasted = self.history.failing.map_or(Duration::ZERO, |(_, since)| now - since);
            delay = delay.max((lasted / 4).min(longest));
        }
        self.history.retries_until = self.history.retries_until.max(now.checked_add(delay));
        delay
    }

    /// Records which shared limit keeps the next message waiting, after everything that may start has started.
    pub(super) fn note_limit(&mut self, demand: &impl Demand, now: Instant) {
        let limit = if self.turns.is_empty() {
            return;
        } else if self.rate.as_ref().is_some_and(|rate| rate.wait(now.into()).is_some()) {
            SharedLimit::Rate
        } else if self.in_flight() >= self.common_permits() {
            SharedLimit::MaxInFlight
        } else if self.grouping != Grouping::Separate && self.holds_ready_messages(demand, now) {
            SharedLimit::Receiver
        } else {
            return;
        };
        self.history.limited = Some((limit, now));
    }

    /// 0 = closed, 1 = half open, 2 = open.
    fn breaker_gauge(&self, now: Instant) -> i64 {
        if self.connection.is_open() || self.is_up() {
            return 0;
        }
        1 + i64::from(self.in_flight() == 0 && Some(now) < self.main_scope().breaker.next_probe_at())
    }

    /// Why messages are held, for users.
    fn held_because(&self, now: Instant) -> Option<String> {
        Some(match &self.pause {
            _ if self.config.settings.paused => "paused by its manifest".to_owned(),
            Some(_) => "paused by a user".to_owned(),
            None if self.connection.is_open() => format!("not connected: {}", self.history.public_failure),
            None if !self.is_up() => {
                format!("circuit breaker open after {} failures in a row", self.history.failing?.0)
            }
            None => self.throttled_until(now).map(|_| "its receiver has asked for a back-off".to_owned())?,
        })
    }

    /// The state without the messages in memory. `is_busy` says that the worker is short of processor time. It then
    /// fills `maxInFlight` with its own delays, and more workers do help.
    pub fn status(
        &self,
        name: &str,
        is_busy: bool,
        oldest_request: Option<Instant>,
        demand: &impl Demand,
        now: Instant,
    ) -> DestinationState {
        let (history, held_because) = (&self.history, self.held_because(now));
        let recent_limit = history.limited.filter(|(_, at)| now < *at + LIMITED_FOR && held_because.is_none());
        let is_own_delay = |limit: SharedLimit| match limit {
            SharedLimit::MaxInFlight => is_busy,
            SharedLimit::Receiver => is_busy && self.main_scope().limiter.slowdown().is_none(),
            SharedLimit::Rate => false,
        };
        DestinationState {
            name: name.to_owned(),
            queued: 0,
            in_flight: 0,
            breaker: self.breaker_gauge(now),
            held_because,
            throttled_until: self.throttled_until(now).filter(|_| self.is_up()),
            is_paused: self.is_paused(),
            pause: self.pause.clone(),
            failing: history.failing.filter(|_| self.grouping != Grouping::Separate),
            last_failure: history.last_failure.clone().filter(|_| self.grouping != Grouping::Separate),
            retries_until: history.retries_until,
            silent_since: oldest_request
                .and(oldest_request.max(history.responded_at))
                .filter(|_| self.grouping != Grouping::Separate),
            limited_by: recent_limit.map(|(limit, _)| limit).filter(|limit| !is_own_delay(*limit)),
            flow: self.state(demand, now),
        }
    }

    fn state(&self, demand: &impl Demand, now: Instant) -> FlowState {
        let limiter = &self.main_scope().limiter;
        let state = FlowState {
            window: limiter.window().min(self.ceiling),
            ceiling: self.ceiling,
            pace: limiter.rate(),
            slowdown: limiter.slowdown(),
            unavailable: self.history.unavailable.fault(now).cloned(),
            public_failure: self.history.public_failure.clone(),
            always_fails: self.always_fails(),
            last_failed: self.history.failed.clone(),
            recoveries: self.recoveries,
            counts: self.counts_to_share(),
            ..FlowState::default()
        };
        if !self.has_group_by() {
            return state;
        }
        let is_held = |index: usize| {
            let (group, waits) = (&self.groups[index], |kind| demand.has_messages(Cohort { group: index, kind }));
            group.is_throttled(now) || Kind::ALL.into_iter().any(|kind| group.holds(kind, now) && waits(kind))
        };
        let groups = || self.used_groups().filter(|(_, group)| !group.is_part());
        let notable = groups().filter(|&(index, group)| group.failures > 0 || demand.waiting_since(index).is_some());
        let (mut failing, mut waiting): (Vec<_>, Vec<_>) = notable.partition(|(_, group)| group.failures > 0);
        failing.sort_unstable_by_key(|&(index, group)| Reverse((is_held(index), group.failures)));
        waiting.sort_unstable_by_key(|&(index, _)| demand.waiting_since(index));
        let named = [failing, waiting].into_iter().flat_map(|groups| groups.into_iter().take(NAMED_GROUPS));
        let named = named.map(|(index, group)| GroupState {
            name: match &group.name {
                GroupName::Value(name) | GroupName::Part(name) => name.to_string(),
            },
            is_held: is_held(index),
            slowdown: group.scope.limiter.slowdown(),
            in_flight: group.scope.limiter.in_flight(),
            failures: group.failures,
            last_error: if group.failures > 0 { group.last_failure.clone().map(|(why, _)| why) } else { None },
            waiting_since: demand.waiting_since(index),
        });
        let held_groups = groups().filter(|&(index, _)| is_held(index)).count();
        FlowState { known_groups: self.by_name.len(), held_groups, groups: named.collect(), ..state }
    }
}
