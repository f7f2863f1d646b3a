//! Everything between the tables and the connectors.
//!
//! ```text
//!               worker               starts the tasks, holds the lease, and watches over both ways
//!          ┌──────┴──────┐
//!        inbox         outbox        the way in and the way out, which don't import each other
//!          └──────┬──────┘
//!   config, lease, expression, …     what both use
//! ```
//!
//! Imports run downwards only, which `cargo xtask arch` checks.

mod budget;
pub mod cloud_events;
pub mod condition;
pub mod config;
pub mod expression;
pub mod ids;
pub mod inbox;
pub mod json;
pub mod late;
pub mod lease;
pub mod memory;
pub mod metrics;
pub mod outbox;
pub mod pages;
pub mod retention;
pub mod source_events;
pub mod spans;
pub mod tail;
pub mod transform;
pub mod trouble;
pub mod worker;

pub use outbox::changes::find_changes;
