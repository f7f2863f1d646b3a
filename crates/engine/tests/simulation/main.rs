//! Thousands of seeded worlds: the real engine, its ports in memory, tokio's paused clock, and an oracle.
//!
//! `QUEUEBOX_WORLDS=20000` runs more of them in the modules `full`.
//! `QUEUEBOX_SEED=17 QUEUEBOX_WORLD=kills` runs one with its trace.
//! `QUEUEBOX_CONDITIONS=1` gives the routes of worlds with fan-out conditions. Those run on threads, so a seed may not repeat.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests end by panicking")]

mod bad_days;
mod batches;
mod copies;
mod database;
mod doubts;
mod endpoints;
mod explanations;
mod faults;
mod flow;
mod freshness;
mod growth;
mod health;
mod invariants;
mod judge;
mod limits;
mod moves;
mod rates;
mod rest;
mod room;
mod runs;
mod stalls;
mod store;
mod tiers;
mod worker;
mod world;

use faults::{Sabotage, Weather};
use queuebox_engine::config::Bounds;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tiers::{Tier, setting};
use world::{Plan, Situation, Summary};

const LINES: Weather = Weather { lost_request: 0.05, lost_reply: 0.05, doubled: 0.05, stops: 2, ..Weather::CALM };

const ROUGH: Weather = Weather {
    lost_request: 0.02,
    lost_reply: 0.02,
    doubled: 0.02,
    publish_fails: 0.08,
    answer_lost: 0.02,
    publish_hangs: 0.002,
    kills: 2,
    stops: 1,
    clock_jumps: 1,
    outages: 2,
    replays: 2,
    edits: 3,
    ..Weather::CALM
};

/// Without jumps of the clock: a replay is due from its time on, so a clock that is set back lets others overtake it.
const HOLDING: Weather = Weather { dead_letters: 0.08, clock_jumps: 0, ..ROUGH };

/// A kind of world.
#[derive(Debug, Clone, Copy)]
struct Kind {
    name: &'static str,
    weather: Weather,
    fan_out: bool,
}

impl Kind {
    const fn new(name: &'static str, weather: Weather) -> Self {
        Self { name, weather, fan_out: false }
    }

    const fn with_fan_out(self) -> Self {
        Self { fan_out: true, ..self }
    }
}

const INBOX: Kind = Kind::new("inbox", Weather { received: 80, kills: 2, ..LINES });

const SNAPSHOT: Kind = Kind::new(
    "snapshot",
    Weather {
        lists_writers: true,
        old_snapshot: true,
        long_transactions: 0.1,
        replays: 30,
        publish_fails: 0.03,
        stops: 1,
        ..Weather::CALM
    },
);

const KINDS: [Kind; 29] = [
    Kind::new("calm", Weather::CALM),
    Kind::new("fan-out", Weather::CALM).with_fan_out(),
    Kind::new("failing", Weather { publish_fails: 0.15, outages: 3, ..Weather::CALM }),
    Kind::new("kills", Weather { kills: 4, ..Weather::CALM }),
    Kind::new("locks", Weather { locked: 0.1, kills: 6, ..Weather::CALM }),
    Kind::new("refused-kills", Weather { refused: 6, kills: 2, stops: 2, ..Weather::CALM }),
    Kind::new("lines", LINES).with_fan_out(),
    Kind::new("clocks", Weather { clock_jumps: 3, publish_hangs: 0.004, ..Weather::CALM }),
    Kind::new("replays", Weather { replays: 8, edits: 8, publish_fails: 0.05, ..Weather::CALM }),
    Kind::new("poison", Weather { poison_messages: 3, ..Weather::CALM }),
    Kind::new("edited-claims", Weather { edits: 30, kills: 3, slow: true, publish_fails: 0.1, ..Weather::CALM }),
    Kind::new("pauses", Weather { pauses: 8, kills: 2, publish_fails: 0.05, ..Weather::CALM }).with_fan_out(),
    Kind::new("held", Weather { held: true, kills: 1, ..Weather::CALM }),
    Kind::new("held-fan-out", Weather { held: true, stops: 2, publish_fails: 0.05, ..Weather::CALM }).with_fan_out(),
    Kind::new("slow", Weather { slow: true, stops: 2, publish_fails: 0.05, ..Weather::CALM }),
    Kind::new("slow-fan-out", Weather { slow: true, kills: 1, ..Weather::CALM }).with_fan_out(),
    Kind::new("refused", Weather { refused: 6, publish_fails: 0.05, ..Weather::CALM }).with_fan_out(),
    Kind::new("refused-rough", Weather { refused: 6, ..ROUGH }).with_fan_out(),
    Kind::new("hold-key", HOLDING),
    Kind::new("hold-key-fan-out", HOLDING).with_fan_out(),
    Kind::new(
        "expiry",
        Weather { expiry: true, slow: true, pauses: 3, outages: 2, publish_fails: 0.1, ..Weather::CALM },
    ),
    Kind::new("expiry-fan-out", Weather { expiry: true, slow: true, kills: 2, publish_fails: 0.1, ..LINES })
        .with_fan_out(),
    SNAPSHOT,
    Kind::new("snapshot-hold-key", Weather { dead_letters: 0.1, replays: 0, ..SNAPSHOT.weather }),
    Kind::new("snapshot-fan-out", Weather { dead_letters: 0.02, ..SNAPSHOT.weather }).with_fan_out(),
    INBOX,
    Kind::new("inbox-rough", Weather { received: 80, ..ROUGH }).with_fan_out(),
    Kind::new("rough", ROUGH),
    Kind::new("rough-fan-out", ROUGH).with_fan_out(),
];

