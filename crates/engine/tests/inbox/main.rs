//! The inbox half of the engine on ports in memory, under tokio's paused clock.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "helpers of tests are tests")]

mod admissions;
mod attributes;
mod bodies;
mod direct_forward;
mod encodings;
mod fake;
mod forwarder;
mod intake;
mod jsonata_suite;
mod key_conflict;
mod late_webhooks;
mod other_messages;
mod outages;
mod poison;
mod properties;
mod retention;
mod unfinished_expressions;
