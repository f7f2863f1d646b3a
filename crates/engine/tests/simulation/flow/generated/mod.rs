//! Judges flow control against receivers that are generated from [traits].
//!
//! Few receivers put a given promise to the test, so each promise draws its own. The first 170 seeds are also judged by
//! all promises. Each promise must meet [its bar](Promise::bar).
//!
//! `QUEUEBOX_RECEIVERS=2000` makes `promises_hold_for_further_receivers` run more seeds, and `QUEUEBOX_TRAIT=Threads` only
//! those with this text in their description. `QUEUEBOX_SEED=17` makes `one_receiver` print the requests of one.

mod promises;
mod run;
mod server;
mod settings;
mod traits;

use std::{collections::BTreeMap, ops::Range};

use self::{
    promises::{History, Promise},
    run::run,
    traits::World,
};
use crate::{
    judge::{Miss, Verdicts, twice},
    tiers::{Tier, first_seed, in_tiers},
};

/// The seeds below this one have a baseline.
const RECEIVERS: u64 = 170;

/// The four comparisons are one promise, so they share its 12 worlds.
fn worlds_of(promise: Promise) -> usize {
    if promise.is_comparison() { 3 } else { 12 }
}

/// The seeds of the first worlds that put a promise to the test.
fn draw(promise: Promise) -> impl Iterator<Item = u64> {
    let seeds = first_seed() + 1_000..;
    seeds.filter(move |seed| promise.is_at_risk_in(&World::generate(*seed))).take(worlds_of(promise))
}

/// The verdicts of several worlds.
#[derive(Default)]
struct Tally(BTreeMap<Promise, Verdicts>);

impl Tally {
    fn judge(&mut self, seed: u64, promises: &[Promise]) {
        let world = World::generate(seed);
        self.judge_history(&world, &run(&world, true), promises);
    }

    fn judge_history(&mut self, world: &World, history: &History, promises: &[Promise]) {
        for &promise in promises {
            let Some(verdict) = promise.judge(world, history) else { continue };
            let verdict = verdict.map_err(|miss| Miss { how: format!("{}: {world:?}", miss.how), ..miss });
            self.0.entry(promise).or_default().add(world.seed, verdict);
        }
    }

    fn assert_bars_are_met(&self) {
        let check = |(promise, verdicts): (&Promise, &Verdicts)| {
            print!("{promise:?}: ");
            verdicts.check(promise.bar()).err().map(|report| format!("{promise:?}: {report}"))
        };
        let reports = Vec::from_iter(self.0.iter().filter_map(check));
        assert!(reports.is_empty(), "{}", reports.join("\n"));
    }
}

fn holds_in_its_worlds(promise: Promise, tier: Tier) {
    let part = if tier == Tier::Quick { 0..1 } else { 1..worlds_of(promise) };
    let mut tally = Tally::default();
    draw(promise).take(part.end).skip(part.start).for_each(|seed| tally.judge(seed, &[promise]));
    tally.assert_bars_are_met();
    assert_eq!(tally.0[&promise].judged, part.len(), "the number of worlds that judged {promise:?}");
}

/// Gives each promise its tests. A promise that is missing here is never constructed, which the compiler reports.
macro_rules! tests_of_promises {
    ($($test:ident: $promise:ident,)+) => {
        impl Promise {
            const ALL: &[Self] = &[$(Self::$promise),+];
        }
        $(fn $test(tier: Tier) {
            holds_in_its_worlds(Promise::$promise, tier);
        })+
        in_tiers!(without_full: $($test),+);
    };
}

tests_of_promises! {
    nothing_slows_down_without_a_failure: NoSlowdown,
    trouble_ends_when_it_ends: TroubleEnds,
    new_message_is_tried_behind_a_backlog: TriedBehindBacklog,
    new_message_is_tried_next_to_failing_tenants: TriedNextToTenants,
    retries_keep_their_schedule: RetriesOnSchedule,
    small_receiver_wastes_little: LittleWaste,
    small_receiver_that_is_shared_wastes_little: LittleWasteShared,
    receiver_that_is_down_gets_few_requests: FewRequestsWhenDown,
    waiting_is_free: WaitingIsFree,
    adapting_is_never_worse_with_one_trait: NeverWorseWithOneTrait,
    adapting_is_never_worse_with_several_traits: NeverWorseWithSeveralTraits,
    adapting_is_never_worse_with_a_limit_and_a_backlog: NeverWorseWithLimitAndBacklog,
    adapting_is_never_worse_with_very_slow_responses: NeverWorseWhenVerySlow,
}

fn judge_all_promises(seeds: Range<u64>) {
    let (mut tally, only) = (Tally::default(), std::env::var("QUEUEBOX_TRAIT").unwrap_or_default());
    for seed in seeds.map(|seed| first_seed() + seed) {
        if format!("{:?}", World::generate(seed)).contains(&only) {
            tally.judge(seed, Promise::ALL);
        }
    }
    tally.assert_bars_are_met();
}

/// In this world, 18 of 24 tenants refuse everything with 503.
#[test]
fn groups_that_are_down_do_not_slow_the_others() {
    let mut tally = Tally::default();
    tally.judge(361, Promise::ALL);
    tally.assert_bars_are_met();
    assert_eq!(tally.0[&Promise::TriedNextToTenants].judged, 1);
}

#[test]
fn a_seed_gives_the_same_receiver_each_time() {
    let is_busy = |world: &World| world.workers > 1 && world.has_groups && world.traits.len() > 1;
    let world = (500..).map(World::generate).find(is_busy).unwrap();
    assert!(!twice(|| run(&world, true)).requests.is_empty());
}

mod full {
    use super::*;
    use crate::tiers::setting;

    #[test]
    fn promises_hold_for_generated_receivers() {
        judge_all_promises(0..RECEIVERS / 2);
    }

    #[test]
    fn promises_hold_for_further_receivers() {
        judge_all_promises(RECEIVERS / 2..setting("QUEUEBOX_RECEIVERS").unwrap_or(RECEIVERS));
    }

    #[test]
    fn one_receiver() {
        let (mut tally, seed) = (Tally::default(), setting("QUEUEBOX_SEED").unwrap_or(RECEIVERS));
        run(&World::generate(seed), true).requests.iter().for_each(|request| println!("{request:.2?}"));
        tally.judge(seed, Promise::ALL);
        tally.assert_bars_are_met();
    }
}
