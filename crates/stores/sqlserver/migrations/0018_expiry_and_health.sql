-- Nullable and without a default: no row is rewritten, and older workers go on.
IF COL_LENGTH(N'{outbox}', N'first_due_at') IS NULL ALTER TABLE {outbox} ADD first_due_at DATETIME2 NULL;
---
IF COL_LENGTH(N'{worker}', N'health') IS NULL ALTER TABLE {worker} ADD health NVARCHAR(MAX) NULL;
