//! The PostgreSQL store against real servers.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod applications;
mod direct_forward;
mod earlier_14;
mod harness;
mod hazards;
mod large;
mod listed;
mod names;
mod old_snapshots;
mod plans;
mod pooled;
mod proxies;
mod read_bytes;
mod retention;
mod scripts;
mod server;
mod takeover;
mod unreadable;
mod version_11;
mod worker;

/// The contract of the store ports.
mod contract {
    use crate::harness::PostgresHarness;
    queuebox_conformance::store_tests!(PostgresHarness);
    queuebox_conformance::store_tests!(PostgresHarness, concurrent writers);
}
