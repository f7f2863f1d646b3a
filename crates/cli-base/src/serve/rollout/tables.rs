//! Keeps a new worker from leaving the tables that the running workers use. This comes before the migration, which would
//! create tables in the wrong place.

use std::time::Duration;

use queuebox_api::status::WorkerStatus;
use queuebox_core::ports::{Scope, Store, lanes::LaneOwnership};
use tokio::time::Instant;

use super::others::OtherWorkers;

/// The running workers must be without their database for this long before a waiting worker moves on.
const OUTAGE_MAX: Duration = Duration::from_secs(20);
/// The same if none of them responds, so that Kubernetes can replace an evicted pod.
const ABSENCE_MAX: Duration = Duration::from_secs(120);

pub struct TableCheck<'a> {
    others: &'a OtherWorkers,
    relay_uid: String,
    /// When the running workers were last seen on other tables.
    differed_at: Option<Instant>,
}

impl<'a> TableCheck<'a> {
    pub fn new(others: &'a OtherWorkers, relay_uid: String) -> Self {
        Self { others, relay_uid, differed_at: None }
    }

    /// Whether the running workers use other tables than those of `store`.
    pub async fn differs(&mut self, store: &dyn Store) -> bool {
        // A survey fails where there are no tables yet.
        let outbox = store.survey(Scope::Outbox).await.unwrap_or_default();
        let inbox = store.survey(Scope::Inbox).await.unwrap_or_default();
        if self.owns_lanes(&outbox) && self.owns_lanes(&inbox) {
            return false;
        }
        let running = self.others.running().await;
        let working: Vec<_> =
            running.values().map(|it| &it.status).filter(|it| it.without_database().is_none()).collect();
        if working.is_empty() {
            let patience = if running.is_empty() { ABSENCE_MAX } else { OUTAGE_MAX };
            return self.differed_at.is_some_and(|at| at.elapsed() < patience);
        }
        let stands_by_here = |status: &&WorkerStatus| {
            status.lanes.outbox == 0
                && outbox.workers.iter().any(|it| it.live && Some(&it.worker) == status.worker.as_ref())
        };
        self.differed_at = (!working.iter().all(stands_by_here)).then(Instant::now);
        self.differed_at.is_some()
    }

    fn owns_lanes(&self, survey: &LaneOwnership) -> bool {
        let mut own = survey.workers.iter().filter(|it| it.live && it.relay_uid == self.relay_uid);
        own.any(|worker| survey.lanes.iter().any(|lane| lane.worker.as_ref() == Some(&worker.worker)))
    }
}
