//! The worlds in which flow control is known to break a promise.
//!
//! The list is complete only for the seeds below [`LISTED_SEEDS`], and for the worlds that each promise draws for itself.
//! A change to the timing of the engine or of the simulated database can move a world across a bound, in either
//! direction. The list should not grow by that.

use super::{LISTED_SEEDS, draw, promises::Promise};

/// Each with its seed, and the percentage of the promise that it must still reach.
const KNOWN_MISSES: &[(Promise, u64, usize)] = &[
    // Each of these has a rate limit that several groups share.
    (Promise::LittleWasteShared, 1016, 80),
    (Promise::LittleWasteShared, 1158, 50),
    (Promise::NeverWorseWithSeveralTraits, 49, 95),
    // Responses take more than half of the time-out, and messages hang.
    (Promise::NeverWorseWhenVerySlow, 41, 70),
    (Promise::NeverWorseWhenVerySlow, 146, 85),
    // The default does well, but `adaptive: false` delivers less than its baseline.
    (Promise::NeverWorseWithSeveralTraits, 42, 90),
    (Promise::NeverWorseWithSeveralTraits, 85, 55),
];

/// The percentage of a promise that a world must reach, if it is known to break that promise.
pub fn known_miss(promise: Promise, seed: u64) -> Option<usize> {
    KNOWN_MISSES.iter().find(|it| (it.0, it.1) == (promise, seed)).map(|it| it.2)
}

/// The percentage of worlds that may break a promise where the list does not reach, and what they must still reach.
pub fn beyond_list(promise: Promise) -> (usize, usize) {
    match promise {
        Promise::LittleWasteShared => (15, 20),
        Promise::NeverWorseWithLimitAndBacklog => (20, 60),
        Promise::NeverWorseWhenVerySlow | Promise::NeverWorseWithSeveralTraits => (3, 50),
        _ => (0, 100),
    }
}

#[test]
fn each_known_miss_is_in_a_world_that_runs() {
    for &(promise, seed, _) in KNOWN_MISSES {
        assert!(seed < LISTED_SEEDS || draw(promise).contains(&seed), "{promise:?} draws {:?}", draw(promise));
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
