//! Expands rows, so that a replay can choose among their destinations (contract 11, rule 8).

use queuebox_core::{
    Uuid,
    ending::NOT_ROUTED,
    message::{EXPANDED, EXPANDED_PREFIX},
    ports::history::Expansion,
};

use super::in_order;
use crate::{
    SqlServerStore,
    error::Error,
    values::{Args, id_list, json},
};

/// `?1` are the rows, which the first update locks. `?2` are their children.
const EXPAND: &str = "
DECLARE @found TABLE (id UNIQUEIDENTIFIER NOT NULL PRIMARY KEY);
BEGIN TRANSACTION;
UPDATE o SET {o.attempt} = o.{o.attempt}
OUTPUT inserted.{o.id} INTO @found (id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {outbox} o WITH (ROWLOCK) ON o.{o.id} = s.id
 WHERE o.{o.state} IN (N'pending', N'sent', N'dead') AND o.{o.parent_id} IS NULL
   AND NOT (o.{o.state} = N'sent' AND LEFT(COALESCE(o.{o.last_error}, N''), LEN(?3)) = ?3)
   AND NOT EXISTS (SELECT 1 FROM {outbox} c WHERE c.{o.parent_id} = o.{o.id});
SET IDENTITY_INSERT {outbox} ON; --if identity
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers},
                      {o.scheduled_at}, {o.created_at}, {o.sequence}, {o.destination}, {o.parent_id},
                      {o.state}, {o.attempt}, {o.crashes}, {o.last_error})
SELECT c.id, {content p.{o.*}}, {copied_headers p},
       p.{o.scheduled_at}, p.{o.created_at}, p.{o.sequence}, {text c.destination}, p.{o.id},
       p.{o.state}, p.{o.attempt}, p.{o.crashes}, CASE c.not_routed WHEN 1 THEN ?5 ELSE p.{o.last_error} END
  FROM OPENJSON(?2) WITH (parent UNIQUEIDENTIFIER '$[0]', id UNIQUEIDENTIFIER '$[1]', destination NVARCHAR(255) '$[2]',
                          not_routed INT '$[3]') c
  JOIN @found f ON f.id = c.parent
  JOIN {outbox} p ON p.{o.id} = c.parent;
SET IDENTITY_INSERT {outbox} OFF; --if identity
UPDATE o
   SET {o.state} = N'sent', {o.last_error} = ?4, {o.destination} = NULL, {o.crashes} = 0, {o.updated_at} = SYSUTCDATETIME()
  FROM @found f JOIN {outbox} o WITH (ROWLOCK) ON o.{o.id} = f.id;
COMMIT TRANSACTION;
SELECT f.id FROM @found f";

impl SqlServerStore {
    pub(super) async fn expand_rows(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Error> {
        let ids: Vec<Uuid> = rows.iter().map(|row| row.id).collect();
        let children: Vec<_> = rows.iter().flat_map(Expansion::columns).collect();
        let args = Args::new()
            .text(id_list(ids.iter().copied())?)
            .text(json(&children)?)
            .text(EXPANDED_PREFIX)
            .text(EXPANDED)
            .text(NOT_ROUTED);
        in_order(&ids, self.db.rows(&self.sql(EXPAND), args).await?)
    }
}
