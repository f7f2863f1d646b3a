//! Whether the worker is short of processor time.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

/// Time over which the usage is averaged.
const WINDOW: Duration = Duration::from_secs(5);
/// Share of one core from which a worker is busy. Its dispatcher cannot use a second one.
const BUSY: f64 = 0.8;

/// Totals since the start of the process.
#[derive(Debug, Clone, Copy, Default)]
pub struct ProcessorTime {
    /// For how long its threads have worked.
    pub worked: Duration,
    /// For how long it has been at its CPU limit.
    pub at_limit: Duration,
}

/// The program supplies this clock, so that the load of the machine cannot change a simulated world.
pub type ProcessorClock = Arc<dyn Fn() -> ProcessorTime + Send + Sync>;

/// A worker is busy if its threads work for most of the time, or if it is mostly at its CPU limit. The threads alone do
/// not show a limit, because a thread that is held back as it wakes up still counts as idle.
pub struct Usage {
    clock: ProcessorClock,
    window_began: Instant,
    /// The totals at the start of the window.
    before: ProcessorTime,
    is_busy: bool,
}

impl Usage {
    pub fn new(clock: Option<ProcessorClock>, now: Instant) -> Self {
        let clock = clock.unwrap_or_else(|| Arc::new(ProcessorTime::default));
        Self { window_began: now, before: clock(), clock, is_busy: false }
    }

    /// Whether the worker was busy in the last complete window.
    pub fn is_busy(&mut self, now: Instant) -> bool {
        if now >= self.window_began + WINDOW {
            let (totals, before) = ((self.clock)(), self.before);
            let busy_for =
                totals.worked.saturating_sub(before.worked).max(totals.at_limit.saturating_sub(before.at_limit));
            self.is_busy = busy_for >= (now - self.window_began).mul_f64(BUSY);
            (self.window_began, self.before) = (now, totals);
        }
        self.is_busy
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn a_worker_is_busy_after_a_window_with_most_of_a_core() {
        let (start, totals) = (Instant::now(), Arc::new(Mutex::new(ProcessorTime::default())));
        let read = totals.clone();
        let mut usage = Usage::new(Some(Arc::new(move || *read.lock())), start);
        let mut after = |seconds, worked| {
            totals.lock().worked = Duration::from_secs(worked);
            usage.is_busy(start + Duration::from_secs(seconds))
        };
        assert_eq!([after(2, 2), after(10, 9), after(11, 9), after(20, 11)], [false, true, true, false]);
    }
}
