-- After another statement has changed no row: renews a lease that has ended, unless a claim has taken the message or its aggregate.
-- An older message that waits counts as taken, because its claim may be about to commit. 0 rows: the claim is lost.
UPDATE inbox i FORCE INDEX (PRIMARY)
  LEFT JOIN inbox o FORCE INDEX (idx_inbox_pull_busy)
         ON o.source = i.source AND o.state IN ('pending', 'processing', 'processed', 'dead') AND o.aggregate_id = i.aggregate_id
        AND o.consumption = 'pull' AND o.id <> i.id AND i.lease_expires_at <= UTC_TIMESTAMP(6)
        AND (o.processed_at >= i.lease_expires_at OR o.lease_expires_at > i.lease_expires_at
             OR o.state = 'pending' AND (o.scheduled_at, o.created_at, o.id) < (i.scheduled_at, i.created_at, i.id))
   SET i.lease_expires_at = TIMESTAMPADD(MICROSECOND, :lease_ms * 1000, UTC_TIMESTAMP(6))
 WHERE i.id = :id AND i.consumption = 'pull' AND i.state = 'processing' AND i.claim_token = :token AND o.id IS NULL
