//! Opens the database of a Relay for a command that reads or changes its messages.

use std::sync::Arc;

use anyhow::Context;
use queuebox::memory_limit;
use queuebox_catalog::open_store;
use queuebox_core::{message::State, ports::Store};
use queuebox_engine::{find_changes, memory::MemoryLimit};

use crate::manifests::Loaded;

/// Opens the store and checks its tables. From then on, the command reads only the payloads that it has room for.
pub async fn checked_store(loaded: &Loaded) -> anyhow::Result<Arc<dyn Store>> {
    loaded.needs_database()?;
    if let Some(limit) = memory_limit::current() {
        MemoryLimit(limit).make_current();
    }
    let store = open_store(&loaded.relay, &loaded.secrets).await?.store;
    store.check().await.context("cannot use the database")?;
    find_changes(store.as_ref(), loaded.relay.holdings(), &[State::Dead]).await;
    Ok(store)
}
