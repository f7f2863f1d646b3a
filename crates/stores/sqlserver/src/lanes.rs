//! Workers and lanes behind their port (contract 2.7, 5.2).
//!
//! Locks are taken in the order: lanes by number, dead owners by name, rows by sequence, own worker. A renewal begins with the worker and passes over
//! rows that are locked.
//!
//! A takeover writes a new token into the dead owner's row. It waits for every statement of the old owner that holds its fence, and makes every
//! later one fail.

use async_trait::async_trait;
use queuebox_core::{
    Fault, LaneSet,
    ports::{
        Fence, Lanes, Scope,
        lanes::{IN_RECOVERY, LaneOwnership, LaneRow, Registration, Take, WorkerRow},
    },
};
use tiberius::Row;

use crate::{
    SqlServerStore,
    error::Error,
    fence_args,
    values::{Args, RowReader, Ticks, json, us},
};

/// Name of the hash and number of lanes.
pub const LANE_HASH: &str = "sha256/64";

/// The end of a lease of `?3` ms that begins now.
pub(crate) const LEASE_END: &str =
    "DATEADD(MILLISECOND, CONVERT(INT, ?3 % 1000), DATEADD(SECOND, CONVERT(INT, ?3 / 1000), SYSUTCDATETIME()))";

/// A worker whose reply was lost registers again with the same name and token.
const REGISTER: &str = "
UPDATE {worker} SET lease_expires_at = {lease_end} WHERE worker = ?1 AND token = ?2 AND lease_expires_at > SYSUTCDATETIME();
INSERT INTO {worker} (worker, token, relay_uid, config, lane_hash, health, lease_expires_at)
SELECT ?1, ?2, ?4, ?5, ?6, ?7, {lease_end} WHERE NOT EXISTS (SELECT 1 FROM {worker} w WHERE w.worker = ?1);
DELETE w
  FROM {worker} w WITH (ROWLOCK, READPAST, READCOMMITTEDLOCK)
 WHERE w.lease_expires_at <= SYSUTCDATETIME() AND w.worker <> ?1 AND NOT EXISTS (SELECT 1 FROM {lane} l WHERE l.worker = w.worker)";

const SET_HEALTH: &str = "
UPDATE {worker} SET health = ?3 WHERE worker = ?1 AND token = ?2 AND lease_expires_at > SYSUTCDATETIME();
IF @@ROWCOUNT = 0 THROW 51001, 'the lease of this worker has ended', 1;";

const RENEW: &str = "
BEGIN TRANSACTION;
UPDATE {worker} SET lease_expires_at = {lease_end} WHERE worker = ?1 AND token = ?2 AND lease_expires_at > SYSUTCDATETIME();
IF @@ROWCOUNT = 0 THROW 51001, 'the lease of this worker has ended', 1;
UPDATE o SET {o.lease_expires_at} = {lease_end}, {o.updated_at} = SYSUTCDATETIME()
  FROM {outbox} o WITH (ROWLOCK, READPAST, READCOMMITTEDLOCK)
 WHERE o.{o.state} = N'processing' AND o.{o.claim_token} = ?2 AND o.{o.lease_expires_at} > SYSUTCDATETIME();
COMMIT TRANSACTION";

/// Lanes first: a worker that one of them names is registered already.
const OWNERSHIP: &str = "
SELECT l.lane, l.worker, l.term FROM {lane} l WHERE l.scope = ?1 ORDER BY l.lane;
SELECT w.worker, w.relay_uid, w.config, w.lane_hash, w.lease_expires_at, SYSUTCDATETIME(), w.health FROM {worker} w";

/// Lanes that have no row yet. Two takers that make them at the same time: one is told of a duplicate, and finds the rows.
const MAKE_LANES: &str = "
INSERT INTO {lane} (scope, lane)
SELECT ?1, n.lane FROM OPENJSON(?2) WITH (lane INT '$') n
 WHERE NOT EXISTS (SELECT 1 FROM {lane} l WHERE l.scope = ?1 AND l.lane = n.lane)";

