//! What a source is told by its manifest: checked values only, no defaults of manifests in here.

use std::time::Duration;

pub use queuebox_core::settings::{IntakeSettings, KeyFallback, SourceKind};
use queuebox_core::template::Template;

use crate::{
    expression::{Bounds, Expression},
    json::{self, Path},
    transform::Transform,
};

/// Origins of one attribute.
#[derive(Debug, Clone, Default)]
pub struct Origins {
    /// HTTP: the configured header. Brokers: the attribute header.
    pub header: Option<String>,
    /// On the original body.
    pub expression: Option<Expression>,
    /// In this order.
    pub paths: Vec<Path>,
}

/// Origins of the publish time. Only with an `initial_delay`.
#[derive(Debug, Clone, Default)]
pub struct PublishTime {
    /// `scheduledAtHeader`.
    pub header: Option<String>,
    /// `scheduledAtPath`, in this order.
    pub paths: Vec<Path>,
}

/// What the database takes, as far as the intake has to know it beforehand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreLimits {
    /// Bodies.
    pub json: json::Limits,
    /// Idempotency key, aggregate, event type.
    pub keys: KeyRule,
}

/// Which key values a database can hold without merging or cutting them (contract 2.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum KeyRule {
    /// At most 255 characters.
    #[default]
    Characters,
    /// At most 255 UTF-16 units, and no space at the end (SQL Server).
    Utf16NoTrailingBlank,
}

/// One source.
#[derive(Debug, Clone)]
pub struct SourceConfig {
    /// Stored in `inbox.source`.
    pub name: String,
    /// The names of all Sources of the Relay, also the paused ones.
    pub sources_of_relay: Vec<String>,
    pub kind: SourceKind,
    pub settings: IntakeSettings,
    /// Rendered when the message is received, for push rows.
    pub topic: Template,
    /// Origins of the idempotency key.
    pub idempotency_key: Origins,
    /// Origins of the aggregate.
    pub aggregate_id: Origins,
    /// Origins of the event type.
    pub event_type: Origins,
    /// With it `scheduled_at` = min(publish time, time received) + delay.
    pub published_at: Option<PublishTime>,
    /// With [`BodyMode::Split`](queuebox_core::settings::BodyMode::Split): where the body has its array. Without it, the body itself is the list.
    pub split_path: Option<Path>,
    /// The source stage.
    pub transform: Option<Transform>,
    /// Bounds of attribute expressions.
    pub expression_bounds: Bounds,
    /// HTTP: `inbox.storeTimeout`, in which an answer is due. Brokers: `inbox.storeRetryWindow`, for which a store that fails
    /// is tried again in place; zero = not at all.
    pub store_within: Duration,
    /// What the database takes.
    pub limits: StoreLimits,
}
