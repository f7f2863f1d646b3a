//! Connects the shared [`pauses`] to their port.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::pauses::{Pause, Pauses},
};
use queuebox_sql::pauses;

use crate::SqlServerStore;

#[async_trait]
impl Pauses for SqlServerStore {
    async fn pauses(&self) -> Result<Vec<Pause>, Fault> {
        pauses::read(self, self.names.outbox()).await
    }

    async fn set_paused(&self, destination: &str, is_paused: bool, changed_by: &str) -> Result<bool, Fault> {
        pauses::set(self, self.names.outbox(), destination, is_paused, changed_by).await
    }
}
