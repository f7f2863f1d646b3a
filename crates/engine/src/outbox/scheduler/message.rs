//! The values that the parts of the scheduler hand to each other, and to the dispatcher.

use std::time::Duration;

use queuebox_core::{
    Class, Fault, LaneSet, Signal, Uuid,
    message::{DeadCode, OutboxRow, Payload},
    ports::outbox::{Destinations, FoundRow, KeyQueue, Move, Outcome},
    retry::Backoff,
};
use tokio::time::Instant;

use super::{Evaluation, Map, flow::Kind, queues::Flight};
use crate::outbox::routing::Candidates;

/// Added to the size of each message, so that many small ones are bounded as well.
const MESSAGE_OVERHEAD: u64 = 256;

/// What the dispatcher is to do or to report. Destinations are known by their index in the configuration.
pub enum Action {
    /// Send these in one request. [`published`](super::Scheduler::published) takes the result.
    Publish { messages: Vec<Loaded>, is_probe: bool, fresh_until: Instant },
    /// Test these routes, and look up endpoints. [`evaluated`](super::Scheduler::evaluated) takes the result.
    Evaluate(Evaluation, Candidates, Box<OutboxRow>),
    /// Probe the connection. [`connected`](super::Scheduler::connected) takes the result.
    Connect(usize),
    /// Nothing of these lanes is in memory any more, so they can be given away.
    Drained(LaneSet),
    /// A destination is held for this reason, or goes on again.
    Availability { destination: usize, held_because: Option<String> },
    /// `Retry-After` holds all messages of a destination.
    Throttled { destination: usize, until: Instant },
    /// The last [`Stage`] of the message is in the database.
    Written(Message),
    /// This stage is not written, because the worker is on trial.
    Withheld { row: FoundRow, stage: Stage, is_in_router: bool },
    /// Its outcome was not written, because another process has changed or deleted its row.
    Changed(Message),
    /// Its outcome was not written, because another worker gets its lane.
    Lost(Message),
    /// The database refuses to write a row.
    Refused(Refusal),
}

/// How much a poll looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PollScope {
    /// Only reads what is known to be there.
    Known,
    /// Scans for new rows.
    New,
    /// Also scans for due rows when none is expected.
    Everything,
}

/// For whom a row is in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    Destination(usize),
    Router,
    /// Its queue is only read to find the front.
    Recheck,
}

impl Holder {
    pub fn destination(self) -> Option<usize> {
        if let Self::Destination(to) = self { Some(to) } else { None }
    }
}

/// What a buffer is read from.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum QueueId {
    Key(KeyQueue),
    /// A message without a key, or one in the router.
    Single(Uuid),
}

/// A row with its payload, and where it goes.
pub struct Loaded {
    /// Boxed, because it is moved through several queues and futures.
    pub row: Box<OutboxRow>,
    pub destination: usize,
    pub route: usize,
    pub bytes: u64,
    pub expires_at: Option<Instant>,
    /// The end of `batch.maxWait`, unless that had passed when the row was read.
    pub waits_until: Option<Instant>,
    /// A hash of its URL, or of the partitions of its key. Only messages with the same one share a request.
    pub address: u64,
}

impl Loaded {
    pub fn has_expired(&self, now: Instant) -> bool {
        self.expires_at.is_some_and(|at| now >= at)
    }
}

/// What a row counts in the memory of the worker.
pub fn size(row: &OutboxRow) -> u64 {
    let payload = if let Payload::Loaded(bytes) = &row.payload { bytes.len() } else { 0 };
    (payload + row.headers.len()) as u64 + MESSAGE_OVERHEAD
}

/// What a started message waits for.
pub enum Stage {
    Route(Destinations),
    /// The row and the other stranded copies of its message go to their successors.
    Move(Box<Move>),
    /// The row gets the destination of dropped messages, and then this outcome.
    Drop(Outcome),
    Claim,
    Publish {
        bytes: u64,
    },
    Settle(Outcome),
}

/// A message from its start until its outcome is written.
pub struct Message {
    pub row: FoundRow,
    pub queue: QueueId,
    pub holder: Holder,
    pub stage: Stage,
    /// The permit, while it is in flight as the first message of its request.
    pub(super) flight: Option<Flight>,
    pub created_at_us: Option<i64>,
    pub(super) expires_at: Option<Instant>,
    pub read_at: Instant,
    pub published_at: Option<Instant>,
    /// The line for `failed_attempts`, once its attempt has failed or an endpoint has accepted it.
    pub failed_attempt: Option<String>,
    /// The summary of the error that it has got in its destination.
    pub failure_summary: Option<String>,
    pub may_have_arrived: bool,
}

impl Message {
    pub(super) fn new(row: FoundRow, queue: QueueId, holder: Holder, stage: Stage, read_at: Instant) -> Self {
        Self {
            row,
            queue,
            holder,
            stage,
            flight: None,
            created_at_us: None,
            expires_at: None,
            read_at,
            published_at: None,
            failed_attempt: None,
            failure_summary: None,
            may_have_arrived: false,
        }
    }
}

/// A started message that has a destination.
pub struct Outgoing<'a> {
    pub destination: usize,
    pub(super) message: &'a Message,
}

impl Outgoing<'_> {
    /// Whether it begins a request of messages that have neither failed nor waited for a breaker.
    pub fn is_new(&self) -> bool {
        self.flight.as_ref().is_some_and(|flight| flight.cohort().kind == Kind::New)
    }
}

impl std::ops::Deref for Outgoing<'_> {
    type Target = Message;

    fn deref(&self) -> &Message {
        self.message
    }
}

/// All started messages, by their id.
pub type Messages = Map<Uuid, Message>;

/// Why a message was not delivered.
pub enum Failure {
    Attempt(Fault),
    /// It is a dead letter without an attempt.
    Dead(DeadCode, queuebox_core::ErrorText),
    /// Its transforms have made it too large to be sent next to the requests in flight. That is no attempt.
    NoMemory,
    /// Its row may have changed while the request waited. That is no attempt either.
    Stale,
}

impl Failure {
    /// The fault, unless it shows that the content of the request is to blame.
    pub(super) fn possible_outage(&self) -> Option<&Fault> {
        let Self::Attempt(fault) = self else { return None };
        let is_of_sender = fault.class == Class::NotConnected || matches!(fault.signal, Signal::Rejected(401 | 407));
        (fault.class != Class::Refused && (is_of_sender || fault.trips_breaker())).then_some(fault)
    }
}

/// Why the row of a message is not written, and the pause until the next try.
#[derive(Clone)]
pub struct Refusal {
    pub id: Uuid,
    pub action: &'static str,
    pub fault: Fault,
    pub pause: Duration,
    pub(super) backoff: Backoff,
}
