-- At the start of a handler's transaction: shows `evict` and `kill` for which claim it works, until it ends. The second keys of five
-- shared locks spell the message's id and the first 8 characters of the token. Shared locks never wait for each other.
SELECT set_config('queuebox.handler', 'on', true) AS mark,
       count(pg_advisory_xact_lock_shared(1902273400 + part, CAST(CAST('x' || substr(digits, 8 * part + 1, 8) AS bit(32)) AS integer))) AS locks
  FROM replace(CAST(:id AS text) || CAST(:token AS text), '-', '') digits, generate_series(0, 4) part
