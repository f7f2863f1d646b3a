-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.
IF OBJECT_ID(N'{endpoint}') IS NULL CREATE TABLE {endpoint} (
    scope            NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    destination      NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    url_digest       NVARCHAR(64) COLLATE Latin1_General_100_BIN2 NOT NULL,
    first_error      NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    failing_since    DATETIME2 NOT NULL,
    notice_id        NVARCHAR(36) COLLATE Latin1_General_100_BIN2 NOT NULL,
    disable_reason   NVARCHAR(255) COLLATE Latin1_General_100_BIN2,
    announced        INTEGER NOT NULL,
    first_message    NVARCHAR(36),
    counted_until_us BIGINT,
    counted_us       BIGINT,
    notice_stage     BIGINT,
    last_failure     NVARCHAR(1000),
    PRIMARY KEY (scope, destination)
);
---
-- The table exists already, unless a baseline has skipped it. Older workers ignore the new columns.
IF COL_LENGTH(N'{endpoint}', N'notice_stage') IS NULL ALTER TABLE {endpoint} ADD notice_stage BIGINT NULL, last_failure NVARCHAR(1000) NULL;
