//! Connections to SQL Server, whose driver has no pool.

use std::sync::Arc;

use anyhow::{Context, anyhow};
use parking_lot::Mutex;
use queuebox_sqlserver::{Connection, SqlServerConfig};
use tiberius::{ColumnData, Query};

/// A database and the connections that no transaction uses now.
#[derive(Clone)]
pub struct Pool {
    pub config: SqlServerConfig,
    idle: Arc<Mutex<Vec<Connection>>>,
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Pool {
    pub async fn open(url: &str) -> anyhow::Result<Self> {
        let pool = Self { config: SqlServerConfig::from_url(url)?, idle: Arc::default() };
        pool.put_back(pool.connection().await?);
        Ok(pool)
    }

    async fn connection(&self) -> anyhow::Result<Connection> {
        let idle = self.idle.lock().pop();
        match idle {
            Some(idle) => Ok(idle),
            None => Box::pin(queuebox_sqlserver::connect(self.config.clone()))
                .await
                .map_err(|fault| anyhow!("{}", fault.detail)),
        }
    }

    fn put_back(&self, connection: Connection) {
        self.idle.lock().push(connection);
    }

    pub async fn begin(&self) -> anyhow::Result<Tx> {
        let mut connection = self.connection().await?;
        batch(&mut connection, "BEGIN TRANSACTION").await?;
        Ok(Tx { connection, pool: self.clone() })
    }

    /// The one number that a query gives.
    pub async fn number(&self, sql: &str) -> anyhow::Result<i64> {
        let mut connection = self.connection().await?;
        let row = connection.simple_query(sql).await?.into_row().await?.context("no row")?;
        self.put_back(connection);
        match row.cells().next() {
            Some((_, ColumnData::I32(Some(number)))) => Ok(i64::from(*number)),
            Some((_, ColumnData::I64(Some(number)))) => Ok(*number),
            other => Err(anyhow!("not a number: {other:?}")),
        }
    }

    pub fn close(&self) {
        self.idle.lock().clear();
    }
}

/// A transaction. Its connection ends with it, unless it is committed or rolled back.
pub struct Tx {
    connection: Connection,
    pool: Pool,
}

impl Tx {
    pub async fn execute(&mut self, sql: String, values: &[&str]) -> anyhow::Result<u64> {
        let mut query = Query::new(sql);
        for value in values {
            query.bind((*value).to_owned());
        }
        Ok(query.execute(&mut self.connection).await?.total())
    }

    pub async fn commit(mut self) -> anyhow::Result<()> {
        batch(&mut self.connection, "COMMIT TRANSACTION").await?;
        self.pool.put_back(self.connection);
        Ok(())
    }
}

/// Begins and ends transactions; a statement with parameters cannot.
async fn batch(connection: &mut Connection, sql: &str) -> anyhow::Result<()> {
    connection.simple_query(sql).await?.into_results().await?;
    Ok(())
}
