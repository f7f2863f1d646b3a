-- In the index of keys, the copies for each endpoint get a range of their own. Its number is negative, and that of all other rows
-- is 0. Older workers go on, but sort the waiting rows of each key that they read. Each statement is safe to run again.
--- outside idx_outbox_key_21
CREATE INDEX CONCURRENTLY IF NOT EXISTS idx_outbox_key_21 ON {outbox} (key COLLATE "C",
    (CASE WHEN parent_id IS NOT NULL AND strpos(destination, '/') > 0 THEN hashtext(destination) | -2147483648 ELSE 0 END), sequence,
    coalesce(hashtext(destination), -2147483648), coalesce(hashtext(destination), 2147483647)) WHERE state = 'pending';
--- outside
-- An index of this name may belong to another table.
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass('{schema}idx_outbox_key') AND indrelid = '{outbox}'::regclass) THEN
        ALTER INDEX {schema}idx_outbox_key RENAME TO idx_outbox_key_15;
    END IF;
END
$$;
--- outside
DROP INDEX CONCURRENTLY IF EXISTS {schema}idx_outbox_key_15;
---
DO $$
BEGIN
    IF to_regclass('{schema}idx_outbox_key') IS NULL THEN
        ALTER INDEX {schema}idx_outbox_key_21 RENAME TO idx_outbox_key;
    END IF;
END
$$;
