//! What a worker reports on `GET /status`. The worker writes these types, and the command line, the console and the
//! operator read them.
//!
//! Invariants:
//! - Readers decide by kinds, states and numbers. Sentences are only shown.
//! - Reader and worker may be of different releases. So a missing field has its default, an unknown field is ignored,
//!   and an unknown kind or state is `Unknown`.
//! - It contains no secret or payload, and keys only for callers with a login.
//!
//! Ages are seconds.

mod cause;
mod flow;

use std::{collections::BTreeMap, time::Duration};

pub use queuebox_core::blame::Part;
use serde::{Deserialize, Serialize};

pub use self::cause::{Cause, CauseKind, NamedMessage};
pub use self::flow::{GroupStatus, WindowStatus};

/// A new worker that has done worse than the running ones for this long needs a user.
pub const CONFIRMED_AFTER: Duration = Duration::from_secs(15);

/// The whole response.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkerStatus {
    /// Version of the program.
    pub version: String,
    /// `<number>/<content hash>` of the running configuration.
    pub config: Option<String>,
    /// What keeps messages from moving, causes before their effects.
    pub causes: Vec<Cause>,
    /// The state of the process.
    pub readiness: Readiness,
    /// The Relay. `None` while the worker waits for its database.
    pub relay: Option<RelayName>,
    /// Its registration in the database, if it has one.
    pub worker: Option<String>,
    /// Live workers of the Relay.
    pub workers: usize,
    /// Why this worker leaves the tables to another one, if it does.
    pub stand_by: Option<String>,
    /// The other Relay that uses the tables, if that is why.
    pub tables_owner: Option<TablesOwner>,
    /// The database.
    pub database: DatabaseStatus,
    /// Rows of the last minute that matched no route.
    pub no_route_per_minute: i64,
    /// Lanes that this worker owns.
    pub lanes: Lanes,
    /// Counts, if there are any yet.
    pub backlog: Option<Backlog>,
    /// All references without a value.
    pub missing: Vec<String>,
    /// Forwarding of the inbox, if it is on.
    pub forward: Option<ForwardStatus>,
    /// Sources.
    pub sources: Vec<SourceStatus>,
    /// Destinations.
    pub destinations: Vec<DestinationStatus>,
}

impl WorkerStatus {
    /// The first cause of this kind.
    pub fn cause(&self, kind: CauseKind) -> Option<&Cause> {
        self.causes.iter().find(|cause| cause.kind == kind)
    }

    /// How long the worker has been without its database, if it is. A worker whose registration has ended reports no
    /// failure while it registers again.
    pub fn without_database(&self) -> Option<Duration> {
        let is_unregistered = self.readiness == Readiness::Ready && self.worker.is_none();
        self.database.failing_for().or(is_unregistered.then_some(Duration::ZERO))
    }
}

/// The state of a worker's process (contract 12.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Readiness {
    /// The configuration is not loaded yet, or the database has not been reached yet.
    #[default]
    Starting,
    /// The configuration was loaded and the database reached.
    Ready,
    /// The stop signal has arrived.
    Stopping,
    /// A state of a later release.
    #[serde(other)]
    Unknown,
}

/// The Relay of a worker.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayName {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// What identifies it in the database.
    pub uid: String,
}

/// Another Relay that uses the tables.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TablesOwner {
    /// Its UID in Kubernetes, otherwise `local/<namespace>/<name>`.
    pub uid: String,
    /// `namespace/name`.
    pub name: String,
    /// The name of its cluster, if that has one.
    pub cluster: Option<String>,
}

impl TablesOwner {
    /// From what its workers register: the UID, then name and cluster if there are any, separated by spaces.
    pub fn from_identity(identity: &str) -> Self {
        let mut words = identity.split(' ').map(str::to_owned);
        let uid = words.next().unwrap_or_default();
        Self { name: words.next().unwrap_or_else(|| uid.clone()), cluster: words.next(), uid }
    }
}

