//! The outbox: read without writing, settle in the same round trip as the next read.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use uuid::Uuid;

use super::{endpoints::Recipient, lanes::Fence};
use crate::{
    Fault, Lane, LaneSet,
    message::{OutboxRow, Position, RowVersion},
};

/// No attempt starts on a row whose read ended longer ago than this. So any change of a row takes effect within this time.
pub const FRESH_FOR: Duration = Duration::from_secs(2);

/// A scan brings no payload of more than about this size. Larger ones cost more than the statement that it would save.
pub const FRONT_BYTES_MAX: u64 = 8 << 10;

/// What became of a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The destination took responsibility: `sent` (or deleted, with `onSent: Delete`), `crashes` 0.
    Sent,
    /// Like [`Outcome::Sent`], but `last_error` becomes [`NO_SUBSCRIBER`](crate::ending::NO_SUBSCRIBER).
    NoSubscriber,
    /// Failed, attempts left: `pending`, `attempt` + 1, `scheduled_at` = now + `delay_us`, `crashes` 0.
    Retry {
        /// Microseconds from now.
        delay_us: i64,
        /// `last_error`, redacted.
        error: String,
    },
    /// Like [`Outcome::Retry`], but `attempt` stays, because the message is not to blame.
    Postpone {
        /// Microseconds from now.
        delay_us: i64,
        /// `last_error`, redacted.
        error: String,
    },
    /// No further attempts. `counted` adds one to `attempt` (a failed delivery); otherwise it stays (never tried).
    Dead {
        /// `last_error`, code first, redacted.
        error: String,
        /// A delivery was tried and failed.
        counted: bool,
    },
    /// A claimed row goes back to `pending`, nothing counted.
    Release,
}

/// The outcome of one row, written only if the row is still as it was read: claimed rows are matched by the claim token, all
/// others by `pending`, `attempt` and `scheduled_at`.
#[derive(Debug, Clone)]
pub struct Settle {
    /// The row.
    pub position: Position,
    /// The condition.
    pub version: RowVersion,
    /// What to write.
    pub outcome: Outcome,
    /// The [line](crate::attempts::FailedAttempt::line) for `failed_attempts`, of a retry, a dead letter or a delivery to an
    /// endpoint. A table without that column keeps none.
    pub failed_attempt: Option<String>,
}

impl Settle {
    /// Whether its row becomes `sent`.
    pub fn is_sent(&self) -> bool {
        matches!(self.outcome, Outcome::Sent | Outcome::NoSubscriber)
    }

    /// Whether it was delivered, and nothing else is to be recorded. Stores have a faster statement for that.
    pub fn is_only_sent(&self) -> bool {
        self.outcome == Outcome::Sent && self.failed_attempt.is_none()
    }
}

/// The unfinished rows of one key, in the order of `(sequence, id)`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct KeyQueue {
    /// Never empty.
    pub key: Arc<str>,
    /// With fan-out each destination has its own order: only rows for this destination, and rows that are not routed yet (those
    /// without a destination). `None` = all rows of the key. A store may leave out the copies for endpoints then, because a
    /// Relay with such queues has no endpoints to send them to.
    pub destination: Option<Arc<str>>,
}

impl KeyQueue {
    /// For the queue of an endpoint, the name of its Destination. A row that has only this name is in the queue too, because it
    /// may still get a copy for the endpoint.
    pub fn destination_of_endpoint(&self) -> Option<&str> {
        let recipient = Recipient::parse(self.destination.as_deref()?);
        recipient.endpoint.map(|_| recipient.name)
    }
}

/// A step through the pending rows in the order of `(sequence, id)`.
#[derive(Debug, Clone, Copy)]
pub struct Scan {
    /// Only rows of these lanes.
    pub lanes: LaneSet,
    /// Rows behind this position.
    pub after: Position,
    /// At most this many rows.
    pub limit: u32,
}

/// A step through the rows that came due by time (retries, scheduled and replayed rows: `scheduled_at` later than `created_at`), in the
/// order of `(scheduled_at, id)`. How ids are ordered is the database's affair.
#[derive(Debug, Clone, Copy)]
pub struct DueScan {
    /// Rows behind this place; `None` = from the longest due.
    pub after: Option<DuePlace>,
    /// At most this many rows.
    pub limit: u32,
}

