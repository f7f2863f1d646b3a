//! Limits evaluations by the processor time that they use, so that a busy or stopped machine changes no result.
//!
//! The library knows only a limit of wall time, and safe code can read the processor time of its own thread only. So an
//! evaluation that the library ends before it has had its processor time begins again, with twice the wall time.

use std::time::Duration;

use jsonata_core::evaluator::EvaluatorError;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

/// An evaluation is slow when this many tries have used up their processor time. One proves too little: a virtual
/// machine may count a pause of its host as work.
const FULL_TRIES: u32 = 2;

/// Calls `try_within` with a limit of wall time until it has a result, or has proved to need more than `limit`.
pub(super) fn within_processor_time<T>(
    limit: Duration,
    mut try_within: impl FnMut(Duration) -> Result<T, EvaluatorError>,
) -> Result<T, EvaluatorError> {
    let (mut wall_time, mut full_tries) = (limit, 0);
    loop {
        let began = read(ClockId::ThreadCPUTime);
        let result = try_within(wall_time);
        let is_time_out = result.as_ref().is_err_and(|error| error.code() == Some("D1012"));
        if !is_time_out {
            return result;
        }
        if read(ClockId::ThreadCPUTime).saturating_sub(began) < limit {
            wall_time = wall_time.saturating_mul(2);
            continue;
        }
        full_tries += 1;
        if full_tries == FULL_TRIES {
            return result;
        }
    }
}

/// Measures an evaluation from another thread. It stands still while the process gets no processor.
pub(super) struct Stopwatch {
    began: Instant,
    processor_time: Duration,
}

impl Stopwatch {
    pub(super) fn start() -> Self {
        Self { began: Instant::now(), processor_time: read(ClockId::ProcessCPUTime) }
    }

    pub(super) fn elapsed(&self) -> Duration {
        read(ClockId::ProcessCPUTime).saturating_sub(self.processor_time).min(self.began.elapsed())
    }
}

/// Resolves when the process has run for at least `length`.
pub(super) async fn runs_for(length: Duration) {
    const LOOK_EVERY: Duration = Duration::from_secs(1);
    // Most evaluations end before the first look, and so save a call of the kernel.
    tokio::time::sleep(LOOK_EVERY).await;
    let stopwatch = Stopwatch::start();
    while stopwatch.elapsed() < length {
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn read(clock: ClockId) -> Duration {
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}
