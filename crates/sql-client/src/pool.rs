//! Connections that are used again, and transactions on them.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result, anyhow};
use queuebox_sql::pool::{self, Connector, PoolError, Pooled};
use tokio::time::{Instant, sleep, timeout};

use crate::{Bound, Connection, Row};

const CONNECTIONS_MAX: u32 = 60;
const CONNECT_MAX: Duration = Duration::from_secs(90);
/// How long a caller waits while all connections are in use.
const WAIT_MAX: Duration = Duration::from_secs(600);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How a [`Pool`] opens connections.
#[derive(Debug, Clone, Copy, Default)]
pub struct PoolOptions {
    /// Runs on each new connection to MySQL.
    pub mysql_session: Option<&'static str>,
    /// How long to wait for a server that is down, starting or full.
    pub patience: Duration,
}

/// Connections to one database. One is used again only after a clean result, so dropping it rolls back.
#[derive(Clone)]
pub struct Pool(Arc<pool::Pool<Server>>);

/// Leaves out the URL, which may have a password.
impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool").finish_non_exhaustive()
    }
}

impl Pool {
    /// Opens a first connection, as [`Connection::open`] does.
    pub async fn open(url: &str, options: PoolOptions) -> Result<Self> {
        let pool = pool::Pool::new(Server { url: url.to_owned(), options }, CONNECTIONS_MAX, WAIT_MAX);
        let pool = Self(Arc::new(pool));
        pool.take().await?.set_clean(true);
        Ok(pool)
    }

    pub fn url(&self) -> &str {
        &self.0.connector().url
    }

    /// See [`Connection::execute`].
    pub async fn execute(&self, sql: &str, values: &[Bound]) -> Result<u64> {
        let mut connection = self.take().await?;
        connection.execute(sql, values).await.inspect(|_| connection.set_clean(true))
    }

    /// See [`Connection::rows`].
    pub async fn rows(&self, sql: &str, values: &[Bound]) -> Result<Vec<Row>> {
        let mut connection = self.take().await?;
        connection.rows(sql, values).await.inspect(|_| connection.set_clean(true))
    }

    /// See [`Connection::number`].
    pub async fn number(&self, sql: &str) -> Result<i64> {
        let mut connection = self.take().await?;
        connection.number(sql).await.inspect(|_| connection.set_clean(true))
    }

    /// Begins a transaction that will write. On SQLite it takes the write lock at once.
    pub async fn begin(&self) -> Result<Transaction> {
        let mut connection = self.take().await?;
        let sql = match *connection {
            Connection::Postgres(_) | Connection::Mysql(_) => "BEGIN",
            Connection::Sqlite(_) => "BEGIN IMMEDIATE",
            Connection::SqlServer(_) => "BEGIN TRANSACTION",
        };
        connection.run(sql).await?;
        Ok(Transaction { connection })
    }

    /// Closes the connections that are not in use.
    pub async fn close(&self) {
        for connection in self.0.take_idle() {
            connection.close().await;
        }
    }

    async fn take(&self) -> Result<Pooled<Server>> {
        // Tests restart servers at any time.
        self.0.doubt();
        let mut connection = self.0.get().await.map_err(|error| match error {
            PoolError::Connect(error) => error,
            other => anyhow!("no connection: {other:?}"),
        })?;
        connection.set_clean(false);
        Ok(connection)
    }
}

/// Opens the connections of a [`Pool`].
pub struct Server {
    url: String,
    options: PoolOptions,
}

impl Connector for Server {
    type Connection = Connection;
    type Error = anyhow::Error;

    async fn is_usable(&self, connection: &mut Connection) -> bool {
        connection.run("SELECT 1").await.is_ok()
    }

    /// `open` has been patient already.
    fn may_pass(&self, _: &anyhow::Error) -> bool {
        false
    }

    async fn open(&self) -> Result<Connection> {
        let deadline = Instant::now() + self.options.patience;
        let mut connection = loop {
            match timeout(CONNECT_MAX, Connection::open(&self.url)).await.context("cannot connect in time")? {
                Err(error) if is_unavailable(&error) && Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                opened => break opened?,
            }
        };
        if let (Connection::Mysql(_), Some(sql)) = (&connection, self.options.mysql_session) {
            connection.run(sql).await?;
        }
        Ok(connection)
    }
}

fn is_unavailable(error: &anyhow::Error) -> bool {
    match error.downcast_ref() {
        Some(sqlx::Error::Io(error)) => error.kind() == std::io::ErrorKind::ConnectionRefused,
        Some(sqlx::Error::Database(error)) => matches!(error.code().as_deref(), Some("53300" | "57P03")),
        _ => false,
    }
}

/// An open transaction. It is rolled back when it is dropped.
pub struct Transaction {
    pub connection: Pooled<Server>,
}

impl std::fmt::Debug for Transaction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transaction").finish_non_exhaustive()
    }
}

impl Transaction {
    pub async fn commit(self) -> Result<()> {
        self.end("COMMIT").await
    }

    pub async fn rollback(self) -> Result<()> {
        self.end("ROLLBACK").await
    }

    async fn end(mut self, sql: &str) -> Result<()> {
        self.connection.run(sql).await?;
        self.connection.set_clean(true);
        Ok(())
    }
}
