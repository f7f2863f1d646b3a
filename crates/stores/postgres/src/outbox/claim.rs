//! Rows that were written `processing` before they are published, and what becomes of them when their worker is gone (contract 5.4).

use queuebox_core::{
    LaneSet, Uuid,
    message::{Position, RowVersion},
    ports::{Fence, outbox::Recovered},
};
use queuebox_sql::rows::{crashes_error, dead_letter};

use super::fenced_ids;
use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader, values::Ticks};

/// At most this many rows are recovered in one call.
const RECOVER_MAX: i64 = 2_000;

/// Until the end of the worker's own lease, so that the next owner of the lane finds the rows' ended as well. Rows that bear our token
/// already are ours: the reply of an earlier try may have been lost.
const CLAIM: &str = "
{fence}, claimed AS (
    UPDATE {outbox} o
       SET {o.state} = 'processing', {o.claim_token} = $2, {o.claimed_at} = clock_timestamp(),
           {o.updated_at} = clock_timestamp(), {o.lease_expires_at} = (SELECT lease FROM fence)
      FROM unnest($3::uuid[], $4::integer[], $5::timestamptz[]) AS s(id, attempt, scheduled_at)
     WHERE EXISTS (SELECT FROM fence)
       AND o.{o.id} = s.id AND o.{o.state} = 'pending' AND o.{o.attempt} = s.attempt AND {due_at o} = s.scheduled_at
    RETURNING o.{o.id} AS id
)
SELECT NULL::uuid FROM fence UNION ALL SELECT id FROM claimed
UNION ALL
SELECT o.{o.id} FROM {outbox} o
 WHERE EXISTS (SELECT FROM fence) AND o.{o.id} = ANY ($3::uuid[]) AND o.{o.state} = 'processing' AND o.{o.claim_token} = $2
   AND o.{o.lease_expires_at} > clock_timestamp()";

/// Through `idx_outbox_processing`.
const RECOVER: &str = "
{fence}, expired AS MATERIALIZED (
    SELECT o.{o.id} AS id
      FROM {outbox} o
     WHERE o.{o.state} = 'processing' AND EXISTS (SELECT FROM fence)
       AND ($3::bigint = -1 OR ($3::bigint >> {o.lane}) & 1 = 1)
       AND (o.{o.lease_expires_at} IS NULL OR o.{o.lease_expires_at} <= (SELECT now FROM clock))
     ORDER BY o.{o.sequence}, o.{o.id} LIMIT $4
       FOR UPDATE SKIP LOCKED
), recovered AS (
    UPDATE {outbox} o
       SET {o.state} = CASE WHEN o.{o.crashes} + 1 >= $5::integer THEN 'dead' ELSE 'pending' END,
           {o.last_error} = CASE WHEN o.{o.crashes} + 1 >= $5::integer THEN $6::text ELSE o.{o.last_error} END,
           {o.first_due_at} = {first_due}, --if o.first_due_at
           {o.crashes} = o.{o.crashes} + 1, {o.scheduled_at} = clock_timestamp(), {o.updated_at} = clock_timestamp(),
           {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
      FROM expired e
     WHERE o.{o.id} = e.id AND o.{o.state} = 'processing'
       AND (o.{o.lease_expires_at} IS NULL OR o.{o.lease_expires_at} <= clock_timestamp())
    RETURNING o.{o.id} AS id, o.{o.state} AS state, convert_to({cut o.{o.topic}}, {encoding}) AS topic,
              convert_to(nullif({cut o.{o.key}}, ''), {encoding}) AS key, o.{o.attempt}::integer AS attempt,
              o.{o.created_at} AS created_at, o.{o.parent_id} AS parent_id, {cut o.{o.destination}} AS destination
), parents AS ( --if delete
    DELETE FROM {outbox} p --if delete
     WHERE p.{o.id} IN (SELECT parent_id FROM recovered WHERE state = 'dead') AND p.{o.state} = 'sent' --if delete
       AND NOT EXISTS (SELECT FROM {outbox} c WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN ('pending', 'processing') --if delete
                        AND c.{o.id} NOT IN (SELECT id FROM recovered WHERE state = 'dead')) --if delete
), waiting AS (
    SELECT count(*) AS rows, coalesce(bit_or(1::bigint << {o.lane}), 0) AS lanes
      FROM {outbox} o
     WHERE o.{o.state} = 'processing' AND ($3::bigint = -1 OR ($3::bigint >> {o.lane}) & 1 = 1)
       AND (o.{o.claim_token} IS DISTINCT FROM $2 OR o.{o.lease_expires_at} <= (SELECT now FROM clock))
       AND NOT EXISTS (SELECT FROM recovered r WHERE r.id = o.{o.id})
)
SELECT (SELECT count(*) FROM recovered WHERE state = 'pending'), (SELECT rows FROM waiting), (SELECT lanes FROM waiting),
       d.id, d.topic, d.key, d.destination, d.attempt, d.created_at
  FROM fence LEFT JOIN recovered d ON d.state = 'dead'";

/// Where the dead row stands in an answer to [`RECOVER`].
const DEAD_COLUMNS: usize = 3;

impl PostgresStore {
    pub(super) async fn claim_rows(&self, fence: &Fence, rows: &[(Position, RowVersion)]) -> Result<Vec<Uuid>, Error> {
        let mut rows = rows.to_vec();
        rows.sort_by_key(|(position, _)| *position);
        let args = Args::new()
            .bind(fence.worker.as_str())
            .bind(fence.token)
            .bind(rows.iter().map(|(position, _)| position.id).collect::<Vec<_>>())
            .bind(rows.iter().map(|(_, version)| version.attempt).collect::<Vec<_>>())
            .bind(rows.iter().map(|(_, version)| Ticks(version.scheduled_at)).collect::<Vec<_>>());
        fenced_ids(&self.db.rows(&self.fenced(CLAIM), args).await?)
    }

    /// The statement of a recovery with its parameters.
    pub(crate) fn recover_call(
        &self,
        fence: &Fence,
        lanes: LaneSet,
        max_crashes: i32,
        error: &str,
    ) -> (std::sync::Arc<str>, Args) {
        let args = Args::new().bind(fence.worker.as_str()).bind(fence.token).bind(lanes.as_i64());
        (self.fenced(RECOVER), args.bind(RECOVER_MAX).bind(max_crashes).bind(error))
    }

    pub(super) async fn recover_rows(
        &self,
        fence: &Fence,
        lanes: LaneSet,
        max_crashes: i32,
    ) -> Result<Recovered, Error> {
        let error = crashes_error(max_crashes);
        let (sql, args) = self.recover_call(fence, lanes, max_crashes, &error);
        let rows = self.db.rows(&sql, args).await?;
        let mut cells = RowReader::of(rows.first().ok_or(Error::Fenced)?);
        let (pending, unexpired, waiting): (i64, i64, i64) = (cells.next()?, cells.next()?, cells.next()?);
        let mut dead = Vec::new();
        for row in &rows {
            let mut cells = RowReader::at(row, DEAD_COLUMNS);
            if let Some(id) = cells.next()? {
                dead.push(dead_letter(id, &mut cells, &error)?);
            }
        }
        Ok(Recovered {
            pending: pending.unsigned_abs(),
            dead,
            unexpired: unexpired.unsigned_abs(),
            waiting: LaneSet::from_bits(waiting.cast_unsigned()),
        })
    }
}
