-- Optional, before `renew`: returns a row if the named transaction of this claim is gone, as after a fail-over. Its handler may then
-- wait for ever on a silent connection. A session that is older than the claim shows that the server is still the same.
SELECT CAST(id AS text) AS id FROM inbox
 WHERE id = CAST(:id AS uuid) AND claim_token = CAST(:token AS uuid)
   AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = pg_backend_pid() AND backend_start < claimed_at)
   AND NOT EXISTS (SELECT FROM pg_stat_activity
                    WHERE application_name = 'queuebox ' || CAST(id AS text) || ' ' || left(CAST(claim_token AS text), 8))
   AND NOT EXISTS (SELECT FROM pg_locks
                    WHERE locktype = 'advisory' AND objsubid = 2 AND classid = 1902273404
                      AND lpad(to_hex(CAST(objid AS bigint)), 8, '0') = left(CAST(claim_token AS text), 8))
