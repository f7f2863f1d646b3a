//! Makes dead letters of rows that no settle could name.

use queuebox_core::ports::Fence;
use queuebox_sql::unreadable::Broken;

use crate::{SqlServerStore, fence_args};

/// What is NULL gets a value, so that the dead letter can be listed and replayed. `?3` is the id, or empty for NULL.
const END: &str = "
BEGIN TRANSACTION;
UPDATE {outbox}
   SET {o.state} = N'dead', {o.last_error} = ?4, {o.updated_at} = SYSUTCDATETIME(), {o.attempt} = COALESCE({o.attempt}, 0), {o.crashes} = 0,
       {o.scheduled_at} = COALESCE({o.scheduled_at}, SYSUTCDATETIME()), {o.created_at} = COALESCE({o.created_at}, SYSUTCDATETIME())
 WHERE {o.state} = N'pending' AND ({o.id} = TRY_CONVERT(UNIQUEIDENTIFIER, ?3) OR ?3 = N'' AND {o.id} IS NULL);{commit}";

impl SqlServerStore {
    /// A failure only leaves the row to the next read: the settles of this poll are committed, and their answer must arrive.
    pub(super) async fn end_broken(&self, fence: &Fence, rows: &[Broken]) {
        for row in rows {
            let (id, reason) = (row.id.as_deref(), row.reason.as_str());
            let args = fence_args(fence).text(id.unwrap_or_default()).text(row.error());
            match self.db.results(&self.sql(END), args).await {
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
