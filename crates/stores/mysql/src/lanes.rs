//! Workers and lanes behind their port (contract 2.7, 5.2).
//!
//! Locks are taken in the order: lanes by number, dead owners by name, rows by sequence, own worker. Statements that commit by themselves
//! lock the worker first, and so does the renewal, which then waits for no row.
//!
//! A takeover locks the dead owner's row and writes a new token into it. The lock waits for every statement of the old owner that holds
//! its fence; the new token makes every later one fail.

use async_trait::async_trait;
use queuebox_core::{
    Fault, LaneSet,
    ports::{
        Fence, Lanes, Scope,
        lanes::{IN_RECOVERY, LaneOwnership, LaneRow, Registration, Take, WorkerRow},
    },
};

use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::Error,
    row_reader::RowReader,
    values::json,
};

/// Name of the hash and number of lanes.
pub const LANE_HASH: &str = "crc32/64";

/// A worker whose reply was lost registers again with the same name and token.
const REGISTER: &str = "
INSERT INTO {worker} (worker, token, relay_uid, config, lane_hash, health, lease_expires_at)
VALUES (?, ?, ?, ?, ?, ?, TIMESTAMPADD(MICROSECOND, ?, UTC_TIMESTAMP(6)))
    ON DUPLICATE KEY UPDATE lease_expires_at = CASE WHEN token = ? AND lease_expires_at > UTC_TIMESTAMP(6)
                                                    THEN TIMESTAMPADD(MICROSECOND, ?, UTC_TIMESTAMP(6)) ELSE lease_expires_at END";

const ENDED: &str = "
SELECT w.worker FROM {worker} w
 WHERE w.lease_expires_at <= UTC_TIMESTAMP(6) AND NOT EXISTS (SELECT 1 FROM {lane} l WHERE l.worker = w.worker)";

const REMOVE_ENDED: &str = "DELETE FROM {worker} WHERE worker = ? AND lease_expires_at <= UTC_TIMESTAMP(6)";

const RENEW: &str = "
UPDATE {worker} SET lease_expires_at = TIMESTAMPADD(MICROSECOND, ?, UTC_TIMESTAMP(6))
 WHERE worker = ? AND token = ? AND lease_expires_at > UTC_TIMESTAMP(6)";

/// Rows that are being settled are passed over: the renewal of the worker must not wait.
const CLAIMED: &str = "
SELECT o.{o.sequence}, o.{o.id} FROM {outbox} o
       FORCE INDEX (idx_outbox_pending) --if indexes
 WHERE o.{o.state} = 'processing' AND o.{o.claim_token} = ? AND o.{o.lease_expires_at} > UTC_TIMESTAMP(6)
   FOR UPDATE SKIP LOCKED";

/// The rows get the lease of the worker, so that a worker that finds this lease ended finds those of the rows ended as well.
const RENEW_CLAIMED: &str = "
UPDATE {worker} w STRAIGHT_JOIN
       JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]')) s
  {by_position}
   SET o.{o.lease_expires_at} = w.lease_expires_at, o.{o.updated_at} = UTC_TIMESTAMP(6)
 WHERE w.worker = ?";

/// The workers, which have no lane in the first column, and the lanes of a scope.
const OWNERSHIP: &str = "
SELECT NULL, w.worker, TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), w.lease_expires_at), w.relay_uid, w.config, w.lane_hash, w.health,
       TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))
  FROM {worker} w
 UNION ALL
SELECT l.lane, l.worker, l.term, NULL, NULL, NULL, NULL, NULL
  FROM {lane} l WHERE l.scope = ?";

const SET_HEALTH: &str =
    "UPDATE {worker} SET health = ? WHERE worker = ? AND token = ? AND lease_expires_at > UTC_TIMESTAMP(6)";

const MAKE_LANES: &str = "
INSERT IGNORE INTO {lane} (scope, lane) SELECT ?, n.lane FROM JSON_TABLE(?, '$[*]' COLUMNS (lane INT PATH '$')) n";

