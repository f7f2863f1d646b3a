//! Where rows go, written into the table: needed in a Relay where some route has several destinations (contract 7.2).

use queuebox_core::{
    Uuid,
    expansion::ExpansionNote,
    ports::{
        Fence,
        outbox::{Child, Destinations, Routing},
    },
};
use queuebox_sql::portable::Portable as _;

use super::fenced_ids;
use crate::{PostgresStore, db::Args, error::Error, values::Ticks};

/// A row with one destination keeps its state and its version, so that it is found again. `destination` is null for rows with several.
const ROUTE: &str = "
{fence}, routing AS MATERIALIZED (
    SELECT * FROM unnest($3::uuid[], $4::boolean[], $5::integer[], $6::timestamptz[], $7::text[], $11::text[])
                  AS s(id, claimed, attempt, scheduled_at, destination, note)
), routed AS (
    UPDATE {outbox} o
       SET {o.destination} = s.destination, {o.updated_at} = clock_timestamp()
      FROM routing s
     WHERE s.destination IS NOT NULL AND EXISTS (SELECT FROM fence){condition}
    RETURNING o.{o.id} AS id
), parent AS (
    UPDATE {outbox} o
       SET {o.state} = 'sent', {o.updated_at} = clock_timestamp(), {o.last_error} = s.note, {o.crashes} = 0,
           {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
      FROM routing s
     WHERE s.destination IS NULL AND EXISTS (SELECT FROM fence){condition}
    RETURNING o.*
), child AS (
    INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers}, {o.scheduled_at}, {o.created_at}, {o.sequence}, {o.destination}, {o.parent_id},
                          {o.state}, {o.last_error}, {o.updated_at})
    SELECT c.id, {content p.{o.*}}, {copied_headers p}, CASE WHEN p.{o.attempt} > 0 THEN p.{o.created_at} ELSE p.{o.scheduled_at} END,
           p.{o.created_at}, p.{o.sequence}, c.destination, p.{o.id},
           CASE WHEN c.ending IS NULL THEN 'pending' ELSE 'sent' END, c.ending, p.{o.updated_at}
      FROM parent p JOIN unnest($8::uuid[], $9::uuid[], $10::text[], $12::text[]) AS c(parent, id, destination, ending) ON c.parent = p.{o.id}
     ORDER BY p.{o.sequence}, p.{o.id}
)
SELECT NULL::uuid FROM fence UNION ALL SELECT id FROM routed UNION ALL SELECT {o.id} FROM parent";

impl PostgresStore {
    pub(super) async fn route_rows(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Error> {
        let mut rows: Vec<&Routing> = rows.iter().collect();
        rows.sort_by_key(|routing| routing.position);
        let mut children = Vec::new();
        let (mut destinations, mut notes) = (Vec::with_capacity(rows.len()), Vec::with_capacity(rows.len()));
        for routing in &rows {
            let (destination, note) = match &routing.to {
                Destinations::One(destination) => (Some(destination.as_str()), None),
                Destinations::Each(each) => {
                    let stored = Child::stored(each, self.deletes_sent());
                    children.extend(stored.map(|child| (routing.position.id, child)));
                    (None, Some(ExpansionNote::of(each).to_string()))
                }
            };
            destinations.push(destination);
            notes.push(note);
        }
        let args = Args::new()
            .bind(fence.worker.as_str())
            .bind(fence.token)
            .bind(rows.iter().map(|routing| routing.position.id).collect::<Vec<_>>())
            .bind(rows.iter().map(|routing| routing.version.claimed).collect::<Vec<_>>())
            .bind(rows.iter().map(|routing| routing.version.attempt).collect::<Vec<_>>())
            .bind(rows.iter().map(|routing| Ticks(routing.version.scheduled_at)).collect::<Vec<_>>())
            .bind(destinations)
            .bind(children.iter().map(|(parent, _)| *parent).collect::<Vec<_>>())
            .bind(children.iter().map(|(_, child)| child.id).collect::<Vec<_>>())
            .bind(children.iter().map(|(_, child)| child.destination.as_str()).collect::<Vec<_>>())
            .bind(notes)
            .bind(children.iter().map(|(_, child)| child.last_error()).collect::<Vec<_>>());
        let done = fenced_ids(&self.db.rows(&self.fenced(ROUTE), args).await?)?;
        let done: std::collections::HashSet<Uuid> = done.into_iter().collect();
        Ok(rows.iter().map(|routing| routing.position.id).filter(|id| !done.contains(id)).collect())
    }
}
