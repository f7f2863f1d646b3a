-- The whole schema of version 14 for a database without QueueBox tables (contract 2.1 to 2.3, 2.7).
--
-- Rows lie in the order of their sequence, as they are read, and not in that of their random ids: each insert would touch another page
-- otherwise. The clustered key is part of every other index, so these are in the order of `(…, sequence, id)` as well.
--
-- Without a statement that needs thousands of locks the server never locks a whole table; the option makes sure of it.
CREATE SEQUENCE {sequence} AS BIGINT START WITH 1 INCREMENT BY 1;
---
CREATE TABLE {outbox} (
    id               UNIQUEIDENTIFIER NOT NULL DEFAULT NEWID(),
    topic            NVARCHAR(255)    NOT NULL,
    {o.key}          NVARCHAR(255)    COLLATE Latin1_General_100_BIN2,
    payload          NVARCHAR(MAX)    NOT NULL,
    headers          NVARCHAR(MAX)    NOT NULL DEFAULT N'{}',
    aggregate_type   NVARCHAR(255),
    state            NVARCHAR(50)     NOT NULL DEFAULT N'pending',
    attempt          INT              NOT NULL DEFAULT 0,
    max_attempts     INT,
    scheduled_at     DATETIME2        NOT NULL DEFAULT SYSUTCDATETIME(),
    created_at       DATETIME2        NOT NULL DEFAULT SYSUTCDATETIME(),
    updated_at       DATETIME2        NOT NULL DEFAULT SYSUTCDATETIME(),
    claimed_at       DATETIME2,
    lease_expires_at DATETIME2,
    claim_token      UNIQUEIDENTIFIER,
    last_error       NVARCHAR(MAX),
    sequence         BIGINT           NOT NULL DEFAULT (NEXT VALUE FOR {sequence}),
    destination      NVARCHAR(255)    COLLATE Latin1_General_100_BIN2,
    parent_id        UNIQUEIDENTIFIER,
    trace_parent     NVARCHAR(64),
    crashes          INT              NOT NULL DEFAULT 0,
    CONSTRAINT pk_outbox PRIMARY KEY NONCLUSTERED (id),
    CONSTRAINT ck_outbox_state CHECK (state IN (N'pending', N'processing', N'sent', N'dead'))
);
---
ALTER TABLE {outbox} SET (LOCK_ESCALATION = DISABLE);
---
CREATE UNIQUE CLUSTERED INDEX cx_outbox ON {outbox} (sequence, id);
---
CREATE INDEX idx_outbox_pending ON {outbox} (sequence) WHERE state = N'pending';
---
CREATE INDEX idx_outbox_key ON {outbox} ({o.key}, sequence) INCLUDE (destination) WHERE state = N'pending';
---
CREATE INDEX idx_outbox_later ON {outbox} (scheduled_at, id) INCLUDE (created_at) WHERE state = N'pending';
---
CREATE INDEX idx_outbox_processing ON {outbox} (lease_expires_at) WHERE state = N'processing';
---
CREATE INDEX idx_outbox_state_updated ON {outbox} (state, updated_at);
---
CREATE INDEX idx_outbox_parent ON {outbox} (parent_id) WHERE parent_id IS NOT NULL;
---
CREATE TABLE {inbox} (
    id               UNIQUEIDENTIFIER NOT NULL DEFAULT NEWID(),
    source           NVARCHAR(255)    COLLATE Latin1_General_100_BIN2 NOT NULL,
    idempotency_key  NVARCHAR(255)    COLLATE Latin1_General_100_BIN2 NOT NULL,
    aggregate_id     NVARCHAR(255)    COLLATE Latin1_General_100_BIN2,
    event_type       NVARCHAR(255),
    payload          NVARCHAR(MAX)    NOT NULL,
    headers          NVARCHAR(MAX)    NOT NULL DEFAULT N'{}',
    correlation_id   NVARCHAR(128),
    consumption      VARCHAR(4)       NOT NULL DEFAULT 'push',
    state            NVARCHAR(50)     NOT NULL DEFAULT N'pending',
    created_at       DATETIME2        NOT NULL DEFAULT SYSUTCDATETIME(),
    processed_at     DATETIME2,
    scheduled_at     DATETIME2        NOT NULL DEFAULT SYSUTCDATETIME(),
    attempt          INT              NOT NULL DEFAULT 0,
    last_error       NVARCHAR(MAX),
    claimed_at       DATETIME2,
    lease_expires_at DATETIME2,
    claim_token      UNIQUEIDENTIFIER,
    trace_parent     NVARCHAR(64),
    crashes          INT              NOT NULL DEFAULT 0,
    topic            NVARCHAR(255),
    CONSTRAINT pk_inbox PRIMARY KEY NONCLUSTERED (id),
    CONSTRAINT uq_inbox_source_idempotency UNIQUE NONCLUSTERED (source, idempotency_key),
    CONSTRAINT ck_inbox_state CHECK (state IN (N'pending', N'processing', N'processed', N'dead')),
    CONSTRAINT ck_inbox_consumption CHECK (consumption IN ('push', 'pull'))
);
---
ALTER TABLE {inbox} SET (LOCK_ESCALATION = DISABLE);
---
CREATE UNIQUE CLUSTERED INDEX cx_inbox ON {inbox} (created_at, id);
---
CREATE INDEX idx_inbox_push_pending ON {inbox} (scheduled_at, created_at, id) WHERE consumption = 'push' AND state = N'pending';
---
CREATE INDEX idx_inbox_state_created ON {inbox} (state, created_at);
---
CREATE INDEX idx_inbox_pull_pending ON {inbox} (source, scheduled_at, created_at, id) WHERE consumption = 'pull' AND state = N'pending';
---
CREATE INDEX idx_inbox_pull_busy ON {inbox} (source, aggregate_id, lease_expires_at) WHERE consumption = 'pull' AND state = N'processing';
---
CREATE INDEX idx_inbox_pull_expired ON {inbox} (source, lease_expires_at) WHERE consumption = 'pull' AND state = N'processing';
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
