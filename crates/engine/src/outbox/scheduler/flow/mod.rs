//! Flow control of one destination: it grants permits for requests, and holds no messages.
//!
//! > A failure holds back only the messages that it says something about.
//!
//! ```text
//!  destination     pause, connection, the limits of its manifest, a scope for all groups together
//!   └─ group       a scope: one for each value of `groupBy`, each endpoint, and each part of a broker that is down
//!       └─ cohort  new messages, the backlog of an outage, a sample of it, retries
//! ```
//!
//! Each [`scope`] has a [`breaker`] for outages and a [`limiter`] for overload, and [`results`] decides which scopes learn
//! from a response. [`outage`] and [`acceptance`] tell an outage from bad messages, and [`crowd`] keeps the many endpoints
//! of one tenant from taking all turns. A cohort [asks](Flow::ask), gets a [permit](permits) in its turn, and
//! [returns](Flow::finish) it with the response.
//!
//! Flow control only chooses among the fronts of key queues, so it cannot change the order of a key. The generated
//! receivers in `tests/simulation/flow/generated` judge its rules. Run them before you add one.

mod acceptance;
mod breaker;
mod crowd;
mod group;
mod limiter;
mod outage;
mod permits;
mod report;
mod results;
mod scope;
mod share;
mod throttling;
mod unavailable;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use queuebox_core::{ports::pauses::Pause, rate::TokenBucket};
use rand::{SeedableRng, rngs::StdRng};
use tokio::time::Instant;

use self::{
    acceptance::Acceptance,
    breaker::Breaker,
    group::{Group, Record},
    scope::Scope,
};
pub use self::{
    group::{GroupName, GroupView, Kind},
    limiter::Cycle,
    outage::AttemptLimit,
    permits::{Access, Permit},
    report::{DestinationState, FlowState, GroupState, SharedLimit, Slowdown},
    results::{Outage, Response, is_refusal},
    share::{LimitUsage, Share},
    throttling::{CountsByScope, CountsElsewhere},
};
use super::Map;
use crate::{config::DestinationConfig, outbox::evidence::consensus::Consensus};

/// The group with the empty name. It has the messages whose group cannot be computed, and all without `groupBy`.
pub const DEFAULT_GROUP: usize = 0;

/// The messages of one kind in one group. The index is valid until the group is [forgotten](Flow::review).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Cohort {
    pub group: usize,
    pub kind: Kind,
}

impl Cohort {
    /// The cohort of all messages of a destination that has no groups and no failures.
    pub const MAIN: Self = Self { group: DEFAULT_GROUP, kind: Kind::New };
}

/// What the groups of a destination have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Grouping {
    None,
    /// They share one receiver, so the failures of many say something about all.
    Shared,
    /// Each has a receiver of its own, such as a customer's endpoint. Only those that fail slowly can harm the others.
    Separate,
}

/// All that flow control sees of the messages that wait.
pub trait Demand {
    /// Whether the cohort could fill a permit.
    fn is_ready(&self, id: Cohort) -> bool;
    /// Whether it has messages in memory or in the table that are in no request.
    fn has_messages(&self, id: Cohort) -> bool;
    /// Whether it has the best message for the next probe of its group, or of all groups.
    fn has_best_probe(&self, id: Cohort, of_all_groups: bool) -> bool;
    fn waiting_since(&self, group: usize) -> Option<Instant>;
}

