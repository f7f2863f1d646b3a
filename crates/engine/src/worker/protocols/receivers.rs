//! Exchanges what the workers see of each receiver, from which they reach a [consensus](crate::outbox::evidence::consensus).

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::{
    config::RelayConfig,
    outbox::{
        dispatcher::DispatcherState,
        evidence::{attempts::Attempts, consensus::Observations},
    },
    worker::peers::Peers,
};

/// Updates the consensus in `attempts`, and returns this worker's part in it.
///
/// The failures of a new worker may be those of its manifests, and each endpoint is a receiver of its own.
pub fn compare(
    config: &RelayConfig,
    dispatcher: &DispatcherState,
    attempts: &mut Attempts,
    peers: &Peers,
    now: Instant,
) -> BTreeMap<String, Observations> {
    let mut receivers = BTreeMap::new();
    let destinations = config.destinations.iter().enumerate();
    for (index, (name, config)) in destinations.filter(|(_, (_, it))| it.endpoints.is_none()) {
        let breaker = config.settings.breaker.unwrap_or_default();
        let seen = dispatcher.destinations.get(index).map(|it| (it.flow.recoveries, it.failing));
        let (recoveries, failing) = seen.unwrap_or_default();
        let others = Vec::from_iter(peers.running().filter_map(|it| it.receivers.get(name)));
        let delivered = peers.running().filter_map(|it| it.figures.attempts.get(name)).map(|it| it.delivered).sum();
        let tracker = &mut attempts.destinations[index].receiver;
        let own = tracker.update(&others, recoveries, breaker, now);
        tracker.note_deliveries(delivered, failing.is_some());
        receivers.extend((own != Observations::default()).then(|| (name.clone(), own)));
    }
    receivers
}
