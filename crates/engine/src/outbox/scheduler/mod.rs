//! Decides which messages a worker reads, publishes and writes.
//!
//! The database keeps each key in order, in the index of its unfinished rows. So the worker never picks single
//! rows of a key. It finds keys, and reads each key's queue as the database has it at that moment:
//!
//! > Rows of a key are read only from the front of its queue, and only while the worker holds none of them.
//!
//! That one rule carries the order of messages. Late commits, retries, replays and manual edits cannot break
//! it. Everything else here decides what is read next, and a mistake there costs time, never order.
//!
//! ```text
//!  scan ──► batch: wanted ─► reading ─► held ──► gone, or wanted again
//!   ▲         │                          └─ one message at a time: (claim) ─► publish ─► settle
//!   └─────────┘ the destination is closed or full: scan again from this row when it has room
//! ```
//!
//! - [`scans`] and [`due`] find rows, without their payloads. They remember one position per share, so
//!   a million held or scheduled messages cost no memory. A bounded cache of [`blocked`] keys saves reads.
//!   Late [`commits`] and removed [`obstacles`] tell where to look again.
//! - [`reading`] turns each key that was found into a [`batch`]: the first rows of its queue. A message without
//!   a key is a batch of its own. Under an old snapshot, [`floors`] say where the front of a queue is.
//! - With `HoldKey` a queue ends at its first dead letter, see [holds](super::holds).
//! - Each destination has its own [`capacity`], so a slow one takes nothing from the others. Keys that are
//!   probably blocked are read outside of it, as [`rechecks`].
//! - Its [`flow`] control decides how many messages start, and which. For that each batch is in one of several
//!   [`shares`], by its [`grouping`] and by whether it has failed before.
//! - [`publishing`] starts the next message of a batch once the one before was delivered. After any other
//!   outcome it drops the rest, which is read again when that outcome is written.
//! - [`statements`] write the [`outcomes`], and [`retries`] repeats those that fail. Small ones may wait for
//!   [`gathering`].
//! - With fan-out or [`conditions`] the [`router`] first writes where each row goes. A key then has one queue per
//!   destination. After a change of routes, queues wait for the [`rerouting`] of their lane.
//! - The worker only touches rows of its [`lanes`], the partitions of the table that it owns. After a crash it
//!   [`claims`] rows before it publishes them, to find a message that crashes every worker.
//!
//! The scheduler does no I/O, reads no clock, and has a seeded random generator. The
//! [dispatcher](super::dispatcher) carries out what it decides.

mod batch;
mod blocked;
mod capacity;
mod claims;
mod commits;
mod conditions;
mod due;
mod floors;
mod flow;
mod gathering;
mod grouping;
mod inspection;
mod lanes;
mod obstacles;
mod outcomes;
mod publishing;
mod reading;
mod rechecks;
mod rerouting;
mod rescan;
mod retries;
mod router;
mod scans;
mod shares;
mod statements;
mod status;

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use foldhash::{HashSet, fast::FixedState};
use queuebox_core::{Uuid, ports::outbox::FoundRow};
use rand::{SeedableRng, rngs::StdRng};
use tokio::time::Instant;

use self::batch::{Batch, QueueId};
pub use self::{
    batch::{Loaded, Message, Stage},
    capacity::SharedLimit,
    conditions::{Decision, Evaluation},
    flow::{FlowState, GroupState, Slowdown},
    inspection::DueRow,
    publishing::Failure,
    reading::Look,
    retries::Refusal,
    statements::{Request, Statement},
    status::{DestinationState, Note, Startable},
};
use super::routing::Routes;
use crate::config::{DestinationConfig, RelayConfig};

/// Maps whose order is the same in each run of a seed.
type Map<K, V> = HashMap<K, V, FixedState>;

pub struct Destination {
    pub name: Arc<str>,
    config: DestinationConfig,
    pub flow: flow::Flow,
    known: grouping::KnownQueues,
    /// When the last retry that this worker has scheduled comes due.
    retries_until: Option<Instant>,
}

