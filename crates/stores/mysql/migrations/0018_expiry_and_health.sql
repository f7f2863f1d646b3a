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
---
-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.
CREATE TABLE IF NOT EXISTS {endpoint} (
    scope          VARCHAR(255) NOT NULL,
    destination    VARCHAR(255) NOT NULL,
    url_digest     VARCHAR(64) NOT NULL,
    first_error    VARCHAR(255) NOT NULL,
    failing_since  DATETIME(6) NOT NULL,
    notice_id      VARCHAR(36) NOT NULL,
    disable_reason VARCHAR(255),
    announced      INTEGER NOT NULL,
    PRIMARY KEY (scope, destination)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin
