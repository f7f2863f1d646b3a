//! The state of one buffer, and the transitions between its states.
//!
//! | Transition | From | To |
//! |---|---|---|
//! | `wanted` | | `Wanted` |
//! | `in_router` | | `Active` |
//! | `begin_read` | `Wanted` | `Reading` |
//! | `begin_evaluation` | `Reading` | `Evaluating` |
//! | `fill` | `Reading`, `Wanted` | `Ready` |
//! | `start_message` | `Ready`, `Active` | `Active` |
//! | `end_message` | `Active` | `Active`, or `Ready` after the last one |
//! | `park` | `Wanted`, or `Ready` without its messages | `Parked` |
//! | `want` | `Reading`, `Parked`, or `Ready` without its messages | `Wanted` |
//!
//! A buffer can be removed in every state but `Active`. Only the [parent module](super) can call a transition, because
//! most transitions also change a sum or an index. A transition does nothing in a state that it does not apply to.

use std::{
    collections::{VecDeque, vec_deque},
    num::NonZeroUsize,
};

use queuebox_core::{Lane, Uuid, message::Position};
use tokio::time::Instant;

use crate::outbox::scheduler::{
    flow::Cohort,
    message::{Holder, Loaded, Refusal},
};

/// The messages from one read of a key queue. A message without a key has a buffer of its own.
pub struct KeyBuffer {
    holder: Holder,
    lane: Lane,
    /// A scan from this position finds the queue again.
    position: Position,
    /// The cohort of the next message. It is `None` until that cohort is known, and if the holder is no destination.
    cohort: Option<Cohort>,
    state: State,
    /// What the last read has shown about the rows of the queue.
    sample: Option<Sample>,
    /// How many rows the next read should bring at most.
    rows_wanted: usize,
    /// The last write that the database has refused for a row of this buffer.
    refusal: Option<Box<Refusal>>,
}

enum State {
    /// The queue is to be read. A buffer that `keeps_turn` stays in the ready queue of its cohort meanwhile.
    Wanted { keeps_turn: bool },
    /// The running poll reads the queue.
    Reading { keeps_turn: bool },
    /// The buffer waits in its ready queue without rows, and is read when its turn is near.
    Parked,
    /// The router has taken the row, to test the conditions of routes on it.
    Evaluating,
    /// The buffer waits in its ready queue with rows, and has no started message.
    Ready(Rows),
    /// Messages have started, and their outcomes are not written yet.
    Active {
        rows: Rows,
        started: NonZeroUsize,
        /// The started message that the next one waits for. Without one, the next message waits in the ready queue.
        current: Option<Uuid>,
    },
}

/// The rows of one read.
struct Rows {
    /// The messages that were not sent yet, in order. A message stays here while its claim is written.
    waiting: VecDeque<Loaded>,
    /// How many rows the read has brought.
    count: usize,
    /// The size of all these rows. It counts in the cohort of the buffer until the buffer is read again, parked or
    /// removed.
    bytes: u64,
    read_at: Instant,
    fresh_until: Instant,
    /// The queue may have rows in the table that are not in `waiting`.
    may_have_more: bool,
}

/// Tells how many rows of a queue fit into a request, also while none of them is in memory.
#[derive(Clone, Copy)]
struct Sample {
    average_bytes: u64,
    first_address: u64,
}

/// What a read has brought for one buffer.
pub struct ReadRows {
    /// The first messages of the queue, in order.
    pub messages: Vec<Loaded>,
    /// The queue may be longer than `messages`.
    pub is_cut: bool,
    /// A row was left out because it did not fit into memory.
    pub lacked_memory: bool,
}

/// What a buffer adds to the sums of its cohort.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Membership {
    pub destination: usize,
    pub cohort: Cohort,
    pub bytes: u64,
}

/// Transitions.
impl KeyBuffer {
    /// A buffer for a queue in which a row was found.
    pub(super) fn wanted(holder: Holder, cohort: Option<Cohort>, position: Position, lane: Lane) -> Self {
        Self {
            holder,
            lane,
            position,
            cohort,
            state: State::Wanted { keeps_turn: false },
            sample: None,
            rows_wanted: usize::MAX,
            refusal: None,
        }
    }

    /// A buffer for a row that the router writes without reading its payload.
    pub(super) fn in_router(position: Position, lane: Lane, now: Instant) -> Self {
        let rows =
            Rows { waiting: VecDeque::new(), count: 0, bytes: 0, read_at: now, fresh_until: now, may_have_more: false };
        let state = State::Active { rows, started: NonZeroUsize::MIN, current: Some(position.id) };
        Self { state, ..Self::wanted(Holder::Router, None, position, lane) }
    }

    /// Lets a buffer without messages wait for a read.
    pub(super) fn want(&mut self, keeps_turn: bool) {
        if self.is_spent() {
            self.state = State::Wanted { keeps_turn };
        }
    }

