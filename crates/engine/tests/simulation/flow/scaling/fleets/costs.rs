//! What a fleet costs its database, which notifies as PostgreSQL does.
//!
//! > Six workers cost the database little more than one, and pass the waiting rows of each other as seldom as their own.

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    pod::{Pod, Surroundings},
    world::{World, key_name},
};
use crate::{
    database::Row,
    flow::{SECOND, scaling::pods::TENANTS},
    judge::judge_seeds,
    limits::row,
    tiers::{Tier, in_tiers},
};

const SEEDS: u64 = 25;
/// A statement costs as much as this many rows that are read or written, as measured on PostgreSQL.
const ROWS_PER_STATEMENT: f64 = 20.0;
/// A scan passes this many rows for the cost of one.
const PASSED_PER_ROW: f64 = 30.0;

#[derive(Debug, Clone, Copy)]
enum Load {
    Rest,
    Stream { per_second: u32 },
    Backlog,
}

const LOADS: [Load; 5] = [
    Load::Rest,
    Load::Stream { per_second: 27 },
    Load::Stream { per_second: 100 },
    Load::Stream { per_second: 1_000 },
    Load::Backlog,
];

/// What the database has done under one load.
#[derive(Debug, Default)]
struct Work {
    statements: u32,
    /// Rows that were read with their payloads, or written.
    rows: usize,
    /// Rows that scans have passed.
    passed: usize,
    commits: u32,
    notifying_commits: u32,
    took: Duration,
}

impl Work {
    fn cost(&self) -> f64 {
        let statements = f64::from(self.statements + self.commits);
        statements * ROWS_PER_STATEMENT + self.rows as f64 + self.passed as f64 / PASSED_PER_ROW
    }
}

struct Fleet {
    around: Surroundings,
    pods: Vec<Pod>,
    rng: StdRng,
    inserted: usize,
    work: Work,
}

impl Fleet {
    fn start(world: &World, workers: u64) -> Self {
        let around = Surroundings::new(world);
        let pods = (1..=workers).map(|number| Pod::start(&around, number)).collect();
        Self { around, pods, rng: StdRng::seed_from_u64(world.seed), inserted: 0, work: Work::default() }
    }

    fn insert(&mut self, count: usize) {
        let Surroundings { database, world, .. } = &self.around;
        let keys = (0..count).map(|_| self.rng.random_range(0..world.keys));
        let rows = keys.map(|key| row(database, (key % TENANTS).to_string(), Some(key_name(key)))).collect();
        self.work.commits += 1;
        self.work.notifying_commits += u32::from(database.notifies(None));
        self.inserted += count;
        database.commit(rows);
    }

    async fn stream(&mut self, per_second: u32, count: u32) {
        let mut at = Instant::now();
        for _ in 0..count {
            at += Duration::from_secs_f64(-(1.0 - self.rng.random::<f64>()).ln() / f64::from(per_second));
            sleep_until(at).await;
            self.insert(1);
        }
    }

    /// Returns the work since the last call, but not how long it took.
    fn take_work(&mut self) -> Work {
        use std::mem::take;
        let mut tables = self.around.database.lock();
        Work {
            statements: take(&mut self.around.statements.lock().unwrap()),
            rows: take(&mut tables.loaded) + take(&mut tables.writes),
            passed: take(&mut tables.scanned_or_skipped),
            ..take(&mut self.work)
        }
    }

    /// Lets the workers get used to a load, and then measures it until all its messages have arrived.
    async fn measure(&mut self, load: Load) -> Work {
        match load {
            Load::Rest => sleep(30 * SECOND).await,
            Load::Stream { per_second } => self.stream(per_second, per_second).await,
            Load::Backlog => {}
        }
        self.take_work();
        let began = Instant::now();
        match load {
            Load::Rest => sleep(20 * SECOND).await,
            Load::Stream { per_second } => self.stream(per_second, (10 * per_second).min(2_000)).await,
            Load::Backlog => self.insert(20_000),
        }
        while self.around.attempts.lock().unwrap().len() < self.inserted {
            assert!(began.elapsed() < 600 * SECOND, "messages are missing under {load:?}");
            sleep(SECOND / 100).await;
        }
        Work { took: began.elapsed(), ..self.take_work() }
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.pods.drain(..).for_each(Pod::kill);
    }
}

