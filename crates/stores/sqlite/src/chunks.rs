//! Divides a write of large rows into several statements of one transaction.
//!
//! SQLite writes a whole row again to change one column. Until a statement ends, it keeps the old pages in memory so that it
//! can undo them. So one statement for a batch takes as much memory as all its payloads.

use serde_json::{Value, json};

use crate::{SqliteStore, session::Session};

/// The payloads that one statement writes, unless a single one is larger.
const BYTES_MAX: i64 = 4 << 20;

/// `?1` is an array of ids. `octet_length` reads only the head of a row.
pub(crate) const LARGEST_IN_OUTBOX: &str = "
SELECT max(coalesce(octet_length({payload_bytes o}), octet_length({payload_text o})))
  FROM json_each(?1) AS j CROSS JOIN {outbox} AS o ON o.{o.id} = j.value";

pub(crate) const LARGEST_IN_INBOX: &str = "
SELECT max(coalesce(
       octet_length(i.{i.payload_bytes}), --if i.payload_bytes
       octet_length(i.{i.payload}), 0))
  FROM json_each(?1) AS j CROSS JOIN {inbox} AS i ON i.{i.id} = j.value";

impl SqliteStore {
    /// Returns a JSON array of `rows` for each statement, in their order. Each row is an array that begins with an id,
    /// and `largest` is the query for the table of these ids.
    pub(crate) async fn chunks(
        &self,
        session: &mut Session,
        largest: &'static str,
        rows: &[Value],
    ) -> Result<Vec<String>, sqlx::Error> {
        let mut length = 1;
        if rows.len() > 1 {
            let ids = Value::from_iter(rows.iter().map(|row| row[0].clone())).to_string();
            let bytes: Option<i64> =
                sqlx::query_scalar(self.sql(largest)).bind(ids).fetch_one(session.connection()).await?;
            length = BYTES_MAX / bytes.unwrap_or_default().clamp(1, BYTES_MAX);
        }
        Ok(rows.chunks(length as usize).map(|chunk| json!(chunk).to_string()).collect())
    }
}
