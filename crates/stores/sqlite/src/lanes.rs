//! Workers and the one lane of each table (contract 2.7, 5.2). A second process finds the lane taken and stands by.

use async_trait::async_trait;
use queuebox_core::{
    Fault, Lane, LaneSet,
    ports::{
        Fence, Lanes, Scope,
        lanes::{IN_RECOVERY, LaneOwnership, LaneRow, Registration, Take, WorkerRow},
    },
};
use sqlx::Row as _;

use crate::{
    SqliteStore, classify,
    session::{Session, lost},
    ticks,
};

/// Every key is in lane 0, whatever it is.
pub(crate) const LANE: Lane = 0;

pub(crate) const LANE_HASH: &str = "none/1";

const SWEEP: &str = "
DELETE FROM {worker}
 WHERE lease_expires_at <= ?1
   AND NOT EXISTS (SELECT 1 FROM {lane} AS l WHERE l.worker = {worker}.worker)";

/// A worker whose reply was lost registers again with the same name and token.
const REGISTER: &str = "
INSERT INTO {worker} (worker, token, relay_uid, config, lane_hash, idle, lease_expires_at)
VALUES (?1, ?2, ?3, ?4, ?5, 0, ?6)
    ON CONFLICT (worker) DO UPDATE SET lease_expires_at = excluded.lease_expires_at
 WHERE token = excluded.token AND lease_expires_at > ?7";

const RENEW: &str = "
UPDATE {worker} SET lease_expires_at = ?1 WHERE worker = ?2 AND token = ?3 AND lease_expires_at > ?4";

const RENEW_CLAIMED: &str = "
UPDATE {outbox} SET {o.lease_expires_at} = ?1, {o.updated_at} = ?2
 WHERE {o.state} = 'processing' AND {o.claim_token} = ?3";

const WORKERS: &str = "
SELECT worker, relay_uid, config, lane_hash, lease_expires_at > ?1, lease_expires_at,
       health
  FROM {worker} ORDER BY worker";

const SET_HEALTH: &str = "UPDATE {worker} SET health = ?1 WHERE worker = ?2";

const LANES: &str = "
SELECT lane, worker, term FROM {lane} WHERE scope = ?1 ORDER BY lane";

/// A live worker of another Relay, or with another hash, owns a lane of the table.
const STRANGER: &str = "
SELECT EXISTS (
    SELECT 1 FROM {lane} AS l JOIN {worker} AS w ON w.worker = l.worker, {worker} AS me
     WHERE me.worker = ?1 AND l.scope = ?2 AND w.lease_expires_at > ?3
       AND (w.relay_uid <> me.relay_uid OR w.lane_hash <> me.lane_hash))";

/// Free, or of an owner that is dead or gone; owner and term as seen. The lane's row exists already.
const TAKE: &str = "
UPDATE {lane} SET worker = ?1, term = term + 1
 WHERE scope = ?2 AND lane = ?3 AND worker IS ?4 AND term = ?5
   AND NOT EXISTS (SELECT 1 FROM {worker} AS w WHERE w.worker = {lane}.worker AND w.lease_expires_at > ?6)";

const FIRST_TAKE: &str = "
INSERT INTO {lane} (scope, lane, term) VALUES (?1, ?2, 0) ON CONFLICT DO NOTHING";

const GIVE: &str = "
UPDATE {lane} SET worker = ?1, term = term + 1
 WHERE scope = ?2 AND lane = ?3 AND worker = ?4
   AND (?1 IS NULL OR ?1 = ?6 OR EXISTS (SELECT 1 FROM {worker} AS w WHERE w.worker = ?1 AND w.lease_expires_at > ?5))";

