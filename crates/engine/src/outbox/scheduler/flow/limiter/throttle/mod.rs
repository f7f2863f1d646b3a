//! How many requests a receiver gets in a second, once it refuses most of them with 429 or 503.
//!
//! > All workers together send a multiple of the rate that the receiver has recently accepted.
//!
//! That is the adaptive throttling of Google's book "Site Reliability Engineering", and Envoy's admission control. With a
//! fixed multiple, it either wastes many requests or starves a receiver that refuses some at any rate. So the multiple
//! alternates, like the pacing gain of the congestion control BBR.
//!
//! A receiver with the limit `C` accepts `p × min(sent, C)` requests a second, where `p` is below 1 if it refuses some at
//! any rate. With `A` as the accepted rate in the [counts] of all workers:
//!
//! ```text
//!  low phase    0.85 × A                      below the limit, so the share that is accepted measures p
//!  high phase   1.45 × A / p × 2^(t / 2.5 s)  above the limit, so A measures C
//! ```
//!
//! `t` begins three seconds after the last refusal at which the counts showed a limit. Behind a real one it stays 0, and
//! the mean of both multiples is the price: 1.15 requests for each accepted one. Otherwise the high phases grow until the
//! limit shows again, or the throttle ends.

mod counts;
mod cycle;
#[cfg(test)]
mod tests;

use std::time::Duration;

use rand::{Rng, RngExt};
use tokio::time::Instant;

pub use self::{counts::Counts, cycle::Cycle};
use self::{counts::Requests, cycle::Phase};

const LOW_GAIN: f32 = 0.85;
const HIGH_GAIN: f32 = 1.45;
/// No refusal is expected for this long, which is a low phase and the delay of the other workers' counts.
const QUIET: Duration = Duration::from_secs(3);
/// After that, the high phases double in this time until a limit shows.
const DOUBLING: Duration = Duration::from_millis(2_500);
/// The throttle ends when no limit has shown for this long.
const ENDS_AFTER: Duration = Duration::from_secs(15);
/// The counts are dropped when they have shown no limit for this long. Until then, refusals alone begin no new throttle.
const MEMORY: Duration = Duration::from_secs(120);
/// The counts of a phase cover about this many accepted requests, within these seconds.
const COUNTED_REQUESTS: f32 = 40.0;
const COUNTED_SECONDS: (f32, f32) = (2.0, 8.0);
/// A worker's share follows its part of the recent requests. This much of it follows its lanes, so that shares even out.
const BY_LANES: f32 = 0.15;
/// Each worker may send this many requests a second more. Workers that share a very small limit need that, because
/// their requests collide by chance.
const EXTRA_RATE: f32 = 0.03;
/// All workers together send at least this many requests a second, or they would never measure anything again.
const LEAST_RATE: f32 = 0.3;
/// Timers fire late by up to this time. The requests that are missed meanwhile may start together.
const TIMER_DELAY: Duration = Duration::from_millis(20);

/// What a throttle knows of the other workers.
#[derive(Debug, Clone, Copy)]
pub struct Fleet {
    pub others: Counts,
    pub cycle: Cycle,
    /// This worker's share of the lanes, up to 1.
    pub share_of_lanes: f32,
}

/// The requests of this worker in one phase, and the time in which it sent them. Both fade alike.
#[derive(Default)]
struct Tally {
    requests: Requests,
    seconds: f32,
    /// By how many powers of e it has faded since the throttle began.
    faded: f64,
}

/// A request in the tally of its phase.
#[derive(Clone, Copy)]
pub struct Counted {
    phase: Phase,
    faded: f64,
}

/// Counts the requests to a receiver that has refused some, and limits their rate if necessary.
pub struct Throttle {
    fleet: Fleet,
    tallies: [Tally; 2],
    began: Instant,
    /// The tallies and the credit are those of this moment.
    updated_at: Instant,
    /// The last refusal at which the counts suggested or showed a limit.
    limit_seen_at: Option<Instant>,
    /// The requests that may start now.
    credit: f32,
    refusals: u32,
    /// The last pause for `Retry-After`. The requests that it has held back may start together at its end.
    pause: Duration,
}

impl Throttle {
    pub fn new(fleet: Fleet, rng: &mut impl Rng, now: Instant) -> Self {
        Self {
            fleet,
            tallies: Default::default(),
            began: now,
            updated_at: now,
            limit_seen_at: None,
            // Otherwise, all workers would start their requests at the same moments.
            credit: rng.random(),
            refusals: 0,
            pause: Duration::ZERO,
        }
    }

    /// The requests a second that this worker may send on average, while they are limited.
    pub fn rate(&self) -> Option<f64> {
        self.limit_ends().map(|_| self.rate_in(Phase::Low).midpoint(self.rate_in(Phase::High)).into())
    }

    /// When the next request may start, while they are limited.
    ///
    /// Each phase earns credit at its own rate. Otherwise, many slow workers would carry the high rate into the low phase,
    /// whose refusals then hide the limit.
    pub fn next_start(&self) -> Option<Instant> {
        let limit_ends = self.limit_ends()?;
        let (mut moment, mut credit) = (self.updated_at, self.credit);
        while moment < limit_ends {
            let (phase, phase_ends) = self.fleet.cycle.phase(moment);
            let rate = self.rate_in(phase);
            let earned_at = moment + Duration::from_secs_f32((1.0 - credit).max(0.0) / rate);
            if earned_at <= phase_ends {
                return Some(earned_at.min(limit_ends));
            }
            credit += rate * (phase_ends - moment).as_secs_f32();
            moment = phase_ends;
        }
        Some(limit_ends)
    }

