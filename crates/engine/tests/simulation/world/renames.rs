//! A destination is renamed while copies wait for it, and lanes move between old and new workers in both directions.

use std::{collections::HashSet, time::Duration};

use queuebox_core::message::State;
use queuebox_engine::config::RelayConfig;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{Plan, World, oracle::judge_order, settle_down, start};
use crate::{
    Kind,
    faults::{Sabotage, Weather},
    limits::row,
    tiers::{Tier, in_tiers},
};

const OLD: &str = "east";
/// The receiver knows its rows by the start of this name.
const NEW: &str = "eastern";
const ROUNDS: usize = 4;
const MESSAGES: usize = 12;

/// Renames the destination, if the changed route has its new name.
pub fn apply(relay: &mut RelayConfig) {
    if !relay.routes.iter().any(|route| route.destinations == [NEW]) {
        return;
    }
    let destination = relay.destinations.remove(OLD).unwrap();
    relay.destinations.insert(NEW.to_owned(), destination);
    for route in &mut relay.routes {
        route.destinations.iter_mut().filter(|name| *name == OLD).for_each(|name| NEW.clone_into(name));
        route.former_names.insert(OLD.to_owned(), NEW.to_owned());
    }
}

async fn write(world: &World, rng: &mut StdRng) {
    for _ in 0..MESSAGES {
        let topic = if rng.random_bool(0.7) { "both.x" } else { "a.x" };
        let key = rng.random_bool(0.9).then(|| format!("k{}", rng.random_range(0..world.plan.keys)));
        let mut row = row(&world.database, topic.to_owned(), key);
        row.max_attempts = Some(1_000);
        world.database.commit(vec![row]);
    }
    tokio::time::sleep(Duration::from_millis(rng.random_range(1_000..8_000))).await;
}

async fn rename(plan: Plan) {
    let (world, _victims) = World::new(plan);
    let rng = &mut StdRng::seed_from_u64(plan.seed);
    world.away.lock().unwrap().insert(OLD, world.began + Duration::from_secs(3_600));
    let old = start(&world, 0, 0);
    write(&world, rng).await;
    *world.changed_route.lock().unwrap() = Some(&[NEW]);
    let (leaving, staying) = (start(&world, 100, 1), start(&world, 101, 1));
    write(&world, rng).await;
    leaving.worker.stop(Duration::from_secs(10)).await;
    world.away.lock().unwrap().clear();
    write(&world, rng).await;
    old.worker.stop(Duration::from_secs(10)).await;
    write(&world, rng).await;
    assert!(settle_down(&world).await, "seed {}: not everything was finished", plan.seed);
    staying.worker.abort();

    let rows: Vec<_> = world.database.lock().rows.values().cloned().collect();
    let log = world.log.lock().unwrap();
    let mut wrong = Vec::from_iter(rows.iter().filter(|row| row.state != State::Sent).map(|row| format!("{row:?}")));
    judge_order(&rows, &HashSet::new(), &log.arrivals, &mut wrong);
    assert!(wrong.is_empty(), "seed {}: {}\n{}", plan.seed, wrong.join("\n"), log.trace.join("\n"));
    let ids: HashSet<_> = log.arrivals.iter().filter(|it| it.destination == OLD).map(|it| it.sent_as).collect();
    assert_eq!(ids.len(), ROUNDS * MESSAGES, "seed {}: each message has one id", plan.seed);
}

fn waiting_copies_follow_a_rename_in_order(tier: Tier) {
    for seed in tier.seeds(60) {
        let kind = Kind::new("renames", Weather { publish_fails: 0.1, ..Weather::CALM }).with_fan_out();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(rename(crate::plan(seed, kind, Sabotage::None)));
    }
}

in_tiers!(all: waiting_copies_follow_a_rename_in_order);
