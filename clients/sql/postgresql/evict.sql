-- Ends the sessions of lost workers, and with them their locks. Such a session has sent nothing for a lease, and its message was taken
-- over or has had no lease for a third of that time. The name of a transaction ends with it, so later work of a session is safe.
WITH names AS MATERIALIZED (
    SELECT pid, string_agg(lpad(to_hex(CAST(objid AS bigint)), 8, '0'), '' ORDER BY classid) AS digits FROM pg_locks
     WHERE locktype = 'advisory' AND objsubid = 2 AND classid BETWEEN 1902273400 AND 1902273404
     GROUP BY pid HAVING count(*) = 5
    UNION
    SELECT pid, translate(substr(application_name, 10), '- ', '') FROM pg_stat_activity
     WHERE application_name ~ '^queuebox [0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12} [0-9a-f]{8}$'
), named AS MATERIALIZED (
    SELECT pid, state_change, CAST(left(digits, 32) AS uuid) AS id, right(digits, 8) AS token,
           CAST(:lease_ms AS bigint) * interval '1 millisecond' AS lease
      FROM names JOIN pg_stat_activity USING (pid)
     WHERE datname = current_database() AND (state = 'active' AND query ~* '^(commit|rollback)') IS NOT TRUE
), lost AS MATERIALIZED (
    SELECT pid FROM named, LATERAL (SELECT source, claim_token, claimed_at, lease_expires_at FROM inbox WHERE id = named.id LIMIT 1) i
     WHERE source = CAST(:source AS varchar)
-- The server hides the times of another role's session. Without the right to end it, the statement then fails and says so.
       AND COALESCE(state_change, claimed_at) < statement_timestamp() - lease
       AND (left(CAST(claim_token AS text), 8) = token AND lease_expires_at > statement_timestamp() - lease / 3) IS NOT TRUE
)
SELECT CAST(pid AS text) AS session FROM lost WHERE pg_terminate_backend(pid)
