//! Tells the other workers why messages in this worker's lanes wait.

use std::collections::BTreeMap;

use crate::{
    config::RelayConfig,
    outbox::dispatcher::DispatcherState,
    trouble::{Trouble, TroubleKind},
    worker::{
        peers::{Delays, Peers, WorkerRecord},
        surveyed::Surveyed,
    },
};

/// A record has the late messages and the troubles of this many Destinations.
const LATE_MAX: usize = 50;

pub fn find(config: &RelayConfig, surveyed: &Surveyed, dispatcher: &DispatcherState) -> Delays {
    Delays {
        late: surveyed.late.iter().take(LATE_MAX).map(|it| it.with_obstacle(config, dispatcher)).collect(),
        has_outdated_routes: dispatcher.has_outdated_routes,
        troubles: BTreeMap::new(),
    }
}

/// The troubles of a worker that is not alone.
pub fn troubles(dispatcher: &DispatcherState, pending: Option<u64>) -> BTreeMap<String, Trouble> {
    let all = dispatcher.destinations.iter();
    all.filter_map(|seen| Some((seen.name.clone(), Trouble::of(seen, pending, false)?))).take(LATE_MAX).collect()
}

/// The worst trouble of the other workers with each Destination. Those of another template may have another receiver, and
/// no message waits for one that has left its lanes.
pub fn worst_elsewhere(own: &WorkerRecord, peers: &Peers) -> BTreeMap<String, Trouble> {
    let serving = peers.running().filter(|it| it.rollout.template == own.rollout.template && !it.standing.is_aside);
    let mut all = Vec::from_iter(serving.flat_map(|it| it.delays.troubles.clone()));
    all.retain(|(_, it)| it.kind != TroubleKind::Unknown);
    all.sort_by_key(|(_, it)| it.kind);
    all.into_iter().collect()
}
