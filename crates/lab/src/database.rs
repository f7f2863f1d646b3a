//! The few statements that the lab runs, on every database. `$1` is a parameter.
//!
//! Futures that may open a connection are boxed. They are so large that copies in all callers overflow the stack of a debug build.

use std::{path::Path, sync::Arc};

use anyhow::{anyhow, bail};
use queuebox_core::ports::Store;
use queuebox_mysql::{MysqlConfig, MysqlStore};
use queuebox_postgres::{PostgresConfig, PostgresStore};
use queuebox_sqlite::SqliteConfig;
use queuebox_sqlserver::SqlServerStore;
use sqlx::{
    AssertSqlSafe, Connection as _, Executor as _, MySql, MySqlConnection, MySqlPool, PgConnection, PgPool, Postgres,
    Row as _, Sqlite, SqlitePool, Transaction,
    mysql::MySqlPoolOptions,
    sqlite::{SqliteConnectOptions, SqliteJournalMode},
};

use crate::sqlserver;

/// Says that the other tables belong to the demonstration.
const MARK: &str = "queuebox_lab";

/// Tables that the lab replaces, and those of QueueBox whose rows it changes.
const TABLES: [&str; 8] = [
    "orders",
    "processed_messages",
    "shipments",
    "outbox",
    "inbox",
    "queuebox_worker",
    "queuebox_lane",
    "queuebox_pause",
];

/// How often a statement runs before its deadlock is an error.
const DEADLOCK_ATTEMPTS: u32 = 5;

/// A database of the lab.
#[derive(Debug, Clone)]
pub enum Database {
    /// A file.
    Sqlite(SqlitePool, std::path::PathBuf),
    /// A server, with its URL.
    Postgres(PgPool, String),
    /// A MySQL or MariaDB server, with its URL.
    Mysql(MySqlPool, String),
    /// SQL Server.
    SqlServer(Box<sqlserver::Pool>),
}

