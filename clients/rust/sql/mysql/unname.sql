-- After the commit or rollback: undoes `name`. If this fails, close the connection, or `evict` would list it during other work.
DO RELEASE_LOCK(CONCAT('queuebox ', CONNECTION_ID(), ' ', LEFT(SHA2(CONCAT(HEX(COALESCE(DATABASE(), '')), ' inbox ', HEX(:source)), 256), 32))),
   RELEASE_LOCK(CONCAT('queuebox ', :token))
