//! Starts the messages of batches, and decides what the result of a publish means for its row.

use std::time::Duration;

use queuebox_core::{
    Class, Fault, LaneSet, Uuid,
    attempts::{FailedAttempt, success_line},
    message::DeadCode,
    ports::outbox::{FoundRow, Outcome},
    redact::redact,
};
use rand::Rng;
use tokio::time::Instant;

use super::{Effect, Published, Queues, admission::part_that_is_down, claims::needs_claim};
use crate::outbox::scheduler::{
    flow::{Flow, LineId, Ticket},
    message::{Failure, Loaded, Message, QueueId, Refusal, Stage},
};

impl Queues {
    /// Starts as many messages as the destinations take.
    pub fn start(&mut self, flows: &mut [Flow], in_recovery: LaneSet, now: Instant) {
        self.requests.next_at = None;
        for to in 0..flows.len() {
            if !flows[to].takes_messages(now) && self.loads[to].bytes > 0 {
                self.read_again_where(flows, |batch| batch.destination == to && !batch.waiting.is_empty());
            }
            // Lines that have nothing to start, or wait for a claim or a read, stay out until the others are done.
            let mut passed = Vec::new();
            while self.may_start(flows, to, now)
                && let Some(line) = flows[to].next_turn(now)
            {
                let Some((queue, row)) = self.next_ready(flows, to, line, in_recovery, now) else {
                    passed.push(line);
                    continue;
                };
                let (id, needs_claim) = (row.position.id, needs_claim(&row, in_recovery));
                let ticket = flows[to].begin_request(line, now);
                self.loads[to].starts += 1;
                self.add_message(queue, row, Stage::Claim, Some(ticket));
                if needs_claim {
                    self.claim_request(flows, id, line, now);
                } else {
                    self.publish(flows, id, Some((line, in_recovery)), now);
                }
                flows[to].end_turn(line);
            }
            passed.into_iter().rev().for_each(|line| flows[to].postpone_turn(line));
            flows[to].note_limit(now);
        }
    }

    fn next_ready(
        &mut self,
        flows: &mut [Flow],
        to: usize,
        line: LineId,
        in_recovery: LaneSet,
        now: Instant,
    ) -> Option<(QueueId, FoundRow)> {
        if flows[to].probes(line, now) {
            // A probe costs an attempt, so it takes the message that has had the fewest.
            let attempts = |queue: &QueueId| Some(self.batches.get(queue)?.waiting.front()?.row.attempt);
            flows[to].ready(line).to_publish.make_contiguous().sort_by_key(attempts);
        } else if self.waits_for_more(&mut flows[to], line, now) {
            return None;
        }
        loop {
            while let Some(queue) = flows[to].ready(line).to_claim.pop_front() {
                if self.awaits_refresh(flows, &queue, to, line, now) {
                    flows[to].ready(line).to_claim.push_front(queue);
                    break;
                }
                let Some(row) = self.next_of(flows, &queue, to, line, now) else { continue };
                if !needs_claim(&row, in_recovery) || self.claims.admit(&row, to, &self.config.outbox) {
                    return Some((queue, row));
                }
                flows[to].ready(line).to_claim.push_front(queue);
                break;
            }
            let queue = flows[to].ready(line).to_publish.pop_front()?;
            if self.awaits_refresh(flows, &queue, to, line, now) {
                flows[to].ready(line).to_publish.push_front(queue);
                return None;
            }
            match self.next_of(flows, &queue, to, line, now) {
                Some(row) if needs_claim(&row, in_recovery) => flows[to].ready(line).to_claim.push_back(queue),
                Some(row) => return Some((queue, row)),
                None => {}
            }
        }
    }

    /// The next message of a batch, if it can still start in this line.
    fn next_of(
        &mut self,
        flows: &mut [Flow],
        queue: &QueueId,
        to: usize,
        line: LineId,
        now: Instant,
    ) -> Option<FoundRow> {
        let next = self.batches.get(queue).filter(|batch| batch.is_ready_in(to, line))?.waiting.front()?;
        // If its key or topic was edited, another batch may have found it.
        let is_in_other_batch = self.started.contains_key(&next.row.id);
        let part = part_that_is_down(&flows[to], &next.row, &self.config.routes[next.route]);
        if is_in_other_batch || part.is_some_and(|part| part != flows[to].group_name(line)) {
            self.read_again(flows, queue);
            return None;
        }
        if next.has_expired(now) {
            self.expire_next(flows, queue);
            return None;
        }
        Some(next.row.as_ref().into())
    }

