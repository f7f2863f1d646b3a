//! Which messages share a request, for a destination with `batch`.
//!
//! - A request begins with the message whose turn it is, and takes what is ready in the same line.
//! - If one message may have caused a failure, all are sent again in two halves, and none counts an attempt.
//! - Any other failure counts for the first message only, as if that had been sent alone.
//! - Retries, probes and possible poison messages are sent alone.
//!   So a message fails at most once because of another.

use std::{collections::VecDeque, hash::BuildHasher, time::Duration};

use foldhash::fast::FixedState;
use queuebox_core::{Class, LaneSet, Signal, Uuid, message::OutboxRow, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{Queues, admission::line_of, claims::needs_claim};
use crate::outbox::{
    expiry::time_left,
    publish::render,
    scheduler::{
        Map,
        flow::{Flow, LineId, Ready},
        message::{Failure, Loaded, QueueId, Stage},
    },
};

/// The search for messages passes over at most this many ready queues that do not fit the request.
const MISSES_MAX: usize = 512;
/// After this time, a size that was too large is tried again.
const SIZE_HOLDS_FOR: Duration = Duration::from_secs(600);
/// The halves of deleted rows are never used, so all are forgotten at this number. That only repeats some divisions.
const HALVES_MAX: usize = 200_000;

/// The result of a request.
pub struct Published {
    /// Its messages in order. There is at least one.
    pub ids: Vec<Uuid>,
    /// That of the first row.
    pub max_attempts: Option<i32>,
    /// A success has the status of its response, if an endpoint's delivery log is to get that.
    pub result: Result<Option<u16>, Failure>,
}

impl Published {
    /// The messages for which the result counts. There are none if the request is to be divided.
    pub fn attempted(&self) -> &[Uuid] {
        match &self.result {
            Ok(_) => &self.ids,
            Err(failure) if self.ids.len() > 1 && may_be_of_one_message(failure) => &[],
            Err(_) => &self.ids[..1],
        }
    }
}

fn may_be_of_one_message(failure: &Failure) -> bool {
    let Failure::Attempt(fault) = failure else { return true };
    match (fault.class, fault.signal) {
        (Class::Refused, _) => true,
        (Class::NotConnected, _) | (_, Signal::Rejected(401 | 407)) => false,
        (_, Signal::None | Signal::Rejected(_)) => true,
        // Many receivers respond with 500 to a message that they cannot handle.
        _ => fault.code == "http_500",
    }
}

#[derive(Default)]
pub struct Requests {
    /// The number of the half for each message of a divided request. Only messages of the same half share a request.
    halves: Map<Uuid, u64>,
    last_half: u64,
    /// The size for each destination that has had too large a request, and until when it holds.
    sizes: Map<usize, (u64, Instant)>,
    /// When the first `maxWait` ends.
    pub next_at: Option<Instant>,
}

impl Requests {
    /// Keeps the halves of a request apart when their rows are read again.
    pub fn halve(&mut self, ids: &[Uuid]) {
        if self.halves.len() > HALVES_MAX {
            self.halves.clear();
        }
        for half in ids.chunks(ids.len().div_ceil(2)) {
            self.last_half += 1;
            self.halves.extend(half.iter().map(|id| (*id, self.last_half)));
        }
    }
}

/// A request that is being filled.
struct Draft {
    messages: Vec<Loaded>,
    max_messages: usize,
    free_bytes: u64,
    line: LineId,
    half: Option<u64>,
    in_recovery: LaneSet,
}

/// The connector compares the real URLs again, so a collision only divides a request.
pub fn url_hash(flow: &Flow, row: &OutboxRow) -> u64 {
    let url = flow.config().batch.as_ref().and_then(|batch| batch.url.as_ref());
    url.map_or(0, |url| FixedState::default().hash_one(render(url, row)))
}

/// `maxWait` counts from the due time, so a backlog never waits.
pub fn wait_end(flow: &Flow, row: &OutboxRow, now: Instant) -> Option<Instant> {
    let left = time_left(flow.config().batch.as_ref()?.settings.max_wait, None, row.due_in_us);
    (row.attempt == 0 && !left.is_zero()).then(|| now + left)
}

impl Queues {
    pub fn next_request_at(&self) -> Option<Instant> {
        self.requests.next_at
    }

    /// Whether the ready messages of a line do not fill a request, and all of them may still wait.
    pub(super) fn waits_for_more(&mut self, flow: &mut Flow, line: LineId, now: Instant) -> bool {
        let Some(limits) = flow.config().batch.as_ref().map(|batch| batch.settings) else { return false };
        let (ready, mut bytes, mut until) = (flow.ready(line), 0, None);
        let batches = ready.to_claim.iter().chain(&ready.to_publish).filter_map(|queue| self.batches.get(queue));
        for (place, message) in batches.flat_map(|batch| &batch.waiting).enumerate() {
            bytes += message.bytes;
            if message.waits_until <= Some(now) || place + 1 >= limits.max_messages || bytes >= limits.max_bytes {
                return false;
            }
            until = until.into_iter().chain(message.waits_until).min();
        }
        self.requests.next_at = self.requests.next_at.into_iter().chain(until).min();
        until.is_some()
    }

    /// Starts the messages that go out with `first`. Returns them all.
    pub(super) fn fill_request(
        &mut self,
        flow: &mut Flow,
        first: Loaded,
        shares: Option<(LineId, LaneSet)>,
        now: Instant,
    ) -> Vec<Loaded> {
        let Some(limits) = flow.config().batch.as_ref().map(|batch| batch.settings) else { return vec![first] };
        let (to, half) = (first.destination, self.requests.halves.remove(&first.row.id));
        let own_queue = self.started.get(&first.row.id).map(|message| message.queue.clone());
        let (Some((line, in_recovery)), Some(own_queue), 0) = (shares, own_queue, first.row.attempt) else {
            return vec![first];
        };
        let learned = self.requests.sizes.get(&to).filter(|(_, until)| now < *until);
        let free_bytes = learned.map_or(limits.max_bytes, |(bytes, _)| *bytes).saturating_sub(first.bytes);
        let mut draft =
            Draft { messages: vec![first], max_messages: limits.max_messages, free_bytes, line, half, in_recovery };
        self.add_from_queue(flow, &mut draft, &own_queue, now);
        let lists: [fn(&mut Ready) -> &mut VecDeque<QueueId>; 2] = [|it| &mut it.to_claim, |it| &mut it.to_publish];
        for list in lists {
            let mut missed = Vec::new();
            while draft.messages.len() < draft.max_messages
                && missed.len() < MISSES_MAX
                && let Some(queue) = list(flow.ready(line)).pop_front()
            {
                let is_ready = self.batches.get(&queue).is_some_and(|it| it.is_ready_in(to, line) && it.is_fresh(now));
                if !(is_ready && self.add_from_queue(flow, &mut draft, &queue, now)) {
                    missed.push(queue);
                }
            }
            missed.into_iter().rev().for_each(|queue| list(flow.ready(line)).push_front(queue));
        }
        self.loads[to].starts += draft.messages.len() - 1;
        draft.messages
    }

    /// Takes messages from the front of a queue, up to the first that does not fit. Returns whether it took any.
    fn add_from_queue(&mut self, flow: &mut Flow, draft: &mut Draft, queue: &QueueId, now: Instant) -> bool {
        let before = draft.messages.len();
        while let Some(row) = self.next_that_fits(flow, draft, queue, now) {
            let id = row.position.id;
            self.requests.halves.remove(&id);
            self.add_message(queue.clone(), row, Stage::Claim, None);
            let Some(message) = self.take_payload(id, now) else { break };
            draft.free_bytes -= message.bytes;
            draft.messages.push(message);
        }
        draft.messages.len() > before
    }

    fn next_that_fits(&self, flow: &mut Flow, draft: &Draft, queue: &QueueId, now: Instant) -> Option<FoundRow> {
        let next = self.batches.get(queue)?.waiting.front()?;
        let fits = draft.messages.len() < draft.max_messages
            && next.bytes <= draft.free_bytes
            && next.url == draft.messages[0].url
            && self.requests.halves.get(&next.row.id) == draft.half.as_ref()
            && !next.has_expired(now)
            && !self.started.contains_key(&next.row.id)
            && line_of(flow, &next.row, &self.config.routes[next.route], Some(draft.line)) == draft.line;
        fits.then(|| FoundRow::from(&*next.row)).filter(|row| !needs_claim(row, draft.in_recovery))
    }

    /// Divides a request that has failed.
    pub(super) fn divide(&mut self, flows: &mut [Flow], Published { ids, result, .. }: &Published, now: Instant) {
        let requests = &mut self.requests;
        requests.halve(ids);
        let stages = ids.iter().filter_map(|id| self.started.get(id)).map(|message| &message.stage);
        let bytes: u64 = stages.map(|stage| if let Stage::Publish { bytes } = stage { *bytes } else { 0 }).sum();
        let (Err(Failure::Attempt(fault)), Some(first)) = (result, self.started.get_mut(&ids[0])) else { return };
        if fault.is_too_large {
            requests.sizes.insert(first.destination, (bytes / 2, now + SIZE_HOLDS_FOR));
        }
        // If the receiver fails for every message, the breaker ends the division.
        if let Some(ticket) = first.ticket.as_mut().filter(|_| fault.trips_breaker()) {
            flows[first.destination].failed(ids[0], ticket, fault, now - first.published_at.unwrap_or(now), now);
        }
    }
}
