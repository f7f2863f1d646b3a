//! Connects the shared [`pauses`] to their port.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::pauses::{Pause, Pauses},
};
use queuebox_sql::pauses;
use sqlx::SqliteConnection;

use crate::{SqliteStore, classify};

const IS_THERE: &str = "SELECT EXISTS (SELECT 1 FROM pragma_table_xinfo('queuebox_pause'))";

impl SqliteStore {
    /// Tables of earlier releases have none for pauses. It may be created while workers run.
    pub(crate) async fn can_pause(&self, connection: &mut SqliteConnection) -> Result<bool, sqlx::Error> {
        sqlx::query_scalar(IS_THERE).fetch_one(connection).await
    }

    async fn has_pause_table(&self) -> Result<bool, Fault> {
        let mut session = self.read(None).await?;
        let is_there = self.can_pause(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await.map(|()| is_there)
    }
}

#[async_trait]
impl Pauses for SqliteStore {
    async fn pauses(&self) -> Result<Vec<Pause>, Fault> {
        if !self.has_pause_table().await? {
            return Ok(Vec::new());
        }
        pauses::read(self, self.names().outbox()).await
    }

    async fn set_paused(&self, destination: &str, is_paused: bool, changed_by: &str) -> Result<bool, Fault> {
        if !self.has_pause_table().await? {
            return pauses::set_without_table(is_paused);
        }
        pauses::set(self, self.names().outbox(), destination, is_paused, changed_by).await
    }
}
