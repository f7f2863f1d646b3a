//! The counts for the autoscaler and the watchdog, in a busy worker whose keys have messages for two Destinations.

use std::sync::Arc;

use queuebox_core::{message::State, pattern::Pattern};
use queuebox_engine::config::{OutboxSettings, RelayConfig, Route};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use super::pick;
use crate::judge::judge_seeds;
use crate::{
    faults::Weather,
    flow::{SECOND, by_tenant, receivers::Receiver},
    limits::row,
    tiers::{Tier, in_tiers},
    worker::{database, line, start_with},
};

const DESTINATIONS: [&str; 2] = ["east", "north"];
const MESSAGES: usize = 300;

/// Gives each Destination a route of its own, and groups to those that the two lowest bits of the seed choose.
fn configure(relay: &mut RelayConfig, seed: u64) {
    relay.outbox = OutboxSettings { max_in_flight: 8, ..OutboxSettings::default() };
    let (plain, route) = (relay.destinations["east"].clone(), relay.routes.remove(0));
    for (bit, name) in DESTINATIONS.into_iter().enumerate() {
        let mut destination = plain.clone();
        if seed >> bit & 1 == 1 {
            by_tenant(&mut destination);
        }
        relay.destinations.insert(name.to_owned(), destination);
        let topics = vec![Pattern::parse(&format!("{name}.*")).unwrap()];
        relay.routes.push(Route { topics, destinations: vec![name.to_owned()], ..route.clone() });
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge(seed: u64) -> Result<(), String> {
    let (rng, database) = (&mut StdRng::seed_from_u64(seed), database());
    let keys = pick(rng, &[40, 150]);
    let message = |_| {
        let topic = format!("{}.{}", pick(rng, &DESTINATIONS), rng.random_range(0..5));
        row(&database, topic, Some(rng.random_range(0..keys).to_string()))
    };
    database.commit((0..MESSAGES).map(message).collect());
    let receiver = Arc::new(Receiver::new(|_| (2 * SECOND, Ok(()))));
    let worker = start_with(line(&database, Weather::CALM), Some(receiver), |relay| configure(relay, seed));
    let mut most_counted = 0;
    for _ in 0..150 {
        sleep(SECOND).await;
        most_counted = most_counted.max(worker.state().startable.rows);
    }
    worker.abort();
    let sent = database.lock().rows.values().filter(|row| row.state == State::Sent).count();
    if sent == MESSAGES && most_counted > 0 {
        Ok(())
    } else {
        Err(format!("{sent} messages were sent, and {most_counted} counted as startable"))
    }
}

fn a_busy_worker_counts_keys_with_several_destinations(tier: Tier) {
    judge_seeds(tier, 100, judge);
}

in_tiers!(without_full: a_busy_worker_counts_keys_with_several_destinations);
