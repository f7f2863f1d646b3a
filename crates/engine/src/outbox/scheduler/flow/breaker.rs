//! A circuit breaker. Failures in a row open it, an open breaker lets only probes through, and any success closes it.

use std::{ops::RangeInclusive, time::Duration};

use rand::{Rng, RngExt};
use tokio::time::Instant;

use crate::config::BreakerSettings;

/// Each pause takes a random part of its length. Even probes could always miss a receiver that is up in a rhythm.
const JITTER: RangeInclusive<f64> = 0.8..=1.0;

#[derive(Default)]
pub struct Breaker {
    failures: u32,
    /// The number of the latest request that succeeded. Requests are numbered in the order in which they start.
    latest_success: Option<u64>,
    probes: Option<Probes>,
}

/// The schedule of an open breaker. The pause doubles with each probe, so a short fault costs only a short wait.
struct Probes {
    next_at: Instant,
    pause: Duration,
    longest_pause: Duration,
    opened_at: Instant,
    /// How many messages may still be tried outside of the schedule. It is set when the first probe fails.
    sample: Option<u32>,
}

impl Breaker {
    pub fn is_open(&self) -> bool {
        self.probes.is_some()
    }

    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// When the next probe may start, if the breaker is open.
    pub fn next_probe_at(&self) -> Option<Instant> {
        self.probes.as_ref().map(|probes| probes.next_at)
    }

    pub fn opened_at(&self) -> Option<Instant> {
        self.probes.as_ref().map(|probes| probes.opened_at)
    }

    pub fn is_sampling(&self) -> bool {
        self.probes.as_ref().is_some_and(|probes| probes.sample > Some(0))
    }

    /// Allows a sample of this size, unless the breaker has had one since it opened.
    pub fn begin_sample(&mut self, size: f64) {
        self.probes.iter_mut().for_each(|probes| _ = probes.sample.get_or_insert(size.round() as u32));
    }

    pub fn set_sample(&mut self, size: f64) {
        self.probes.iter_mut().for_each(|probes| probes.sample = Some(size.round() as u32));
    }

    pub fn count_sample(&mut self) {
        self.probes.iter_mut().flat_map(|probes| &mut probes.sample).for_each(|left| *left = left.saturating_sub(1));
    }

    pub fn open(&mut self, config: BreakerSettings, now: Instant) {
        let pause = config.first_probe_after;
        let probes =
            Probes { next_at: now + pause, pause, longest_pause: config.open_for, opened_at: now, sample: None };
        self.probes.get_or_insert(probes);
    }

    /// `success` is the number of the request that has succeeded, if that is why the breaker closes.
    pub fn close(&mut self, success: Option<u64>) {
        *self = Self { latest_success: self.latest_success.max(success), ..Self::default() };
    }

    /// Counts a failure, unless a later request has succeeded and so shown that there is no outage. Returns whether
    /// this failure has opened the breaker.
    pub fn count_failure(&mut self, request: u64, config: BreakerSettings, now: Instant) -> bool {
        if Some(request) <= self.latest_success || self.is_open() {
            return false;
        }
        self.failures += 1;
        if self.failures >= config.failures {
            self.open(config, now);
        }
        self.is_open()
    }

    pub fn schedule_next_probe(&mut self, rng: &mut impl Rng, now: Instant) {
        if let Some(probes) = &mut self.probes {
            // A probe waits for a poll. Unless the next pause makes up for that, the delays cancel the jitter.
            let delay = (now - probes.next_at).min(probes.pause / 10);
            probes.pause = probes.pause.saturating_mul(2).min(probes.longest_pause);
            probes.next_at = now + probes.pause.mul_f64(rng.random_range(JITTER)).saturating_sub(delay);
        }
    }

    /// Allows another probe, because the one that `began` then never reached the receiver.
    pub fn repeat_probe(&mut self, began: Instant) {
        if let Some(probes) = &mut self.probes {
            probes.next_at = began;
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{SeedableRng, rngs::StdRng};

    use super::*;

    /// The seconds at which probes start, each `delay` after it was due.
    fn probes(config: BreakerSettings, delay: Duration, seed: u64) -> impl Iterator<Item = f64> {
        let (mut breaker, mut rng, start) = (Breaker::default(), StdRng::seed_from_u64(seed), Instant::now());
        breaker.open(config, start);
        std::iter::from_fn(move || {
            let at = breaker.next_probe_at()? + delay;
            breaker.schedule_next_probe(&mut rng, at);
            Some((at - start).as_secs_f64())
        })
    }

    /// The receiver is up for two fifths of each period. Even probes would never meet three fifths of some rhythms' phases.
    #[test]
    fn twenty_probes_meet_most_phases_of_every_rhythm() {
        for (half_seconds, delay_ms) in (1..=240).flat_map(|it| [(it, 0), (it, 500), (it, 900)]) {
            let period = f64::from(half_seconds) / 2.0;
            let is_met = |phase: &u32| {
                let all = probes(BreakerSettings::default(), Duration::from_millis(delay_ms), u64::from(*phase));
                all.skip(4).take(20).any(|at| (at / period + f64::from(*phase) / 200.0).fract() < 0.4)
            };
            let met = (0..200).filter(is_met).count();
            assert!(met >= 140, "{met} of 200 phases of {period}s, with probes {delay_ms}ms late");
        }
    }

    #[test]
    fn pauses_double_from_the_first_one_up_to_open_for() {
        let doubling = BreakerSettings::default();
        let even = BreakerSettings { first_probe_after: doubling.open_for, ..doubling };
        for (config, pauses) in [(doubling, [1.0, 2.0, 4.0, 8.0, 10.0, 10.0]), (even, [10.0; 6])] {
            let mut last = 0.0;
            for (at, longest) in probes(config, Duration::ZERO, 1).zip(pauses) {
                assert!((0.8..=1.0).contains(&((at - last) / longest)), "from {last} to {at}");
                last = at;
            }
        }
    }
}
