//! The database of one suite: made for it, filled, watched, dropped.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use queuebox_sql_client::{Connection, Kind};
use sqlx::{AssertSqlSafe, Executor, PgConnection, Row};
use url::Url;

use crate::{cpu, mysql, rows::Rows, sqlite, sqlserver};

/// A database of its own on a given server.
pub struct Database {
    /// Where it is.
    pub url: String,
    pub kind: Kind,
    server: String,
    name: String,
    postmaster: Option<u64>,
}

/// What a run has cost the server so far.
#[derive(Debug, Clone, Copy)]
pub struct Cost {
    /// Position of the write-ahead log in bytes.
    pub log_bytes: i64,
    /// Processor time of the server, if it runs here.
    pub cpu: Option<Duration>,
}

/// Rows of one INSERT when a table is filled: a transaction stays small compared with the memory of the server.
const FILL_STEP: u64 = 500_000;

impl Database {
    /// Makes a database on the server of `server`, a URL whose role may do so.
    ///
    /// # Errors
    /// The server cannot be reached, or the role lacks CREATEDB.
    pub async fn make(server: &str) -> anyhow::Result<Self> {
        let name = format!("queuebox_bench_{}", &uuid::Uuid::new_v4().simple().to_string()[..8]);
        let kind = Kind::of(server)
            .context("--database-url must begin with postgres://, mysql://, sqlserver:// or sqlite:")?;
        if kind == Kind::Sqlite {
            let url = sqlite::make(server, &name)?;
            return Ok(Self { url, kind, server: server.to_owned(), name, postmaster: None });
        }
        let mut url: Url = server.parse().context("invalid URL in --database-url")?;
        let postmaster = match kind {
            Kind::Mysql => mysql::make(server, &name).await?,
            Kind::SqlServer => sqlserver::make(server, &name).await?,
            _ => make_postgres(&url, &name).await?,
        };
        url.set_path(&name);
        Ok(Self { url: url.to_string(), kind, server: server.to_owned(), name, postmaster })
    }

    /// For suites whose statements exist only for PostgreSQL.
    pub fn require_postgres(&self) -> anyhow::Result<()> {
        ensure!(self.kind == Kind::Postgres, "this suite needs PostgreSQL");
        Ok(())
    }

    /// Its transactions so far and its connections, on PostgreSQL. Asking adds none.
    pub async fn activity(&self) -> anyhow::Result<(u64, u64)> {
        let sql = "SELECT d.xact_commit + d.xact_rollback, \
                          (SELECT count(*) FROM pg_stat_activity WHERE datname = $1 AND backend_type = 'client backend') \
                     FROM pg_stat_database d WHERE d.datname = $1";
        let row = sqlx::query(sql).bind(&self.name).fetch_one(&mut connect_to_postgres(&self.server).await?).await?;
        Ok((row.get::<i64, _>(0).unsigned_abs(), row.get::<i64, _>(1).unsigned_abs()))
    }

    /// A connection to it, on PostgreSQL.
    ///
    /// # Errors
    /// It cannot be reached.
    pub async fn connect(&self) -> anyhow::Result<PgConnection> {
        connect_to_postgres(&self.url).await.context("cannot connect to the database of the suite")
    }

    /// Settings that make figures worthless.
    pub async fn doubts(&self) -> anyhow::Result<Vec<String>> {
        let mut doubts = match self.kind {
            Kind::Postgres => self.postgres_doubts().await?,
            Kind::Mysql => mysql::doubts(&self.url).await?,
            Kind::SqlServer => sqlserver::doubts(&self.url).await?,
            Kind::Sqlite => return Ok(Vec::new()),
        };
        if self.postmaster.is_none() {
            doubts.push("the server runs on another machine: its CPU time is not included".to_owned());
        }
        Ok(doubts)
    }

    async fn postgres_doubts(&self) -> anyhow::Result<Vec<String>> {
        let mut doubts = Vec::new();
        let mut connection = self.connect().await?;
        for setting in ["fsync", "synchronous_commit", "full_page_writes"] {
            let value: String = connection.fetch_one(AssertSqlSafe(format!("SHOW {setting}"))).await?.get(0);
            if value == "off" {
                doubts.push(format!(
                    "the server runs with {setting} = off: commits are not flushed, so the results are not realistic"
                ));
            }
        }
        Ok(doubts)
    }