/// Locks all lanes of the scope `?3`: two Relays that start together must not both get some.
pub(crate) const LOCK_LANES: &str = "
BEGIN TRANSACTION;
UPDATE {lane} SET term = term WHERE scope = ?3;";

/// `?4` are lanes with their owner and term as seen. An owner may have gone: then no row has its name, or its lease has ended.
const TAKE: &str = "{lock_lanes}
DECLARE @wanted TABLE (lane INT NOT NULL PRIMARY KEY, worker NVARCHAR(255) COLLATE Latin1_General_100_BIN2);
INSERT INTO @wanted (lane, worker)
SELECT l.lane, l.worker
  FROM OPENJSON(?4) WITH (lane INT '$[0]', worker NVARCHAR(255) '$[1]', term BIGINT '$[2]') s
  JOIN {lane} l ON l.scope = ?3 AND l.lane = s.lane AND l.term = s.term
 WHERE (l.worker IS NULL AND s.worker IS NULL OR l.worker = s.worker COLLATE Latin1_General_100_BIN2)
   AND NOT EXISTS (SELECT 1 FROM {lane} x JOIN {worker} w ON w.worker = x.worker JOIN {worker} me ON me.worker = ?1
                    WHERE x.scope = ?3 AND w.lease_expires_at > SYSUTCDATETIME()
                      AND (w.relay_uid <> me.relay_uid OR w.lane_hash <> me.lane_hash));
UPDATE {worker} SET token = NEWID()
 WHERE lease_expires_at <= SYSUTCDATETIME() AND worker <> ?1
   AND worker IN (SELECT w.worker FROM @wanted w);
DELETE FROM @wanted
 WHERE worker IN (SELECT w.worker FROM {worker} w WHERE w.lease_expires_at > SYSUTCDATETIME());
UPDATE {lane} SET worker = ?1, term = term + 1 WHERE scope = ?3 AND lane IN (SELECT w.lane FROM @wanted w);{commit}
SELECT w.lane FROM @wanted w";

/// `?4` are the lanes, `?5` is who gets them, or empty. The receiver's row is written, so that its lease cannot be found ended while it gets lanes.
const GIVE: &str = "{lock_lanes}
DECLARE @given TABLE (lane INT NOT NULL PRIMARY KEY);
UPDATE {worker} SET idle = idle WHERE worker = ?5 AND lease_expires_at > SYSUTCDATETIME();
IF @@ROWCOUNT > 0 OR ?5 = N'' OR ?5 = ?6
BEGIN
    INSERT INTO @given (lane)
    SELECT l.lane FROM {lane} l WHERE l.scope = ?3 AND l.worker = ?1 AND l.lane IN (SELECT n.lane FROM OPENJSON(?4) WITH (lane INT '$') n);
    UPDATE {lane} SET worker = NULLIF(?5, N''), term = term + 1 WHERE scope = ?3 AND lane IN (SELECT g.lane FROM @given g);
END;{commit}
SELECT g.lane FROM @given g";

/// `?3` is the scope of the outbox, `?4` its lanes that are in recovery.
const RETIRE: &str = "
BEGIN TRANSACTION;
UPDATE {lane} SET worker = NULL, term = term + 1
 WHERE worker = ?1 AND NOT (scope = ?3 AND lane IN (SELECT n.lane FROM OPENJSON(?4) WITH (lane INT '$') n));
