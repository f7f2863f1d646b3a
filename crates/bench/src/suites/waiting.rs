//! How long a message waits: alone, and at a steady rate while a snapshot is held.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use anyhow::Context;
use futures::future::try_join_all;
use queuebox_sql_client::{Bound, Connection};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::json;

use super::{PATIENCE, Spent, Stage, Suite};
use crate::{
    database::Database,
    relay::{self, Plan, TOPIC, Wish},
    report::Measured,
    sink::Seen,
    traffic::{Aside, Receiver},
};

/// Long enough for a worker to become idle in between.
const PAUSE: Duration = Duration::from_millis(300);
/// Producers of a steady rate.
const PRODUCERS: u64 = 8;
/// Messages of `latency`: the 99th percentile of fewer says nothing, more take minutes.
const LONE_MAX: u64 = 200;

/// Lone messages to an HTTP receiver, from before the INSERT, its commit included, until the receiver has answered.
pub async fn latency(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let aside = Aside::start()?;
    let receiver = Receiver::start(&aside).await?;
    let destination = Some(json!({ "http": { "url": format!("http://{}/", receiver.address) } }));
    let plan = Plan::new(&Wish { database: database.url.clone(), destination, ..Wish::default() })?;
    plan.migrate().await?;
    let count = stage.options.messages_few.min(LONE_MAX);
    let seen = Seen::new(count, true);
    let running = plan.start(stage.options.workers, &seen, database).await?;
    let mut app = App::connect(database).await?;
    let spent = Spent::begin(database).await?;
    let mut sent = HashMap::new();
    for number in 1..=count {
        tokio::time::sleep(PAUSE).await;
        sent.insert(number, Instant::now());
        app.insert(number, stage.options.keys).await?;
    }
    seen.complete(PATIENCE).await?;
    relay::stop(running).await;
    let measured = Measured::new(Suite::Latency.name(), count, seen.verdict()?).latencies(between(&sent, &seen));
    spent.end(measured, database, aside.cpu()).await
}

/// An application's connection.
pub struct App(Connection);

impl App {
    pub async fn connect(database: &Database) -> anyhow::Result<Self> {
        Self::connect_to(&database.url).await
    }

    async fn connect_to(url: &str) -> anyhow::Result<Self> {
        Connection::open(url).await.map(Self)
    }

    pub async fn execute(&mut self, sql: &str) -> anyhow::Result<()> {
        self.0.run(sql).await
    }

    /// Begins a transaction. On PostgreSQL and MySQL it keeps the snapshot of its first statement.
    pub async fn begin(&mut self) -> anyhow::Result<()> {
        let sql = match self.0 {
            Connection::Postgres(_) => "BEGIN ISOLATION LEVEL REPEATABLE READ",
            Connection::Mysql(_) => "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; BEGIN",
            Connection::Sqlite(_) | Connection::SqlServer(_) => "BEGIN TRANSACTION",
        };
        self.execute(sql).await
    }