/// Also keeps other takers of the scope away: two Relays that start together must not both get lanes.
const LOCK_LANES: &str = "SELECT l.lane, l.worker, l.term FROM {lane} l WHERE l.scope = ? ORDER BY l.lane FOR UPDATE";

/// Is a lane of the scope in the hands of a live worker that is not one of us?
const STRANGERS: &str = "
SELECT COUNT(*) FROM {lane} l JOIN {worker} w ON w.worker = l.worker JOIN {worker} me ON me.worker = ?
 WHERE l.scope = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) AND (w.relay_uid <> me.relay_uid OR w.lane_hash <> me.lane_hash)";

/// Waits until every statement of the dead owner has ended, then lets none of them begin.
const END_OWNER: &str = "
UPDATE {worker} SET token = UUID() WHERE worker = ? AND lease_expires_at <= UTC_TIMESTAMP(6)";

const IS_REGISTERED: &str = "SELECT 1 FROM {worker} w WHERE w.worker = ?";

const MOVE: &str = "
UPDATE {lane} SET worker = ?, term = term + 1 WHERE scope = ? AND (CAST(? AS UNSIGNED) >> lane) & 1 = 1";

/// The receiver's row is locked, so that its lease cannot be found ended while it gets lanes.
const RECEIVER: &str = "
SELECT 1 FROM {worker} w WHERE w.worker = ? AND w.lease_expires_at > UTC_TIMESTAMP(6) LOCK IN SHARE MODE";

const RELEASE_LANES: &str = "
UPDATE {lane} SET worker = NULL, term = term + 1
 WHERE worker = ? AND NOT (scope = ? AND (CAST(? AS UNSIGNED) >> lane) & 1 = 1)";

const RELEASE_ROWS: &str = "
UPDATE {outbox} o
       FORCE INDEX (idx_outbox_pending) --if indexes
   SET o.{o.state} = 'pending', o.{o.claimed_at} = NULL, o.{o.claim_token} = NULL, o.{o.lease_expires_at} = NULL,
       o.{o.updated_at} = UTC_TIMESTAMP(6)
 WHERE o.{o.state} = 'processing' AND o.{o.claim_token} = ? AND o.{o.lease_expires_at} > UTC_TIMESTAMP(6)";

const REMOVE: &str = "DELETE FROM {worker} WHERE worker = ? AND token = ? AND lease_expires_at > UTC_TIMESTAMP(6)";

fn lease_us(lease_ms: u64) -> i64 {
    i64::try_from(lease_ms.saturating_mul(1_000)).unwrap_or(i64::MAX)
}

fn lane_rows(rows: &[sqlx::mysql::MySqlRow]) -> Result<Vec<LaneRow>, Error> {
    let read = |row| {
        let mut cells = RowReader::of(row);
        Ok(LaneRow { lane: cells.next()?, worker: cells.next()?, term: cells.next()? })
    };
    rows.iter().map(read).collect()
}

fn names(rows: &[sqlx::mysql::MySqlRow]) -> Result<Vec<String>, Error> {
    rows.iter().map(|row| RowReader::of(row).next()).collect()
}

