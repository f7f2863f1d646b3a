//! What a worker tells the others about its late messages: facts without keys or errors' texts, of which `queuebox-admin`
//! makes causes. Workers of other releases read them, so add fields and obstacles, but never change one.

use std::time::Duration;

use queuebox_core::Uuid;
use serde::{Deserialize, Serialize};

/// Messages that wait for less are simply on their way.
pub const LATE: Duration = Duration::from_secs(5);
/// The number of failing messages that are named for each Destination.
pub const FAILING_NAMED: usize = 3;

/// The late messages of one worker for one Destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LateMessages {
    /// `None` for messages that are not routed yet.
    pub destination: Option<String>,
    /// What holds them back.
    pub obstacle: Option<Obstacle>,
    /// The number of queues whose first message has failed.
    pub failing: usize,
    /// Those of these messages that have the most behind them.
    pub failing_examples: Vec<Uuid>,
    /// The queues whose first message was never tried.
    pub overdue: Option<Overdue>,
    /// More rows wait than were read.
    pub is_cut: bool,
}

/// Queues whose first message has been due for a while, and was never tried.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Overdue {
    /// Their number.
    pub queues: usize,
    /// The last message of the longest one. It is likely to be still waiting when another worker asks for it.
    pub message: Uuid,
    /// That message waits for an earlier one.
    pub is_blocked: bool,
    /// The first message of its queue waits for the receiver's response.
    pub is_in_flight: bool,
}

/// What holds back a worker's messages at a Destination. Pauses are missing, because every worker knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind")]
pub enum Obstacle {
    /// It cannot be reached, or its broker stores nothing. The error is fit for routes without a login.
    Unavailable { error: String },
    /// Its circuit breaker is open, after this error.
    BreakerOpen { error: String },
    /// Its receiver has sent `Retry-After`.
    Throttled,
    /// Its receiver has refused requests, so it gets fewer. The error is the last one.
    Slowed { error: String },
    /// Groups wait for their breaker or for `Retry-After`.
    GroupsHeld,
    /// The endpoints of a tenant cannot be read.
    EndpointsUnreadable,
    /// `limits.requestsPerSecond`.
    Rate,
    /// `limits.maxInFlight`.
    MaxInFlight,
    /// A group has its whole share of that.
    GroupShare,
    /// `outbox.maxInFlight`.
    WorkerMaxInFlight,
    /// `outbox.maxInFlightBytes`.
    Memory,
    /// A batch has failed, and waits to be sent again.
    PausedBatch,
    /// The worker is short of processor time.
    Processor,
    /// An obstacle of a later release.
    #[serde(other)]
    Unknown,
}
