//! Makes the allocators return large blocks to the system, for large webhooks on SQLite.
//!
//! SQLite uses the allocator of the C library, and the worker has its own. Each keeps freed blocks that the other cannot
//! use, and the C library does so for each connection. That doubles the memory for large webhooks. Both read their
//! settings from the environment when the process starts, and only unsafe code could change them later.

use std::{env, io, os::unix::process::CommandExt, process::Command};

use queuebox_api::checked::{DatabaseServer, Relay};

use crate::{manifests::Given, memory_limit};

const SETTINGS: [(&str, &str); 2] = [("MALLOC_MMAP_THRESHOLD_", "262144"), ("MIMALLOC_ARENA_RESERVE", "0")];

/// Replaces this process by one with the [`SETTINGS`], if the Relay needs them. A user's own values stay.
pub(super) fn restart_if_needed(relay: &Relay, given: &Given) -> io::Result<()> {
    let is_sqlite = matches!(relay.database.server, DatabaseServer::Sqlite { .. });
    let has_large_bodies =
        memory_limit::current().is_some_and(|limit| memory_limit::is_large_body(relay.inbox.max_body_bytes, limit));
    let missing: Vec<_> = SETTINGS.into_iter().filter(|(name, _)| env::var_os(name).is_none()).collect();
    if is_sqlite && has_large_bodies && !missing.is_empty() && can_be_read_again(given) {
        return Err(Command::new(env::current_exe()?).args(env::args_os().skip(1)).envs(missing).exec());
    }
    Ok(())
}

/// Whether none of the manifests has come through a pipe.
fn can_be_read_again(given: &Given) -> bool {
    let mut paths = given.files.iter().chain(given.config.iter().flatten());
    !given.reads_standard_input() && paths.all(|path| path.is_file() || path.is_dir())
}
