//! Where rows go, written into the table: needed in a Relay where some route has several destinations (contract 7.2).

use queuebox_core::{
    Fault, Uuid,
    message::EXPANDED,
    ports::{
        Fence,
        outbox::{Child, Destinations, Routing},
    },
};
use queuebox_sql::portable::Portable as _;
use serde_json::{Value, json};

use crate::{SqliteStore, classify, outbox::row_as_read, session::Session};

/// Keeps the row's state and version, so that it is found again. The fifth element of the array is the destination.
pub(crate) const ROUTED: &str = "WITH w AS MATERIALIZED (SELECT r.rowid AS row, j.value ->> 4 AS destination FROM {as_read}) UPDATE {outbox} AS o SET {o.destination} = w.destination, {o.updated_at} = ?3 FROM w WHERE o.rowid = w.row RETURNING {o.id}";

pub(crate) const EXPANDED_PARENT: &str = "UPDATE {outbox} SET {o.state} = 'sent', {o.crashes} = 0, {o.last_error} = ?4, {unclaimed} WHERE rowid IN (SELECT r.rowid FROM {as_read}) RETURNING {o.id}";

/// The fifth element of the array holds the children, `[id, destination, last_error]` each. `sequence` follows from `parent_sequence`.
pub(crate) const CHILDREN: &str = "INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers},
       {o.scheduled_at}, {o.created_at}, {o.updated_at}, {o.destination}, {o.parent_id}, parent_sequence, {o.state}, {o.last_error})
     SELECT c.value ->> 0, {content p.{o.*}}, {copied_headers p},
            CASE WHEN p.{o.attempt} > 0 THEN p.{o.created_at} ELSE p.{o.scheduled_at} END,
           p.{o.created_at}, ?3, c.value ->> 1, lower(p.{o.id}), p.{o.sequence},
            CASE WHEN c.value ->> 2 IS NULL THEN 'pending' ELSE 'sent' END, c.value ->> 2
       FROM (SELECT r.rowid AS row, j.value AS wish, j.key AS n FROM {as_read}) AS w CROSS JOIN {outbox} AS p ON p.rowid = w.row, json_each(w.wish, '$[4]') AS c
      ORDER BY w.n, c.key";

impl SqliteStore {
    /// Returns the ids of rows that were routed.
    pub(crate) async fn route_all(
        &self,
        session: &mut Session,
        fence: &Fence,
        rows: &[Routing],
    ) -> Result<Vec<Uuid>, Fault> {
        let (mut one, mut each) = (Vec::new(), Vec::new());
        for routing in rows {
            let row = |to| row_as_read(routing.position, routing.version, [to]);
            match &routing.to {
                Destinations::One(destination) => one.push(row(json!(destination))),
                Destinations::Each(children) => {
                    each.push(row(Child::stored(children, self.deletes_sent())
                        .map(|child| json!([child.id.to_string(), child.destination, child.last_error()]))
                        .collect()));
                }
            }
        }
        let mut routed = self.change(session, fence, ROUTED, one, None).await?;
        if !each.is_empty() {
            sqlx::query(self.sql(CHILDREN))
                .bind(Value::Array(each.clone()).to_string())
                .bind(fence.token.to_string())
                .bind(session.now.clone())
                .execute(session.connection())
                .await
                .map_err(|error| classify(&error))?;
            // Kept as `sent`, never deleted: an open child needs its parent (contract 13.4, onSent).
            routed.extend(self.change(session, fence, EXPANDED_PARENT, each, Some(EXPANDED.to_owned())).await?);
        }
        Ok(routed)
    }
}
