-- Ends the sessions of lost workers, and with them their locks. Such a session has sent nothing for a lease, and its message was taken
-- over or has had no lease for a third of that time. The name of a transaction ends with it, so later work of a session is safe.
WITH named AS MATERIALIZED (
    SELECT pid, state_change, CAST(split_part(application_name, ' ', 2) AS uuid) AS id, split_part(application_name, ' ', 3) AS token,
           CAST(:lease_ms AS bigint) * interval '1 millisecond' AS lease
      FROM pg_stat_activity
     WHERE datname = current_database() AND application_name ~ '^queuebox [0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12} [0-9a-f]{8}$'
       AND (state = 'active' AND query ~* '^(commit|rollback)') IS NOT TRUE
), lost AS MATERIALIZED (
    SELECT pid FROM named, LATERAL (SELECT source, claim_token, claimed_at, lease_expires_at FROM inbox WHERE id = named.id LIMIT 1) i
     WHERE source = CAST(:source AS varchar)
-- The server hides the times of another role's session. Without the right to end it, the statement then fails and says so.
       AND COALESCE(state_change, claimed_at) < statement_timestamp() - lease
       AND (left(CAST(claim_token AS text), 8) = token AND lease_expires_at > statement_timestamp() - lease / 3) IS NOT TRUE
)
SELECT CAST(pid AS text) AS session FROM lost WHERE pg_terminate_backend(pid)
