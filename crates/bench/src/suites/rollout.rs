//! How long healthy messages wait while workers are replaced, added, removed and killed, next to one request that hangs.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    time::{Duration, Instant},
};

use anyhow::ensure;
use queuebox_engine::config::OutboxSettings;
use serde_json::json;
use tokio::time::sleep;

use super::{PATIENCE, Stage, waiting::App};
use crate::{
    database::Database,
    model::{ACCEPTED, ModelReceiver},
    process::{Fleet, Process, Program},
    relay::TOPIC,
    report::Measured,
    rows::Rows,
    traffic::Aside,
};

/// The time between two healthy messages.
const PAUSE: Duration = Duration::from_millis(20);
/// The hanging request ends within the default `timeout` and `drainTimeout`.
const HANGS_MAX: Duration = Duration::from_secs(25);
/// The time that a new worker runs before an old one stops, and that the traffic goes on after the last stop.
const OVERLAP: Duration = Duration::from_secs(2);
const SLOW_TOPIC: &str = "slow";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Event {
    Update,
    Scaling,
    Kill,
}

struct Deployment<'a> {
    program: Program<'a>,
    running: Fleet,
    stopping: Vec<Process>,
}

impl Deployment<'_> {
    /// Starts workers and waits until they are ready, or asks the oldest ones to stop.
    async fn scale_to(&mut self, count: usize) -> anyhow::Result<()> {
        while self.running.size() > count {
            let worker = self.running.remove_oldest();
            worker.terminate().await?;
            self.stopping.push(worker);
        }
        while self.running.size() < count {
            self.program.add_worker(&mut self.running).await?;
        }
        Ok(())
    }

    async fn apply(&mut self, event: Event) -> anyhow::Result<()> {
        let count = self.running.size();
        let steps = match event {
            Event::Update => [count + 1, count].repeat(count),
            Event::Scaling => vec![4, 1],
            Event::Kill => {
                drop(self.running.remove_oldest());
                self.scale_to(count).await?;
                sleep(OutboxSettings::default().lease).await;
                vec![count]
            }
        };
        for count in steps {
            self.scale_to(count).await?;
            sleep(OVERLAP).await;
        }
        Ok(())
    }
}

pub async fn run(stage: &mut Stage<'_>) -> anyhow::Result<Vec<Measured>> {
    stage.note_fixed_workers("rollout-scaling");
    let mut all = Vec::new();
    for (name, event) in [("update", Event::Update), ("scaling", Event::Scaling), ("kill", Event::Kill)] {
        let database = stage.database().await?;
        let measured = measure(stage, &database, format!("rollout-{name}"), event).await;
        database.drop().await;
        all.push(measured?);
    }
    Ok(all)
}

async fn measure(stage: &Stage<'_>, database: &Database, name: String, event: Event) -> anyhow::Result<Measured> {
    database.require_postgres()?;
    let (aside, options) = (Aside::start()?, stage.options);
    let hangs = HANGS_MAX.min(Duration::from_secs(options.receiver_seconds));
    let healthy = ModelReceiver::start(&aside, Box::new(|_| (ACCEPTED, Duration::ZERO))).await?;
    let slow = ModelReceiver::start(&aside, Box::new(move |_| (ACCEPTED, hangs))).await?;
    let destinations = [&healthy, &slow].map(|receiver| (receiver.address, json!({})));
    let routes = json!([
        { "topics": [TOPIC], "destinations": ["sink-0"] },
        { "topics": [SLOW_TOPIC], "destinations": ["sink-1"] },
    ]);
    let program = Program::migrate_routes(&options.program, database, &destinations, routes).await?;
    let running = program.start(if event == Event::Scaling { 1 } else { options.workers }, database).await?;
    let mut deployment = Deployment { program, running, stopping: Vec::new() };
    sleep(OVERLAP).await;
    let left_out = keys_in_slow_lane(database, options.keys).await?;

    database.fill(Rows { table: "outbox", count: 1, keys: 1, key_prefix: "slow-", topic: SLOW_TOPIC }).await?;
    until("the slow request did not begin", || !slow.requests().is_empty()).await?;
    let (mut app, mut inserted, began) = (App::connect(database).await?, BTreeMap::new(), Instant::now());
    let mut applying = Box::pin(deployment.apply(event));
    for number in (1..).filter(|number| !left_out.contains(&(number % options.keys))) {
        inserted.insert(number, Instant::now());
        let (insert, applied) =
            tokio::join!(app.insert(number, options.keys), tokio::time::timeout(PAUSE, &mut applying));
        insert?;
        if let Ok(applied) = applied {
            applied?;
            break;
        }
    }
    let took = began.elapsed();
    let arrivals = || healthy.requests().iter().map(|request| request.number).collect::<HashSet<u64>>().len();
    until("not all messages arrived", || arrivals() == inserted.len()).await?;
    let waits = waits(&healthy, &inserted, options.keys, event)?;
    let max_ms = waits.iter().copied().reduce(f64::max).map(|seconds| seconds * 1e3);
    Ok(Measured { max_ms, ..Measured::new(name, inserted.len() as u64, took).latencies(waits) })
}

/// The keys that share their lane with the hanging request. They would wait for it, so they get no messages.
async fn keys_in_slow_lane(database: &Database, keys: u64) -> anyhow::Result<HashSet<u64>> {
    let sql = "SELECT n FROM generate_series(0, $1 - 1) n \
               WHERE hashtextextended('k' || n, 0) & 63 = hashtextextended('slow-0', 0) & 63";
    let query = sqlx::query_scalar::<_, i64>(sql).bind(keys.cast_signed());
    let numbers = query.fetch_all(&mut database.connect().await?).await?;
    ensure!((numbers.len() as u64) < keys, "all keys are in one lane: use more --keys");
    Ok(numbers.into_iter().map(i64::cast_unsigned).collect())
}

async fn until(otherwise: &str, holds: impl Fn() -> bool) -> anyhow::Result<()> {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        ensure!(Instant::now() < deadline, "{otherwise}");
        sleep(PAUSE).await;
    }
    Ok(())
}

/// The seconds from each insert to the first arrival of its message. Only a kill may repeat a message.
fn waits(
    receiver: &ModelReceiver,
    inserted: &BTreeMap<u64, Instant>,
    keys: u64,
    event: Event,
) -> anyhow::Result<Vec<f64>> {
    let (mut waits, mut last_of_key) = (HashMap::new(), HashMap::new());
    for request in receiver.requests() {
        let number = request.number;
        if waits.contains_key(&number) {
            ensure!(event == Event::Kill, "message {number} arrived twice");
            continue;
        }
        ensure!(last_of_key.insert(number % keys, number) < Some(number), "message {number} arrived out of order");
        waits.extend(inserted.get(&number).map(|at| (number, (request.responded_at - *at).as_secs_f64())));
    }
    Ok(waits.into_values().collect())
}
