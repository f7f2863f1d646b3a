-- In the index of keys, the copies for each endpoint get a range of their own. No row is rewritten, and both servers build the index
-- while the table is in use. Older workers go on, but sort the waiting rows of each key that they read.
ALTER TABLE {outbox} ADD COLUMN endpoint_hash INT UNSIGNED AS (
    CASE WHEN {o.parent_id} IS NOT NULL AND LOCATE('/', {o.destination}) > 0
         THEN CRC32(CONVERT({o.destination} USING utf8mb4)) ELSE 0 END) VIRTUAL
  INVISIBLE --if mariadb
  /*!80023 INVISIBLE */ --unless mariadb
---
ALTER TABLE {outbox} DROP INDEX idx_outbox_key, ADD INDEX idx_outbox_key
  ({o.key}, {o.state}, endpoint_hash, {o.sequence}, {o.id}, {o.destination}, later_at, {o.attempt}, {o.crashes})
