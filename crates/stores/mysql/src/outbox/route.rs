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
use serde_json::{Value, json};

use super::settle::row_as_read;
use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::Error,
    values::json,
};

/// A row with one destination keeps its state and its version, so that it is found again.
const ROUTED: &str = "
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     destination VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[2]')) s
  {by_position}
   SET o.{o.destination} = s.destination, o.{o.updated_at} = UTC_TIMESTAMP(6)";

/// A child has the place of its parent in every order.
const CHILDREN: &str = "
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers},
                      {o.scheduled_at}, {o.created_at}, {o.sequence}, {o.destination}, {o.parent_id},
                      {o.state}, {o.last_error}, {o.updated_at})
SELECT c.id, {content p.{o.*}}, {copied_headers p},
       CASE WHEN p.{o.attempt} > 0 THEN p.{o.created_at} ELSE p.{o.scheduled_at} END,
       p.{o.created_at}, p.{o.sequence}, c.destination, p.{o.id},
       CASE WHEN c.ending IS NULL THEN 'pending' ELSE 'sent' END, c.ending, UTC_TIMESTAMP(6)
  FROM JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', parent CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     id CHAR(36) CHARACTER SET ascii PATH '$[2]',
                                     destination VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[3]',
                                     ending VARCHAR(200) CHARACTER SET ascii PATH '$[4]')) c
  STRAIGHT_JOIN {outbox} p {by_primary} ON p.{o.sequence} = c.sequence AND p.{o.id} = c.parent";

/// Kept as `sent`, never deleted: an open child needs its parent.
const EXPAND: &str = "
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     note TEXT CHARACTER SET utf8mb4 PATH '$[2]')) s
  {by_position}
   SET o.{o.state} = 'sent', o.{o.last_error} = s.note, o.{o.crashes} = 0, o.{o.updated_at} = UTC_TIMESTAMP(6),
       o.{o.claimed_at} = NULL, o.{o.claim_token} = NULL, o.{o.lease_expires_at} = NULL";

impl MysqlStore {
    pub(super) async fn route_rows(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Error> {
        let mut rows: Vec<&Routing> = rows.iter().collect();
        rows.sort_by_key(|routing| routing.position);
        transaction!(self.db, |tx| self.route_within(tx, fence, &rows))
    }

    async fn route_within(&self, tx: &mut Conn, fence: &Fence, rows: &[&Routing]) -> Result<Vec<Uuid>, Error> {
        let as_read: Vec<Value> = rows.iter().map(|routing| row_as_read(routing.position, routing.version)).collect();
        let found = self.lock_as_read(tx, fence, &json(&as_read)?).await?;
        let (mut routed, mut parents, mut children) = (Vec::new(), Vec::new(), Vec::new());
        for routing in rows.iter().filter(|routing| found.contains_key(&routing.position.id)) {
            let (sequence, id) = (routing.position.sequence, routing.position.id);
            match &routing.to {
                Destinations::One(destination) => routed.push(json!([sequence, id, destination])),
                Destinations::Each(each) => {
                    parents.push(json!([sequence, id, ExpansionNote::of(each).to_string()]));
                    let stored = Child::stored(each, self.deletes_sent());
                    children.extend(
                        stored.map(|child| json!([sequence, id, child.id, child.destination, child.last_error()])),
                    );
                }
            }
        }
        if !routed.is_empty() {
            tx.write(&self.sql(ROUTED), Args::new().bind(json(&routed)?)).await?;
        }
        if !children.is_empty() {
            tx.write(&self.sql(CHILDREN), Args::new().bind(json(&children)?)).await?;
        }
        if !parents.is_empty() {
            tx.write(&self.sql(EXPAND), Args::new().bind(json(&parents)?)).await?;
        }
        self.lock_fence(tx, fence).await?;
        Ok(rows.iter().map(|routing| routing.position.id).filter(|id| !found.contains_key(id)).collect())
    }
}
