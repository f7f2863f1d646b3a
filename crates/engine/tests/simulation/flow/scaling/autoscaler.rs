//! Real workers and the operator's autoscaler in a closed loop.
//!
//! > A backlog that more workers would clear gets them within two minutes, and keeps them until it is gone. Any other
//! > backlog gets none.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use queuebox_core::message::State;
use queuebox_engine::{config::Rate, worker::Worker};
use queuebox_operator::plan::{
    self, replicas,
    sample::{self, Sample},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{
    pick,
    pods::{BROKEN, Pods, Settings},
};
use crate::{
    database::Row,
    faults::Weather,
    flow::SECOND,
    judge::judge_seeds,
    tiers::{Tier, in_tiers},
};

const BACKLOG: usize = 6_000;
const MAX_REPLICAS: usize = 3;
/// The autoscaler decides this many seconds apart, and a pod takes as long to start.
const STEP: u32 = 15;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Story {
    Outage,
    OneKey,
    Burst,
    AtRate,
    Pause,
    AtMaxInFlight,
    /// Two workers are enough to reach `requestsPerSecond`, and one is not.
    BurstUpToRate,
    /// The backlog has five keys, each of which waits for a slow receiver.
    SlowKeys,
    /// Each key waits for a retry, or with `HoldKey` for a dead letter.
    BlockedKeys,
    BrokenTenant,
}

const STORIES: [Story; 10] = [
    Story::Outage,
    Story::OneKey,
    Story::Burst,
    Story::AtRate,
    Story::Pause,
    Story::AtMaxInFlight,
    Story::BurstUpToRate,
    Story::SlowKeys,
    Story::BlockedKeys,
    Story::BrokenTenant,
];

#[derive(Debug, Clone, Copy)]
enum Scaler {
    BuiltIn {
        target_oldest_age: &'static str,
    },
    /// A HorizontalPodAutoscaler with its default delays, on the field `neededWorkers`.
    Keda,
}

#[derive(Debug)]
struct World {
    story: Story,
    scaler: Scaler,
    keys: usize,
    /// A message with a new key arrives every few seconds.
    has_stream: bool,
    settings: Settings,
}

impl World {
    fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let story = STORIES[seed as usize % STORIES.len()];
        let mut settings = Settings { cost: SECOND / 5, ..Settings::draw(rng) };
        let mut keys = pick(rng, &[50, BACKLOG]);
        let messages_per_request = if settings.has_batch { 2.0 } else { 1.0 };
        let rate = |messages: f64| Some(Rate { per_second: messages / messages_per_request, burst: 2 });
        match story {
            Story::OneKey => keys = 1,
            Story::AtRate => settings.rate = rate(2.0),
            Story::BurstUpToRate => settings.rate = rate(9.0),
            Story::AtMaxInFlight | Story::SlowKeys => {
                settings.cost = SECOND / 100;
                settings.response_time = 4 * SECOND;
                keys = if story == Story::SlowKeys { 5 } else { BACKLOG };
            }
            Story::BlockedKeys => {
                keys = 50;
                // Only the copy of a message could block the queue of an endpoint.
                settings.has_endpoints = false;
                settings.has_paused_neighbour &= settings.holds_keys;
            }
            Story::BrokenTenant => settings.has_group_by = !settings.has_endpoints,
            Story::Outage | Story::Burst | Story::Pause => {}
        }
        let built_in = |target_oldest_age| Scaler::BuiltIn { target_oldest_age };
        let scaler = pick(rng, &[built_in("30s"), built_in("1h"), Scaler::Keda]);
        Self { story, scaler, keys, has_stream: rng.random_bool(0.5), settings }
    }

    fn insert_backlog(&self, pods: &Pods) {
        let in_a_day = pods.database.now() + 86_400_000_000;
        let rows = (0..BACKLOG).map(|number| {
            let row = pods.message(number % self.keys);
            match self.story {
                Story::BrokenTenant => Row { topic: BROKEN.to_owned(), ..row },
                Story::BlockedKeys if number < self.keys && self.settings.holds_keys => {
                    Row { state: State::Dead, ..row }
                }
                Story::BlockedKeys if number < self.keys => Row { attempt: 1, scheduled_at: in_a_day, ..row },
                _ => row,
            }
        });
        pods.database.commit(rows.collect());
    }
}

/// The part of `/status` that the autoscaler reads.
fn report(worker: &Worker, at: Timestamp) -> Sample {
    let state = worker.state();
    let status = json!({
        "readiness": "Ready",
        "backlog": {"outbox": {
            "pending": state.backlog.outbox.pending,
            "oldestDueAgeSeconds": state.backlog.outbox.oldest_due_age_us as f64 / 1e6,
            "lateLanes": state.dispatcher.late_lanes,
            "startable": {
                "rows": state.startable.rows,
                "lanes": state.startable.lanes,
                "oldestAgeSeconds": state.startable.oldest_age.as_secs_f64(),
                "more": state.startable.more,
            },
        }},
    });
    Sample { pod: String::new(), at, status: serde_json::from_value(status).unwrap() }
}

