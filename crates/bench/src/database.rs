//! The database of one suite: made for it, filled, watched, dropped.

use std::time::{Duration, Instant};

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

/// The lanes of a table, on every database but SQLite.
const LANES: u64 = 64;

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

    /// For suites that need a server's counters or snapshots.
    pub fn require_postgres_or_mysql(&self) -> anyhow::Result<()> {
        ensure!(matches!(self.kind, Kind::Postgres | Kind::Mysql), "this suite needs PostgreSQL or MySQL");
        Ok(())
    }

    /// Its transactions so far and its connections. On PostgreSQL, asking adds none. MySQL counts the statements of the
    /// whole server instead.
    pub async fn activity(&self) -> anyhow::Result<(u64, u64)> {
        if self.kind == Kind::Mysql {
            return mysql::activity(&self.server, &self.name).await;
        }
        let sql = "SELECT d.xact_commit + d.xact_rollback, \
                          (SELECT count(*) FROM pg_stat_activity WHERE datname = $1 AND backend_type = 'client backend') \
                     FROM pg_stat_database d WHERE d.datname = $1";
        let row = sqlx::query(sql).bind(&self.name).fetch_one(&mut connect_to_postgres(&self.server).await?).await?;
        Ok((row.get::<i64, _>(0).unsigned_abs(), row.get::<i64, _>(1).unsigned_abs()))
    }

    /// The pages of the outbox and its indexes that PostgreSQL has read so far, from its cache or not.
    pub async fn outbox_buffers(&self) -> anyhow::Result<u64> {
        let sum = "heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read";
        self.count(&format!("SELECT {sum} FROM pg_statio_user_tables WHERE relname = 'outbox'")).await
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
        self.fill_with(rows.table, &self.inserts(rows)).await
    }

    /// The statements that insert `rows`.
    pub fn inserts(&self, rows: Rows<'_>) -> Vec<String> {
        match self.kind {
            Kind::Postgres => postgres_inserts(rows, None),
            Kind::Mysql => mysql::inserts(rows),
            Kind::SqlServer => sqlserver::inserts(rows),
            Kind::Sqlite => vec![sqlite::insert(rows)],
        }
    }

    /// Commits each of the `inserts`, and leaves the table as autovacuum would.
    pub async fn fill_with(&self, table: &str, inserts: &[String]) -> anyhow::Result<()> {
        let mut connection = self.connect_to_fill().await?;
        insert(&mut connection, inserts).await?;
        match self.kind {
            Kind::Postgres => connection.run(&format!("VACUUM ANALYZE {table}")).await,
            Kind::Mysql => connection.run(&format!("ANALYZE TABLE {table}")).await,
            Kind::SqlServer => Ok(()),
            Kind::Sqlite => connection.run("PRAGMA wal_checkpoint(TRUNCATE)").await,
        }
    }

    /// Commits all `inserts` into the outbox in one transaction, so that running workers get no row before this returns.
    pub async fn fill_at_once(&self, inserts: &[String]) -> anyhow::Result<()> {
        let mut connection = self.connect_to_fill().await?;
        connection.run(if self.kind == Kind::SqlServer { "BEGIN TRANSACTION" } else { "BEGIN" }).await?;
        insert(&mut connection, inserts).await?;
        // MySQL's ANALYZE would commit.
        if self.kind == Kind::Postgres {
            connection.run("ANALYZE outbox").await?;
        }
        connection.run("COMMIT").await
    }

    async fn connect_to_fill(&self) -> anyhow::Result<Connection> {
        let mut connection = Connection::open(&self.url).await?;
        if self.kind == Kind::Postgres {
            // As in a table from which rows are taken soon after they came: their pages were first written since the last checkpoint, so
            // the run logs no images of whole pages. Only a superuser may; without it a checkpoint may fall into the run.
            let _ = connection.run("CHECKPOINT").await;
        }
        Ok(connection)
    }

    /// Waits until each of the `workers` owns its share of the lanes of `table`, so that no further lane moves.
    pub async fn wait_for_lanes(&self, table: &str, workers: u64, patience: Duration) -> anyhow::Result<()> {
        let lanes = if self.kind == Kind::Sqlite { 1 } else { LANES };
        let (least, most) = (lanes / workers, lanes.div_ceil(workers));
        let with_share = format!(
            "SELECT count(*) FROM queuebox_worker w \
              WHERE (SELECT count(*) FROM queuebox_lane l WHERE l.scope = '{table}' AND l.worker = w.worker) \
                    BETWEEN {least} AND {most}"
        );
        let began = Instant::now();
        while self.count(&with_share).await? < workers {
            ensure!(began.elapsed() < patience, "not all workers got their share of the {table}'s lanes");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// The number of workers that own lanes of the outbox.
    pub async fn lane_owners(&self) -> anyhow::Result<u64> {
        self.count("SELECT count(DISTINCT worker) FROM queuebox_lane WHERE scope = 'outbox'").await
    }

    /// What it has cost its server so far. SQLite has none: its time is part of the worker's.
    pub async fn cost(&self) -> anyhow::Result<Option<Cost>> {
        // First, because running workers go on while this connects.
        let cpu = self.postmaster.and_then(cpu::of_server);
        let log_bytes = match self.kind {
            Kind::Postgres => {
                self.connect().await?.fetch_one("SELECT (pg_current_wal_lsn() - '0/0')::bigint").await?.get(0)
            }
            Kind::Mysql => mysql::log_position(&self.url).await?,
            Kind::SqlServer => sqlserver::log_position(&self.url).await?,
            Kind::Sqlite => return Ok(None),
        };
        Ok(Some(Cost { log_bytes, cpu }))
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

/// The statements that insert `rows` on PostgreSQL. `headers` is an expression over the number `n` of a row.
pub fn postgres_inserts(rows: Rows<'_>, headers: Option<&str>) -> Vec<String> {
    let (column, value) = headers.map(|headers| (", headers", format!(", {headers}"))).unwrap_or_default();
    let Rows { table, keys, key_prefix, topic, .. } = rows;
    let insert = |(from, to)| {
        format!(
            "INSERT INTO {table} (topic, key, payload{column}) SELECT '{topic}', '{key_prefix}' || (n % nullif({keys}, 0)), \
             jsonb_build_object('n', n, 'fill', repeat(md5(n::text), 14)){value} FROM generate_series({from}, {to}) n"
        )
    };
    rows.steps(FILL_STEP).map(insert).collect()
}

async fn insert(connection: &mut Connection, inserts: &[String]) -> anyhow::Result<()> {
    for sql in inserts {
        connection.run(sql).await.context("cannot fill the outbox")?;
    }
    Ok(())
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
