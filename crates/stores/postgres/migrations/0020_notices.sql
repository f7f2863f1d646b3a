-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.
CREATE TABLE IF NOT EXISTS {endpoint} (
    scope            VARCHAR(255) NOT NULL,
    destination      VARCHAR(255) NOT NULL,
    url_digest       VARCHAR(64) NOT NULL,
    first_error      VARCHAR(255) NOT NULL,
    failing_since    TIMESTAMPTZ NOT NULL,
    notice_id        VARCHAR(36) NOT NULL,
    disable_reason   VARCHAR(255),
    announced        INTEGER NOT NULL,
    first_message    VARCHAR(36),
    counted_until_us BIGINT,
    counted_us       BIGINT,
    notice_stage     BIGINT,
    last_failure     VARCHAR(1000),
    PRIMARY KEY (scope, destination)
);
---
-- The table exists already, unless a baseline has skipped it. Older workers ignore the new columns.
ALTER TABLE {endpoint}
    ADD COLUMN IF NOT EXISTS notice_stage BIGINT,
    ADD COLUMN IF NOT EXISTS last_failure VARCHAR(1000);