impl MysqlStore {
    async fn take_within(&self, tx: &mut Conn, fence: &Fence, scope: &str, wanted: &[Take]) -> Result<LaneSet, Error> {
        let lanes = lane_rows(&tx.rows(&self.sql(LOCK_LANES), Args::new().bind(scope)).await?)?;
        let args = Args::new().bind(fence.worker.as_str()).bind(scope);
        let strangers = tx.rows(&self.sql(STRANGERS), args).await?;
        let has_strangers = strangers.first().map(|row| RowReader::of(row).next::<i64>()).transpose()? != Some(0);
        let as_seen = |take: &&Take| {
            lanes.iter().any(|lane| lane.lane == take.lane && lane.term == take.term && lane.worker == take.owner)
        };
        let wanted: Vec<&Take> = wanted.iter().filter(as_seen).filter(|_| !has_strangers).collect();
        let mut owners: Vec<&str> = wanted.iter().filter_map(|take| take.owner.as_deref()).collect();
        owners.sort_unstable();
        owners.dedup();
        let mut gone = Vec::new();
        for owner in owners {
            let is_ended = tx.write(&self.sql(END_OWNER), Args::new().bind(owner)).await?.rows_affected() > 0;
            if is_ended || tx.rows(&self.sql(IS_REGISTERED), Args::new().bind(owner)).await?.is_empty() {
                gone.push(owner);
            }
        }
        let mut taken = LaneSet::EMPTY;
        for take in &wanted {
            if take.owner.as_deref().is_none_or(|owner| gone.contains(&owner)) {
                taken.insert(take.lane);
            }
        }
        self.move_lanes(tx, scope, taken, Some(&fence.worker)).await?;
        self.lock_fence(tx, fence).await?;
        Ok(taken)
    }

    async fn move_lanes(&self, tx: &mut Conn, scope: &str, lanes: LaneSet, to: Option<&str>) -> Result<(), Error> {
        if !lanes.is_empty() {
            tx.write(&self.sql(MOVE), Args::new().bind(to).bind(scope).bind(lanes.bits())).await?;
        }
        Ok(())
    }

    async fn give_within(
        &self,
        tx: &mut Conn,
        fence: &Fence,
        scope: &str,
        lanes: LaneSet,
        to: Option<&str>,
    ) -> Result<LaneSet, Error> {
        let mut given = LaneSet::EMPTY;
        for lane in lane_rows(&tx.rows(&self.sql(LOCK_LANES), Args::new().bind(scope)).await?)? {
            if lanes.contains(lane.lane) && lane.worker.as_ref() == Some(&fence.worker) {
                given.insert(lane.lane);
            }
        }
        if let Some(to) = to.filter(|to| *to != IN_RECOVERY)
            && tx.rows(&self.sql(RECEIVER), Args::new().bind(to)).await?.is_empty()
        {
            given = LaneSet::EMPTY;
        }
        self.move_lanes(tx, scope, given, to).await?;
        self.lock_fence(tx, fence).await?;
        Ok(given)
    }

    async fn retire_within(&self, tx: &mut Conn, fence: &Fence, in_recovery: LaneSet) -> Result<(), Error> {
        let args =
            Args::new().bind(fence.worker.as_str()).bind(self.names.table(Scope::Outbox)).bind(in_recovery.bits());
        tx.write(&self.sql(RELEASE_LANES), args).await?;
        tx.write(&self.sql(RELEASE_ROWS), Args::new().uuid(fence.token)).await?;
        let args = Args::new().bind(fence.worker.as_str()).uuid(fence.token);
        if tx.write(&self.sql(REMOVE), args).await?.rows_affected() == 0 { Err(Error::Fenced) } else { Ok(()) }
    }
}

#[async_trait]
impl Lanes for MysqlStore {
    fn lane_count(&self) -> u8 {
        64
    }

    fn lane_hash(&self) -> &str {
        LANE_HASH
    }

    async fn register(&self, new: &Registration) -> Result<(), Fault> {
        let lease_us = lease_us(new.lease_ms);
        let args = Args::new()
            .bind(new.fence.worker.as_str())
            .uuid(new.fence.token)
            .bind(new.relay_uid.as_str())
            .bind(new.config.as_str())
            .bind(LANE_HASH)
            .bind(new.health.as_str());
        let args = args.bind(lease_us).uuid(new.fence.token).bind(lease_us);
        self.db.write(&self.sql(REGISTER), args).await?;
        self.check_fence(&new.fence).await?;
        for worker in names(&self.db.rows(&self.sql(ENDED), Args::new()).await?)? {
            match self.db.write(&self.sql(REMOVE_ENDED), Args::new().bind(worker)).await {
                // It is being taken over right now.
                Err(error) if error.is_conflict() => {}
                removed => {
                    removed?;
                }
            }
        }
        Ok(())
    }

