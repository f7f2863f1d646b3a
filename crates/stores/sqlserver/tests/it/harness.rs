//! The database of one test on the server, for the suite of `queuebox-conformance` and for the tests here.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use queuebox_conformance::{
    dialect::{Dialect, SqlServerDialect},
    store::{Capabilities, OpenTransaction, Setup, StoreHarness},
};
use queuebox_core::{
    Uuid,
    message::{Consumption, NewInboxRow},
    ports::{
        Store,
        schema::{MigrateOptions, Schema},
    },
};
use queuebox_sqlserver::{SqlServerConfig, SqlServerStore};
use queuebox_testkit::{SqlServer, SqlServerConnection};

/// With `READ_COMMITTED_SNAPSHOT`, as the guide recommends.
pub type SqlServerHarness = Harness<true>;
/// With the server's default: reads meet locks.
pub type LockingHarness = Harness<false>;

/// A database with the tables of the newest version, or an empty one.
pub struct Harness<const HAS_VERSIONS: bool> {
    pub server: SqlServer,
    pub database: String,
    pub setup: Setup,
    /// A connection that no statement uses now.
    idle: Mutex<Option<SqlServerConnection>>,
}

impl<const HAS_VERSIONS: bool> Harness<HAS_VERSIONS> {
    pub fn config(&self) -> SqlServerConfig {
        let mut config = SqlServerConfig::from_url(&self.server.url_of(&self.database)).unwrap();
        config.pool_size = 4;
        config.on_sent_delete = self.setup.on_sent_delete;
        config
    }

    pub fn open(&self) -> SqlServerStore {
        SqlServerStore::open(self.config()).unwrap()
    }

    /// The connection of the statement before, unless it is in use.
    async fn connection(&self) -> SqlServerConnection {
        let idle = self.idle.lock().unwrap().take();
        match idle {
            Some(idle) => idle,
            None => self.server.connect(&self.database).await.unwrap(),
        }
    }
}

/// A push message of the aggregate `a`.
pub fn received(key: &str) -> NewInboxRow {
    NewInboxRow {
        id: Uuid::new_v4(),
        source: "s".into(),
        idempotency_key: key.into(),
        aggregate_id: Some("a".into()),
        event_type: None,
        payload: "1".into(),
        format: Default::default(),
        headers: "{}".into(),
        correlation_id: None,
        consumption: Consumption::Push,
        topic: Some("t".into()),
        trace_parent: None,
        delay_us: 0,
        published_at_us: None,
        dead: None,
    }
}

async fn execute(connection: &mut SqlServerConnection, sql: &str) -> u64 {
    let sql = SqlServerDialect::with_unicode_texts(sql);
    connection.execute(&*sql, &[]).await.unwrap_or_else(|error| panic!("{sql}: {error}")).total()
}

struct Open(SqlServerConnection);

impl Open {
    async fn batch(&mut self, sql: &str) {
        self.0.simple_query(sql).await.unwrap().into_results().await.unwrap();
    }
}

#[async_trait]
impl OpenTransaction for Open {
    async fn execute(&mut self, sql: &str) -> u64 {
        execute(&mut self.0, sql).await
    }

    async fn commit(mut self: Box<Self>) {
        self.batch("COMMIT").await;
    }

    async fn rollback(mut self: Box<Self>) {
        self.batch("ROLLBACK").await;
    }
}

#[async_trait]
impl<const HAS_VERSIONS: bool> StoreHarness for Harness<HAS_VERSIONS> {
    async fn start(setup: Setup) -> Self {
        let server = queuebox_testkit::sqlserver().await;
        let database = server.fresh_database_name().await;
        if HAS_VERSIONS {
            let set = format!(
                "IF EXISTS (SELECT 1 FROM sys.databases WHERE name = N'{database}' AND is_read_committed_snapshot_on = 0)
                 EXEC ('ALTER DATABASE {database} SET READ_COMMITTED_SNAPSHOT ON')"
            );
            server.sql("master", &set).await;
        }
        let harness = Self { server, database, setup, idle: Mutex::default() };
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
        let done = execute(&mut connection, sql).await;
        *self.idle.lock().unwrap() = Some(connection);
        done
    }

    async fn query(&self, sql: &str) -> Vec<Vec<Option<String>>> {
        let mut connection = self.connection().await;
        let sql = SqlServerDialect::with_unicode_texts(sql);
        let rows = connection.simple_query(&*sql).await.unwrap().into_first_result().await;
        let rows = rows.unwrap_or_else(|error| panic!("{sql}: {error}"));
        *self.idle.lock().unwrap() = Some(connection);
        rows.iter()
            .map(|row| (0..row.len()).map(|column| row.get::<&str, _>(column).map(str::to_owned)).collect())
            .collect()
    }

    async fn begin(&self) -> Box<dyn OpenTransaction> {
        let mut open = Open(self.server.connect(&self.database).await.unwrap());
        open.batch("BEGIN TRANSACTION").await;
        Box::new(open)
    }

    fn capabilities(&self) -> Capabilities {
        // Without versions a row is not read while an earlier one of its key is uncommitted; `locks` tests that.
        Capabilities { concurrent_writers: HAS_VERSIONS, keeps_blanks: false }
    }

    fn dialect(&self) -> &'static dyn Dialect {
        &SqlServerDialect
    }

    fn loosen(&self) -> &'static [&'static str] {
        &[
            "ALTER TABLE outbox ALTER COLUMN topic NVARCHAR(255) NULL",
            "ALTER TABLE outbox ALTER COLUMN payload NVARCHAR(MAX) NULL",
            "ALTER TABLE outbox ALTER COLUMN headers NVARCHAR(MAX) NULL",
            "ALTER TABLE outbox ALTER COLUMN attempt INT NULL",
            "ALTER TABLE inbox ALTER COLUMN headers NVARCHAR(MAX) NULL",
            "ALTER TABLE inbox ALTER COLUMN crashes INT NULL",
        ]
    }

    fn drop_identity(&self) -> String {
        "ALTER TABLE [inbox] DROP CONSTRAINT uq_inbox_source_idempotency".to_owned()
    }
}
