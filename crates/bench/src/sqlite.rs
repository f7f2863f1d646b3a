//! The statements of the benchmarks for SQLite. A database is a file in a directory of its own.

use std::{path::Path, time::Instant};

use anyhow::{Context, bail, ensure};
use queuebox_sql_client::Connection;
use sqlx::Row;

use crate::{report::Measured, rows::Rows};

/// The path in `sqlite:PATH`.
pub fn path(url: &str) -> &Path {
    Path::new(url.strip_prefix("sqlite:").unwrap_or(url))
}

/// Makes the directory `name` in that of the URL `parent`. Returns the URL of a file in it, which the migration creates.
pub fn make(parent: &str, name: &str) -> anyhow::Result<String> {
    let parent = path(parent);
    let directory = parent.join(name);
    std::fs::create_dir(&directory).with_context(|| {
        format!("cannot write to {}; for SQLite, --database-url must name an existing directory", parent.display())
    })?;
    Ok(format!("sqlite:{}", directory.join("bench.db").display()))
}

/// Removes what [`make`] made.
pub fn remove(parent: &str, name: &str) {
    let _ = std::fs::remove_dir_all(path(parent).join(name));
}

/// The statement that inserts rows with payloads of about 512 bytes.
pub fn insert(rows: Rows<'_>) -> String {
    let Rows { table, count, keys, key_prefix, topic } = rows;
    format!(
        "WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT {count}) \
         INSERT INTO {table} (topic, key, payload) \
         SELECT '{topic}', '{key_prefix}' || (n % nullif({keys}, 0)), json_object('n', n, 'fill', hex(randomblob(224))) FROM s"
    )
}

/// Claims a batch, reads it, marks it, until nothing is left: the suites `naive` and `claim-batch`.
pub async fn claim(url: &str, name: &str, batch: i64) -> anyhow::Result<Measured> {
    let claim = "UPDATE claim_outbox SET state = 'processing', claimed_at = strftime('%Y-%m-%dT%H:%M:%f000Z', 'now') \
                 WHERE rowid IN (SELECT rowid FROM claim_outbox WHERE state = 'pending' ORDER BY sequence LIMIT ?1) \
                 RETURNING rowid, topic, key, payload, headers";
    let mark = "UPDATE claim_outbox SET state = 'sent', updated_at = strftime('%Y-%m-%dT%H:%M:%f000Z', 'now'), claimed_at = NULL \
                WHERE rowid IN (SELECT value FROM json_each(?1))";
    let Connection::Sqlite(mut app) = Connection::open(url).await? else { bail!("not a URL of SQLite") };
    let started = Instant::now();
    let (mut moved, mut took) = (0, Vec::new());
    loop {
        let begun = Instant::now();
        let rows = sqlx::query(claim).bind(batch).fetch_all(&mut app).await?;
        if rows.is_empty() {
            return Ok(Measured::new(name, moved, started.elapsed()).latencies(took));
        }
        ensure!(rows.iter().all(|row| !row.get::<&str, _>(3).is_empty()), "a payload is empty");
        let ids: Vec<i64> = rows.iter().map(|row| row.get(0)).collect();
        moved += sqlx::query(mark).bind(serde_json::to_string(&ids)?).execute(&mut app).await?.rows_affected();
        took.push(begun.elapsed().as_secs_f64());
    }
}
