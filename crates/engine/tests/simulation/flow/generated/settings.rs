//! Judges the same receivers and promises with other features switched on. Low rates and endpoints change what full speed
//! means, so only the [combined worlds](crate::flow::combined) have those.
//!
//! With `QUEUEBOX_SEED=17`, the module `full` prints the requests of one world.

use std::time::Duration;

use queuebox_core::settings::{BatchSettings, Holding};
use queuebox_engine::config::{BatchConfig, RelayConfig};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    Tally,
    promises::{Promise, batch_is_never_worse},
    run::run,
    traits::{LENGTH, World, pick},
};
use crate::{
    flow::fan_out,
    tiers::{Tier, in_tiers, setting},
};

const SEEDS: u64 = 65;

#[derive(Debug, Clone, Copy, Default)]
pub struct Settings {
    pub max_messages: Option<usize>,
    has_max_age: bool,
    holds_keys: bool,
    has_transform: bool,
    pub fans_out: bool,
    pub has_large_payloads: bool,
}

impl Settings {
    fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(!seed);
        Self {
            max_messages: pick(rng, &[None, Some(20), Some(100), Some(100)]),
            has_max_age: rng.random_bool(0.3),
            holds_keys: rng.random_bool(0.3),
            has_transform: rng.random_bool(0.3),
            fans_out: rng.random_bool(0.3),
            has_large_payloads: rng.random_bool(0.3),
        }
    }

    pub fn apply(self, relay: &mut RelayConfig) {
        relay.bounds.transform_time = Duration::from_millis(self.has_transform.into());
        if self.fans_out {
            fan_out(relay);
        }
        let east = relay.destinations.get_mut("east").unwrap();
        east.settings.max_age = self.has_max_age.then(|| Duration::from_secs_f64(LENGTH * 1.25));
        east.batch = self.max_messages.map(|max_messages| BatchConfig {
            settings: BatchSettings { max_messages, ..Default::default() },
            url: None,
        });
        if self.holds_keys {
            east.settings.holding = Holding::Everything;
        }
    }
}

fn promises_hold_with_other_features(tier: Tier) {
    match setting("QUEUEBOX_SEED").filter(|_| tier == Tier::Full) {
        Some(seed) => judge([seed], true),
        None => judge(tier.seeds(SEEDS), false),
    }
}

/// In these worlds, `maxBytes` ends each request, and each key has one message.
#[test]
fn requests_of_large_payloads_take_few_reads() {
    judge([319, 449], false);
}

fn judge(seeds: impl IntoIterator<Item = u64>, prints_requests: bool) {
    let (mut broken, mut tally) = (Vec::new(), Tally::default());
    for seed in seeds {
        // These receivers have no baseline.
        let world = World { settings: Settings::generate(seed), ..World::generate(100_000 + seed) };
        let history = run(&world, true);
        history.requests.iter().filter(|it| prints_requests && it.is_first).for_each(|it| println!("{it:.2?}"));
        tally.judge_history(&world, &history, Promise::ALL);
        let miss = batch_is_never_worse(&world, &history).and_then(Result::err);
        broken.extend(miss.map(|miss| format!("seed {seed}: {}: {world:?}", miss.how)));
    }
    tally.assert_bars_are_met();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

in_tiers!(all: promises_hold_with_other_features);
