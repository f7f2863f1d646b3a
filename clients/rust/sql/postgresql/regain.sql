-- After another statement has changed no row: renews a lease that has ended, unless a claim has taken the message or its aggregate.
-- An older message that waits counts as taken, because its claim may be about to commit. 0 rows: the claim is lost.
UPDATE inbox i
   SET lease_expires_at = clock_timestamp() + CAST(:lease_ms AS bigint) * interval '1 millisecond'
 WHERE id = CAST(:id AS uuid)
   AND CASE WHEN (consumption = 'pull' AND state = 'processing' AND claim_token = CAST(:token AS uuid)) IS NOT TRUE THEN false
            WHEN aggregate_id IS NULL OR lease_expires_at > clock_timestamp() THEN true
-- A snapshot from before the end of the lease does not show what others have done since.
            WHEN current_setting('transaction_isolation') <> 'read committed' AND transaction_timestamp() < lease_expires_at THEN false
            ELSE NOT EXISTS (
                SELECT FROM inbox o
                 WHERE o.source = i.source AND o.aggregate_id = i.aggregate_id AND o.consumption = 'pull' AND o.id <> i.id
                   AND (o.processed_at >= i.lease_expires_at OR o.lease_expires_at > i.lease_expires_at
                        OR o.state = 'pending' AND (o.scheduled_at, o.created_at, o.id) < (i.scheduled_at, i.created_at, i.id))) END
