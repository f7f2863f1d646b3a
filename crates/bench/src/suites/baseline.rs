//! What the ratios refer to: the two usual ways of working an outbox, written with care, and other programs.

use std::{
    net::SocketAddr,
    path::PathBuf,
    process::Stdio,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use anyhow::{Context, bail};
use queuebox_sql_client::{Connection, Kind};
use sqlx::Row;
use tokio::process::{Child, Command};
use uuid::Uuid;

use super::{PATIENCE, Spent, Stage};
use crate::{
    OtherRelay,
    database::Database,
    mysql,
    relay::{Plan, TOPIC, Wish},
    report::Measured,
    rows::Rows,
    sqlite, sqlserver,
    traffic::{Aside, Receiver},
};

/// Rows of a claim.
const BATCH: i64 = 500;

const CLAIM: &str = "
WITH c AS (SELECT id FROM claim_outbox WHERE state = 'pending' ORDER BY sequence LIMIT $1 FOR UPDATE SKIP LOCKED)
UPDATE claim_outbox o SET state = 'processing', claimed_at = now() FROM c WHERE o.id = c.id
RETURNING o.id, o.topic, o.key, o.payload::text, o.headers::text";

const MARK: &str = "UPDATE claim_outbox SET state = 'sent', updated_at = now(), claimed_at = NULL WHERE id = ANY ($1)";

/// A table as the classic installation has it: QueueBox's own columns and indexes, pages filled.
async fn table(stage: &Stage<'_>, database: &Database, count: u64) -> anyhow::Result<()> {
    Plan::new(&Wish { database: database.url.clone(), ..Wish::default() })?.migrate().await?;
    let sql = match database.kind {
        Kind::Postgres => "CREATE TABLE claim_outbox (LIKE outbox INCLUDING ALL)",
        Kind::Mysql => "CREATE TABLE claim_outbox LIKE outbox",
        Kind::SqlServer => "EXEC sp_rename N'outbox', N'claim_outbox', N'OBJECT'",
        Kind::Sqlite => "ALTER TABLE outbox RENAME TO claim_outbox",
    };
    Connection::open(&database.url).await?.run(sql).await?;
    database.fill(Rows { table: "claim_outbox", count, keys: stage.options.keys, key_prefix: "k", topic: TOPIC }).await
}

/// Claim a row, publish it, mark it.
pub async fn naive(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    claiming(stage, database, "naive", 1, stage.options.messages_few.min(stage.options.messages)).await
}

/// Claim a batch, publish it, mark it.
pub async fn claim_batch(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    claiming(stage, database, "claim-batch", BATCH, stage.options.messages).await
}

/// The least that the database must do for a backlog: one update for each batch.
pub async fn bare_updates(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let count = stage.options.messages;
    table(stage, database, count).await?;
    let last = database.count("SELECT max(sequence) FROM claim_outbox").await?;
    let mut app = super::waiting::App::connect(database).await?;
    let (spent, began) = (Spent::begin(database).await?, Instant::now());
    for after in (0..last).step_by(BATCH as usize) {
        let rows = format!("state = 'pending' AND sequence > {after} AND sequence <= {after} + {BATCH}");
        app.execute(&format!("UPDATE claim_outbox SET state = 'sent', updated_at = CURRENT_TIMESTAMP WHERE {rows}"))
            .await?;
    }
    spent.end(Measured::new("bare-updates", count, began.elapsed()), database, Duration::ZERO).await
}

async fn claiming(
    stage: &Stage<'_>,
    database: &Database,
    name: &str,
    batch: i64,
    count: u64,
) -> anyhow::Result<Measured> {
    table(stage, database, count).await?;
    let spent = Spent::begin(database).await?;
    let measured = match database.kind {
        Kind::Postgres => claim(database, name, batch).await?,
        Kind::Mysql => mysql::claim(&database.url, name, batch).await?,
        Kind::SqlServer => sqlserver::claim(&database.url, name, batch).await?,
        Kind::Sqlite => sqlite::claim(&database.url, name, batch).await?,
    };
    if measured.messages != count {
        bail!("{} of {count} rows were marked", measured.messages);
    }
    spent.end(measured, database, Duration::ZERO).await
}

async fn claim(database: &Database, name: &str, batch: i64) -> anyhow::Result<Measured> {
    let mut app = database.connect().await?;
    let started = Instant::now();
    let (mut moved, mut took) = (0, Vec::new());
    loop {
        let begun = Instant::now();
        let rows = sqlx::query(CLAIM).bind(batch).fetch_all(&mut app).await?;
        if rows.is_empty() {
            break;
        }
        let ids: Vec<Uuid> = rows.iter().map(|row| row.get(0)).collect();
        // The null sink: what a publish would need is read.
        if rows.iter().any(|row| row.get::<String, _>(3).is_empty()) {
            bail!("a payload is empty");
        }
        moved += sqlx::query(MARK).bind(&ids).execute(&mut app).await?.rows_affected();
        took.push(begun.elapsed().as_secs_f64());
    }
    Ok(Measured::new(name, moved, started.elapsed()).latencies(took))
}

/// Another program: it finds the filled outbox in `BENCH_DATABASE_URL` and POSTs each message to `BENCH_SINK_URL`. The suite ends when
/// all have come, or when the program ends by itself with 0. What it does before it creates `BENCH_PREPARED_FILE` is not counted.
pub async fn other(stage: &Stage<'_>, other: &OtherRelay, database: &Database) -> anyhow::Result<Measured> {
    Plan::new(&Wish { database: database.url.clone(), ..Wish::default() })?.migrate().await?;
    let count = stage.options.messages;
    database.fill(Rows { table: "outbox", count, keys: stage.options.keys, key_prefix: "k", topic: TOPIC }).await?;
    let aside = Aside::start()?;
    let receiver = Receiver::start(&aside).await?;
    let mut spent = Spent::begin(database).await?;
    let mut started = Instant::now();
    let (mut child, prepared) = start_other(other, database, receiver.address, count, 0)?;
    let (mut seen, mut moved_at) = (0, Instant::now());
    let ended_by_itself = loop {
        if seen == 0 && std::fs::remove_file(&prepared).is_ok() {
            started = Instant::now();
            spent = Spent::begin(database).await?;
        }
        let now = receiver.count.load(Relaxed);
        if now > seen {
            (seen, moved_at) = (now, Instant::now());
        }
        if seen >= count {
            break false;
        }
        if moved_at.elapsed() > PATIENCE {
            bail!("received {seen} of {count} messages, then none for {PATIENCE:?}");
        }
        if let Some(status) = child.try_wait()? {
            if !status.success() {
                bail!("the program exited with {status}");
            }
            break true;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    let took = started.elapsed();
    let _ = child.kill().await;
    // A program without the sink has taken all rows when it ends well.
    let messages = if ended_by_itself && seen == 0 { count } else { seen };
    let mut measured = spent.end(Measured::new(other.name.clone(), messages, took), database, Duration::ZERO).await?;
    // The program's own time is not known here.
    measured.cpu_us_per_message = None;
    Ok(measured)
}

/// Starts the process number `worker` of another relay on an outbox with `rows`. Returns it, and the file that it may create
/// when it is prepared.
pub fn start_other(
    other: &OtherRelay,
    database: &Database,
    sink: SocketAddr,
    rows: u64,
    worker: u64,
) -> anyhow::Result<(Child, PathBuf)> {
    let prepared = std::env::temp_dir().join(crate::servers::fresh_name());
    let child = Command::new("sh")
        .args(["-c", &other.command])
        .env("BENCH_DATABASE_URL", &database.url)
        .env("BENCH_SINK_URL", format!("http://{sink}/"))
        .env("BENCH_ROWS", rows.to_string())
        .env("BENCH_WORKER", worker.to_string())
        .env("BENCH_PREPARED_FILE", &prepared)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .context("cannot start sh")?;
    Ok((child, prepared))
}
