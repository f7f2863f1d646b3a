-- Optional, before `renew`: returns a row if the named transaction of this claim is gone, as after a fail-over. Its handler may then
-- wait for ever on a silent connection.
SELECT CAST(id AS text) AS id FROM inbox
 WHERE id = CAST(:id AS uuid) AND claim_token = CAST(:token AS uuid)
   AND CASE WHEN EXISTS (SELECT FROM pg_stat_activity
                          WHERE application_name = 'queuebox ' || CAST(id AS text) || ' ' || left(CAST(claim_token AS text), 8))
              OR EXISTS (SELECT FROM pg_locks
                          WHERE locktype = 'advisory' AND objsubid = 2 AND classid = 1902273404
                            AND lpad(to_hex(CAST(objid AS bigint)), 8, '0') = left(CAST(claim_token AS text), 8)) THEN false
-- A handler that commits loses the name too, and must not be repeated. But a fail-over has also ended all older sessions of this client,
-- including those that other attempts have named for the length of their transactions,
            WHEN NOT EXISTS (SELECT FROM pg_stat_activity own JOIN pg_stat_activity older USING (datid, usesysid)
                              WHERE own.pid = pg_backend_pid() AND older.client_addr IS NOT DISTINCT FROM own.client_addr
                                AND (older.application_name = own.application_name OR left(older.application_name, 9) = 'queuebox ')
                                AND older.backend_start < claimed_at) THEN true
-- unless they are those of a standby, which has replayed the claim. Aurora restarts its standby, and may refuse this function.
            WHEN to_regproc('aurora_version') IS NULL THEN pg_last_xact_replay_timestamp() >= claimed_at END
