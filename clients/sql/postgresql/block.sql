-- Instead of `dead`: the dead letter keeps a lease without an end, so its aggregate waits until it is replayed or discarded.
UPDATE inbox
   SET state = 'dead', last_error = CAST(:error AS text),
       claim_token = NULL, claimed_at = NULL,
       lease_expires_at = CASE WHEN aggregate_id IS NOT NULL THEN TIMESTAMPTZ '9999-01-01' END
-- The two CASEs leave only the primary key. With old statistics, the server would read the table, or all claimed messages.
 WHERE id = CASE WHEN 0 < ANY (SELECT generate_series(1, 9999)) THEN CAST(:id AS uuid) END
   AND CASE WHEN consumption = 'pull' AND state = 'processing' AND claim_token = CAST(:token AS uuid)
            THEN lease_expires_at END > clock_timestamp()
