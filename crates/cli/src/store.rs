//! Opens the database of a Relay for a command that reads or changes its messages.

use std::sync::Arc;

use anyhow::Context;
use queuebox_catalog::open_store;
use queuebox_core::ports::Store;

use crate::manifests::Loaded;

/// Opens the store and checks its tables.
pub async fn checked_store(loaded: &Loaded) -> anyhow::Result<Arc<dyn Store>> {
    loaded.needs_database()?;
    let store = open_store(&loaded.relay, &loaded.secrets).await?.store;
    store.check().await.context("cannot use the database")?;
    Ok(store)
}
