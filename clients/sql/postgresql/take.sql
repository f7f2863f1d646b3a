-- Optional: a claim that is cheap to plan, for a worker with a backlog. It looks only at the 50 oldest due messages, and takes none
-- while a lease has ended or a dead letter blocks. The comments of `claim` explain the form of these reads.
UPDATE inbox
   SET state = 'processing', claim_token = gen_random_uuid(), claimed_at = clock_timestamp(),
       lease_expires_at = clock_timestamp() + CAST(:lease_ms AS bigint) * interval '1 millisecond'
 WHERE id = ANY (CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN ARRAY(
    SELECT id FROM (
        SELECT id, aggregate_id, array_agg(aggregate_id) OVER (ORDER BY scheduled_at, created_at, id ROWS UNBOUNDED PRECEDING) AS seen
          FROM inbox, generate_series(1, (SELECT 1)) no_sort
         WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= statement_timestamp()
         ORDER BY scheduled_at, created_at, id LIMIT 50) c
     WHERE (SELECT 1 FROM inbox
             WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'processing'
               AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
               AND lease_expires_at <= statement_timestamp()
             ORDER BY lease_expires_at LIMIT 1) IS NULL
       AND (SELECT 1 FROM inbox
             WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'dead'
               AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
               AND lease_expires_at > statement_timestamp()
             ORDER BY aggregate_id, lease_expires_at LIMIT 1) IS NULL
-- Only the first message of an aggregate that is not in work gets locked.
       AND CASE WHEN aggregate_id IS NOT NULL AND array_position(seen, aggregate_id) < cardinality(seen) THEN false
                WHEN (SELECT true FROM inbox
                       WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'processing'
                         AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
                         AND aggregate_id BETWEEN c.aggregate_id AND c.aggregate_id
                       ORDER BY aggregate_id, lease_expires_at LIMIT 1) THEN false
                ELSE (SELECT true FROM inbox
                       WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN c.id END
                         AND CASE state WHEN 'pending' THEN scheduled_at END <= statement_timestamp()
                         FOR UPDATE SKIP LOCKED) END
     LIMIT (SELECT CAST(:batch AS bigint))) END)
RETURNING id, source, idempotency_key, aggregate_id, event_type, payload, headers, correlation_id, consumption,
          crashes, trace_parent, topic,
          state, created_at, processed_at, scheduled_at, attempt, last_error, claimed_at, lease_expires_at, claim_token
