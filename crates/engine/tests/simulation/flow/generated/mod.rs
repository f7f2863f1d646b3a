//! Judges flow control against receivers that are generated from [traits].
//!
//! `QUEUEBOX_RECEIVERS=2000` runs more of them, and `QUEUEBOX_SEED=17` makes `one_receiver` print the requests of one.
//! `QUEUEBOX_TRAIT=Threads` runs only the worlds that have this text in their description.

mod promises;
mod run;
mod server;
mod traits;

use std::{collections::BTreeMap, ops::Range};

use self::{
    promises::{PROMISES, comparison_for, is_not_worse},
    run::run,
    traits::World,
};

/// `./dev test` runs this many receivers.
const FIRST_SEEDS: u64 = 12;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

/// What a released build has delivered with `adaptive: false`, if that was recorded for this seed.
fn baseline(seed: u64) -> Option<usize> {
    let lines = include_str!("baseline.txt").lines().filter(|line| !line.starts_with('#'));
    lines.flat_map(str::split_whitespace).nth(seed as usize).map(|count| count.parse().unwrap())
}

/// Compares the default with `adaptive: false`, and both with the baseline.
fn compare_modes(world: &World, adaptive: usize) -> Result<(), String> {
    let (baseline, most) = (baseline(world.seed), (0..world.messages()).filter(|it| !world.always_fails(*it)).count());
    if baseline.is_none() && is_not_worse(adaptive, most) {
        return Ok(());
    }
    let fixed = run(world, false).delivered_since(0.0);
    if is_not_worse(adaptive, fixed) && baseline.is_none_or(|baseline| is_not_worse(adaptive.min(fixed), baseline)) {
        return Ok(());
    }
    Err(format!("{adaptive} messages by default, {fixed} without adapting, {baseline:?} in the baseline"))
}

fn judge(seeds: Range<u64>) {
    let mut counts = BTreeMap::<(&str, usize), (usize, usize)>::new();
    let only = std::env::var("QUEUEBOX_TRAIT").unwrap_or_default();
    for world in seeds.map(World::generate).filter(|world| format!("{world:?}").contains(&only)) {
        let history = run(&world, true);
        let verdicts = PROMISES
            .iter()
            .filter_map(|(name, percent, promise)| Some(((*name, *percent), promise(&world, &history)?)));
        let comparison = comparison_for(&world);
        for (promise, verdict) in verdicts.chain([(comparison, compare_modes(&world, history.delivered_since(0.0)))]) {
            let (judged, broken) = counts.entry(promise).or_default();
            *judged += 1;
            if let Err(how) = verdict {
                *broken += 1;
                println!("{}: {how}: {world:?}", promise.0);
            }
        }
    }
    println!("worlds that were judged, and that broke the promise: {counts:?}");
    for ((promise, percent), (judged, broken)) in counts {
        let tolerated = (judged * percent).div_ceil(100);
        assert!(broken <= tolerated, "{promise}: broken in {broken} of {judged} worlds");
    }
}

#[test]
fn promises_hold_for_generated_receivers() {
    judge(0..FIRST_SEEDS);
}

/// In this world, 18 of 24 tenants refuse everything with 503.
#[test]
fn groups_that_are_down_start_no_pace_for_the_others() {
    judge(361..362);
}

mod thorough {
    use super::{FIRST_SEEDS, judge, setting};

    #[test]
    fn promises_hold_for_further_receivers() {
        judge(setting("QUEUEBOX_SEED", FIRST_SEEDS)..setting("QUEUEBOX_RECEIVERS", 170));
    }
}

#[test]
fn one_receiver() {
    let seed = setting("QUEUEBOX_SEED", 1);
    run(&World::generate(seed), true).requests.iter().for_each(|request| println!("{request:.2?}"));
    judge(seed..seed + 1);
}
