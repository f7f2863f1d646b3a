//! Judges a promise over consecutive seeds.
//!
//! Timing decides some promises, so a few worlds miss them by chance, and any change moves those to other seeds. Such a
//! promise has a [`Bar`], and no seed is excused. `QUEUEBOX_FIRST_SEED=5000` checks the bars in other worlds.

use crate::{
    invariants::without_panics,
    store::with_calls,
    tiers::{Tier, setting},
};

/// How a world has broken a promise.
pub struct Miss {
    pub how: String,
    /// The percentage of the promise that was kept, or 0 if it has no such measure.
    pub reached: usize,
}

impl From<String> for Miss {
    fn from(how: String) -> Self {
        Self { how, reached: 0 }
    }
}

/// The promise holds if `share` is at least 1.
pub fn demand_share(share: f64, how: impl FnOnce() -> String) -> Result<(), Miss> {
    if share >= 1.0 { Ok(()) } else { Err(Miss { how: how(), reached: (share * 100.0) as usize }) }
}

/// Both are percentages.
#[derive(Debug, Clone, Copy)]
pub struct Bar {
    /// This many of the worlds keep the promise.
    pub percentile: usize,
    /// The others keep this much of it.
    pub floor: usize,
}

impl Bar {
    pub const ALWAYS: Self = Self { percentile: 100, floor: 100 };
}

/// The verdicts of several worlds on one promise.
#[derive(Default)]
pub struct Verdicts {
    pub judged: usize,
    misses: Vec<(u64, Miss)>,
}

impl Verdicts {
    pub fn add(&mut self, seed: u64, verdict: Result<(), Miss>) {
        self.judged += 1;
        self.misses.extend(verdict.err().map(|miss| (seed, miss)));
    }

    /// Lists all misses if they are too many, or if one is too bad.
    pub fn check(&self, bar: Bar) -> Result<(), String> {
        let line = |(seed, miss): &(u64, Miss)| format!("\nseed {seed} reaches {} %: {}", miss.reached, miss.how);
        let lines = String::from_iter(self.misses.iter().map(line));
        let report = format!("{} of {} worlds miss the promise, with {bar:?}{lines}", self.misses.len(), self.judged);
        println!("{report}");
        let allowed = (self.judged * (100 - bar.percentile)).div_ceil(100);
        let is_met = self.misses.len() <= allowed && self.misses.iter().all(|(_, miss)| miss.reached >= bar.floor);
        if is_met { Ok(()) } else { Err(report) }
    }
}

/// Runs the worlds of a tier, all of which must keep the promise.
pub fn judge_seeds(tier: Tier, count: u64, judge: fn(u64) -> Result<(), String>) {
    judge_seeds_by(Bar::ALWAYS, tier, count, |seed| Ok(judge(seed)?));
}

/// Runs the worlds of a tier. With `QUEUEBOX_SEED=17`, the last tier has only that one.
pub fn judge_seeds_by(bar: Bar, tier: Tier, count: u64, judge: impl Fn(u64) -> Result<(), Miss>) {
    let seeds = match setting("QUEUEBOX_SEED").filter(|_| tier == Tier::Full) {
        Some(seed) => seed..seed + 1,
        None => tier.seeds(count),
    };
    let run = |seed| without_panics(|| Ok(judge(seed)))?;
    let mut verdicts = Verdicts::default();
    for seed in seeds.clone() {
        let is_repeated = tier == Tier::Thorough && seed == seeds.start;
        verdicts.add(seed, if is_repeated { twice(|| run(seed)) } else { run(seed) });
    }
    verdicts.check(bar).unwrap_or_else(|report| panic!("{report}"));
}

/// Runs a world twice, and demands the same statements at the same times.
pub fn twice<T>(world: impl Fn() -> T) -> T {
    let (_, first) = with_calls(&world);
    let (result, second) = with_calls(&world);
    let difference = first.iter().zip(&second).find(|(one, other)| one != other);
    assert_eq!((difference, first.len()), (None, second.len()), "the world does not repeat");
    result
}

#[test]
fn a_bar_allows_few_misses_and_no_bad_one() {
    let is_met = |misses: &[usize]| {
        let mut verdicts = Verdicts { judged: 20 - misses.len(), misses: Vec::new() };
        misses.iter().for_each(|&reached| verdicts.add(0, Err(Miss { how: String::new(), reached })));
        verdicts.check(Bar { percentile: 90, floor: 70 }).is_ok()
    };
    assert!(is_met(&[]) && is_met(&[70, 99]));
    assert!(!is_met(&[69]) && !is_met(&[99, 99, 99]));
}
