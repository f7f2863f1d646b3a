//! The few statements that the lab runs, on every database. `$1` is a parameter.

use std::sync::Arc;

use anyhow::{anyhow, bail};
use queuebox_core::ports::Store;
use queuebox_mysql::{MysqlConfig, MysqlStore};
use queuebox_postgres::{PostgresConfig, PostgresStore};
use queuebox_sql_client::{Bound, Connection, Kind, Pool, PoolOptions, Transaction, is_deadlock};
use queuebox_sqlite::SqliteConfig;
use queuebox_sqlserver::{SqlServerConfig, SqlServerStore};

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
pub struct Database {
    pub kind: Kind,
    pub pool: Pool,
}

/// A transaction of the shop or of the shipping service.
pub(crate) struct Tx(Transaction);

impl Database {
    /// Opens `sqlite:PATH`, `postgres://…`, `mysql://…` or `sqlserver://…`.
    ///
    /// # Errors
    /// The database cannot be reached, or the URL is of another kind.
    pub async fn open(url: &str) -> anyhow::Result<Self> {
        let Some(kind) = Kind::of(url).filter(|_| url != "sqlite:") else {
            bail!("must be sqlite:PATH, postgres://…, mysql://… or sqlserver://…")
        };
        let url = url.replacen("sqlite://", "sqlite:", 1);
        // Names stand in double quotes here, as elsewhere.
        let mysql_session = Some("SET SESSION sql_mode = CONCAT(@@sql_mode, ',ANSI_QUOTES')");
        let opened = Pool::open(&url, PoolOptions { mysql_session, ..PoolOptions::default() }).await;
        let pool = opened.map_err(|error| match url.strip_prefix("sqlite:") {
            Some(path) => anyhow!("cannot open {path}: {error}; its directory must exist"),
            None => anyhow!("cannot reach the database: {error}"),
        })?;
        Ok(Self { kind, pool })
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
        let sql = match self.kind {
            Kind::Sqlite => format!("SELECT count(*) FROM sqlite_master WHERE lower(name) = '{name}'"),
            Kind::Postgres => format!("SELECT count(to_regclass('{name}'))"),
            Kind::Mysql => format!(
                "SELECT count(*) FROM information_schema.tables WHERE table_schema = database() AND lower(table_name) = '{name}'"
            ),
            Kind::SqlServer => format!("SELECT COUNT(OBJECT_ID(N'{name}'))"),
        };
        Ok(self.number(&sql).await? > 0)
    }

    /// QueueBox's own access to the same database.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    pub async fn store(&self) -> anyhow::Result<Arc<dyn Store>> {
        let url = self.pool.url();
        Ok(match self.kind {
            Kind::Sqlite => {
                Arc::new(queuebox_sqlite::open(SqliteConfig::new(url.trim_start_matches("sqlite:"))).await?)
            }
            Kind::Postgres => Arc::new(PostgresStore::open(PostgresConfig::from_url(url)?)?),
            Kind::Mysql => Arc::new(MysqlStore::open(MysqlConfig::from_url(url)?)?),
            Kind::SqlServer => Arc::new(SqlServerStore::open(SqlServerConfig::from_url(url)?)?),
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
        self.pool.number(sql).await
    }

    pub(crate) async fn begin(&self) -> anyhow::Result<Tx> {
        self.pool.begin().await.map(Tx)
    }

    /// The time of this database, in statements.
    pub(crate) fn now(&self) -> &'static str {
        match self.kind {
            Kind::Sqlite => "strftime('%Y-%m-%dT%H:%M:%f000Z','now')",
            Kind::Postgres => "clock_timestamp()",
            Kind::Mysql => "UTC_TIMESTAMP(6)",
            Kind::SqlServer => "SYSUTCDATETIME()",
        }
    }

    /// A JSON parameter, in statements.
    pub(crate) fn json(&self, parameter: &str) -> String {
        match self.kind {
            Kind::Sqlite | Kind::Mysql | Kind::SqlServer => parameter.to_owned(),
            Kind::Postgres => format!("{parameter}::jsonb"),
        }
    }

    /// The statement that inserts `$1` into the only column of a table unless it is there.
    pub(crate) fn insert_once(&self, table: &str, column: &str) -> String {
        let insert = format!("INSERT INTO {table} ({column})");
        match self.kind {
            Kind::Sqlite | Kind::Postgres => format!("{insert} VALUES ($1) ON CONFLICT DO NOTHING"),
            Kind::Mysql => format!("INSERT IGNORE INTO {table} ({column}) VALUES ($1)"),
            Kind::SqlServer => {
                format!("{insert} SELECT $1 WHERE NOT EXISTS (SELECT 1 FROM {table} WHERE {column} = $1)")
            }
        }
    }

    /// Closes the lab's own connections.
    pub async fn close(&self) {
        self.pool.close().await;
    }
}

impl Tx {
    pub(crate) async fn execute(&mut self, sql: &str, values: &[&str]) -> anyhow::Result<u64> {
        let sql = match *self.0.connection {
            // Parameters have no numbers there. Each statement of the lab has them once and in order.
            Connection::Mysql(_) => {
                (1..=values.len()).fold(sql.to_owned(), |sql, n| sql.replace(&format!("${n}"), "?"))
            }
            Connection::SqlServer(_) => sql.replace('$', "@P"),
            _ => sql.to_owned(),
        };
        let values = Vec::from_iter(values.iter().copied().map(Bound::from));
        self.0.connection.execute(&sql, &values).await
    }

    pub(crate) async fn commit(self) -> anyhow::Result<()> {
        self.0.commit().await
    }
}