const RELEASE_CLAIMED: &str = "
UPDATE {outbox} SET {o.state} = 'pending', {o.updated_at} = ?1,
       {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
 WHERE {o.state} = 'processing' AND {o.claim_token} = ?2";

const GIVE_ALL: &str = "
UPDATE {lane} SET worker = NULL, term = term + 1
 WHERE worker = ?1 AND NOT (scope = ?2 AND (?3 >> lane) & 1)";

const REMOVE: &str = "
DELETE FROM {worker} WHERE worker = ?1 AND token = ?2";

impl SqliteStore {
    async fn write_health(&self, session: &mut Session, fence: &Fence, health: &str) -> Result<(), Fault> {
        let query = sqlx::query(self.sql(SET_HEALTH)).bind(health).bind(&fence.worker);
        query.execute(session.connection()).await.map(drop).map_err(|error| classify(&error))
    }

    async fn take_one(
        &self,
        session: &mut Session,
        fence: &Fence,
        scope: &str,
        wish: &Take,
    ) -> Result<bool, sqlx::Error> {
        if wish.owner.is_none() && wish.term == 0 {
            sqlx::query(self.sql(FIRST_TAKE))
                .bind(scope)
                .bind(i64::from(wish.lane))
                .execute(session.connection())
                .await?;
        }
        let taken = sqlx::query(self.sql(TAKE))
            .bind(&fence.worker)
            .bind(scope)
            .bind(i64::from(wish.lane))
            .bind(wish.owner.as_deref())
            .bind(wish.term)
            .bind(session.now.clone())
            .execute(session.connection())
            .await?;
        Ok(taken.rows_affected() == 1)
    }
}

#[async_trait]
impl Lanes for SqliteStore {
    fn lane_count(&self) -> u8 {
        1
    }

    fn lane_hash(&self) -> &str {
        LANE_HASH
    }

    async fn register(&self, new: &Registration) -> Result<(), Fault> {
        self.vouch_for(new.fence.token).await?;
        let mut session = self.write(None).await?;
        let lease = session.later(lease_us(new.lease_ms));
        let run = async {
            sqlx::query(self.sql(SWEEP)).bind(session.now.clone()).execute(session.connection()).await?;
            sqlx::query(self.sql(REGISTER))
                .bind(&new.fence.worker)
                .bind(new.fence.token.to_string())
                .bind(&new.relay_uid)
                .bind(&new.config)
                .bind(LANE_HASH)
                .bind(lease)
                .bind(session.now.clone())
                .execute(session.connection())
                .await
        };
        if run.await.map_err(|error| classify(&error))?.rows_affected() == 0 {
            return Err(lost(&new.fence));
        }
        self.write_health(&mut session, &new.fence, &new.health).await?;
        session.commit().await
    }

    async fn renew(&self, fence: &Fence, lease_ms: u64) -> Result<(), Fault> {
        let mut session = self.write(Some(fence)).await?;
        let lease = session.later(lease_us(lease_ms));
        let run = async {
            let renewed = sqlx::query(self.sql(RENEW))
                .bind(lease.clone())
                .bind(&fence.worker)
                .bind(fence.token.to_string())
                .bind(session.now.clone())
                .execute(session.connection())
                .await?;
            sqlx::query(self.sql(RENEW_CLAIMED))
                .bind(lease)
                .bind(session.now.clone())
                .bind(fence.token.to_string())
                .execute(session.connection())
                .await?;
            Ok(renewed.rows_affected())
        };
        if run.await.map_err(|error: sqlx::Error| classify(&error))? == 0 {
            return Err(lost(fence));
        }
        session.commit().await
    }

    async fn set_health(&self, fence: &Fence, health: &str) -> Result<(), Fault> {
        let mut session = self.write(Some(fence)).await?;
        self.write_health(&mut session, fence, health).await?;
        session.commit().await
    }

    fn scope_name(&self, table: Scope) -> &str {
        self.names().table(table)
    }

    async fn ownership_named(&self, scope: &str) -> Result<LaneOwnership, Fault> {
        self.look_for_the_dead().await?;
        let mut session = self.read(None).await?;
        let now_us = session.now_us;
        let run = async {
            let workers = sqlx::query(self.sql(WORKERS))
                .bind(session.now.clone())
                .fetch_all(session.connection())
                .await?
                .iter()
                .map(|row| {
                    Ok(WorkerRow {
                        worker: row.try_get(0)?,
                        relay_uid: row.try_get(1)?,
                        config: row.try_get(2)?,
                        lane_hash: row.try_get(3)?,
                        live: row.try_get(4)?,
                        health: row.try_get(6)?,
                        read_at_ms: now_us.unsigned_abs() / 1_000,
                        lease_left_ms: ticks::parse(row.try_get::<&str, _>(5)?)
                            .and_then(|ends| u64::try_from((ends - now_us) / 1_000).ok())
                            .unwrap_or_default(),
                    })
                })
                .collect::<Result<_, sqlx::Error>>()?;
            let lanes = sqlx::query(self.sql(LANES))
                .bind(scope)
                .fetch_all(session.connection())
                .await?
                .iter()
                .map(|row| Ok(LaneRow { lane: row.try_get(0)?, worker: row.try_get(1)?, term: row.try_get(2)? }))
                .collect::<Result<_, sqlx::Error>>()?;
            Ok(LaneOwnership { workers, lanes })
        };
        let ownership = run.await.map_err(|error: sqlx::Error| classify(&error))?;
        session.commit().await?;
        Ok(ownership)
    }

    async fn take_named(&self, fence: &Fence, scope: &str, wanted: &[Take]) -> Result<LaneSet, Fault> {
        let mut session = self.write(Some(fence)).await?;
        let run = async {
            let strangers: bool = sqlx::query_scalar(self.sql(STRANGER))
                .bind(&fence.worker)
                .bind(scope)
                .bind(session.now.clone())
                .fetch_one(session.connection())
                .await?;
            let mut taken = LaneSet::EMPTY;
            if !strangers {
                for wish in wanted.iter().filter(|wish| wish.lane == LANE) {
                    if self.take_one(&mut session, fence, scope, wish).await? {
                        taken.insert(wish.lane);
                    }
                }
            }
            Ok(taken)
        };
        let taken = run.await.map_err(|error: sqlx::Error| classify(&error))?;
        session.commit().await?;
        Ok(taken)
    }

    async fn give_named(&self, fence: &Fence, scope: &str, lanes: LaneSet, to: Option<&str>) -> Result<LaneSet, Fault> {
        let mut session = self.write(Some(fence)).await?;
        let mut moved = LaneSet::EMPTY;
        for lane in lanes.iter() {
            let given = sqlx::query(self.sql(GIVE))
                .bind(to)
                .bind(scope)
                .bind(i64::from(lane))
                .bind(&fence.worker)
                .bind(session.now.clone())
                .bind(IN_RECOVERY)
                .execute(session.connection())
                .await
                .map_err(|error| classify(&error))?;
            if given.rows_affected() == 1 {
                moved.insert(lane);
            }
        }
        session.commit().await?;
        Ok(moved)
    }

    async fn retire(&self, fence: &Fence, in_recovery: LaneSet) -> Result<(), Fault> {
        let mut session = self.write(Some(fence)).await?;
        let run = async {
            sqlx::query(self.sql(RELEASE_CLAIMED))
                .bind(session.now.clone())
                .bind(fence.token.to_string())
                .execute(session.connection())
                .await?;
            sqlx::query(self.sql(GIVE_ALL))
                .bind(&fence.worker)
                .bind(self.names().table(Scope::Outbox))
                .bind(in_recovery.as_i64())
                .execute(session.connection())
                .await?;
            sqlx::query(self.sql(REMOVE))
                .bind(&fence.worker)
                .bind(fence.token.to_string())
                .execute(session.connection())
                .await
        };
        run.await.map_err(|error| classify(&error))?;
        session.commit().await?;
        self.stop_vouching().await;
        Ok(())
    }
}

/// A lease in microseconds; an absurd one ends with the calendar.
pub(crate) fn lease_us(lease_ms: u64) -> i64 {
    i64::try_from(lease_ms.saturating_mul(1_000)).unwrap_or(i64::MAX)
}
