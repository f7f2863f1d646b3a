//! What all SQL stores share. A store keeps its statements, its error codes and its driver.
//!
//! | Task | Modules |
//! |---|---|
//! | Write statements | [`template`], [`conditions`], [`names`], [`columns`], [`optional`] |
//! | Know the tables | [`tables`], [`snapshot`], [`refresh`], [`adaptations`], [`constraints`] |
//! | Read rows | [`rows`], [`payload`], [`header_columns`], [`unreadable`], [`loaded`], [`dead_keys`], [`backlog`] |
//! | Connect | [`server`], [`connection_string`], [`sqlx_pool`], [`hanging`], [`tls_bridge`], [`pool`] for other drivers, [`errors`] |
//! | Check and create tables | [`schema`], [`migrations`], [`own_tables`], [`takeover`], [`ownership`] |
//! | Store received messages | [`admission`], [`digests`], [`backdate`], [`records`] |
//! | List, change and delete finished rows | [`history`], [`finished`], [`retention`] |
//! | `queuebox erase` and `queuebox wait` | [`erasure`], [`undelivered`], [`portable`] |
//! | Stop waiting rows | [`cancel`], [`expiry`], [`pauses`] |
//! | `queuebox doctor` | [`findings`], [`hazards`], [`distributed`] |
//! | `queuebox trigger` | [`trigger`] |
//!
//! Invariants:
//! - Nothing that came from a user is ever put into SQL unless it passed [`names::Names::check`]; values are always bound.
//!   Only [`trigger`] quotes other names, which it has found in the catalog, and [`takeover`] runs the condition of `--sent`.
//! - Code that needs `sqlx::AssertSqlSafe` calls [`statement`] instead.

pub mod adaptations;
pub mod admission;
pub mod anonymous;
pub mod backdate;
pub mod backlog;
pub mod cancel;
pub mod columns;
pub mod conditions;
pub mod connection_string;
pub mod constraints;
pub mod dead_keys;
pub mod digests;
pub mod distributed;
pub mod endpoints;
pub mod erasure;
pub mod errors;
pub mod expiry;
pub mod findings;
pub mod finished;
mod forwarded_attempts;
pub mod hanging;
pub mod hazards;
pub mod header_columns;
pub mod history;
mod insert;
pub mod key_ranges;
mod lengths;
pub mod loaded;
mod migration_files;
pub mod migrations;
pub mod names;
pub mod optional;
pub mod own_tables;
pub mod ownership;
pub mod pauses;
pub mod payload;
pub mod pool;
pub mod portable;
pub mod pull;
pub mod records;
pub mod refresh;
pub mod required_columns;
pub mod retention;
pub mod rows;
pub mod schema;
pub mod server;
pub mod shared_tables;
pub mod snapshot;
pub mod sqlx_pool;
pub mod tables;
pub mod takeover;
pub mod template;
pub mod tls_bridge;
pub mod trigger;
pub mod undelivered;
pub mod unreadable;
pub mod waiting;

use std::sync::Arc;

pub use admission::Admission;
pub use conditions::Condition;
pub use forwarded_attempts::ForwardedAttempts;
pub use migrations::{Applied, Catalog, Found, Migration, Plan, PlanError, Step, plan};
pub use names::{ColumnMapping, NameError, Names, Quote, TableNames};
pub use tables::Dialect;

/// Declares SQL text safe to run. The only use of `AssertSqlSafe` in the stores.
///
/// Audited: every text that comes here is a template of the store's own source rendered by [`names::Names::render`], which
/// inserts nothing but checked and quoted names, or a migration file.
pub fn statement(text: impl Into<Arc<str>>) -> sqlx::AssertSqlSafe<Arc<str>> {
    sqlx::AssertSqlSafe(text.into())
}