pub struct Flow {
    config: DestinationConfig,
    share_of_lanes: f64,
    share: Share,
    /// When the latest requests timed out, oldest first.
    timed_out_at: VecDeque<Instant>,
    /// The number of requests so far.
    started: u64,
    /// This worker's share of `maxInFlight` and of `requestsPerSecond`.
    ceiling: usize,
    rate: Option<TokenBucket>,
    /// The pause by a user.
    pause: Option<Pause>,
    /// It is open while the destination cannot be reached. Its probes are connections, not messages.
    connection: Breaker,
    is_connecting: bool,
    /// All groups together. Without `groupBy` it only counts requests, and the default group does the rest.
    scope: Scope,
    grouping: Grouping,
    groups: Vec<Group>,
    /// The indexes of the groups that are in use, and the other ones.
    by_name: Map<GroupName, usize>,
    unused: Vec<usize>,
    /// The endpoints that hang by the stored records, until a request of this worker has a result.
    hanging: foldhash::HashSet<GroupName>,
    /// How many of the groups are parts of a broker.
    parts: usize,
    /// How many groups had failed their last attempt before the last scan. Those with an open breaker are left
    /// out: they accept nothing, so they show no rate limit.
    failing_groups: u32,
    /// Cohorts that have asked for a permit, in the order of their turns.
    turns: VecDeque<Cohort>,
    /// When the throttle of a group lets one of those cohorts start.
    paced_until: Option<Instant>,
    /// Permits whose requests have not started.
    reserved: usize,
    /// Permits of the [`crowd`].
    crowd_in_flight: usize,
    run: results::FailureRun,
    acceptance: Acceptance,
    consensus: Consensus,
    elsewhere: CountsElsewhere,
    /// Since when the consensus has been an outage, without a success here.
    down_since: Option<Instant>,
    /// How often a success has closed a breaker.
    recoveries: u32,
    history: report::History,
    /// For the jitter of probes and throttles.
    rng: StdRng,
}

impl Flow {
    pub fn new(config: DestinationConfig, seed: u64, now: Instant) -> Self {
        Self {
            share_of_lanes: 0.0,
            share: Share::default(),
            timed_out_at: VecDeque::new(),
            started: 0,
            ceiling: 1,
            rate: config.settings.rate.map(|it| TokenBucket::new(it.per_second, it.burst.into(), now.into())),
            pause: None,
            connection: Breaker::default(),
            is_connecting: false,
            scope: Scope::default(),
            grouping: match (&config.endpoints, &config.settings.group_by) {
                (Some(_), _) => Grouping::Separate,
                (None, Some(_)) => Grouping::Shared,
                (None, None) => Grouping::None,
            },
            groups: vec![Group::default()],
            by_name: [(GroupName::default(), DEFAULT_GROUP)].into_iter().collect(),
            unused: Vec::new(),
            hanging: Default::default(),
            parts: 0,
            failing_groups: 0,
            turns: VecDeque::new(),
            paced_until: None,
            reserved: 0,
            crowd_in_flight: 0,
            run: Default::default(),
            acceptance: Acceptance::InDoubt(now),
            consensus: Consensus::default(),
            elsewhere: CountsElsewhere { sums: CountsByScope::new(), cycle: Cycle::new(now, Duration::ZERO) },
            down_since: None,
            recoveries: 0,
            history: Default::default(),
            rng: StdRng::seed_from_u64(seed),
            config,
        }
    }

    /// Forgets all permits, and keeps what is known about the receiver.
    pub fn clear(&mut self) {
        (self.turns, self.reserved, self.crowd_in_flight) = Default::default();
        self.scope.limiter.cancel_requests();
        for group in &mut self.groups {
            group.cohorts = Default::default();
            group.scope.limiter.cancel_requests();
        }
    }

    /// Returns whether the destination was paused by a user before.
    pub fn set_pause(&mut self, pause: Option<Pause>) -> bool {
        std::mem::replace(&mut self.pause, pause).is_some()
    }

    /// Expects these endpoints to hang, unless this worker knows better.
    pub fn set_hanging(&mut self, ids: Vec<Arc<str>>) {
        self.hanging = ids.into_iter().map(GroupName::Value).collect();
        for group in &mut self.groups {
            group.is_said_to_hang = !group.does_not_hang && self.hanging.contains(&group.name);
        }
    }

    /// Takes note that a request of a group has had a result, which counts instead of the stored record.
    fn forget_record(&mut self, group: usize) {
        if std::mem::take(&mut self.groups[group].is_said_to_hang) {
            self.hanging.remove(&self.groups[group].name);
        }
    }

    pub fn ceiling(&self) -> usize {
        self.ceiling
    }

    pub fn in_flight(&self) -> usize {
        self.scope.limiter.in_flight()
    }

    fn has_group_by(&self) -> bool {
        self.grouping != Grouping::None
    }

    /// Whether a message must be read to learn its group.
    pub fn has_groups(&self) -> bool {
        self.has_group_by() || self.parts > 0
    }

