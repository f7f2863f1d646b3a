-- 0 rows: the claim is lost.
UPDATE inbox
   SET lease_expires_at = clock_timestamp() + CAST(:lease_ms AS bigint) * interval '1 millisecond'
-- The two CASEs leave only the primary key. With old statistics, the server would read the table, or all claimed messages.
 WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN CAST(:id AS uuid) END
   AND CASE WHEN consumption = 'pull' AND state = 'processing' AND claim_token = CAST(:token AS uuid)
            THEN lease_expires_at END > clock_timestamp()
