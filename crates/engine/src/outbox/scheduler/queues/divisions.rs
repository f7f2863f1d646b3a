//! What follows when a request with several messages fails.
//!
//! > Only a message that was sent alone loses an attempt.
//!
//! The others are read again, and remember how large their next request may be. That limit falls until a bad message is
//! alone. A failure that may be an outage is first repeated after a pause, so that a short outage divides nothing.

use std::{collections::BTreeMap, time::Duration};

use queuebox_core::{Class, Signal, Uuid, message::Position};
use tokio::time::Instant;

use super::{Effect, Flight, Published, Queues};
use crate::outbox::scheduler::{
    Map,
    flow::is_refusal,
    message::{Failure, Holder},
};

/// After this time, a size that was too large is tried again.
const SIZE_HOLDS_FOR: Duration = Duration::from_secs(600);
/// The marks of deleted rows are never removed, so all are forgotten at this number. That only repeats some divisions.
const MARKS_MAX: usize = 200_000;
/// The pause before a request is repeated, unless the receiver asks for more.
const PAUSE: Duration = Duration::from_secs(1);
/// Smaller requests would only use up a rate limit. So a request is refused this often before it is divided, if others of
/// its size were accepted.
const REFUSALS_MAX: u8 = 4;
/// A division takes up to ten rounds. If a message would expire before twice as many, each is sent alone at once.
const ROUNDS_BEFORE_EXPIRY: u32 = 20;

/// Where bad messages are frequent, dividing full requests costs more than sending each message alone. So the requests of
/// a group halve with each bad message, and grow by half of what is delivered. It is `None` while they may be full.
#[derive(Default)]
pub struct RequestSize(Option<f64>);

impl RequestSize {
    pub fn limit(&self) -> usize {
        self.0.map_or(usize::MAX, |limit| limit as usize).max(1)
    }
}

#[derive(Clone, Copy)]
struct Mark {
    max_messages: usize,
    /// How often it has failed in requests of that size.
    failures: u8,
    is_paused: bool,
}

#[derive(Default)]
pub struct Divisions {
    marks: Map<Uuid, Mark>,
    /// The destination and messages of each paused request, by the end of the pause and its oldest row. Their rows do not
    /// show the pause, because without an attempt they would look scheduled, and later messages would overtake them.
    pauses: BTreeMap<(Instant, Position), (usize, Vec<Uuid>)>,
}

impl Divisions {
    /// The most messages of the next request with this one, if its last request has failed or left it out.
    pub fn limit_of(&self, id: Uuid) -> Option<usize> {
        self.marks.get(&id).map(|mark| mark.max_messages)
    }

    pub fn is_paused(&self, id: Uuid) -> bool {
        self.marks.get(&id).is_some_and(|mark| mark.is_paused)
    }

    pub fn has_pause_for(&self, destination: usize) -> bool {
        self.pauses.values().any(|(to, _)| *to == destination)
    }

    pub fn halve(&mut self, ids: &[Uuid]) {
        self.mark(ids, Mark { max_messages: ids.len().div_ceil(2), failures: 0, is_paused: false });
    }

    fn mark(&mut self, ids: &[Uuid], mark: Mark) {
        if self.marks.len() > MARKS_MAX {
            self.marks.clear();
        }
        self.marks.extend(ids.iter().map(|id| (*id, mark)));
    }
}

impl Queues {
    pub fn next_pause_end(&self) -> Option<Instant> {
        self.divisions.pauses.keys().next().map(|(at, _)| *at)
    }

    pub(super) fn end_pauses(&mut self, now: Instant) {
        while let Some(pause) = self.divisions.pauses.first_entry().filter(|pause| pause.key().0 <= now) {
            let ((_, row), (to, ids)) = pause.remove_entry();
            for id in ids {
                self.divisions.marks.entry(id).and_modify(|mark| mark.is_paused = false);
            }
            self.effects.push_back(Effect::Revisit { reader: Holder::Destination(to), row });
        }
    }

