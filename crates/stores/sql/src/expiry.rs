//! When a row of the outbox was first due.
//!
//! Until its first attempt or crash, that is its `scheduled_at`. A retry and a recovery overwrite this time, so they first save it in
//! `first_due_at`. A replay resets attempts and crashes, and so starts the age again, also if a user writes the `UPDATE`.

use queuebox_core::{Fault, Uuid};

use crate::{
    portable::{Decoder, Portable, Statement},
    rows::Cells,
};

/// The placeholder `{first_due}`, for the row `o`. A row that was retried before its table had the column counts from its creation.
pub(crate) const FIRST_DUE: &str = "CASE WHEN o.{o.attempt} = 0 AND o.{o.crashes} = 0 THEN {due_at o} \
    ELSE COALESCE(o.{o.first_due_at}, o.{o.created_at}) END";

const AGES: &str = "
SELECT o.{o.id}, {as_time {now}}, {as_time {first_due}}, {as_time o.{o.created_at}}
  FROM {outbox} o {by_ids o}{unlocked} WHERE o.{o.id}";

/// Implements [`Outbox::ages`](queuebox_core::ports::Outbox::ages).
///
/// # Errors
/// The database failed.
pub async fn ages<P: Portable>(store: &P, ids: &[Uuid]) -> Result<Vec<(Uuid, i64)>, Fault> {
    Ok(store.rows(Ages, Statement::by_ids::<P>(AGES, [], ids)).await?.into_iter().flatten().collect())
}

struct Ages;

impl Decoder for Ages {
    type Row = Option<(Uuid, i64)>;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        let (id, now) = (cells.optional_id()?, cells.time()?);
        // A message is never older than its row, even if it was scheduled for the past.
        let since = cells.time()?.max(cells.time()?);
        Ok(id.zip(now.zip(since).map(|(now, since)| C::unix_us(now).saturating_sub(C::unix_us(since)))))
    }
}
