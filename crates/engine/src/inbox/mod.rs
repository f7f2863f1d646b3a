//! Takes messages in, and moves them on to the outbox table.
//!
//! ```text
//!   Source ──► intake ──► inbox table ──► forward ──► outbox table
//!                              └──► the application's handlers
//! ```
//!
//! Both steps tell an [`observer`] what they have done. Metrics and the [`source_activity`] are made from that.

mod attributes;
mod fallback_key;
pub mod forward;
pub mod intake;
pub mod observer;
pub mod publish_time;
pub mod rejected_webhooks;
pub mod source_activity;
