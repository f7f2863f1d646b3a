//! When the backlog of a table is counted next.

use std::time::Duration;

use tokio::time::Instant;

use crate::budget;

/// Rows of a gauge are counted up to this; beyond it "many" is enough.
pub const COUNT_BOUND: u64 = 100_000;
/// Counts that are older than 30 seconds are reported as a problem.
const PAUSE_MAX: Duration = Duration::from_secs(20);

/// Keeps `pendingGaugeInterval`, unless counting is so expensive that the [`budget`] asks for up to four times as long.
pub(super) struct CountSchedule {
    interval: Duration,
    last_took: Duration,
    pub next: Instant,
}

impl CountSchedule {
    pub fn new(interval: Duration) -> Self {
        Self { interval, last_took: Duration::ZERO, next: Instant::now() }
    }

    /// A count that `began` then has just found `rows`, or has failed. Returns by how much the next one is postponed.
    pub fn counted(&mut self, began: Instant, rows: Option<u64>) -> Duration {
        // A single slow count may only have waited for a lock.
        let took = began.elapsed().min(std::mem::replace(&mut self.last_took, began.elapsed()));
        let is_expensive = rows.is_some_and(|rows| budget::is_expensive(rows, took));
        let rest = budget::rest_after(took, PAUSE_MAX.min(self.interval.saturating_mul(4)));
        let postponed = if is_expensive { rest.saturating_sub(self.interval) } else { Duration::ZERO };
        self.next = began + self.interval + postponed;
        postponed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_counts_that_stay_expensive_are_postponed() {
        let mut schedule = CountSchedule::new(Duration::from_secs(5));
        for (ms, rows, pause) in [(9_000, 10, 5), (40, 10, 5), (40, 100_000, 12), (900, 10, 5), (900, 10, 20)] {
            let began = Instant::now();
            tokio::time::advance(Duration::from_millis(ms)).await;
            schedule.counted(began, Some(rows));
            assert_eq!((schedule.next - began).as_secs(), pause, "{rows} rows in {ms} ms");
        }
    }
}
