//! Apache Kafka as a destination and as a source.
//!
//! ```text
//!   KafkaDestination::publish ──► record (address, key, headers) ──► producer (librdkafka) ──► outcome by delivery report
//!   KafkaSource::run          ──► consumer thread ──► one batch per partition ──► Intake ──► offsets of the unbroken run
//! ```
//!
//! Nothing here reads manifests or files. Configuration is plain structs, and [`Secret`] is asked whenever a client is
//! created. [`fault::classify`] decides what each error means.

mod advertised;
mod client;
pub mod config;
pub mod destination;
pub mod fault;
pub mod source;
mod stuck;
mod token;

pub use client::client_config;
pub use config::{Cluster, Compression, DestinationConfig, OffsetReset, Sasl, SourceConfig};
pub use destination::KafkaDestination;
pub use fault::{KafkaFault, classify};
pub use queuebox_core::{Secret, TlsFiles};
pub use source::KafkaSource;
pub use token::TokenSource;
