//! What a new worker blames for its blocked rollout. The operator tries the rollout again when users have changed that.

use serde::{Deserialize, Serialize};

/// A part of a Relay's manifests. Operators of other releases read it, and would fail at a further variant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// `spec.database`.
    Database,
    /// The Source of this name.
    Source(String),
    /// The Destination of this name, with the routes that lead to it.
    Destination(String),
    /// The routes that match a topic.
    Routes(String),
    /// The same with their Destinations, which have transforms and tenants too.
    Delivery(String),
}
