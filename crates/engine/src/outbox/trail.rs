//! Remembers what a changing value was a while ago, in about ten samples.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

#[derive(Clone)]
pub struct Trail<T> {
    length: Duration,
    /// Never empty.
    samples: VecDeque<(Instant, T)>,
}

impl<T: Copy> Trail<T> {
    pub fn new(value: T, length: Duration, now: Instant) -> Self {
        Self { length, samples: VecDeque::from([(now, value)]) }
    }

    pub fn record(&mut self, value: T, now: Instant) {
        self.record_keeping(value, now, now);
    }

    /// Also keeps a value that was recorded no later than `kept`.
    pub fn record_keeping(&mut self, value: T, now: Instant, kept: Instant) {
        if self.samples.back().is_none_or(|(at, _)| now >= *at + self.length / 10) {
            self.samples.push_back((now, value));
        }
        while self.samples.get(1).is_some_and(|(at, _)| now >= *at + self.length && *at <= kept) {
            self.samples.pop_front();
        }
    }

    /// The value at least `length` before the last record.
    pub fn earlier(&self) -> T {
        self.samples[0].1
    }

    /// When that value was recorded.
    pub fn earlier_at(&self) -> Instant {
        self.samples[0].0
    }
}