    /// Lets a buffer without messages wait for its turn.
    pub(super) fn park(&mut self) {
        if self.is_spent() {
            self.state = State::Parked;
        }
    }

    pub(super) fn begin_read(&mut self) {
        if let State::Wanted { keeps_turn } = self.state {
            self.state = State::Reading { keeps_turn };
        }
    }

    pub(super) fn begin_evaluation(&mut self) {
        if self.is_in_running_read() {
            self.state = State::Evaluating;
        }
    }

    /// Makes a buffer that is being read give up its place in the ready queue.
    pub(super) fn lose_turn(&mut self) {
        if let State::Wanted { keeps_turn } | State::Reading { keeps_turn } = &mut self.state {
            *keeps_turn = false;
        }
    }

    pub(super) fn join_cohort(&mut self, cohort: Cohort) {
        self.cohort = Some(cohort);
    }

    /// Takes the rows of a read, of which the first is at `position`. A wanted buffer can be filled too, because a
    /// queue gets a new buffer if its rows turn out to be for another holder.
    pub(super) fn fill(&mut self, position: Position, read: ReadRows, read_at: Instant, fresh_until: Instant) {
        let (State::Wanted { keeps_turn } | State::Reading { keeps_turn }) = self.state else { return };
        let count = read.messages.len();
        let bytes: u64 = read.messages.iter().map(|message| message.bytes).sum();
        if read.lacked_memory {
            self.rows_wanted = count.max(1);
        } else if !keeps_turn {
            // A key that uses up its rows before they are stale gets more and more of them.
            self.rows_wanted = self.rows_wanted.saturating_mul(2);
        }
        self.sample = read
            .messages
            .first()
            .map(|first| Sample { average_bytes: bytes / count as u64, first_address: first.address });
        self.position = position;
        self.refusal = None;
        let waiting = read.messages.into();
        self.state = State::Ready(Rows { waiting, count, bytes, read_at, fresh_until, may_have_more: read.is_cut });
    }

    /// Notes that the table has a row of this queue that the buffer lacks. A buffer without rows is read in any case.
    pub(super) fn expect_more_rows(&mut self) {
        if let Some(rows) = self.rows_mut() {
            rows.may_have_more = true;
        }
    }

    pub(super) fn limit_next_read(&mut self, rows: usize) {
        self.rows_wanted = rows;
    }

    /// Gives up the messages that were not sent, and returns them. They are still in the table.
    pub(super) fn drop_waiting(&mut self) -> VecDeque<Loaded> {
        self.expect_more_rows();
        self.rows_mut().map(|rows| std::mem::take(&mut rows.waiting)).unwrap_or_default()
    }

    /// Hands out the next message, to be sent or to expire.
    pub(super) fn take_next(&mut self) -> Option<Loaded> {
        self.rows_mut()?.waiting.pop_front()
    }

    /// Counts a message as started, and makes later messages wait for it.
    pub(super) fn start_message(&mut self, id: Uuid) {
        let current = Some(id);
        self.change_state(|state| match state {
            State::Ready(rows) => State::Active { rows, started: NonZeroUsize::MIN, current },
            State::Active { rows, started, .. } => State::Active { rows, started: started.saturating_add(1), current },
            other => other,
        });
    }

    /// Stops waiting for the message `id`. Returns whether the buffer was waiting for it.
    pub(super) fn unblock(&mut self, id: Uuid) -> bool {
        match &mut self.state {
            State::Active { current, .. } => current.take_if(|current| *current == id).is_some(),
            _ => false,
        }
    }

    /// Counts one started message less.
    pub(super) fn end_message(&mut self) {
        self.change_state(|state| match state {
            State::Active { rows, started, current } => match NonZeroUsize::new(started.get() - 1) {
                Some(started) => State::Active { rows, started, current },
                None => State::Ready(rows),
            },
            other => other,
        });
    }

    pub(super) fn write_refused(&mut self, refusal: Refusal) {
        self.refusal = Some(Box::new(refusal));
    }

    pub(super) fn write_accepted(&mut self, id: Uuid) {
        self.refusal.take_if(|refusal| refusal.id == id);
    }

    /// Replaces the state by one that takes over its rows.
    fn change_state(&mut self, change: impl FnOnce(State) -> State) {
        let before = std::mem::replace(&mut self.state, State::Parked);
        self.state = change(before);
    }

    fn rows_mut(&mut self) -> Option<&mut Rows> {
        match &mut self.state {
            State::Ready(rows) | State::Active { rows, .. } => Some(rows),
            _ => None,
        }
    }
}

/// Questions about the state.
impl KeyBuffer {
    pub fn is_wanted(&self) -> bool {
        matches!(self.state, State::Wanted { .. })
    }

    pub fn is_in_running_read(&self) -> bool {
        matches!(self.state, State::Reading { .. })
    }

