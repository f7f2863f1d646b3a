//! Keeps a new worker from leaving the tables that the running workers use. This comes before the migration, which would
//! create tables in the wrong place. So this verdict cannot be stored there, and the operator keeps it instead.

use std::time::Duration;

use queuebox_api::status::WorkerStatus;
use queuebox_core::ports::{Scope, Store, lanes::LaneOwnership};
use queuebox_engine::worker::protocols::Verdicts;
use tokio::time::Instant;

use super::{
    moving,
    others::{Listing, OtherWorkers},
};

/// After an outage that may have hit all workers, the running ones get this long to reconnect.
const RECONNECT_MAX: Duration = Duration::from_secs(20);
/// The DNS of a cluster keeps an answer for up to 30 seconds, also an empty one.
const DNS_CACHE_MAX: Duration = Duration::from_secs(35);

pub enum Finding {
    /// The worker may use its tables.
    Usable,
    /// The running workers use other tables.
    OtherTables,
    /// They have yet to return from an outage.
    Unknown,
    /// The DNS has yet to say whether there are any.
    Unlisted,
}

pub struct TableCheck<'a> {
    others: &'a OtherWorkers,
    relay_uid: String,
    verdicts: Verdicts,
    moved_from: Option<String>,
    /// A pod of this template has seen the running workers on other tables.
    has_differed: bool,
    outage_at: Option<Instant>,
    /// When the DNS first gave an answer that may be out of date.
    unlisted_since: Option<Instant>,
    /// The records of the running workers, if the Relay leaves their tables on purpose.
    pub left_workers: Option<Vec<String>>,
}

impl<'a> TableCheck<'a> {
    pub fn new(
        others: &'a OtherWorkers,
        relay_uid: String,
        verdicts: Verdicts,
        moved_from: Option<String>,
        has_differed: bool,
    ) -> Self {
        Self {
            others,
            relay_uid,
            verdicts,
            moved_from,
            has_differed,
            outage_at: None,
            unlisted_since: None,
            left_workers: None,
        }
    }

    /// Notes that this worker has not reached its database.
    pub fn note_outage(&mut self) {
        self.outage_at = Some(Instant::now());
    }

    /// Compares the tables of `store` with those of the running workers.
    pub async fn compare(&mut self, store: &dyn Store) -> Finding {
        // These statements fail where there are no tables yet.
        let outbox = store.ownership(Scope::Outbox).await.unwrap_or_default();
        let inbox = store.ownership(Scope::Inbox).await.unwrap_or_default();
        if (self.owns_lanes(&outbox) && self.owns_lanes(&inbox))
            || self.verdicts.has_passed(store).await.unwrap_or(false)
        {
            return Finding::Usable;
        }
        let Listing { running: mut working, is_current } = self.others.list().await;
        if working.is_empty()
            && !is_current
            && !self.has_differed
            && self.verdicts.may_have_run_elsewhere(store).await
            && self.unlisted_since.get_or_insert_with(Instant::now).elapsed() < DNS_CACHE_MAX
        {
            return Finding::Unlisted;
        }
        let may_reconnect = !working.is_empty() && self.outage_at.is_some_and(|at| at.elapsed() < RECONNECT_MAX);
        working.retain(|_, it| it.without_database().is_none());
        let stands_by_here = |status: &WorkerStatus| {
            status.lanes.outbox == 0
                && outbox.workers.iter().any(|it| it.live && Some(&it.worker) == status.worker.as_ref())
        };
        if !working.is_empty() {
            self.has_differed = !working.values().all(stands_by_here);
            if let Some(name) = self.moved_from.as_ref().filter(|_| self.has_differed) {
                self.left_workers = moving::workers_on(name, self.others, working.keys()).await;
                self.has_differed = self.left_workers.is_none();
            }
        }
        match self.has_differed {
            true => Finding::OtherTables,
            false if working.is_empty() && may_reconnect => Finding::Unknown,
            false => Finding::Usable,
        }
    }

    fn owns_lanes(&self, ownership: &LaneOwnership) -> bool {
        let mut own = ownership.workers.iter().filter(|it| it.live && it.relay_uid == self.relay_uid);
        own.any(|worker| ownership.lanes.iter().any(|lane| lane.worker.as_ref() == Some(&worker.worker)))
    }
}
