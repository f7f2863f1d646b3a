//! NATS as a source (JetStream only) and as a destination (JetStream by default).
//!
//! ```text
//!   NatsDestination::publish ──► destination (subject, headers, limits) ──► JetStream acknowledgement, or a plain write
//!   NatsSource::run          ──► link, durable, pull ──► Intake of the engine ──► ack, or nak and a pause
//! ```
//!
//! The connector recovers by itself: it drops a client whose connection is lost, and opens a new one with the current
//! credentials and certificates. The client library can reconnect too, but it keeps the old certificates, and it sends
//! queued messages whose outcome is already reported.
//!
//! Invariants:
//! - A publish is `Ok` only after the stream's acknowledgement. Without JetStream it is `Ok` once written (contract
//!   7.5).
//! - A received message is acknowledged only after the intake stored it (contract 6.7).
//! - Every wait ends: connecting within [`config::CONNECT_TIMEOUT`], publishing within the destination's time-out.

pub mod config;
mod destination;
pub mod fault;
mod link;
mod login;
mod look_up;
mod permission;
mod source;
mod subjects;

pub use config::{ConnectionConfig, DestinationConfig, Login, SourceConfig};
pub use destination::NatsDestination;
pub use fault::{Error, classify};
pub use queuebox_core::{Secret, TlsFiles};
pub use source::NatsSource;
