-- Nullable and without a default: no row is rewritten, and older workers and pull clients go on.
--
-- MariaDB blocks inserts and rewrites a table to add a column, if an index has a virtual column. So these indexes are replaced by
-- others of the same name for that time. It builds indexes while the table is in use.
ALTER TABLE {outbox} --if mariadb
  DROP INDEX IF EXISTS idx_outbox_key, ADD INDEX idx_outbox_key ({o.key}, state, sequence, id, destination), --if mariadb
  DROP INDEX IF EXISTS idx_outbox_later, ADD INDEX idx_outbox_later (state, scheduled_at, created_at), --if mariadb
  DROP INDEX IF EXISTS idx_outbox_dead_created, ADD INDEX idx_outbox_dead_created (state, created_at, id) --if mariadb
---
ALTER TABLE {outbox} ADD COLUMN payload_bytes LONGBLOB
---
ALTER TABLE {outbox} ADD COLUMN content_type VARCHAR(255)
---
ALTER TABLE {outbox} ADD COLUMN failed_attempts MEDIUMTEXT
---
ALTER TABLE {outbox} --if mariadb
  DROP INDEX idx_outbox_key, ADD INDEX idx_outbox_key ({o.key}, state, sequence, id, destination, later_at, attempt, crashes), --if mariadb
  DROP INDEX idx_outbox_later, ADD INDEX idx_outbox_later (later_at, id), --if mariadb
  DROP INDEX idx_outbox_dead_created, ADD INDEX idx_outbox_dead_created (dead_created_at, id) --if mariadb
---
ALTER TABLE {inbox} ADD COLUMN payload_bytes LONGBLOB
---
ALTER TABLE {inbox} ADD COLUMN content_type VARCHAR(255)
---
-- Django and SQLAlchemy write ids as 32 digits. The server copies a table to change a CHECK, so only a new one gets this.
ALTER TABLE {outbox} DROP /*M! CONSTRAINT */ /*!80016 CHECK */ ck_outbox_id, ADD CONSTRAINT ck_outbox_id --if new_outbox
  CHECK (id REGEXP '^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$|^[0-9A-Fa-f]{32}$') --if new_outbox
