-- Optional, before `renew`: returns a row if the named session of this claim is gone, as after a fail-over. Its handler may then
-- wait for ever on a silent connection.
SELECT CONVERT(id USING utf8mb4) AS id FROM inbox
 WHERE id = :id AND claim_token = :token AND IS_USED_LOCK(CONCAT('queuebox ', :token)) IS NULL
