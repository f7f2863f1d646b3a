//! The store for MySQL and MariaDB: outbox, inbox, lanes, finished rows and schema behind the ports of `queuebox-core`.
//!
//! Invariants
//! - Every time is the server's; no clock of this process ever enters a statement. Times travel as microseconds since 1970.
//! - Every write repeats its whole condition and is fenced by the worker's own row (`queuebox_worker`).
//! - Isolation is READ COMMITTED, and no statement locks a gap or the table's counter: an application that inserts never waits for us.
//! - All statements are valid on both servers. What differs is chosen by `--if mariadb`.
//!
//! Start with [`outbox`] for the hot path and [`schema`] for the start.

mod broken;
mod config;
mod db;
mod doctor;
mod error;
mod hazards;
mod history;
mod hyphens;
mod inbox;
mod insert;
mod lanes;
mod layout;
mod local_times;
mod numbers;
mod outbox;
mod pauses;
mod plans;
mod portable;
mod row_reader;
mod schema;
mod sessions;
mod template;
mod values;

use std::sync::Arc;

use queuebox_core::{Fault, ports::Fence};
use queuebox_sql::{
    Condition, Names, Quote,
    snapshot::{CurrentTables, Snapshot},
};
use sqlx::{Row as _, mysql::MySqlRow};

pub use config::{MysqlConfig, Target, Tls, TlsMode, UrlError};
pub use error::{Error, classify};
pub use lanes::LANE_HASH;
pub use numbers::PAYLOAD_AS_TEXT;
pub use schema::{CATALOG, creation_statements};

use crate::{
    db::{Args, Conn, Db},
    layout::Layout,
};

/// A MySQL or MariaDB database of QueueBox.
pub struct MysqlStore {
    config: Arc<MysqlConfig>,
    names: Names,
    db: Db,
    tables: CurrentTables<Layout>,
}

impl MysqlStore {
    /// Checks the names; opens nothing yet, so that a database that is away is met by the first call.
    pub fn open(config: MysqlConfig) -> Result<Self, Fault> {
        let names = Names::check(&config.names, Quote::Backtick, None).map_err(Error::Names)?;
        let config = Arc::new(config);
        let assumed = Layout {
            deletes_sent: config.on_sent_delete,
            is_mariadb: true,
            has_indexes: true,
            // Migrations don't make renamed tables.
            has_history: names.renamed().is_empty(),
            forwarded_attempts: config.forwarded_attempts.value(false),
            ..Layout::default()
        };
        Ok(Self { tables: CurrentTables::new(names.clone(), assumed), names, db: Db::new(config.clone()), config })
    }

    /// The statement of a template, see [`template`].
    fn sql(&self, template: &'static str) -> Arc<str> {
        statement(&self.tables.get(), template)
    }

    /// A statement that is put together once per variant; `name` and `bits` tell it from others.
    fn variant(&self, name: &'static str, bits: u32, make: impl FnOnce() -> String) -> Arc<str> {
        self.tables.get().statement(&[name], bits, |tables| tables.render(&make(), &[]).trim().to_owned())
    }

    /// Words of the conditional lines in templates.
    fn conditions(&self) -> Vec<Condition> {
        self.tables.get().conditions()
    }

    /// Fails unless the worker's row has this token and an unexpired lease. Also says when the server is read-only.
    async fn check_fence(&self, fence: &Fence) -> Result<(), Error> {
        self.fenced_row(fence, CHECK_FENCE, Args::new()).await.map(drop)
    }

    /// Does the same with a query that ends with `{fence}`, and returns its row. That saves an idle worker a statement.
    async fn fenced_row(&self, fence: &Fence, template: &'static str, args: Args) -> Result<MySqlRow, Error> {
        let args = args.bind(fence.worker.as_str()).uuid(fence.token);
        let row = self.db.rows(&self.sql(template), args).await?.pop().ok_or(Error::Fenced)?;
        if row.try_get_unchecked::<i64, _>(row.len() - 1)? != 0 {
            self.db.revalidate_idle();
            return Err(Error::ReadOnly);
        }
        Ok(row)
    }

    /// The same at the end of a transaction that writes: the row is locked until the commit, so that a takeover comes before or after it,
    /// never in the middle. Last, since a renewal would wait for this lock as long as we wait for others.
    async fn lock_fence(&self, tx: &mut Conn, fence: &Fence) -> Result<(), Error> {
        let args = Args::new().bind(fence.worker.as_str()).uuid(fence.token);
        let rows = tx.rows(&self.sql(LOCKED_FENCE), args).await?;
        if rows.is_empty() { Err(Error::Fenced) } else { Ok(()) }
    }
}

/// The statement of a template whose parameters depend on the tables.
fn statement(tables: &Snapshot<Layout>, template: &'static str) -> Arc<str> {
    tables.statement(&[template], 0, |tables| tables.render(template, &[]).trim().to_owned())
}

const CHECK_FENCE: &str = "SELECT {fence}";

const FENCE: &str = "{is_read_only} FROM {worker} w
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6)";

const LOCKED_FENCE: &str = "
SELECT 1 FROM {worker} w
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) LOCK IN SHARE MODE";
