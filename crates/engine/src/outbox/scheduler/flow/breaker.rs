//! A circuit breaker. Failures in a row open it, an open breaker lets only probes through, and any success closes it.

use std::{hash::BuildHasher, time::Duration};

use foldhash::fast::FixedState;
use tokio::time::Instant;

use crate::config::BreakerConfig;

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
    count: u64,
}

impl Probes {
    /// Every fourth pause is shorter by a varying part. Even probes could always miss a receiver that is up in a rhythm.
    fn next_pause(&mut self) -> Duration {
        self.pause = self.pause.saturating_mul(2).min(self.longest_pause);
        self.count += 1;
        let percent =
            if self.count.is_multiple_of(4) { 62 + FixedState::default().hash_one(self.count) % 8 } else { 100 };
        self.pause / 100 * percent as u32
    }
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

    pub fn open(&mut self, config: BreakerConfig, now: Instant) {
        let pause = config.first_probe_after;
        self.probes.get_or_insert(Probes { next_at: now + pause, pause, longest_pause: config.open_for, count: 0 });
    }

    /// `success` is the number of the request that has succeeded, if that is why the breaker closes.
    pub fn close(&mut self, success: Option<u64>) {
        *self = Self { latest_success: self.latest_success.max(success), ..Self::default() };
    }

    /// Counts a failure, unless a later request has succeeded and so shown that there is no outage. Returns whether
    /// this failure has opened the breaker.
    pub fn count_failure(&mut self, request: u64, config: BreakerConfig, now: Instant) -> bool {
        if Some(request) <= self.latest_success || self.is_open() {
            return false;
        }
        self.failures += 1;
        if self.failures >= config.failures {
            self.open(config, now);
        }
        self.is_open()
    }

    pub fn schedule_next_probe(&mut self, now: Instant) {
        if let Some(probes) = &mut self.probes {
            // A probe waits for a poll. Unless the next pause makes up for that, the delays cancel the shorter pauses.
            let delay = (now - probes.next_at).min(probes.pause / 10);
            probes.next_at = now + probes.next_pause().saturating_sub(delay);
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
    use super::*;

    fn seconds_of_probes(config: BreakerConfig) -> [u64; 6] {
        let (mut breaker, start) = (Breaker::default(), Instant::now());
        breaker.open(config, start);
        std::array::from_fn(|_| {
            let at = breaker.next_probe_at().unwrap();
            breaker.schedule_next_probe(at);
            (at - start).as_secs()
        })
    }

    #[test]
    fn late_probes_soon_meet_a_receiver_that_is_up_for_four_seconds_of_ten() {
        for (delay, phase) in (0..10).flat_map(|delay| (0..100).map(move |phase| (delay, phase))) {
            let (mut breaker, start) = (Breaker::default(), Instant::now());
            breaker.open(BreakerConfig::default(), start);
            let probes = std::iter::from_fn(|| {
                let at = breaker.next_probe_at()? + Duration::from_millis(100) * delay;
                breaker.schedule_next_probe(at);
                Some((at - start).as_millis() / 100)
            });
            assert!(probes.skip(4).take(9).any(|at| (at + phase) % 100 < 40), "{delay} and {phase} tenths of a second");
        }
    }

    #[test]
    fn pauses_double_from_the_first_one_up_to_open_for() {
        let config = BreakerConfig::default();
        assert!(matches!(seconds_of_probes(config), [1, 3, 7, 15, early @ 21..=23, next] if next == early + 10));
        let even = BreakerConfig { first_probe_after: config.open_for, ..config };
        assert!(matches!(seconds_of_probes(even), [10, 20, 30, 40, 46..=48, 56..=58]));
    }
}
