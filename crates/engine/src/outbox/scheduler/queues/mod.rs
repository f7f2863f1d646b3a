//! The messages that the worker holds in memory, in one [buffer](buffers) for each key queue.
//!
//! > A queue has one buffer at most. That buffer is read only while it has no waiting or started message, and its
//! > messages are in one request at a time.
//!
//! Without `batch`, a request has one message. With `batch`, which is the default for Kafka, it can have
//! the first messages of several buffers.
//!
//! ```text
//!                                       ┌──────► Evaluating ──► removed    (only in the router)
//!                                       │
//!  found row ──► Wanted ──────────► Reading ──────► Ready ◄──────► Active ──► removed
//!      │          ▲ │ ▲                              │ │             │  (claim) ─► publish ─► settle
//!      │          │ │ └───── its rows are stale, ────┴─┼─────────────┘
//!      │     turn │ │        or the queue has more     │
//!      │  is near │ ▼                                  │
//!      │         Parked ◄─── its rows would wait long, ┘
//!      │                     or do not fit
//!      └─► its cohort is held or full: the row stays in the table, for a later scan
//! ```
//!
//! # Cohorts and budgets
//!
//! A *cohort* is the messages of one destination that are likely to fare alike. They are of one group, such as a tenant
//! or an endpoint, and of one [kind](super::flow::Kind), such as new messages or retries. Each cohort has a *ready
//! queue* of the buffers that could send. Flow control grants permits to cohorts in turns, so a cohort that fails or
//! has a backlog does not keep the others waiting.
//!
//! The *budget* of a destination is the number of buffers and bytes that it needs to never wait for the database. Each
//! cohort gets a *share* of that budget. A cohort that has used its share remembers one position in the table instead
//! of further rows, and scans from there later.
//!
//! For example, a Relay with the default limits has one worker and one slow destination, with `groupBy`,
//! `maxInFlight: 64` and no `batch`. The budget of that destination is 512 buffers and 64 MiB. The cohorts share half
//! of these bytes. The rest is for turns, and for reading rows to learn their groups.
//!
//! 1. Tenant A inserts 10,000 messages of 1 MiB, each with its own key. Its new messages are the only cohort, whose
//!    share is therefore 512 buffers and 32 MiB. About 32 buffers get their rows, and 480 are parked: they keep their
//!    place in the ready queue, and are read when their turn is near. The other rows stay in the table.
//! 2. Tenant B inserts 10 messages. Each of the two cohorts may now have half of the budget, or what the other leaves
//!    if that is more. So B may have 256 buffers, and takes 10. B's messages wait for a permit, but not for A's
//!    backlog.
//! 3. A's share has fallen to 502 buffers. A keeps those that it has, and scans again when half of its share is free.
//! 4. A's requests fail, and its breaker opens. Its share falls to zero, so its ready buffers leave memory. Its untried
//!    rows become a new cohort, the backlog. When a probe is due, up to 8 keys are read to choose one from.
//!
//! # The way of a message
//!
//! | Step | Modules |
//! |---|---|
//! | A found row gets a buffer | [`admission`], within the budget of [`capacity`] and the shares of [`prefetch`] |
//! | The buffer gets its rows | [`reading`] chooses the queues of a poll, and [`loading`] takes the rows of each |
//! | It waits for its turn | [`ready`] has the ready queues, and [`outlet`] joins them to flow control |
//! | Its cohort gets a permit | [`turns`] takes it, [`freshness`] reads what it lacks, and [`requests`] fills it |
//! | The request ends | [`publishing`] decides the outcomes, and [`divisions`] halves a request that failed |
//!
//! These modules decide, and only [`buffers`] changes a buffer. In the simulation, [`invariants`] recomputes all sums
//! and indexes. The map of [`blocked`] keys saves reads, and [`large_rows`] leaves memory to small ones.
//! Three modules decide where a queue begins and ends, and so carry order: [`floors`], [`fronts`] and [`rerouting`].

mod admission;
mod blocked;
mod buffers;
mod capacity;
mod claims;
mod divisions;
mod expiry;
mod floors;
mod freshness;
mod fronts;
mod inspection;
mod invariants;
mod large_rows;
mod loading;
mod outlet;
mod prefetch;
mod probes;
mod publishing;
mod reading;
mod ready;
mod requests;
mod rerouting;
mod startable;
mod trial;
mod turns;

use std::{collections::VecDeque, sync::Arc};

use foldhash::HashSet;
use queuebox_core::{
    LaneSet, Uuid,
    message::{OutboxRow, Position},
    ports::outbox::FoundRow,
};
use tokio::time::Instant;

pub use self::{
    admission::copies_of_each,
    inspection::{Reason, SurveyedRow, WaitReasons},
    outlet::{Flight, Outlet, stored_group},
    publishing::Published,
};
use super::{
    Map,
    message::{Holder, Loaded, Message, Messages, QueueId},
};
use crate::{config::RelayConfig, outbox::routing::Routes};