impl DueScan {
    /// The value of [`Polled::due_until`] after it has `found` this many rows. `now` is in the ticks of `scheduled_at`.
    pub fn passed_until(&self, found: usize, now: i64) -> Option<DuePlace> {
        (found < self.limit as usize).then_some(DuePlace { scheduled_at: now, id: Uuid::nil() })
    }
}

/// A place in the order of [`DueScan`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DuePlace {
    /// `scheduled_at` as read, in ticks that only the store understands.
    pub scheduled_at: i64,
    /// The `id` column.
    pub id: Uuid,
}

/// What one poll reads. All parts are bounded; a part that is empty costs nothing.
#[derive(Debug, Clone, Default)]
pub struct Read {
    /// Only rows of these lanes.
    pub lanes: LaneSet,
    /// Key queues to read from the front. The caller holds no row of them when it has the answer.
    pub queues: Vec<KeyQueue>,
    /// At most this many rows of each.
    pub queue_limit: u32,
    /// Rows of the queues with a higher `sequence` are of no use to the caller. A store may end each queue before them.
    pub queues_until: Option<i64>,
    /// For each of the queues, a `sequence` below which it is known to have no rows. Empty if nothing is known. For the queue
    /// of an endpoint, this says nothing about the rows that name that endpoint.
    pub queues_from: Vec<i64>,
    /// Single rows to load: those without a key, and those that the condition of a route needs.
    pub rows: Vec<Uuid>,
    /// Stop after the row that reaches this sum of bytes in payloads and headers; at least one row is returned if there is one.
    /// A store need not count small rows, if they are together at most an eighth of this sum.
    pub bytes_max: u64,
    /// A larger payload is never loaded.
    pub payload_max: u64,
    /// Looks for rows; returns no payloads, unless it is asked for fronts.
    pub scan: Option<Scan>,
    /// Asks the scan for the [`Polled::fronts`] above this `sequence`, which is not below that of its start.
    pub fronts_after: Option<i64>,
    /// The scan ends after this `sequence`. It is set only for a store that reports [`Writers::oldest_snapshot`].
    pub scan_until: Option<i64>,
    /// Looks for rows that came due; returns no payloads.
    pub due: Option<DueScan>,
}

/// A pending row that a scan found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundRow {
    /// Where it stands.
    pub position: Position,
    /// What it looks like.
    pub version: RowVersion,
    /// Its lane.
    pub lane: Lane,
    /// Selects the routes.
    pub topic: String,
    /// The unit of order; `None` for null and empty.
    pub key: Option<String>,
    /// Where it goes, once it is routed in the database.
    pub destination: Option<String>,
    /// Set on children only.
    pub parent_id: Option<Uuid>,
    /// Crashes counted.
    pub crashes: i32,
    /// `scheduled_at` is later than `created_at`: it was scheduled, tried again or replayed.
    pub is_scheduled: bool,
    /// Microseconds until the row is due, by the database's clock; 0 or less = due.
    pub due_in_us: i64,
    /// Its payload takes more than [`LARGE_BYTES`](Self::LARGE_BYTES) in the table. A store need not tell.
    pub is_large: bool,
}

impl FoundRow {
    /// The copies of a full statement of smaller rows take the database about a second at most.
    pub const LARGE_BYTES: u64 = 16 << 10;

    /// About what a scan would show of one of its copies. Only a read tells its exact version.
    pub fn copy(&self, child: &Child) -> Self {
        Self {
            position: Position { id: child.id, ..self.position },
            version: RowVersion { attempt: 0, claimed: false, ..self.version },
            destination: Some(child.destination.clone()),
            parent_id: Some(self.position.id),
            crashes: 0,
            ..self.clone()
        }
    }

    /// Merely scheduled for later: not in its queue yet.
    pub fn joins_later(&self) -> bool {
        self.is_scheduled && self.due_in_us > 0 && self.version.attempt == 0 && self.crashes == 0
    }
}

