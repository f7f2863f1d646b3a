//! Judges what happens when the number of workers changes: the [closed loop](autoscaler) of workers and autoscaler,
//! the [shares] of a Destination's limits, and the waits of messages in [fleets] that roll and scale.
//!
//! `QUEUEBOX_WORLDS=20000` runs more worlds in the modules `full`. With `QUEUEBOX_SEED=17`, those run only one.

mod autoscaler;
mod counts;
mod fleets;
pub mod pods;
mod shares;

use rand::{RngExt, rngs::StdRng};

use crate::{
    invariants::without_panics,
    tiers::{Tier, setting},
};

pub fn pick<T: Copy>(rng: &mut StdRng, values: &[T]) -> T {
    values[rng.random_range(0..values.len())]
}

/// Runs the worlds of a tier, and reports all that break a promise.
pub fn judge_seeds(tier: Tier, count: u64, judge: fn(u64) -> Result<(), String>) {
    let seeds = match setting("QUEUEBOX_SEED").filter(|_| tier == Tier::Full) {
        Some(seed) => seed..seed + 1,
        None => tier.seeds(count),
    };
    let broken = seeds.filter_map(|seed| Some(format!("seed {seed}: {}", without_panics(|| judge(seed)).err()?)));
    let broken: Vec<String> = broken.collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
