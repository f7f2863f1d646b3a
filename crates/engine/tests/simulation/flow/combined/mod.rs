//! Judges batches, limits and tenants together, in worlds that draw their [settings].
//!
//! `QUEUEBOX_WORLDS=20000` runs more of them in the module `full`. With `QUEUEBOX_SEED=17`, that module prints the
//! requests of one.

mod promises;
mod run;
mod settings;

use self::{promises::PROMISES, run::run, settings::World};
use crate::tiers::{Tier, in_tiers, setting};

const SEEDS: u64 = 150;

fn promises_hold_for_combined_settings(tier: Tier) {
    match setting("QUEUEBOX_SEED").filter(|_| tier == Tier::Full) {
        Some(seed) => judge([seed], true),
        None => judge(tier.seeds(SEEDS), false),
    }
}

#[test]
fn busy_keys_read_few_payloads_that_do_not_fit_into_memory() {
    judge([532, 734, 1305], false);
}

fn judge(seeds: impl IntoIterator<Item = u64>, prints_requests: bool) {
    let mut broken = Vec::new();
    for seed in seeds {
        let world = World::generate(seed);
        crate::invariants::begin_world(format!("seed {seed}: {world:?}"));
        let history = run(&world, world.max_messages);
        history.requests.iter().filter(|_| prints_requests).for_each(|request| println!("{request:.2?}"));
        for promise in PROMISES.iter().filter(|promise| (promise.applies_to)(&world)) {
            let miss = (promise.judge)(&world, &history).err();
            broken.extend(miss.map(|how| format!("seed {seed}: {}: {how}: {world:?}", promise.name)));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

in_tiers!(all: promises_hold_for_combined_settings);

#[test]
fn the_thorough_tier_has_each_pair_of_settings_and_judges_each_promise() {
    let worlds: Vec<World> = (0..Tier::Thorough.seeds(SEEDS).end).map(World::generate).collect();
    let names = worlds[0].settings().map(|(name, _)| name);
    for (one, other) in (0..names.len()).flat_map(|other| (0..other).map(move |one| (one, other))) {
        let is_allowed = !matches!((names[one], names[other]), ("batch" | "groupBy", "endpoints"));
        let occurs = worlds.iter().map(World::settings).any(|has| has[one].1 && has[other].1);
        assert_eq!(occurs, is_allowed, "{} with {}", names[one], names[other]);
    }
    for promise in PROMISES {
        assert!(worlds.iter().filter(|world| (promise.applies_to)(world)).count() >= 2, "{}", promise.name);
    }
}
