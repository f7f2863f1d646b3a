//! Fills a permit with messages, and sends them once they are claimed, if they must be.
//!
//! - A request begins with the message whose turn it is. With `batch`, it takes what is ready in the same cohort.
//! - For a broker with partitions, it takes only the keys that go to the same ones.
//! - Retries, probes and possible poison messages are sent alone.
//! - Any message may crash the worker, so a request waits for all its [claims](super::claims). If one fails, the others are
//!   released, and the request is [divided](super::divisions).
//!
//! Payloads stay in their buffers until the request is sent. So whatever drops a buffer's rows also stops the request.

use std::{collections::VecDeque, time::Duration};

use queuebox_core::{
    LaneSet, Uuid,
    ports::outbox::{FRESH_FOR, FoundRow, Outcome},
    settings::{BatchScope, BatchSettings},
};
use tokio::time::Instant;

use super::{
    Effect, Queues,
    buffers::KeyBuffer,
    claims::{Receiver, may_share_request, needs_claim},
    ready::{ReadyQueue, Sending},
};
use crate::outbox::scheduler::{
    flow::{Cohort, Permit},
    message::{QueueId, Stage},
};

/// The search for messages passes over at most this many ready keys that do not fit the request.
pub const MISSES_MAX: usize = 512;
/// While a backlog is being read, a request that is not full waits this long for the next rows.
const BACKLOG_WAIT: Duration = Duration::from_millis(500);

/// A request that is not sent yet.
pub struct Draft {
    to: usize,
    ids: Vec<Uuid>,
    size: Sending,
    /// How many of the messages have their claim written.
    claimed: usize,
    /// The oldest read of the rows of the request. A claim confirms a row as a read does.
    read_at: Instant,
}

impl Draft {
    pub fn ids(&self) -> &[Uuid] {
        &self.ids
    }

    pub fn claimed(&self) -> usize {
        self.claimed
    }
}

/// Which messages may join a request.
struct Terms {
    cohort: Cohort,
    max_messages: usize,
    max_bytes: u64,
    address: u64,
    /// Messages of these lanes need a claim, so they cannot join a request that has none.
    without_lanes: LaneSet,
}

impl Queues {
    /// The most messages and bytes of a request that begins with `first`, if others may join that message.
    pub(super) fn request_limits(&self, to: usize, id: Cohort, first: Uuid, now: Instant) -> Option<(usize, u64)> {
        let outlet = &self.outlets[to];
        let batch = outlet.limits_of(id)?;
        let messages = self.divisions.limit_of(first).unwrap_or(batch.max_messages);
        let learned = outlet.learned_bytes.filter(|(_, until)| now < *until).map_or(u64::MAX, |(bytes, _)| bytes);
        let fitting = (self.budget(to).bytes / 2).max(BatchSettings::default().max_bytes);
        Some((
            messages.min(outlet.ready.groups[id.group].request_size.limit()),
            batch.max_bytes.min(learned).min(fitting),
        ))
    }

    /// Until when a cohort waits, if its ready messages do not fill a request and all of them may still wait.
    pub(super) fn waits_for_more(&self, to: usize, id: Cohort, now: Instant) -> Option<Instant> {
        let outlet = &self.outlets[to];
        outlet.batch_of(id)?;
        let mut buffers = outlet.ready[id].keys().filter_map(|queue| self.listed(queue, to, id)).peekable();
        let (max_messages, max_bytes) = self.request_limits(to, id, buffers.peek()?.position().id, now)?;
        let expects_rows = outlet.has_unread_keys && outlet.ready[id].filling.is_none();
        let mut count = 0;
        let mut bytes = 0;
        let mut until = None;
        for buffer in buffers {
            let for_backlog = buffer.read_at().filter(|_| expects_rows).map(|at| at + BACKLOG_WAIT);
            let own = buffer.next_message()?.waits_until.max(for_backlog);
            count += buffer.waiting().len();
            bytes += buffer.waiting().len() as u64 * buffer.row_bytes()?;
            if own <= Some(now) || count >= max_messages || bytes >= max_bytes {
                return None;
            }
            until = until.into_iter().chain(own).min();
        }
        until
    }

