-- Takes at most `batch` messages of a source, at most one per aggregate, for `lease_ms`. This is one text with a transaction of its own:
-- run it outside of yours. Claims of one source take turns. Error 51000 means that your turn did not come within 10 seconds: wait, then
-- claim again.
SET NOCOUNT, XACT_ABORT ON;
-- A pooled session keeps the level of its last user, and READPAST is an error under SNAPSHOT and SERIALIZABLE.
SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
DECLARE @queuebox_lock INT;
-- These hold only ids, because a column of text would not have the collation of the table.
DECLARE @queuebox_busy TABLE (id UNIQUEIDENTIFIER);
DECLARE @queuebox_seen TABLE (id UNIQUEIDENTIFIER);
DECLARE @queuebox_chosen TABLE (id UNIQUEIDENTIFIER PRIMARY KEY);
DECLARE @queuebox_claimed TABLE (id UNIQUEIDENTIFIER PRIMARY KEY);
BEGIN TRANSACTION;
EXEC @queuebox_lock = sp_getapplock @Resource = :source, @LockMode = 'Exclusive', @LockOwner = 'Transaction', @LockTimeout = 10000;
IF @queuebox_lock < 0
BEGIN
    ROLLBACK TRANSACTION;
    SET NOCOUNT, XACT_ABORT OFF;
    THROW 51000, 'other workers are claiming messages of this source: wait, then claim again', 1;
END;

-- The README explains the steps.
DECLARE @queuebox_now DATETIME2 = SYSUTCDATETIME();
DECLARE @queuebox_has_index INT = (SELECT COUNT(*) FROM sys.indexes WHERE object_id = OBJECT_ID(LTRIM(N' inbox'))
                                      AND LEFT(name, 24) = N'idx_inbox_pull_aggregate');
DECLARE @queuebox_sample DATETIME2, @queuebox_last DATETIME2, @queuebox_behind INT;
SELECT @queuebox_sample = MIN(scheduled_at), @queuebox_behind = CASE WHEN COUNT(*) = :cand_limit THEN @queuebox_has_index * COUNT(*) ELSE 0 END
  FROM (SELECT TOP (:cand_limit) scheduled_at FROM inbox
         WHERE source = :source AND consumption = 'pull' AND state = N'pending' AND scheduled_at <= @queuebox_now ORDER BY scheduled_at) front;
SELECT @queuebox_last = MAX(scheduled_at) FROM inbox
 WHERE source = :source AND consumption = 'pull' AND state = N'pending' AND scheduled_at <= @queuebox_now;
-- In two steps, because DATEADD takes only 32 bits.
DECLARE @queuebox_offset BIGINT = RAND() * DATEDIFF_BIG(MILLISECOND, @queuebox_sample, @queuebox_last);
SET @queuebox_sample = DATEADD(MILLISECOND, CAST(@queuebox_offset % 60000 AS INT),
                               DATEADD(MINUTE, CAST(@queuebox_offset / 60000 AS INT), @queuebox_sample));

-- Leases are read first and once, so that a message which is released meanwhile is not overtaken.
INSERT INTO @queuebox_busy (id)
SELECT id FROM inbox WHERE source = :source AND consumption = 'pull' AND state = N'processing' AND lease_expires_at > @queuebox_now
UNION ALL
SELECT id FROM inbox WHERE source = :source AND consumption = 'pull' AND state = N'dead' AND lease_expires_at > @queuebox_now;

INSERT INTO @queuebox_seen (id)
SELECT TOP (:cand_limit) id FROM inbox
 WHERE source = :source AND consumption = 'pull' AND state = N'processing' AND lease_expires_at <= @queuebox_now
 ORDER BY lease_expires_at;

-- The aggregate of an ended lease may have an earlier message.
IF @queuebox_has_index = 1
    INSERT INTO @queuebox_seen (id)
    SELECT head.id FROM @queuebox_seen s JOIN inbox i WITH (FORCESEEK) ON i.id = s.id CROSS APPLY (
        SELECT TOP (1) due.id FROM inbox due
         WHERE due.source = :source AND due.consumption = 'pull' AND due.state = N'pending' AND due.scheduled_at <= @queuebox_now
           AND due.aggregate_id = i.aggregate_id
         ORDER BY due.scheduled_at, due.created_at, due.id) head;

INSERT INTO @queuebox_seen (id)
SELECT TOP (:cand_limit) due.id FROM inbox due
 WHERE due.source = :source AND due.consumption = 'pull' AND due.state = N'pending' AND due.scheduled_at <= @queuebox_now
   AND (@queuebox_has_index = 1
        OR NOT EXISTS (SELECT 1 FROM @queuebox_busy b JOIN inbox i WITH (FORCESEEK) ON i.id = b.id WHERE i.aggregate_id = due.aggregate_id))
 ORDER BY due.scheduled_at, due.created_at, due.id;

