//! The PostgreSQL store: outbox, inbox, lanes, finished rows and schema behind the ports of `queuebox-core`.
//!
//! Invariants
//! - Each call of a port is one statement, one round trip, one commit, where it is on the hot path; the driver does not pipeline.
//! - Every time is the server's; no clock of this process ever enters a statement.
//! - Every write repeats its whole condition and is fenced by the worker's own row (`queuebox_worker`).
//!
//! Start with [`outbox`] for the hot path and [`schema`] for the start.

mod applications;
mod config;
mod db;
mod direct_forward;
mod doctor;
mod error;
mod hazards;
mod history;
mod hosts;
mod inbox;
mod inbox_triggers;
mod insert;
mod lanes;
mod layout;
mod local_times;
mod outbox;
mod pauses;
mod plans;
mod pooler;
mod portable;
mod row_reader;
mod schema;
mod sessions;
mod template;
mod values;
mod wake;

use std::sync::Arc;

use queuebox_core::Fault;
use queuebox_sql::{Condition, Names, Quote, snapshot::CurrentTables};

pub use config::{Pooler, PostgresConfig, Target, Tls, TlsMode, UrlError, WakeUp};
pub use error::{Error, classify};
pub use lanes::LANE_HASH;
pub use schema::{CATALOG, creation_statements};
pub use wake::WakeState;

use crate::{db::Db, layout::Layout, wake::Wake};

/// A PostgreSQL database of QueueBox.
pub struct PostgresStore {
    config: Arc<PostgresConfig>,
    names: Names,
    db: Db,
    tables: CurrentTables<Layout>,
    wake: Wake,
}

impl PostgresStore {
    /// Checks the names; opens nothing yet, so that a database that is away is met by the first call.
    pub fn open(config: PostgresConfig) -> Result<Self, Fault> {
        let names = Names::check(&config.names, Quote::Double, config.schema.as_deref()).map_err(Error::Names)?;
        let config = Arc::new(config);
        Ok(Self {
            tables: CurrentTables::new(names.clone(), Layout::default()),
            names,
            db: Db::new(config.clone()),
            wake: Wake::new(config.connect_timeout),
            config,
        })
    }

    /// How this worker is woken, for `/health/ready` (`outbox-capture`, shown, never a cause of 503).
    pub fn wake_state(&self) -> WakeState {
        self.wake.state()
    }

    /// Resolves with the next state after `known`.
    pub async fn wake_state_changed(&self, known: &WakeState) -> WakeState {
        let mut states = self.wake.watch();
        match states.wait_for(|state| state != known).await {
            Ok(state) => state.clone(),
            Err(_) => std::future::pending().await,
        }
    }

    /// How direct connections are opened, for tests of the plans that they get.
    #[doc(hidden)]
    pub fn direct_options(&self) -> Result<sqlx::postgres::PgConnectOptions, Error> {
        db::options(&self.config.target, db::Mode::Direct, self.config.statement_timeout)
    }

    /// The statement of a template, see [`template`]. A `{fence}` in it takes no lock.
    fn sql(&self, template: &'static str) -> Arc<str> {
        self.variant(template, 0, || (template.to_owned(), self.conditions()))
    }

    /// A statement that is put together once per variant; `name` tells it from others.
    fn variant(&self, name: &'static str, bits: u32, make: impl FnOnce() -> (String, Vec<Condition>)) -> Arc<str> {
        self.tables.get().statement(&[name], bits, |tables| {
            let (template, conditions) = make();
            tables.render(&template, &conditions)
        })
    }

    /// Words of the conditional lines in templates.
    fn conditions(&self) -> Vec<Condition> {
        if self.config.on_sent_delete { vec![Condition::Delete] } else { Vec::new() }
    }

    /// A statement behind the fence that writes.
    fn fenced(&self, template: &'static str) -> Arc<str> {
        self.variant(template, 0, || (template.to_owned(), [self.conditions(), vec![Condition::Locks]].concat()))
    }
}
