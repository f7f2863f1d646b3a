//! The results of the survey of the outbox, and how its rows add up to them.

pub mod held;
pub mod startable;

use queuebox_core::Uuid;
use tokio::time::Instant;

use self::{held::HeldKeys, startable::Count};
use crate::late::LateMessages;

/// A message that has been due for less is on its way.
pub const OVERDUE_US: i64 = 1_000_000;

#[derive(Clone, Default)]
pub struct Surveyed {
    pub stall: Option<OutboxStall>,
    pub late: Vec<LateMessages>,
    pub held: HeldKeys,
    pub startable: Count,
}

/// Messages of the outbox that could start, and don't.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxStall {
    /// The oldest of them.
    pub message: Uuid,
    /// Its destination. `None` if it is not routed yet.
    pub destination: Option<String>,
    /// When it was first seen.
    pub since: Instant,
}