-- Each gap begins with the first aggregate of all, or with the first one behind a busy aggregate.
IF @queuebox_behind > 0
BEGIN
    WITH due AS (
        SELECT id, aggregate_id, scheduled_at, created_at FROM inbox
         WHERE source = :source AND consumption = 'pull' AND state = N'pending' AND scheduled_at <= @queuebox_now
    ), others AS (
        SELECT aggregate_id FROM (SELECT TOP (@queuebox_behind) aggregate_id FROM due WHERE aggregate_id IS NOT NULL ORDER BY aggregate_id) lowest
        UNION
        SELECT (SELECT MIN(due.aggregate_id) FROM due WHERE due.aggregate_id > i.aggregate_id)
          FROM @queuebox_busy b JOIN inbox i WITH (FORCESEEK) ON i.id = b.id
        UNION
        SELECT aggregate_id FROM (SELECT TOP (@queuebox_behind) aggregate_id FROM due WHERE scheduled_at >= @queuebox_sample ORDER BY scheduled_at) sampled
    )
    INSERT INTO @queuebox_seen (id)
    SELECT head.id FROM others o CROSS APPLY (
        SELECT TOP (1) id FROM due WHERE due.aggregate_id = o.aggregate_id ORDER BY scheduled_at, created_at, id) head
    UNION ALL
    SELECT id FROM (SELECT TOP (@queuebox_behind) id FROM due WHERE aggregate_id IS NULL ORDER BY scheduled_at, created_at, id) loose;
END;

-- An aggregate may have an ended lease that is not among the first ones.
INSERT INTO @queuebox_seen (id)
SELECT id FROM inbox
 WHERE source = :source AND consumption = 'pull' AND state = N'processing'
   AND aggregate_id IN (SELECT i.aggregate_id FROM @queuebox_seen s JOIN inbox i WITH (FORCESEEK) ON i.id = s.id);

INSERT INTO @queuebox_chosen (id)
SELECT TOP (:batch) heads.id
  FROM (SELECT i.id, i.aggregate_id, i.scheduled_at, i.created_at,
               ROW_NUMBER() OVER (PARTITION BY i.aggregate_id, CASE WHEN i.aggregate_id IS NULL THEN i.id END
                                  ORDER BY i.scheduled_at, i.created_at, i.id) AS place,
               MAX(s.is_busy) OVER (PARTITION BY i.aggregate_id, CASE WHEN i.aggregate_id IS NULL THEN i.id END) AS is_busy
          FROM (SELECT id, 0 AS is_busy FROM @queuebox_seen UNION ALL SELECT id, 1 FROM @queuebox_busy) s
          JOIN inbox i WITH (FORCESEEK) ON i.id = s.id) heads
 WHERE heads.place = 1 AND heads.is_busy = 0
 ORDER BY heads.scheduled_at, heads.created_at, heads.id;

-- Rows that others hold are passed over. The whole condition is repeated on the newest version of the row.
UPDATE i
   SET state = N'processing',
       crashes = i.crashes + CASE WHEN i.state = N'processing' AND i.claim_token IS NOT NULL THEN 1 ELSE 0 END,
       claim_token = NEWID(),
       claimed_at = SYSUTCDATETIME(),
       lease_expires_at = DATEADD(MILLISECOND, :lease_ms, SYSUTCDATETIME())
OUTPUT inserted.id INTO @queuebox_claimed (id)
  FROM inbox i WITH (FORCESEEK, ROWLOCK, READPAST, READCOMMITTEDLOCK)
  JOIN @queuebox_chosen chosen ON chosen.id = i.id
 WHERE i.consumption = 'pull'
   AND (i.state = N'pending' AND i.scheduled_at <= SYSUTCDATETIME()
        OR i.state = N'processing' AND i.lease_expires_at <= SYSUTCDATETIME());

SELECT i.id, i.source, i.idempotency_key, i.aggregate_id, i.event_type, i.payload, i.headers, i.correlation_id, i.consumption,
       i.crashes, i.trace_parent, i.topic,
       i.state, i.created_at, i.processed_at, i.scheduled_at, i.attempt, i.last_error, i.claimed_at, i.lease_expires_at, i.claim_token
  FROM inbox i WITH (FORCESEEK)
  JOIN @queuebox_claimed claimed ON claimed.id = i.id;
COMMIT TRANSACTION;
SET NOCOUNT, XACT_ABORT OFF;
