//! Exchanges the counts by which workers throttle a receiver that has a rate limit.

use std::{collections::BTreeMap, time::Duration};

use queuebox_core::ports::lanes::LaneOwnership;
use tokio::time::Instant;

use crate::{
    config::RelayConfig,
    outbox::{CountsByScope, CountsElsewhere, Cycle, dispatcher::DispatcherState},
    worker::peers::Peers,
};

/// This worker's counts for its record, by Destination.
pub fn own_counts(dispatcher: &DispatcherState) -> BTreeMap<String, CountsByScope> {
    let with_counts = dispatcher.destinations.iter().filter(|it| !it.flow.counts.is_empty());
    with_counts.map(|it| (it.name.clone(), it.flow.counts.clone())).collect()
}

/// The sums over the other workers, in the order of the Destinations. The `ownership` has just been read.
pub fn counts_elsewhere(config: &RelayConfig, peers: &Peers, ownership: &LaneOwnership) -> Vec<CountsElsewhere> {
    let time_of_database = ownership.workers.first().map_or(0, |it| it.read_at_ms);
    let cycle = Cycle::new(Instant::now(), Duration::from_millis(time_of_database));
    let of_destination = |name: &String| {
        let mut sums = CountsByScope::new();
        for (scope, counts) in peers.all().filter_map(|it| it.throttles.get(name)).flatten() {
            let sum = sums.entry(*scope).or_default();
            *sum = *sum + *counts;
        }
        CountsElsewhere { sums, cycle }
    };
    config.destinations.keys().map(of_destination).collect()
}
