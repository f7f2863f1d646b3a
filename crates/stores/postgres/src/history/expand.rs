//! Expands rows, so that a replay can choose among their destinations (contract 11, rule 8).

use queuebox_core::{
    Uuid,
    ending::NOT_ROUTED,
    message::{EXPANDED, EXPANDED_PREFIX},
    ports::history::Expansion,
};

use crate::{PostgresStore, db::Args, error::Error};

/// Locked in the order of `sequence`, like every write. `locked` has the rows as they were before the update.
const EXPAND: &str = "
WITH locked AS MATERIALIZED (
    SELECT o.* FROM {outbox} o
     WHERE o.{o.id} = ANY ($1::uuid[]) AND o.{o.state} IN ('pending', 'sent', 'dead') AND o.{o.parent_id} IS NULL
       AND NOT (o.{o.state} = 'sent' AND starts_with(coalesce(o.{o.last_error}, ''), $4::text))
       AND NOT EXISTS (SELECT FROM {outbox} c WHERE c.{o.parent_id} = o.{o.id})
     ORDER BY o.{o.sequence}, o.{o.id} FOR UPDATE
), child AS (
    INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers}, {o.scheduled_at}, {o.created_at}, {o.sequence}, {o.destination}, {o.parent_id},
                          {o.state}, {o.attempt}, {o.crashes}, {o.last_error})
    SELECT c.id, {content p.{o.*}}, {copied_headers p}, p.{o.scheduled_at}, p.{o.created_at}, p.{o.sequence}, c.destination, p.{o.id},
           p.{o.state}, p.{o.attempt}, p.{o.crashes}, CASE c.not_routed WHEN 1 THEN $7::text ELSE p.{o.last_error} END
      FROM locked p JOIN unnest($1::uuid[], $2::uuid[], $3::text[], $6::int[]) AS c(parent, id, destination, not_routed)
        ON c.parent = p.{o.id}
)
UPDATE {outbox} o
   SET {o.state} = 'sent', {o.last_error} = $5::text, {o.destination} = NULL, {o.crashes} = 0, {o.updated_at} = clock_timestamp()
  FROM locked l
 WHERE o.{o.id} = l.{o.id}
RETURNING o.{o.id}";

impl PostgresStore {
    pub(super) async fn expand_rows(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Error> {
        let (parents, ids, destinations, not_routed): (Vec<_>, Vec<_>, Vec<_>, Vec<_>) =
            rows.iter().flat_map(Expansion::columns).collect();
        let args = Args::new()
            .bind(parents)
            .bind(ids)
            .bind(destinations)
            .bind(EXPANDED_PREFIX)
            .bind(EXPANDED)
            .bind(not_routed)
            .bind(NOT_ROUTED);
        self.ids(&self.sql(EXPAND), args).await
    }
}
