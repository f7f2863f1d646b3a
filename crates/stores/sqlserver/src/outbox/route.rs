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
use serde_json::json;

use super::settle::{ids, row_as_read};
use crate::{SqlServerStore, error::Error, fence_args, values::json};

/// A further element of the list `?3` is the destination of a row that has one. Such a row keeps its state and its version, so that it is found
/// again. The others get a child for each element of `?4`, which has the place of its parent in every order. They are kept as `sent`, never
/// deleted: an open child needs its parent.
const ROUTE: &str = "{lock_as_read}
UPDATE o SET {o.destination} = {text s.destination}, {o.updated_at} = @now
  FROM {as_read , destination NVARCHAR(255) '$[5]'}
  JOIN @found f ON f.id = s.id
 WHERE s.destination IS NOT NULL{planned};
SET IDENTITY_INSERT {outbox} ON; --if identity
INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers},
                      {o.scheduled_at}, {o.created_at}, {o.sequence}, {o.destination}, {o.parent_id},
                      {o.state}, {o.last_error}, {o.updated_at})
SELECT c.id, {content p.{o.*}}, {copied_headers p},
       CASE WHEN p.{o.attempt} > 0 THEN p.{o.created_at} ELSE p.{o.scheduled_at} END,
       p.{o.created_at}, p.{o.sequence}, {text c.destination}, p.{o.id},
       CASE WHEN c.ending IS NULL THEN N'pending' ELSE N'sent' END, c.ending, @now
  FROM OPENJSON(?4) WITH (parent UNIQUEIDENTIFIER '$[0]', id UNIQUEIDENTIFIER '$[1]', destination NVARCHAR(255) '$[2]',
                          ending NVARCHAR(200) '$[3]') c
  JOIN @found f ON f.id = c.parent
  JOIN {outbox} p WITH (FORCESEEK) ON p.{o.id} = c.parent;
SET IDENTITY_INSERT {outbox} OFF; --if identity
UPDATE o
   SET {o.state} = N'sent', {o.last_error} = {text s.note}, {o.crashes} = 0, {o.updated_at} = @now,
       {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
  FROM {as_read , destination NVARCHAR(255) '$[5]', note NVARCHAR(4000) '$[6]'}
  JOIN @found f ON f.id = s.id
 WHERE s.destination IS NULL{planned};{commit}
SELECT f.id FROM @found f";

impl SqlServerStore {
    pub(super) async fn route_rows(&self, fence: &Fence, rows: &[Routing]) -> Result<Vec<Uuid>, Error> {
        let mut rows: Vec<&Routing> = rows.iter().collect();
        rows.sort_by_key(|routing| routing.position);
        let (mut list, mut children) = (Vec::new(), Vec::new());
        for routing in &rows {
            let mut row = row_as_read(routing.position, routing.version);
            match &routing.to {
                // Without a null, Babelfish would give the row the element of the next one.
                Destinations::One(destination) => row.extend([json!(destination), json!(null)]),
                Destinations::Each(each) => {
                    row.extend([json!(null), json!(ExpansionNote::of(each).to_string())]);
                    let stored = Child::stored(each, self.deletes_sent());
                    children.extend(
                        stored.map(|child| (routing.position.id, child.id, &child.destination, child.last_error())),
                    );
                }
            }
            list.push(row);
        }
        let args = fence_args(fence).text(json(&list)?).text(json(&children)?);
        let routed = ids(self.db.rows(&self.sql(ROUTE), args).await?)?;
        Ok(rows.iter().map(|routing| routing.position.id).filter(|id| !routed.contains(id)).collect())
    }
}
