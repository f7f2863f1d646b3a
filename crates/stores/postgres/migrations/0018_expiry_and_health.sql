-- Nullable and without a default: no row is rewritten, and older workers go on.
ALTER TABLE {outbox} ADD COLUMN IF NOT EXISTS first_due_at TIMESTAMPTZ;
---
-- A role with rights on single columns gets those of `last_error` on the new one.
DO $$
DECLARE
    statement TEXT;
BEGIN
    FOR statement IN
        SELECT format('GRANT %s (first_due_at) ON %s TO %s', a.privilege_type, model.attrelid::regclass,
                      CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END)
          FROM pg_attribute model CROSS JOIN LATERAL aclexplode(model.attacl) AS a
         WHERE model.attname = 'last_error' AND model.attrelid = '{outbox}'::regclass
    LOOP
        EXECUTE statement;
    END LOOP;
END
$$;
---
ALTER TABLE {worker} ADD COLUMN IF NOT EXISTS health TEXT;
---
-- Customers' endpoints whose attempts fail. `scope` is the name of the outbox.
CREATE TABLE IF NOT EXISTS {endpoint} (
    scope          VARCHAR(255) NOT NULL,
    destination    VARCHAR(255) NOT NULL,
    url_digest     VARCHAR(64) NOT NULL,
    first_error    VARCHAR(255) NOT NULL,
    failing_since  TIMESTAMPTZ NOT NULL,
    notice_id      VARCHAR(36) NOT NULL,
    disable_reason VARCHAR(255),
    announced      INTEGER NOT NULL,
    PRIMARY KEY (scope, destination)
);
