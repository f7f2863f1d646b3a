//! The writing half of a poll: outcomes by statement part, each under the whole condition of its row (contract 5.1.5).

use queuebox_core::{
    ending::NO_SUBSCRIBER,
    ports::outbox::{Outcome, Settle},
};

use crate::{db::Args, values::Ticks};

/// Rows are found through the primary key: an index on (sequence) where pending would be smaller, but rows that were claimed need another
/// one, and both were equally fast.
pub(crate) const CONDITION: &str = "
       AND o.{o.id} = s.id
       AND CASE WHEN s.claimed THEN o.{o.state} = 'processing' AND o.{o.claim_token} = $2
                ELSE o.{o.state} = 'pending' AND o.{o.attempt} = s.attempt AND {due_at o} = s.scheduled_at END";

pub(super) const SENT: &str = ",
sent AS (
    DELETE FROM {outbox} o USING --if delete
    UPDATE {outbox} o --unless delete
       SET {o.state} = 'sent', {o.updated_at} = clock_timestamp(), {o.crashes} = 0, --unless delete
           {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL --unless delete
      FROM --unless delete
           unnest($4::uuid[], $5::boolean[], $6::integer[], $7::timestamptz[]) AS s(id, claimed, attempt, scheduled_at)
     WHERE EXISTS (SELECT FROM fence){condition}
    RETURNING o.{o.id} AS id
    , o.{o.parent_id} AS parent_id --if delete
)";

pub(super) const FAILED: &str = ",
failed AS (
    UPDATE {outbox} o
       SET {o.state} = CASE s.kind WHEN 'sent' THEN 'sent' WHEN 'dead' THEN 'dead' ELSE 'pending' END,
           {o.attempt} = o.{o.attempt} + s.counted,
           {o.scheduled_at} = CASE s.kind WHEN 'retry' THEN clock_timestamp() + s.delay_us * interval '1 microsecond'
                                          ELSE o.{o.scheduled_at} END,
           {o.last_error} = CASE WHEN s.error IS NULL THEN o.{o.last_error} ELSE s.error END,
           {o.first_due_at} = {first_due}, --if o.first_due_at
           {o.failed_attempts} = {with_attempt s.line | chr(10)}, --if o.failed_attempts
           {o.crashes} = CASE s.kind WHEN 'release' THEN o.{o.crashes} ELSE 0 END,
           {o.updated_at} = clock_timestamp(),
           {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
      FROM unnest($8::uuid[], $9::boolean[], $10::integer[], $11::timestamptz[], $12::text[], $13::integer[], $14::bigint[],
                  ($15::text[])[:cardinality($8)], ($15::text[])[cardinality($8) + 1:])
           AS s(id, claimed, attempt, scheduled_at, kind, counted, delay_us, error, line)
     WHERE EXISTS (SELECT FROM fence){condition}
    RETURNING o.{o.id} AS id
    , CASE WHEN o.{o.state} = 'dead' THEN o.{o.parent_id} END AS parent_id --if delete
)";

/// With `onSent: Delete` a parent goes with the last of its open children, be that sent or dead. Children of one parent that are settled
/// in two statements at the same time would not see each other end: the engine then settles rows with a parent in one statement at a time.
pub(super) const PARENTS: &str = ",
ended AS (
    {ended}
), parents AS (
    DELETE FROM {outbox} p
     WHERE p.{o.id} IN (SELECT parent_id FROM ended) AND p.{o.state} = 'sent'
       AND NOT EXISTS (SELECT FROM {outbox} c WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN ('pending', 'processing')
                        AND c.{o.id} NOT IN (SELECT id FROM ended))
)";

/// Settles by the part of the statement that writes them.
#[derive(Default)]
pub(super) struct Settles<'a> {
    pub sent: Vec<&'a Settle>,
    pub failed: Vec<&'a Settle>,
}

impl<'a> Settles<'a> {
    /// In the order of `sequence`: locks are always taken in that order. Releasing a row that was never claimed writes nothing.
    /// Only the part for failures records attempts, so it also takes the deliveries that have a line and stay in the table.
    pub fn split(settles: &'a [Settle], deletes: bool) -> Self {
        let mut split = Self::default();
        for settle in settles {
            match settle.outcome {
                Outcome::Sent | Outcome::NoSubscriber if deletes || settle.is_only_sent() => split.sent.push(settle),
                Outcome::Release if !settle.version.claimed => {}
                _ => split.failed.push(settle),
            }
        }
        split.sent.sort_by_key(|settle| settle.position);
        split.failed.sort_by_key(|settle| settle.position);
        split
    }

    /// `$4` to `$15`. The last one has the errors and then the lines for `failed_attempts`: deliveries pay for each parameter.
    pub fn bind(&self, args: Args) -> Args {
        let versions = |args: Args, settles: &[&Settle]| {
            args.bind(settles.iter().map(|settle| settle.position.id).collect::<Vec<_>>())
                .bind(settles.iter().map(|settle| settle.version.claimed).collect::<Vec<_>>())
                .bind(settles.iter().map(|settle| settle.version.attempt).collect::<Vec<_>>())
                .bind(settles.iter().map(|settle| Ticks(settle.version.scheduled_at)).collect::<Vec<_>>())
        };
        let (mut kinds, mut counted, mut delays, mut errors) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for settle in &self.failed {
            let (kind, count, delay, error) = match &settle.outcome {
                Outcome::Retry { delay_us, error } => ("retry", 1, *delay_us, Some(error.as_str())),
                Outcome::Postpone { delay_us, error } => ("retry", 0, *delay_us, Some(error.as_str())),
                Outcome::Dead { error, counted } => ("dead", i32::from(*counted), 0, Some(error.as_str())),
                Outcome::Sent => ("sent", 0, 0, None),
                Outcome::NoSubscriber => ("sent", 0, 0, Some(NO_SUBSCRIBER)),
                Outcome::Release => ("release", 0, 0, None),
            };
            kinds.push(kind);
            counted.push(count);
            delays.push(delay);
            errors.push(error);
        }
        errors.extend(self.failed.iter().map(|settle| Some(settle.failed_attempt.as_deref().unwrap_or_default())));
        let args = versions(versions(args, &self.sent), &self.failed);
        args.bind(kinds).bind(counted).bind(delays).bind(errors)
    }
}
