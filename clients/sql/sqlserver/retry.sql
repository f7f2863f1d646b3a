-- A failed attempt; the message is due again in `delay_ms`.
-- Later messages of its aggregate overtake it. To keep their order, run `hold` instead.
UPDATE inbox
   SET state = N'pending', attempt = attempt + 1,
       crashes = 0,
       last_error = :error,
       scheduled_at = DATEADD(MILLISECOND, :delay_ms, SYSUTCDATETIME()),
       claim_token = NULL, claimed_at = NULL, lease_expires_at = NULL
 WHERE id = :id AND consumption = 'pull' AND state = N'processing'
   AND claim_token = :token AND lease_expires_at > SYSUTCDATETIME()