    /// What the other workers need to know. A few refusals are not worth a write of the record.
    pub fn counts_to_share(&self) -> Option<Counts> {
        let own = self.own();
        (self.limit_ends().is_some() || own.high.sent > 2.0 * own.high.accepted + 1.0).then_some(own)
    }

    pub fn is_outdated(&self, now: Instant) -> bool {
        now > self.limit_seen_at.unwrap_or(self.began) + MEMORY
    }

    pub fn set_fleet(&mut self, fleet: Fleet, now: Instant) {
        self.advance(now);
        let before = std::mem::replace(&mut self.fleet, fleet);
        if fleet.others.refusals != before.others.refusals {
            self.look_for_limit();
        }
    }

    pub fn started(&mut self, rng: &mut impl Rng, now: Instant) -> Counted {
        self.advance(now);
        let (phase, _) = self.phase();
        let counted = Counted { phase, faded: self.tallies[phase as usize].faded };
        self.count(counted, Requests { sent: 1.0, accepted: 1.0 });
        if self.limit_ends().is_some() {
            // Without jitter, workers whose requests have collided would collide again.
            let cost = 1.0 + rng.random_range(-0.25..0.25) * (1.0 - self.fleet.share_of_lanes);
            // The probes of a breaker start without credit. Their debt would stop the requests after the outage.
            self.credit = self.credit.max(1.0) - cost;
        }
        counted
    }

    pub fn refused(&mut self, request: Counted, pause: Duration, now: Instant) {
        self.advance(now);
        self.count(request, Requests { sent: 0.0, accepted: -1.0 });
        self.refusals = self.refusals.wrapping_add(1);
        self.pause = pause;
        self.look_for_limit();
    }

    /// Takes back a request whose result says nothing about the rate.
    pub fn forget(&mut self, request: Counted) {
        self.count(request, Requests { sent: -1.0, accepted: -1.0 });
    }

    /// Takes the end of a brief outage, which may have cut the refusals short.
    pub fn suspect_limit(&mut self, now: Instant) {
        self.advance(now);
        if self.own().may_hide_limit() {
            self.limit_seen_at.get_or_insert(now);
        }
    }

    /// A change counts for as much as is left of its request. Otherwise, a flood of refusals would erase the successes.
    fn count(&mut self, request: Counted, change: Requests) {
        let tally = &mut self.tallies[request.phase as usize];
        let left = (request.faded - tally.faded).min(0.0).exp();
        tally.requests = (tally.requests + change.times(left as f32)).at_least_zero();
    }

    fn look_for_limit(&mut self) {
        let all = self.all();
        let awaits_low_phase = self.limit_ends().is_some() && all.low.sent < 1.0;
        if all.show_limit() || (all.suggest_limit() && (self.limit_seen_at.is_none() || awaits_low_phase)) {
            self.limit_seen_at = Some(self.updated_at);
        }
    }

    /// Earns credit, and lets the tally of each phase fade during that phase.
    fn advance(&mut self, now: Instant) {
        while self.updated_at < now {
            let (phase, ends) = self.phase();
            let until = ends.map_or(now, |ends| ends.min(now));
            let seconds = (until - self.updated_at).as_secs_f32();
            if ends.is_some() {
                let rate = self.rate_in(phase);
                self.credit = (self.credit + rate * seconds).min(1.0 + rate * (self.pause + TIMER_DELAY).as_secs_f32());
            }
            let span = (COUNTED_REQUESTS / self.all().per_second.accepted).clamp(COUNTED_SECONDS.0, COUNTED_SECONDS.1);
            let (tally, left) = (&mut self.tallies[phase as usize], (-seconds / span).exp());
            tally.requests = tally.requests.times(left);
            tally.seconds = tally.seconds * left + span * (1.0 - left);
            tally.faded += f64::from(seconds / span);
            self.updated_at = until;
        }
    }

    fn limit_ends(&self) -> Option<Instant> {
        self.limit_seen_at.map(|at| at + ENDS_AFTER).filter(|ends| self.updated_at < *ends)
    }

    /// The present phase, and when it ends. Without a limit, there is only a high one.
    fn phase(&self) -> (Phase, Option<Instant>) {
        let Some(limit_ends) = self.limit_ends() else { return (Phase::High, None) };
        let (phase, ends) = self.fleet.cycle.phase(self.updated_at);
        (phase, Some(ends.min(limit_ends)))
    }

    fn own(&self) -> Counts {
        let [low, high] = &self.tallies;
        let per_second = (low.requests + high.requests).times(1.0 / (low.seconds + high.seconds).max(1.0));
        Counts { low: low.requests, high: high.requests, per_second, refusals: self.refusals }
    }

    fn all(&self) -> Counts {
        self.own() + self.fleet.others
    }

    /// This worker's part of the formula.
    fn rate_in(&self, phase: Phase) -> f32 {
        let (own, all) = (self.own(), self.all());
        let unseen_for = self.limit_seen_at.map_or(Duration::ZERO, |at| self.updated_at - at);
        let gain = match phase {
            Phase::Low => LOW_GAIN,
            Phase::High => {
                HIGH_GAIN / all.accepted_share() * unseen_for.saturating_sub(QUIET).div_duration_f32(DOUBLING).exp2()
            }
        };
        let share = if self.fleet.others.per_second.sent > 0.0 {
            (1.0 - BY_LANES) * own.per_second.sent / all.per_second.sent + BY_LANES * self.fleet.share_of_lanes
        } else {
            1.0
        };
        (gain * all.per_second.accepted).max(LEAST_RATE) * share + EXTRA_RATE
    }
}
