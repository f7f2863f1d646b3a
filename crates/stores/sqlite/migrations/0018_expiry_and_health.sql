-- Nullable and without a default: no row is rewritten, and older workers go on.
ALTER TABLE {outbox} ADD COLUMN first_due_at TEXT
---
ALTER TABLE {worker} ADD COLUMN health TEXT
---
-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.
CREATE TABLE IF NOT EXISTS {endpoint} (
    scope          TEXT NOT NULL,
    destination    TEXT NOT NULL,
    url_digest     TEXT NOT NULL,
    first_error    TEXT NOT NULL,
    failing_since  TEXT NOT NULL,
    notice_id      TEXT NOT NULL,
    disable_reason TEXT,
    announced      INTEGER NOT NULL,
    PRIMARY KEY (scope, destination)
)
