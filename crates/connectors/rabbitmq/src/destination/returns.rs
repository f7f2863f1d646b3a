//! With `mandatory: false`, the broker is still asked to return what it cannot route, so that it can be counted.

use std::time::Duration;

use queuebox_core::ports::destination::Unrouted;
use tokio::time::Instant;

use crate::fault::Error;

const WARN_EVERY: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Returns {
    pub counts: Unrouted,
    warned_at: Option<Instant>,
}

impl Returns {
    /// Counts the outcome of a publish, and turns a returned message into a success.
    pub fn accept(&mut self, outcome: Result<(), Error>) -> Result<(), Error> {
        let Err(Error::Returned { exchange, .. }) = outcome else {
            return outcome.inspect(|()| self.counts = Unrouted { in_a_row: 0, has_routed: true, ..self.counts });
        };
        self.counts.total += 1;
        self.counts.in_a_row += 1;
        if self.counts.affects_all() && self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                exchange,
                count = self.counts.in_a_row,
                "the last messages have reached no queue, and count as sent"
            );
        }
        Ok(())
    }
}
