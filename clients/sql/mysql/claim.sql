-- Takes at most `batch` messages of a source, at most one per aggregate, for `lease_ms`. Neither MySQL nor MariaDB has an UPDATE that
-- returns rows: run the three statements in this order, in one transaction on one connection, at READ COMMITTED. The last returns the
-- messages. The README explains the steps.
--
-- 1. Finds and locks. The lock skips what others hold, and repeats the condition on the newest version of the row.
WITH front AS (
    SELECT source, consumption, state, id, aggregate_id, scheduled_at, created_at FROM inbox FORCE INDEX (idx_inbox_pull_pending)
     WHERE source = :source AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= UTC_TIMESTAMP(6)
     ORDER BY scheduled_at, created_at, id LIMIT :cand_limit
), expired AS (
    SELECT id, aggregate_id, scheduled_at, created_at FROM inbox FORCE INDEX (idx_inbox_pull_expired)
     WHERE source = :source AND consumption = 'pull' AND state = 'processing' AND lease_expires_at <= UTC_TIMESTAMP(6)
     ORDER BY lease_expires_at LIMIT :cand_limit
), blocked AS (
    SELECT DISTINCT aggregate_id FROM inbox FORCE INDEX (idx_inbox_pull_expired)
     WHERE source = :source AND consumption = 'pull' AND state = 'dead' AND lease_expires_at > UTC_TIMESTAMP(6)
-- A random time among the due rows. It has no row if the front has all of them, or enough free aggregates.
), behind AS (
    SELECT MIN(source) AS of_source, MIN(consumption) AS of_consumption, MIN(state) AS of_state,
           MIN(scheduled_at) + INTERVAL FLOOR(RAND() * TIMESTAMPDIFF(MICROSECOND, MIN(scheduled_at), (
               SELECT MAX(scheduled_at) FROM inbox FORCE INDEX (idx_inbox_pull_pending)
                WHERE source = :source AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= UTC_TIMESTAMP(6)))) MICROSECOND AS sample
      FROM front
    HAVING COUNT(*) = :cand_limit AND COUNT(*) > 2 * COUNT(DISTINCT IF(
               (SELECT 1 FROM inbox b FORCE INDEX (idx_inbox_pull_busy)
                 WHERE source = :source AND state = 'processing' AND b.aggregate_id = front.aggregate_id LIMIT 1)
               OR aggregate_id IN (SELECT * FROM blocked), NULL, COALESCE(aggregate_id, id)))
), gaps AS (
    SELECT of_source, of_state, aggregate_id AS low, COALESCE(LEAD(aggregate_id) OVER (ORDER BY aggregate_id), _utf8mb4 X'F48FBFBF') AS high
      FROM (SELECT of_source, of_state, aggregate_id FROM behind STRAIGHT_JOIN inbox FORCE INDEX (idx_inbox_pull_expired)
             WHERE source = :source AND consumption = 'pull' AND state IN ('processing', 'dead')
               AND lease_expires_at > UTC_TIMESTAMP(6) AND aggregate_id > ''
            UNION ALL SELECT of_source, of_state, '' FROM behind) busy
-- The server reads a range that another table gives only if no column of the index is compared with a constant, or by an equality.
), others AS (
    (SELECT aggregate_id FROM gaps STRAIGHT_JOIN inbox FORCE INDEX (idx_inbox_pull_busy)
      WHERE source >= of_source AND source <= of_source AND state >= of_state AND state <= of_state
        AND aggregate_id > low AND aggregate_id < high AND consumption = 'pull' AND COALESCE(scheduled_at) <= UTC_TIMESTAMP(6)
      LIMIT :cand_limit)
    UNION
    (SELECT aggregate_id FROM behind STRAIGHT_JOIN inbox FORCE INDEX (idx_inbox_pull_pending)
      WHERE source >= of_source AND source <= of_source AND consumption >= of_consumption AND consumption <= of_consumption
        AND state >= of_state AND state <= of_state AND scheduled_at >= sample
      LIMIT :cand_limit)
    UNION SELECT aggregate_id FROM expired
    UNION SELECT '' FROM behind
), heads AS (
    SELECT DISTINCT (SELECT id FROM inbox h FORCE INDEX (idx_inbox_pull_busy)
                      WHERE source = :source AND consumption = 'pull' AND state = 'pending' AND h.aggregate_id = others.aggregate_id
                      ORDER BY h.aggregate_id, scheduled_at, created_at, id LIMIT 1) AS head
      FROM others
), seen AS (
    SELECT id, aggregate_id, scheduled_at, created_at FROM front
    UNION ALL SELECT * FROM expired
    UNION ALL SELECT id, aggregate_id, scheduled_at, created_at FROM heads STRAIGHT_JOIN inbox FORCE INDEX (PRIMARY) ON id = head
               WHERE scheduled_at <= UTC_TIMESTAMP(6)
    UNION ALL
    (SELECT id, aggregate_id, scheduled_at, created_at FROM inbox FORCE INDEX (idx_inbox_pull_busy)
      WHERE aggregate_id IS NULL
        AND source = :source AND consumption = 'pull' AND state = 'pending' AND scheduled_at <= UTC_TIMESTAMP(6)
      ORDER BY aggregate_id, scheduled_at, created_at, id LIMIT :cand_limit)
), candidates AS (
    SELECT c.id
      FROM (SELECT seen.*, ROW_NUMBER() OVER (PARTITION BY COALESCE(CONCAT('a', aggregate_id), CONCAT('i', id))
                                              ORDER BY scheduled_at, created_at, id) AS place FROM seen) c
      LEFT JOIN blocked ON blocked.aggregate_id = c.aggregate_id
     WHERE place = 1 AND blocked.aggregate_id IS NULL
       AND (SELECT 1 FROM inbox b FORCE INDEX (idx_inbox_pull_busy)
             WHERE source = :source AND consumption = 'pull' AND state = 'processing' AND b.aggregate_id = c.aggregate_id
               AND (lease_expires_at > UTC_TIMESTAMP(6) OR (b.scheduled_at, b.created_at, b.id) < (c.scheduled_at, c.created_at, c.id))
             LIMIT 1) IS NULL
     ORDER BY scheduled_at, created_at, id LIMIT :cand_limit
)
SELECT JSON_ARRAYAGG(JSON_ARRAY(locked.id, locked.taken_over)) INTO @queuebox_claim
  FROM (SELECT i.id, IF(i.state = 'processing' AND i.claim_token IS NOT NULL, 1, 0) AS taken_over
          FROM candidates STRAIGHT_JOIN inbox i FORCE INDEX (PRIMARY) ON i.id = candidates.id
         WHERE CASE i.state WHEN 'pending' THEN i.scheduled_at WHEN 'processing' THEN i.lease_expires_at END <= UTC_TIMESTAMP(6)
         LIMIT :batch
           FOR UPDATE SKIP LOCKED) locked
