//! A route changes while its messages are on their way. No receiver sees one of them under two ids, or out of order.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::atomic::Ordering,
    time::Duration,
};

use queuebox_core::Uuid;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{Plan, World, oracle::judge_order, replace_worker, replay, settle_down, short, start};
use crate::{
    Kind,
    faults::{Sabotage, Weather},
    limits::row,
    tiers::{Tier, in_tiers},
};

const MESSAGES: usize = 60;
const LOSSY: Weather = Weather { answer_lost: 0.3, publish_fails: 0.1, ..Weather::CALM };

/// Each message has a topic of its own, by which it is known under any id. Returns how many messages arrived at `east`
/// under the id of their row although they had copies.
async fn roll_out(plan: Plan, route: &'static [&'static str], is_rough: bool) -> usize {
    let (world, _victims) = World::new(plan);
    let rng = &mut StdRng::seed_from_u64(plan.seed);
    let processes = tokio::sync::Mutex::new((0..plan.workers).map(|number| start(&world, number, 0)).collect());
    for number in 0..MESSAGES {
        let key = rng.random_bool(0.7).then(|| format!("k{}", rng.random_range(0..plan.keys)));
        let mut row = row(&world.database, format!("a.{number}"), key);
        row.max_attempts = Some(1_000);
        world.database.commit(vec![row]);
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..20))).await;
        if is_rough && rng.random_bool(0.2) && number < MESSAGES / 2 {
            replay(&world, rng);
        }
        if number == MESSAGES / 2 {
            *world.changed_route.lock().unwrap() = Some(route);
            replace_worker(&world, &processes, is_rough, 1, rng).await;
        }
    }
    let mut processes = processes.into_inner();
    for (number, process) in processes.iter_mut().enumerate() {
        std::mem::replace(process, start(&world, 100 + number, 2)).worker.stop(Duration::from_secs(10)).await;
    }
    world.calm.store(true, Ordering::SeqCst);
    assert!(settle_down(&world).await, "seed {}: not everything was finished", plan.seed);
    processes.into_iter().for_each(|process| process.worker.abort());

    let log = world.log.lock().unwrap();
    let mut seen: BTreeMap<(&str, &str), BTreeSet<Uuid>> = BTreeMap::new();
    for arrival in &log.arrivals {
        seen.entry((arrival.destination, &arrival.topic)).or_default().insert(arrival.sent_as);
    }
    if let Some((at, ids)) = seen.iter().find(|(_, ids)| ids.len() > 1) {
        let ids: Vec<_> = ids.iter().copied().map(short).collect();
        panic!("seed {}: {at:?} arrived as {ids:?}\n{}", plan.seed, log.trace.join("\n"));
    }
    assert_eq!(seen.keys().filter(|(destination, _)| *destination == "east").count(), MESSAGES, "seed {}", plan.seed);
    let tables = world.database.lock();
    let parents: BTreeSet<Uuid> = tables.rows.values().filter_map(|row| row.parent_id).collect();
    seen.iter().filter(|((destination, _), ids)| *destination == "east" && ids.is_subset(&parents)).count()
}

fn in_worlds(tier: Tier, route: &'static [&'static str], is_rough: bool) {
    // In world 181 a replayed row is first met at the front of its queue, and not by a scan.
    let kept = tier.seeds(60).chain((tier == Tier::Quick).then_some(181)).map(|seed| {
        let kind = Kind { fan_out: seed % 2 == 0, ..Kind::new("route changes", LOSSY) };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(roll_out(crate::plan(seed, kind, Sabotage::None), route, is_rough))
    });
    assert!(kept.sum::<usize>() > 0, "no message was sent before and after the change");
}

fn a_retry_keeps_its_id_wherever_a_destination_is_added(tier: Tier) {
    in_worlds(tier, &["south", "east"], false);
}

fn the_first_destination_keeps_its_ids_through_kills_and_manual_replays(tier: Tier) {
    in_worlds(tier, &["east", "south"], true);
}

/// The topics `a.*` get `route` while their messages wait. `south` is away for as long as a worker has the old routes.
async fn reroute_backlog(plan: Plan, route: &'static [&'static str]) {
    let (world, _victims) = World::new(plan);
    let rng = &mut StdRng::seed_from_u64(plan.seed);
    // Where `east` is there, its messages wait for their retries.
    let away = ["south"].into_iter().chain(rng.random_bool(0.5).then_some("east"));
    world.away.lock().unwrap().extend(away.map(|name| (name, world.began + Duration::from_secs(3_600))));
    let old: Vec<_> = (0..plan.workers).map(|number| start(&world, number, 0)).collect();
    for _ in 0..MESSAGES {
        let topic = ["a.x", "b.x", "both.x"][rng.random_range(0..3)];
        let mut row = row(&world.database, topic.to_owned(), Some(format!("k{}", rng.random_range(0..plan.keys))));
        row.max_attempts = Some(1_000);
        world.database.commit(vec![row]);
    }
    tokio::time::sleep(Duration::from_millis(rng.random_range(100..2_000))).await;
    *world.changed_route.lock().unwrap() = Some(route);
    let mut new = Vec::from_iter(rng.random_bool(0.5).then(|| start(&world, 100, 1)));
    for process in old {
        process.worker.stop(Duration::from_secs(10)).await;
    }
    world.away.lock().unwrap().clear();
    new.push(start(&world, 101, 1));
    assert!(settle_down(&world).await, "seed {}: not everything was finished", plan.seed);
    new.into_iter().for_each(|process| process.worker.abort());

    let rows: Vec<_> = world.database.lock().rows.values().cloned().collect();
    let (log, mut wrong) = (world.log.lock().unwrap(), Vec::new());
    judge_order(&rows, &HashSet::new(), &log.arrivals, &mut wrong);
    assert!(wrong.is_empty(), "seed {}: {}\n{}", plan.seed, wrong.join("\n"), log.trace.join("\n"));
}

fn backlogs_keep_their_order(tier: Tier, route: &'static [&'static str]) {
    for seed in tier.seeds(60) {
        let kind = Kind::new("route changes", LOSSY).with_fan_out();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(reroute_backlog(crate::plan(seed, kind, Sabotage::None), route));
    }
}

fn a_backlog_keeps_its_order_when_its_route_moves(tier: Tier) {
    backlogs_keep_their_order(tier, &["south"]);
}

fn a_backlog_keeps_its_order_when_its_route_gets_another_destination(tier: Tier) {
    backlogs_keep_their_order(tier, &["east", "south"]);
}

in_tiers! {
    all:
    a_retry_keeps_its_id_wherever_a_destination_is_added,
    the_first_destination_keeps_its_ids_through_kills_and_manual_replays,
    a_backlog_keeps_its_order_when_its_route_moves,
    a_backlog_keeps_its_order_when_its_route_gets_another_destination,
}