    /// Makes a request for a started message. Others join it from the line that it `shares`, outside of the lanes in recovery.
    fn publish(&mut self, flows: &mut [Flow], id: Uuid, shares: Option<(LineId, LaneSet)>, now: Instant) {
        // A stop or a pause may have dropped the payload while the row was being claimed.
        let Some(first) = self.take_payload(id, now) else { return self.finish(flows, id, Outcome::Release) };
        let is_probe = self.started.get(&id).and_then(|message| message.ticket.as_ref()).is_some_and(Ticket::is_probe);
        let messages = self.fill_request(&mut flows[first.destination], first, shares.filter(|_| !is_probe), now);
        self.effects.push_back(Effect::Publish { messages, is_probe });
    }

    pub(super) fn take_payload(&mut self, id: Uuid, now: Instant) -> Option<Loaded> {
        let message = self.started.get_mut(&id)?;
        let next = self.batches.get_mut(&message.queue)?.waiting.pop_front()?;
        (message.stage, message.published_at) = (Stage::Publish { bytes: next.bytes }, Some(now));
        Some(next)
    }

    /// Takes the result of a request.
    pub fn published(&mut self, flows: &mut [Flow], published: Published, rng: &mut impl Rng, now: Instant) {
        let (is_divided, is_sent) = (published.attempted().is_empty(), published.result.is_ok());
        if is_divided {
            self.divide(flows, &published, now);
        } else {
            self.end_attempt(flows, published.ids[0], published.max_attempts, published.result, rng, now);
        }
        for id in published.ids.into_iter().skip(usize::from(!is_divided)) {
            self.started.entry(id).and_modify(|message| message.may_have_arrived = is_sent);
            self.finish(flows, id, if is_sent { Outcome::Sent } else { Outcome::Release });
        }
    }

    /// Ends the first message of a request. `max_attempts` is that of its row.
    fn end_attempt(
        &mut self,
        flows: &mut [Flow],
        id: Uuid,
        max_attempts: Option<i32>,
        result: Result<Option<u16>, Failure>,
        rng: &mut impl Rng,
        now: Instant,
    ) {
        let Some(message) = self.started.get_mut(&id) else { return };
        let (Some(ticket), took) = (&mut message.ticket, now - message.published_at.unwrap_or(now)) else { return };
        let (flow, attempt) = (&mut flows[message.destination], message.row.version.attempt);
        let outcome = match result {
            Ok(status) => {
                message.failed_attempt = status.map(|status| success_line(began_us(took), milliseconds(took), status));
                message.may_have_arrived = true;
                flow.succeeded(id, ticket, took, now);
                Outcome::Sent
            }
            Err(Failure::Dead(code, why)) => Outcome::Dead { error: code.because(&why), counted: false },
            Err(Failure::Attempt(fault)) => {
                message.may_have_arrived = fault.class == Class::Ambiguous;
                flow.failed(id, ticket, &fault, took, now);
                if fault.class != Class::NotConnected && (!fault.is_outage || attempt == 0) {
                    message.failed_attempt = Some(failed_attempt(&fault, took, flow.has_endpoints()));
                    message.failure_summary = Some(fault.summary());
                }
                let max_attempts = max_attempts.unwrap_or(self.config.outbox.max_attempts);
                outcome_of(&fault, attempt, max_attempts, || flow.retry_delay(attempt, &fault, rng, now))
            }
        };
        self.finish(flows, id, outcome);
    }

    /// The next message follows a delivery at once: after a crash both are sent again, in order. Any other
    /// outcome is written first, and then the queue is read again.
    pub(super) fn finish(&mut self, flows: &mut [Flow], id: Uuid, outcome: Outcome) {
        self.end_flight(flows, id);
        let Some(message) = self.started.get_mut(&id) else { return };
        let (queue, is_sent) = (message.queue.clone(), outcome == Outcome::Sent);
        let is_unchanged = outcome == Outcome::Release && !message.row.version.claimed;
        message.stage = Stage::Settle(outcome);
        if is_sent {
            self.unblock(flows, &queue, id);
        } else {
            self.read_again(flows, &queue);
        }
        if is_unchanged {
            self.remove_message(flows, id);
        } else {
            self.effects.push_back(Effect::Settle(id));
        }
    }

    /// Frees what a started message took of the capacity of its destination.
    fn end_flight(&mut self, flows: &mut [Flow], id: Uuid) {
        let Some(message) = self.started.get_mut(&id) else { return };
        self.loads[message.destination].bytes -= if let Stage::Publish { bytes } = message.stage { bytes } else { 0 };
        if let Some(ticket) = message.ticket.take() {
            flows[message.destination].end_request(ticket);
        }
    }

