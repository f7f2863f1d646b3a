//! Tells the lanes of a crashed worker with the same routes from those of any other. Only the other can have sent a row
//! that needs [copies](crate::outbox::copies) now.
//!
//! A restored backup has such a worker, and its copies must get the ids that they had before.

use queuebox_core::{LaneSet, ports::lanes::LaneOwnership};

use crate::worker::peers::{WorkerRecord, has_routes_of};

/// The lanes whose owner is gone.
#[derive(Default)]
pub struct Abandoned {
    /// Their owner had the routes of this worker, and has never met lanes of the other kind.
    pub by_same_routes: LaneSet,
    pub by_others: LaneSet,
}

/// Sorts the lanes for the worker `name`.
pub fn abandoned(ownership: &LaneOwnership, name: &str) -> Abandoned {
    let mut abandoned = Abandoned::default();
    let mut rest: LaneSet = ownership.lanes.iter().filter(|it| it.worker.is_some()).map(|it| it.lane).collect();
    for worker in &ownership.workers {
        let lanes = ownership.lanes_of(&worker.worker);
        let record = || serde_json::from_str::<WorkerRecord>(worker.health.as_ref()?).ok();
        if worker.live {
            rest = rest.minus(lanes);
        } else if has_routes_of(ownership, worker, name) && record().is_some_and(|it| !it.has_met_other_crash) {
            abandoned.by_same_routes = abandoned.by_same_routes.union(lanes);
        }
    }
    abandoned.by_others = rest.minus(abandoned.by_same_routes);
    abandoned
}