UPDATE o
   SET {o.state} = N'pending', {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL, {o.updated_at} = SYSUTCDATETIME()
  FROM {outbox} o WITH (ROWLOCK)
 WHERE o.{o.state} = N'processing' AND o.{o.claim_token} = ?2 AND o.{o.lease_expires_at} > SYSUTCDATETIME();
DELETE FROM {worker} WHERE worker = ?1 AND token = ?2 AND lease_expires_at > SYSUTCDATETIME();
IF @@ROWCOUNT = 0 THROW 51001, 'the lease of this worker has ended', 1;
COMMIT TRANSACTION";

fn lanes_of(rows: Vec<Row>) -> Result<LaneSet, Error> {
    rows.into_iter().map(|row| RowReader::of(row).next()).collect()
}

#[async_trait]
impl Lanes for SqlServerStore {
    fn lane_count(&self) -> u8 {
        64
    }

    fn lane_hash(&self) -> &str {
        LANE_HASH
    }

    async fn register(&self, new: &Registration) -> Result<(), Fault> {
        let args = fence_args(&new.fence)
            .number(new.lease_ms)
            .text(new.relay_uid.as_str())
            .text(new.config.as_str())
            .text(LANE_HASH)
            .text(new.health.as_str());
        match self.db.results(&self.sql(REGISTER), args).await {
            // Somebody registers with the same name right now.
            Err(error) if error.is_duplicate() => {}
            done => drop(done?),
        }
        Ok(self.check_fence(&new.fence).await?)
    }

    async fn renew(&self, fence: &Fence, lease_ms: u64) -> Result<(), Fault> {
        self.db.results(&self.sql(RENEW), fence_args(fence).number(lease_ms)).await?;
        Ok(())
    }

    async fn set_health(&self, fence: &Fence, health: &str) -> Result<(), Fault> {
        self.db.results(&self.sql(SET_HEALTH), fence_args(fence).text(health)).await?;
        Ok(())
    }

    fn scope_name(&self, table: Scope) -> &str {
        self.names.table(table)
    }

    async fn ownership_named(&self, scope: &str) -> Result<LaneOwnership, Fault> {
        let mut results = self.db.results(&self.sql(OWNERSHIP), Args::new().text(scope)).await?.into_iter();
        let mut ownership = LaneOwnership::default();
        for row in results.next().unwrap_or_default() {
            let mut cells = RowReader::of(row);
            ownership.lanes.push(LaneRow { lane: cells.next()?, worker: cells.next()?, term: cells.next()? });
        }
        for row in results.next().unwrap_or_default() {
            let mut cells = RowReader::of(row);
            let (worker, relay_uid, config, lane_hash) = (cells.next()?, cells.next()?, cells.next()?, cells.next()?);
            let (Ticks(ends), Ticks(now)) = (cells.next()?, cells.next()?);
            let lease_left_ms = u64::try_from(us(ends - now) / 1_000).unwrap_or_default();
            let health = cells.next()?;
            ownership.workers.push(WorkerRow {
                worker,
                relay_uid,
                config,
                lane_hash,
                live: ends > now,
                lease_left_ms,
                read_at_ms: us(now).unsigned_abs() / 1_000,
                health,
            });
        }
        Ok(ownership)
    }

    async fn take_named(&self, fence: &Fence, scope: &str, wanted: &[Take]) -> Result<LaneSet, Fault> {
        if wanted.iter().any(|take| take.term == 0) {
            let lanes: Vec<u8> = (0..64).collect();
            match self.db.results(&self.sql(MAKE_LANES), Args::new().text(scope).text(json(&lanes)?)).await {
                Err(error) if error.is_duplicate() => {}
                done => drop(done?),
            }
        }
        let wanted: Vec<_> = wanted.iter().map(|take| (take.lane, &take.owner, take.term)).collect();
        Ok(lanes_of(self.db.rows(&self.sql(TAKE), fence_args(fence).text(scope).text(json(&wanted)?)).await?)?)
    }

    async fn give_named(&self, fence: &Fence, scope: &str, lanes: LaneSet, to: Option<&str>) -> Result<LaneSet, Fault> {
        let lanes: Vec<u8> = lanes.iter().collect();
        let args = fence_args(fence).text(scope).text(json(&lanes)?).text(to.unwrap_or_default()).text(IN_RECOVERY);
        Ok(lanes_of(self.db.rows(&self.sql(GIVE), args).await?)?)
    }

    async fn retire(&self, fence: &Fence, in_recovery: LaneSet) -> Result<(), Fault> {
        let lanes: Vec<u8> = in_recovery.iter().collect();
        let args = fence_args(fence).text(self.names.table(Scope::Outbox)).text(json(&lanes)?);
        self.db.results(&self.sql(RETIRE), args).await?;
        Ok(())
    }
}
