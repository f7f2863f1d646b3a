//! The two phases in which a throttle sends less and more than is accepted.
//!
//! A worker that slows down alone is refused as often as before. So all workers, and all groups, change phase together by
//! the clock of the database.

use std::time::Duration;

use tokio::time::Instant;

/// Most rate limits count by the second, so a phase is longer than that.
const PHASE: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Low,
    High,
}

/// The time of the database at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cycle {
    at: Instant,
    since_epoch: Duration,
}

impl Cycle {
    pub fn new(at: Instant, since_epoch: Duration) -> Self {
        Self { at, since_epoch }
    }

    /// The phase at a moment, and when it ends.
    pub(super) fn phase(self, moment: Instant) -> (Phase, Instant) {
        let time = (self.since_epoch + (moment - self.at)).saturating_sub(self.at - moment).as_nanos();
        let phase = if (time / PHASE.as_nanos()).is_multiple_of(2) { Phase::Low } else { Phase::High };
        (phase, moment + PHASE - Duration::from_nanos_u128(time % PHASE.as_nanos()))
    }
}
