-- Like `release`, but no claim takes the message or a later one of its aggregate for `delay_ms`.
UPDATE inbox
   SET lease_expires_at = clock_timestamp() + CAST(:delay_ms AS bigint) * interval '1 millisecond',
       claim_token = NULL, claimed_at = NULL
-- The two CASEs leave only the primary key. With old statistics, the server would read the table, or all claimed messages.
 WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN CAST(:id AS uuid) END
   AND CASE WHEN consumption = 'pull' AND state = 'processing' AND claim_token = CAST(:token AS uuid)
            THEN lease_expires_at END > clock_timestamp()
