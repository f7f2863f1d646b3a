//! Passes waiting copies to the destinations that have taken the place of theirs (contract 7.2).
//!
//! A parent and all its copies have the same `sequence`.

use std::collections::HashSet;

use queuebox_core::{
    Uuid,
    ports::{Fence, outbox::Move},
};
use queuebox_sql::rows::Cells as _;
use serde_json::{Value, json};

use super::settle::row_as_read;
use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::Error,
    row_reader::RowReader,
    values::json,
};

/// The caller compares the destinations, because the server refuses to compare texts of two collations.
const DESTINATIONS: &str = "
SELECT o.{o.id}, o.{o.destination}
  FROM JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]')) s
  {by_position}{for_update o}";

const MOVED: &str = "
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     destination VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[2]')) s
  {by_position}
   SET o.{o.destination} = s.destination, o.{o.updated_at} = UTC_TIMESTAMP(6)
 WHERE o.{o.state} = 'pending'";

const NOTED: &str = "
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     note TEXT CHARACTER SET utf8mb4 PATH '$[2]')) s
  {by_position}
   SET o.{o.last_error} = s.note, o.{o.updated_at} = UTC_TIMESTAMP(6)
 WHERE o.{o.last_error} LIKE 'expanded:%'";

const MERGED: &str = "
DELETE o FROM JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]')) s
  {by_position}
 WHERE o.{o.state} = 'pending'";

const ADDED: &str = "
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers}, {o.scheduled_at}, {o.created_at}, {o.sequence},
                      {o.destination}, {o.parent_id}, {o.state}, {o.updated_at})
SELECT s.added, {content o.{o.*}}, o.{o.headers},
       CASE WHEN o.{o.attempt} > 0 THEN o.{o.created_at} ELSE o.{o.scheduled_at} END, o.{o.created_at}, o.{o.sequence},
       s.destination, o.{o.parent_id}, 'pending', UTC_TIMESTAMP(6)
  FROM JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]',
                                     added CHAR(36) CHARACTER SET ascii PATH '$[2]',
                                     destination VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[3]')) s
  {by_position}";

impl MysqlStore {
    pub(super) async fn move_rows(&self, fence: &Fence, moves: &[Move]) -> Result<Vec<Uuid>, Error> {
        let mut moves = Vec::from_iter(moves);
        moves.sort_by_key(|it| it.position);
        transaction!(self.db, |tx| self.move_within(tx, fence, &moves))
    }

    async fn move_within(&self, tx: &mut Conn, fence: &Fence, moves: &[&Move]) -> Result<Vec<Uuid>, Error> {
        let as_read: Vec<Value> = moves.iter().map(|it| row_as_read(it.position, it.version)).collect();
        let found = self.lock_as_read(tx, fence, &json(&as_read)?).await?;
        let mut destinations = HashSet::new();
        for row in tx.rows(&self.sql(DESTINATIONS), Args::new().bind(json(&as_read)?)).await? {
            let mut cells = RowReader::of(&row);
            destinations.insert((cells.uuid()?, cells.text()?.unwrap_or_default()));
        }
        let (due, lost): (Vec<&Move>, Vec<&Move>) = moves.iter().partition(|it| {
            found.contains_key(&it.position.id) && destinations.contains(&(it.position.id, it.from.clone()))
        });
        let (mut moved, mut noted, mut merged, mut added) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for it in due {
            let sequence = it.position.sequence;
            moved.extend(it.moved.iter().map(|copy| json!([sequence, copy.id, copy.destination])));
            noted.push(json!([sequence, it.parent_id, it.note]));
            merged.extend(it.merged.iter().map(|id| json!([sequence, id])));
            added.extend(it.added.iter().map(|copy| json!([sequence, it.position.id, copy.id, copy.destination])));
        }
        for (statement, rows) in [(MOVED, moved), (NOTED, noted), (MERGED, merged), (ADDED, added)] {
            if !rows.is_empty() {
                tx.write(&self.sql(statement), Args::new().bind(json(&rows)?)).await?;
            }
        }
        self.lock_fence(tx, fence).await?;
        Ok(lost.iter().map(|it| it.position.id).collect())
    }
}
