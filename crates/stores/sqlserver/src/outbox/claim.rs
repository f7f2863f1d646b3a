//! Rows that were written `processing` before they are published, and what becomes of them when their worker is gone (contract 5.4).

use queuebox_core::{
    LaneSet, Uuid,
    message::{Position, RowVersion},
    ports::{Fence, outbox::Recovered},
};
use queuebox_sql::rows::{crashes_error, dead_letter};

use super::settle::{ids, row_as_read};
use crate::{
    SqlServerStore,
    error::Error,
    fence_args,
    values::{RowReader, json},
};

/// At most this many rows are recovered in one call.
const RECOVER_MAX: usize = 2_000;

/// Until the end of the worker's own lease, so that the next owner of the lane finds the rows' ended as well. Rows that bear our token already are
/// ours: the reply of an earlier try may have been lost.
const CLAIM: &str = "
UPDATE o
   SET {o.state} = N'processing', {o.claim_token} = w.token, {o.lease_expires_at} = w.lease_expires_at,
       {o.claimed_at} = SYSUTCDATETIME(), {o.updated_at} = SYSUTCDATETIME()
  FROM {worker} w WITH (REPEATABLEREAD, ROWLOCK)
 CROSS JOIN {as_read}
 WHERE w.worker = ?1 AND w.token = ?2 AND w.lease_expires_at > SYSUTCDATETIME() AND s.claimed = 0
   AND {unchanged}{planned};
SELECT {is_live};
SELECT o.{o.id} FROM {as_read} WHERE o.{o.state} = N'processing' AND o.{o.claim_token} = ?2 AND o.{o.lease_expires_at} > SYSUTCDATETIME()";

/// `?3` lanes, `?4` rows at most, `?5` crashes that end a row, `?6` what is written then.
const RECOVER: &str = "
DECLARE @now DATETIME2 = SYSUTCDATETIME();
DECLARE @found TABLE (id UNIQUEIDENTIFIER NOT NULL PRIMARY KEY);
BEGIN TRANSACTION;
UPDATE o
   SET {o.state} = CASE WHEN o.{o.crashes} + 1 >= ?5 THEN N'dead' ELSE N'pending' END,
       {o.last_error} = CASE WHEN o.{o.crashes} + 1 >= ?5 THEN ?6 ELSE o.{o.last_error} END,
       {o.first_due_at} = {first_due}, --if o.first_due_at
       {o.crashes} = o.{o.crashes} + 1, {o.scheduled_at} = @now, {o.updated_at} = @now,
       {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
OUTPUT inserted.{o.id} INTO @found (id)
  FROM {outbox} o WITH (ROWLOCK)
 WHERE o.{o.id} IN (SELECT TOP (?4) o.{o.id} FROM {outbox} o {read idx_outbox_processing}
                     WHERE o.{o.state} = N'processing' AND (o.{o.lease_expires_at} IS NULL OR o.{o.lease_expires_at} <= @now)
                       AND (?3 = N'' OR SUBSTRING(?3, {o.lane} + 1, 1) = N'1')
                     ORDER BY o.{o.lease_expires_at})
   AND o.{o.state} = N'processing' AND (o.{o.lease_expires_at} IS NULL OR o.{o.lease_expires_at} <= @now);
DELETE p --if delete
  FROM {outbox} p WITH (ROWLOCK) --if delete
 WHERE p.{o.id} IN (SELECT o.{o.parent_id} FROM @found f JOIN {outbox} o ON o.{o.id} = f.id WHERE o.{o.state} = N'dead') AND p.{o.state} = N'sent' --if delete
   AND NOT EXISTS (SELECT 1 FROM {outbox} c WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN (N'pending', N'processing')); --if delete
SELECT o.{o.state}, o.{o.id}, {cut o.{o.topic}}, {cut o.{o.key}}, {cut o.{o.destination}}, o.{o.attempt}, o.{o.created_at}
  FROM @found f JOIN {outbox} o ON o.{o.id} = f.id ORDER BY o.{o.sequence};{commit}
SELECT l.lane, COUNT(*)
  FROM (SELECT {o.lane} AS lane FROM {outbox} o {read idx_outbox_processing}
         WHERE o.{o.state} = N'processing' AND (o.{o.claim_token} IS NULL OR o.{o.claim_token} <> ?2 OR o.{o.lease_expires_at} <= @now)) l
 WHERE ?3 = N'' OR SUBSTRING(?3, l.lane + 1, 1) = N'1'
 GROUP BY l.lane";

impl SqlServerStore {
    pub(super) async fn claim_rows(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Error> {
        let mut rows = rows.to_vec();
        rows.sort_by_key(|(position, _)| *position);
        let list: Vec<_> = rows.iter().map(|(position, version)| row_as_read(*position, *version)).collect();
        let mut results = self.db.results(&self.sql(CLAIM), fence_args(fence).text(json(&list)?)).await?.into_iter();
        let live = results.next().and_then(|rows| rows.into_iter().next()).ok_or(Error::Fenced)?;
        let mut live = RowReader::of(live);
        self.judge_fence(live.next()?, live.next()?)?;
        let ours = ids(results.next().unwrap_or_default())?;
        Ok(rows.iter().map(|(position, _)| position.id).filter(|id| ours.contains(id)).collect())
    }

    pub(super) async fn recover_rows(
        &self,
        fence: &Fence,
        lanes: LaneSet,
        max_crashes: i32,
    ) -> Result<Recovered, Error> {
        let error = crashes_error(max_crashes);
        let args = fence_args(fence).lanes(lanes).number(RECOVER_MAX).number(max_crashes).text(error.as_str());
        let mut results = self.db.results(&self.sql(RECOVER), args).await?.into_iter();
        let mut recovered = Recovered::default();
        for row in results.next().unwrap_or_default() {
            let mut cells = RowReader::of(row);
            if cells.next::<String>()? == "dead" {
                recovered.dead.push(dead_letter(cells.next()?, &mut cells, &error)?);
            } else {
                recovered.pending += 1;
            }
        }
        for row in results.next().unwrap_or_default() {
            let mut cells = RowReader::of(row);
            recovered.waiting.insert(cells.next()?);
            recovered.unexpired += cells.next::<i64>()?.unsigned_abs();
        }
        Ok(recovered)
    }
}
