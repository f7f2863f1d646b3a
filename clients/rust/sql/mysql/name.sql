-- At the start of a transaction: shows `evict` for which source and claim this session works. Without a claim, `token` is empty.
DO GET_LOCK(CONCAT('queuebox ', CONNECTION_ID(), ' ', LEFT(SHA2(CONCAT(HEX(COALESCE(DATABASE(), '')), ' inbox ', HEX(:source)), 256), 32)), 0),
   GET_LOCK(CONCAT('queuebox ', :token), 0)
