//! Connections that are used again, and transactions on them. The driver of SQL Server has no pool of its own.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, timeout},
};

use crate::{Bound, Connection, Row};

const CONNECTIONS_MAX: usize = 60;
const CONNECT_MAX: Duration = Duration::from_secs(90);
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
pub struct Pool {
    url: Arc<str>,
    options: PoolOptions,
    idle: Arc<Mutex<Vec<Connection>>>,
    permits: Arc<Semaphore>,
}

/// Leaves out the URL, which may have a password.
impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool").finish_non_exhaustive()
    }
}

impl Pool {
    /// Opens a first connection, as [`Connection::open`] does.
    pub async fn open(url: &str, options: PoolOptions) -> Result<Self> {
        let pool =
            Self { url: url.into(), options, idle: Arc::default(), permits: Arc::new(Semaphore::new(CONNECTIONS_MAX)) };
        pool.put_back(pool.connect().await?);
        Ok(pool)
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// See [`Connection::execute`].
    pub async fn execute(&self, sql: &str, values: &[Bound]) -> Result<u64> {
        let (mut connection, _permit) = self.take().await?;
        connection.execute(sql, values).await.inspect(|_| self.put_back(connection))
    }

    /// See [`Connection::rows`].
    pub async fn rows(&self, sql: &str, values: &[Bound]) -> Result<Vec<Row>> {
        let (mut connection, _permit) = self.take().await?;
        connection.rows(sql, values).await.inspect(|_| self.put_back(connection))
    }

    /// See [`Connection::number`].
    pub async fn number(&self, sql: &str) -> Result<i64> {
        let (mut connection, _permit) = self.take().await?;
        connection.number(sql).await.inspect(|_| self.put_back(connection))
    }

    /// Begins a transaction that will write. On SQLite it takes the write lock at once.
    pub async fn begin(&self) -> Result<Transaction> {
        let (mut connection, _permit) = self.take().await?;
        let sql = match connection {
            Connection::Postgres(_) | Connection::Mysql(_) => "BEGIN",
            Connection::Sqlite(_) => "BEGIN IMMEDIATE",
            Connection::SqlServer(_) => "BEGIN TRANSACTION",
        };
        connection.run(sql).await?;
        Ok(Transaction { connection, pool: self.clone(), _permit })
    }

    /// Closes the connections that are not in use.
    pub async fn close(&self) {
        while let Some(connection) = self.take_idle() {
            connection.close().await;
        }
    }

    async fn take(&self) -> Result<(Connection, OwnedSemaphorePermit)> {
        let permit = self.permits.clone().acquire_owned().await?;
        while let Some(mut connection) = self.take_idle() {
            if connection.run("SELECT 1").await.is_ok() {
                return Ok((connection, permit));
            }
        }
        Ok((self.connect().await?, permit))
    }

    fn take_idle(&self) -> Option<Connection> {
        self.idle.lock().pop()
    }

    fn put_back(&self, connection: Connection) {
        self.idle.lock().push(connection);
    }

    async fn connect(&self) -> Result<Connection> {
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
#[derive(Debug)]
pub struct Transaction {
    pub connection: Connection,
    pool: Pool,
    _permit: OwnedSemaphorePermit,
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
        self.pool.put_back(self.connection);
        Ok(())
    }
}