pub struct Scheduler {
    config: Arc<RelayConfig>,
    pub routes: Routes,
    pub destinations: Vec<Destination>,
    /// One for each destination, then one for the router and one for rechecks.
    loads: Vec<capacity::Load>,
    pub lanes: lanes::Lanes,
    scans: scans::Scans,
    due: due::DueRows,
    floors: floors::Floors,
    obstacles: obstacles::Obstacles,
    batches: Map<QueueId, Batch>,
    /// Batches to be read, in the order in which they were found.
    wanted: VecDeque<QueueId>,
    /// The last read of batches ended at its bound on bytes.
    last_read_lacked_bytes: bool,
    /// The last read of key queues left rows in one of them.
    last_read_was_cut: bool,
    /// It found at most one row in each.
    last_queues_were_short: bool,
    /// Messages from their start until their outcome is written.
    pub started: Map<Uuid, Message>,
    /// Messages that ended since the last read began. Its scans may still show them.
    just_ended: HashSet<Uuid>,
    /// Rows that have got their destination since the last read began. They count as found before the next one.
    just_routed: Vec<FoundRow>,
    unwritten: statements::Unwritten,
    retries: Vec<retries::Retry>,
    claims: claims::Claims,
    no_route: router::NoRoute,
    pub conditions: conditions::Conditions,
    /// Messages to publish now. The dispatcher answers each with [`published`](Self::published).
    pub to_publish: Vec<Loaded>,
    /// What the dispatcher is to report.
    pub notes: Vec<Note>,
    pub rng: StdRng,
}

impl Scheduler {
    /// A scheduler that owns no lane.
    pub fn new(config: Arc<RelayConfig>, lane_count: u8, seed: u64, now: Instant) -> Self {
        let destinations = config.destinations.iter().map(|(name, config)| Destination {
            name: name.as_str().into(),
            config: config.clone(),
            retries_until: None,
            flow: flow::Flow::new(config.clone(), now),
            known: Default::default(),
        });
        Self {
            routes: Routes::new(config.clone()),
            loads: vec![Default::default(); destinations.len() + 2],
            scans: scans::Scans::new(destinations.len() + 1, now),
            destinations: destinations.collect(),
            lanes: lanes::Lanes::new(lane_count),
            due: due::DueRows::new(now),
            floors: Default::default(),
            obstacles: Default::default(),
            batches: Map::default(),
            wanted: VecDeque::new(),
            last_read_lacked_bytes: false,
            last_read_was_cut: false,
            last_queues_were_short: false,
            started: Map::default(),
            just_ended: HashSet::default(),
            just_routed: Vec::new(),
            unwritten: Default::default(),
            retries: Vec::new(),
            claims: Default::default(),
            no_route: Default::default(),
            conditions: Default::default(),
            to_publish: Vec::new(),
            notes: Vec::new(),
            rng: StdRng::seed_from_u64(seed),
            config,
        }
    }

    /// The lease is lost: forgets all lanes and rows. Returns the messages whose publish had begun.
    pub fn reset(&mut self, now: Instant) -> impl Iterator<Item = Message> + use<> {
        let old = std::mem::replace(self, Self::new(self.config.clone(), self.lanes.count, 0, now));
        (self.destinations, self.no_route, self.rng) = (old.destinations, old.no_route, old.rng);
        self.destinations.iter_mut().for_each(|destination| destination.flow.clear());
        old.started.into_values().filter(|message| message.published_at.is_some())
    }

    /// When a message can start or a write is repeated without any other event.
    pub fn next_timer(&self, now: Instant) -> Option<Instant> {
        let destinations = self.destinations.iter().filter_map(|destination| destination.flow.next_timer(now));
        let writes = self.retries.iter().map(|retry| retry.at).chain(self.conditions.gathered_at);
        destinations.chain(writes).filter(|at| *at > now).min()
    }
}