    /// Inserts rows with payloads of about 512 bytes, and leaves the table as autovacuum would.
    pub async fn fill(&self, rows: Rows<'_>) -> anyhow::Result<()> {
        match self.kind {
            Kind::Postgres => self.fill_postgres(rows, None).await,
            Kind::Mysql => mysql::fill(&self.url, rows).await,
            Kind::SqlServer => sqlserver::fill(&self.url, rows).await,
            Kind::Sqlite => sqlite::fill(&self.url, rows).await,
        }
    }

    /// `headers`: an expression over the number `n` of a row.
    pub async fn fill_postgres(&self, rows: Rows<'_>, headers: Option<&str>) -> anyhow::Result<()> {
        let (column, value) = headers.map(|headers| (", headers", format!(", {headers}"))).unwrap_or_default();
        let Rows { table, count, keys, key_prefix, topic } = rows;
        let mut connection = self.connect().await?;
        // As in a table from which rows are taken soon after they came: their pages were first written since the last checkpoint, so
        // the run logs no images of whole pages. Only a superuser may; without it a checkpoint may fall into the run.
        let _ = connection.execute("CHECKPOINT").await;
        let mut from = 1;
        while from <= count {
            let to = (from + FILL_STEP - 1).min(count);
            let sql = format!(
                "INSERT INTO {table} (topic, key, payload{column}) SELECT '{topic}', '{key_prefix}' || (n % nullif({keys}, 0)), \
                 jsonb_build_object('n', n, 'fill', repeat(md5(n::text), 14)){value} FROM generate_series({from}, {to}) n"
            );
            connection.execute(AssertSqlSafe(sql)).await.context("cannot fill the outbox")?;
            from = to + 1;
        }
        connection.execute(AssertSqlSafe(format!("VACUUM ANALYZE {table}"))).await?;
        Ok(())
    }

    /// What it has cost its server so far. SQLite has none: its time is part of the worker's.
    pub async fn cost(&self) -> anyhow::Result<Option<Cost>> {
        let log_bytes = match self.kind {
            Kind::Postgres => {
                self.connect().await?.fetch_one("SELECT (pg_current_wal_lsn() - '0/0')::bigint").await?.get(0)
            }
            Kind::Mysql => mysql::log_position(&self.url).await?,
            Kind::SqlServer => sqlserver::log_position(&self.url).await?,
            Kind::Sqlite => return Ok(None),
        };
        Ok(Some(Cost { log_bytes, cpu: self.postmaster.and_then(cpu::of_server) }))
    }

    /// The number that a query gives.
    pub async fn count(&self, sql: &str) -> anyhow::Result<u64> {
        let count = Connection::open(&self.url).await?.number(sql).await?;
        Ok(u64::try_from(count).unwrap_or(0))
    }

    /// Drops it.
    pub async fn drop(self) {
        if self.kind == Kind::Sqlite {
            return sqlite::remove(&self.server, &self.name);
        }
        let force = if self.kind == Kind::Postgres { " WITH (FORCE)" } else { "" };
        if let Ok(mut maintenance) = Connection::open(&self.server).await {
            let _ = maintenance.run(&format!("DROP DATABASE IF EXISTS {}{force}", self.name)).await;
        }
    }
}

async fn connect_to_postgres(url: &str) -> anyhow::Result<PgConnection> {
    match Connection::open(url).await? {
        Connection::Postgres(connection) => Ok(connection),
        _ => bail!("this suite needs PostgreSQL"),
    }
}

/// Returns the main process of the server, if it runs here.
async fn make_postgres(server: &Url, name: &str) -> anyhow::Result<Option<u64>> {
    let mut maintenance = connect_to_postgres(server.as_str()).await.context("cannot reach the database server")?;
    maintenance
        .execute(AssertSqlSafe(format!("CREATE DATABASE {name}")))
        .await
        .context("cannot create a database; the role of --database-url needs CREATEDB")?;
    let backend: i32 = maintenance.fetch_one("SELECT pg_backend_pid()").await?.get(0);
    Ok(if is_local(server) { cpu::postmaster(backend) } else { None })
}

fn is_local(url: &Url) -> bool {
    matches!(url.host_str(), Some("127.0.0.1" | "localhost" | "::1" | "[::1]"))
}
