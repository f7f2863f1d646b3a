//! The tables of workers, lanes and pauses.

use queuebox_core::{
    Fault, LaneSet,
    message::State,
    ports::{
        Fence,
        lanes::{IN_RECOVERY, LaneOwnership, LaneRow, Registration, Take, WorkerRow},
        pauses::Pause,
    },
};
use tokio::time::Instant;

use super::{Database, Worker};
use crate::faults::Sabotage;

impl Database {
    pub fn register(&self, new: &Registration) {
        let now = self.now();
        let mut tables = self.lock();
        let tables = &mut *tables;
        let named = |name: &String| {
            tables.lanes.values().flat_map(|lanes| lanes.values()).any(|(owner, _)| owner.as_ref() == Some(name))
        };
        tables.workers.retain(|name, worker| worker.lease > now || named(name));
        let lease = now + i64::try_from(new.lease_ms * 1000).unwrap();
        let worker = Worker {
            token: new.fence.token,
            relay_uid: new.relay_uid.clone(),
            config: new.config.clone(),
            lease,
            health: new.health.clone(),
            is_idle: false,
        };
        tables.workers.insert(new.fence.worker.clone(), worker);
    }

    pub fn renew(&self, fence: &Fence, lease_ms: u64) -> Result<(), Fault> {
        let now = self.now();
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        let lease = now + i64::try_from(lease_ms * 1000).unwrap();
        if let Some(worker) = tables.workers.get_mut(&fence.worker) {
            worker.lease = lease;
        }
        if self.sabotage != Sabotage::RowLeaseNotRenewed {
            for row in tables.rows.values_mut().filter(|row| row.token == Some(fence.token)) {
                row.lease = Some(lease);
            }
        }
        Ok(())
    }

    pub fn set_health(&self, fence: &Fence, health: &str) -> Result<(), Fault> {
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        if let Some(worker) = tables.workers.get_mut(&fence.worker) {
            health.clone_into(&mut worker.health);
        }
        Ok(())
    }

    pub fn set_idle(&self, fence: &Fence, is_idle: bool) {
        if let Some(worker) = self.lock().workers.get_mut(&fence.worker) {
            worker.is_idle = is_idle;
        }
    }

    /// Whether a live worker has asked for notifications, other than the one that makes a change.
    pub fn notifies(&self, changing: Option<&Fence>) -> bool {
        let is_other = |name: &String| changing.is_none_or(|fence| fence.worker != *name);
        self.lock().workers.iter().any(|(name, it)| it.is_idle && it.lease > self.now() && is_other(name))
    }

    /// As on PostgreSQL, a notification reaches all workers that listen.
    pub fn wake_workers(&self, changing: Option<&Fence>) {
        if self.notifies(changing) {
            self.listeners.lock().unwrap().iter().for_each(|listener| listener.notify_one());
        }
    }

    /// The time by which a takeover judges leases. A renewal that it has not seen makes a lease look older than it is.
    fn takeover_time(&self) -> i64 {
        self.now() + if self.sabotage == Sabotage::TakeoverReadsEarly { 4_500_000 } else { 0 }
    }

    pub fn pauses(&self) -> Vec<Pause> {
        let pauses = self.pauses.lock().unwrap();
        let pause = |(name, (_, until)): (&&'static str, &(Instant, Instant))| Pause {
            destination: (*name).to_owned(),
            is_paused: Instant::now() < *until,
            changed_by: "ada".to_owned(),
            changed_at_us: 0,
        };
        pauses.iter().map(pause).collect()
    }

    pub fn ownership(&self, scope: &str) -> LaneOwnership {
        let judged_at = self.takeover_time();
        let tables = self.lock();
        let lanes = tables.lanes.get(scope).into_iter().flatten().map(|(lane, (worker, term))| LaneRow {
            lane: *lane,
            worker: worker.clone(),
            term: *term,
        });
        let workers = tables.workers.iter().map(|(name, worker)| WorkerRow {
            worker: name.clone(),
            relay_uid: worker.relay_uid.clone(),
            config: worker.config.clone(),
            health: Some(worker.health.clone()),
            lane_hash: "sim".to_owned(),
            live: worker.lease > judged_at,
            lease_left_ms: u64::try_from((worker.lease - judged_at) / 1_000).unwrap_or_default(),
            read_at_ms: u64::try_from(self.now() / 1_000).unwrap(),
        });
        LaneOwnership { workers: workers.collect(), lanes: lanes.collect() }
    }

    /// The worker that has the lease of the only Source with one reader.
    pub fn reader_of_the_source(&self) -> String {
        let tables = self.lock();
        let (_, lanes) = tables.lanes.iter().find(|(scope, _)| scope.starts_with("reader ")).unwrap();
        lanes[&0].0.clone().unwrap()
    }

    pub fn take(&self, fence: &Fence, scope: &str, wanted: &[Take]) -> Result<LaneSet, Fault> {
        let judged_at = self.takeover_time();
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        let mut taken = LaneSet::EMPTY;
        for take in wanted {
            let known = tables.lanes_of(scope).get(&take.lane).cloned().unwrap_or((None, 0));
            if known != (take.owner.clone(), take.term) {
                continue;
            }
            let is_dead = take
                .owner
                .as_ref()
                .is_none_or(|owner| tables.workers.get(owner).is_none_or(|worker| worker.lease <= judged_at));
            if is_dead {
                tables.lanes_of(scope).insert(take.lane, (Some(fence.worker.clone()), take.term + 1));
                taken.insert(take.lane);
            }
        }
        Ok(taken)
    }

    pub fn give(&self, fence: &Fence, scope: &str, lanes: LaneSet, to: Option<&str>) -> Result<LaneSet, Fault> {
        let now = self.now();
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        if let Some(to) = to.filter(|to| *to != IN_RECOVERY)
            && tables.workers.get(to).is_none_or(|worker| worker.lease <= now)
        {
            return Ok(LaneSet::EMPTY);
        }
        let mut given = LaneSet::EMPTY;
        for lane in lanes.iter() {
            if let Some((owner, term)) = tables.lanes_of(scope).get_mut(&lane)
                && owner.as_deref() == Some(fence.worker.as_str())
            {
                *owner = to.map(str::to_owned);
                *term += 1;
                given.insert(lane);
            }
        }
        Ok(given)
    }

    pub fn retire(&self, fence: &Fence, in_recovery: LaneSet) -> Result<(), Fault> {
        let mut tables = self.lock();
        self.fence(&tables, fence)?;
        for row in tables.rows.values_mut().filter(|row| row.token == Some(fence.token)) {
            row.state = State::Pending;
            row.token = None;
            row.lease = None;
        }
        for (scope, lanes) in &mut tables.lanes {
            for (lane, (owner, term)) in lanes {
                let keeps = scope == "outbox" && in_recovery.contains(*lane);
                if owner.as_deref() == Some(fence.worker.as_str()) && !keeps {
                    *owner = None;
                    *term += 1;
                }
            }
        }
        tables.workers.remove(&fence.worker);
        Ok(())
    }
}
