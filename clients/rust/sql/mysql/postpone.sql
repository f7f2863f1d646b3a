-- Like `release`, but no claim takes the message or a later one of its aggregate for `delay_ms`.
UPDATE inbox
   SET lease_expires_at = TIMESTAMPADD(MICROSECOND, :delay_ms * 1000, UTC_TIMESTAMP(6)),
       claim_token = NULL, claimed_at = NULL
 WHERE id = :id AND consumption = 'pull' AND state = 'processing'
   AND claim_token = :token AND lease_expires_at > UTC_TIMESTAMP(6)