impl From<&OutboxRow> for FoundRow {
    /// A row that was read is in its queue, so it counts as not merely scheduled.
    fn from(row: &OutboxRow) -> Self {
        Self {
            position: row.position(),
            version: row.version(),
            lane: row.lane,
            topic: row.topic.clone(),
            key: row.key.clone(),
            destination: row.destination.clone(),
            parent_id: row.parent_id,
            crashes: row.crashes,
            is_scheduled: false,
            due_in_us: row.due_in_us,
            is_large: false,
        }
    }
}

/// Answer of a poll.
#[derive(Debug, Clone, Default)]
pub struct Polled {
    /// Settles that changed no row: it was replayed, edited manually or taken over in between. The queue of such a row was read as
    /// if the settle had been written, so the caller reads it again.
    pub lost: Vec<Uuid>,
    /// The rows of each of [`Read::queues`], in the order asked, each in order. Rows that are merely scheduled (not due, `scheduled_at`
    /// later than `created_at`, `attempt` and `crashes` 0) are not in the queue; a row that waits for its retry is.
    pub queues: Vec<Vec<OutboxRow>>,
    /// Those of [`Read::rows`] that are still pending.
    pub rows: Vec<OutboxRow>,
    /// The byte bound ended the read: queues and rows may have been left out, wholly or in part.
    pub is_cut: bool,
    /// What the scan found, in order.
    pub scanned: Vec<FoundRow>,
    /// Small rows of `scanned` with their payloads, in the same order. Neither they nor any pending row of their keys is at or
    /// below [`Read::fronts_after`]. So the rows of such a key in `scanned` are the front of its queue. A store may leave out any.
    pub fronts: Vec<OutboxRow>,
    /// The scan reached the end of the pending rows.
    pub scan_ended: bool,
    /// The `sequence` of the last pending row of any lane, from no later than the scan. A scan that has ended has passed
    /// it, so the next one need not read the rows of other workers again. A scan of all lanes needs none.
    pub last_pending: Option<i64>,
    /// What the due scan found, in order.
    pub due: Vec<FoundRow>,
    /// The due scan found all rows up to this place, so later ones need not pass the rows of other lanes again.
    pub due_until: Option<DuePlace>,
    /// Microseconds until the next row of any lane comes due by time, if there is one. Only with [`Read::due`].
    pub next_due_in_us: Option<i64>,
    /// The [first dead letters](super::MessageHistory::first_dead_letters) of the keys of the queues. Stores leave it empty: the engine adds them.
    pub dead_letters: Vec<DeadOfKey>,
    /// The [ages](Outbox::ages) of the rows that can expire, and were tried before or seem old. The engine adds them too.
    pub ages: Vec<(Uuid, i64)>,
}

/// A dead letter with a key, and what decides where a replay would send it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadOfKey {
    /// Its place among the rows of its key.
    pub position: Position,
    /// Its key.
    pub key: String,
    /// Its topic.
    pub topic: String,
    /// Its destination, if it was routed in the database.
    pub destination: Option<String>,
    /// It is the copy of a message for that destination.
    pub is_child: bool,
}

/// The transactions that can still add rows before those that are visible.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Writers {
    /// A distinct name for each open transaction that has written to the outbox. It keeps its name until it ends.
    pub open: Vec<String>,
    /// All other transactions have ended, or will insert rows with a higher `sequence`.
    pub highest: i64,
    /// A name for the oldest snapshot that keeps dead rows in the indexes.
    pub oldest_snapshot: Option<String>,
    /// An estimate of those rows.
    pub dead_rows: u64,
}

/// A child of a fan-out parent.
#[derive(Debug, Clone)]
pub struct Child {
    /// Its own id.
    pub id: Uuid,
    /// Its destination.
    pub destination: String,
    /// No endpoint of its destination subscribes to it. Routing inserts such a child as [`Outcome::NoSubscriber`] leaves
    /// a row, so not at all with `onSent: Delete`. As a pending row, it could reach a new endpoint after later messages.
    pub has_no_subscriber: bool,
}

