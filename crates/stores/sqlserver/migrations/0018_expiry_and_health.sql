-- Nullable and without a default: no row is rewritten, and older workers go on.
IF COL_LENGTH(N'{outbox}', N'first_due_at') IS NULL ALTER TABLE {outbox} ADD first_due_at DATETIME2 NULL;
---
IF COL_LENGTH(N'{worker}', N'health') IS NULL ALTER TABLE {worker} ADD health NVARCHAR(MAX) NULL;
---
-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.
IF OBJECT_ID(N'{endpoint}') IS NULL CREATE TABLE {endpoint} (
    scope          NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    destination    NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    url_digest     NVARCHAR(64) COLLATE Latin1_General_100_BIN2 NOT NULL,
    first_error    NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    failing_since  DATETIME2 NOT NULL,
    notice_id      NVARCHAR(36) COLLATE Latin1_General_100_BIN2 NOT NULL,
    disable_reason NVARCHAR(255) COLLATE Latin1_General_100_BIN2,
    announced      INTEGER NOT NULL,
    PRIMARY KEY (scope, destination)
);
