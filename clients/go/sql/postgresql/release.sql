-- Back to where it was, nothing counted: the message was not started, or its worker stops.
UPDATE inbox
   SET state = 'pending',
       claim_token = NULL, claimed_at = NULL, lease_expires_at = NULL
-- The two CASEs leave only the primary key. With old statistics, the server would read the table, or all claimed messages.
 WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN CAST(:id AS uuid) END
   AND CASE WHEN consumption = 'pull' AND state = 'processing' AND claim_token = CAST(:token AS uuid)
            THEN lease_expires_at END > clock_timestamp()
