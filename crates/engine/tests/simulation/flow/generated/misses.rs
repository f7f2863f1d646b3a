//! The worlds in which flow control is known to break a promise.
//!
//! The list is complete only for the seeds below [`LISTED_SEEDS`], and for the worlds that each promise draws for itself.
//! A change to the timing of the engine or of the simulated database can move a world across a bound, in either
//! direction. The list should not grow by that.

use super::{LISTED_SEEDS, draw, promises::Promise};

const KNOWN_MISSES: &[(Promise, &[u64])] = &[
    // Each of these has a rate limit that several groups or workers share.
    (Promise::LittleWasteShared, &[106, 1008, 1016, 1158, 1211]),
    // Responses take more than half of the time-out, and messages hang or are refused.
    (Promise::NeverWorseWhenVerySlow, &[146]),
    (Promise::NeverWorseWithSeveralTraits, &[165]),
    // The receiver has a rate limit, refuses one tenant, and is down for most of the time.
    (Promise::NeverWorseWithSeveralTraits, &[151]),
    // In the rest, the default does well, but `adaptive: false` delivers less than its baseline.
    (Promise::NeverWorseWithLimitAndBacklog, &[27, 38]),
    (Promise::NeverWorseWithSeveralTraits, &[42, 85]),
];

pub fn is_known_miss(promise: Promise, seed: u64) -> bool {
    KNOWN_MISSES.iter().any(|(it, seeds)| *it == promise && seeds.contains(&seed))
}

/// The percentage of worlds that may break a promise where the list does not reach.
pub fn percent_beyond_list(promise: Promise) -> usize {
    match promise {
        Promise::LittleWasteShared => 30,
        Promise::NeverWorseWithLimitAndBacklog => 20,
        Promise::NeverWorseWhenVerySlow | Promise::NeverWorseWithSeveralTraits => 3,
        _ => 0,
    }
}

#[test]
fn each_known_miss_is_in_a_world_that_runs() {
    for &(promise, seeds) in KNOWN_MISSES {
        let drawn = draw(promise);
        assert!(seeds.iter().all(|seed| *seed < LISTED_SEEDS || drawn.contains(seed)), "{promise:?} draws {drawn:?}");
    }
}

mod thorough {
    use crate::flow::generated::{run::run, traits::World};

    /// A list of seeds relies on this.
    #[test]
    fn a_seed_gives_the_same_requests_each_time() {
        let is_busy = |world: &World| world.workers > 1 && world.has_groups && world.traits.len() > 1;
        for world in (500..).map(World::generate).filter(is_busy).take(2) {
            let [first, second] = [(); 2].map(|()| run(&world, true).requests);
            assert!(!first.is_empty() && first == second, "{world:?}");
        }
    }
}
