//! Who owns what: workers, their leases, and the lanes that they own (contract 2.7, 5.2).
//!
//! ```text
//!            take (free)                 give (to a joining worker)
//!   free ───────────────► owned by A ───────────────────────────────► owned by B
//!    ▲                       │   │                                       ▲
//!    └──── give (clean) ─────┘   └── lease of A ended, take by B ────────┘  B works the lane *in recovery*
//! ```
//!
//! A worker is one row. Its lease is renewed by one update of that row, with everything that it owns. A worker whose lease
//! has ended never comes back: it registers again, under a new name and token.

use async_trait::async_trait;
use uuid::Uuid;

use crate::{Fault, Lane, LaneSet};

/// The owner of a lane that was given up while in recovery. No worker has this name, so the next one takes the lane over as
/// from a dead owner, and continues the recovery. Workers of all releases do that.
pub const IN_RECOVERY: &str = "(in recovery)";

/// The table whose lanes are meant. Stored as the table's own name, so that renamed tables never collide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Scope {
    /// The outbox.
    Outbox,
    /// The inbox.
    Inbox,
}

impl Scope {
    /// `outbox` or `inbox`, whatever the name of the table is.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Outbox => "outbox",
            Self::Inbox => "inbox",
        }
    }
}

/// Proof of a live registration, repeated by every write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fence {
    /// `queuebox_worker.worker`.
    pub worker: String,
    /// `queuebox_worker.token`; also the `claim_token` of rows that this worker has claimed.
    pub token: Uuid,
}

/// A new worker.
#[derive(Debug, Clone)]
pub struct Registration {
    /// Name and token, both new unless the reply to the last try was lost.
    pub fence: Fence,
    /// The Relay that it serves: `<UID> <namespace>/<name> <cluster>`; in local runs `local/<namespace>/<name>`.
    pub relay_uid: String,
    /// `<number>/<content hash>` of its configuration.
    pub config: String,
    /// Length of its lease in milliseconds.
    pub lease_ms: u64,
    /// Its first record, see [`Lanes::set_health`].
    pub health: String,
}

/// Another worker, as seen in the database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerRow {
    /// Name.
    pub worker: String,
    /// Its Relay, as in [`Registration::relay_uid`].
    pub relay_uid: String,
    /// `<number>/<content hash>` of its configuration.
    pub config: String,
    /// Name of the hash that it computes lanes with.
    pub lane_hash: String,
    /// Its lease has not ended, by the database's clock.
    pub live: bool,
    /// What is left of its lease.
    pub lease_left_ms: u64,
    /// When this row was read, in milliseconds since 1970 by the database's clock.
    pub read_at_ms: u64,
    /// Its record, see [`Lanes::set_health`]. A worker that is too old to run next to this one may have none.
    pub health: Option<String>,
}

/// A lane, as seen in the database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LaneRow {
    /// Number.
    pub lane: Lane,
    /// Name of its owner; `None` = given back clean.
    pub worker: Option<String>,
    /// Counts the moves.
    pub term: i64,
}

/// Workers and lanes of one scope, read in one statement. A lane that has no row yet is free with term 0.
#[derive(Debug, Clone, Default)]
pub struct LaneOwnership {
    /// All registered workers, dead ones that still own a lane included.
    pub workers: Vec<WorkerRow>,
    /// All lanes that have a row.
    pub lanes: Vec<LaneRow>,
}

impl LaneOwnership {
    /// The lanes that name this worker.
    pub fn lanes_of(&self, worker: &str) -> LaneSet {
        self.lanes.iter().filter(|row| row.worker.as_deref() == Some(worker)).map(|row| row.lane).collect()
    }
}

/// A lane that a worker wants, with what it saw of it. The take changes nothing where the lane has moved since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Take {
    /// Number.
    pub lane: Lane,
    /// The owner as seen; `None` = free. An owner must have an ended lease, or no row at all.
    pub owner: Option<String>,
    /// The term as seen.
    pub term: i64,
}

