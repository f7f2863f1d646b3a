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
mod outbox;
mod pauses;
mod place;
mod plans;
mod portable;
mod positions;
mod retention;
mod row_reader;
mod schema;
mod template;
mod values;

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;
use queuebox_core::{Fault, ports::Fence};
use queuebox_sql::{Names, Quote, template::expand};

pub use config::{MysqlConfig, Target, Tls, TlsMode, UrlError};
pub use error::{Error, classify};
pub use lanes::LANE_HASH;
pub use schema::{CATALOG, creation_statements};

use crate::{
    db::{Args, Conn, Db},
    row_reader::RowReader,
};

/// A MySQL or MariaDB database of QueueBox.
pub struct MysqlStore {
    config: Arc<MysqlConfig>,
    names: Names,
    db: Db,
    /// A key column of the inbox takes different bytes for equal (contract 2.4), as the check at start found.
    merging_keys: AtomicBool,
    /// The tables have the indexes that statements name; a table made manually may lack them.
    has_indexes: AtomicBool,
    /// The outbox has the index of dead letters.
    has_dead_index: AtomicBool,
    /// `max_attempts` of the outbox has a default.
    has_attempts_default: AtomicBool,
    /// There is a history; tables that were taken over have none.
    has_history: AtomicBool,
    /// MariaDB, not MySQL.
    is_mariadb: AtomicBool,
    layout: Mutex<layout::Layout>,
    /// Rendered statements by template and variant.
    statements: Mutex<HashMap<(usize, usize, u32), Arc<str>>>,
    passes: queuebox_sql::CleanupProgress<queuebox_sql::retention::Pass>,
}

impl MysqlStore {
    /// Checks the names; opens nothing yet, so that a database that is away is met by the first call.
    pub fn open(config: MysqlConfig) -> Result<Self, Fault> {
        let names = Names::check(&config.names, Quote::Backtick, None).map_err(Error::Names)?;
        let config = Arc::new(config);
        // Until the check has looked: migrations don't make renamed tables.
        let has_history = AtomicBool::new(names.renamed().is_empty());
        Ok(Self {
            names,
            db: Db::new(config.clone()),
            merging_keys: AtomicBool::new(false),
            has_indexes: AtomicBool::new(true),
            has_dead_index: AtomicBool::new(false),
            has_attempts_default: AtomicBool::new(false),
            has_history,
            is_mariadb: AtomicBool::new(true),
            layout: Mutex::default(),
            statements: Mutex::new(HashMap::new()),
            passes: queuebox_sql::CleanupProgress::default(),
            config,
        })
    }

    /// The statement of a template, see [`template`].
    fn sql(&self, template: &'static str) -> Arc<str> {
        self.variant(template, 0, || template.to_owned())
    }

    /// A statement that is put together once per variant; `name` and `bits` tell it from others.
    fn variant(&self, name: &'static str, bits: u32, make: impl FnOnce() -> String) -> Arc<str> {
        let key = (name.as_ptr() as usize, name.len(), bits);
        if let Some(known) = self.statements.lock().get(&key) {
            return known.clone();
        }
        let (template, layout) = (make(), self.layout().clone());
        let template = expand(&template, &|name, argument| layout.fragment(name, argument));
        let sql: Arc<str> = self.names.render(&template, &self.words()).trim().into();
        self.statements.lock().insert(key, sql.clone());
        sql
    }

    /// Words of the conditional lines in templates.
    fn words(&self) -> Vec<&'static str> {
        let layout = self.layout().clone();
        let words = [
            (layout.has_loose_key, "loose_key"),
            (layout.row_id_is_binary.is_some(), "row_id"),
            (self.config.on_sent_delete, "delete"),
            (self.has_indexes.load(Ordering::Relaxed), "indexes"),
            (self.has_dead_index.load(Ordering::Relaxed), "dead_index"),
            (self.forwarded_attempts().is_some(), "attempts"),
            (self.is_mariadb.load(Ordering::Relaxed), "mariadb"),
        ];
        words.into_iter().filter_map(|(on, word)| on.then_some(word)).collect()
    }

    /// `max_attempts` of forwarded rows; `None` = the column is left out.
    fn forwarded_attempts(&self) -> Option<i32> {
        self.config.forwarded_attempts.value(self.has_attempts_default.load(Ordering::Relaxed))
    }

    /// What the check found; statements are rendered again.
    fn set_features(&self, has_indexes: bool, is_mariadb: bool) {
        self.has_indexes.store(has_indexes, Ordering::Relaxed);
        self.is_mariadb.store(is_mariadb, Ordering::Relaxed);
        self.statements.lock().clear();
    }

    /// Fails unless the worker's row has this token and an unexpired lease. Also says when the server is read-only.
    async fn check_fence(&self, fence: &Fence) -> Result<(), Error> {
        let args = Args::new().bind(fence.worker.as_str()).uuid(fence.token);
        let rows = self.db.rows(&self.sql(FENCE), args).await?;
        if RowReader::of(rows.first().ok_or(Error::Fenced)?).next::<i64>()? != 0 {
            self.db.revalidate_idle();
            return Err(Error::ReadOnly);
        }
        Ok(())
    }

    /// The same at the end of a transaction that writes: the row is locked until the commit, so that a takeover comes before or after it,
    /// never in the middle. Last, since a renewal would wait for this lock as long as we wait for others.
    async fn lock_fence(&self, tx: &mut Conn, fence: &Fence) -> Result<(), Error> {
        let args = Args::new().bind(fence.worker.as_str()).uuid(fence.token);
        let rows = tx.rows(&self.sql(LOCKED_FENCE), args).await?;
        if rows.is_empty() { Err(Error::Fenced) } else { Ok(()) }
    }
}

const FENCE: &str = "SELECT {is_read_only} FROM {worker} w
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6)";

const LOCKED_FENCE: &str = "
SELECT 1 FROM {worker} w
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) LOCK IN SHARE MODE";