/// State of the database.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DatabaseStatus {
    /// `postgres`, `mysql`, `sqlite`, `sqlserver`.
    pub kind: String,
    /// The address without credentials, unless it is secret.
    pub address: Option<String>,
    /// Version of the tables.
    pub schema_version: Option<u32>,
    /// Warnings of the check at the start.
    pub notes: Option<Vec<String>>,
    /// Why it does not respond, if it doesn't.
    pub failing: Option<String>,
    /// Seconds since its last response, if it doesn't respond.
    pub failing_for_seconds: f64,
    /// Whether it fails because of the login.
    pub login_refused: bool,
    /// The rollout is blocked because the running workers use other tables.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub other_tables: bool,
    /// Missing keys of Secrets that the connection needs.
    pub missing: Vec<String>,
}

impl DatabaseStatus {
    /// How long it has not responded, if it doesn't.
    pub fn failing_for(&self) -> Option<Duration> {
        self.failing.as_ref().map(|_| Duration::try_from_secs_f64(self.failing_for_seconds).unwrap_or_default())
    }
}

/// Numbers of lanes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Lanes {
    /// Of the outbox.
    pub outbox: u32,
    /// Of the inbox.
    pub inbox: u32,
}

/// What waits in the tables.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Backlog {
    /// Of the outbox.
    pub outbox: OutboxBacklog,
    /// Of the inbox, by source and consumption.
    pub inbox: Vec<InboxBacklog>,
    /// Of the handlers, by pull Source.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pull: Vec<PullBacklog>,
    /// Seconds since it was counted.
    pub counted_seconds_ago: f64,
}

/// The backlog of the outbox.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OutboxBacklog {
    /// Pending rows.
    pub pending: i64,
    /// Those of them that wait for a dead letter of their key, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<i64>,
    /// Pending messages whose endpoint fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_failing_endpoints: Option<i64>,
    /// Dead rows.
    pub dead: i64,
    /// Age of the oldest pending row, due or not.
    pub oldest_pending_age_seconds: f64,
    /// Seconds since the row that has been due longest has been due.
    pub oldest_due_age_seconds: f64,
    /// Seconds until the first row is due, if rows are pending and none is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_due_in_seconds: Option<f64>,
    /// The work of this worker, if it reports it.
    pub startable: Option<Startable>,
    /// The number of lanes in which this worker is working off a backlog, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late_lanes: Option<u32>,
}

/// The messages in the lanes of one worker that more workers would deliver sooner.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Startable {
    /// Their number at the last count.
    pub rows: i64,
    /// Lanes with such a row.
    pub lanes: u32,
    /// Seconds for which the oldest of them had been due.
    pub oldest_age_seconds: f64,
    /// Whether the count has ended early, so that the table may contain more.
    pub more: bool,
}

/// The backlog of one source in the inbox.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct InboxBacklog {
    /// Name of the source.
    pub source: String,
    /// `push` or `pull`.
    pub consumption: String,
    /// Pending rows.
    pub pending: i64,
    /// Dead rows.
    pub dead: i64,
    /// Age of the oldest pending row.
    pub oldest_pending_age_seconds: f64,
}

/// What the handlers of one pull Source have to do.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PullBacklog {
    /// Name of the Source.
    pub source: String,
    /// Its unfinished messages.
    pub states: Vec<PullState>,
    /// The last error of one message that is retrying.
    pub last_error: Option<String>,
}

impl PullBacklog {
    /// What `last_error` says without a login.
    pub const HIDDEN: &str = "not shown without a login";
}

/// The messages of a pull Source that are in one state.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PullState {
    /// `due`, `scheduled`, `running`, `retrying`, `abandoned` or `held`.
    pub state: String,
    /// Their number.
    pub messages: i64,
    /// The longest time that one of them has been in it.
    pub oldest_age_seconds: f64,
}

/// Forwarding of the inbox to the outbox.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ForwardStatus {
    /// Why it fails, if it does.
    pub failing: Option<String>,
    /// Sources with pending rows that no manifest has.
    pub unknown_sources: Vec<String>,
}