    async fn renew(&self, fence: &Fence, lease_ms: u64) -> Result<(), Fault> {
        let lease_us = lease_us(lease_ms);
        Ok(transaction!(self.db, |tx| async {
            let args = Args::new().bind(lease_us).bind(fence.worker.as_str()).uuid(fence.token);
            if tx.write(&self.sql(RENEW), args).await?.rows_affected() == 0 {
                return Err(Error::Fenced);
            }
            let mut claimed = Vec::new();
            for row in &tx.rows(&self.sql(CLAIMED), Args::new().uuid(fence.token)).await? {
                let mut cells = RowReader::of(row);
                claimed.push((cells.next::<i64>()?, cells.uuid()?));
            }
            if !claimed.is_empty() {
                let args = Args::new().bind(json(&claimed)?).bind(fence.worker.as_str());
                tx.write(&self.sql(RENEW_CLAIMED), args).await?;
            }
            Ok(())
        })?)
    }

    async fn set_health(&self, fence: &Fence, health: &str) -> Result<(), Fault> {
        let args = Args::new().bind(health).bind(fence.worker.as_str()).uuid(fence.token);
        let written = self.db.write(&self.sql(SET_HEALTH), args).await?;
        if written.rows_affected() == 0 { Err(Error::Fenced.into()) } else { Ok(()) }
    }

    fn scope_name(&self, table: Scope) -> &str {
        self.names.table(table)
    }

    async fn ownership_named(&self, scope: &str) -> Result<LaneOwnership, Fault> {
        let mut ownership = LaneOwnership::default();
        for row in &self.db.rows(&self.sql(OWNERSHIP), Args::new().bind(scope)).await? {
            let mut cells = RowReader::of(row);
            if let Some(lane) = cells.next()? {
                ownership.lanes.push(LaneRow { lane, worker: cells.next()?, term: cells.next()? });
                continue;
            }
            let (worker, left_us): (String, i64) = (cells.next()?, cells.next()?);
            let (relay_uid, config, lane_hash) = (cells.next()?, cells.next()?, cells.next()?);
            let lease_left_ms = u64::try_from(left_us / 1_000).unwrap_or_default();
            let health = cells.next()?;
            ownership.workers.push(WorkerRow {
                worker,
                relay_uid,
                config,
                lane_hash,
                live: left_us > 0,
                lease_left_ms,
                health,
                read_at_ms: cells.next::<i64>()?.unsigned_abs() / 1_000,
            });
        }
        ownership.lanes.sort_by_key(|row| row.lane);
        Ok(ownership)
    }

    async fn take_named(&self, fence: &Fence, scope: &str, wanted: &[Take]) -> Result<LaneSet, Fault> {
        if wanted.iter().any(|take| take.term == 0) {
            let lanes: Vec<u8> = (0..64).collect();
            let args = Args::new().bind(scope).bind(json(&lanes)?);
            transaction!(self.db, |tx| tx.write(&self.sql(MAKE_LANES), args.clone()))?;
        }
        Ok(transaction!(self.db, |tx| self.take_within(tx, fence, scope, wanted))?)
    }

    async fn give_named(&self, fence: &Fence, scope: &str, lanes: LaneSet, to: Option<&str>) -> Result<LaneSet, Fault> {
        Ok(transaction!(self.db, |tx| self.give_within(tx, fence, scope, lanes, to))?)
    }

    async fn retire(&self, fence: &Fence, in_recovery: LaneSet) -> Result<(), Fault> {
        Ok(transaction!(self.db, |tx| self.retire_within(tx, fence, in_recovery))?)
    }
}