    /// Whether the buffer has no rows, but stays in its ready queue.
    pub fn keeps_turn(&self) -> bool {
        match self.state {
            State::Wanted { keeps_turn } | State::Reading { keeps_turn } => keeps_turn,
            State::Parked => true,
            State::Evaluating | State::Ready(_) | State::Active { .. } => false,
        }
    }

    /// Whether the buffer belongs in the ready queue of its cohort.
    pub fn waits_for_turn(&self) -> bool {
        self.keeps_turn() || (self.current().is_none() && self.next_message().is_some())
    }

    /// Whether the buffer must be read before its next message can start. That is also so after `batch.maxWait`, for
    /// the rows that its key has got meanwhile.
    pub fn is_stale(&self, now: Instant) -> bool {
        let is_old = |next: &Loaded| !self.has_fresh_rows(now) || next.waits_until.is_some_and(|at| at <= now);
        matches!(self.state, State::Parked) || self.next_message().is_some_and(is_old)
    }

    pub fn has_fresh_rows(&self, now: Instant) -> bool {
        self.rows().is_some_and(|rows| now <= rows.fresh_until)
    }

    /// Whether no message of the buffer waits, has started or is being evaluated.
    pub fn is_spent(&self) -> bool {
        match &self.state {
            State::Wanted { .. } | State::Reading { .. } | State::Parked => true,
            State::Ready(rows) => rows.waiting.is_empty(),
            State::Evaluating | State::Active { .. } => false,
        }
    }

    /// Whether the queue may have rows in the table that are not in the buffer.
    pub fn may_have_more(&self) -> bool {
        self.rows().is_none_or(|rows| rows.may_have_more)
    }

    /// How many messages have started whose outcomes are not written yet.
    pub fn started(&self) -> usize {
        match self.state {
            State::Active { started, .. } => started.get(),
            _ => 0,
        }
    }

    /// The started message that the next one waits for.
    pub fn current(&self) -> Option<Uuid> {
        match self.state {
            State::Active { current, .. } => current,
            _ => None,
        }
    }

    /// The messages that were not sent yet, in order.
    pub fn waiting(&self) -> vec_deque::Iter<'_, Loaded> {
        self.rows().map(|rows| rows.waiting.iter()).unwrap_or_default()
    }

    pub fn next_message(&self) -> Option<&Loaded> {
        self.rows()?.waiting.front()
    }

    /// When the rows of the buffer were read, if it has any.
    pub fn read_at(&self) -> Option<Instant> {
        self.rows().map(|rows| rows.read_at)
    }

    /// How many rows of the last read no longer wait.
    pub(super) fn rows_used(&self) -> usize {
        self.rows().map_or(0, |rows| rows.count - rows.waiting.len())
    }

    /// Whether one of the waiting messages has the sequence number of this row.
    pub(super) fn has_waiting(&self, row: Position) -> bool {
        self.rows().is_some_and(|rows| rows.waiting.binary_search_by_key(&row.sequence, |it| it.row.sequence).is_ok())
    }

    /// Whether this row comes before the message that the buffer would send next.
    pub(super) fn begins_after(&self, row: Position) -> bool {
        match self.state {
            State::Parked => row < self.position,
            _ => self.next_message().is_some_and(|next| row.sequence < next.row.sequence),
        }
    }

    fn rows(&self) -> Option<&Rows> {
        match &self.state {
            State::Ready(rows) | State::Active { rows, .. } => Some(rows),
            _ => None,
        }
    }
}

/// What a buffer knows in every state.
impl KeyBuffer {
    pub fn holder(&self) -> Holder {
        self.holder
    }

    pub fn lane(&self) -> Lane {
        self.lane
    }

    pub fn position(&self) -> Position {
        self.position
    }

    pub fn cohort(&self) -> Option<Cohort> {
        self.cohort
    }

    /// The cohort, if the buffer is held by this destination. A later row of a key may go to another destination, where
    /// the same index stands for another group, or for none.
    pub fn cohort_at(&self, destination: usize) -> Option<Cohort> {
        self.cohort.filter(|_| self.holder == Holder::Destination(destination))
    }

    pub fn membership(&self) -> Option<Membership> {
        let bytes = self.rows().map_or(0, |rows| rows.bytes);
        Some(Membership { destination: self.holder.destination()?, cohort: self.cohort?, bytes })
    }

    /// The average size of the rows of the last read.
    pub fn row_bytes(&self) -> Option<u64> {
        self.sample.map(|sample| sample.average_bytes)
    }

    /// The [address](Loaded::address) of the first row of the last read.
    pub fn address(&self) -> Option<u64> {
        self.sample.map(|sample| sample.first_address)
    }

    pub fn rows_wanted(&self) -> usize {
        self.rows_wanted
    }

    pub fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_deref()
    }
}
