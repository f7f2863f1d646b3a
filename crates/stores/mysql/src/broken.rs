//! Makes dead letters of rows that no settle could name.

use queuebox_core::ports::{Fence, Scope};
use queuebox_sql::unreadable::Broken;

use crate::{MysqlStore, db::Args};

/// What is NULL gets a value, so that the dead letter can be listed and replayed.
const END_OUTBOX: &str = "
UPDATE {worker} w STRAIGHT_JOIN {outbox} o
   SET o.{o.state} = 'dead', o.{o.last_error} = ?, o.{o.updated_at} = UTC_TIMESTAMP(6),
       o.{o.attempt} = COALESCE(o.{o.attempt}, 0), o.{o.crashes} = 0,
       o.{o.scheduled_at} = COALESCE(o.{o.scheduled_at}, UTC_TIMESTAMP(6)), o.{o.created_at} = COALESCE(o.{o.created_at}, UTC_TIMESTAMP(6))
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) AND o.{o.id} <=> ? AND o.{o.state} = 'pending'";

const END_INBOX: &str = "
UPDATE {worker} w STRAIGHT_JOIN {inbox} i
   SET i.{i.state} = 'dead', i.{i.last_error} = ?
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) AND i.{i.id} <=> ? AND i.{i.state} = 'pending'";

impl MysqlStore {
    /// A failure only leaves the row to the next read: the settles of this poll are committed, and their answer must arrive.
    pub(crate) async fn end_broken(&self, fence: &Fence, table: Scope, rows: &[Broken]) {
        for row in rows {
            let sql = self.sql(if table == Scope::Outbox { END_OUTBOX } else { END_INBOX });
            let (id, reason) = (row.id.as_deref(), row.reason.as_str());
            let args = Args::new().bind(row.error()).bind(fence.worker.as_str()).uuid(fence.token).bind(id);
            match self.db.write(&sql, args).await {
                Ok(done) if done.rows_affected() == 0 => {}
                Ok(_) => tracing::error!(?table, id, reason, "cannot read a message; it is a dead letter"),
                Err(error) => {
                    tracing::error!(?table, id, reason, error = %crate::error::classify(&error), "cannot read a message; skipping it");
                    if !error.is_of_one_row() {
                        return;
                    }
                }
            }
        }
    }
}
