//! Remembers whether `queuebox_worker` has the column `health`.
//!
//! Migration 18 adds it. Users of tables without migrations may add it at any time, or never.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How often a missing column is looked for.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// The result and the time of the last look.
#[derive(Default)]
pub struct HealthColumn(Mutex<Option<(bool, Instant)>>);

impl HealthColumn {
    /// Whether the column exists. `look` runs only if the database has to be asked.
    pub async fn exists<E>(&self, look: impl Future<Output = Result<bool, E>>) -> Result<bool, E> {
        let known = self.0.lock().filter(|(exists, at)| *exists || at.elapsed() < LOOK_EVERY);
        if let Some((exists, _)) = known {
            return Ok(exists);
        }
        let exists = look.await?;
        *self.0.lock() = Some((exists, Instant::now()));
        Ok(exists)
    }

    /// Makes the next call ask the database, because the tables may have changed.
    pub(crate) fn forget(&self) {
        *self.0.lock() = None;
    }
}
