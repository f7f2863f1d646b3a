-- Like `release`, but no claim takes the message or a later one of its aggregate for `delay_ms`.
UPDATE inbox
   SET lease_expires_at = clock_timestamp() + CAST(:delay_ms AS bigint) * interval '1 millisecond',
       claim_token = NULL, claimed_at = NULL
-- The CASE leaves only the primary key. With old statistics, the server would read an index of all claimed messages.
 WHERE id = CAST(:id AS uuid)
   AND CASE WHEN consumption = 'pull' AND state = 'processing' AND claim_token = CAST(:token AS uuid)
            THEN lease_expires_at END > clock_timestamp()
