-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.
CREATE TABLE IF NOT EXISTS {endpoint} (
    scope            TEXT NOT NULL,
    destination      TEXT NOT NULL,
    url_digest       TEXT NOT NULL,
    first_error      TEXT NOT NULL,
    failing_since    TEXT NOT NULL,
    notice_id        TEXT NOT NULL,
    disable_reason   TEXT,
    announced        INTEGER NOT NULL,
    first_message    TEXT,
    counted_until_us INTEGER,
    counted_us       INTEGER,
    notice_stage     INTEGER,
    last_failure     TEXT,
    PRIMARY KEY (scope, destination)
)
---
-- The table exists already, unless a baseline has skipped it. Older workers ignore the new columns.
ALTER TABLE {endpoint} ADD COLUMN notice_stage INTEGER
---
ALTER TABLE {endpoint} ADD COLUMN last_failure TEXT
