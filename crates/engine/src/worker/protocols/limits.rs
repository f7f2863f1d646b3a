//! Exchanges the reservations by which workers [divide the limits](crate::worker::shares) of each Destination.

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::{
    config::RelayConfig,
    outbox::{Share, dispatcher::DispatcherState},
    worker::{
        peers::Peers,
        shares::{DestinationShare, Reservations, Workers},
    },
};

/// This worker's share of each Destination, in the order of the configuration.
pub struct Limits(Vec<DestinationShare>);

impl Limits {
    pub fn new(config: &RelayConfig) -> Self {
        Self(config.destinations.keys().map(|_| DestinationShare::default()).collect())
    }

    pub fn shares(&self) -> Vec<Share> {
        self.0.iter().map(DestinationShare::share).collect()
    }

    /// Updates the shares, and returns the reservations for this worker's record.
    pub fn reserve(
        &mut self,
        config: &RelayConfig,
        dispatcher: &DispatcherState,
        workers: &Workers<'_>,
        peers: &Peers,
        now: Instant,
    ) -> BTreeMap<String, Reservations> {
        let mut reserved = BTreeMap::new();
        for (index, (name, config)) in config.destinations.iter().enumerate() {
            let usage = dispatcher.destinations.get(index).map(|it| it.flow.usage).unwrap_or_default();
            let others = peers.named().map(|(worker, it)| (worker, it.shares.get(name).copied().unwrap_or_default()));
            self.0[index].update(config, usage, workers, &Vec::from_iter(others), now);
            reserved.extend(self.0[index].reservations().map(|own| (name.clone(), own)));
        }
        reserved
    }
}
