-- Like `release`, but no claim takes the message or a later one of its aggregate for `delay_ms`.
UPDATE inbox
   SET lease_expires_at = DATEADD(MILLISECOND, :delay_ms, SYSUTCDATETIME()),
       claim_token = NULL, claimed_at = NULL
 WHERE id = :id AND consumption = 'pull' AND state = N'processing'
   AND claim_token = :token AND lease_expires_at > SYSUTCDATETIME()
