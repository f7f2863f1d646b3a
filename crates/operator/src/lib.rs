//! The Kubernetes operator: turns Relays with their Sources and Destinations into running workers, and reports their
//! state.
//!
//! ```text
//!   watches ──► cache ──► plan (pure) ──► desired objects ──► apply ──► API server
//!   workers' /status ──────┘    └────────► statuses, events ──┘
//! ```
//!
//! Invariants:
//! - [`plan`] is pure. Its input is an object with everything that it depends on, the reports of workers, and the time.
//!   Its output is everything to write. The same input gives the same plan, and after a plan is carried out nothing is
//!   left to write.
//! - Nothing is written without the Lease ([`apply::lease`]), and no Secret is ever read.
//! - There is no finalizer and no webhook: deleting a resource never waits for the operator, and never touches data.

pub mod apply;
pub mod plan;

pub use apply::{Error, Options, lease::LeaseTimes, metrics::describe as describe_metrics, run, run_in};
pub use plan::{Settings, defaults::RelayDefaults, worker_pod};
