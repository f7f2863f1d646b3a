//! What users and metrics see of the scheduler.

use std::time::Duration;

use queuebox_core::{LaneSet, ports::pauses::Pause};
use tokio::time::Instant;

use super::{Destination, FlowState, Message, Refusal, Scheduler, SharedLimit, Stage};

/// How long a limit counts after it kept a message waiting. It is free for moments, such as between two reads.
const LIMITED_FOR: Duration = Duration::from_secs(5);

pub enum Note {
    /// The last [`Stage`] of the message is in the database.
    Written(Message),
    /// Its outcome was not written: another process changed the row, or gets its lane.
    Lost(Message),
    /// The database refuses to write the row.
    Refused(Refusal),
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
    /// Publishes that failed since the last success, and since when.
    pub failing: Option<(u32, Instant)>,
    /// Why the last of them failed, and when.
    pub last_failure: Option<(String, Instant)>,
    /// When the last of its messages that wait for a retry comes due.
    pub retries_until: Option<Instant>,
    /// Publishes are under way, and none has ended since then.
    pub silent_since: Option<Instant>,
    /// The limit that its messages wait for. They are not [`Startable`] then.
    pub limited_by: Option<SharedLimit>,
    /// Its window and its groups.
    pub flow: FlowState,
}

/// How much a worker has to do right now: what more workers could share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Startable {
    /// Messages that could start, or have started.
    pub rows: usize,
    /// Lanes that have one.
    pub lanes: u32,
    /// When the one that has been in memory longest was read.
    pub oldest_read: Option<Instant>,
    /// Not everything has been looked at yet: there may be more in the table.
    pub more: bool,
}

impl Scheduler {
    /// Everything was looked at, and nothing is in memory.
    pub fn is_idle(&self) -> bool {
        self.scans.have_seen_all() && self.batches.is_empty() && self.just_routed.is_empty()
    }

    /// Rows wait for a destination that is closed or full, or for the router.
    pub fn has_skipped_rows(&self) -> bool {
        self.scans.has_skipped_rows(std::iter::repeat(true))
            || self.destinations.iter().any(|it| it.flow.has_skipped_rows())
    }

    /// The highest `sequence` that a scan has passed.
    pub fn front(&self) -> i64 {
        self.scans.front.sequence
    }

    pub fn sweep_began(&self) -> Instant {
        self.scans.sweep_began
    }

    /// When a scan is needed, whatever the poll interval is.
    pub fn next_scan_at(&self, now: Instant) -> Option<Instant> {
        [self.scans.next_at(now), self.due.next, self.obstacles.next].into_iter().flatten().min()
    }

    /// `is_busy`: the worker is short of processor time. It then fills `maxInFlight` with its own delays, and more
    /// workers do help.
    pub fn status(&self, is_busy: bool, now: Instant) -> (Vec<DestinationState>, Startable) {
        let states =
            self.destinations.iter().enumerate().map(|(index, Destination { name, flow, retries_until, .. })| {
                DestinationState {
                    name: name.to_string(),
                    queued: 0,
                    in_flight: 0,
                    breaker: flow.breaker_gauge(now),
                    held_because: flow.held_because(now),
                    throttled_until: flow.throttled_until(now).filter(|_| flow.is_up()),
                    is_paused: flow.is_paused(),
                    pause: flow.pause.clone(),
                    failing: flow.failing,
                    last_failure: flow.last_failure.clone(),
                    retries_until: *retries_until,
                    silent_since: None,
                    limited_by: None,
                    flow: flow.state(self.max_in_flight(index), now),
                }
            });
        let mut states: Vec<_> = states.collect();
        for (state, load) in states.iter_mut().zip(&self.loads).filter(|(state, _)| state.held_because.is_none()) {
            let recent = load.limited.filter(|(_, at)| now < *at + LIMITED_FOR).map(|(limit, _)| limit);
            state.limited_by = recent.filter(|limit| *limit != SharedLimit::MaxInFlight || !is_busy);
        }
        let mut startable = Startable { more: !self.scans.have_seen_all(), ..Startable::default() };
        let mut lanes = LaneSet::EMPTY;
        for batch in self.batches.values() {
            let Some(state) = states.get_mut(batch.destination) else { continue };
            state.queued += batch.waiting.len();
            let current = batch.current.and_then(|id| self.started.get(&id));
            let in_flight = current.filter(|message| matches!(message.stage, Stage::Publish { .. }));
            if let Some(message) = in_flight {
                let since = message.published_at.max(self.destinations[batch.destination].flow.responded_at);
                state.silent_since = state.silent_since.into_iter().chain(since).min();
                state.in_flight += 1;
            }
            // A batch counts once: its messages go one after the other, however many workers there are.
            let is_free = state.held_because.is_none() && state.limited_by.is_none();
            if is_free && (in_flight.is_some() || !batch.waiting.is_empty()) {
                startable.rows += 1;
                startable.oldest_read = Some(startable.oldest_read.unwrap_or(now).min(batch.read_at));
                lanes.insert(batch.lane);
            }
        }
        (states, Startable { lanes: lanes.len(), ..startable })
    }
}
