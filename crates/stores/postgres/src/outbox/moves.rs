//! Passes waiting copies to the destinations that have taken the place of theirs (contract 7.2).

use queuebox_core::{
    Uuid,
    ports::{Fence, outbox::Move},
};

use super::fenced_ids;
use crate::{PostgresStore, db::Args, error::Error, values::Ticks};

/// In the three further lists, `first` is the copy whose condition decides. Each `CASE` leaves the planner no other index
/// than that of the ids.
const MOVE: &str = "
{fence}, locked AS MATERIALIZED (
    SELECT o.*
      FROM unnest($3::uuid[], $4::boolean[], $5::integer[], $6::timestamptz[], $7::text[])
           AS s(id, claimed, attempt, scheduled_at, destination), {outbox} o
     WHERE CASE WHEN o.{o.destination} = s.destination THEN true END AND EXISTS (SELECT FROM fence){condition}
     ORDER BY o.{o.sequence} FOR UPDATE OF o
), updated AS (
    UPDATE {outbox} o
       SET {o.destination} = coalesce(s.destination, o.{o.destination}), {o.last_error} = coalesce(s.note, o.{o.last_error}),
           {o.updated_at} = clock_timestamp()
      FROM unnest($8::uuid[], $9::uuid[], $10::text[], $11::text[]) AS s(first, id, destination, note)
     WHERE o.{o.id} = s.id AND s.first IN (SELECT l.{o.id} FROM locked l)
       AND CASE WHEN s.note IS NULL THEN o.{o.state} = 'pending' ELSE o.{o.last_error} LIKE 'expanded:%' END
), merged AS (
    DELETE FROM {outbox} o
     USING unnest($12::uuid[], $13::uuid[]) AS s(first, id)
     WHERE o.{o.id} = s.id AND s.first IN (SELECT l.{o.id} FROM locked l) AND CASE WHEN o.{o.state} = 'pending' THEN true END
), added AS (
    INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers}, {o.scheduled_at}, {o.created_at}, {o.sequence}, {o.destination},
                          {o.parent_id}, {o.state}, {o.updated_at})
    SELECT s.id, {content p.{o.*}}, p.{o.headers}, CASE WHEN p.{o.attempt} > 0 THEN p.{o.created_at} ELSE p.{o.scheduled_at} END,
           p.{o.created_at}, p.{o.sequence}, s.destination, p.{o.parent_id}, 'pending', clock_timestamp()
      FROM locked p JOIN unnest($14::uuid[], $15::uuid[], $16::text[]) AS s(first, id, destination) ON s.first = p.{o.id}
)
SELECT NULL::uuid FROM fence UNION ALL SELECT {o.id} FROM locked";

impl PostgresStore {
    pub(super) async fn move_rows(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Error> {
        let updates = moves.iter().flat_map(|it| it.updates().map(|(id, to, note)| (it.position.id, id, to, note)));
        let updates: (Vec<_>, Vec<_>, Vec<_>, Vec<_>) = updates.collect();
        let merged = moves.iter().flat_map(|it| it.merged.iter().map(|id| (it.position.id, *id)));
        let merged: (Vec<_>, Vec<_>) = merged.collect();
        let added =
            moves.iter().flat_map(|it| it.added.iter().map(|copy| (it.position.id, copy.id, &*copy.destination)));
        let added: (Vec<_>, Vec<_>, Vec<_>) = added.collect();
        let args = Args::new()
            .bind(fence.worker.as_str())
            .bind(fence.token)
            .bind(Vec::from_iter(moves.iter().map(|it| it.position.id)))
            .bind(Vec::from_iter(moves.iter().map(|it| it.version.claimed)))
            .bind(Vec::from_iter(moves.iter().map(|it| it.version.attempt)))
            .bind(Vec::from_iter(moves.iter().map(|it| Ticks(it.version.scheduled_at))))
            .bind(Vec::from_iter(moves.iter().map(|it| it.from.as_str())))
            .bind(updates.0)
            .bind(updates.1)
            .bind(updates.2)
            .bind(updates.3)
            .bind(merged.0)
            .bind(merged.1)
            .bind(added.0)
            .bind(added.1)
            .bind(added.2);
        let done = fenced_ids(&self.db.rows(&self.fenced(MOVE), args).await?)?;
        Ok(moves.iter().map(|it| it.position.id).filter(|id| !done.contains(id)).collect())
    }
}