    /// Puts the ready keys of each partition next to each other, so that a request finds them without a search.
    ///
    /// That happens only when the keys of the last sorting have left. So no partition can keep passing the others.
    pub(super) fn sort_by_partition(&mut self, to: usize, id: Cohort) {
        let outlet = &mut self.outlets[to];
        if outlet.sends_by_partition() && outlet.ready[id].unsorted >= outlet.ready[id].to_publish.len() {
            let keys = outlet.ready[id].to_publish.make_contiguous();
            keys.sort_by_cached_key(|queue| self.buffers.get(queue).and_then(KeyBuffer::address));
            outlet.ready[id].unsorted = 0;
        }
    }

    /// Starts the next message of a queue, and those that go out with it.
    pub(super) fn begin_request(
        &mut self,
        to: usize,
        permit: Permit,
        (queue, row): (QueueId, FoundRow),
        in_recovery: LaneSet,
        now: Instant,
    ) {
        let position = row.position;
        let id = position.id;
        let cohort = permit.cohort();
        let is_claimed = needs_claim(&row, in_recovery);
        let is_alone = permit.is_probe() || (is_claimed && !may_share_request(&row, &self.config.outbox));
        let first = self.buffers.get(&queue).and_then(|buffer| buffer.next_message().zip(buffer.read_at()));
        let Some((first, read_at)) = first else {
            self.outlets[to].flow.finish(permit, None);
            return;
        };
        let address = first.address;
        let size = Sending { buffers: 1, bytes: first.bytes };
        let mut draft = Draft { to, ids: vec![id], size, claimed: 0, read_at };
        self.start_message(queue.clone(), row, Stage::Claim);
        if let Some((max_messages, max_bytes)) = self.request_limits(to, cohort, id, now).filter(|_| !is_alone) {
            let without_lanes = if is_claimed { LaneSet::EMPTY } else { in_recovery };
            self.fill(&mut draft, Terms { cohort, max_messages, max_bytes, address, without_lanes }, &queue, now);
        }
        let flight = self.outlets[to].begin_flight(permit, position, draft.size, now);
        self.started.entry(id).and_modify(|first| first.flight = Some(flight));
        if !is_claimed {
            return self.send(draft, now);
        }
        let receiver = Receiver { destination: to, group: cohort.group };
        draft.ids[1..].iter().for_each(|other| self.claims.join(*other, receiver));
        self.effects.extend(draft.ids.iter().copied().map(Effect::Claim));
        self.drafts.push(draft);
    }

    /// Adds further messages of the `first` queue to a request, and then those of other ready keys.
    fn fill(&mut self, draft: &mut Draft, mut terms: Terms, first: &QueueId, now: Instant) {
        self.add_from_queue(draft, &mut terms, first, 1, now);
        let to = draft.to;
        let id = terms.cohort;
        let misses_max = match self.outlets[to].limits_of(id).map(|batch| batch.scope) {
            Some(BatchScope::Destination) => MISSES_MAX,
            Some(BatchScope::Partition) => 1,
            Some(BatchScope::Key) | None => return,
        };
        let lists: [fn(&mut ReadyQueue) -> &mut VecDeque<QueueId>; 2] =
            [|it| &mut it.to_claim, |it| &mut it.to_publish];
        for list in lists {
            let mut missed = Vec::new();
            while draft.ids.len() < terms.max_messages
                && missed.len() < misses_max
                && let Some(queue) = list(&mut self.outlets[to].ready[id]).pop_front()
            {
                let Some(buffer) = self.listed(&queue, to, id) else { continue };
                if buffer.has_fresh_rows(now) && self.add_from_queue(draft, &mut terms, &queue, 0, now) {
                    draft.size.buffers += 1;
                } else {
                    missed.push(queue);
                }
            }
            missed.into_iter().rev().for_each(|queue| list(&mut self.outlets[to].ready[id]).push_front(queue));
        }
    }