/// Registration, renewal and movement of lanes.
///
/// Laws (tested by `queuebox_conformance::store`):
/// - Every method that takes a [`Fence`] fails with [`crate::Class::Fenced`] and changes nothing unless the worker's row has
///   that token and an unexpired lease.
/// - `take` of a lane with an owner locks the owner's row, checks that its lease has ended, raises the term, and commits
///   before it returns. Whatever the old owner's statements were doing either committed before or fails fenced.
/// - Locks are taken in the order worker, lanes, rows by `sequence`.
#[async_trait]
pub trait Lanes: Send + Sync + 'static {
    /// Number of lanes: 64, or 1 on SQLite.
    fn lane_count(&self) -> u8;

    /// Name of the hash and the number of lanes, such as `crc32/64`.
    fn lane_hash(&self) -> &str;

    /// Adds the worker's row, and removes rows of workers whose lease has ended and whom no lane names. Repeated with the same name
    /// and token it renews the lease, since the first reply may be lost; [`crate::Class::Fenced`] if that lease has ended.
    async fn register(&self, new: &Registration) -> Result<(), Fault>;

    /// Extends the worker's lease, and that of each outbox row it has claimed, to now + `lease_ms`. An ended lease is never
    /// renewed: [`crate::Class::Fenced`].
    async fn renew(&self, fence: &Fence, lease_ms: u64) -> Result<(), Fault>;

    /// Records what works for the worker, as ASCII text that only the engine understands.
    async fn set_health(&self, fence: &Fence, health: &str) -> Result<(), Fault>;

    /// The name under which the lanes of a table are stored. The lease of a source is lane 0 of another name.
    fn scope_name(&self, table: Scope) -> &str;

    /// All workers and the lanes of `scope`.
    async fn ownership_named(&self, scope: &str) -> Result<LaneOwnership, Fault>;

    /// Takes free lanes and lanes of dead owners. Returns those that are ours now. Takes nothing while a lane of the scope names
    /// a live worker of another Relay, or with another lane hash; two takers of one scope are serialised, so that two Relays
    /// that start together cannot both get lanes.
    async fn take_named(&self, fence: &Fence, scope: &str, wanted: &[Take]) -> Result<LaneSet, Fault>;

    /// Gives lanes that are ours to `to`, or back to the free ones. The caller has nothing of them in flight. Returns
    /// those that moved; a lane is moved only to a live worker, or to [`IN_RECOVERY`].
    async fn give_named(&self, fence: &Fence, scope: &str, lanes: LaneSet, to: Option<&str>) -> Result<LaneSet, Fault>;

    /// [`ownership_named`](Self::ownership_named) for a table.
    async fn ownership(&self, table: Scope) -> Result<LaneOwnership, Fault> {
        self.ownership_named(self.scope_name(table)).await
    }

    /// [`take_named`](Self::take_named) for a table.
    async fn take(&self, fence: &Fence, table: Scope, wanted: &[Take]) -> Result<LaneSet, Fault> {
        self.take_named(fence, self.scope_name(table), wanted).await
    }

    /// [`give_named`](Self::give_named) for a table.
    async fn give(&self, fence: &Fence, table: Scope, lanes: LaneSet, to: Option<&str>) -> Result<LaneSet, Fault> {
        self.give_named(fence, self.scope_name(table), lanes, to).await
    }

    /// Leaves: releases claimed rows (state as before, nothing counted), gives all lanes back but those in `in_recovery` of the
    /// outbox scope, which keep our name so that their next owner takes them over in recovery as well, and removes the worker's row.
    async fn retire(&self, fence: &Fence, in_recovery: LaneSet) -> Result<(), Fault>;

    /// Writes whether the worker waits to be woken (contract 5.5). Does nothing where the database cannot wake. Besides
    /// inserts, these calls of other workers wake it: `register`, `give_named`, `retire`, and the `admit` of a push row
    /// that is due.
    async fn set_idle(&self, _fence: &Fence, _idle: bool) -> Result<(), Fault> {
        Ok(())
    }
}
