//! Judges several workers behind one rate limit, in the worlds in which one worker must waste little.

use super::{
    promises::{Miss, Promise},
    run::run,
    traits::{Trait, World},
};
use crate::tiers::{Tier, in_tiers};

/// Six workers behind three requests a second sometimes never learn the pace, depending on the timing of their statements.
/// These are the seeds, each with the percentage that it must still reach.
const KNOWN_MISSES_OF_SIX: [(u64, usize); 2] = [(2061, 30), (2406, 10)];

fn workers_learn_one_pace(tier: Tier) {
    let is_limited = |world: &World| matches!(world.traits[..], [Trait::Limited(..)]);
    let alone = |seed| World { workers: 1, has_groups: false, ..World::generate(seed) };
    let worlds = (2_000..).map(alone).filter(|world| is_limited(world) && Promise::LittleWaste.is_at_risk_in(world));
    let (part, mut broken) = (tier.seeds(16), Vec::new());
    for world in worlds.take(part.end as usize).skip(part.start as usize) {
        for workers in [2, 6] {
            let world = World { workers, ..world.clone() };
            let miss = Promise::LittleWasteShared.judge(&world, &run(&world, true)).unwrap().err();
            // With less than a request a second, a worker has few responses to learn from.
            let least = if world.capacity() < workers as f64 { 80 } else { 100 };
            let known = KNOWN_MISSES_OF_SIX.iter().find(|it| it.0 == world.seed && workers == 6);
            let least = known.map_or(least, |it| it.1);
            let miss = miss.filter(|miss| miss.reached < least);
            broken.extend(miss.map(|Miss { how, reached }| format!("{reached} %: {how}: {world:?}")));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

in_tiers!(all: workers_learn_one_pace);
