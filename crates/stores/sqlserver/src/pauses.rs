//! Connects the shared [`pauses`] to their port.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::pauses::{Pause, Pauses},
};
use queuebox_sql::pauses;

use crate::{SqlServerStore, values::Args};

/// The error for a table that does not exist.
const NO_TABLE: u32 = 208;

const NO_ROWS: &str = "SELECT 1 FROM {pause} p WHERE 1 = 0";

impl SqlServerStore {
    /// Tables that were made manually may lack that of the pauses. The catalog would also hide one that we may not read.
    async fn lacks_pause_table(&self, fault: &Fault) -> bool {
        fault.code == queuebox_core::FaultCode::Schema
            && self.db.rows(&self.sql(NO_ROWS), Args::new()).await.is_err_and(|error| error.code() == Some(NO_TABLE))
    }
}

#[async_trait]
impl Pauses for SqlServerStore {
    async fn pauses(&self) -> Result<Vec<Pause>, Fault> {
        match pauses::read(self, self.names.outbox()).await {
            Err(fault) if self.lacks_pause_table(&fault).await => Ok(Vec::new()),
            read => read,
        }
    }

    async fn set_paused(&self, destination: &str, is_paused: bool, changed_by: &str) -> Result<bool, Fault> {
        match pauses::set(self, self.names.outbox(), destination, is_paused, changed_by).await {
            Err(fault) if self.lacks_pause_table(&fault).await => pauses::set_without_table(is_paused),
            changed => changed,
        }
    }
}
