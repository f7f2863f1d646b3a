//! Decides what the result of a publish means for its row.

use queuebox_core::{Class, Fault, Uuid, ports::outbox::Outcome};
use rand::Rng;
use tokio::time::Instant;

use super::{Effect, Queues};
use crate::outbox::{
    outcome::{failed_attempt, outcome_of, successful_attempt},
    scheduler::{
        flow::{AttemptLimit, Response},
        message::{Failure, Holder, Message, Refusal, Stage},
    },
};

/// After memory has run short, each request that fits allows this many more at a time. One too many wastes its transforms.
const FURTHER_REQUESTS: f64 = 0.25;

/// The result of a request.
pub struct Published {
    /// The message that has begun the request, and has its permit.
    pub first: Uuid,
    /// The messages that have the `result`, in order. There is at least one.
    pub ids: Vec<Uuid>,
    /// Further messages that a broker has not taken. Each is sent alone next, to learn the reason.
    pub failed: Vec<Uuid>,
    /// The messages that were left out, for lack of time or memory, or because an earlier one has failed.
    pub unsent: Vec<Uuid>,
    /// The unsent messages were left out because the transforms take too long for so many messages.
    pub is_too_slow: bool,
    /// The first row's own limit of attempts, if it sets one.
    pub max_attempts: Option<i32>,
    /// A success has the status of its response, if the row is to keep that.
    pub result: Result<Option<u16>, Failure>,
}

impl Published {
    /// The messages for which the result counts in metrics and health. A request that fails for the receiver's reasons
    /// counts once, and one that is only divided does not count.
    pub fn attempted(&self) -> &[Uuid] {
        match &self.result {
            Ok(_) => &self.ids,
            Err(Failure::NoMemory | Failure::Stale) => &[],
            Err(failure) if self.ids.len() > 1 && failure.possible_outage().is_none() => &[],
            Err(_) => &self.ids[..1],
        }
    }

    pub(super) fn fault(&self) -> Option<&Fault> {
        if let Err(Failure::Attempt(fault)) = &self.result { Some(fault) } else { None }
    }
}

impl Queues {
    /// Takes the result of a request.
    pub fn published(&mut self, published: Published, rng: &mut impl Rng, now: Instant) {
        let first_message = published.ids[0];
        let Some(first) = self.started.get_mut(&published.first) else { return };
        let Some(flight) = first.flight.take() else { return };
        let Holder::Destination(to) = first.holder else { return };
        let took = now - first.published_at.unwrap_or(now);
        let outlet = &mut self.outlets[to];
        if let Err(Failure::NoMemory) = published.result {
            outlet.fitting_requests = (outlet.flow.in_flight() - 1).max(1) as f64;
        } else if !matches!(published.result, Err(Failure::Stale)) {
            outlet.fitting_requests += FURTHER_REQUESTS;
            self.resize_requests(to, &flight, &published, now);
        }
        // If the receiver fails for every message, the breaker ends the division.
        let fault = published.fault().filter(|fault| fault.trips_breaker() || !published.attempted().is_empty());
        let result = if published.result.is_ok() { Some(Ok(())) } else { fault.map(Err) };
        let response = result.map(|result| Response { first_message, took, ended_at: now, result });
        let group = flight.permit.cohort().group;
        self.outlets[to].end_flight(flight, response);
        for &id in &published.ids {
            let Some(message) = self.started.get_mut(&id) else { continue };
            let outlet = &mut self.outlets[to];
            let attempt = message.row.version.attempt;
            message.may_have_arrived = published.result.is_ok() || fault.is_some_and(|it| it.class == Class::Ambiguous);
            let outcome = match &published.result {
                Ok(status) => {
                    message.failed_attempt = status.map(|it| successful_attempt(it, took));
                    Outcome::Sent
                }
                Err(_) if published.ids.len() > 1 => Outcome::Release,
                Err(Failure::NoMemory | Failure::Stale) => Outcome::Release,
                Err(Failure::Dead(code, why)) => {
                    message.failure_summary = Some(why.summary().to_owned());
                    Outcome::Dead { error: code.because(why.whole()), counted: false }
                }
                Err(Failure::Attempt(fault)) => {
                    let max_attempts = published.max_attempts.unwrap_or(self.config.outbox.max_attempts);
                    let limit = AttemptLimit { attempts: max_attempts, is_own: published.max_attempts.is_some() };
                    let is_spared =
                        fault.class != Class::Refused && outlet.flow.spares_attempts(group, fault, limit, now);
                    let is_outage = fault.is_outage || is_spared;
                    if fault.class != Class::NotConnected && (!is_outage || attempt == 0) {
                        message.failed_attempt = Some(failed_attempt(fault, took, &outlet.config));
                    }
                    message.failure_summary = Some(fault.detail.clone());
                    let delay = || outlet.flow.retry_delay(group, attempt, fault, rng, now);
                    outcome_of(fault, is_outage, attempt, max_attempts, delay)
                }
            };
            self.finish(id, outcome);
        }
        published.failed.into_iter().chain(published.unsent).for_each(|id| self.finish(id, Outcome::Release));
    }

