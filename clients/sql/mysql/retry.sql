-- A failed attempt; the message is due again in `delay_ms`.
-- Later messages of its aggregate overtake it. To keep their order, run `hold` instead.
UPDATE inbox
   SET state = 'pending', attempt = attempt + 1,
       crashes = 0,
       last_error = :error,
       scheduled_at = TIMESTAMPADD(MICROSECOND, :delay_ms * 1000, UTC_TIMESTAMP(6)),
       claim_token = NULL, claimed_at = NULL, lease_expires_at = NULL
 WHERE id = :id AND consumption = 'pull' AND state = 'processing'
   AND claim_token = :token AND lease_expires_at > UTC_TIMESTAMP(6)
