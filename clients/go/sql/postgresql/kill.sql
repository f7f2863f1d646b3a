-- Ends the session whose transaction works for this claim, whether `name` or its application_name says so.
WITH named AS MATERIALIZED (
    SELECT pid FROM pg_locks
     WHERE locktype = 'advisory' AND objsubid = 2 AND classid = 1902273404
       AND lpad(to_hex(CAST(objid AS bigint)), 8, '0') = left(CAST(:token AS text), 8)
    UNION
    SELECT pid FROM pg_stat_activity WHERE application_name = 'queuebox ' || CAST(:id AS text) || ' ' || left(CAST(:token AS text), 8)
)
SELECT pg_terminate_backend(pid) FROM named
