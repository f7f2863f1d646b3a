//! The database is away for longer than a lease, and the workers outlive that.

use std::{sync::atomic::Ordering, time::Duration};

use tokio::time::sleep;

use super::{LEASE, Plan, World, oracle::judge, settle_down, start};
use crate::{
    CALM,
    faults::Sabotage,
    limits::row,
    tiers::{Tier, in_tiers},
};

async fn fail_over(plan: Plan) {
    let (world, _victims) = World::new(plan);
    let processes: Vec<_> = (0..plan.workers).map(|number| start(&world, number, 0)).collect();
    sleep(LEASE).await;
    let message = |number: u32| row(&world.database, "a.x".to_owned(), Some(format!("k{}", number % plan.keys)));
    world.database.commit((0..60).map(message).collect());
    while world.log.lock().unwrap().arrivals.len() < 10 {
        sleep(Duration::from_millis(1)).await;
    }
    world.database.is_away.store(true, Ordering::SeqCst);
    sleep(LEASE * 2 + Duration::from_millis(plan.seed % 50 * 137)).await;
    world.database.is_away.store(false, Ordering::SeqCst);
    assert!(settle_down(&world).await, "seed {}: not everything was finished", plan.seed);
    processes.into_iter().for_each(|process| process.worker.abort());
    // In calm weather the oracle allows no repeat.
    assert_eq!(judge(&world), [""; 0], "seed {}", plan.seed);
}

fn what_was_delivered_during_a_failover_is_not_sent_again(tier: Tier) {
    for seed in tier.seeds(30) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(fail_over(crate::plan(seed, CALM, Sabotage::None)));
    }
}

in_tiers!(all: what_was_delivered_during_a_failover_is_not_sent_again);
