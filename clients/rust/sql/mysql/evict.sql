-- Lists the sessions of lost workers. Such a session has run `name` and has sent nothing for a lease. It has no message, or one that
-- has had no lease for a third of that time. A session may wake while this runs, so run it twice and KILL those in both lists.
SELECT CAST(p.id AS CHAR) AS session
  FROM information_schema.processlist p
 WHERE p.time > CEIL(:lease_ms / 1000)
   AND IS_USED_LOCK(CONCAT('queuebox ', p.id, ' ', LEFT(SHA2(CONCAT(HEX(COALESCE(DATABASE(), '')), ' inbox ', HEX(:source)), 256), 32))) = p.id
   AND NOT EXISTS (SELECT 1 FROM inbox i FORCE INDEX (idx_inbox_pull_expired)
                    WHERE i.source = :source AND i.consumption = 'pull' AND i.state = 'processing'
                      AND i.lease_expires_at > TIMESTAMPADD(MICROSECOND, :lease_ms * -333, UTC_TIMESTAMP(6))
                      AND IS_USED_LOCK(CONCAT('queuebox ', COALESCE(i.claim_token, 'none'))) = p.id)
