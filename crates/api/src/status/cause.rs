//! What keeps messages from moving. `queuebox-admin` finds the causes.

use std::time::Duration;

use queuebox_core::blame::Part;
use serde::{Deserialize, Serialize};

/// One thing that keeps messages from moving, or needs a user.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Cause {
    /// What programs decide by.
    pub kind: CauseKind,
    /// The Source or Destination that it is about.
    pub name: Option<String>,
    /// One sentence for users: what is wrong, for how long, and why.
    pub message: String,
    /// The last part of the sentence: the reason, or what to do.
    pub reason: String,
    /// How long it has lasted. `None` for counts, such as dead letters.
    pub for_seconds: Option<f64>,
    /// The components of `/health/ready` that are down because of it.
    pub components: Vec<String>,
    /// Some of the messages behind it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<NamedMessage>,
    /// For a blocked rollout, the parts of the manifests at fault, if the worker knows them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blames: Vec<Part>,
}

/// A message that a cause names. Its sentences have keys and whole errors only for callers with a login.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NamedMessage {
    /// `outbox` or `inbox`.
    pub table: String,
    /// Its id.
    pub id: String,
    /// Which message it is, and where it goes.
    pub title: Option<String>,
    /// What it waits for, and since when.
    pub explanation: Option<String>,
    /// The commands that end its wait.
    pub advice: Option<String>,
}

impl Cause {
    /// How long it has lasted. Zero for counts.
    pub fn lasted(&self) -> Duration {
        self.for_seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).unwrap_or_default()
    }
}

/// The kinds of causes. Their names are public: add kinds, but never rename one. `docs/reference/status.md` lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum CauseKind {
    /// The worker is not ready yet.
    WorkerStarting,
    /// The worker has got its stop signal.
    WorkerStopping,
    /// The worker does not become ready, because something fails for it that works for the running workers.
    RolloutBlocked,
    /// No message has reached a Destination since the rollout.
    RolloutUnproven,
    /// The database has not confirmed the worker's registration.
    WorkerNotRegistered,
    /// The database does not respond.
    DatabaseUnavailable,
    /// The database responds, but the worker's statements fail.
    DatabaseFailing,
    /// The worker's statements wait for a lock, or for a standby.
    DatabaseBlocked,
    /// The database server has no free connection.
    DatabaseFull,
    /// The backlog could not be counted for a while.
    CountsOutdated,
    /// The worker serves while its migration runs, waits or fails.
    MigrationPending,
    /// Relays with different outboxes use one inbox.
    SharedInbox,
    /// The worker cannot see all rows of its tables.
    RowsHidden,
    /// The application seems to delete its rows before a worker can see them.
    RowsDeleted,
    /// The database has a second set of tables.
    OtherTables,
    /// The counter of the column `sequence` is below that of waiting rows.
    SequenceBehind,
    /// The database does not number messages in the order of their inserts.
    SequenceUnordered,
    /// A time column without a zone seems to hold local times.
    LocalTimes,
    /// The triggers of an application's table are gone, or no longer fit it.
    TriggerBroken,
    /// The worker cannot check the triggers of an application's table.
    TriggerUnchecked,
    /// The triggers of an application's table publish, but their script should be printed again.
    TriggerOutdated,
    /// The outbox rounds long numbers when an application inserts them.
    NumbersRounded,
    /// A reference has no value.
    SecretMissing,
    /// A reference has lost its value, and the worker goes on with the last one.
    SecretDeleted,
    /// Lanes still belong to another worker.
    WaitingForLanes,
    /// A Destination fails for one worker and works for another.
    WorkerImpaired,
    /// Another Relay or other workers own all lanes.
    StandingBy,
    /// Another process delivers messages of this worker's lanes.
    ClaimedElsewhere,
    /// The inbox takes no messages.
    NotStoring,
    /// A Source is paused.
    SourcePaused,
    /// A Source does not receive.
    SourceDown,
    /// Messages wait at the broker, and the Source stores none of them.
    SourceStalled,
    /// An HTTP Source has rejected requests recently.
    WebhooksRejected,
    /// An HTTP Source has refused webhooks for their content.
    WebhooksRefused,
    /// Webhooks could not be stored, so their sender must deliver them again.
    WebhooksGivenUp,
    /// Webhooks wait in the memory of the worker until the inbox takes them.
    WebhooksWaiting,
    /// Messages with a known key were kept as dead letters, because they may be other messages.
    DoubtfulRepeats,
    /// A path or an expression of a Source has never found a value.
    PathNeverMatches,
    /// A Source has taken so many requests for handshakes that they are probably events.
    ManyHandshakes,
    /// No message has arrived within the `maxSilence` of a Source.
    SourceSilent,
    /// Many messages wait at the broker of a Source.
    SourceLagging,
    /// A broker has deleted messages that a Source had not read.
    SourceGap,
    /// A Source has started again at the beginning of a topic or stream that it had read.
    SourceRereading,
    /// A setting at the broker keeps messages from a Source.
    SourceRestricted,
    /// A Destination is paused.
    DestinationPaused,
    /// A Destination cannot be reached.
    DestinationUnavailable,
    /// The circuit breaker of a Destination holds its messages.
    DestinationBreakerOpen,
    /// The receiver of a Destination has asked for a pause with `Retry-After`.
    DestinationThrottled,
    /// Messages wait because a Destination gets less than its limits allow.
    DestinationSlowed,
    /// More workers deliver than `limits.maxInFlight` of a Destination allows requests.
    MaxInFlightExceeded,
    /// More workers deliver than `limits.burst` of a Destination allows requests.
    BurstExceeded,
    /// Groups of a Destination wait for their breaker or for `Retry-After`.
    GroupsHeld,
    /// Messages wait for customers' endpoints that fail.
    EndpointsFailing,
    /// Messages wait because the endpoints of their tenant cannot be read.
    EndpointsUnreadable,
    /// No recent message of a Destination has matched an endpoint.
    NoSubscribers,
    /// The last messages of a Destination have reached no queue, and count as sent.
    MessagesUnrouted,
    /// The last attempts at a Destination failed.
    DestinationFailing,
    /// A Destination has not responded to deliveries in progress.
    DestinationSilent,
    /// The database refuses to update single rows of the outbox.
    OutboxRowsRefused,
    /// Messages wait because this worker has older routes than another one.
    RoutesOutdated,
    /// Messages could start, and none does.
    OutboxStalled,
    /// Single messages keep failing at a Destination.
    MessagesFailing,
    /// A due message has waited for a while, but the outbox is not stalled.
    OutboxLate,
    /// Messages wait for a dead letter of their key.
    KeysHeld,
    /// The inbox has messages of a Source that no manifest has.
    InboxSourceUnknown,
    /// Nothing pulls or forwards the messages of a Source.
    InboxNotCollected,
    /// Messages of a pull Source have failed, and are tried again.
    HandlerFailing,
    /// A handler has had its message for minutes.
    HandlerSlow,
    /// A pull worker has ended with messages, and no other one takes them.
    InboxAbandoned,
    /// Aggregates of a pull Source wait for a dead letter.
    AggregatesHeld,
    /// Forwarding of the inbox fails.
    ForwardingFailing,
    /// Messages of the inbox could be forwarded, and none is.
    ForwardingStalled,
    /// The database refuses to forward single rows of the inbox.
    InboxRowsRefused,
    /// Deleting finished messages fails.
    RetentionFailing,
    /// A table has dead letters.
    DeadLetters,
    /// A kind of a later release, or a cause of a release without kinds.
    #[default]
    #[serde(other)]
    Unknown,
}
