//! The databases of the contract tests, and of the worker that these tests kill.

use std::ops::DerefMut;

use queuebox_inbox::{InboxDatabase, MySqlTx, OutboxConnection, PgTx, SqliteTx, Tx};
use sqlx::{
    AssertSqlSafe, MySqlPool, PgPool, SqlitePool,
    mysql::{MySqlConnectOptions, MySqlSslMode},
    postgres::PgConnectOptions,
    sqlite::{SqliteConnectOptions, SqliteJournalMode},
};

/// A database with the tables of QueueBox, and a table `effects` for what handlers write.
pub trait Backend: InboxDatabase<Transaction: DerefMut<Target: OutboxConnection>> + Clone {
    /// Opens the database with this name or path. There is one, or it is created empty.
    fn connect(address: &str) -> Self;

    /// Writes to `effects`.
    fn write(tx: &mut Tx<Self::Transaction>, effect: &str) -> impl Future<Output = sqlx::Result<()>> + Send;

    /// Runs a statement in this transaction.
    fn run_in(tx: &mut Tx<Self::Transaction>, sql: &str) -> impl Future<Output = sqlx::Result<()>> + Send;

    /// Runs statements.
    fn run(&self, sql: &str) -> impl Future<Output = sqlx::Result<()>> + Send;

    /// The first column of all rows, which must be text.
    fn texts(&self, sql: &str) -> impl Future<Output = sqlx::Result<Vec<String>>> + Send;
}

macro_rules! backend {
    ($pool:ident, $tx:ident, $insert:literal, $options:expr) => {
        impl Backend for $pool {
            fn connect(address: &str) -> Self {
                Self::connect_lazy_with($options(address))
            }

            async fn write(tx: &mut $tx, effect: &str) -> sqlx::Result<()> {
                sqlx::query($insert).bind(effect).execute(&mut **tx).await.map(drop)
            }

            async fn run_in(tx: &mut $tx, sql: &str) -> sqlx::Result<()> {
                sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut **tx).await.map(drop)
            }

            async fn run(&self, sql: &str) -> sqlx::Result<()> {
                sqlx::raw_sql(AssertSqlSafe(sql)).execute(self).await.map(drop)
            }

            async fn texts(&self, sql: &str) -> sqlx::Result<Vec<String>> {
                sqlx::query_scalar(AssertSqlSafe(sql)).fetch_all(self).await
            }
        }
    };
}

backend!(PgPool, PgTx, "INSERT INTO effects VALUES ($1)", |name| PgConnectOptions::new().database(name));
// The server that clients/test starts.
backend!(MySqlPool, MySqlTx, "INSERT INTO effects VALUES (?)", |name| {
    let socket = std::env::var("QUEUEBOX_TEST_MYSQL_SOCKET").unwrap_or_default();
    // Without TLS, the proxy of the tests can read statements.
    MySqlConnectOptions::new().socket(socket).ssl_mode(MySqlSslMode::Disabled).username("root").database(name)
});
backend!(SqlitePool, SqliteTx, "INSERT INTO effects VALUES ($1)", |path| SqliteConnectOptions::new()
    .filename(path)
    .create_if_missing(true)
    .journal_mode(SqliteJournalMode::Wal));
