-- Nullable and without a default: no row is rewritten, and older workers go on.
--
-- MariaDB blocks inserts and rewrites a table to add a column, if an index has a virtual column. So these indexes are replaced by
-- others of the same name for that time. It builds indexes while the table is in use.
ALTER TABLE {outbox} --if mariadb
  DROP INDEX IF EXISTS idx_outbox_key, ADD INDEX idx_outbox_key ({o.key}, state, sequence, id, destination), --if mariadb
  DROP INDEX IF EXISTS idx_outbox_later, ADD INDEX idx_outbox_later (state, scheduled_at, created_at), --if mariadb
  DROP INDEX IF EXISTS idx_outbox_dead_created, ADD INDEX idx_outbox_dead_created (state, created_at, id) --if mariadb
---
ALTER TABLE {outbox} ADD COLUMN first_due_at DATETIME(6)
---
ALTER TABLE {outbox} --if mariadb
  DROP INDEX idx_outbox_key, ADD INDEX idx_outbox_key ({o.key}, state, sequence, id, destination, later_at, attempt, crashes), --if mariadb
  DROP INDEX idx_outbox_later, ADD INDEX idx_outbox_later (later_at, id), --if mariadb
  DROP INDEX idx_outbox_dead_created, ADD INDEX idx_outbox_dead_created (dead_created_at, id) --if mariadb
---
ALTER TABLE {worker} ADD COLUMN health MEDIUMTEXT
