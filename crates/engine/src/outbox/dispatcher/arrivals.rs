//! Tells a stream of messages from lone ones, by the rate at which the outbox grows.
//!
//! Lone messages are announced by notifications. A stream is polled for instead: on PostgreSQL, a commit that notifies
//! holds a lock of the whole server until it is flushed, so frequent ones would wait for each other.

use std::time::Duration;

use tokio::time::Instant;

/// Rows per second at which a stream begins. Commits of 5 ms then hold the lock for less than a tenth of the time.
const STREAM_BEGINS: f64 = 19.0;
/// The rate at which it ends. It is lower, because each change is a write to the database.
const STREAM_ENDS: f64 = 15.0;
/// A stream also ends after this time without a row.
const SILENCE: Duration = Duration::from_millis(125);
/// The time constant of the moving average.
const MEMORY: Duration = Duration::from_millis(500);
/// The highest rate that is told apart.
const FAST: f64 = 750.0;

/// The moving average of new rows per second. It is taken from `sequence`, so the rows of other workers count too.
pub struct Arrivals {
    /// The highest `sequence` that a scan has passed, and since when.
    cursor: i64,
    moved_at: Instant,
    rate: f64,
    is_stream: bool,
}

impl Arrivals {
    pub fn new(now: Instant) -> Self {
        Self { cursor: i64::MIN, moved_at: now, rate: 0.0, is_stream: false }
    }

    /// Returns whether rows have arrived.
    pub fn scanned_up_to(&mut self, cursor: i64, now: Instant) -> bool {
        if cursor == self.cursor {
            return false;
        }
        // The first row that a worker sees, and the first after a restore, count as one.
        let rows = u32::try_from(cursor.saturating_sub(self.cursor)).unwrap_or(1);
        let elapsed = (now - self.moved_at).max(Duration::from_micros(1));
        let weight = 1.0 - (-elapsed.div_duration_f64(MEMORY)).exp();
        self.rate += weight * (f64::from(rows) / elapsed.as_secs_f64() - self.rate);
        // The bound lets the average forget a large import soon.
        self.rate = self.rate.min(FAST);
        self.is_stream = self.rate >= if self.is_stream { STREAM_ENDS } else { STREAM_BEGINS };
        self.cursor = cursor;
        self.moved_at = now;
        true
    }

    pub fn is_stream(&self, now: Instant) -> bool {
        self.is_stream && now < self.moved_at + SILENCE
    }

    /// The rate at the last arrival, from 0 to 1.
    pub fn speed(&self) -> f64 {
        self.rate / FAST
    }
}
