//! Expands rows, so that a replay can choose among their destinations (contract 11, rule 8).

use queuebox_core::{
    Uuid,
    ending::NOT_ROUTED,
    message::{EXPANDED, EXPANDED_PREFIX},
    ports::history::Expansion,
};

use super::first_ids;
use crate::{
    MysqlStore,
    db::{Args, Conn},
    error::Error,
    values::{id_list, json},
};

const UNCLAIMED: &str = "SELECT o.{o.id} FROM {outbox_by_id}
 WHERE o.{o.state} IN ('pending', 'sent', 'dead') AND o.{o.parent_id} IS NULL
   AND NOT (o.{o.state} = 'sent' AND LEFT(COALESCE(o.{o.last_error}, ''), CHAR_LENGTH(?)) = ?)
   AND NOT EXISTS ({children}){for_update o}";

const CHILDREN: &str = "
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers},
                      {o.scheduled_at}, {o.created_at}, {o.sequence}, {o.destination}, {o.parent_id},
                      {o.state}, {o.attempt}, {o.crashes}, {o.last_error})
SELECT s.child, {content o.{o.*}}, {copied_headers o},
       o.{o.scheduled_at}, o.{o.created_at}, o.{o.sequence}, s.destination, o.{o.id},
       o.{o.state}, o.{o.attempt}, o.{o.crashes}, CASE s.not_routed WHEN 1 THEN ? ELSE o.{o.last_error} END
  FROM JSON_TABLE(?, '$[*]' COLUMNS (id CHAR(36) CHARACTER SET ascii PATH '$[0]', child CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     destination VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[2]', not_routed INT PATH '$[3]')) s {by_id}";

const PARENTS: &str = "UPDATE {outbox_by_id}
   SET o.{o.state} = 'sent', o.{o.last_error} = ?, o.{o.destination} = NULL, o.{o.crashes} = 0, o.{o.updated_at} = UTC_TIMESTAMP(6)";

impl MysqlStore {
    pub(super) async fn expand_within(&self, tx: &mut Conn, rows: &[Expansion]) -> Result<Vec<Uuid>, Error> {
        let args =
            Args::new().bind(id_list(rows.iter().map(|row| row.id))?).bind(EXPANDED_PREFIX).bind(EXPANDED_PREFIX);
        let found = first_ids(&tx.rows(&self.sql(UNCLAIMED), args).await?)?;
        if found.is_empty() {
            return Ok(found);
        }
        let children: Vec<_> = rows.iter().filter(|row| found.contains(&row.id)).flat_map(Expansion::columns).collect();
        tx.write(&self.sql(CHILDREN), Args::new().bind(NOT_ROUTED).bind(json(&children)?)).await?;
        tx.write(&self.sql(PARENTS), Args::new().bind(id_list(found.iter().copied())?).bind(EXPANDED)).await?;
        Ok(found)
    }
}
