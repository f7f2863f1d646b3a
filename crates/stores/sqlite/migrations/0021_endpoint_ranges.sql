-- In the index of keys, the copies for each endpoint get a range of their own. Older workers go on, but sort the waiting rows of
-- each key that they read.
DROP INDEX IF EXISTS idx_outbox_key
---
CREATE INDEX idx_outbox_key ON {outbox} ({o.key},
    (CASE WHEN {o.parent_id} IS NOT NULL AND instr({o.destination}, '/') > 0 THEN {o.destination} ELSE '' END),
    {o.sequence}, {o.destination}) WHERE {o.state} = 'pending'
