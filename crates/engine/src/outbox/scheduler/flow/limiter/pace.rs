//! How many requests a receiver gets in a second.
//!
//! - While most requests are refused but similar ones are accepted, send a little more than was accepted.
//! - If that lowers what is accepted, or refusals go on, the cause was no rate limit, and pacing stops.
//! - A worker that is refused takes the pace of the others, and then stays close to theirs.
//!
//! A receiver that accepts nothing is a matter for the breaker.

use std::time::Duration;

use tokio::time::Instant;

use super::{FailedRequest, RELEARN_AFTER, Slowdown};

/// Requests are counted for at least this long, because most rate limits count by the second.
const PERIOD: Duration = Duration::from_secs(1);
/// A period also needs this many requests, or chance would decide its result. It waits a second for each at most.
const PERIOD_REQUESTS: u32 = 12;
/// The pace aims at this many times the accepted rate. The surplus finds out whether the receiver takes more.
const SURPLUS: f64 = 1.1;
/// The aim of all workers also has these requests a second more. So groups that share a limit end up with similar rates.
const EXTRA_RATE: f64 = 0.15;
/// Under a real limit, only the surplus is refused. A pace stops if this share is refused in this many of its first periods.
const FUTILE: (f64, u32) = (0.3, 3);
/// What was learned about the rate holds for this long. An unused pace then ends, and one that failed is tried again.
const MEMORY: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Period {
    began: Option<Instant>,
    started: u32,
    succeeded: u32,
    refused: u32,
    /// Of these, the [hopeless](FailedRequest::is_hopeless) ones.
    hopeless: u32,
    /// Set by a refusal that was a surprise. Messages that are always refused do not set it.
    reason: Option<Slowdown>,
}

struct Rate {
    per_second: f64,
    reason: Slowdown,
    since: Instant,
    /// Below this rate, pacing has clearly lowered what is accepted. It is set by the first period that was not futile.
    floor: Option<f64>,
    /// The factor for the next period. It grows up to 2 while little is refused, so that a lifted limit is noticed soon.
    step: f64,
    next_start: Instant,
    /// Periods in a row in which many requests were refused in spite of the pace.
    futile_periods: u32,
}

impl Rate {
    fn new(per_second: f64, reason: Slowdown, now: Instant) -> Self {
        Self { per_second, reason, since: now, floor: None, step: SURPLUS, next_start: now, futile_periods: 0 }
    }
}

#[derive(Default)]
pub struct Pace {
    rate: Option<Rate>,
    period: Period,
    /// Since when all periods without a pace have looked like a rate limit.
    limited_since: Option<Instant>,
    /// How long that must last before pacing begins. It doubles each time that pacing does not help.
    hesitation: Duration,
    /// The last pause for `Retry-After`. The requests that it has held back may start together at its end.
    pause: Duration,
    /// Both are as in the last [refusal](FailedRequest).
    own_share: f64,
    shared_rate: Option<f64>,
}

impl Pace {
    pub fn rate(&self) -> Option<f64> {
        self.rate.as_ref().map(|rate| rate.per_second)
    }

    pub fn reason(&self) -> Option<Slowdown> {
        self.rate.as_ref().map(|rate| rate.reason)
    }

    pub fn next_start(&self) -> Option<Instant> {
        self.rate.as_ref().map(|rate| rate.next_start)
    }

    pub fn started(&mut self, now: Instant) {
        let elapsed = now - *self.period.began.get_or_insert(now);
        if self.has_period_ended(elapsed) {
            let period = std::mem::replace(&mut self.period, Period { began: Some(now), ..Period::default() });
            self.rate = match self.rate.take() {
                Some(rate) => self.adjust(rate, &period, elapsed.as_secs_f64(), now),
                None => self.begin(&period, elapsed.as_secs_f64(), now),
            };
        }
        self.period.started = self.period.started.saturating_add(1);
        if let Some(rate) = &mut self.rate {
            // A fiftieth of a period makes up for timers that fire late.
            let behind = (now - rate.next_start).min(self.pause + PERIOD / 50);
            rate.next_start = now - behind + PERIOD.div_f64(rate.per_second);
        }
    }

    pub fn succeeded(&mut self) {
        self.period.succeeded += 1;
    }

    pub fn refused(&mut self, reason: Slowdown, request: FailedRequest) {
        self.period.refused += 1;
        self.period.hopeless += u32::from(request.is_hopeless);
        self.period.reason = self.period.reason.or(request.is_surprise.then_some(reason));
        self.pause = request.pause;
        self.own_share = request.own_share;
        self.shared_rate = request.shared_rate;
    }

    pub fn end_if_idle(&mut self, now: Instant) {
        if self.next_start().is_some_and(|at| now > at + MEMORY) {
            *self = Self::default();
        }
    }

