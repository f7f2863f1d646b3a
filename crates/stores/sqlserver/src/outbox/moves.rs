//! Passes waiting copies to the destinations that have taken the place of theirs (contract 7.2).

use queuebox_core::{
    Uuid,
    ports::{Fence, outbox::Move},
};
use serde_json::json;

use super::settle::{ids, row_as_read};
use crate::{SqlServerStore, error::Error, fence_args, values::json};

/// A further element of the list `?3` is the destination that the copy must still have. The lists `?4` to `?6` have the
/// updated, the merged and the added rows, each with that copy as `first_id`.
const MOVE: &str = "{lock_as_read}
DELETE f
  FROM {as_read , destination NVARCHAR(255) '$[5]'}
  JOIN @found f ON f.id = s.id
 WHERE COALESCE(o.{o.destination}, N'') COLLATE DATABASE_DEFAULT <> {text s.destination}{planned};
UPDATE o
   SET {o.destination} = COALESCE({text s.destination}, o.{o.destination} COLLATE DATABASE_DEFAULT),
       {o.last_error} = COALESCE({text s.note}, o.{o.last_error} COLLATE DATABASE_DEFAULT), {o.updated_at} = @now
  FROM OPENJSON(?4) WITH (first_id UNIQUEIDENTIFIER '$[0]', id UNIQUEIDENTIFIER '$[1]', destination NVARCHAR(255) '$[2]',
                          note NVARCHAR(4000) '$[3]') s
  JOIN @found f ON f.id = s.first_id
  JOIN {outbox} o WITH (FORCESEEK, ROWLOCK) ON o.{o.id} = s.id
 WHERE (s.note IS NULL AND o.{o.state} = N'pending' OR s.note IS NOT NULL AND o.{o.last_error} LIKE N'expanded:%'){planned};
DELETE o
  FROM OPENJSON(?5) WITH (first_id UNIQUEIDENTIFIER '$[0]', id UNIQUEIDENTIFIER '$[1]') s
  JOIN @found f ON f.id = s.first_id
  JOIN {outbox} o WITH (FORCESEEK, ROWLOCK) ON o.{o.id} = s.id
 WHERE o.{o.state} = N'pending'{planned};
SET IDENTITY_INSERT {outbox} ON; --if identity
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers}, {o.scheduled_at}, {o.created_at}, {o.sequence},
                      {o.destination}, {o.parent_id}, {o.state}, {o.updated_at})
SELECT s.id, {content p.{o.*}}, p.{o.headers},
       CASE WHEN p.{o.attempt} > 0 THEN p.{o.created_at} ELSE p.{o.scheduled_at} END, p.{o.created_at}, p.{o.sequence},
       {text s.destination}, p.{o.parent_id}, N'pending', @now
  FROM OPENJSON(?6) WITH (first_id UNIQUEIDENTIFIER '$[0]', id UNIQUEIDENTIFIER '$[1]', destination NVARCHAR(255) '$[2]') s
  JOIN @found f ON f.id = s.first_id
  JOIN {outbox} p WITH (FORCESEEK) ON p.{o.id} = s.first_id;
SET IDENTITY_INSERT {outbox} OFF; --if identity
{commit}
SELECT f.id FROM @found f";

impl SqlServerStore {
    pub(super) async fn move_rows(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Error> {
        let mut moves = Vec::from_iter(moves);
        moves.sort_by_key(|it| it.position);
        let (mut list, mut updated, mut merged, mut added) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for it in &moves {
            let first = it.position.id;
            list.push([row_as_read(it.position, it.version), vec![json!(it.from)]].concat());
            updated.extend(it.updates().map(|(id, destination, note)| (first, id, destination, note)));
            merged.extend(it.merged.iter().map(|id| (first, id)));
            added.extend(it.added.iter().map(|copy| (first, copy.id, &copy.destination)));
        }
        let args = fence_args(fence).text(json(&list)?).text(json(&updated)?).text(json(&merged)?).text(json(&added)?);
        let done = ids(self.db.rows(&self.sql(MOVE), args).await?)?;
        Ok(moves.iter().map(|it| it.position.id).filter(|id| !done.contains(id)).collect())
    }
}
