//! The promise: up to six workers on a slow database give the same true account, also of messages far behind the front.
//! No cause outlives its fault by 15 seconds.

use queuebox_core::message::State;
use tokio::time::sleep;

use super::{
    Pod, judge, judge_causes, publish, rows_for, truth,
    world::{ATTEMPTS_OF_THE_FIRST, NAMES, SECOND, Trouble, World, main_key},
};
use crate::{
    database::{Database, Row},
    limits::row,
    tiers::{Tier, in_tiers},
    worker::database,
};

/// More scheduled rows than a look reads.
const PILE: usize = 7_000;

fn generate(seed: u64) -> World {
    let world = World::generate(seed);
    // A pause in the manifest ends only with the worker.
    let troubles = world.troubles.map(|it| if it == Trouble::Paused { Trouble::None } else { it });
    let delay_us = [4_000, 50_000][seed as usize % 2];
    // Six workers exceed a `maxInFlight` of 3, and so have no backlog.
    let workers = if troubles.contains(&Trouble::MaxInFlight) { 3 } else { [6, 2, 4][seed as usize % 3] };
    World { troubles, workers, delay_us, recovers_after: Some(90), ..world }
}

fn replay(database: &Database) {
    for row in database.lock().rows.values_mut().filter(|row| row.state == State::Dead) {
        *row = Row { state: State::Pending, attempt: 0, scheduled_at: database.now(), ..row.clone() };
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(world: World, has_pile: bool) -> Result<(), String> {
    let (database, relay) = (database(), world.relay());
    database.payload.set("1".into()).unwrap();
    let pods = Vec::from_iter((0..world.workers).map(|it| Pod::start(it, &world, &relay, &database, true)));
    sleep(10 * SECOND).await;
    let later = |_| Row { scheduled_at: database.now() + 9_000_000_000, ..row(&database, "east.order".into(), None) };
    database.commit((0..if has_pile { PILE } else { 0 }).map(later).collect());
    publish(&world, &database).await;
    judge(&world, &database, &relay, &pods).await?;
    sleep(30 * SECOND).await;
    replay(&database);
    let mut seconds = 0..1_000;
    while NAMES.iter().any(|name| !rows_for(&database, name, State::Pending).is_empty()) {
        seconds.next().ok_or("the messages are never delivered")?;
        sleep(SECOND).await;
    }
    sleep(15 * SECOND).await;
    for pod in &pods {
        if let Some(cause) = pod.causes("/status").await.iter().find(|it| it.for_seconds.is_some()) {
            return Err(format!("a cause has outlived its fault: {}", cause.message));
        }
    }
    pods.into_iter().for_each(|pod| pod.worker.abort());
    Ok(())
}

fn causes_of_a_fleet_are_true_and_end_with_their_fault(tier: Tier) {
    let failure = |seed| {
        let world = generate(seed);
        run(world, seed % 4 >= 2).err().map(|wrong| format!("seed {seed}: {world:?}\n    {wrong}"))
    };
    let failures = Vec::from_iter(tier.seeds(50).filter_map(failure));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

in_tiers!(all: causes_of_a_fleet_are_true_and_end_with_their_fault);

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn begin_behind_a_backlog(trouble: Trouble) {
    let plain = World { fans_out: false, has_batches: false, has_groups: false, has_endpoints: false, ..generate(0) };
    let world =
        World { troubles: [Trouble::Paused, trouble], workers: 3, delay_us: 50_000, has_max_age: false, ..plain };
    let (database, relay, name) = (database(), world.relay(), NAMES[1]);
    database.payload.set("1".into()).unwrap();
    let pods = Vec::from_iter((0..world.workers).map(|it| Pod::start(it, &world, &relay, &database, true)));
    sleep(10 * SECOND).await;
    database.commit((0..3 * PILE).map(|n| row(&database, "east.order".into(), Some(format!("k{n}")))).collect());
    sleep(25 * SECOND).await;
    let max_attempts = Some(ATTEMPTS_OF_THE_FIRST);
    database.commit(vec![Row { max_attempts, ..row(&database, format!("{name}.order"), Some(main_key(name))) }]);
    let further = |n| row(&database, format!("{name}.order"), Some(format!("{n}-order")));
    database.commit((0..if trouble == Trouble::Rate { 100 } else { 0 }).map(further).collect());
    sleep(20 * SECOND).await;
    for pod in pods {
        judge_causes(&pod.causes("/status").await, name, trouble, &truth(&database, name, trouble)).unwrap();
    }
}

#[test]
fn every_worker_names_a_trouble_that_begins_behind_a_backlog() {
    [Trouble::Poison, Trouble::Unreachable, Trouble::Rate].into_iter().for_each(begin_behind_a_backlog);
}
