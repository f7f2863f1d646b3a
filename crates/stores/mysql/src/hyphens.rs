//! Ids that an application wrote as 32 digits, as Django and SQLAlchemy do.
//!
//! The worker that first reads such a row adds the hyphens in the table, so all other statements know one form only. A trigger would
//! do it earlier, but with a binary log only an administrator may create one.
//!
//! The server copies a table to change a CHECK. So a migration widens `ck_outbox_id` only in a new outbox, and the owner in any other.

use queuebox_core::{
    Uuid,
    message::DeadCode,
    ports::{Fence, schema::Finding},
};
use queuebox_sql::{findings::ok, unreadable::Broken};

use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader, values::json};

/// The check of ids, as tables of earlier releases have it.
const STRICT_CHECK: &str = "
SELECT 1 FROM information_schema.check_constraints c
 WHERE c.constraint_schema = DATABASE() AND c.constraint_name = 'ck_outbox_id' AND c.check_clause NOT LIKE '%32%'";

const BOTH_FORMS: &str = "CHECK (id REGEXP '^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$|^[0-9A-Fa-f]{32}$')";

/// Rows by their id as it is; the second element of the array is the id with hyphens.
const ADD_HYPHENS: &str = "
UPDATE {worker} w STRAIGHT_JOIN
       JSON_TABLE(?, '$[*]' COLUMNS (id CHAR(36) CHARACTER SET ascii PATH '$[0]', uuid CHAR(36) CHARACTER SET ascii PATH '$[1]')) s
  {by_id}
   SET o.{o.id} = s.uuid
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6)";

/// The dead letter gets a new id, by which it can be discarded or replayed.
const END_DUPLICATE: &str = "
UPDATE {worker} w STRAIGHT_JOIN {outbox} o
   SET o.{o.id} = ?, o.{o.state} = 'dead', o.{o.last_error} = ?, o.{o.updated_at} = UTC_TIMESTAMP(6)
 WHERE w.worker = ? AND w.token = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) AND o.{o.id} = ?";

/// The next waiting rows whose ids lack hyphens, after a `sequence`.
const NOT_READ_YET: &str = "
SELECT CAST(o.{o.sequence} AS SIGNED), o.{o.id} FROM {outbox} o
 WHERE o.{o.state} = 'pending' AND o.{o.sequence} > ? AND LENGTH(o.{o.id}) = 32 ORDER BY o.{o.sequence} LIMIT 1000";

const ADD_HYPHENS_WITHOUT_WORKER: &str = "
UPDATE JSON_TABLE(?, '$[*]' COLUMNS (id CHAR(36) CHARACTER SET ascii PATH '$[0]', uuid CHAR(36) CHARACTER SET ascii PATH '$[1]')) s
  {by_id}
   SET o.{o.id} = s.uuid";

/// An id of 32 digits.
pub(crate) fn without_hyphens(text: &[u8]) -> Option<Uuid> {
    Uuid::try_parse_ascii(text).ok().filter(|_| text.len() == 32)
}

/// The id of such a row, as it is and as it should be.
fn both_forms(row: &Broken) -> Option<(String, Uuid)> {
    let text = row.id.as_deref()?;
    without_hyphens(text.as_bytes()).map(|id| (text.to_owned(), id))
}

impl MysqlStore {
    /// No warning: most applications leave the id to the database.
    pub(crate) async fn examine_id_check(&self) -> Result<Option<Finding>, Error> {
        let is_strict = self.rows_if_allowed(STRICT_CHECK).await?.is_some_and(|rows| !rows.is_empty());
        let detail = format!(
            "the outbox refuses ids without hyphens. If your ORM writes them, upgrade all workers, and run this while \
             inserts may wait: ALTER TABLE outbox DROP CONSTRAINT ck_outbox_id, ADD CONSTRAINT ck_outbox_id {BOTH_FORMS}"
        );
        Ok((is_strict && self.names.renamed().is_empty()).then(|| ok("ids", &detail)))
    }

    /// Repairs the outbox rows of `broken` that only lack hyphens, and takes them out. Returns whether there were any.
    pub(crate) async fn add_hyphens(&self, fence: &Fence, broken: &mut Vec<Broken>) -> Result<bool, Error> {
        let ids: Vec<_> = broken.iter().filter_map(both_forms).collect();
        if ids.is_empty() {
            return Ok(false);
        }
        match self.write_ids(fence, &ids).await {
            Ok(()) => broken.retain(|row| both_forms(row).is_none()),
            Err(error) if error.is_of_one_row() => {
                for row in std::mem::take(broken) {
                    broken.extend(self.add_hyphens_to_one(fence, row).await?);
                }
            }
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    /// Repairs all waiting rows, so that a command can find those that no worker has read yet.
    pub(crate) async fn add_hyphens_to_backlog(&self) -> Result<(), Error> {
        let mut after = i64::MIN;
        loop {
            let (rows, mut ids) = (self.db.rows(&self.sql(NOT_READ_YET), Args::new().bind(after)).await?, Vec::new());
            if rows.is_empty() {
                return Ok(());
            }
            for mut cells in rows.iter().map(RowReader::of) {
                after = cells.next()?;
                let text = cells.bytes()?.unwrap_or_default();
                ids.extend(without_hyphens(text).map(|id| (String::from_utf8_lossy(text).into_owned(), id)));
            }
            self.db.write(&self.sql(ADD_HYPHENS_WITHOUT_WORKER), Args::new().bind(json(&ids)?)).await?;
        }
    }

    /// Returns the row if it cannot be delivered.
    async fn add_hyphens_to_one(&self, fence: &Fence, row: Broken) -> Result<Option<Broken>, Error> {
        let Some((text, id)) = both_forms(&row) else { return Ok(Some(row)) };
        match self.write_ids(fence, &[(text.clone(), id)]).await {
            Ok(()) => Ok(None),
            Err(error) if error.is_duplicate() => {
                let (new_id, reason) = (Uuid::new_v4(), format!("another message already has the id {id}"));
                let args = Args::new().uuid(new_id).bind(DeadCode::Refused.because(&reason));
                let args = args.bind(fence.worker.as_str()).uuid(fence.token).bind(text);
                self.db.write(&self.sql(END_DUPLICATE), args).await?;
                tracing::error!(id = %new_id, reason, "a message is a duplicate; it is a dead letter");
                Ok(Some(Broken { id: Some(new_id.to_string()), reason }))
            }
            Err(error) if error.is_of_one_row() => Ok(Some(row)),
            Err(error) => Err(error),
        }
    }

    async fn write_ids(&self, fence: &Fence, ids: &[(String, Uuid)]) -> Result<(), Error> {
        let args = Args::new().bind(json(&ids)?).bind(fence.worker.as_str()).uuid(fence.token);
        if self.db.write(&self.sql(ADD_HYPHENS), args).await?.rows_affected() < ids.len() as u64 {
            self.check_fence(fence).await?;
        }
        Ok(())
    }
}