fn plan(seed: u64, kind: Kind, sabotage: Sabotage) -> Plan {
    let rng = &mut StdRng::seed_from_u64(seed);
    // A quarter of the worlds has the defaults. In the others most bounds are reached all the time.
    let small = if rng.random_bool(0.25) { 0.0 } else { 0.7 };
    let mut bound = |default: u32| if rng.random_bool(small) { rng.random_range(1..=8) } else { default };
    Plan {
        seed,
        batch_size: bound(1000),
        max_in_flight: bound(32),
        payloads_in_memory: bound(10_000),
        bounds: Bounds {
            buffers: bound(4096) as usize,
            queues: bound(500) as usize,
            scan: bound(1000),
            routings: bound(1000) as usize,
            blocked_keys: bound(50_000) as usize,
            claims: bound(64) as usize,
            crashed_claims: bound(8) as usize,
            // If a recovery ends before the poison message had its turn, its crash counts for others (contract 5.4).
            crashed_in_flight: if kind.weather.poison_messages > 0 { 512 } else { bound(512) },
            refusals: bound(64) as usize,
            ..Bounds::default()
        },
        workers: rng.random_range(1..=4),
        messages: rng.random_range(60..180),
        keys: rng.random_range(1..=8),
        lanes: if rng.random_bool(0.2) { 1 } else { 64 },
        fan_out: kind.fan_out,
        max_crashes: if kind.weather.poison_messages > 0 { rng.random_range(1..=4) } else { 1_000 },
        weather: Weather {
            lists_writers: kind.weather.lists_writers || !seed.is_multiple_of(3),
            old_snapshot: kind.weather.old_snapshot || seed % 3 == 1,
            ..kind.weather
        },
        sabotage,
    }
}

fn run(plan: Plan) -> Result<Summary, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    invariants::without_panics(|| runtime.block_on(world::run(plan)))
}

/// Runs the given seeds of one kind. The first failing one panics with the command that repeats it.
fn run_kind(kind: Kind, seeds: impl Iterator<Item = u64>) -> Vec<Summary> {
    let name = kind.name;
    let run_seed = |seed| {
        invariants::begin_world(format!("QUEUEBOX_SEED={seed} QUEUEBOX_WORLD={name}"));
        run(plan(seed, kind, Sabotage::None)).unwrap_or_else(|wrong| {
            panic!(
                "world {name}, seed {seed}:\n{wrong}\n\nrun it again: QUEUEBOX_SEED={seed} QUEUEBOX_WORLD={name} \
                 cargo test --test simulation one_world -- --nocapture"
            )
        })
    };
    seeds.map(run_seed).collect()
}

const SEEDS_PER_KIND: u64 = 75;

/// `./dev test` runs this without optimisation, so it has only one seed.
#[test]
fn one_world_of_each_kind_keeps_the_guarantees() {
    for kind in KINDS {
        run_kind(kind, std::iter::once(0));
    }
}

#[test]
fn each_kind_of_world_repeats_from_its_seed() {
    for kind in KINDS {
        println!("{}", kind.name);
        judge::twice(|| run_kind(kind, std::iter::once(1)));
    }
}

#[test]
fn no_world_loses_reorders_or_invents_a_message() {
    run_all_kinds(Tier::Quick.seeds(SEEDS_PER_KIND));
}

/// Divides the seeds of a tier between two tests, which can run at the same time.
macro_rules! further_worlds {
    ($module:ident, $tier:ident) => {
        mod $module {
            use super::{SEEDS_PER_KIND, Tier, run_all_kinds};

            #[test]
            fn no_even_world_loses_reorders_or_invents_a_message() {
                run_all_kinds(Tier::$tier.seeds(SEEDS_PER_KIND).filter(|seed| seed % 2 == 0));
            }

            #[test]
            fn no_odd_world_loses_reorders_or_invents_a_message() {
                run_all_kinds(Tier::$tier.seeds(SEEDS_PER_KIND).filter(|seed| seed % 2 == 1));
            }
        }
    };
}
further_worlds!(thorough, Thorough);
further_worlds!(full, Full);