/// A Source in one worker.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SourceStatus {
    /// Name.
    pub name: String,
    /// `http`, `rabbitmq`, `kafka`, `nats`.
    pub kind: String,
    /// `push` or `pull`.
    pub consumption: String,
    /// Whether it receives.
    pub state: SourceState,
    /// The reason.
    pub detail: Option<String>,
    /// Missing keys of Secrets that it needs.
    pub missing: Vec<String>,
    /// Messages since the start of this worker, by the outcomes of `queuebox_source_messages_total`.
    pub messages: BTreeMap<String, u64>,
    /// The age of the last message at any worker, if one is known.
    pub last_arrival_seconds_ago: Option<u64>,
    /// Messages that wait at the broker, if it tells this worker.
    pub lag: Option<u64>,
    /// All workers have rejected every webhook since the last message.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rejects_all: bool,
}

impl SourceStatus {
    /// The outcomes that have occurred, such as `repeat 2, stored 15`.
    pub fn outcomes(&self) -> String {
        let occurred = self.messages.iter().filter(|(_, count)| **count > 0);
        let words: Vec<String> =
            occurred.map(|(outcome, count)| format!("{} {count}", outcome.replace('_', " "))).collect();
        words.join(", ")
    }
}

/// Whether a Source receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum SourceState {
    /// It receives.
    Up,
    /// It has no connection, or stores nothing of its backlog.
    Down,
    /// By its manifest.
    Paused,
    /// A state of a later release.
    #[default]
    #[serde(other)]
    Unknown,
}

/// A Destination in one worker.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DestinationStatus {
    /// Name.
    pub name: String,
    /// `http`, `rabbitmq`, `kafka`, `nats`.
    pub kind: String,
    /// Whether it accepts messages.
    pub state: DestinationState,
    /// The reason. The text stays the same for as long as nothing changes.
    pub detail: Option<String>,
    /// Why the last failed attempt failed.
    pub last_error: Option<String>,
    /// Failures since the last success.
    pub failures: i64,
    /// Seconds since the first of these failures.
    pub failing_for_seconds: f64,
    /// Missing keys of Secrets that it needs.
    pub missing: Vec<String>,
    /// Messages in memory that wait for a publish.
    pub queued: usize,
    /// Publishes in progress.
    pub in_flight: u32,
    /// Its circuit breaker.
    pub breaker: Breaker,
    /// The limit of the Destination that its messages wait for, such as `limits.maxInFlight`.
    pub limited_by: Option<String>,
    /// How much it gets from this worker.
    pub window: WindowStatus,
    /// Its attempts of the last ten minutes.
    pub recent: RecentAttempts,
    /// No message has reached it since the rollout that started this worker.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unproven: bool,
    /// It is unproven, and the workers before that rollout were delivering to it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub delivered_before: bool,
}

/// Numbers of attempts at one Destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecentAttempts {
    /// Those that succeeded.
    pub delivered: u64,
    /// The others.
    pub failed: u64,
}

/// Whether a Destination accepts messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum DestinationState {
    /// The last attempt succeeded, or there was none.
    Up,
    /// Every attempt since the last success failed.
    Failing,
    /// It cannot be reached. Its messages wait without attempts.
    Down,
    /// Its circuit breaker holds its messages.
    BreakerOpen,
    /// Its receiver has asked for a pause with `Retry-After`. Its messages wait without attempts.
    Throttled,
    /// By its manifest or by a user.
    Paused,
    /// A state of a later release.
    #[default]
    #[serde(other)]
    Unknown,
}

/// State of a circuit breaker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Breaker {
    /// Messages pass.
    #[default]
    Closed,
    /// One message is tried.
    HalfOpen,
    /// Messages wait.
    Open,
    /// A state of a later release.
    #[serde(other)]
    Unknown,
}

#[cfg(test)]
mod tests;
