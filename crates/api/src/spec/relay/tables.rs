//! `spec.outbox`, `spec.inbox` and `spec.retention`: how the tables are read, filled and cleaned.

use queuebox_core::settings::OnSent;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{
    crd::rule,
    spec::common::BackoffSpec,
    value::{DurationText, POSITIVE_DURATION_PATTERN, POSITIVE_SIZE_PATTERN, SizeText},
};

/// How messages are read from the outbox and retried.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct OutboxSpec {
    /// What happens to a delivered message: Keep or Delete. Default Keep.
    pub on_sent: Option<OnSent>,
    /// Longest pause between two reads of an idle worker. Default 100ms, and 2s after ten seconds without messages
    /// where PostgreSQL notifies the worker.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub poll_interval: Option<DurationText>,
    /// Messages per read. Default 1000.
    #[schemars(range(min = 1, max = 10_000))]
    pub batch_size: Option<u32>,
    /// Messages that a worker delivers at the same time. A batch counts as one. Default 512.
    #[schemars(range(min = 1, max = 100_000))]
    pub max_in_flight: Option<u32>,
    /// Total payload size of these messages. Default 64MiB, at most an eighth of the memory limit.
    #[schemars(extend("pattern" = POSITIVE_SIZE_PATTERN))]
    pub max_in_flight_bytes: Option<SizeText>,
    /// Messages with a larger payload become dead letters. Default 16MiB. A small memory limit lowers it.
    #[schemars(extend("pattern" = POSITIVE_SIZE_PATTERN))]
    pub max_payload_size: Option<SizeText>,
    /// Delays between attempts. They double from initial (1s) to max (10m).
    pub backoff: Option<BackoffSpec>,
    /// Failed attempts after which a message becomes a dead letter, unless its row sets max_attempts. Default 15, which
    /// takes about an hour.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_attempts: Option<i32>,
    /// Worker crashes during its delivery after which a message becomes a dead letter. Default 5.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_crashes: Option<i32>,
    /// How long the messages of a killed worker wait until another worker delivers them, at least 3s. Default 15s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub claim_timeout: Option<DurationText>,
    /// How often the backlog is counted for metrics. Default 5s. Expensive counts, as of more than 5,000 messages, are up
    /// to four times rarer, but not beyond 20s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub pending_gauge_interval: Option<DurationText>,
}

/// How received messages are stored and forwarded.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct InboxSpec {
    /// Path prefix of all http sources. Default /inbox.
    #[schemars(length(min = 1, max = 255), regex(pattern = "^/"))]
    pub base_path: Option<String>,
    /// Largest request body. Default 1MiB. If a Source has auth.github, 25MiB, and with auth.meta 4MiB, as far as the
    /// memory limit allows.
    #[schemars(extend("pattern" = POSITIVE_SIZE_PATTERN))]
    pub max_body_size: Option<SizeText>,
    /// Longest time to receive a request body. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub body_timeout: Option<DurationText>,
    /// Total size of request bodies in memory. Default 64MiB, at most an eighth of the memory limit.
    #[schemars(extend("pattern" = POSITIVE_SIZE_PATTERN))]
    pub max_bytes_in_flight: Option<SizeText>,
    /// How long an http source tries to store a message before it responds with 500. Default 5s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub store_timeout: Option<DurationText>,
    /// How long a broker source retries to store a message before it returns it to the broker. 0s = no retry. Default
    /// 30s.
    pub store_retry_window: Option<DurationText>,
    /// How often the outbox may refuse a forwarded message before it becomes a dead letter. Default 5.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_crashes: Option<i32>,
    /// Forwards messages of push sources through the outbox.
    pub forwarding: Option<ForwardingSpec>,
}

/// Forwards messages of push sources through the outbox.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct ForwardingSpec {
    /// Whether messages are forwarded. Default true.
    pub enabled: Option<bool>,
    /// Longest pause between two reads of an idle worker. Default 100ms, or 1s without a push Source. It grows to 10s
    /// while the outbox is read every 2s, if no Source has an initialDelay.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub poll_interval: Option<DurationText>,
    /// Messages per read. Default 500.
    #[schemars(range(min = 1, max = 10_000))]
    pub batch_size: Option<u32>,
    /// Failed attempts after which a forwarded message becomes a dead letter. Default: outbox.maxAttempts.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_attempts: Option<i32>,
    /// How often the backlog of the inbox is counted for metrics, even if forwarding is disabled. Default 5s. Expensive counts
    /// are rarer, as in the outbox.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub pending_gauge_interval: Option<DurationText>,
}

/// When finished messages are deleted.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct RetentionSpec {
    /// Delivered messages and dead letters of the outbox.
    pub outbox: Option<OutboxRetentionSpec>,
    /// Processed messages and dead letters of the inbox. QueueBox no longer recognizes repeats of deleted messages.
    pub inbox: Option<InboxRetentionSpec>,
}

/// Deletes finished messages of the outbox, by age or by count.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "!(has(self.maxCount) && has(self.maxAge)) && !(has(self.deadMaxCount) && has(self.deadMaxAge))",
    "set an age or a count, not both")))]
pub struct OutboxRetentionSpec {
    /// Deletes delivered messages that are older.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub max_age: Option<DurationText>,
    /// Deletes dead letters that are older. By default they stay.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub dead_max_age: Option<DurationText>,
    /// Keeps this number of the newest delivered messages, and deletes the others.
    #[schemars(range(min = 1, max = 1_000_000_000_000_i64))]
    pub max_count: Option<i64>,
    /// Keeps this number of the newest dead letters, and deletes the others, however young. Prefer deadMaxAge.
    #[schemars(range(min = 1, max = 1_000_000_000_000_i64))]
    pub dead_max_count: Option<i64>,
    /// Pause between two cleanups. Default 1h.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub cleanup_interval: Option<DurationText>,
    /// Messages per DELETE statement. Default 1000.
    #[schemars(range(min = 1, max = 100_000))]
    pub batch_size: Option<u32>,
}

/// Deletes finished messages of the inbox, by age.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct InboxRetentionSpec {
    /// Deletes processed messages that are older. Choose a longer time than senders take to repeat a message.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub max_age: Option<DurationText>,
    /// Deletes dead letters that are older. By default they stay.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub dead_max_age: Option<DurationText>,
    /// Pause between two cleanups. Default 1h.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub cleanup_interval: Option<DurationText>,
    /// Messages per DELETE statement. Default 1000.
    #[schemars(range(min = 1, max = 100_000))]
    pub batch_size: Option<u32>,
}
