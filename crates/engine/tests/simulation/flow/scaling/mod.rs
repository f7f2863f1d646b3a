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

pub fn pick<T: Copy>(rng: &mut StdRng, values: &[T]) -> T {
    values[rng.random_range(0..values.len())]
}
