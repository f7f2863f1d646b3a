//! Stores received messages and forwards them by one statement. That saves a read and an update of each inbox row.

use std::collections::HashSet;

use queuebox_core::{
    message::{Forward, NewInboxRow},
    ports::inbox::AdmittedAndForwarded,
};
use queuebox_sql::Condition;

use crate::{PostgresStore, error::Error, inbox::received, row_reader::RowReader};

/// No index knows the pending rows of an aggregate, so all pending rows are read. With 500 or more, any aggregate may have one.
///
/// A trigger on the inbox expects rows to be inserted as pending and updated later. With one, the statement writes nothing and
/// returns a row without an id.
const ADMIT_AND_FORWARD: &str = "
WITH {received}, ahead AS MATERIALIZED (
    SELECT coalesce(i.{i.aggregate_id}, '') AS aggregate_id
      FROM {inbox} i
     WHERE i.{i.consumption} = 'push' AND i.{i.state} = 'pending' AND i.{i.scheduled_at} <= (SELECT now FROM clock)
     ORDER BY i.{i.scheduled_at} LIMIT 500
), triggers AS MATERIALIZED (
    SELECT FROM pg_trigger g WHERE g.tgrelid = '{inbox}'::regclass AND NOT g.tgisinternal LIMIT 1
), decided AS (
    SELECT r.*, r.consumption = 'push' AND r.error IS NULL
           AND (coalesce(r.aggregate_id, '') = ''
                OR (SELECT count(*) FROM ahead) < 500 AND r.aggregate_id NOT IN (SELECT aggregate_id FROM ahead)) AS is_direct
      FROM input r WHERE NOT EXISTS (SELECT FROM triggers)
    OFFSET 0
), {store decided}, marked AS (
    SELECT s.*, ($18::uuid[])[s.ord] AS outbox_id, ($19::text[])[s.ord] AS headers
      FROM (SELECT *, array_position($17::uuid[], id) AS ord FROM stored OFFSET 0) s
), {outbox_rows $20 | m.scheduled_at, m.ord}
SELECT id, is_marked FROM stored UNION ALL SELECT NULL, false FROM triggers";

impl PostgresStore {
    pub(crate) async fn forward_directly(
        &self,
        rows: &[NewInboxRow],
        forwards: &[Forward],
    ) -> Result<Option<AdmittedAndForwarded>, Error> {
        let Some(args) = received(rows) else { return Ok(None) };
        let attempts = self.forwarded_attempts();
        let args = args
            .bind(forwards.iter().map(|row| row.inbox_id).collect::<Vec<_>>())
            .bind(forwards.iter().map(|row| row.outbox_id).collect::<Vec<_>>())
            .bind(forwards.iter().map(|row| row.headers.as_str()).collect::<Vec<_>>())
            .bind(attempts);
        let conditions = [Condition::Direct].into_iter().chain(attempts.map(|_| Condition::Attempts)).collect();
        let sql =
            self.variant(ADMIT_AND_FORWARD, attempts.is_some().into(), || (ADMIT_AND_FORWARD.to_owned(), conditions));
        let returned = match self.db.rows_at_once(&sql, args).await {
            // The inbox must take messages whatever is wrong with the outbox.
            Err(error) if error.code().is_some() => {
                tracing::debug!(%error, "cannot forward messages while storing them");
                return Ok(None);
            }
            returned => returned?,
        };
        let (mut stored, mut forwarded) = (HashSet::with_capacity(rows.len()), Vec::with_capacity(rows.len()));
        for row in &returned {
            let mut cells = RowReader::of(row);
            let (id, is_marked): (Option<_>, bool) = (cells.next()?, cells.next()?);
            let Some(id) = id else { return Ok(None) };
            stored.insert(id);
            forwarded.extend(is_marked.then_some(id));
        }
        Ok(Some(AdmittedAndForwarded { answers: self.answers(rows, &stored).await?, forwarded }))
    }
}
