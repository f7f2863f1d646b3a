//! Where rows go, written into the table: needed in a Relay where some route has several destinations (contract 7.2).

use queuebox_core::{
    Fault, Uuid,
    expansion::ExpansionNote,
    ports::{
        Fence,
        outbox::{Child, Destinations, Routing},
    },
};
use queuebox_sql::portable::Portable as _;
use serde_json::{Value, json};

use crate::{SqliteStore, chunks::LARGEST_IN_OUTBOX, classify, outbox::row_as_read, session::Session};

/// Keeps the row's state and version, so that it is found again. The fifth element of the array is the destination.
pub(crate) const ROUTED: &str = "WITH w AS MATERIALIZED (SELECT r.rowid AS row, j.value ->> 4 AS destination FROM {as_read}) UPDATE {outbox} AS o SET {o.destination} = w.destination, {o.updated_at} = ?3 FROM w WHERE o.rowid = w.row RETURNING {o.id}";

/// The fifth element of the array is the note.
pub(crate) const EXPANDED_PARENT: &str =
    "WITH w AS MATERIALIZED (SELECT r.rowid AS row, j.value ->> 4 AS note FROM {as_read})
UPDATE {outbox} AS o SET {o.state} = 'sent', {o.crashes} = 0, {o.last_error} = w.note, {unclaimed}
  FROM w WHERE o.rowid = w.row RETURNING {o.id}";

/// The array has an element for each child: its parent as it was read, and then its id, destination and `last_error`.
/// `sequence` follows from `parent_sequence`.
pub(crate) const CHILDREN: &str = "INSERT INTO {outbox} ({o.id}, {content {o.*}}, {o.headers},
       {o.scheduled_at}, {o.created_at}, {o.updated_at}, {o.destination}, {o.parent_id}, parent_sequence, {o.state}, {o.last_error})
     SELECT j.value ->> 4, {content r.{o.*}}, {copied_headers r},
            CASE WHEN r.{o.attempt} > 0 THEN r.{o.created_at} ELSE r.{o.scheduled_at} END,
            r.{o.created_at}, ?3, j.value ->> 5, lower(r.{o.id}), r.{o.sequence},
            CASE WHEN j.value ->> 6 IS NULL THEN 'pending' ELSE 'sent' END, j.value ->> 6
       FROM {as_read}
      ORDER BY j.rowid";

impl SqliteStore {
    /// Returns the ids of rows that were routed.
    pub(crate) async fn route_all(
        &self,
        session: &mut Session,
        fence: &Fence,
        rows: &[Routing],
    ) -> Result<Vec<Uuid>, Fault> {
        let (mut one, mut parents, mut copies) = (Vec::new(), Vec::new(), Vec::new());
        for routing in rows {
            let row = |more: Vec<Value>| row_as_read(routing.position, routing.version, more);
            match &routing.to {
                Destinations::One(destination) => one.push(row(vec![json!(destination)])),
                Destinations::Each(children) => {
                    parents.push(row(vec![json!(ExpansionNote::of(children).to_string())]));
                    for child in Child::stored(children, self.deletes_sent()) {
                        let id = child.id.to_string();
                        copies.push(row(vec![json!(id), json!(child.destination), json!(child.last_error())]));
                    }
                }
            }
        }
        let mut routed = self.change(session, fence, ROUTED, one, None).await?;
        if !parents.is_empty() {
            self.insert_copies(session, fence, &copies).await.map_err(|error| classify(&error))?;
            // Kept as `sent`, never deleted: an open child needs its parent (contract 13.4, onSent).
            routed.extend(self.change(session, fence, EXPANDED_PARENT, parents, None).await?);
        }
        Ok(routed)
    }

    async fn insert_copies(&self, session: &mut Session, fence: &Fence, copies: &[Value]) -> Result<(), sqlx::Error> {
        for chunk in self.chunks(session, LARGEST_IN_OUTBOX, copies).await? {
            sqlx::query(self.sql(CHILDREN))
                .bind(chunk)
                .bind(fence.token.to_string())
                .bind(session.now.clone())
                .execute(session.connection())
                .await?;
        }
        Ok(())
    }
}
