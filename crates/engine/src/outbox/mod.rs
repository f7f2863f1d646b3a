//! Delivers outbox rows to their destinations.
//!
//! The [`scheduler`] decides what to read, publish and write. The [`dispatcher`] runs its statements on the
//! database, and hands its messages to [`publish`].

pub(crate) mod changes;
pub mod copies;
pub mod dispatcher;
mod divided_read;
pub(crate) mod endpoints;
pub(crate) mod evidence;
pub(crate) mod expiry;
mod growth;
pub(crate) mod holds;
pub mod moves;
mod obstacle;
mod outcome;
pub mod preview;
mod publish;
mod questions;
mod recheck;
pub(crate) mod routing;
mod runs;
mod scheduler;
mod trail;
pub(crate) mod trial;
mod troubles;

pub use endpoints::LookupState;
pub(crate) use scheduler::{CountsByScope, CountsElsewhere, Cycle, Reason, Share, SurveyedRow};
pub use scheduler::{DestinationState, FlowState, GroupState, LimitUsage, SharedLimit, Slowdown};
