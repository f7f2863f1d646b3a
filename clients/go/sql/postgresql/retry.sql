-- A failed attempt; the message is due again in `delay_ms`.
-- Later messages of its aggregate overtake it. To keep their order, run `hold` instead.
UPDATE inbox
   SET state = 'pending', attempt = attempt + 1,
       crashes = 0,
       last_error = CAST(:error AS text),
       scheduled_at = clock_timestamp() + CAST(:delay_ms AS bigint) * interval '1 millisecond',
       claim_token = NULL, claimed_at = NULL, lease_expires_at = NULL
-- The two CASEs leave only the primary key. With old statistics, the server would read the table, or all claimed messages.
 WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN CAST(:id AS uuid) END
   AND CASE WHEN consumption = 'pull' AND state = 'processing' AND claim_token = CAST(:token AS uuid)
            THEN lease_expires_at END > clock_timestamp()
