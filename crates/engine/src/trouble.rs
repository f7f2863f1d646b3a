//! What is wrong with a Destination as a whole, as one worker sees it.
//!
//! > The state of a Destination is the worst that any worker sees.
//!
//! A single key has a single worker, so the others learn of its outage only from that worker's record. Workers of other
//! releases read these types, so add fields and kinds, but never change one.

use serde::{Deserialize, Serialize};

/// The trouble of one worker with one Destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// What is wrong.
    pub kind: TroubleKind,
    /// The summary of the last failure. It is fit for routes without a login.
    pub error: String,
}

/// The kinds of trouble, the worst one last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TroubleKind {
    /// Requests are under way, and none gets a response.
    Silent,
    /// Every attempt since the last success has failed.
    Failing,
    /// The same for so long, or for so many endpoints, that single messages can't explain it.
    AlwaysFailing,
    /// Its receiver has sent `Retry-After`.
    Throttled,
    /// Its circuit breaker is open.
    BreakerOpen,
    /// It cannot be reached, or its broker stores nothing.
    Unavailable,
    /// A kind of a later release.
    #[serde(other)]
    Unknown,
}
