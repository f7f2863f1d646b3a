//! Requests with several messages in lanes that recover from a crash.
//!
//! Any of the messages may crash the worker, so the request waits until all of them are [claimed](super::claims). If one
//! claim fails, the others are released, and the request is divided like one that the receiver has refused.

use queuebox_core::{
    LaneSet, Uuid,
    ports::outbox::{FRESH_FOR, Outcome},
};
use tokio::time::Instant;

use super::{Effect, Queues};
use crate::outbox::scheduler::{
    flow::{Flow, LineId, Ticket},
    message::{Loaded, Stage},
};

/// A request that waits for its claims.
pub struct ClaimedRequest {
    messages: Vec<Loaded>,
    claimed: usize,
    /// A claim confirms a row as a read does, so this is the age of the request.
    first_claimed_at: Option<Instant>,
}

impl Queues {
    /// Claims a started message, and those that will share its request.
    pub(super) fn claim_request(&mut self, flows: &mut [Flow], id: Uuid, line: LineId, now: Instant) {
        self.effects.push_back(Effect::Claim(id));
        let Some(message) = self.started.get(&id) else { return };
        let (to, queue) = (message.destination, message.queue.clone());
        let is_alone = message.row.crashes > 0
            || self.claims.isolates_one()
            || message.ticket.as_ref().is_some_and(Ticket::is_probe);
        if is_alone || flows[to].config().batch.is_none() {
            return;
        }
        let Some(first) = self.take_payload(id, now) else { return };
        let mut messages = self.fill_request(&mut flows[to], first, Some((line, LaneSet::EMPTY)), now);
        for message in &messages {
            self.started.entry(message.row.id).and_modify(|it| (it.stage, it.published_at) = (Stage::Claim, None));
        }
        for other in &messages[1..] {
            self.claims.join(other.row.id, to);
            self.effects.push_back(Effect::Claim(other.row.id));
        }
        match self.batches.get_mut(&queue) {
            Some(batch) if messages.len() == 1 => batch.waiting.push_front(messages.remove(0)),
            _ => self.claimed_requests.push(ClaimedRequest { messages, claimed: 0, first_claimed_at: None }),
        }
    }

    fn request_with(&self, id: Uuid) -> Option<usize> {
        self.claimed_requests.iter().position(|request| request.messages.iter().any(|message| message.row.id == id))
    }

    /// Takes the result of a claim. Returns false if the message is in no request, or no longer.
    pub(super) fn claim_of_request_ended(
        &mut self,
        flows: &mut [Flow],
        id: Uuid,
        is_claimed: bool,
        now: Instant,
    ) -> bool {
        let Some(index) = self.request_with(id) else { return false };
        if !is_claimed {
            self.abandon_request(flows, id);
            return false;
        }
        self.started.entry(id).and_modify(|message| message.row.version.claimed = true);
        let request = &mut self.claimed_requests[index];
        let is_fresh = now <= *request.first_claimed_at.get_or_insert(now) + FRESH_FOR;
        request.claimed += 1;
        if request.claimed < request.messages.len() {
            return true;
        }
        let may_start = |it: &Loaded| {
            self.lanes.contains(it.row.lane) && !it.has_expired(now) && flows[it.destination].takes_messages(now)
        };
        if !is_fresh || !request.messages.iter().all(may_start) {
            self.abandon_request(flows, id);
            return true;
        }
        let messages = self.claimed_requests.swap_remove(index).messages;
        for Loaded { row, bytes, .. } in &messages {
            self.started
                .entry(row.id)
                .and_modify(|it| (it.stage, it.published_at) = (Stage::Publish { bytes: *bytes }, Some(now)));
        }
        self.effects.push_back(Effect::Publish { messages, is_probe: false });
        true
    }

    /// Drops the payloads of the request with this message. Without its payload, a message is released after its claim.
    pub(super) fn abandon_request(&mut self, flows: &mut [Flow], id: Uuid) {
        let Some(index) = self.request_with(id) else { return };
        let messages = self.claimed_requests.swap_remove(index).messages;
        self.requests.halve(&messages.iter().map(|message| message.row.id).collect::<Vec<_>>());
        for Loaded { row, destination, bytes, .. } in messages {
            self.loads[destination].bytes -= bytes;
            match self.started.get(&row.id) {
                Some(message) if message.row.version.claimed => self.finish(flows, row.id, Outcome::Release),
                Some(message) => self.drop_waiting(&message.queue.clone()),
                None => {}
            }
        }
    }
}
