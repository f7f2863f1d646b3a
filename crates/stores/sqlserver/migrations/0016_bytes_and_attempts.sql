-- Dead letters by key.
--- outside idx_outbox_dead_key
IF NOT EXISTS (SELECT 1 FROM sys.indexes WHERE object_id = OBJECT_ID(N'{outbox}') AND name = N'idx_outbox_dead_key')
CREATE INDEX idx_outbox_dead_key ON {outbox} ({o.key}, sequence) WHERE state = N'dead'
  WITH (ONLINE = ON) --if online
;
---
-- Nullable and without a default: no row is rewritten, and older workers and pull clients go on.
IF COL_LENGTH(N'{outbox}', N'payload_bytes') IS NULL ALTER TABLE {outbox} ADD payload_bytes VARBINARY(MAX) NULL;
---
IF COL_LENGTH(N'{outbox}', N'content_type') IS NULL ALTER TABLE {outbox} ADD content_type NVARCHAR(255) NULL;
---
IF COL_LENGTH(N'{outbox}', N'failed_attempts') IS NULL ALTER TABLE {outbox} ADD failed_attempts NVARCHAR(MAX) NULL;
---
IF COL_LENGTH(N'{inbox}', N'payload_bytes') IS NULL ALTER TABLE {inbox} ADD payload_bytes VARBINARY(MAX) NULL;
---
IF COL_LENGTH(N'{inbox}', N'content_type') IS NULL ALTER TABLE {inbox} ADD content_type NVARCHAR(255) NULL;