    /// Lets the result of a request set the size of later ones.
    pub(super) fn resize_requests(&mut self, to: usize, flight: &Flight, published: &Published, now: Instant) {
        let (outlet, id, count) = (&mut self.outlets[to], flight.permit.cohort(), published.ids.len());
        let Some(max_messages) = outlet.limits_of(id).map(|batch| batch.max_messages) else {
            // If a retry succeeds, its message was not bad after all.
            outlet.ready.group(id.group).request_size.0.take_if(|_| published.result.is_ok());
            return;
        };
        for id in &published.unsent {
            self.divisions.marks.entry(*id).or_insert(Mark { max_messages, failures: 0, is_paused: false });
        }
        self.divisions.mark(&published.failed, Mark { max_messages: 1, failures: 0, is_paused: false });
        let most = max_messages as f64;
        let (size, fault) = (&mut outlet.ready.group(id.group).request_size, published.fault());
        if fault.is_some_and(|fault| fault.class == Class::NotConnected) {
            return;
        }
        if fault.is_some_and(|fault| fault.is_too_large) {
            let all = count + published.failed.len() + published.unsent.len();
            let bytes = flight.size.bytes * count as u64 / all as u64;
            // A message that is too large by itself explains the failures of the requests that it was in.
            outlet.learned_bytes = (count > 1).then_some((bytes / 2, now + SIZE_HOLDS_FOR));
        }
        let began = self.started.get(&published.ids[0]).and_then(|first| first.published_at).unwrap_or(now);
        let has_hung = fault.is_some_and(|fault| fault.signal == Signal::TimedOut) && now > began + PAUSE;
        // A rate limit refuses any message. So a refusal is blamed on one only after a division has led to a bad message.
        let limit = self.divisions.limit_of(published.ids[0]);
        let may_be_rate = fault.is_some_and(|fault| is_refusal(fault.signal)) && limit != Some(1) && size.0.is_none();
        let is_bad_message = count == 1 && !flight.permit.is_probe() && !may_be_rate;
        if published.is_too_slow {
            size.0 = Some(count as f64);
        } else if published.result.is_ok() {
            size.0 = size.0.map(|limit| limit + count as f64 / 2.0).filter(|limit| *limit < most);
            outlet.largest_accepted = outlet.largest_accepted.max(if limit.is_none() { count } else { 0 });
        } else if is_bad_message || (count > 1 && has_hung) {
            size.0 = Some((size.0.unwrap_or(most) / 2.0).max(0.5));
        }
        match &published.result {
            Err(failure) if count > 1 => {
                self.divide(to, id.group, &published.ids, failure, (now - began, has_hung), now)
            }
            _ if self.divisions.marks.is_empty() => {}
            _ => {
                for id in &published.ids {
                    self.divisions.marks.remove(id);
                }
            }
        }
    }

    fn divide(
        &mut self,
        to: usize,
        group: usize,
        ids: &[Uuid],
        failure: &Failure,
        (took, has_hung): (Duration, bool),
        now: Instant,
    ) {
        let (outlet, outage) = (&self.outlets[to], failure.possible_outage());
        let earlier = ids.iter().filter_map(|id| self.divisions.marks.get(id)).map(|mark| mark.failures).max();
        let (failures, has_bad_messages) =
            (earlier.unwrap_or(0) + 1, outlet.ready.groups[group].request_size.0.is_some());
        let retry_after = outage
            .and_then(|it| it.retry_after)
            .unwrap_or_default()
            .min(outlet.config.settings.schedule.retry_after_max);
        let is_rate_limit = outage.is_some_and(|it| is_refusal(it.signal))
            && outlet.largest_accepted >= ids.len()
            && failures < REFUSALS_MAX;
        // Behind a rate limit, the oldest messages may always be about to expire. Sending them alone would let more expire.
        let first_expiry = ids.iter().filter_map(|id| self.started.get(id)?.expires_at).min();
        let time_left = if is_rate_limit { outlet.config.settings.max_age } else { first_expiry.map(|at| at - now) };
        let parts = match earlier {
            _ if time_left
                .is_some_and(|left| left.saturating_sub(PAUSE) / ROUNDS_BEFORE_EXPIRY < took + retry_after) =>
            {
                ids.len()
            }
            // Each round takes a whole time-out, so there must be few.
            _ if has_hung => 10,
            _ if has_bad_messages || outage.is_none() => 2,
            Some(_) if !is_rate_limit => 2,
            _ => 1,
        };
        let (failures, pause) = if parts == 1 { (failures, PAUSE) } else { Default::default() };
        let pause = pause.max(retry_after);
        self.divisions
            .mark(ids, Mark { max_messages: ids.len().div_ceil(parts), failures, is_paused: !pause.is_zero() });
        let oldest = ids.iter().filter_map(|id| self.started.get(id)).map(|message| message.row.position).min();
        if let Some(oldest) = oldest.filter(|_| !pause.is_zero()) {
            self.divisions.pauses.insert((now + pause, oldest), (to, ids.to_vec()));
        }
    }
}
