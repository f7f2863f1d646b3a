//! Makes dead letters of rows that no settle could name.

use queuebox_core::ports::Fence;
use queuebox_sql::unreadable::Broken;

use crate::{PostgresStore, db::Args};

/// What is NULL gets a value, so that the dead letter can be listed and replayed.
const END: &str = "
{fence}
UPDATE {outbox} o
   SET {o.state} = 'dead', {o.last_error} = $4::text, {o.updated_at} = clock_timestamp(),
       {o.id} = coalesce(o.{o.id}, gen_random_uuid()), {o.attempt} = coalesce(o.{o.attempt}, 0), {o.crashes} = 0,
       {o.scheduled_at} = coalesce(o.{o.scheduled_at}, now()), {o.created_at} = coalesce(o.{o.created_at}, now())
 WHERE EXISTS (SELECT FROM fence) AND o.{o.state} = 'pending'
   AND (o.{o.id} = $3::text::uuid OR $3::text IS NULL AND o.{o.id} IS NULL)";

impl PostgresStore {
    /// A failure only leaves the row to the next read: the settles of this poll are committed, and their answer must arrive.
    pub(super) async fn end_broken(&self, fence: &Fence, rows: &[Broken]) {
        for row in rows {
            let args = Args::new().bind(fence.worker.as_str()).bind(fence.token).bind(&row.id).bind(row.error());
            let (id, reason) = (row.id.as_deref(), row.reason.as_str());
            match self.db.rows_planned(&self.fenced(END), args).await {
                Ok(_) => tracing::error!(id, reason, "cannot read an outbox message; it is a dead letter"),
                Err(error) => {
                    tracing::error!(id, reason, error = %crate::error::classify(&error), "cannot read an outbox message; skipping it");
                    if !error.is_of_one_row() {
                        return;
                    }
                }
            }
        }
    }
}