    /// Takes the messages of a buffer from index `from` on, up to the first that does not fit. Returns whether it took any.
    fn add_from_queue(
        &mut self,
        draft: &mut Draft,
        terms: &mut Terms,
        queue: &QueueId,
        from: usize,
        now: Instant,
    ) -> bool {
        let mut index = from;
        while let Some(buffer) = self.buffers.get(queue)
            && let Some(next) = buffer.waiting().nth(index)
            && let Some(read_at) = buffer.read_at()
        {
            let most = terms.max_messages.min(self.divisions.limit_of(next.row.id).unwrap_or(usize::MAX));
            let outlet = &mut self.outlets[draft.to];
            let route = &self.config.routes[next.route];
            let fits = draft.ids.len() < most
                && draft.size.bytes + next.bytes <= terms.max_bytes
                && next.address == terms.address
                && !next.has_expired(now)
                && !self.started.contains_key(&next.row.id)
                && outlet.cohort_of(&next.row, route, Some(terms.cohort)) == terms.cohort;
            let row = fits.then(|| FoundRow::from(&*next.row));
            let Some(row) = row.filter(|row| !needs_claim(row, terms.without_lanes)) else { break };
            index += 1;
            terms.max_messages = most;
            draft.read_at = draft.read_at.min(read_at);
            draft.size.bytes += next.bytes;
            draft.ids.push(next.row.id);
            self.start_message(queue.clone(), row, Stage::Claim);
        }
        index > from
    }

    fn send(&mut self, draft: Draft, now: Instant) {
        let flight = self.started.get(&draft.ids[0]).and_then(|first| first.flight.as_ref());
        let is_probe = flight.is_some_and(|flight| flight.permit.is_probe());
        let mut messages = Vec::with_capacity(draft.ids.len());
        messages.extend(draft.ids.iter().filter_map(|id| self.begin_publish(*id, now)));
        self.effects.push_back(Effect::Publish { messages, is_probe, fresh_until: draft.read_at + FRESH_FOR });
    }

    /// Takes a claim that is written, and sends its request if that was the last one.
    pub(super) fn claimed(&mut self, id: Uuid, now: Instant) {
        self.started.entry(id).and_modify(|message| message.row.version.claimed = true);
        let Some(index) = self.drafts.iter().position(|draft| draft.ids.contains(&id)) else {
            return self.finish(id, Outcome::Release);
        };
        let draft = &mut self.drafts[index];
        if draft.claimed == 0 {
            draft.read_at = now;
        }
        draft.claimed += 1;
        if draft.claimed < draft.ids.len() {
            return;
        }
        let may_start = |id: &Uuid| {
            let buffer = self.started.get(id).and_then(|message| self.buffers.get(&message.queue));
            buffer.is_some_and(|buffer| buffer.waiting().any(|it| it.row.id == *id && !it.has_expired(now)))
        };
        let is_fresh = now <= draft.read_at + FRESH_FOR;
        if !is_fresh || !self.outlets[draft.to].flow.takes_messages(now) || !draft.ids.iter().all(may_start) {
            return self.abandon_request(id);
        }
        let draft = self.drafts.swap_remove(index);
        self.claims.sent(&draft.ids, now);
        self.send(draft, now);
    }

    /// Gives up the unsent request with this message. Messages that are not claimed yet are released after their
    /// claims.
    pub(super) fn abandon_request(&mut self, id: Uuid) {
        let Some(index) = self.drafts.iter().position(|draft| draft.ids.contains(&id)) else { return };
        let ids = self.drafts.swap_remove(index).ids;
        if ids.len() > 1 {
            self.divisions.halve(&ids);
        }
        for id in &ids {
            match self.started.get(id) {
                Some(message) if message.row.version.claimed => self.finish(*id, Outcome::Release),
                Some(message) if ids.len() > 1 => self.read_again(&message.queue.clone()),
                _ => {}
            }
        }
    }
}
