-- Dead letters by key.
CREATE INDEX IF NOT EXISTS idx_outbox_dead_key ON {outbox} ({o.key}, {o.sequence}) WHERE {o.state} = 'dead'
---
-- Nullable and without a default: no row is rewritten, and older workers and pull clients go on.
ALTER TABLE {outbox} ADD COLUMN payload_bytes BLOB
---
ALTER TABLE {outbox} ADD COLUMN content_type TEXT
---
ALTER TABLE {outbox} ADD COLUMN failed_attempts TEXT
---
ALTER TABLE {inbox} ADD COLUMN payload_bytes BLOB
---
ALTER TABLE {inbox} ADD COLUMN content_type TEXT
