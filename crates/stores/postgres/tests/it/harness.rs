//! The database of one test on the shared server, for the suite of `queuebox-conformance` and for the tests here.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use queuebox_conformance::{
    dialect::{Dialect, PostgresDialect},
    store::{Capabilities, OpenTransaction, Setup, StoreHarness},
};
use queuebox_core::ports::{
    Store,
    schema::{MigrateOptions, Schema},
};
use queuebox_postgres::{PostgresConfig, PostgresStore};
use queuebox_testkit::Postgres;
use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};

/// A database with the tables of the newest version, or an empty one.
pub struct PostgresHarness {
    pub server: Postgres,
    pub database: String,
    pub setup: Setup,
    /// A connection that no statement uses now.
    idle: Mutex<Option<PgConnection>>,
}

impl PostgresHarness {
    /// An empty database on `server`.
    pub async fn on(server: Postgres) -> Self {
        let database = server.fresh_database_name().await;
        Self { server, database, setup: Setup { empty: true, ..Setup::default() }, idle: Mutex::default() }
    }

    pub fn url(&self) -> String {
        self.server.url_of(&self.database)
    }

    pub fn config(&self) -> PostgresConfig {
        let mut config = PostgresConfig::from_url(&self.url()).unwrap();
        config.pool_size = 4;
        config.on_sent_delete = self.setup.on_sent_delete;
        config
    }

    pub fn open(&self) -> PostgresStore {
        PostgresStore::open(self.config()).unwrap()
    }

    /// A connection of an application.
    pub async fn connect(&self) -> PgConnection {
        PgConnection::connect(&self.url()).await.unwrap()
    }

    /// The connection of the statement before, unless it is in use or has ended: a login takes longer than most statements.
    async fn connection(&self) -> PgConnection {
        let idle = self.idle.lock().unwrap().take();
        if let Some(mut idle) = idle
            && idle.ping().await.is_ok()
        {
            return idle;
        }
        self.connect().await
    }

    /// The first column of all rows, as text.
    pub async fn column_of(&self, sql: &str) -> Vec<String> {
        self.query(sql).await.into_iter().map(|row| row[0].clone().unwrap_or_default()).collect()
    }

    /// The first column of the first row, as text.
    pub async fn one(&self, sql: &str) -> String {
        self.column_of(sql).await.into_iter().next().unwrap()
    }
}

struct Open(PgConnection);

#[async_trait]
impl OpenTransaction for Open {
    async fn execute(&mut self, sql: &str) -> u64 {
        self.0.execute(AssertSqlSafe(sql)).await.unwrap().rows_affected()
    }

    async fn commit(mut self: Box<Self>) {
        self.0.execute("COMMIT").await.unwrap();
    }

    async fn rollback(mut self: Box<Self>) {
        self.0.execute("ROLLBACK").await.unwrap();
    }
}

#[async_trait]
impl StoreHarness for PostgresHarness {
    const HAS_FRONTS: bool = true;
    const TELLS_LARGE_ROWS: bool = true;

    async fn start(setup: Setup) -> Self {
        let harness = Self { setup, ..Self::on(queuebox_testkit::postgres().await).await };
        if !setup.empty {
            let store = harness.open();
            store.migrate(MigrateOptions::default()).await.unwrap();
            store.close().await;
        }
        harness
    }

    async fn store(&self) -> Arc<dyn Store> {
        Arc::new(self.open())
    }

    async fn execute(&self, sql: &str) -> u64 {
        let mut connection = self.connection().await;
        let done = connection.execute(AssertSqlSafe(sql)).await.unwrap();
        *self.idle.lock().unwrap() = Some(connection);
        done.rows_affected()
    }

    async fn query(&self, sql: &str) -> Vec<Vec<Option<String>>> {
        let mut connection = self.connection().await;
        let rows = connection.fetch_all(AssertSqlSafe(sql)).await.unwrap();
        *self.idle.lock().unwrap() = Some(connection);
        rows.iter().map(|row| (0..row.len()).map(|column| row.get(column)).collect()).collect()
    }

    async fn begin(&self) -> Box<dyn OpenTransaction> {
        let mut connection = self.connect().await;
        connection.execute("BEGIN").await.unwrap();
        Box::new(Open(connection))
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { concurrent_writers: true, keeps_blanks: true }
    }

    fn dialect(&self) -> &'static dyn Dialect {
        &PostgresDialect
    }

    fn loosen(&self) -> &'static [&'static str] {
        &[
            "ALTER TABLE outbox ALTER topic DROP NOT NULL, ALTER payload DROP NOT NULL, ALTER headers DROP NOT NULL,
                 ALTER attempt DROP NOT NULL",
            "ALTER TABLE inbox ALTER headers DROP NOT NULL, ALTER crashes DROP NOT NULL",
        ]
    }

    async fn allow_any_length(&self, table: &str, column: &str) -> bool {
        self.execute(&format!("ALTER TABLE {table} ALTER {column} TYPE text")).await;
        true
    }

    fn drop_identity(&self) -> String {
        "ALTER TABLE \"inbox\" DROP CONSTRAINT uq_inbox_source_idempotency".to_owned()
    }
}