    /// Moves a message on whose stage is written, or `is_lost` because another process had changed its row. Returns the
    /// message if that was its last stage.
    pub fn written(&mut self, flows: &mut [Flow], id: Uuid, is_lost: bool, now: Instant) -> Option<Message> {
        let message = self.started.get(&id)?;
        if let Some(batch) = self.batches.get_mut(&message.queue) {
            batch.refusal.take_if(|refusal| refusal.id == id);
        }
        if is_lost && message.published_at.is_some() {
            // What changed this row may have changed the later ones, as an erasure of their key does.
            self.read_again(flows, &message.queue.clone());
        }
        if self.claim_of_request_ended(flows, id, !is_lost, now) {
            return None;
        }
        let message = self.started.get_mut(&id)?;
        match message.stage {
            Stage::Claim if is_lost => self.finish(flows, id, Outcome::Release),
            Stage::Claim => {
                message.row.version.claimed = true;
                let next = self.batches.get(&message.queue).and_then(|batch| batch.waiting.front());
                if next.is_some_and(|next| next.has_expired(now)) {
                    self.finish(flows, id, Outcome::Release);
                    return None;
                }
                self.publish(flows, id, None, now);
            }
            Stage::Drop(ref outcome) if !is_lost => {
                message.stage = Stage::Settle(outcome.clone());
                self.effects.push_back(Effect::Settle(id));
            }
            _ => {
                let message = self.remove_message(flows, id)?;
                self.note_for_floors(&message, is_lost);
                self.loads[message.destination].written += u64::from(!is_lost);
                return Some(message);
            }
        }
        None
    }

    /// Notes that the database refuses to write these messages. Those that were to be claimed give up their turn.
    pub fn refused(&mut self, flows: &mut [Flow], ids: &[Uuid], refusal: Refusal) {
        for id in ids {
            self.abandon_request(flows, *id);
            if self.started.get(id).is_some_and(|message| matches!(message.stage, Stage::Claim)) {
                self.end_flight(flows, *id);
                self.claims.release(*id);
            }
        }
        if let Some(batch) = self.started.get(&refusal.id).and_then(|message| self.batches.get_mut(&message.queue)) {
            batch.refusal = Some(Box::new(refusal));
        }
    }

    /// The last refusal in the batch of this message.
    pub fn refusal_of(&self, id: Uuid) -> Option<&Refusal> {
        self.batches.get(&self.started.get(&id)?.queue)?.refusal.as_deref()
    }

    pub fn refusals(&self) -> impl Iterator<Item = &Refusal> {
        self.batches.values().filter_map(|batch| batch.refusal.as_deref())
    }
}

/// What becomes of a row that has failed after `attempt` earlier failures.
fn outcome_of(fault: &Fault, attempt: i32, max_attempts: i32, delay: impl FnOnce() -> Duration) -> Outcome {
    let delay_us = || i64::try_from(delay().as_micros()).unwrap_or(i64::MAX);
    let dead = |code: DeadCode, why: &str| Outcome::Dead { error: code.because(why), counted: true };
    match fault.class {
        Class::NotConnected => Outcome::Release,
        _ if fault.is_outage && attempt > 0 => Outcome::Postpone { delay_us: delay_us(), error: redact(&fault.detail) },
        // A row without any attempt would look like a scheduled one, which later messages of its key overtake.
        _ if fault.is_outage => Outcome::Retry { delay_us: delay_us(), error: redact(&fault.detail) },
        Class::Refused => dead(DeadCode::Refused, &fault.detail),
        _ if max_attempts <= 0 => {
            let hint = "which allows no retry: write NULL to use outbox.maxAttempts";
            dead(DeadCode::Attempts, &format!("max_attempts of this message is {max_attempts}, {hint}. {fault}"))
        }
        _ if attempt.saturating_add(1) >= max_attempts => dead(DeadCode::Attempts, &fault.detail),
        _ => Outcome::Retry { delay_us: delay_us(), error: redact(&fault.detail) },
    }
}

/// The line of an attempt that has just failed.
fn failed_attempt(fault: &Fault, took: Duration, is_of_endpoint: bool) -> String {
    let attempt = if is_of_endpoint { FailedAttempt::at_endpoint } else { FailedAttempt::new };
    attempt(began_us(took), milliseconds(took), fault).line()
}

/// When an attempt began that has just ended. That is only shown to users, so the worker's clock is good enough.
fn began_us(took: Duration) -> i64 {
    jiff::Timestamp::now().as_microsecond() - i64::try_from(took.as_micros()).unwrap_or_default()
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