    /// A period ends early if a new pace has had only refusals, or if there is one to adopt.
    fn has_period_ended(&self, elapsed: Duration) -> bool {
        let Period { started, refused, reason, .. } = self.period;
        let is_clear = match &self.rate {
            Some(rate) => rate.floor.is_none() && refused >= started.max(PERIOD_REQUESTS / 2),
            None => reason.is_some() && self.rate_to_adopt().is_some(),
        };
        is_clear || (elapsed >= PERIOD && started >= PERIOD_REQUESTS) || elapsed >= PERIOD * PERIOD_REQUESTS
    }

    /// A worker whose last paces have all failed adopts none, or the workers could keep a futile one alive.
    fn rate_to_adopt(&self) -> Option<f64> {
        self.shared_rate.filter(|_| self.hesitation <= PERIOD * 2)
    }

    /// One period is not enough to begin. It may show the start of an outage, or a burst that the receiver allows once.
    fn begin(&mut self, period: &Period, seconds: f64, now: Instant) -> Option<Rate> {
        if let Some((per_second, reason)) = self.rate_to_adopt().zip(period.reason) {
            return Some(Rate::new(per_second, reason, now));
        }
        let is_mostly_refused = period.refused * 2 > period.started;
        let has_other_cause = period.reason.is_none() || period.refused * 2 <= period.started + period.hopeless;
        if !is_mostly_refused || (period.succeeded > 0 && has_other_cause) {
            self.limited_since = None;
            return None;
        }
        let reason = period.reason.filter(|_| period.succeeded > 0)?;
        self.limited_since.get_or_insert(now);
        self.limited_since.take_if(|since| now > *since + self.hesitation)?;
        Some(Rate::new((f64::from(period.succeeded) / seconds).max(self.own_share) * SURPLUS, reason, now))
    }

    /// Returns the rate for the next period, or `None` to stop pacing.
    fn adjust(&mut self, mut rate: Rate, period: &Period, seconds: f64, now: Instant) -> Option<Rate> {
        let (sent, refused) = (f64::from(period.started) / seconds, f64::from(period.refused) / seconds);
        if sent < rate.per_second / 2.0 || now > rate.since + RELEARN_AFTER {
            // The pace holds nothing back any more, or it is time to see whether it is still needed.
            self.hesitation = Duration::ZERO;
            return None;
        }
        // Successes may take long, but refusals come at once.
        let accepted = sent - refused;
        // If clearly less than the surplus is refused, the receiver has room.
        if refused < accepted * (SURPLUS - 1.0) * 2.0 / 3.0 {
            rate.step = (rate.step * rate.step).min(2.0);
            rate.per_second *= rate.step;
        } else {
            // The rate goes only two thirds of the way to its aim, because one period is a small sample.
            let aim = accepted * SURPLUS + EXTRA_RATE * self.own_share;
            let own = (rate.per_second + 2.0 * aim) / 3.0;
            rate.per_second = own.midpoint(self.shared_rate.unwrap_or(own));
            rate.step = SURPLUS;
        }
        rate.futile_periods = if refused > sent * FUTILE.0 { rate.futile_periods + 1 } else { 0 };
        if rate.futile_periods == 0 {
            // Other workers may still come to take their shares of the limit.
            rate.floor.get_or_insert(accepted * self.own_share * 0.6);
        }
        let may_help = match rate.floor {
            Some(floor) => accepted > 0.0 && rate.per_second >= floor,
            None => accepted * 2.0 >= refused && rate.futile_periods < FUTILE.1,
        };
        if may_help {
            return Some(rate);
        }
        let has_helped = now > rate.since + MEMORY * 2;
        self.hesitation = if has_helped { Duration::ZERO } else { (self.hesitation * 2).clamp(PERIOD, MEMORY) };
        None
    }
}

#[cfg(test)]
mod tests {
    use queuebox_core::Signal;

    use super::*;

    /// In each second, five new messages succeed, one is refused, and so are ten retries.
    fn is_paced(are_retries_hopeless: bool) -> bool {
        let (mut pace, began) = (Pace::default(), Instant::now());
        (0..5 * 16).any(|number| {
            pace.started(began + PERIOD * number / 16);
            let (is_accepted, is_new) = (number % 16 < 5, number % 16 < 6);
            let request = FailedRequest {
                signal: Signal::RateLimited,
                took: Duration::ZERO,
                is_surprise: is_new,
                is_hopeless: !is_new && are_retries_hopeless,
                pause: Duration::ZERO,
                own_share: 1.0,
                shared_rate: None,
            };
            if is_accepted {
                pace.succeeded()
            } else {
                pace.refused(Slowdown::RateLimited, request)
            }
            pace.rate().is_some()
        })
    }

    #[test]
    fn retries_that_are_always_refused_show_no_rate_limit() {
        assert!(is_paced(false));
        assert!(!is_paced(true));
    }
}