/// A transaction of the shop or of the shipping service.
pub(crate) enum Tx {
    Sqlite(Transaction<'static, Sqlite>),
    Postgres(Transaction<'static, Postgres>),
    Mysql(Transaction<'static, MySql>),
    SqlServer(Box<sqlserver::Tx>),
}

impl Database {
    /// Opens `sqlite:PATH`, `postgres://…`, `mysql://…` or `sqlserver://…`.
    ///
    /// # Errors
    /// The database cannot be reached, or the URL is of another kind.
    pub async fn open(url: &str) -> anyhow::Result<Self> {
        // The text of the driver holds its cause already, and its pool would only say that time ran out.
        let unreachable = |error: sqlx::Error| anyhow!("cannot reach the database: {error}");
        if url.starts_with("mysql://") || url.starts_with("mariadb://") {
            Box::pin(MySqlConnection::connect(url)).await.map_err(unreachable)?.close().await.map_err(unreachable)?;
            // Names stand in double quotes here, as elsewhere.
            let quotes = "SET SESSION sql_mode = CONCAT(@@sql_mode, ',ANSI_QUOTES')";
            let pool = MySqlPoolOptions::new()
                .after_connect(move |connection, _| Box::pin(async move { connection.execute(quotes).await.map(drop) }))
                .connect(url);
            return Ok(Self::Mysql(Box::pin(pool).await.map_err(unreachable)?, url.to_owned()));
        }
        if url.starts_with("postgres://") || url.starts_with("postgresql://") {
            Box::pin(PgConnection::connect(url)).await.map_err(unreachable)?.close().await.map_err(unreachable)?;
            let pool = Box::pin(PgPool::connect(url)).await.map_err(unreachable)?;
            return Ok(Self::Postgres(pool, url.to_owned()));
        }
        if url.starts_with("sqlserver://") || url.starts_with("mssql://") {
            let pool = sqlserver::Pool::open(url).await;
            return Ok(Self::SqlServer(Box::new(
                pool.map_err(|error| anyhow!("cannot reach the database: {error:#}"))?,
            )));
        }
        let path = match url.strip_prefix("sqlite:") {
            Some(path) if !path.is_empty() => path.strip_prefix("//").unwrap_or(path),
            _ => bail!("must be sqlite:PATH, postgres://…, mysql://… or sqlserver://…"),
        };
        let options = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            .busy_timeout(std::time::Duration::from_secs(10));
        let opened = SqlitePool::connect_with(options).await;
        let pool = opened.map_err(|error| anyhow!("cannot open {path}: {error}; its directory must exist"))?;
        Ok(Self::Sqlite(pool, Path::new(path).to_owned()))
    }

    /// Takes the database for the lab: it must hold none of the tables that the lab and QueueBox make, unless the lab made them. From
    /// then on a table `queuebox_lab` says whose they are.
    ///
    /// # Errors
    /// A table is there that the lab did not make.
    pub async fn claim(&self) -> anyhow::Result<()> {
        if self.has_table(MARK).await? {
            return Ok(());
        }
        for table in TABLES {
            if self.has_table(table).await? {
                bail!("the database already contains a table {table}; use an empty database");
            }
        }
        self.execute(&format!("CREATE TABLE {MARK} (made_by VARCHAR(64) PRIMARY KEY)"), &[]).await?;
        Ok(())
    }

    /// A table or view of that name, as statements of the lab would find it.
    async fn has_table(&self, name: &str) -> anyhow::Result<bool> {
        let sql = match self {
            Self::Sqlite(..) => format!("SELECT count(*) FROM sqlite_master WHERE lower(name) = '{name}'"),
            Self::Postgres(..) => format!("SELECT count(to_regclass('{name}'))"),
            Self::Mysql(..) => format!(
                "SELECT count(*) FROM information_schema.tables WHERE table_schema = database() AND lower(table_name) = '{name}'"
            ),
            Self::SqlServer(_) => format!("SELECT COUNT(OBJECT_ID(N'{name}'))"),
        };
        Ok(self.number(&sql).await? > 0)
    }

    /// QueueBox's own access to the same database.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    pub async fn store(&self) -> anyhow::Result<Arc<dyn Store>> {
        Ok(match self {
            Self::Sqlite(_, path) => Arc::new(queuebox_sqlite::open(SqliteConfig::new(path)).await?),
            Self::Postgres(_, url) => Arc::new(PostgresStore::open(PostgresConfig::from_url(url)?)?),
            Self::Mysql(_, url) => Arc::new(MysqlStore::open(MysqlConfig::from_url(url)?)?),
            Self::SqlServer(pool) => Arc::new(SqlServerStore::open(pool.config.clone())?),
        })
    }

    /// Runs a statement and returns how many rows it changed. A statement that loses a deadlock runs again.
    ///
    /// # Errors
    /// Whatever the database says.
    pub async fn execute(&self, sql: &str, values: &[&str]) -> anyhow::Result<u64> {
        // The server may still be running a statement of a worker that the lab has crashed.
        for _ in 1..DEADLOCK_ATTEMPTS {
            match self.execute_once(sql, values).await {
                Err(error) if is_deadlock(&error) => {}
                result => return result,
            }
        }
        self.execute_once(sql, values).await
    }

    async fn execute_once(&self, sql: &str, values: &[&str]) -> anyhow::Result<u64> {
        let mut tx = self.begin().await?;
        let changed = tx.execute(sql, values).await?;
        tx.commit().await?;
        Ok(changed)
    }

    /// The one number that a query gives.
    ///
    /// # Errors
    /// Whatever the database says.
    pub async fn number(&self, sql: &str) -> anyhow::Result<i64> {
        if let Self::SqlServer(pool) = self {
            return pool.number(sql).await;
        }
        // One message, so that it needs no transaction behind a pooler.
        let sql = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
        Ok(match self {
            Self::Sqlite(pool, _) => pool.fetch_one(sql).await?.try_get(0)?,
            Self::Postgres(pool, _) => pool.fetch_one(sql).await?.try_get(0)?,
            Self::Mysql(pool, _) => pool.fetch_one(sql).await?.try_get(0)?,
            Self::SqlServer(_) => bail!("answered above"),
        })
    }

    pub(crate) async fn begin(&self) -> anyhow::Result<Tx> {
        Ok(match self {
            // A transaction that will write takes the write lock at once (contract 2.3).
            Self::Sqlite(pool, _) => Tx::Sqlite(pool.begin_with("BEGIN IMMEDIATE").await?),
            Self::Postgres(pool, _) => Tx::Postgres(Box::pin(pool.begin()).await?),
            Self::Mysql(pool, _) => Tx::Mysql(Box::pin(pool.begin()).await?),
            Self::SqlServer(pool) => Tx::SqlServer(Box::new(pool.begin().await?)),
        })
    }

    /// The time of this database, in statements.
    pub(crate) fn now(&self) -> &'static str {
        match self {
            Self::Sqlite(..) => "strftime('%Y-%m-%dT%H:%M:%f000Z','now')",
            Self::Postgres(..) => "clock_timestamp()",
            Self::Mysql(..) => "UTC_TIMESTAMP(6)",
            Self::SqlServer(_) => "SYSUTCDATETIME()",
        }
    }

    /// A JSON parameter, in statements.
    pub(crate) fn json(&self, parameter: &str) -> String {
        match self {
            Self::Sqlite(..) | Self::Mysql(..) | Self::SqlServer(_) => parameter.to_owned(),
            Self::Postgres(..) => format!("{parameter}::jsonb"),
        }
    }

    /// The statement that inserts `$1` into the only column of a table unless it is there.
    pub(crate) fn insert_once(&self, table: &str, column: &str) -> String {
        let insert = format!("INSERT INTO {table} ({column})");
        match self {
            Self::Sqlite(..) | Self::Postgres(..) => format!("{insert} VALUES ($1) ON CONFLICT DO NOTHING"),
            Self::Mysql(..) => format!("INSERT IGNORE INTO {table} ({column}) VALUES ($1)"),
            Self::SqlServer(_) => {
                format!("{insert} SELECT $1 WHERE NOT EXISTS (SELECT 1 FROM {table} WHERE {column} = $1)")
            }
        }
    }

    /// Closes the lab's own connections.
    pub async fn close(&self) {
        match self {
            Self::Sqlite(pool, _) => pool.close().await,
            Self::Postgres(pool, _) => pool.close().await,
            Self::Mysql(pool, _) => pool.close().await,
            Self::SqlServer(pool) => pool.close(),
        }
    }
}

fn is_deadlock(error: &anyhow::Error) -> bool {
    if let Some(sqlx::Error::Database(error)) = error.downcast_ref() {
        // The first code is MySQL's, and the second is PostgreSQL's.
        return matches!(error.code().as_deref(), Some("40001" | "40P01"));
    }
    error.downcast_ref().is_some_and(tiberius::error::Error::is_deadlock)
}

impl Tx {
    pub(crate) async fn execute(&mut self, sql: &str, values: &[&str]) -> anyhow::Result<u64> {
        let sql = match self {
            // Parameters have no numbers there. Each statement of the lab has them once and in order.
            Self::Mysql(_) => (1..=values.len()).fold(sql.to_owned(), |sql, n| sql.replace(&format!("${n}"), "?")),
            Self::SqlServer(tx) => return tx.execute(sql.replace('$', "@P"), values).await,
            _ => sql.to_owned(),
        };
        let sql = AssertSqlSafe(sql);
        Ok(match self {
            Self::SqlServer(_) => bail!("executed above"),
            Self::Mysql(tx) => {
                let query = values.iter().fold(sqlx::query(sql), |query, value| query.bind((*value).to_owned()));
                query.execute(&mut **tx).await?.rows_affected()
            }
            Self::Sqlite(tx) => {
                let query = values.iter().fold(sqlx::query(sql), |query, value| query.bind((*value).to_owned()));
                query.execute(&mut **tx).await?.rows_affected()
            }
            Self::Postgres(tx) => {
                let query = values.iter().fold(sqlx::query(sql), |query, value| query.bind((*value).to_owned()));
                // A pooler may give each transaction another connection, where nothing of ours is prepared.
                query.persistent(false).execute(&mut **tx).await?.rows_affected()
            }
        })
    }

    pub(crate) async fn commit(self) -> anyhow::Result<()> {
        match self {
            Self::Sqlite(tx) => tx.commit().await?,
            Self::Postgres(tx) => tx.commit().await?,
            Self::Mysql(tx) => tx.commit().await?,
            Self::SqlServer(tx) => tx.commit().await?,
        }
        Ok(())
    }
}