struct Cluster<'a> {
    world: &'a World,
    pods: Pods,
    replicas: usize,
    memory: replicas::Memory,
    /// What KEDA has read so far.
    needed_workers: Vec<usize>,
    startable: usize,
    inserted: usize,
    /// For each step: the replicas, the startable messages and the due ones.
    trace: Vec<(usize, usize, usize)>,
}

impl Cluster<'_> {
    async fn step(&mut self) {
        for _ in 0..STEP / 3 {
            if self.world.has_stream {
                self.pods.insert([self.inserted]);
                self.inserted += 1;
            }
            sleep(3 * SECOND).await;
        }
        let now = Timestamp::from_microsecond(self.pods.database.now()).unwrap();
        let samples: Vec<Sample> = self.pods.workers.iter().map(|worker| report(worker, now)).collect();
        self.pods.scale_to(self.replicas);
        let for_keda = plan::backlog(&samples, Some(self.replicas as i32), now).unwrap();
        self.startable = for_keda["startable"].as_u64().unwrap() as usize;
        self.needed_workers.push(for_keda["neededWorkers"].as_u64().unwrap() as usize);
        self.replicas = match self.world.scaler {
            Scaler::BuiltIn { target_oldest_age } => {
                let spec =
                    json!({"maxReplicas": MAX_REPLICAS, "targetPending": 2_000, "targetOldestAge": target_oldest_age});
                let spec = serde_json::from_value(spec).unwrap();
                let work = sample::work(&samples, now);
                replicas::built_in(&spec, self.replicas as i32, work, &mut self.memory, now).replicas as usize
            }
            Scaler::Keda => {
                MAX_REPLICAS.min(*self.needed_workers.iter().rev().take(300 / STEP as usize).max().unwrap())
            }
        };
        self.trace.push((self.replicas, self.startable, self.pods.waiting().len()));
    }

    fn require(&self, holds: bool, promise: &str) -> Result<(), String> {
        if holds { Ok(()) } else { Err(format!("{promise}: {:?}: {:?}", self.world, self.trace)) }
    }

    async fn gets_no_worker(&mut self, time: Duration) -> Result<(), String> {
        for _ in 0..time.as_secs() / u64::from(STEP) {
            self.step().await;
            self.require(self.replicas == 1 && self.startable < 1_000, "workers were asked for that cannot help")?;
        }
        self.require(self.pods.waiting().len() > BACKLOG / 2, "the world has no backlog")
    }

    async fn clears_the_backlog(&mut self) -> Result<(), String> {
        for _ in 0..120 / STEP {
            self.step().await;
        }
        let has_limit = self.world.story == Story::BurstUpToRate;
        let needed = if has_limit { 2 } else { MAX_REPLICAS };
        self.require(self.pods.workers.len() >= needed, "no workers within two minutes")?;
        // A count is up to 50 seconds old.
        let is_true = has_limit || self.startable.abs_diff(self.pods.waiting().len()) < 1_000;
        self.require(is_true, "the figure is not that of the table")?;
        while self.pods.waiting().len() > 10 {
            self.require(self.replicas >= needed, "the backlog has lost workers")?;
            self.require(self.trace.len() < 100, "the backlog stays")?;
            self.step().await;
        }
        let deadline = Instant::now() + 390 * SECOND;
        while self.pods.workers.len() > 1 {
            self.require(Instant::now() < deadline, "the workers stay without a backlog")?;
            self.step().await;
        }
        sleep(5 * SECOND).await;
        self.require(
            self.pods.receiver.lock().unwrap().accepted_messages == self.inserted,
            "messages are lost or repeated",
        )
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge(seed: u64) -> Result<(), String> {
    let world = &World::generate(seed);
    let mut pods = Pods::new(world.settings, Weather::CALM);
    let interruption = 120 * SECOND;
    pods.receiver.lock().unwrap().is_down = world.story == Story::Outage;
    if world.story == Story::Pause {
        pods.database.pauses.lock().unwrap().insert("east", (Instant::now(), Instant::now() + interruption));
    }
    world.insert_backlog(&pods);
    pods.scale_to(1);
    let mut cluster = Cluster {
        world,
        pods,
        replicas: 1,
        memory: Default::default(),
        needed_workers: Vec::new(),
        startable: 0,
        inserted: BACKLOG,
        trace: Vec::new(),
    };
    match world.story {
        Story::Burst | Story::BurstUpToRate => cluster.clears_the_backlog().await,
        Story::Outage | Story::Pause => {
            cluster.gets_no_worker(interruption).await?;
            cluster.pods.receiver.lock().unwrap().is_down = false;
            cluster.clears_the_backlog().await
        }
        _ => cluster.gets_no_worker(150 * SECOND).await,
    }
}

fn a_backlog_gets_and_keeps_only_the_workers_that_help(tier: Tier) {
    judge_seeds(tier, 30, judge);
}

in_tiers!(all: a_backlog_gets_and_keeps_only_the_workers_that_help);
