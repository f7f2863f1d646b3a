//! The store for Microsoft SQL Server: outbox, inbox, lanes, finished rows and schema behind the ports of `queuebox-core`.
//!
//! Invariants
//! - Every time is the server's; no clock of this process ever enters a statement.
//! - Every write repeats its whole condition and is fenced by the worker's own row (`queuebox_worker`).
//! - Isolation is READ COMMITTED. Rows are locked, never ranges, pages or tables, so an application that inserts never waits for us; and
//!   no read waits for a row of an application: it sees the last commit, or skips locked rows where the database keeps no versions
//!   (`READ_COMMITTED_SNAPSHOT` off). There it waits for a locked page or table, and a skipped row holds back the later ones of its key.
//! - A transaction is one text and one round trip.
//!
//! Start with [`outbox`] for the hot path and [`schema`] for the start.

mod config;
mod db;
mod doctor;
mod error;
mod hazards;
mod history;
mod inbox;
mod insert;
mod lanes;
mod local_times;
mod outbox;
mod parameters;
mod pauses;
mod portable;
mod schema;
mod session_limit;
mod sessions;
mod template;
mod values;

use std::sync::Arc;

use queuebox_core::{Fault, ports::Fence};
use queuebox_sql::{Names, Quote};

pub use config::{SqlServerConfig, Target, Tls, TlsMode, UrlError};
pub use db::{Connection, connect};
pub use error::{Error, classify};
pub use lanes::LANE_HASH;
pub use schema::{CATALOG, as_script, creation_statements};

use crate::{db::Db, template::Templates, values::Args};

/// An SQL Server database of QueueBox.
pub struct SqlServerStore {
    config: Arc<SqlServerConfig>,
    names: Names,
    db: Db,
    templates: Templates,
}

impl SqlServerStore {
    /// Checks the names; opens nothing yet, so that a database that is away is met by the first call.
    pub fn open(config: SqlServerConfig) -> Result<Self, Fault> {
        let schema = config.schema.as_deref().unwrap_or("dbo");
        let names = Names::check(&config.names, Quote::Bracket, Some(schema)).map_err(Error::Names)?;
        let config = Arc::new(config);
        Ok(Self {
            templates: Templates::new(names.clone(), config.on_sent_delete),
            names,
            db: Db::new(config.clone()),
            config,
        })
    }

    /// The statement of a template, see [`template`].
    fn sql(&self, template: &'static str) -> Arc<str> {
        self.templates.text(&[template])
    }

    /// Fails unless the worker's row has this token and an unexpired lease. Also says when the server is read-only.
    async fn check_fence(&self, fence: &Fence) -> Result<(), Error> {
        let mut answer = self.db.row(&self.sql(FENCE), fence_args(fence)).await?;
        self.judge_fence(answer.next()?, answer.next()?)
    }

    fn judge_fence(&self, is_live: i64, is_read_only: i64) -> Result<(), Error> {
        if is_live == 0 {
            return Err(Error::Fenced);
        }
        if is_read_only != 0 {
            self.db.doubt();
            return Err(Error::ReadOnly);
        }
        Ok(())
    }
}

fn fence_args(fence: &Fence) -> Args {
    Args::new().text(fence.worker.as_str()).uuid(fence.token)
}

const FENCE: &str = "SELECT {is_live}";