    /// The group of a message whose part of the broker is down. `part` is only called while there is such a part.
    pub fn part_that_is_down(&self, part: impl FnOnce() -> Option<String>) -> Option<GroupName> {
        let name = GroupName::Part((self.parts > 0).then(part)??.into());
        self.groups[*self.by_name.get(&name)?].scope.breaker.is_open().then_some(name)
    }

    /// The index of a group, which gets its state if it has none.
    pub fn group(&mut self, name: &GroupName) -> usize {
        if let Some(index) = self.by_name.get(name) {
            return *index;
        }
        let index = self.unused.pop().unwrap_or_else(|| {
            self.groups.push(Group::default());
            self.groups.len() - 1
        });
        self.groups[index].name = name.clone();
        self.groups[index].is_said_to_hang = self.hanging.contains(name);
        self.parts += usize::from(self.groups[index].is_part());
        self.by_name.insert(name.clone(), index);
        index
    }

    /// The index of a group, if it has state.
    pub fn known_group(&self, name: &GroupName) -> Option<usize> {
        self.by_name.get(name).copied()
    }

    pub fn group_name(&self, id: Cohort) -> &GroupName {
        &self.groups[id.group].name
    }

    pub fn groups(&self, now: Instant) -> impl Iterator<Item = GroupView> {
        let probe_of_all = self.scope.breaker.next_probe_at();
        self.used_groups().map(move |(index, group)| GroupView {
            index,
            is_busy: group.cohorts.iter().any(|it| it.in_flight > 0 || it.has_asked),
            is_in_trouble: group.is_in_trouble(now),
            holds: Kind::ALL.map(|kind| probe_of_all.is_some() || group.holds(kind, now)),
            may_probe_for_all: probe_of_all.is_some_and(|at| at <= now)
                && !group.is_throttled(now)
                && group.scope.breaker.next_probe_at() <= Some(now),
            is_failing: group.failures > 0,
            failed_at: group.last_failure.as_ref().map(|(_, at)| *at),
        })
    }

    /// Drops what is out of date, and the `forgotten` groups. It runs before each scan.
    pub fn review(&mut self, forgotten: &[usize], demand: &impl Demand, now: Instant) {
        for index in forgotten {
            let group = std::mem::take(&mut self.groups[*index]);
            self.parts -= usize::from(group.is_part());
            self.by_name.remove(&group.name);
        }
        self.unused.extend(forgotten);
        self.turns.retain(|id| {
            self.groups[id.group].cohorts[id.kind as usize].has_asked = demand.is_ready(*id);
            demand.is_ready(*id)
        });
        self.update_throttles(now);
        let failing = self.used_groups().filter(|(_, group)| group.failures > 0 && !group.scope.breaker.is_open());
        self.failing_groups = failing.count() as u32;
    }

    fn used_groups(&self) -> impl Iterator<Item = (usize, &Group)> {
        self.by_name.values().map(|index| (*index, &self.groups[*index]))
    }

    fn cohorts(&self) -> impl Iterator<Item = Cohort> {
        self.by_name.values().flat_map(|group| Kind::ALL.map(|kind| Cohort { group: *group, kind }))
    }

    fn cohort(&self, id: Cohort) -> &Record {
        self.groups[id.group].cohort(id.kind)
    }

    fn cohort_mut(&mut self, id: Cohort) -> &mut Record {
        &mut self.groups[id.group].cohorts[id.kind as usize]
    }

    fn is_paused(&self) -> bool {
        self.config.settings.paused || self.pause.is_some()
    }

    /// The end of the pause that the receiver asked for, while it holds the whole destination.
    fn throttled_until(&self, now: Instant) -> Option<Instant> {
        self.groups[DEFAULT_GROUP].throttled_until.filter(|until| now < *until && !self.has_group_by())
    }

    /// Whether the worker looks for messages of this destination. It does so under an open breaker too, to find probes.
    pub fn takes_messages(&self, now: Instant) -> bool {
        !self.is_paused() && !self.connection.is_open() && self.throttled_until(now).is_none()
    }

    /// Returns whether the connection is to be probed now. [`connected`](Self::connected) takes the result.
    pub fn begin_connecting(&mut self, now: Instant) -> bool {
        let is_due = !self.is_paused() && self.connection.next_probe_at().is_some_and(|at| at <= now);
        is_due && !std::mem::replace(&mut self.is_connecting, true)
    }
}