    /// Gives a started message its outcome. The next message follows a delivery at once: after a crash both are sent
    /// again, in order. Any other outcome is written first, and then the queue is read again.
    pub(super) fn finish(&mut self, id: Uuid, outcome: Outcome) {
        self.end_flight(id);
        let Some(message) = self.started.get_mut(&id) else { return };
        let queue = message.queue.clone();
        let is_sent = outcome == Outcome::Sent;
        let is_unchanged = outcome == Outcome::Release && !message.row.version.claimed;
        message.stage = Stage::Settle(outcome);
        if is_sent {
            self.unblock(&queue, id);
        } else {
            self.read_again(&queue);
        }
        if is_unchanged {
            self.remove_message(id);
        } else {
            self.effects.push_back(Effect::Settle(id));
        }
    }

    /// Frees what a started message took of the capacity of its destination.
    fn end_flight(&mut self, id: Uuid) {
        self.end_publish(id);
        let Some(message) = self.started.get_mut(&id) else { return };
        if let Some((flight, to)) = message.flight.take().zip(message.holder.destination()) {
            self.outlets[to].end_flight(flight, None);
        }
    }

    /// Moves a message on whose stage is written, or `is_lost` because another process had changed its row. Returns the
    /// message if that was its last stage.
    pub fn written(&mut self, id: Uuid, is_lost: bool, now: Instant) -> Option<Message> {
        self.note_accepted_write(id);
        let message = self.started.get(&id)?;
        if is_lost && message.published_at.is_some() {
            // What changed this row may have changed the later ones, as an erasure of their key does.
            self.read_again(&message.queue.clone());
        }
        let message = self.started.get_mut(&id)?;
        match message.stage {
            Stage::Claim if is_lost => {
                self.abandon_request(id);
                self.finish(id, Outcome::Release);
            }
            Stage::Claim => self.claimed(id, now),
            Stage::Drop(ref outcome) if !is_lost => {
                message.stage = Stage::Settle(outcome.clone());
                self.effects.push_back(Effect::Settle(id));
            }
            _ => {
                let message = self.remove_message(id)?;
                self.note_for_floors(&message, is_lost);
                self.loads[message.holder].written += u64::from(!is_lost);
                return Some(message);
            }
        }
        None
    }

    /// Notes that the database refuses to write these messages. Those that were to be claimed give up their turn.
    pub fn refused(&mut self, ids: &[Uuid], refusal: Refusal) {
        for id in ids {
            self.abandon_request(*id);
            if self.started.get(id).is_some_and(|message| matches!(message.stage, Stage::Claim)) {
                self.end_flight(*id);
                self.claims.release(*id);
            }
        }
        self.note_refused_write(refusal);
    }

    /// The last refusal in the buffer of this message.
    pub fn refusal_of(&self, id: Uuid) -> Option<&Refusal> {
        self.buffers.get(&self.started.get(&id)?.queue)?.refusal()
    }

    pub fn refusals(&self) -> impl Iterator<Item = &Refusal> {
        self.buffers.values().filter_map(|buffer| buffer.refusal())
    }
}