impl Child {
    /// A child that is to be delivered.
    pub fn new(id: Uuid, destination: String) -> Self {
        Self { id, destination, has_no_subscriber: false }
    }

    /// The `last_error` with which routing inserts it. A child that has one is `sent`.
    pub fn last_error(&self) -> Option<&'static str> {
        self.has_no_subscriber.then_some(crate::ending::NO_SUBSCRIBER)
    }

    /// Those of `children` that routing inserts.
    pub fn stored(children: &[Self], deletes_sent: bool) -> impl Iterator<Item = &Self> {
        children.iter().filter(move |child| !(deletes_sent && child.has_no_subscriber))
    }
}

/// Where a row goes.
#[derive(Debug, Clone)]
pub enum Destinations {
    /// To one destination, which is written into the row. It keeps its id.
    One(String),
    /// To several: one child row each, and the parent becomes `sent` with its [note](crate::expansion). The children of a row that was tried are due at once: without
    /// an attempt of their own they would look merely scheduled, and be overtaken.
    Each(Vec<Child>),
}

/// A row to be routed in the database.
#[derive(Debug, Clone)]
pub struct Routing {
    /// The row.
    pub position: Position,
    /// Its condition, as for a settle.
    pub version: RowVersion,
    /// Where it goes.
    pub to: Destinations,
}

/// Passes the [stranded](crate::routing::Way::Stranded) copies of one message to their successors.
#[derive(Debug, Clone)]
pub struct Move {
    /// One of these copies. Nothing is written unless it still has this `version`, and the destination `from`.
    pub position: Position,
    /// Its condition, as for a settle.
    pub version: RowVersion,
    /// Its column `destination`.
    pub from: String,
    /// The parent of the copies.
    pub parent_id: Uuid,
    /// The new `last_error` of that parent.
    pub note: String,
    /// The pending copies that get another destination, and stay as they are otherwise. The copy at `position` is one.
    pub moved: Vec<Child>,
    /// The pending copies that are deleted, because other copies serve all their successors.
    pub merged: Vec<Uuid>,
    /// New copies for further successors, with the content of the copy at `position`.
    pub added: Vec<Child>,
}

impl Move {
    /// Each row that is updated, with either its new `destination` or its new `last_error`.
    pub fn updates(&self) -> impl Iterator<Item = (Uuid, Option<&str>, Option<&str>)> {
        let copies = self.moved.iter().map(|copy| (copy.id, Some(copy.destination.as_str()), None));
        copies.chain([(self.parent_id, None, Some(self.note.as_str()))])
    }
}

/// What a recovery found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Rows put back to `pending`, `crashes` + 1.
    pub pending: u64,
    /// Rows that reached `max_crashes` and are `dead`, code `crashes`.
    pub dead: Vec<DeadLetter>,
    /// Rows of the lanes that are still `processing` and not ours: under another worker's token and a lease that has not ended, or
    /// beyond the bound of one call.
    pub unexpired: u64,
    /// The lanes of these rows. They hold the later rows of their keys, so such a lane is not worked yet; the others are.
    pub waiting: LaneSet,
}

/// A row that is dead because the lease of its claim ended too often.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeadLetter {
    /// Its id.
    pub id: Uuid,
    /// Its topic.
    pub topic: String,
    /// Its key; `None` = none, or an empty one.
    pub key: Option<String>,
    /// Of a child: where it should have gone.
    pub destination: Option<String>,
    /// Failed attempts.
    pub attempt: i32,
    /// `created_at`, in microseconds since 1970.
    pub created_at_us: i64,
    /// `last_error`, code first.
    pub error: String,
}

/// Gauges of the table, counted up to a bound. A claimed row counts as pending.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutboxBacklog {
    /// Pending rows, up to the bound.
    pub pending: u64,
    /// Dead rows, up to the bound.
    pub dead: u64,
    /// Age of the oldest pending row by `created_at`, due or not, in microseconds; 0 = none.
    pub oldest_pending_age_us: i64,
    /// For how long the row that has been due longest has been due, in microseconds; 0 = none.
    pub oldest_due_age_us: i64,
    /// Microseconds until the first of the counted rows is due; 0 = one is due, or none is pending.
    pub next_due_in_us: i64,
}

