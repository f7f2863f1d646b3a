--- outside idx_outbox_pending
CREATE INDEX idx_outbox_pending ON {outbox} (sequence) WHERE state = N'pending'
  WITH (ONLINE = ON) --if online
;
--- outside idx_outbox_key
CREATE INDEX idx_outbox_key ON {outbox} ({o.key}, sequence) INCLUDE (destination) WHERE state = N'pending'
  WITH (ONLINE = ON) --if online
;
--- outside idx_outbox_later
CREATE INDEX idx_outbox_later ON {outbox} (scheduled_at, id) INCLUDE (created_at) WHERE state = N'pending'
  WITH (ONLINE = ON) --if online
;
--- outside idx_outbox_processing
CREATE INDEX idx_outbox_processing ON {outbox} (lease_expires_at) WHERE state = N'processing'
  WITH (ONLINE = ON) --if online
;
--- outside idx_inbox_push_pending
CREATE INDEX idx_inbox_push_pending ON {inbox} (scheduled_at, created_at, id) WHERE consumption = 'push' AND state = N'pending'
  WITH (ONLINE = ON) --if online
;
---
ALTER TABLE {outbox} SET (LOCK_ESCALATION = DISABLE);
---
ALTER TABLE {inbox} SET (LOCK_ESCALATION = DISABLE);
---
CREATE TABLE {worker} (
    worker           NVARCHAR(255)    COLLATE Latin1_General_100_BIN2 NOT NULL PRIMARY KEY,
    token            UNIQUEIDENTIFIER NOT NULL,
    relay_uid        NVARCHAR(255)    COLLATE Latin1_General_100_BIN2 NOT NULL,
    config           NVARCHAR(255)    COLLATE Latin1_General_100_BIN2 NOT NULL,
    lane_hash        NVARCHAR(255)    COLLATE Latin1_General_100_BIN2 NOT NULL,
    idle             BIT              NOT NULL DEFAULT 0,
    lease_expires_at DATETIME2        NOT NULL
);
---
CREATE TABLE {lane} (
    scope  NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    lane   INT           NOT NULL,
    worker NVARCHAR(255) COLLATE Latin1_General_100_BIN2,
    term   BIGINT        NOT NULL DEFAULT 0,
    PRIMARY KEY (scope, lane),
    CONSTRAINT ck_lane CHECK (lane BETWEEN 0 AND 63)
);
---
-- Destinations that users paused, or let go on again (contract 7.7).
CREATE TABLE {pause} (
    scope       NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    destination NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL,
    paused      BIT           NOT NULL,
    changed_by  NVARCHAR(255) NOT NULL,
    changed_at  DATETIME2     NOT NULL,
    PRIMARY KEY (scope, destination)
);
---
-- The three tables for each user and role that may update the outbox, so that a worker whose user is not the owner can go on.
DECLARE @grants NVARCHAR(MAX) = N'';
SELECT @grants = @grants + N'GRANT SELECT, INSERT, UPDATE, DELETE ON {worker} TO ' + QUOTENAME(p.name)
                         + N'; GRANT SELECT, INSERT, UPDATE, DELETE ON {lane} TO ' + QUOTENAME(p.name)
                         + N'; GRANT SELECT, INSERT, UPDATE, DELETE ON {pause} TO ' + QUOTENAME(p.name)
                         + N'; GRANT SELECT ON {history} TO ' + QUOTENAME(p.name) + N'; '
  FROM sys.database_permissions d
  JOIN sys.database_principals p ON p.principal_id = d.grantee_principal_id
 WHERE d.class = 1 AND d.major_id = OBJECT_ID(N'{outbox}') AND d.permission_name = N'UPDATE' AND d.state IN ('G', 'W');
EXEC (@grants);
