//! The ports: what the engine asks of databases, brokers and receivers.
//!
//! All of them are shaped for four databases and four protocols at once: batch-first (one round trip per call), no SQL
//! type in a signature, every lease and due time computed by the database. Each backend runs the same suite of
//! `queuebox-conformance` against its real server.

pub mod blocker;
pub mod cleanup;
pub mod destination;
pub mod endpoints;
pub mod erasure;
pub mod history;
pub mod inbox;
pub mod insert;
pub mod lanes;
pub mod outbox;
pub mod pauses;
pub mod pull;
pub mod records;
pub mod schema;
pub mod source;
pub mod triggers;
pub mod undelivered;
pub mod vanishing;
pub mod waiting;

pub use destination::{Delivery, Destination};
pub use history::MessageHistory;
pub use inbox::{Admitted, Inbox};
pub use lanes::{Fence, Lanes, Scope};
pub use outbox::Outbox;
pub use pauses::Pauses;
pub use records::Record;
pub use source::{Admission, Intake, Received, Source};

/// A whole database of QueueBox: both tables, the lanes of its workers, pauses, and its finished rows.
pub trait Store: Outbox + Inbox + Lanes + Pauses + MessageHistory + schema::Schema {}

impl<T: Outbox + Inbox + Lanes + Pauses + MessageHistory + schema::Schema> Store for T {}