    /// Inserts one message with a number, by a prepared statement.
    pub async fn insert(&mut self, number: u64, keys: u64) -> anyhow::Result<()> {
        let sql = match self.0 {
            Connection::Postgres(_) => "INSERT INTO outbox (topic, key, payload) VALUES ($1, $2, $3::jsonb)",
            Connection::Mysql(_) => "INSERT INTO outbox (topic, `key`, payload) VALUES (?, ?, ?)",
            Connection::Sqlite(_) => "INSERT INTO outbox (topic, key, payload) VALUES (?, ?, ?)",
            Connection::SqlServer(_) => "INSERT INTO outbox (topic, [key], payload) VALUES (@P1, @P2, @P3)",
        };
        let key = format!("k{}", number % keys.max(1));
        let payload = format!(r#"{{"n":{number},"fill":"{}"}}"#, "x".repeat(470));
        let values = [TOPIC.into(), Bound::Text(key), Bound::Text(payload)];
        self.0.rows(sql, &values).await.context("cannot insert").map(drop)
    }
}

pub fn between(sent: &HashMap<u64, Instant>, seen: &Seen) -> Vec<f64> {
    let arrivals = seen.arrivals();
    let waits = arrivals.iter().filter_map(|(number, at)| Some(at.saturating_duration_since(*sent.get(number)?)));
    waits.map(|wait| wait.as_secs_f64()).collect()
}

/// Twice the same steady rate, each in a database of its own: free, then with a transaction that holds its snapshot from the beginning.
/// The whole way of a message, and of that one settle and read alone: the producers' inserts and commits are in the first only.
pub async fn snapshot(stage: &mut Stage<'_>) -> anyhow::Result<Vec<Measured>> {
    let mut both = Vec::new();
    for held in [false, true] {
        let database = stage.database().await?;
        let measured = steady(stage, &database, held).await;
        database.drop().await;
        both.extend(measured?);
    }
    Ok(both)
}

async fn steady(stage: &Stage<'_>, database: &Database, held: bool) -> anyhow::Result<[Measured; 2]> {
    database.require_postgres()?;
    let plan = Plan::new(&Wish { database: database.url.clone(), ..Wish::default() })?;
    plan.migrate().await?;
    let mut holder = Connection::open(&database.url).await?;
    if held {
        holder.run("BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
        holder.run("SELECT count(*) FROM outbox").await?;
    }
    let options = stage.options;
    let load = Load::new(options.snapshot_rate, options.snapshot_rate * options.snapshot_seconds, options.keys);
    let count = load.count();
    let seen = Seen::new(count, true);
    let running = plan.start(stage.options.workers, &seen, database).await?;
    let aside = Aside::start()?;
    let spent = Spent::begin(database).await?;
    let sent = aside.run(load.insert(database.url.clone())).await??;
    seen.complete(PATIENCE).await?;
    let (p50_ms, p99_ms) = running[0].polls();
    relay::stop(running).await;
    let name = if held { "snapshot-held" } else { "snapshot-free" };
    let measured = Measured::new(name, count, seen.verdict()?).latencies(between(&sent, &seen));
    let measured = spent.end(measured, database, aside.cpu()).await?;
    holder.close().await;
    let poll = Measured { suite: format!("{name}-poll"), p50_ms, p95_ms: None, p99_ms, ..measured.clone() };
    Ok([measured, poll])
}

/// Inserts at a steady rate, each in a transaction of its own.
#[derive(Clone, Copy)]
pub struct Load {
    rate: u64,
    per_producer: u64,
    is_random: bool,
    /// Each producer has keys of its own: the order in which two of them commit is not that of their numbers.
    pub keys: u64,
}

impl Load {
    /// `count` and `keys` are rounded to what the producers can share.
    pub fn new(rate: u64, count: u64, keys: u64) -> Self {
        Self {
            rate,
            is_random: false,
            per_producer: (count / PRODUCERS).max(1),
            keys: PRODUCERS * (keys / PRODUCERS).max(1),
        }
    }

    /// Makes the pauses between messages random, with the same average. Each run has the same pauses.
    pub fn at_random(self) -> Self {
        Self { is_random: true, ..self }
    }

    /// When each number is due, counted from the start.
    fn times(self) -> impl Iterator<Item = Duration> {
        let pause = Duration::from_nanos(1_000_000_000 / self.rate.max(1));
        let mut rng = StdRng::seed_from_u64(self.rate);
        std::iter::successors(Some(Duration::ZERO), move |at| {
            Some(*at + if self.is_random { pause.mul_f64((1.0 - rng.random::<f64>()).ln().abs()) } else { pause })
        })
    }

    pub fn count(self) -> u64 {
        self.per_producer * PRODUCERS
    }

    /// Returns when each number was sent to the database.
    pub async fn insert(self, url: String) -> anyhow::Result<HashMap<u64, Instant>> {
        let apps = try_join_all((0..PRODUCERS).map(|_| App::connect_to(&url))).await?;
        let start = tokio::time::Instant::now();
        let sent = try_join_all(apps.into_iter().zip(0..).map(|(app, producer)| self.produce(app, producer, start)));
        Ok(sent.await?.into_iter().flatten().collect())
    }

    async fn produce(
        self,
        mut app: App,
        producer: u64,
        start: tokio::time::Instant,
    ) -> anyhow::Result<Vec<(u64, Instant)>> {
        let mut sent = Vec::new();
        let all = (PRODUCERS..PRODUCERS + self.count()).zip(self.times());
        for (number, at) in all.filter(|(number, _)| number % PRODUCERS == producer) {
            tokio::time::sleep_until(start + at).await;
            sent.push((number, Instant::now()));
            app.insert(number, self.keys).await?;
        }
        Ok(sent)
    }
}
