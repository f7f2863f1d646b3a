//! Whether QueueBox has its tables at a place.

use std::pin::Pin;

use queuebox_core::Fault;
use queuebox_sql::connection_string::place::Place;

use crate::{SqlServerConfig, SqlServerStore, error::Error, values::Args};

const WORKER_TABLE: &str = "SELECT 1 WHERE OBJECT_ID(N'{worker}') IS NOT NULL";

impl SqlServerConfig {
    /// The same configuration for another place.
    #[must_use]
    pub fn at(mut self, place: &Place) -> Self {
        place.lead(&mut self.target);
        self.schema.clone_from(&place.schema);
        self
    }

    /// Connects, and looks for a table that every installation has and no application.
    ///
    /// The future is boxed, because each crate that awaits an `async fn` would compile the driver's login again.
    pub fn has_tables(self) -> Pin<Box<dyn Future<Output = Result<bool, Fault>> + Send>> {
        Box::pin(async move {
            let store = SqlServerStore::open(self)?;
            let found = async {
                drop(store.db.conn_or_reason().await?);
                Ok::<_, Error>(!store.db.rows(&store.sql(WORKER_TABLE), Args::new()).await?.is_empty())
            };
            let found = found.await;
            store.db.close();
            Ok(found?)
        })
    }
}
