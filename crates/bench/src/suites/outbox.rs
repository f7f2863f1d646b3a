//! The outbox: from waiting rows to a sink.

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};

use super::{PATIENCE, Spent, Stage, Suite};
use crate::{
    database::Database,
    relay::{HELD_TOPIC, Plan, TOPIC, Wish},
    report::Measured,
    rows::Rows,
    servers,
    sink::Seen,
    traffic::{Aside, Receiver},
};

/// A run of a filled table through `workers` workers; counts up to `expected` messages.
pub struct Drain<'a> {
    pub name: String,
    pub database: &'a Database,
    pub plan: &'a Plan,
    pub workers: usize,
    pub expected: u64,
    pub aside: Option<&'a Aside>,
}

impl Drain<'_> {
    pub async fn run(&self) -> anyhow::Result<Measured> {
        let seen = Seen::new(self.expected, false);
        let spent = Spent::begin(self.database).await?;
        let aside = self.aside.map(Aside::cpu).unwrap_or_default();
        let mut running = Vec::new();
        for _ in 0..self.workers {
            running.push(self.plan.start(&seen).await?);
        }
        seen.complete(PATIENCE).await?;
        let (p50, p99) = running[0].processing();
        for worker in running {
            worker.stop().await;
        }
        let mut measured = Measured::new(self.name.clone(), self.expected, seen.verdict()?);
        (measured.p50_ms, measured.p99_ms) = (p50, p99);
        let aside = self.aside.map(Aside::cpu).unwrap_or_default().saturating_sub(aside);
        spent.end(measured, self.database, aside).await
    }
}

pub async fn null(stage: &Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    let wish = Wish { database: database.url.clone(), deletes: suite == Suite::Delete, ..Wish::default() };
    let plan = Plan::new(&wish)?;
    plan.migrate().await?;
    let count = stage.options.messages;
    let keys = if suite == Suite::OneKey { 1 } else { stage.options.keys };
    database.fill(Rows { table: "outbox", count, keys, key_prefix: "k", topic: TOPIC }).await?;
    let workers = match suite {
        Suite::Workers2 => 2,
        Suite::Workers4 => 4,
        _ => 1,
    };
    let drain = Drain { name: suite.name().to_owned(), database, plan: &plan, workers, expected: count, aside: None };
    let measured = drain.run().await?;
    all_settled(database).await?;
    Ok(measured)
}

pub async fn all_settled(database: &Database) -> anyhow::Result<()> {
    let left = database.count("SELECT count(*) FROM outbox WHERE state <> 'sent'").await?;
    ensure!(left == 0, "{left} messages were delivered but not marked as sent");
    Ok(())
}

pub async fn connector(stage: &mut Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    let aside = Aside::start()?;
    let name = servers::fresh_name();
    let mut wish = Wish { database: database.url.clone(), ..Wish::default() };
    wish.destination = Some(match suite {
        Suite::Nats => {
            let url = stage.servers.nats().await?;
            servers::nats_stream(&url, &name).await?;
            nats(&url, &name)
        }
        Suite::Kafka => {
            let bootstrap = stage.servers.kafka().await?;
            servers::kafka_topic(&bootstrap, &name).await?;
            kafka(&bootstrap, &name)
        }
        Suite::RabbitMq => {
            wish.rabbitmq = stage.servers.rabbitmq().await?;
            servers::rabbitmq_queue(&wish.rabbitmq, &name).await?;
            rabbitmq(&name)
        }
        _ => json!({ "http": { "url": format!("http://{}/", Receiver::start(&aside).await?.address) } }),
    });
    let plan = Plan::new(&wish)?;
    plan.migrate().await?;
    // The first publish would pay for the connection.
    plan.connector()?.probe().await.map_err(|fault| anyhow::anyhow!("{}", fault.detail))?;
    let count = stage.options.messages;
    database.fill(Rows { table: "outbox", count, keys: stage.options.keys, key_prefix: "k", topic: TOPIC }).await?;
    let suite_name = suite.name().to_owned();
    let drain = Drain { name: suite_name, database, plan: &plan, workers: 1, expected: count, aside: Some(&aside) };
    let measured = drain.run().await;
    match suite {
        Suite::Nats => servers::drop_nats_stream(&stage.servers.nats().await?, &name).await,
        Suite::Kafka => servers::drop_kafka_topic(&stage.servers.kafka().await?, &name).await,
        Suite::RabbitMq => servers::drop_rabbitmq_queue(&wish.rabbitmq, &name).await,
        _ => {}
    }
    let measured = measured?;
    all_settled(database).await?;
    Ok(measured)
}

/// `spec` of a JetStream destination.
pub fn nats(url: &str, subject: &str) -> Value {
    json!({ "nats": { "servers": url, "subject": subject } })
}

/// `spec` of a Kafka destination.
pub fn kafka(bootstrap: &str, topic: &str) -> Value {
    json!({ "kafka": { "bootstrapServers": bootstrap, "topic": topic } })
}

/// `spec` of a RabbitMQ destination.
pub fn rabbitmq(exchange: &str) -> Value {
    json!({ "rabbitmq": { "urlFrom": { "secretKeyRef": { "name": "bench", "key": "rabbitmq" } }, "exchange": exchange } })
}

/// The first rows of tables of several depths. A table that is emptied in a moment is filled and emptied several times.
pub async fn depth(stage: &mut Stage<'_>) -> anyhow::Result<Vec<Measured>> {
    let mut all = Vec::new();
    for waiting in stage.options.depths.clone() {
        let database = stage.database().await?;
        let measured = depth_of(stage, &database, waiting).await;
        database.drop().await;
        all.push(measured?);
    }
    Ok(all)
}

async fn depth_of(stage: &Stage<'_>, database: &Database, waiting: u64) -> anyhow::Result<Measured> {
    let plan = Plan::new(&Wish { database: database.url.clone(), ..Wish::default() })?;
    plan.migrate().await?;
    let expected = waiting.min(stage.options.messages);
    let rounds = (stage.options.messages / waiting.max(1)).clamp(1, 5);
    let name = format!("depth-{waiting}");
    let (mut took, mut last) = (Duration::ZERO, Measured::default());
    for _ in 0..rounds {
        database
            .fill(Rows { table: "outbox", count: waiting, keys: stage.options.keys, key_prefix: "k", topic: TOPIC })
            .await?;
        let drain = Drain { name: name.clone(), database, plan: &plan, workers: 1, expected, aside: None };
        last = drain.run().await?;
        #[allow(clippy::cast_precision_loss)]
        let seconds = expected as f64 / last.messages_per_second;
        took += Duration::from_secs_f64(seconds);
    }
    let rate = Measured::new(name, expected * rounds, took);
    Ok(Measured { messages: expected, messages_per_second: rate.messages_per_second, ..last })
}

/// Rows of a paused destination stand in front of those that are measured.
pub async fn held(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let plan = Plan::new(&Wish { database: database.url.clone(), ..Wish::default() })?;
    plan.migrate().await?;
    // Keys of their own: a held row holds the later ones of its key, whatever their destination.
    let keys = stage.options.keys;
    let held = Rows { table: "outbox", count: stage.options.held, keys, key_prefix: "held-", topic: HELD_TOPIC };
    database.fill(held).await?;
    let count = stage.options.messages;
    database.fill(Rows { table: "outbox", count, keys, key_prefix: "k", topic: TOPIC }).await?;
    let drain =
        Drain { name: Suite::Held.name().to_owned(), database, plan: &plan, workers: 1, expected: count, aside: None };
    drain.run().await
}