/// What the queues have for the other parts of the scheduler.
pub enum Effect {
    Publish {
        messages: Vec<Loaded>,
        is_probe: bool,
        fresh_until: Instant,
    },
    /// The claim of this message is to be written.
    Claim(Uuid),
    /// The outcome of this message is to be written.
    Settle(Uuid),
    /// A destination or the router could not take this row, and must scan from there again.
    Revisit {
        reader: Holder,
        row: Position,
    },
    /// A scan has filled a destination, which will ask for the next one when it has this much capacity.
    Filled {
        capacity: usize,
    },
    ComesDue {
        in_us: i64,
    },
    /// This row has no queue before it is routed.
    Route(FoundRow),
    /// A read for the router has ended, with the row if that is still pending.
    ReadForRouter(Position, Option<Box<OutboxRow>>),
}

pub struct Queues {
    config: Arc<RelayConfig>,
    routes: Routes,
    /// The active lanes.
    lanes: LaneSet,
    is_on_trial: bool,
    buffers: buffers::Buffers,
    outlets: Vec<Outlet>,
    loads: capacity::Loads,
    /// Buffers to be read, in the order in which they were found.
    wanted: VecDeque<QueueId>,
    /// Buffers to be read that keep their turn meanwhile.
    wanted_for_turns: VecDeque<QueueId>,
    /// Buffers of the router that are read once an evaluation has freed memory.
    wanted_later: Vec<QueueId>,
    last_read: reading::LastRead,
    started: Messages,
    /// Messages that ended since the last read began. The scans of that read may still show them.
    just_ended: HashSet<Uuid>,
    blocked: blocked::BlockedKeys,
    floors: floors::Floors,
    fronts: fronts::Fronts,
    checked: rerouting::Checked,
    claims: claims::Claims,
    divisions: divisions::Divisions,
    /// The requests that wait for their claims.
    drafts: Vec<requests::Draft>,
    /// When the first request stops waiting for more messages.
    next_timer: Option<Instant>,
    effects: VecDeque<Effect>,
}

impl Queues {
    pub fn new(config: Arc<RelayConfig>, seed: u64, now: Instant) -> Self {
        Self {
            routes: Routes::new(config.clone()),
            lanes: LaneSet::EMPTY,
            is_on_trial: false,
            buffers: Default::default(),
            outlets: config.destinations.values().map(|config| Outlet::new(config.clone(), seed, now)).collect(),
            loads: capacity::Loads {
                destinations: vec![Default::default(); config.destinations.len()],
                ..Default::default()
            },
            wanted_for_turns: VecDeque::new(),
            wanted: VecDeque::new(),
            wanted_later: Vec::new(),
            divisions: Default::default(),
            drafts: Vec::new(),
            next_timer: None,
            last_read: Default::default(),
            started: Map::default(),
            just_ended: HashSet::default(),
            blocked: blocked::BlockedKeys::new(config.bounds.blocked_keys),
            floors: Default::default(),
            fronts: Default::default(),
            checked: rerouting::Checked::ALL,
            claims: Default::default(),
            effects: VecDeque::new(),
            config,
        }
    }

    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    pub fn outlets(&self) -> &[Outlet] {
        &self.outlets
    }

    pub fn outlets_mut(&mut self) -> &mut [Outlet] {
        &mut self.outlets
    }

    pub fn set_lanes(&mut self, active: LaneSet) {
        self.lanes = active;
    }

    /// Forgets what was known of lanes that another worker has had meanwhile.
    pub fn gain(&mut self, lanes: LaneSet, checked: LaneSet) {
        if self.routes.fans_out {
            self.checked.gain(lanes, checked);
        }
        self.claims.lanes_gained();
        self.distrust_caches();
    }

    pub fn distrust_caches(&mut self) {
        self.floors.clear();
        self.fronts.distrust();
        self.blocked.distrust();
    }

    pub fn is_empty(&self) -> bool {
        self.buffers.is_empty()
    }

    pub fn lanes_in_memory(&self) -> LaneSet {
        self.buffers.values().map(|buffer| buffer.lane()).collect()
    }

    pub fn messages(&self) -> &Messages {
        &self.started
    }

    /// Takes over what `old` knows about the receivers, and returns its started messages.
    pub fn inherit(&mut self, old: Self) -> impl Iterator<Item = Message> + use<> {
        for (outlet, old) in self.outlets.iter_mut().zip(old.outlets) {
            outlet.flow = old.flow;
            outlet.flow.clear();
        }
        self.divisions = old.divisions;
        old.started.into_values()
    }

    /// Destination and queue of a row, or `None` if it needs the router first.
    fn queue_of(&mut self, row: &FoundRow) -> Option<(usize, QueueId)> {
        let (destination, _) =
            self.routes.target(&row.topic, row.key.is_some(), row.destination.as_deref(), row.parent_id)?;
        Some((
            destination,
            self.routes.key_queue(row, destination).map_or(QueueId::Single(row.position.id), QueueId::Key),
        ))
    }
}
