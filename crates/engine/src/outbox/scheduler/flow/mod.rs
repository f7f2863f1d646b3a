//! Flow control of one destination: whether a message may start, and which one.
//!
//! > A failure holds back only the messages that it says something about.
//!
//! ```text
//!  destination     pause, connection, the limits of its manifest, a scope for all groups together
//!   └─ group       a scope: one for each value of `groupBy`, each endpoint, and each part of a broker that is down
//!       └─ line    new messages, the backlog of an outage from either end, retries
//! ```
//!
//! Each [`scope`] has a [`breaker`] for outages and a [`limiter`] for overload, and [`results`] decides which scopes learn
//! from a response. The lines of all [groups](group) take [`turns`], and each has its own [`room`] in memory.
//!
//! Flow control only chooses among the fronts of key queues, so it cannot change the order of a key. The generated
//! receivers in `tests/simulation/flow/generated` judge its rules. Run them before you add one.

mod breaker;
mod endpoints;
mod group;
mod limiter;
mod report;
mod results;
mod room;
mod scope;
mod turns;
mod unavailable;

use std::collections::VecDeque;

use queuebox_core::{ports::pauses::Pause, rate::TokenBucket};
use tokio::time::Instant;

use self::{
    breaker::Breaker,
    group::{Group, Line},
    scope::Scope,
};
pub use self::{
    group::{GroupName, Kind, Ready},
    report::{DestinationState, FlowState, GroupState, SharedLimit, Slowdown},
    room::Room,
    turns::Ticket,
};
use super::Map;
use crate::config::DestinationConfig;

/// The group with the empty name. It has the messages whose group cannot be computed, and all without `groupBy`.
const DEFAULT_GROUP: usize = 0;

/// Names a line for as long as its group has something in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LineId {
    group: usize,
    pub kind: Kind,
}

impl LineId {
    /// The line of all messages of a destination that has no groups and no failures.
    const MAIN: Self = Self { group: DEFAULT_GROUP, kind: Kind::New };
}

pub struct Flow {
    config: DestinationConfig,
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
    /// The group that gets the next probe of that scope.
    group_to_probe: Option<usize>,
    groups: Vec<Group>,
    /// The indexes of the groups that are in use, and the other ones.
    by_name: Map<GroupName, usize>,
    unused: Vec<usize>,
    /// How many of the groups are parts of a broker.
    parts: usize,
    /// How many groups had failed their last attempt before the last scan. Those with an open breaker are left
    /// out: they accept nothing, so they show no rate limit.
    failing_groups: u32,
    /// Lines with ready batches, in the order of their turns.
    turns: VecDeque<LineId>,
    /// When the pace of a group lets one of those lines start.
    paced_until: Option<Instant>,
    usage: room::Usage,
    run: results::FailureRun,
    history: report::History,
}

impl Flow {
    pub fn new(config: DestinationConfig, now: Instant) -> Self {
        Self {
            ceiling: 1,
            rate: config.rate.map(|it| TokenBucket::new(it.per_second, it.burst.into(), now.into())),
            pause: None,
            connection: Breaker::default(),
            is_connecting: false,
            scope: Scope::default(),
            group_to_probe: None,
            groups: vec![Group::default()],
            by_name: [(GroupName::default(), DEFAULT_GROUP)].into_iter().collect(),
            unused: Vec::new(),
            parts: 0,
            failing_groups: 0,
            turns: VecDeque::new(),
            paced_until: None,
            usage: Default::default(),
            run: Default::default(),
            history: Default::default(),
            config,
        }
    }

    /// Forgets all messages, and keeps what is known about the receiver.
    pub fn clear(&mut self) {
        (self.turns, self.usage) = Default::default();
        self.scope.limiter.cancel_requests();
        for group in &mut self.groups {
            (group.lines, group.newest) = Default::default();
            group.scope.limiter.cancel_requests();
        }
    }

    /// Gives this worker the share of the destination's limits that it has of the lanes.
    pub fn set_share(&mut self, own_lanes: u32, all_lanes: u8, now: Instant) {
        self.ceiling = (self.config.max_in_flight as usize * own_lanes as usize / usize::from(all_lanes)).max(1);
        if let Some(rate) = &mut self.rate {
            rate.set_share(f64::from(own_lanes.max(1)) / f64::from(all_lanes), now.into());
        }
    }

    /// Returns whether the destination was paused by a user before.
    pub fn set_pause(&mut self, pause: Option<Pause>) -> bool {
        std::mem::replace(&mut self.pause, pause).is_some()
    }

    pub fn config(&self) -> &DestinationConfig {
        &self.config
    }

    pub fn ceiling(&self) -> usize {
        self.ceiling
    }

    pub fn in_flight(&self) -> usize {
        self.scope.limiter.in_flight()
    }

    fn has_group_by(&self) -> bool {
        self.config.group_by.is_some() || self.has_endpoints()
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
    fn group(&mut self, name: &GroupName) -> usize {
        if let Some(index) = self.by_name.get(name) {
            return *index;
        }
        let index = self.unused.pop().unwrap_or_else(|| {
            self.groups.push(Group::default());
            self.groups.len() - 1
        });
        self.groups[index].name = name.clone();
        self.parts += usize::from(self.groups[index].is_part());
        self.by_name.insert(name.clone(), index);
        index
    }

    pub fn group_name(&self, id: LineId) -> GroupName {
        self.groups[id.group].name.clone()
    }

    /// The value of `groupBy` for a request, if its messages have one.
    pub fn group_value(&self, ticket: &Ticket) -> Option<&str> {
        let GroupName::Value(value) = &self.groups[ticket.line.group].name else { return None };
        (self.config.group_by.is_some() && !value.is_empty()).then_some(value)
    }

    fn used_groups(&self) -> impl Iterator<Item = (usize, &Group)> {
        self.by_name.values().map(|index| (*index, &self.groups[*index]))
    }

    fn lines(&self) -> impl Iterator<Item = LineId> {
        self.by_name.values().flat_map(|group| Kind::ALL.map(|kind| LineId { group: *group, kind }))
    }

    fn line(&self, id: LineId) -> &Line {
        self.groups[id.group].line(id.kind)
    }

    fn line_mut(&mut self, id: LineId) -> &mut Line {
        &mut self.groups[id.group].lines[id.kind as usize]
    }

    fn is_paused(&self) -> bool {
        self.config.paused || self.pause.is_some()
    }

    /// The end of the pause that the receiver asked for, while it holds the whole destination.
    pub fn throttled_until(&self, now: Instant) -> Option<Instant> {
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
