-- Nullable and without a default: no row is rewritten, and older workers go on.
ALTER TABLE {outbox} ADD COLUMN first_due_at TEXT
---
ALTER TABLE {worker} ADD COLUMN health TEXT
