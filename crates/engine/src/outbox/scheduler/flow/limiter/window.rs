//! How many requests a receiver gets at a time.
//!
//! A receiver that queues requests also works on those that have timed out, so too long a queue wastes all of its work.
//!
//! - A time-out that looks like such a queue cuts the window to what the receiver finishes in half a time-out.
//! - Each quick response lets the window grow again.

use std::time::Duration;

use tokio::time::Instant;

/// The usual response time is measured again after this time, so that no wrong measurement lasts.
const RELEARN_AFTER: Duration = Duration::from_secs(300);

/// The counters of a window when a request started.
#[derive(Clone, Copy, Default)]
pub struct Entry {
    pub number: u64,
    successes: u64,
}

#[derive(Default)]
pub struct Window {
    /// `None` until a time-out cuts the window, and again when it has grown to the ceiling.
    size: Option<f64>,
    counters: Entry,
    /// Time-outs of requests up to this number say nothing new. A later request has overtaken them, so they were in no
    /// queue, or they started before the last cut.
    explained_until: u64,
    /// Requests up to this number waited in the queue that is being drained, so they do not let the window grow.
    drains_until: u64,
    /// How long the last time-out took. That of a gateway may be shorter than our own.
    timeout: Duration,
    /// The response time without a queue, and when it was seen.
    quickest: Option<(Duration, Instant)>,
    last_response_time: Duration,
}

impl Window {
    /// A cut has no effect before the first success. Until then the breaker needs requests to find one that works.
    pub fn size(&self) -> usize {
        self.quickest.and(self.size).map_or(usize::MAX, |size| size as usize)
    }

    /// The number of the request that has started last.
    pub fn last_number(&self) -> u64 {
        self.counters.number
    }

    pub fn started(&mut self) -> Entry {
        self.counters.number += 1;
        self.counters
    }

    pub fn succeeded(&mut self, entry: Entry, took: Duration, ceiling: usize, now: Instant) {
        self.counters.successes += 1;
        self.explained_until = self.explained_until.max(entry.number);
        self.last_response_time = took;
        if self.quickest.is_none_or(|(quickest, seen)| took <= quickest || now > seen + RELEARN_AFTER) {
            if self.size.is_some() && self.quickest.is_some_and(|(quickest, _)| took > quickest) {
                // The new measurement includes our own queue. Unless that drains first, each one allows a longer queue.
                self.size = self.size.map(|size| (size / 3.0).max(1.0));
                self.drains_until = self.counters.number;
            }
            self.quickest = Some((took, now));
        }
        // The window grows by half in each round trip. It stops early, because responses show the queue one trip late.
        if self.size.is_some() && entry.number > self.drains_until && self.queue_level() < 0.25 {
            // Even a single thread finishes this many requests in a quarter of the time-out.
            let safe = (self.timeout / 4).div_duration_f64(took);
            self.size = self.size.map(|size| safe.max(size + 0.5)).filter(|size| *size < ceiling as f64);
        }
    }

    pub fn timed_out(&mut self, entry: Entry, took: Duration) {
        if entry.number <= self.explained_until {
            return;
        }
        self.timeout = took;
        // A queue makes responses slow before it makes them time out. Sudden time-outs are an outage or bad messages.
        if self.queue_level() > 0.5 {
            let finished = (self.counters.successes - entry.successes) as f64;
            self.size = Some((finished.min(self.size.unwrap_or(finished)) / 2.0).max(1.0));
            self.explained_until = self.counters.number;
        }
    }

    /// Where the last response time lies between the quickest one (0) and the time-out (1).
    fn queue_level(&self) -> f64 {
        let Some((quickest, _)) = self.quickest else { return 1.0 };
        if self.timeout <= quickest.max(self.last_response_time / 2) {
            // Some requests fail much sooner than others succeed, so they do not wait in one queue.
            return 0.0;
        }
        (self.last_response_time - quickest).div_duration_f64(self.timeout - quickest)
    }
}
