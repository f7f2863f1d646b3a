//! Passes waiting copies to the destinations that have taken the place of theirs (contract 7.2).

use std::collections::HashSet;

use queuebox_core::{
    Fault, Uuid,
    ports::{Fence, outbox::Move},
};
use serde_json::{Value, json};

use crate::{SqliteStore, chunks::LARGEST_IN_OUTBOX, classify, outbox::row_as_read, session::Session};

/// The fifth element of the array is the destination that the copy must still have.
pub(crate) const UNCHANGED: &str = "SELECT r.{o.id} FROM {as_read} AND +r.{o.destination} = j.value ->> 4";

/// The array has [`Move::updates`]. In this and the next statements, `?2` is the time.
pub(crate) const UPDATED: &str = "
WITH w AS MATERIALIZED (
    SELECT r.rowid AS row, j.value ->> 1 AS destination, j.value ->> 2 AS note
      FROM json_each(?1) AS j CROSS JOIN {outbox} AS r ON r.{o.id} = j.value ->> 0
     WHERE CASE WHEN j.value ->> 2 IS NULL THEN r.{o.state} = 'pending' ELSE r.{o.last_error} GLOB 'expanded:*' END)
UPDATE {outbox} AS o
   SET {o.destination} = coalesce(w.destination, o.{o.destination}), {o.last_error} = coalesce(w.note, o.{o.last_error}),
       {o.updated_at} = ?2
  FROM w WHERE o.rowid = w.row";

pub(crate) const MERGED: &str = "
DELETE FROM {outbox} WHERE rowid IN (
    SELECT r.rowid FROM json_each(?1) AS j CROSS JOIN {outbox} AS r ON r.{o.id} = j.value ->> 0 WHERE +r.{o.state} = 'pending')";

/// The array has the copy to take the content from, and then the id and the destination of the new one.
pub(crate) const ADDED: &str = "
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers}, {o.scheduled_at}, {o.created_at}, {o.updated_at},
       {o.destination}, {o.parent_id}, parent_sequence, {o.state})
SELECT j.value ->> 1, {content r.{o.*}}, r.{o.headers},
       CASE WHEN r.{o.attempt} > 0 THEN r.{o.created_at} ELSE r.{o.scheduled_at} END, r.{o.created_at}, ?2,
       j.value ->> 2, r.{o.parent_id}, r.{o.sequence}, 'pending'
  FROM json_each(?1) AS j CROSS JOIN {outbox} AS r ON r.{o.id} = j.value ->> 0";

impl SqliteStore {
    pub(crate) async fn move_rows(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Fault> {
        let mut session = self.write(Some(fence)).await?;
        let lost = self.move_within(&mut session, fence, moves).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        Ok(lost)
    }

    async fn move_within(
        &self,
        session: &mut Session,
        fence: &Fence,
        moves: &[Move],
    ) -> Result<Vec<Uuid>, sqlx::Error> {
        let as_read = Value::from_iter(moves.iter().map(|it| row_as_read(it.position, it.version, [json!(it.from)])));
        let query = sqlx::query_scalar(self.sql(UNCHANGED)).bind(as_read.to_string()).bind(fence.token.to_string());
        let found: Vec<String> = query.fetch_all(session.connection()).await?;
        let found: HashSet<Uuid> = found.iter().filter_map(|id| id.parse().ok()).collect();
        let (due, lost): (Vec<&Move>, Vec<&Move>) = moves.iter().partition(|it| found.contains(&it.position.id));
        let (mut updated, mut merged, mut added) = (Vec::new(), Vec::new(), Vec::new());
        for it in due {
            updated.extend(it.updates().map(|update| json!(update)));
            merged.extend(it.merged.iter().map(|id| json!([id])));
            added.extend(it.added.iter().map(|copy| json!([it.position.id, copy.id, copy.destination])));
        }
        for (statement, rows) in [(UPDATED, updated), (MERGED, merged), (ADDED, added)] {
            for chunk in self.chunks(session, LARGEST_IN_OUTBOX, &rows).await? {
                let query = sqlx::query(self.sql(statement)).bind(chunk).bind(session.now.clone());
                query.execute(session.connection()).await?;
            }
        }
        Ok(lost.iter().map(|it| it.position.id).collect())
    }
}
