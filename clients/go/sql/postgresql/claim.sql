-- Takes at most `batch` messages of a source, at most one per aggregate, for `lease_ms`. The README explains the steps. The server
-- computes each of them only as far as it needs to fill the batch.
--
-- Old statistics must not lead to another plan. So each read has the order of its index, and an equality in front of that order is
-- written as a range. Limits are subqueries, so that a prepared statement is planned once.
--
-- That plan may be made while the table is so small that reading all of it is cheapest. Each series of 9999 prevents that: it looks
-- expensive, but changes no result and never runs beyond its first row. A scan of the table would pay for the one in a CASE at each
-- row, and the primary key pays once. A partial index does not pay for the one after an OR, because its own condition implies the OR.
WITH RECURSIVE setup AS MATERIALIZED (
    SELECT hashtextextended(CAST(random() AS text), 0) AS start,
           EXISTS (SELECT FROM pg_index WHERE indisvalid AND indexrelid = (
               SELECT oid FROM pg_class WHERE relname = 'idx_inbox_pull_aggregate' AND relnamespace = (
                   SELECT relnamespace FROM pg_class WHERE oid = CAST(' inbox' AS regclass)))) AS has_index
-- One row, which the planner takes for a thousand. Where it expects no waiting message, it would otherwise take any index and sort.
), no_sort AS MATERIALIZED (
    SELECT FROM generate_series(1, (SELECT 1))
), busy AS MATERIALIZED (
    (SELECT aggregate_id FROM inbox
      WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'processing'
        AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
        AND lease_expires_at > statement_timestamp() AND aggregate_id IS NOT NULL
      ORDER BY aggregate_id, lease_expires_at)
    UNION ALL
    SELECT aggregate_id FROM inbox
     WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'dead'
       AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
       AND lease_expires_at > statement_timestamp() AND aggregate_id IS NOT NULL
-- The constant limit keeps the estimated cost below that at which the server compiles a statement.
), front AS MATERIALIZED (
    SELECT * FROM (
        SELECT id, aggregate_id, scheduled_at, created_at FROM inbox, no_sort
         WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= statement_timestamp()
           AND ((SELECT has_index FROM setup) OR (aggregate_id IN (SELECT * FROM busy)) IS NOT TRUE)
         ORDER BY scheduled_at, created_at, id LIMIT 500) due
     LIMIT (SELECT CAST(:cand_limit AS bigint))
), expired AS MATERIALIZED (
    SELECT id, aggregate_id, scheduled_at, created_at FROM inbox
     WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'processing' AND lease_expires_at <= statement_timestamp()
       AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
       AND (aggregate_id IN (SELECT * FROM busy)) IS NOT TRUE
     ORDER BY lease_expires_at LIMIT (SELECT CAST(:cand_limit AS bigint))
), oldest AS MATERIALIZED (
    SELECT DISTINCT ON (COALESCE('a' || aggregate_id, 'i' || id) COLLATE "C") *
      FROM (SELECT * FROM front
            UNION ALL SELECT * FROM expired
            UNION ALL SELECT head.* FROM expired e, LATERAL (
                SELECT id, aggregate_id, scheduled_at, created_at FROM inbox, no_sort
                 WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= statement_timestamp()
                   AND hashtextextended(COALESCE(aggregate_id, CAST(id AS text)), 0)
                       BETWEEN hashtextextended(e.aggregate_id, 0) AND hashtextextended(e.aggregate_id, 0)
                 ORDER BY hashtextextended(COALESCE(aggregate_id, CAST(id AS text)), 0), scheduled_at, created_at, id LIMIT 1) head
             WHERE (SELECT has_index FROM setup)) seen
     ORDER BY COALESCE('a' || aggregate_id, 'i' || id) COLLATE "C", scheduled_at, created_at, id
-- The first message of each aggregate: from a random one to the end of the index, and from its beginning to that one.
), behind (id, aggregate_id, scheduled_at, created_at, hash, last_hash) AS (
    SELECT CAST(NULL AS uuid), CAST(NULL AS text), CAST(NULL AS timestamptz), CAST(NULL AS timestamptz), part.*
      FROM setup, LATERAL (VALUES (start, 9223372036854775807), (-9223372036854775807, start)) part
     WHERE has_index AND (SELECT count(*) FROM front) = LEAST(CAST(:cand_limit AS bigint), 500)
    UNION ALL
    SELECT head.*, b.last_hash FROM behind b, LATERAL (
        SELECT id, CAST(aggregate_id AS text) COLLATE "default", CAST(scheduled_at AS timestamptz), CAST(created_at AS timestamptz),
               hashtextextended(COALESCE(aggregate_id, CAST(id AS text)), 0) AS hash
          FROM inbox i, no_sort
         WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= statement_timestamp()
           AND hashtextextended(COALESCE(aggregate_id, CAST(id AS text)), 0) > b.hash
         ORDER BY hash, i.scheduled_at, i.created_at, i.id LIMIT 1) head
     WHERE head.hash <= b.last_hash
-- If the oldest message waits for a retry, many may. Then one list of busy aggregates is cheaper than a look at each.
), jam AS MATERIALIZED (
    SELECT FROM (SELECT aggregate_id FROM front LIMIT 1) f, LATERAL (
        SELECT claim_token FROM inbox
         WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'processing'
           AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
           AND aggregate_id BETWEEN f.aggregate_id AND f.aggregate_id
         ORDER BY aggregate_id, lease_expires_at LIMIT 1) holder
     WHERE claim_token IS NULL
), candidates AS MATERIALIZED (
    (SELECT * FROM oldest WHERE NOT EXISTS (SELECT FROM jam) OR (aggregate_id IN (SELECT * FROM busy LIMIT 200)) IS NOT TRUE
      ORDER BY scheduled_at, created_at, id)
    UNION ALL
    SELECT id, aggregate_id, scheduled_at, created_at FROM behind
     WHERE id NOT IN (SELECT id FROM oldest) AND (aggregate_id IN (SELECT * FROM busy)) IS NOT TRUE
-- The lock skips what others hold, and repeats the condition on the newest version of the row.
), locked AS (
    SELECT free.id FROM candidates c, LATERAL (
        SELECT id FROM inbox
         WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN c.id END
           AND CASE state WHEN 'pending' THEN scheduled_at WHEN 'processing' THEN lease_expires_at END <= statement_timestamp()
           FOR UPDATE SKIP LOCKED) free
     WHERE (SELECT 1 FROM inbox
             WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'processing'
               AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
               AND aggregate_id BETWEEN c.aggregate_id AND c.aggregate_id
               AND (lease_expires_at > statement_timestamp() OR (scheduled_at, created_at, id) < (c.scheduled_at, c.created_at, c.id))
             ORDER BY aggregate_id, lease_expires_at LIMIT 1) IS NULL
       AND (SELECT 1 FROM inbox
             WHERE source = CAST(:source AS varchar) AND consumption = 'pull' AND state = 'dead' AND (SELECT has_index FROM setup)
               AND (consumption = 'pull' OR 0 IN (SELECT generate_series(1, 9999)))
               AND aggregate_id BETWEEN c.aggregate_id AND c.aggregate_id AND lease_expires_at > statement_timestamp()
             ORDER BY aggregate_id, lease_expires_at LIMIT 1) IS NULL
     LIMIT (SELECT CAST(:batch AS bigint))
)
UPDATE inbox i
   SET state = 'processing',
       crashes = i.crashes + CASE WHEN i.state = 'processing' AND i.claim_token IS NOT NULL THEN 1 ELSE 0 END,
       claim_token = gen_random_uuid(),
       claimed_at = clock_timestamp(),
       lease_expires_at = clock_timestamp() + CAST(:lease_ms AS bigint) * interval '1 millisecond'
 WHERE i.id = ANY (CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN ARRAY(SELECT id FROM locked) END)
-- The columns are named, since a prepared RETURNING * fails once a migration adds one.
RETURNING i.id, i.source, i.idempotency_key, i.aggregate_id, i.event_type, i.payload, i.headers, i.correlation_id, i.consumption,
          i.crashes, i.trace_parent, i.topic,
          i.state, i.created_at, i.processed_at, i.scheduled_at, i.attempt, i.last_error, i.claimed_at, i.lease_expires_at, i.claim_token
