//! Makes the allocators return large blocks to the system, for large messages on SQLite.
//!
//! SQLite uses the allocator of the C library, and the worker has its own. Each keeps freed blocks that the other cannot
//! use, and the C library does so for each connection. That doubles the memory for large messages. Both read their
//! settings from the environment when the process starts, and only unsafe code could change them later.

use std::{env, io, os::unix::process::CommandExt, process::Command};

use queuebox_api::checked::{DatabaseServer, Relay};

use crate::{manifests::Given, memory_limit};

const SETTINGS: [(&str, &str); 2] = [("MALLOC_MMAP_THRESHOLD_", "262144"), ("MIMALLOC_ARENA_RESERVE", "0")];

/// Replaces this process by one with the [`SETTINGS`], if the Relay needs them. A user's own values stay.
pub(super) fn restart_if_needed(relay: &Relay, given: &Given) -> io::Result<()> {
    let Some(limit) = memory_limit::current() else { return Ok(()) };
    let missing = missing_settings(relay, limit);
    if !missing.is_empty() && can_be_read_again(given) {
        return Err(Command::new(env::current_exe()?).args(env::args_os().skip(1)).envs(missing).exec());
    }
    Ok(())
}

/// Lowers the size of webhooks if the process lacks the [`SETTINGS`]: with piped manifests, or after a reload.
pub(super) fn fit_without_settings(relay: &mut Relay, limit: u64) {
    let missing = missing_settings(relay, limit);
    let body_max = memory_limit::body_max_with_kept_blocks(limit);
    if missing.is_empty() || relay.inbox.max_body_bytes <= body_max {
        return;
    }
    let variables: Vec<String> = missing.iter().map(|(name, value)| format!("{name}={value}")).collect();
    tracing::warn!(
        bytes = body_max,
        memory_limit = limit,
        "inbox.maxBodySize is lowered to fit into the memory limit; larger webhooks get 413 until you start the \
         worker with {}",
        variables.join(" ")
    );
    relay.inbox.max_body_bytes = body_max;
}

/// Returns the [`SETTINGS`] that the Relay needs and this process lacks.
fn missing_settings(relay: &Relay, limit: u64) -> Vec<(&'static str, &'static str)> {
    let is_sqlite = matches!(relay.database.server, DatabaseServer::Sqlite { .. });
    let largest = relay.inbox.max_body_bytes.max(relay.outbox.max_payload_bytes);
    let are_needed = is_sqlite && memory_limit::is_large_body(largest, limit);
    SETTINGS.into_iter().filter(|(name, _)| are_needed && env::var_os(name).is_none()).collect()
}

/// Whether none of the manifests has come through a pipe.
fn can_be_read_again(given: &Given) -> bool {
    let mut paths = given.files.iter().chain(given.config.iter().flatten());
    !given.reads_standard_input() && paths.all(|path| path.is_file() || path.is_dir())
}
