-- For tests only. Generated from the migrations by clients/sql/testing/generate.
CREATE SEQUENCE IF NOT EXISTS outbox_sequence_seq AS BIGINT CACHE 1;
CREATE TABLE IF NOT EXISTS outbox (
    id UUID NOT NULL DEFAULT encode(set_bit(set_bit( overlay(uuid_send(gen_random_uuid()) PLACING substring(int8send((extract(epoch FROM clock_timestamp()) * 1000)::bigint) FROM 3) FROM 1 FOR 6), 52, 1), 53, 1), 'hex')::uuid PRIMARY KEY,
    topic VARCHAR(255) NOT NULL,
    key VARCHAR(255),
    payload JSONB NOT NULL,
    headers JSONB NOT NULL DEFAULT '{}',
    aggregate_type VARCHAR(255),
    state VARCHAR(50) NOT NULL DEFAULT 'pending' CHECK (state IN ('pending', 'processing', 'sent', 'dead')),
    attempt INTEGER NOT NULL DEFAULT 0,
    max_attempts INTEGER,
    scheduled_at TIMESTAMPTZ NOT NULL DEFAULT CURRENT_TIMESTAMP,
    created_at TIMESTAMPTZ NOT NULL DEFAULT CURRENT_TIMESTAMP,
    updated_at TIMESTAMPTZ NOT NULL DEFAULT CURRENT_TIMESTAMP,
    claimed_at TIMESTAMPTZ,
    lease_expires_at TIMESTAMPTZ,
    claim_token UUID,
    last_error TEXT,
    sequence BIGINT NOT NULL DEFAULT nextval('outbox_sequence_seq'),
    destination VARCHAR(255),
    parent_id UUID,
    trace_parent VARCHAR(64),
    crashes INTEGER NOT NULL DEFAULT 0,
    payload_bytes BYTEA,
    content_type VARCHAR(255),
    failed_attempts TEXT,
    first_due_at TIMESTAMPTZ
) WITH (fillfactor = 50);
ALTER SEQUENCE outbox_sequence_seq OWNED BY outbox.sequence;
CREATE INDEX IF NOT EXISTS idx_outbox_pending ON outbox (sequence) WHERE state = 'pending';
CREATE INDEX IF NOT EXISTS idx_outbox_later ON outbox (scheduled_at) WHERE state = 'pending' AND scheduled_at > created_at;
CREATE INDEX IF NOT EXISTS idx_outbox_processing ON outbox (lease_expires_at) WHERE state = 'processing';
CREATE INDEX IF NOT EXISTS idx_outbox_dead ON outbox (updated_at) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS idx_outbox_dead_created ON outbox (created_at, id) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS idx_outbox_parent ON outbox (parent_id) WHERE parent_id IS NOT NULL;
CREATE TABLE IF NOT EXISTS inbox (
    id UUID NOT NULL DEFAULT gen_random_uuid() PRIMARY KEY,
    source VARCHAR(255) NOT NULL,
    idempotency_key VARCHAR(255) NOT NULL,
    aggregate_id VARCHAR(255),
    event_type VARCHAR(255),
    payload JSONB NOT NULL,
    headers JSONB NOT NULL DEFAULT '{}',
    correlation_id VARCHAR(128),
    consumption VARCHAR(4) NOT NULL DEFAULT 'push' CHECK (consumption IN ('push', 'pull')),
    state VARCHAR(50) NOT NULL DEFAULT 'pending' CHECK (state IN ('pending', 'processing', 'processed', 'dead')),
    created_at TIMESTAMPTZ NOT NULL DEFAULT CURRENT_TIMESTAMP,
    processed_at TIMESTAMPTZ,
    scheduled_at TIMESTAMPTZ NOT NULL DEFAULT CURRENT_TIMESTAMP,
    attempt INT NOT NULL DEFAULT 0,
    last_error TEXT,
    claimed_at TIMESTAMPTZ,
    lease_expires_at TIMESTAMPTZ,
    claim_token UUID,
    trace_parent VARCHAR(64),
    crashes INTEGER NOT NULL DEFAULT 0,
    topic VARCHAR(255),
    CONSTRAINT uq_inbox_source_idempotency UNIQUE (source, idempotency_key),
    payload_bytes BYTEA,
    content_type VARCHAR(255)
);
CREATE INDEX IF NOT EXISTS idx_inbox_push_pending ON inbox (scheduled_at, created_at, id) WHERE consumption = 'push' AND state = 'pending';
CREATE INDEX IF NOT EXISTS idx_inbox_state_created ON inbox (state, created_at);
CREATE INDEX IF NOT EXISTS idx_inbox_pull_pending ON inbox (source, scheduled_at, created_at, id) WHERE consumption = 'pull' AND state = 'pending';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_busy ON inbox (source, aggregate_id, lease_expires_at) WHERE consumption = 'pull' AND state = 'processing';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_expired ON inbox (source, lease_expires_at) WHERE consumption = 'pull' AND state = 'processing';
CREATE INDEX IF NOT EXISTS idx_outbox_dead_key ON outbox (key COLLATE "C", sequence) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_aggregate ON inbox (source, hashtextextended(coalesce(aggregate_id, id::text), 0), scheduled_at, created_at, id) INCLUDE (aggregate_id) WHERE consumption = 'pull' AND state = 'pending';
CREATE INDEX IF NOT EXISTS idx_inbox_pull_blocked ON inbox (source, aggregate_id, lease_expires_at) WHERE consumption = 'pull' AND state = 'dead' AND lease_expires_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_outbox_key ON outbox (key COLLATE "C", (CASE WHEN parent_id IS NOT NULL AND strpos(destination, '/') > 0 THEN hashtext(destination) | -2147483648 ELSE 0 END), sequence, coalesce(hashtext(destination), -2147483648), coalesce(hashtext(destination), 2147483647)) WHERE state = 'pending'
