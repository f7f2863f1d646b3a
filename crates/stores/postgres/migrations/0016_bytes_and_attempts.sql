-- Dead letters by key.
--- outside idx_outbox_dead_key
CREATE INDEX CONCURRENTLY IF NOT EXISTS idx_outbox_dead_key ON {outbox} (key COLLATE "C", sequence) WHERE state = 'dead';
---
-- Nullable and without a default: no row is rewritten, and older workers and pull clients go on. Safe to run again.
ALTER TABLE {outbox}
    ADD COLUMN IF NOT EXISTS payload_bytes BYTEA,
    ADD COLUMN IF NOT EXISTS content_type VARCHAR(255),
    ADD COLUMN IF NOT EXISTS failed_attempts TEXT;
---
ALTER TABLE {inbox}
    ADD COLUMN IF NOT EXISTS payload_bytes BYTEA,
    ADD COLUMN IF NOT EXISTS content_type VARCHAR(255);
---
-- A role with rights on single columns gets those of `payload` and `last_error` on the columns that go with them.
DO $$
DECLARE
    statement TEXT;
BEGIN
    FOR statement IN
        SELECT format('GRANT %s (%I) ON %s TO %s', a.privilege_type, added.attname, added.attrelid::regclass,
                      CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END)
          FROM (VALUES ('payload', 'payload_bytes'), ('payload', 'content_type'), ('last_error', 'failed_attempts')) AS pair(model, name)
          JOIN pg_attribute added ON added.attname = pair.name AND added.attrelid IN ('{outbox}'::regclass, '{inbox}'::regclass)
          JOIN pg_attribute model ON model.attname = pair.model AND model.attrelid = added.attrelid
         CROSS JOIN LATERAL aclexplode(model.attacl) AS a
    LOOP
        EXECUTE statement;
    END LOOP;
END
$$;
