//! RabbitMQ as a source and as a destination.
//!
//! ```text
//!   RabbitDestination::publish ──► destination (address, properties, limits) ──► session ──► pipe (one confirm per row)
//!   RabbitSource::run          ──► link, consumer ──► Intake of the engine ──► ack, or nack with requeue and a pause
//! ```
//!
//! The connector recovers by itself: it drops a failed connection or channel and opens a new one, with the current
//! credentials and certificates. The client library can recover too, but it would repeat publishes whose outcome is
//! already reported, and it keeps the old credentials.
//!
//! Invariants:
//! - A publish is `Ok` only after its own confirm, and never when the broker returned it (contract 7.5).
//! - A received message is acknowledged only after the intake stored it (contract 6.7).
//! - Every wait ends: connecting within [`config::CONNECT_TIMEOUT`], publishing within the destination's time-out.

pub mod config;
mod confirm_channel;
mod destination;
pub mod fault;
mod frames;
mod link;
mod source;
mod stream;
mod throttle;
mod transport;
mod values;

pub use config::{BrokerUrl, ConnectionConfig, DeliveryMode, DestinationConfig, ExchangeType, SourceConfig};
pub use destination::RabbitDestination;
pub use fault::{Error, classify};
pub use queuebox_core::{Secret, TlsFiles};
pub use source::RabbitSource;
