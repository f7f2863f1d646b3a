-- For tests only. Generated from the migrations by clients/sql/testing/generate.
CREATE TABLE IF NOT EXISTS outbox (
    row_no INTEGER PRIMARY KEY AUTOINCREMENT,
    id TEXT NOT NULL DEFAULT (lower(hex(randomblob(4)) || '-' || hex(randomblob(2)) || '-4' || substr(hex(randomblob(2)), 2) || '-' || substr('89ab', 1 + (abs(random()) % 4), 1) || substr(hex(randomblob(2)), 2) || '-' || hex(randomblob(6)))) COLLATE NOCASE UNIQUE CONSTRAINT "an id is a UUID with hyphens" CHECK (id LIKE '________-____-____-____-____________' AND id NOT GLOB '*[^-0-9a-fA-F]*' AND length(replace(id, '-', '')) = 32),
    topic TEXT NOT NULL CHECK (length(topic) <= 255),
    key TEXT CHECK (length(key) <= 255),
    payload TEXT NOT NULL CONSTRAINT "it must be JSON" CHECK (json_valid(payload)),
    headers TEXT NOT NULL DEFAULT '{}' CONSTRAINT "it must be JSON" CHECK (json_valid(headers)),
    aggregate_type TEXT CHECK (length(aggregate_type) <= 255),
    state TEXT NOT NULL DEFAULT 'pending' CONSTRAINT "a state is pending, processing, sent or dead" CHECK (state IN ('pending', 'processing', 'sent', 'dead')),
    attempt INTEGER NOT NULL DEFAULT 0,
    max_attempts INTEGER,
    scheduled_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')) CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (scheduled_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(scheduled_at, 1, 19))) IS substr(scheduled_at, 1, 19)),
    created_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')) CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (created_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(created_at, 1, 19))) IS substr(created_at, 1, 19)),
    updated_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')) CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (updated_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(updated_at, 1, 19))) IS substr(updated_at, 1, 19)),
    claimed_at TEXT CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (claimed_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(claimed_at, 1, 19))) IS substr(claimed_at, 1, 19)),
    lease_expires_at TEXT CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (lease_expires_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(lease_expires_at, 1, 19))) IS substr(lease_expires_at, 1, 19)),
    claim_token TEXT COLLATE NOCASE,
    last_error TEXT,
    parent_sequence INTEGER,
    sequence INTEGER GENERATED ALWAYS AS (COALESCE(parent_sequence, row_no)) STORED,
    destination TEXT CHECK (length(destination) <= 255),
    parent_id TEXT COLLATE NOCASE,
    trace_parent TEXT CHECK (length(trace_parent) <= 64),
    crashes INTEGER NOT NULL DEFAULT 0,
    payload_bytes BLOB,
    content_type TEXT,
    failed_attempts TEXT,
    first_due_at TEXT
);
CREATE INDEX IF NOT EXISTS idx_outbox_pending ON outbox (sequence) WHERE state = 'pending';
CREATE INDEX IF NOT EXISTS idx_outbox_later ON outbox (scheduled_at) WHERE state = 'pending' AND scheduled_at > created_at;
CREATE INDEX IF NOT EXISTS idx_outbox_processing ON outbox (lease_expires_at) WHERE state = 'processing';
CREATE INDEX IF NOT EXISTS idx_outbox_dead ON outbox (updated_at) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS idx_outbox_dead_created ON outbox (created_at, id) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS idx_outbox_parent ON outbox (parent_id) WHERE parent_id IS NOT NULL;
CREATE TABLE IF NOT EXISTS inbox (
    id TEXT NOT NULL DEFAULT (lower(hex(randomblob(4)) || '-' || hex(randomblob(2)) || '-4' || substr(hex(randomblob(2)), 2) || '-' || substr('89ab', 1 + (abs(random()) % 4), 1) || substr(hex(randomblob(2)), 2) || '-' || hex(randomblob(6)))) COLLATE NOCASE PRIMARY KEY CONSTRAINT "an id is a UUID with hyphens" CHECK (id LIKE '________-____-____-____-____________' AND id NOT GLOB '*[^-0-9a-fA-F]*' AND length(replace(id, '-', '')) = 32),
    source TEXT NOT NULL CHECK (length(source) <= 255),
    idempotency_key TEXT NOT NULL CHECK (length(idempotency_key) <= 255),
    aggregate_id TEXT CHECK (length(aggregate_id) <= 255),
    event_type TEXT CHECK (length(event_type) <= 255),
    payload TEXT NOT NULL CONSTRAINT "it must be JSON" CHECK (json_valid(payload)),
    headers TEXT NOT NULL DEFAULT '{}' CONSTRAINT "it must be JSON" CHECK (json_valid(headers)),
    correlation_id TEXT CHECK (length(correlation_id) <= 128),
    consumption TEXT NOT NULL DEFAULT 'push' CHECK (consumption IN ('push', 'pull')),
    state TEXT NOT NULL DEFAULT 'pending' CONSTRAINT "a state is pending, processing, processed or dead" CHECK (state IN ('pending', 'processing', 'processed', 'dead')),
    created_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')) CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (created_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(created_at, 1, 19))) IS substr(created_at, 1, 19)),
    processed_at TEXT CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (processed_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(processed_at, 1, 19))) IS substr(processed_at, 1, 19)),
    scheduled_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')) CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (scheduled_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(scheduled_at, 1, 19))) IS substr(scheduled_at, 1, 19)),
    attempt INTEGER NOT NULL DEFAULT 0,
    last_error TEXT,
    claimed_at TEXT CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (claimed_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(claimed_at, 1, 19))) IS substr(claimed_at, 1, 19)),
    lease_expires_at TEXT CONSTRAINT "a time is written YYYY-MM-DDThh:mm:ss.ffffffZ, in UTC" CHECK (lease_expires_at GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9].[0-9][0-9][0-9][0-9][0-9][0-9]Z' AND strftime('%Y-%m-%dT%H:%M:%S', julianday(substr(lease_expires_at, 1, 19))) IS substr(lease_expires_at, 1, 19)),
    claim_token TEXT COLLATE NOCASE,
    trace_parent TEXT CHECK (length(trace_parent) <= 64),
    crashes INTEGER NOT NULL DEFAULT 0,
    topic TEXT CHECK (length(topic) <= 255),
    payload_bytes BLOB,
    content_type TEXT
);
CREATE UNIQUE INDEX IF NOT EXISTS uq_inbox_source_idempotency ON inbox (source, idempotency_key);
CREATE INDEX IF NOT EXISTS idx_inbox_push_pending ON inbox (scheduled_at, created_at, id) WHERE consumption = 'push' AND state = 'pending';
CREATE INDEX IF NOT EXISTS idx_inbox_state_created ON inbox (state, created_at);
CREATE INDEX IF NOT EXISTS idx_inbox_pull_pending ON inbox (source, scheduled_at, created_at, id) WHERE consumption = 'pull' AND state = 'pending';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_busy ON inbox (source, aggregate_id, lease_expires_at) WHERE consumption = 'pull' AND state = 'processing';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_expired ON inbox (source, lease_expires_at) WHERE consumption = 'pull' AND state = 'processing';
CREATE INDEX IF NOT EXISTS idx_inbox_dead_created ON inbox (state, created_at, id) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS idx_outbox_dead_key ON outbox (key, sequence) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_aggregate ON inbox (source, aggregate_id, scheduled_at, created_at, id) WHERE consumption = 'pull' AND state = 'pending';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_blocked ON inbox (source, aggregate_id, lease_expires_at) WHERE consumption = 'pull' AND state = 'dead' AND lease_expires_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_outbox_key ON outbox (key, (CASE WHEN parent_id IS NOT NULL AND instr(destination, '/') > 0 THEN destination ELSE '' END), sequence, destination) WHERE state = 'pending'
