//! Connects the shared [`pauses`] to their port.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::pauses::{Pause, Pauses},
};
use queuebox_sql::pauses;

use crate::{PostgresStore, db::Args, error::Error};

const IS_THERE: &str = "SELECT 1 WHERE to_regclass('{pause}') IS NOT NULL";

impl PostgresStore {
    /// A table that was missing at the start is looked for each time: it may be created while workers run.
    async fn can_pause(&self) -> Result<bool, Error> {
        if !self.tables.get().layout.has_pause_table {
            if self.db.rows(&self.sql(IS_THERE), Args::new()).await?.is_empty() {
                return Ok(false);
            }
            self.tables.amend(|layout| layout.has_pause_table = true);
        }
        Ok(true)
    }
}

#[async_trait]
impl Pauses for PostgresStore {
    async fn pauses(&self) -> Result<Vec<Pause>, Fault> {
        if !self.can_pause().await? {
            return Ok(Vec::new());
        }
        pauses::read(self, self.names.outbox()).await
    }

    async fn set_paused(&self, destination: &str, is_paused: bool, changed_by: &str) -> Result<bool, Fault> {
        if !self.can_pause().await? {
            return pauses::set_without_table(is_paused);
        }
        let has_changed = pauses::set(self, self.names.outbox(), destination, is_paused, changed_by).await?;
        self.wake_workers().await;
        Ok(has_changed)
    }
}
