//! Google Cloud Pub/Sub over REST, and logins with the Google identity of the worker.
//!
//! ```text
//!   identity ─┬─► client ─┬─► destination ─► publish
//!             │           └─► source ──────► pull, modifyAckDeadline, acknowledge
//!             └─► tokens ──────────────────► passwords for Cloud SQL, ID tokens for HTTP
//! ```
//!
//! Nothing here repeats a request that may have arrived. The engine does, and `fault` tells it what a failure means.

mod client;
mod destination;
mod fault;
mod identity;
mod key_file;
mod source;
mod target;
mod tokens;

pub use self::{
    destination::{DestinationConfig, PubSubDestination},
    source::PubSubSource,
    tokens::{TOKEN_LIFETIME, fetch_token},
};

/// The attribute in which Google's own clients have the `traceparent`.
const GOOGLE_TRACE_PARENT: &str = "googclient_traceparent";
