//! Whether a response that [describes the destination](queuebox_core::Fault::describes_destination) may be blamed on its
//! message.
//!
//! > Such a response uses no attempt until the destination has accepted another message.
//!
//! The first failure of a message casts doubt on the destination, and only a request that began afterwards ends that doubt.
//! So a single message waits out any outage, and one that fails while others succeed becomes a dead letter.

use tokio::time::Instant;

#[derive(Clone, Copy)]
pub enum Acceptance {
    /// No request that began since this time has succeeded.
    InDoubt(Instant),
    Proven,
}

impl Acceptance {
    pub fn is_in_doubt(self) -> bool {
        matches!(self, Self::InDoubt(_))
    }

    pub fn cast_doubt(&mut self, now: Instant) {
        if !self.is_in_doubt() {
            *self = Self::InDoubt(now);
        }
    }

    /// Takes a successful request. One that was under way when an outage began proves nothing.
    pub fn succeeded(&mut self, began: Instant) {
        if matches!(*self, Self::InDoubt(since) if since <= began) {
            *self = Self::Proven;
        }
    }
}
