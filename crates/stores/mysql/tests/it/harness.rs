//! The database of one test on the shared server, for the suite of `queuebox-conformance` and for the tests here.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use queuebox_conformance::{
    dialect::{Dialect, MysqlDialect},
    store::{Capabilities, OpenTransaction, Setup, StoreHarness, World},
};
use queuebox_core::ports::{
    Store,
    schema::{MigrateOptions, Schema},
};
use queuebox_mysql::{MysqlConfig, MysqlStore};
use queuebox_testkit::MySql;
use sqlx::{AssertSqlSafe, Connection, Executor, MySqlConnection, Row};

pub type OnMysql = MysqlHarness<false>;
pub type OnMariaDb = MysqlHarness<true>;

/// A database with the tables of the newest version, or an empty one. `MARIADB` chooses the shared server of [`StoreHarness::start`].
pub struct MysqlHarness<const MARIADB: bool = false> {
    pub server: MySql,
    pub database: String,
    pub setup: Setup,
    pub is_mariadb: bool,
    /// A connection that no statement uses now.
    idle: Mutex<Option<MySqlConnection>>,
}

/// Makes of `async fn name(server: MySql)` a module `name` with a test on MySQL and one on MariaDB, `shared` or `private`.
macro_rules! on_both {
    (shared: $($name:ident),+ $(,)?) => {$( $crate::harness::on_both!($name: on_mysql = mysql, on_mariadb = mariadb); )+};
    (private: $($name:ident),+ $(,)?) => {$(
        $crate::harness::on_both!($name: on_private_mysql = private_mysql, on_private_mariadb = private_mariadb);
    )+};
    ($name:ident: $($test:ident = $server:ident),+) => {
        mod $name {$(
            #[tokio::test]
            async fn $test() {
                super::$name(queuebox_testkit::$server().await).await;
            }
        )+}
    };
}
pub(crate) use on_both;

/// A new database on `server`, with tables.
pub async fn world(server: MySql) -> World<MysqlHarness> {
    let h = MysqlHarness::on(server).await;
    let store = h.store().await;
    store.migrate(MigrateOptions::default()).await.unwrap();
    store.check().await.unwrap();
    World { h, store }
}

impl<const MARIADB: bool> MysqlHarness<MARIADB> {
    /// An empty database on `server`.
    pub async fn on(server: MySql) -> Self {
        let (database, is_mariadb) = (server.fresh_database_name().await, server.is_mariadb().await);
        let setup = Setup { empty: true, ..Setup::default() };
        Self { server, database, setup, is_mariadb, idle: Mutex::default() }
    }

    pub fn url(&self) -> String {
        self.server.url_of(&self.database)
    }

    pub fn config(&self) -> MysqlConfig {
        let mut config = MysqlConfig::from_url(&self.url()).unwrap();
        config.pool_size = 4;
        config.on_sent_delete = self.setup.on_sent_delete;
        config
    }

    pub fn open(&self) -> MysqlStore {
        MysqlStore::open(self.config()).unwrap()
    }

    /// A connection of an application. The suite writes no backslash, but a test of headers may.
    pub async fn connect(&self) -> MySqlConnection {
        let mut connection = MySqlConnection::connect(&self.url()).await.unwrap();
        connection.execute("SET sql_mode = CONCAT(@@sql_mode, ',NO_BACKSLASH_ESCAPES')").await.unwrap();
        connection
    }

    /// The connection of the statement before, unless it is in use or has ended: a login takes longer than most statements.
    async fn connection(&self) -> MySqlConnection {
        let idle = self.idle.lock().unwrap().take();
        if let Some(mut idle) = idle
            && idle.ping().await.is_ok()
        {
            return idle;
        }
        self.connect().await
    }
}

struct Open(MySqlConnection);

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
impl<const MARIADB: bool> StoreHarness for MysqlHarness<MARIADB> {
    const HAS_FRONTS: bool = true;

    async fn start(setup: Setup) -> Self {
        let server = if MARIADB { queuebox_testkit::mariadb().await } else { queuebox_testkit::mysql().await };
        let harness = Self { setup, ..Self::on(server).await };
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
        let done = connection.execute(AssertSqlSafe(sql)).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
        *self.idle.lock().unwrap() = Some(connection);
        done.rows_affected()
    }

    async fn query(&self, sql: &str) -> Vec<Vec<Option<String>>> {
        let mut connection = self.connection().await;
        let rows = connection.fetch_all(AssertSqlSafe(sql)).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
        *self.idle.lock().unwrap() = Some(connection);
        rows.iter().map(|row| (0..row.len()).map(|column| row.get(column)).collect()).collect()
    }

    async fn begin(&self) -> Box<dyn OpenTransaction> {
        let mut connection = self.connect().await;
        connection.execute("BEGIN").await.unwrap();
        Box::new(Open(connection))
    }

    fn capabilities(&self) -> Capabilities {
        // MySQL 8 keeps a number as a 64-bit integer or a double only.
        Capabilities { concurrent_writers: true, keeps_blanks: true }
    }

    fn dialect(&self) -> &'static dyn Dialect {
        &MysqlDialect
    }

    fn loosen(&self) -> &'static [&'static str] {
        const STATEMENTS: &[&str] = &[
            "ALTER TABLE outbox DROP CHECK outbox_chk_1",
            "ALTER TABLE outbox MODIFY topic VARBINARY(255), MODIFY `key` VARBINARY(255), MODIFY payload LONGBLOB,
                 MODIFY headers JSON, MODIFY attempt INT DEFAULT 0",
            "ALTER TABLE inbox MODIFY topic VARBINARY(255), MODIFY headers JSON, MODIFY crashes INT DEFAULT 0",
        ];
        // On MariaDB, the check of the payload goes with its type.
        if MARIADB { &STATEMENTS[1..] } else { STATEMENTS }
    }

    fn loosens_payload_to_binary(&self) -> bool {
        true
    }

    fn not_utf8(&self) -> Option<&'static str> {
        Some("x'22ff22'")
    }

    fn drop_identity(&self) -> String {
        "ALTER TABLE `inbox` DROP INDEX uq_inbox_source_idempotency".to_owned()
    }
}
