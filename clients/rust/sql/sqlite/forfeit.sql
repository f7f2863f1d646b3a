-- A worker that has lost its message reports that it is alive. That counts as a failed attempt, instead of the crash that a takeover
-- has counted. `crashes` is the value that the worker's own claim returned. Another worker's claim stays valid.
UPDATE inbox
   SET attempt = attempt + 1,
       last_error = 'handler: lost its lease, because its process was blocked or could not reach the database',
       crashes = crashes - 1
 WHERE id = :id AND consumption = 'pull' AND state IN ('pending', 'processing')
   AND claim_token IS NOT :token AND crashes > :crashes
