-- A worker that has lost its message reports that it is alive. That counts as a failed attempt, instead of the crash that a takeover
-- has counted or would count. `crashes` is the value that the worker's own claim returned. Another worker's claim stays valid.
UPDATE inbox
   SET attempt = attempt + 1,
       last_error = 'handler: lost its lease, because its process was blocked or could not reach the database',
       crashes = CASE WHEN claim_token = :token THEN crashes ELSE crashes - 1 END,
       claimed_at = CASE WHEN claim_token = :token THEN NULL ELSE claimed_at END,
       claim_token = CASE WHEN claim_token = :token THEN NULL ELSE claim_token END
 WHERE id = :id AND consumption = 'pull' AND state IN ('pending', 'processing')
   AND (claim_token = :token OR crashes > :crashes)