fn run_all_kinds(seeds: impl Iterator<Item = u64> + Clone) {
    let worlds: Vec<Summary> = KINDS.into_iter().flat_map(|kind| run_kind(kind, seeds.clone())).collect();
    let counts = Situation::ALL.map(|it| (it, worlds.iter().filter(|world| world.situations.contains(&it)).count()));
    println!("of {} worlds, these had each situation: {counts:?}", worlds.len());
    // Some situations arise in only one kind of world, and not with every seed.
    let least = (seeds.count() * 3).div_ceil(4);
    for (situation, count) in counts {
        assert!(count >= least, "{situation:?} arose in {count} worlds, but its checks need {least}");
    }
    let beside = store::SETTLED_BESIDE.load(std::sync::atomic::Ordering::SeqCst);
    assert!(beside > 0, "no delivery was settled while its worker read");
}

/// Runs a single world: `QUEUEBOX_SEED`, `QUEUEBOX_WORLD`.
#[test]
fn one_world() {
    let seed = setting("QUEUEBOX_SEED").unwrap_or(SEEDS_PER_KIND);
    let name = std::env::var("QUEUEBOX_WORLD").unwrap_or_else(|_| "rough".to_owned());
    let kind = KINDS.into_iter().find(|kind| kind.name == name).expect("a kind of world");
    run_kind(kind, std::iter::once(seed));
}

#[test]
fn a_group_that_is_full_of_refused_rows_is_no_stall() {
    run_kind(KINDS.into_iter().find(|kind| kind.name == "refused-kills").unwrap(), [415, 576].into_iter());
}

#[test]
fn a_retry_behind_the_front_hides_no_row_from_a_new_worker() {
    run_kind(KINDS.into_iter().find(|kind| kind.name == "refused-rough").unwrap(), std::iter::once(459));
}

/// A world in which a classic bug was put back is found out by some seed; and it is the bug that is found, for without it the same
/// world is all right.
fn is_caught(sabotage: Sabotage, kind: Kind) {
    let found = (0..400).find_map(|seed| run(plan(seed, kind, sabotage)).err().map(|wrong| (seed, wrong)));
    let Some((seed, wrong)) = found else { panic!("{sabotage:?} went unnoticed in 400 worlds") };
    println!("{sabotage:?}, seed {seed}: {}", wrong.lines().next().unwrap_or_default());
    if let Err(wrong) = run(plan(seed, kind, Sabotage::None)) {
        panic!("seed {seed} fails without {sabotage:?} as well:\n{wrong}");
    }
}

const CALM: Kind = Kind::new("calm", Weather::CALM);

#[test]
fn a_cursor_that_skips_late_commits_is_caught() {
    is_caught(Sabotage::OnlyNewRows, CALM);
}

#[test]
fn a_settle_that_marks_a_replayed_row_is_caught() {
    let weather = Weather { replays: 250, lost_reply: 0.2, ..Weather::CALM };
    is_caught(Sabotage::SettleIgnoresReplay, Kind::new("many replays", weather));
}

#[test]
fn marking_before_sending_is_caught() {
    is_caught(Sabotage::MarkBeforeSend, CALM);
}

#[test]
fn a_settle_without_a_fence_is_caught() {
    let weather = Weather { clock_jumps: 3, publish_hangs: 0.004, ..Weather::CALM };
    is_caught(Sabotage::UnfencedSettle, Kind::new("clocks", weather));
}

#[test]
fn leases_of_waiting_rows_that_are_not_renewed_are_caught() {
    let weather = Weather { kills: 4, publish_hangs: 0.02, ..Weather::CALM };
    is_caught(Sabotage::RowLeaseNotRenewed, Kind::new("hanging", weather));
}

#[test]
fn held_rows_that_hide_free_ones_are_caught() {
    is_caught(Sabotage::HeldHidesFree, Kind::new("held", Weather { held: true, ..Weather::CALM }));
}

#[test]
fn a_message_that_overtakes_a_dead_letter_is_caught() {
    is_caught(Sabotage::DeadLettersHidden, Kind::new("hold-key", Weather { dead_letters: 0.08, ..Weather::CALM }));
}

#[test]
fn a_takeover_that_reads_before_it_may_is_caught() {
    is_caught(Sabotage::TakeoverReadsEarly, CALM);
}

#[test]
fn a_scan_that_brings_a_row_behind_the_front_is_caught() {
    is_caught(Sabotage::EveryNewRowIsFront, Kind::new("failing", Weather { publish_fails: 0.15, ..Weather::CALM }));
}

#[test]
fn a_queue_that_is_not_read_from_its_front_is_caught() {
    is_caught(Sabotage::QueueReadFromItsPlace, Kind::new("failing", Weather { publish_fails: 0.15, ..Weather::CALM }));
}

#[test]
fn a_floor_above_a_replayed_row_is_caught() {
    is_caught(Sabotage::DueRowsHiddenFromReads, SNAPSHOT);
}

#[test]
fn a_direct_forward_that_overtakes_is_caught() {
    is_caught(Sabotage::DirectForwardOvertakes, INBOX);
}
