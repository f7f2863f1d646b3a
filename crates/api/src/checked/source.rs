//! A Source and what it reads.

use std::time::Duration;

use queuebox_core::{
    message::Consumption,
    pattern::Pattern,
    settings::{BodyMode, RepeatRule},
    template::Template,
};

use super::Transform;
use crate::connectors::SourceConnector;

/// A Source.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Source {
    /// Name; stored in `inbox.source`.
    pub name: String,
    /// Not receiving.
    pub paused: bool,
    /// Push or pull.
    pub consumption: Consumption,
    /// Topic of push rows; `None` for pull.
    pub topic: Option<Template>,
    /// Origins of the idempotency key.
    pub idempotency_key: Origins,
    /// The path of the idempotency key is `$.id` because the manifest names none.
    pub has_default_key_path: bool,
    /// What counts as a repeat.
    pub repeat_rule: RepeatRule,
    /// What the body of a webhook contains.
    pub body_mode: BodyMode,
    /// Names of the headers to store, or their beginnings and `*`. `None` = all.
    pub stored_headers: Option<Vec<String>>,
    /// Origins of the aggregate.
    pub aggregate_id: Origins,
    /// Origins of the event type.
    pub event_type: Origins,
    /// Holds each message for this long.
    pub initial_delay: Duration,
    /// Header with the time of publishing.
    pub scheduled_at_header: Option<String>,
    /// JSONPaths of the time of publishing.
    pub scheduled_at_paths: Vec<String>,
    /// Reshapes the body before it is stored.
    pub transform: Option<Transform>,
    /// Drops messages by their headers.
    pub filter: Filter,
    /// The time without a message after which it is reported.
    pub max_silence: Option<Duration>,
    /// What it reads.
    pub connector: SourceConnector,
}

/// Where an attribute is read from; the order is that of contract 6.2.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Origins {
    /// Header. For brokers always set, with the name of contract 6.2 or its replacement.
    pub header: Option<String>,
    /// JSONata; it compiles.
    pub expression: Option<String>,
    /// Definite JSONPaths.
    pub paths: Vec<String>,
}

/// Rules over headers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Filter {
    /// All match.
    pub require: Vec<FilterRule>,
    /// None matches.
    pub exclude: Vec<FilterRule>,
}

/// One rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilterRule {
    /// Name of the header.
    pub header: String,
    /// What it is tested for.
    pub test: FilterTest,
}

/// What a header is tested for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FilterTest {
    /// One of these values; `equals` gives one.
    OneOf(Vec<String>),
    /// A topic pattern.
    Matches(Pattern),
    /// It is there.
    Exists,
}
