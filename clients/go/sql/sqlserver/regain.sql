-- After another statement has changed no row: renews a lease that has ended, unless a claim has taken the message or its aggregate.
-- An older message that waits counts as taken, because its claim may be about to commit. 0 rows: the claim is lost.
UPDATE inbox
   SET lease_expires_at = DATEADD(MILLISECOND, :lease_ms, SYSUTCDATETIME())
 WHERE id = :id AND consumption = 'pull' AND state = N'processing' AND claim_token = :token
   AND (lease_expires_at > SYSUTCDATETIME() OR NOT EXISTS (
           SELECT 1 FROM inbox i JOIN inbox o ON o.source = i.source AND o.aggregate_id = i.aggregate_id AND o.id <> i.id
            WHERE i.id = :id AND o.consumption = 'pull'
              AND (o.processed_at >= i.lease_expires_at OR o.lease_expires_at > i.lease_expires_at
                   OR o.state = N'pending' AND (o.scheduled_at < i.scheduled_at
                                                OR o.scheduled_at = i.scheduled_at AND o.created_at <= i.created_at))))
