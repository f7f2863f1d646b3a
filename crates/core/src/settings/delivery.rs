//! The settings of a Destination that the engine acts on, whatever its connector.

use std::{sync::Arc, time::Duration};

use super::{Holding, RetryAfterScope};
use crate::{retry::RetrySchedule, template::Template};

/// The rules for the traffic of one Destination (contract 13.3).
#[derive(Debug, Clone, PartialEq)]
pub struct DeliverySettings {
    /// The manifest pauses the Destination, so its messages wait.
    pub paused: bool,
    /// The most unfinished requests of all workers together. Each worker may always have one.
    pub max_in_flight: u32,
    /// Whether the Destination gets fewer requests while its receiver is overloaded.
    pub is_adaptive: bool,
    /// Gives each message its group. Groups take turns, and fail on their own.
    pub group_by: Option<Arc<Template>>,
    /// The rate of all workers together.
    pub rate: Option<Rate>,
    /// When a failed message is tried again.
    pub schedule: RetrySchedule,
    pub retry_after_scope: RetryAfterScope,
    pub holding: Holding,
    /// Messages expire when they have been due for this long.
    pub max_age: Option<Duration>,
    /// The circuit breaker, unless the manifest turns it off.
    pub breaker: Option<BreakerSettings>,
    /// Headers whose values come from each message.
    pub header_templates: Vec<(String, Template)>,
}

impl DeliverySettings {
    /// Settings with no other limit than `max_in_flight`, for a Destination that has no manifest.
    pub fn plain(max_in_flight: u32) -> Self {
        Self {
            paused: false,
            max_in_flight,
            is_adaptive: false,
            group_by: None,
            rate: None,
            schedule: RetrySchedule::default(),
            retry_after_scope: RetryAfterScope::default(),
            holding: Holding::Nothing,
            max_age: None,
            breaker: None,
            header_templates: Vec::new(),
        }
    }
}

/// `limits.requestsPerSecond` and `limits.burst`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate {
    pub per_second: f64,
    /// The most requests that may start at the same moment.
    pub burst: u32,
}

/// `breaker` (contract 7.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BreakerSettings {
    /// The number of failures in a row that open the breaker.
    pub failures: u32,
    /// The pause before the first probe. Each further pause is twice as long. If the manifest sets `openFor`, all pauses
    /// have that length.
    pub first_probe_after: Duration,
    /// The longest pause between two probes.
    pub open_for: Duration,
}

impl Default for BreakerSettings {
    fn default() -> Self {
        Self { failures: 10, first_probe_after: Duration::from_secs(1), open_for: Duration::from_secs(10) }
    }
}