/// The world of a seed with a quick database and idle processors. It has no events.
fn steady_world(seed: u64) -> World {
    let mut world = World::generate(seed);
    world.settings.cost = Duration::ZERO;
    World { round_trip: SECOND / 1_000, is_busy: false, notifies: true, ..world }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn measure_all(world: &World, workers: u64) -> Vec<Work> {
    let mut fleet = Fleet::start(world, workers);
    let mut all = Vec::new();
    for load in LOADS {
        all.push(fleet.measure(load).await);
    }
    all
}

fn is_cheap(world: &World, load: Load, one: &Work, six: &Work) -> bool {
    // Routing in the database takes further statements, which wait for no budget.
    let has_copies = world.settings.has_endpoints || world.settings.has_paused_neighbour;
    let factor = match load {
        // A worker goes on polling its outbox while rows wait there.
        Load::Rest if world.waiting_rows > 0 => return six.statements <= 6 * one.statements,
        Load::Rest => return f64::from(six.statements) <= 15.0 * six.took.as_secs_f64(),
        _ if has_copies => 2.5,
        Load::Stream { per_second: ..100 } => 2.3,
        // Each worker surveys the retries of its lanes, and passes those of the others meanwhile.
        Load::Stream { per_second: ..1_000 } if world.waiting_rows > 0 => 1.85,
        Load::Stream { per_second: ..1_000 } => 1.8,
        Load::Stream { .. } => 1.3,
        // So few keys take ten seconds, in which each worker goes on scanning.
        Load::Backlog if world.keys < 6 => 2.0,
        Load::Backlog => 1.5,
    };
    six.cost() <= factor * one.cost() && six.notifying_commits <= one.notifying_commits + six.commits.div_ceil(20)
}

fn judge(world: &World) -> Result<(), String> {
    let (alone, together) = (measure_all(world, 1), measure_all(world, 6));
    let mut broken = String::new();
    for (load, (one, six)) in LOADS.into_iter().zip(alone.iter().zip(&together)) {
        println!("seed {}, {load:?}: {:.2} times the cost", world.seed, six.cost() / one.cost());
        if !is_cheap(world, load, one, six) {
            broken += &format!("\n  {load:?}: one worker {one:?}, six {six:?}");
        }
    }
    if broken.is_empty() { Ok(()) } else { Err(format!("{world:?}{broken}")) }
}

fn six_workers_cost_little_more_than_one(tier: Tier) {
    judge_seeds(tier, SEEDS, |seed| judge(&steady_world(seed)));
}

in_tiers!(all: six_workers_cost_little_more_than_one);

/// The first row of a key waits for its retry, and 20,000 rows behind it were scheduled for this many seconds from now.
async fn times_that_each_waiting_row_is_passed(workers: u64, scheduled_in: i64) -> usize {
    const ROWS: usize = 20_000;
    let mut fleet = Fleet::start(&World { waiting_rows: 0, ..steady_world(0) }, workers);
    let database = fleet.around.database.clone();
    let of_key = |seconds: i64| {
        let new = row(&database, "0".to_owned(), Some("waiting".to_owned()));
        Row { scheduled_at: new.created_at + seconds * 1_000_000, ..new }
    };
    sleep(5 * SECOND).await;
    database.commit(vec![Row { attempt: 1, ..of_key(3_600) }]);
    database.commit((0..ROWS).map(|_| of_key(scheduled_in)).collect());
    for _ in 0..2 {
        fleet.take_work();
        for _ in 0..150 {
            database.commit(vec![of_key(0)]);
            sleep(SECOND / 5).await;
        }
    }
    fleet.take_work().passed / ROWS
}

#[tokio::test(start_paused = true)]
async fn worker_seldom_passes_the_waiting_key_of_another_one() {
    for scheduled_in in [0, 1, 1_800] {
        let one = times_that_each_waiting_row_is_passed(1, scheduled_in).await;
        let two = times_that_each_waiting_row_is_passed(2, scheduled_in).await;
        println!("scheduled in {scheduled_in} s: {one} and {two} times in 30 s");
        // The watchdog of the second worker looks for rows of its own every two seconds.
        assert!(two <= 2 * one + 16, "scheduled in {scheduled_in} s: {one} and {two} times");
    }
}