-- Any other character set of the connection than utf8mb4 would garble messages, and fails here.
 WHERE '' COLLATE utf8mb4_bin = '' AND ~0 + (COALESCE(@@character_set_results, 'binary') NOT IN ('utf8mb4', 'binary')) > 0;

-- 2. Claims what was locked. Without the named index, a small table is read from end to end, and waits for rows that others hold.
UPDATE JSON_TABLE(@queuebox_claim, '$[*]' COLUMNS (
           id CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci PATH '$[0]', taken_over INT PATH '$[1]')) c
       STRAIGHT_JOIN inbox i FORCE INDEX (PRIMARY) ON i.id = c.id
   SET i.state = 'processing',
       i.crashes = i.crashes + c.taken_over,
       i.claim_token = UUID(),
       i.claimed_at = UTC_TIMESTAMP(6),
       i.lease_expires_at = TIMESTAMPADD(MICROSECOND, :lease_ms * 1000, UTC_TIMESTAMP(6));

-- 3. Reads it back. If MySQL has changed a number of `payload`, `payload_bytes` has the JSON as it was received.
SELECT i.id, i.source, i.idempotency_key, i.aggregate_id, i.event_type,
       CONVERT(COALESCE(i.payload_bytes, CONVERT(i.payload USING utf8mb4)) USING utf8mb4) AS payload,
       i.headers, i.correlation_id, i.consumption, i.crashes, i.trace_parent, i.topic,
       i.state, i.created_at, i.processed_at, i.scheduled_at, i.attempt, i.last_error, i.claimed_at, i.lease_expires_at, i.claim_token
  FROM JSON_TABLE(@queuebox_claim, '$[*]' COLUMNS (
           id CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci PATH '$[0]')) c
       STRAIGHT_JOIN inbox i FORCE INDEX (PRIMARY) ON i.id = c.id
