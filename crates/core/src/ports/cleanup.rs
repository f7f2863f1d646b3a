//! Deletes finished rows that are old enough, or too many (contract 11).

use async_trait::async_trait;
use uuid::Uuid;

use super::{lanes::Scope, outbox::PruneRule};
use crate::{Fault, message::State};

/// What the routes need to know of a dead letter to say whether it holds its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Routed {
    pub topic: String,
    pub destination: Option<String>,
    pub is_child: bool,
}

/// Says whether a dead letter holds its key. It is asked only about those that have a key and can block it.
pub type HoldsKey = Box<dyn FnMut(&Routed) -> bool + Send + Sync>;

/// The rows that a [`Cleanup`] deletes.
pub struct CleanupTarget {
    pub table: Scope,
    /// Nothing is deleted unless this is a finished state of the table.
    pub state: State,
    /// A count applies only to the outbox.
    pub rule: PruneRule,
    /// The most rows of one transaction.
    pub batch_size: u32,
    /// For dead letters of the outbox. Those that hold their keys are neither deleted nor counted.
    pub holds_key: Option<HoldsKey>,
}

/// A row that the database did not delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Skipped {
    pub id: Uuid,
    pub reason: String,
}

/// What a step did.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Step {
    /// The number of rows that it deleted.
    pub deleted: u64,
    pub skipped: Vec<Skipped>,
    /// The pass is over, and the next step begins another one.
    pub is_last: bool,
}

/// Makes passes over the rows of one target. Later passes use what earlier ones have learned about the table.
///
/// Age is by `updated_at` in the outbox. In the inbox it is by `created_at`, and for dead letters by `processed_at`, which
/// a pass sets where it is missing. A parent stays while it has open children, or dead ones whose replay would read it. So
/// do a dead letter that its aggregate waits for and a row that somebody has locked.
#[async_trait]
pub trait Cleanup: Send {
    /// Reads some rows, or deletes one batch. After an error, the next call repeats the step.
    async fn step(&mut self) -> Result<Step, Fault>;

    /// Gives up the current pass, if there is one.
    fn abandon_pass(&mut self);
}
