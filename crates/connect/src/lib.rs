//! What connectors share: connecting to the addresses of a name, reconnecting destinations and sources with back-off,
//! the health of a source, and ids against duplicates. TLS has a crate of its own, `queuebox-tls`.

mod addresses;
mod attributes;
mod health;
mod inbox;
mod message_id;
mod outages;
mod session;
mod source;

pub use addresses::{Unreachable, connect_to_any};
pub use attributes::message_attributes;
pub use health::Health;
pub use inbox::{admit_through_outage, inbox_outage, not_stored, until_writable};
pub use message_id::{MessageId, MessageIds};
pub use outages::{CONNECTION_LOST, locate_outage};
pub use session::{Caller, NoSession, Reconnecting, Session};
pub use source::{End, Receive, STOP_GRACE, run_source};
