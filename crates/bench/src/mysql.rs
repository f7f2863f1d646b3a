//! The statements of the benchmarks for MySQL and MariaDB.

use std::time::Instant;

use anyhow::{Context, bail};
use queuebox_sql_client::Connection;
use sqlx::{AssertSqlSafe, Connection as _, Executor, MySqlConnection, Row};

use crate::{cpu, report::Measured, rows::Rows};

/// Rows of one INSERT when a table is filled.
const FILL_STEP: u64 = 100_000;

/// A connection to the database of `url`.
async fn connect(url: &str) -> anyhow::Result<MySqlConnection> {
    match Connection::open(url).await.context("cannot reach the database server")? {
        Connection::Mysql(connection) => Ok(connection),
        _ => bail!("not a URL of MySQL"),
    }
}

/// Makes a database. Returns the process of the server, if it runs here.
pub async fn make(server: &str, name: &str) -> anyhow::Result<Option<u64>> {
    let mut connection = connect(server).await?;
    let made = connection.execute(AssertSqlSafe(format!("CREATE DATABASE {name}"))).await;
    made.context("cannot make a database for the suite; the user of --database-url needs the right CREATE")?;
    let file: String = connection.fetch_one("SELECT @@pid_file").await?.try_get_unchecked(0)?;
    Ok(cpu::server_of(&file))
}

/// Settings that make figures worthless.
pub async fn doubts(url: &str) -> anyhow::Result<Vec<String>> {
    let mut connection = connect(url).await?;
    let row = connection.fetch_one("SELECT @@innodb_flush_log_at_trx_commit, @@log_bin AND @@sync_binlog <> 1").await?;
    let (flush, binlog): (i64, i64) = (row.try_get_unchecked(0)?, row.try_get_unchecked(1)?);
    let doubts = [(flush != 1, "innodb_flush_log_at_trx_commit is not 1"), (binlog != 0, "sync_binlog is not 1")];
    let told = |why| format!("the server does not flush every commit ({why}), so figures mean little");
    Ok(doubts.into_iter().filter(|(is_off, _)| *is_off).map(|(_, why)| told(why)).collect())
}

/// The statements that insert rows with payloads of about 512 bytes.
pub fn inserts(rows: Rows<'_>) -> Vec<String> {
    let Rows { table, keys, key_prefix, topic, .. } = rows;
    let insert = |(from, to)| {
        format!(
            "INSERT INTO {table} (topic, `key`, payload) \
             WITH RECURSIVE d (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM d WHERE n < 999), \
                  s (n) AS (SELECT {from} + a.n + 1000 * b.n FROM d a CROSS JOIN d b WHERE b.n < {FILL_STEP} / 1000) \
             SELECT '{topic}', CONCAT('{key_prefix}', n % NULLIF({keys}, 0)), JSON_OBJECT('n', n, 'fill', REPEAT(MD5(n), 14)) \
               FROM s WHERE n <= {to} ORDER BY n"
        )
    };
    rows.steps(FILL_STEP).map(insert).collect()
}

/// The statements of the whole server so far, and the connections to the database `name`.
pub async fn activity(server: &str, name: &str) -> anyhow::Result<(u64, u64)> {
    let mut connection = connect(server).await?;
    let statements: String = connection.fetch_one("SHOW GLOBAL STATUS LIKE 'Questions'").await?.try_get_unchecked(1)?;
    let sql = format!("SELECT count(*) FROM information_schema.processlist WHERE db = '{name}'");
    let connections: i64 = connection.fetch_one(AssertSqlSafe(sql)).await?.try_get_unchecked(0)?;
    Ok((statements.parse()?, connections.unsigned_abs()))
}

/// Position of the redo log in bytes.
pub async fn log_position(url: &str) -> anyhow::Result<i64> {
    let names = "'Innodb_lsn_current', 'Innodb_redo_log_current_lsn', 'Innodb_os_log_written'";
    let sql = format!("SHOW GLOBAL STATUS WHERE Variable_name IN ({names})");
    let rows = connect(url).await?.fetch_all(AssertSqlSafe(sql)).await?;
    let text: String = rows.first().context("the server does not tell the size of its log")?.try_get_unchecked(1)?;
    text.parse().context("the size of the log is not a number")
}

/// Claims a batch, reads it, marks it, until nothing is left: the suites `naive` and `claim-batch`.
pub async fn claim(url: &str, name: &str, batch: i64) -> anyhow::Result<Measured> {
    let mut app = connect(url).await?;
    app.execute("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").await?;
    let started = Instant::now();
    let (mut moved, mut took) = (0, Vec::new());
    loop {
        let begun = Instant::now();
        let mut transaction = app.begin().await?;
        let claim = "SELECT sequence, topic, `key`, payload, headers FROM claim_outbox FORCE INDEX (idx_outbox_pending) \
                     WHERE state = 'pending' ORDER BY sequence LIMIT ? FOR UPDATE SKIP LOCKED";
        let rows = sqlx::query(claim).bind(batch).fetch_all(&mut *transaction).await?;
        if rows.is_empty() {
            break;
        }
        if rows.iter().any(|row| row.try_get_unchecked::<&str, _>(3).is_ok_and(str::is_empty)) {
            bail!("a payload is empty");
        }
        let ids: Vec<String> = rows
            .iter()
            .map(|row| Ok(row.try_get_unchecked::<i64, _>(0)?.to_string()))
            .collect::<Result<_, sqlx::Error>>()?;
        let change = |sets: &str| {
            AssertSqlSafe(format!("UPDATE claim_outbox SET {sets} WHERE sequence IN ({})", ids.join(", ")))
        };
        transaction.execute(change("state = 'processing', claimed_at = UTC_TIMESTAMP(6)")).await?;
        transaction.commit().await?;
        let mark = change("state = 'sent', updated_at = UTC_TIMESTAMP(6), claimed_at = NULL");
        moved += app.execute(mark).await?.rows_affected();
        took.push(begun.elapsed().as_secs_f64());
    }
    Ok(Measured::new(name, moved, started.elapsed()).latencies(took))
}
