//! What happens on the inbox's side, for metrics (contract 12.2).

use std::time::Duration;

use queuebox_core::{Fault, Uuid, ports::Scope};

/// Why a message was not stored as it came: the label `reason` of `queuebox_inbox_rejections_total`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Rejection {
    /// No JSON, no key, or a value that cannot be stored.
    ExtractionFailed,
    /// The source's transform.
    TransformFailed,
    /// The database did not take it in time.
    StorageFailed,
}

impl Rejection {
    /// The word of the label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ExtractionFailed => "extraction_failed",
            Self::TransformFailed => "transform_failed",
            Self::StorageFailed => "storage_failed",
        }
    }
}

/// What became of a message that arrived: the label `outcome` of `queuebox_source_messages_total`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Arrival {
    /// It is a new message of the inbox.
    Stored,
    /// The filter ignored it.
    Filtered,
    /// It was stored before.
    Repeat,
    /// Its key is known, but it may be another message, so it is kept as a new dead letter.
    DoubtfulRepeat,
    /// It cannot be used, and is kept as a new dead letter.
    DeadLetter,
    /// It is a webhook that was refused and not kept.
    Refused,
    /// It is a verified webhook that the worker has stopped trying to store.
    GivenUp,
}

impl Arrival {
    /// Every outcome.
    pub const ALL: [Self; 7] = [
        Self::Stored,
        Self::Filtered,
        Self::Repeat,
        Self::DoubtfulRepeat,
        Self::DeadLetter,
        Self::Refused,
        Self::GivenUp,
    ];

    /// The word of the label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stored => "stored",
            Self::Filtered => "filtered",
            Self::Repeat => "repeat",
            Self::DoubtfulRepeat => "doubtful_repeat",
            Self::DeadLetter => "dead_letter",
            Self::Refused => "refused",
            Self::GivenUp => "given_up",
        }
    }
}

/// Something that is counted.
#[derive(Debug, Clone, PartialEq)]
pub enum InboxEvent<'a> {
    /// A sender has repeated a webhook that is refused. It arrives as a repeat, but is as unusable as the first time.
    RefusedAgain {
        /// Name of the source.
        source: &'a str,
    },
    /// Sent once for each message: `queuebox_source_messages_total`.
    Arrived {
        /// Name of the source.
        source: &'a str,
        /// What became of the message.
        outcome: Arrival,
    },
    /// The details of an [`Arrival::DoubtfulRepeat`].
    DoubtfulRepeat {
        /// Name of the source.
        source: &'a str,
        /// The dead letter.
        id: Uuid,
        /// A clause that says why it may be another message. It quotes nothing of the message.
        difference: &'a str,
    },
    /// A webhook has passed `auth`, and was refused for its content.
    WebhookRefused {
        /// Name of the source.
        source: &'a str,
        /// What the sender was told.
        reason: &'a queuebox_core::ErrorText,
        /// Whether it is kept as a dead letter.
        is_kept: bool,
    },
    /// The details of an [`Arrival::GivenUp`].
    GivenUp {
        /// Name of the source.
        source: &'a str,
        /// When the webhook was received, in microseconds since 1970.
        received_at_us: i64,
    },
    /// A path or an expression of the manifest was applied to a message. None need follow the first match.
    PathRead {
        /// Name of the source.
        source: &'a str,
        /// The field of the manifest, such as `aggregateIdPath`.
        field: &'static str,
        /// Whether it found a value.
        matched: bool,
    },
    /// A message is stored and pending: `queuebox_inbox_messages_total{status="new"}`.
    Stored,
    /// It was stored before: `queuebox_inbox_messages_total{status="duplicate"}`.
    Duplicate,
    /// Rejected by HTTP, or stored dead from a broker: `queuebox_inbox_rejections_total`.
    Rejected(Rejection),
    /// Received messages that the filter ignored: `queuebox_inbox_filtered_total`.
    Filtered {
        /// Name of the source.
        source: &'a str,
    },
    /// The broker no longer had the place where a source left off: `queuebox_source_gaps_total`.
    Gap {
        /// Name of the source.
        source: &'a str,
    },
    /// A request that could have been an event was taken for a handshake: `queuebox_source_handshakes_total`.
    Handshake { source: &'a str },
    /// The number of webhooks that wait in memory for the inbox has changed.
    WebhooksWaiting {
        /// Name of the source.
        source: &'a str,
        /// How many wait now.
        count: usize,
    },
    /// Rows moved into the outbox: `queuebox_inbox_messages_total{status="forwarded"}`.
    Forwarded {
        /// How many.
        rows: usize,
    },
    /// A pass or a row of the relay failed: `queuebox_inbox_relay_errors_total`.
    ForwardFailed {
        /// Why.
        fault: &'a Fault,
    },
    /// Rows that another process changed first: `queuebox_claims_lost_total{component="inbox"}`.
    ClaimsLost {
        /// How many.
        rows: usize,
    },
    /// Retention deleted a batch: `queuebox_cleanup_messages_deleted_total`.
    Deleted {
        /// From this table.
        table: Scope,
        /// How many.
        rows: u64,
    },
    /// Retention went through a table: `queuebox_cleanup_duration_seconds`, `queuebox_cleanup_last_run_timestamp`.
    Cleaned {
        /// This table.
        table: Scope,
        /// How long it took, if this worker has just done it.
        took: Option<Duration>,
        /// The database's time at the end, microseconds since 1970.
        ended_at_us: i64,
    },
}

/// Counts. Called on hot paths: never blocks.
pub trait InboxObserver: Send + Sync + 'static {
    /// Something happened.
    fn observe(&self, event: &InboxEvent<'_>);
}

/// Counts nothing.
impl InboxObserver for () {
    fn observe(&self, _: &InboxEvent<'_>) {}
}
