//! Judges flow control against receivers that are generated from [traits].
//!
//! Few receivers put a given promise to the test, so each promise draws its own. The first 170 seeds are also judged by
//! all promises. In all of these worlds, exactly the [known misses](misses) break a promise, each within its bound.
//!
//! `QUEUEBOX_RECEIVERS=2000` makes `promises_hold_for_further_receivers` run more seeds, and `QUEUEBOX_TRAIT=Threads` only
//! those with this text in their description. `QUEUEBOX_SEED=17` makes `one_receiver` print the requests of one.

mod misses;
mod promises;
mod run;
mod server;
mod settings;
mod shared_limit;
mod traits;

use std::{collections::BTreeMap, ops::Range};

use self::{
    misses::{beyond_list, known_miss},
    promises::{History, Miss, Promise},
    run::run,
    traits::World,
};
use crate::tiers::{Tier, in_tiers};

/// The seeds below this one have a baseline, and all their misses are listed.
const LISTED_SEEDS: u64 = 170;

/// The four comparisons are one promise, so they share its 12 worlds.
fn worlds_of(promise: Promise) -> usize {
    if promise.is_comparison() { 3 } else { 12 }
}

/// The seeds of the first worlds that put a promise to the test. Comparisons begin with those that have a baseline.
fn draw(promise: Promise) -> Vec<u64> {
    let first = if promise.is_comparison() { 0 } else { 1_000 };
    (first..20_000).filter(|seed| promise.is_at_risk_in(&World::generate(*seed))).take(worlds_of(promise)).collect()
}

/// The verdicts of several worlds.
#[derive(Default)]
struct Tally {
    judged: BTreeMap<Promise, usize>,
    /// The misses that are not listed or are worse than listed, with their seeds and the percentage that they reach.
    new_misses: Vec<(Promise, u64, usize)>,
    /// The listed misses that did not happen.
    former_misses: Vec<(Promise, u64)>,
}

impl Tally {
    fn judge(&mut self, seed: u64, promises: &[Promise]) {
        let world = World::generate(seed);
        self.judge_history(&world, &run(&world, true), promises);
    }

    fn judge_history(&mut self, world: &World, history: &History, promises: &[Promise]) {
        let seed = world.seed;
        for &promise in promises {
            let verdict = promise.judge(world, history);
            *self.judged.entry(promise).or_default() += usize::from(verdict.is_some());
            let listed = known_miss(promise, seed);
            let Some(Miss { how, reached }) = verdict.and_then(Result::err) else {
                self.former_misses.extend(listed.map(|_| (promise, seed)));
                continue;
            };
            println!("{promise:?} reaches {reached} %: {how}: {world:?}");
            if listed.is_none_or(|least| reached < least) {
                self.new_misses.push((promise, seed, reached));
            }
        }
    }

    /// The list of misses does not reach all worlds. In the others, some promises may break in a share.
    fn excuse_known_shares(&mut self) {
        for (&promise, judged) in &self.judged {
            let missed = self.new_misses.iter().filter(|(it, ..)| *it == promise).count();
            println!("{promise:?}: {missed} misses that are not listed, in {judged} worlds");
            let (percent_of_worlds, least) = beyond_list(promise);
            if missed <= (judged * percent_of_worlds).div_ceil(100) {
                self.new_misses.retain(|(it, _, reached)| *it != promise || *reached < least);
            }
        }
    }

    fn assert_only_known_misses(&self) {
        println!("worlds that judged each promise: {:?}", self.judged);
        assert!(
            self.new_misses.is_empty() && self.former_misses.is_empty(),
            "broken promises, their seeds and what they reach: {:?}\nno longer broken, so remove them from misses.rs: {:?}",
            self.new_misses,
            self.former_misses
        );
    }
}

fn holds_in_its_worlds(promise: Promise, tier: Tier) {
    let part = if tier == Tier::Quick { 0..1 } else { 1..worlds_of(promise) };
    let (mut tally, alone) = (Tally::default(), [promise]);
    for seed in draw(promise).into_iter().take(part.end).skip(part.start) {
        tally.judge(seed, if seed < LISTED_SEEDS { Promise::ALL } else { &alone });
    }
    tally.assert_only_known_misses();
    assert_eq!(tally.judged.get(&promise), Some(&part.len()), "the number of worlds that judged {promise:?}");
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

/// Judges all promises in these worlds, except in those where the test of one promise has done so.
fn judge_others(seeds: Range<u64>) -> Tally {
    let done: Vec<u64> = Promise::ALL.iter().copied().flat_map(draw).filter(|seed| *seed < LISTED_SEEDS).collect();
    let (mut tally, only) = (Tally::default(), std::env::var("QUEUEBOX_TRAIT").unwrap_or_default());
    for seed in seeds.filter(|seed| !done.contains(seed) && format!("{:?}", World::generate(*seed)).contains(&only)) {
        tally.judge(seed, Promise::ALL);
    }
    tally
}

/// In this world, 18 of 24 tenants refuse everything with 503.
#[test]
fn groups_that_are_down_start_no_pace_for_the_others() {
    let mut tally = Tally::default();
    tally.judge(361, Promise::ALL);
    tally.assert_only_known_misses();
    assert_eq!(tally.judged[&Promise::TriedNextToTenants], 1);
}

mod full {
    use super::*;
    use crate::tiers::setting;

    #[test]
    fn promises_hold_for_generated_receivers() {
        judge_others(0..100).assert_only_known_misses();
    }

    #[test]
    fn promises_hold_for_further_receivers() {
        let (first, end) = (setting("QUEUEBOX_SEED").unwrap_or(100), setting("QUEUEBOX_RECEIVERS").unwrap_or(0));
        judge_others(first..LISTED_SEEDS).assert_only_known_misses();
        let mut beyond = judge_others(first.max(LISTED_SEEDS)..end);
        beyond.excuse_known_shares();
        beyond.assert_only_known_misses();
    }

    #[test]
    fn one_receiver() {
        let (mut tally, seed) = (Tally::default(), setting("QUEUEBOX_SEED").unwrap_or(LISTED_SEEDS));
        run(&World::generate(seed), true).requests.iter().for_each(|request| println!("{request:.2?}"));
        tally.judge(seed, Promise::ALL);
        tally.assert_only_known_misses();
    }
}
