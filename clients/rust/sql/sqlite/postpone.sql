-- Like `release`, but no claim takes the message or a later one of its aggregate for `delay_ms`.
UPDATE inbox
   SET lease_expires_at = strftime('%Y-%m-%dT%H:%M:%f000Z', 'now', printf('+%d.%03d seconds', :delay_ms / 1000, :delay_ms % 1000)),
       claim_token = NULL, claimed_at = NULL
 WHERE id = :id AND consumption = 'pull' AND state = 'processing' AND claim_token = :token
