//! Reasons of conditions and events. Alerts and scripts of users match them, so they never change.

// Any condition.
pub const PAUSED: &str = "Paused";
pub const PENDING: &str = "Pending";

// Accepted, ResolvedRefs and Warning. The checks have their own.
pub const ACCEPTED: &str = "Accepted";
pub const RESOLVED_REFS: &str = "ResolvedRefs";
pub const SECRET_KEY_MISSING: &str = "SecretKeyMissing";
pub const CHECK_WARNINGS: &str = "CheckWarnings";
pub const SECRET_DELETED: &str = "SecretDeleted";
pub const UNPROVEN: &str = "Unproven";
pub const DATABASE_FULL: &str = "DatabaseFull";
pub const WORKER_IMPAIRED: &str = "WorkerImpaired";
pub const FAILING_SINCE_ROLLOUT: &str = "FailingSinceRollout";
pub const MAX_IN_FLIGHT_EXCEEDED: &str = "MaxInFlightExceeded";
pub const BURST_EXCEEDED: &str = "BurstExceeded";
pub const NO_WARNINGS: &str = "NoWarnings";

// Ready, Reconciling and Stalled.
pub const READY: &str = "Ready";
pub const NOT_REFERENCED: &str = "NotReferenced";
pub const RELAY_NOT_READY: &str = "RelayNotReady";
pub const ROLLING_OUT: &str = "RollingOut";
pub const UPGRADING: &str = "Upgrading";
pub const DONE: &str = "Done";
pub const STALLED: &str = "Stalled";
pub const NOT_STALLED: &str = "NotStalled";
pub const NO_READY_WORKERS: &str = "NoReadyWorkers";
pub const PROGRESS_DEADLINE_EXCEEDED: &str = "ProgressDeadlineExceeded";
pub const ROLLOUT_BLOCKED: &str = "RolloutBlocked";
pub const REFUSED: &str = "Refused";
pub const NAME_TAKEN: &str = "NameTaken";
pub const FIELDS_HIDDEN: &str = "FieldsHidden";
pub const LEFTOVER: &str = "Leftover";

// Delivering and Receiving.
pub const NO_WORKERS: &str = "NoWorkers";
pub const NOT_REPORTING: &str = "NotReporting";
pub const DATABASE_UNAVAILABLE: &str = "DatabaseUnavailable";
pub const TABLES_IN_USE: &str = "TablesInUse";
pub const STANDING_BY: &str = "StandingBy";
pub const DESTINATION_FAILING: &str = "DestinationFailing";
pub const NO_ROUTE: &str = "NoRoute";
pub const OLDEST_AGE_EXCEEDED: &str = "OldestAgeExceeded";
pub const OUTBOX_STALLED: &str = "OutboxStalled";
pub const FORWARDING_STALLED: &str = "ForwardingStalled";
pub const FORWARDING_FAILING: &str = "ForwardingFailing";
pub const ROWS_HIDDEN: &str = "RowsHidden";
pub const ROWS_DELETED: &str = "RowsDeleted";
pub const OTHER_TABLES: &str = "OtherTables";
pub const SEQUENCE_BEHIND: &str = "SequenceBehind";
pub const BLOCKED: &str = "Blocked";
pub const WEBHOOKS_REJECTED: &str = "WebhooksRejected";
pub const SOURCE_STALLED: &str = "SourceStalled";
pub const NOT_RECEIVING: &str = "NotReceiving";

// ScalingActive and ScalingLimited.
pub const FIXED: &str = "Fixed";
pub const BUILT_IN: &str = "BuiltIn";
pub const METRICS_UNAVAILABLE: &str = "MetricsUnavailable";
pub const WITHIN_LIMITS: &str = "WithinLimits";
pub const TOO_MANY_REPLICAS: &str = "TooManyReplicas";
pub const NO_MORE_LANES: &str = "NoMoreLanes";
pub const SCALE_UP_LIMIT: &str = "ScaleUpLimit";
pub const SCALE_DOWN_STABILIZED: &str = "ScaleDownStabilized";
pub const DESTINATION_LIMIT: &str = "DestinationLimit";

// Crashing, in the kubelet's words.
pub const CRASH_LOOP_BACK_OFF: &str = "CrashLoopBackOff";
pub const OOM_KILLED: &str = "OOMKilled";
pub const ERROR: &str = "Error";
pub const NO_CRASHES: &str = "NoCrashes";

// DeadLettering.
pub const DEAD_ROWS: &str = "DeadRows";
pub const NO_DEAD_ROWS: &str = "NoDeadRows";

// Paused.
pub const PAUSED_BY_SPEC: &str = "PausedBySpec";
pub const PAUSED_BY_USER: &str = "PausedByUser";
pub const PAUSED_BY_ANNOTATION: &str = "PausedByAnnotation";
pub const NOT_PAUSED: &str = "NotPaused";

// UpgradePending.
pub const WAITING_FOR_TURN: &str = "WaitingForTurn";
pub const HELD: &str = "Held";
pub const SET_ASIDE: &str = "SetAside";
pub const NOT_WAITING: &str = "NotWaiting";

// RolledOut, which also has the reasons of Stalled.
pub const LATER_SYNC_WAVE: &str = "LaterSyncWave";

// Events without a condition.
pub const SCALED: &str = "Scaled";
pub const REPLICAS_IGNORED: &str = "ReplicasIgnored";
