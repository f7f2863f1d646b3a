//! What a suite asks of SQL Server in words of its own.

use std::time::Instant;

use anyhow::{Context, bail};
use queuebox_sql_client::Connection;

use crate::{cpu, report::Measured, rows::Rows};

/// Rows of one INSERT when a table is filled.
const FILL_STEP: u64 = 100_000;

/// Makes a database. Returns the process of the server, if it runs here.
pub async fn make(server: &str, name: &str) -> anyhow::Result<Option<u64>> {
    let mut app = Connection::open(server).await?;
    let made = app.run(&format!("CREATE DATABASE {name}")).await;
    made.context("cannot create a database; the user of --database-url needs the role dbcreator")?;
    let process = app.number("SELECT CONVERT(BIGINT, SERVERPROPERTY('ProcessID'))").await.unwrap_or(0);
    Ok(cpu::sqlserver(process))
}

/// Settings that make figures worthless.
pub async fn doubts(url: &str) -> anyhow::Result<Vec<String>> {
    let delayed =
        "SELECT COUNT(*) FROM sys.databases WHERE database_id = DB_ID() AND delayed_durability_desc = N'FORCED'";
    let mut doubts = Vec::new();
    if Connection::open(url).await?.number(delayed).await? != 0 {
        doubts.push(
            "the database has DELAYED_DURABILITY = FORCED: commits are not flushed, so figures mean little".to_owned(),
        );
    }
    Ok(doubts)
}

/// The statements that insert rows with payloads of about 512 bytes.
pub fn inserts(rows: Rows<'_>) -> Vec<String> {
    let Rows { table, keys, key_prefix, topic, .. } = rows;
    let insert = |(from, to)| {
        format!(
            "WITH d (n) AS (SELECT n FROM (VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)) v (n)), \
                  s (n) AS (SELECT {from} + a.n + 10 * b.n + 100 * c.n + 1000 * e.n + 10000 * f.n \
                              FROM d a CROSS JOIN d b CROSS JOIN d c CROSS JOIN d e CROSS JOIN d f) \
             INSERT INTO {table} (topic, [key], payload) \
             SELECT N'{topic}', N'{key_prefix}' + CAST(n % NULLIF({keys}, 0) AS nvarchar(20)), CONCAT(N'{{\"n\":', n, N',\"fill\":\"', REPLICATE(N'x', 470), N'\"}}') \
               FROM s WHERE n <= {to} ORDER BY n"
        )
    };
    rows.steps(FILL_STEP).map(insert).collect()
}

/// Bytes written to the log of the database; 0 if the server doesn't say.
pub async fn log_position(url: &str) -> anyhow::Result<i64> {
    let sql = "SELECT SUM(num_of_bytes_written) FROM sys.dm_io_virtual_file_stats(DB_ID(), 2)";
    Ok(Connection::open(url).await?.number(sql).await.unwrap_or(0))
}

/// Claims a batch, reads it, marks it, until nothing is left: the suites `naive` and `claim-batch`.
pub async fn claim(url: &str, name: &str, batch: i64) -> anyhow::Result<Measured> {
    let Connection::SqlServer(mut app) = Connection::open(url).await? else { bail!("not a URL of SQL Server") };
    let claim = format!(
        "UPDATE o SET state = N'processing', claimed_at = SYSUTCDATETIME() \
         OUTPUT inserted.sequence, inserted.topic, inserted.[key], inserted.payload, inserted.headers \
           FROM claim_outbox o WITH (ROWLOCK, READPAST) \
           JOIN (SELECT TOP ({batch}) id FROM claim_outbox WITH (UPDLOCK, READPAST, ROWLOCK) \
                  WHERE state = N'pending' ORDER BY sequence) c ON c.id = o.id"
    );
    let started = Instant::now();
    let (mut moved, mut took) = (0, Vec::new());
    loop {
        let begun = Instant::now();
        let rows = app.simple_query(claim.as_str()).await?.into_first_result().await?;
        if rows.is_empty() {
            break;
        }
        // The null sink: what a publish would need is read.
        if rows.iter().any(|row| row.get::<&str, _>(3).is_none_or(str::is_empty)) {
            bail!("a payload is empty");
        }
        let places: Vec<String> = rows.iter().filter_map(|row| row.get::<i64, _>(0)).map(|n| n.to_string()).collect();
        let mark = format!(
            "UPDATE claim_outbox SET state = N'sent', updated_at = SYSUTCDATETIME(), claimed_at = NULL WHERE sequence IN ({})",
            places.join(", ")
        );
        moved += app.execute(mark, &[]).await?.total();
        took.push(begun.elapsed().as_secs_f64());
    }
    Ok(Measured::new(name, moved, started.elapsed()).latencies(took))
}
