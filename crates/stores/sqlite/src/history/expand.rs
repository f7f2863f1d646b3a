//! Expands rows, so that a replay can choose among their destinations (contract 11, rule 8).

use queuebox_core::{
    Fault, Uuid,
    ending::NOT_ROUTED,
    message::{EXPANDED, EXPANDED_PREFIX},
    ports::history::Expansion,
};
use serde_json::{Value, json};

use crate::{SqliteStore, classify};

/// `?1` is an array of [`Expansion::columns`]. The insert selects all of its rows before it writes the first.
const CHILDREN: &str = "
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers},
       {o.scheduled_at}, {o.created_at}, {o.updated_at}, {o.destination}, {o.parent_id}, parent_sequence,
       {o.state}, {o.attempt}, {o.crashes}, {o.last_error})
SELECT j.value ->> 1, {content p.{o.*}}, {copied_headers p},
       p.{o.scheduled_at}, p.{o.created_at}, ?2, j.value ->> 2, p.{o.id}, p.{o.sequence},
       p.{o.state}, p.{o.attempt}, p.{o.crashes}, CASE j.value ->> 3 WHEN 1 THEN ?4 ELSE p.{o.last_error} END
  FROM json_each(?1) AS j CROSS JOIN {outbox} AS p ON p.{o.id} = j.value ->> 0
 WHERE +p.{o.state} IN ('pending', 'sent', 'dead') AND +p.{o.parent_id} IS NULL
   AND NOT (p.{o.state} = 'sent' AND coalesce(p.{o.last_error}, '') GLOB ?3)
   AND NOT EXISTS (SELECT 1 FROM {outbox} AS c WHERE c.{o.parent_id} = p.{o.id})";

/// The rows whose children were inserted.
const PARENTS: &str = "
UPDATE {outbox} SET {o.state} = 'sent', {o.last_error} = ?3, {o.destination} = NULL, {o.crashes} = 0, {o.updated_at} = ?2
 WHERE {o.id} IN (SELECT j.value ->> 0 FROM json_each(?1) AS j CROSS JOIN {outbox} AS c ON c.{o.id} = j.value ->> 1)
RETURNING {o.id}";

impl SqliteStore {
    pub(super) async fn expand_rows(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        let children = rows.iter().flat_map(Expansion::columns).map(|(parent, child, destination, not_routed)| {
            json!([parent.to_string(), child.to_string(), destination, not_routed])
        });
        let children = children.collect::<Value>().to_string();
        let mut session = self.write(None).await?;
        sqlx::query(self.sql(CHILDREN))
            .bind(children.clone())
            .bind(session.now.clone())
            .bind(format!("{EXPANDED_PREFIX}*"))
            .bind(NOT_ROUTED)
            .execute(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        let parents = sqlx::query(self.sql(PARENTS)).bind(children).bind(session.now.clone()).bind(EXPANDED);
        self.returned_ids(parents, session).await
    }
}