/// Finished rows to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PruneRule {
    /// Rows that finished longer ago than this, in milliseconds.
    OlderThan(u64),
    /// Keeps this number of the newest rows.
    Beyond(u64),
}

/// The outbox of one database.
///
/// Laws (tested by `queuebox_conformance::store`):
/// - `poll` fences, settles and reads in that order, in one transaction, and in one statement where the database can do it. It
///   takes no lock that an application's insert could wait for.
/// - A settle changes a row only under its whole condition; it never undoes a newer state.
/// - The read returns pending rows of the given lanes only, never one that the call settled.
/// - A row that cannot be decoded fails no call. It comes with [`Payload::Unreadable`](crate::message::Payload::Unreadable); if not
///   even its id or version can be read, no settle could name it, so the store makes it a dead letter itself.
/// - A queue is read from its first unfinished row, as the database has it at that moment. What the scans find is at least as old as
///   what the queues show, so that a row that a scan shows is in its queue as well.
#[async_trait]
pub trait Outbox: Send + Sync + 'static {
    /// Settles, then reads.
    async fn poll(&self, fence: &Fence, settles: &[Settle], read: Option<&Read>) -> Result<Polled, Fault>;

    /// From how many deliveries on it is worth settling them by a call of [`poll`](Self::poll) of their own while another one reads.
    /// `None`: never, since this database writes one statement after the other.
    fn parallel_settles(&self) -> Option<usize> {
        None
    }

    /// Whether parallel settles may include children. With `onSent: Delete` the last child deletes its parent, and two statements
    /// would each see a child of the other.
    fn settles_children_in_parallel(&self) -> bool {
        false
    }

    /// Whether a [`poll`](Self::poll) is one statement with one snapshot. Then [`route`](Self::route) may run during it:
    /// a queue that is read in steps could show neither a parent nor its child.
    fn polls_in_one_statement(&self) -> bool {
        false
    }

    /// Writes rows `processing` with our token, until the end of the worker's own lease, so that the worker that takes the lane over finds
    /// them ended. Returns those that are claimed now, rows that bear our token already included: the reply of an earlier try may
    /// have been lost.
    async fn claim(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Fault>;

    /// Recovers `processing` rows of `lanes` whose lease has ended or is null: back to `pending` with `crashes` + 1 and
    /// `scheduled_at` = now, or dead when that reaches `max_crashes`. At most a few thousand rows a call.
    async fn recover(&self, fence: &Fence, lanes: LaneSet, max_crashes: i32) -> Result<Recovered, Fault>;

    /// Writes where rows go. Returns those that were *not* routed, because their condition did not hold any more.
    async fn route(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Fault>;

    /// Writes moves of different messages in one transaction. Returns the id at the `position` of each one that was *not*
    /// written, because its condition did not hold any more.
    async fn move_copies(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Fault>;

    /// Gauges, each count up to `bound`.
    async fn outbox_backlog(&self, bound: u64) -> Result<OutboxBacklog, Fault>;

    /// Microseconds since each of these rows was created, first due or last replayed, whichever is latest. Rows that are gone
    /// are left out. It needs the column `first_due_at`. At most 1,000 ids a call.
    async fn ages(&self, ids: &[Uuid]) -> Result<Vec<(Uuid, i64)>, Fault>;

    /// `None` if the database does not tell them. `_after` is the highest `sequence` that the caller has seen.
    /// Only a store that [polls in one statement](Self::polls_in_one_statement) may report them.
    async fn writers(&self, _after: i64) -> Result<Option<Writers>, Fault> {
        Ok(None)
    }

    /// The database's clock, in microseconds since 1970.
    async fn now_us(&self) -> Result<i64, Fault>;

    /// Resolves when rows may have been inserted (a hint; may come without cause). Pends forever where the database cannot
    /// wake (contract 5.5): the engine always has a timer as well.
    async fn woken(&self) {
        std::future::pending::<()>().await;
    }

    /// Whether the database announces inserts to [`woken`](Self::woken) at this moment.
    fn is_listening(&self) -> bool {
        false
    }
}
