//! Replaces `servers` in the program of `./dev run`, which has only SQLite.

use std::sync::Arc;

use queuebox_api::{SecretResolver, checked};
use queuebox_core::Fault;

use super::{Address, Opened};

pub(super) async fn open(_: &checked::Relay, _: &Arc<dyn SecretResolver>) -> Result<Opened, Fault> {
    Err(Fault::misconfigured("database_kind", "this program was built only for SQLite; run ./dev build"))
}

/// Returns `None`, because SQLite has no address.
pub fn database_address(_: &checked::Relay, _: &Arc<dyn SecretResolver>) -> Option<String> {
    None
}

/// Returns no address, because SQLite has none.
///
/// # Errors
/// None.
pub fn database_addresses(_: &checked::Relay, _: &Arc<dyn SecretResolver>) -> Result<Vec<Address>, Fault> {
    Ok(Vec::new())
}
