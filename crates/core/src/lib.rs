//! The types and rules of QueueBox: messages, keys, lanes, leases, faults, schedules, and the ports behind which every
//! database, broker and clock of the product lives.
//!
//! This crate does no I/O, knows no async runtime and reads no clock. It depends on nothing of QueueBox; everything else
//! depends on it. Start with [`ports`]: their traits separate the engine from databases and protocols.
//!
//! ```text
//!              receive                forward                 deliver
//!   Source ──────────────► Inbox ─────────────────► Outbox ──────────────► Destination
//!             (Intake)              (one transaction)         (lanes, settle)
//! ```

pub mod age;
pub mod amqp;
pub mod attempts;
pub mod blame;
pub mod cloud_events;
pub mod ending;
pub mod expansion;
pub mod fault;
pub mod filter;
pub mod handshake;
pub mod headers;
pub mod host_list;
pub mod json;
pub mod lane;
pub mod message;
pub mod omitted_headers;
pub mod pattern;
pub mod ports;
pub mod rate;
pub mod record_key;
pub mod redact;
pub mod retry;
pub mod routing;
pub mod secret;
pub mod senders;
pub mod settings;
pub mod signature;
pub mod standard_headers;
pub mod tables;
pub mod template;
pub mod terminal;

pub use fault::{Class, ErrorText, Fault, FaultCode, Signal};
pub use lane::{Lane, LaneSet};
pub use omitted_headers::OmittedHeaders;
pub use secret::{Secret, SecretError, TlsFiles};
pub use uuid::Uuid;
