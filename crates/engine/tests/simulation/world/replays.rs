//! A user replays all that was delivered, page by page, while workers are killed and stopped.

use std::{collections::HashSet, sync::Arc, time::Duration};

use queuebox_core::{Uuid, message::State, ports::Scope};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{sync::Mutex, time::sleep};

use super::{
    Plan, World, inbox,
    oracle::{judge_order, judge_repeats},
    settle_down, start, trouble,
};
use crate::{
    INBOX,
    database::Row,
    faults::Sabotage,
    tiers::{Tier, in_tiers},
};

/// Replays the received messages that have these rows in the outbox.
fn replay_page(world: &World, table: Scope, ids: &[Uuid]) {
    let (now, mut tables) = (world.database.now(), world.database.lock());
    for id in ids {
        if table == Scope::Inbox {
            tables.inbox.iter_mut().find(|it| it.forwarded_as == Some(*id)).unwrap().forwarded_as = None;
        } else if let Some(row) = tables.find(*id) {
            (row.state, row.attempt, row.crashes, row.scheduled_at) = (State::Pending, 0, 0, now);
        }
    }
}

/// Returns what is wrong with the second delivery. `arrange` may change the order of the replay.
async fn replay_all(plan: Plan, table: Scope, arrange: fn(&mut [Uuid])) -> Vec<String> {
    let (world, _victims) = World::new(plan);
    let rng = &mut StdRng::seed_from_u64(plan.seed);
    let processes = Arc::new(Mutex::new((0..plan.workers).map(|number| start(&world, number, 0)).collect()));
    inbox::send(world.clone(), processes.clone()).await;
    assert!(settle_down(&world).await, "seed {}: the first delivery did not end", plan.seed);
    let first_arrivals = world.log.lock().unwrap().arrivals.len();

    let mut ids: Vec<Uuid> = world.database.lock().rows.values().map(|row| row.id).collect();
    arrange(&mut ids);
    let replay = async {
        for page in ids.chunks(rng.random_range(1..=20)) {
            replay_page(&world, table, page);
            sleep(Duration::from_millis(rng.random_range(0..500))).await;
        }
    };
    tokio::join!(replay, trouble(world.clone(), processes.clone(), Duration::from_secs(4)));
    assert!(settle_down(&world).await, "seed {}: the replay did not end", plan.seed);
    processes.lock().await.drain(..).for_each(|process| process.worker.abort());

    let rows: Vec<Row> = world.database.lock().rows.values().cloned().collect();
    let (arrivals, mut wrong) = (world.log.lock().unwrap().arrivals.split_off(first_arrivals), inbox::judge(&world));
    assert_eq!(arrivals.iter().map(|it| it.id).collect::<HashSet<_>>().len(), ids.len(), "seed {}", plan.seed);
    judge_order(&rows, &HashSet::new(), &arrivals, &mut wrong);
    judge_repeats(rows.iter(), &arrivals, &mut wrong);
    wrong
}

fn in_world(seed: u64, table: Scope, arrange: fn(&mut [Uuid])) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(replay_all(crate::plan(seed, INBOX, Sabotage::None), table, arrange))
}

fn a_replay_of_either_table_keeps_the_first_order(tier: Tier) {
    for seed in tier.seeds(30) {
        for table in [Scope::Outbox, Scope::Inbox] {
            assert_eq!(in_world(seed, table, |_| {}), [""; 0], "seed {seed}, {table:?}");
        }
    }
}

#[test]
fn pages_in_another_order_are_caught() {
    for table in [Scope::Outbox, Scope::Inbox] {
        let mut wrong = (0..20).flat_map(|seed| in_world(seed, table, <[Uuid]>::reverse));
        assert!(wrong.any(|line| line.starts_with("ORDER")), "{table:?}");
    }
}

in_tiers!(all: a_replay_of_either_table_keeps_the_first_order);
