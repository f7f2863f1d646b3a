//! How a finished row has ended. The columns `state`, `destination` and `last_error` say that together.

use crate::{
    message::{DROPPED, DeadCode, EXPANDED_PREFIX, State},
    ports::{endpoints::endpoint_of, history::HistoryRow},
};

/// The `last_error` of a `sent` row that matched no endpoint.
pub const NO_SUBSCRIBER: &str = "no_subscriber: no endpoint of its tenant subscribes to its topic";

/// The `last_error` of a `sent` copy that a replay has made for a destination to which its message never went.
pub const NOT_ROUTED: &str = "dropped: no route led the message to this destination when it was finished";

/// What became of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// Its destination has accepted it.
    Delivered,
    /// It was forwarded from the inbox, or a handler has finished it.
    Processed,
    /// It has a copy for each destination or endpoint, and each of those has its own ending.
    Copied,
    /// A route has dropped it.
    Dropped,
    /// It matched no endpoint.
    NoSubscriber,
    /// A user has removed its content.
    Erased,
    /// It is a dead letter, with its code if this release knows that.
    Dead(Option<DeadCode>),
}

impl Ending {
    /// The word in JSON output.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Processed => "processed",
            Self::Copied => "copied",
            Self::Dropped => "dropped",
            Self::NoSubscriber => "no_subscriber",
            Self::Erased => "erased",
            Self::Dead(_) => "dead",
        }
    }
}

impl HistoryRow {
    /// How it has ended. `None` while it waits or is in progress.
    pub fn ending(&self) -> Option<Ending> {
        let error = self.last_error.as_deref().unwrap_or_default();
        let is_dropped = self.destination.as_deref() == Some(DROPPED);
        // A user's own replay may leave the error in a row that is then delivered. A copy keeps its destination.
        let has_no_subscriber = error.starts_with("no_subscriber:") && (is_dropped || self.parent_id.is_some());
        let is_dropped = is_dropped || (self.parent_id.is_some() && error.starts_with("dropped:"));
        Some(match self.state {
            State::Pending | State::Processing => return None,
            State::Dead => Ending::Dead(self.code()),
            _ if self.is_erased() => Ending::Erased,
            State::Processed => Ending::Processed,
            State::Sent if error.starts_with(EXPANDED_PREFIX) => Ending::Copied,
            State::Sent if has_no_subscriber => Ending::NoSubscriber,
            State::Sent if is_dropped => Ending::Dropped,
            State::Sent => Ending::Delivered,
        })
    }

    /// Whether it has got copies. That stays true when those are deleted.
    pub fn is_copied(&self) -> bool {
        self.ending() == Some(Ending::Copied)
    }

    /// Whether it is `sent` although it went nowhere.
    pub fn is_dropped(&self) -> bool {
        matches!(self.ending(), Some(Ending::Dropped | Ending::NoSubscriber))
    }

    /// The code at the start of `last_error`.
    pub fn code(&self) -> Option<DeadCode> {
        DeadCode::of(self.last_error.as_deref()?)
    }

    /// The id of the customer's endpoint that it goes to.
    pub fn endpoint(&self) -> Option<&str> {
        endpoint_of(self.destination.as_deref())
    }
}
