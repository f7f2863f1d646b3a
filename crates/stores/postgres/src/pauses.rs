//! Connects the shared [`pauses`] to their port.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::pauses::{Pause, Pauses},
};
use queuebox_sql::pauses;

use crate::PostgresStore;

#[async_trait]
impl Pauses for PostgresStore {
    async fn pauses(&self) -> Result<Vec<Pause>, Fault> {
        pauses::read(self, self.names.outbox()).await
    }

    async fn set_paused(&self, destination: &str, is_paused: bool, changed_by: &str) -> Result<bool, Fault> {
        let has_changed = pauses::set(self, self.names.outbox(), destination, is_paused, changed_by).await?;
        self.wake_workers().await;
        Ok(has_changed)
    }
}
