-- Optional, after `complete` and in its transaction: takes the next message of the same aggregate, which then needs neither a claim
-- nor a commit of its own. It leaves every unusual case to `claim`, whose comments explain the form of these reads.
WITH head AS MATERIALIZED (
    SELECT id FROM inbox, generate_series(1, (SELECT 1)) no_sort
     WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= statement_timestamp()
       AND hashtextextended(COALESCE(aggregate_id, CAST(id AS text)), 0)
           BETWEEN hashtextextended(CAST(:aggregate AS text), 0) AND hashtextextended(CAST(:aggregate AS text), 0)
       AND current_setting('transaction_isolation') = 'read committed'
       AND EXISTS (SELECT FROM pg_index WHERE indisvalid AND indexrelid = (
               SELECT oid FROM pg_class WHERE relname = 'idx_inbox_pull_aggregate' AND relnamespace = (
                   SELECT relnamespace FROM pg_class WHERE oid = CAST(' inbox' AS regclass))))
     ORDER BY hashtextextended(COALESCE(aggregate_id, CAST(id AS text)), 0), scheduled_at, created_at, id LIMIT 1
), locked AS (
    SELECT free.id FROM head, LATERAL (
        SELECT id FROM inbox
         WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN head.id END
           AND CASE WHEN state = 'pending' AND crashes = 0 AND aggregate_id = CAST(:aggregate AS text) THEN scheduled_at END <= statement_timestamp()
           FOR UPDATE SKIP LOCKED) free
     WHERE CASE WHEN head.id IS NOT NULL THEN COALESCE(
               (SELECT 1 FROM inbox
                 WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'processing'
                   AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
                   AND aggregate_id BETWEEN CAST(:aggregate AS text) AND CAST(:aggregate AS text)
                 ORDER BY aggregate_id, lease_expires_at LIMIT 1),
               (SELECT 1 FROM inbox
                 WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'dead' AND lease_expires_at > statement_timestamp()
                   AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
                   AND aggregate_id BETWEEN CAST(:aggregate AS text) AND CAST(:aggregate AS text)
                 ORDER BY aggregate_id, lease_expires_at LIMIT 1)) END IS NULL
)
UPDATE inbox i
   SET state = 'processing', claim_token = gen_random_uuid(), claimed_at = clock_timestamp(),
       lease_expires_at = clock_timestamp() + CAST(:lease_ms AS bigint) * interval '1 millisecond'
 WHERE i.id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN (SELECT id FROM locked) END
RETURNING i.id, i.source, i.idempotency_key, i.aggregate_id, i.event_type, i.payload, i.headers, i.correlation_id, i.consumption,
          i.crashes, i.trace_parent, i.topic,
          i.state, i.created_at, i.processed_at, i.scheduled_at, i.attempt, i.last_error, i.claimed_at, i.lease_expires_at, i.claim_token
