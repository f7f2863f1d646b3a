//! The outbox: from waiting rows to a sink.

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};

use super::{PATIENCE, Spent, Stage, Suite};
use crate::{
    database::Database,
    relay::{self, HELD_TOPIC, Plan, Running, TOPIC, Wish},
    report::Measured,
    rows::Rows,
    servers,
    sink::Seen,
    traffic::{Aside, Receiver},
};

/// A run of a backlog through workers in this process. It counts up to `expected` messages.
pub struct Drain<'a> {
    pub name: String,
    pub database: &'a Database,
    pub plan: &'a Plan,
    pub backlog: Vec<Rows<'a>>,
    pub workers: u64,
    /// The workers share the lanes before the backlog is committed. Otherwise they start on the filled table.
    pub starts_first: bool,
    pub expected: u64,
    pub aside: Option<&'a Aside>,
}

impl<'a> Drain<'a> {
    /// The backlog and the workers that the options ask for.
    pub fn new(stage: &Stage<'_>, name: &str, database: &'a Database, plan: &'a Plan) -> Self {
        let &crate::Options { messages, keys, workers, .. } = stage.options;
        Self {
            name: name.to_owned(),
            database,
            plan,
            backlog: vec![Rows { table: "outbox", count: messages, keys, key_prefix: "k", topic: TOPIC }],
            workers,
            starts_first: workers > 1,
            expected: messages,
            aside: None,
        }
    }

    pub async fn run(&self) -> anyhow::Result<Measured> {
        let seen = Seen::new(self.expected, false);
        let mut running = Vec::new();
        if self.starts_first {
            running = self.plan.start(self.workers, &seen, self.database).await?;
            let inserts: Vec<_> = self.backlog.iter().flat_map(|rows| self.database.inserts(*rows)).collect();
            self.database.fill_at_once(&inserts).await?;
        } else {
            for rows in &self.backlog {
                self.database.fill(*rows).await?;
            }
        }
        let aside = self.aside.map(Aside::cpu).unwrap_or_default();
        let spent = Spent::begin(self.database).await?;
        if !self.starts_first {
            running = self.plan.run(self.workers, &seen).await?;
        }
        seen.complete(PATIENCE).await?;
        // With few keys, some workers have no messages.
        let (p50_ms, p99_ms) =
            running.iter().map(Running::processing).find(|(p50, _)| p50.is_some()).unwrap_or_default();
        let workers = Some(self.database.lane_owners().await?);
        relay::stop(running).await;
        let measured =
            Measured { p50_ms, p99_ms, workers, ..Measured::new(&self.name, self.expected, seen.verdict()?) };
        let aside = self.aside.map(Aside::cpu).unwrap_or_default().saturating_sub(aside);
        spent.end(measured, self.database, aside).await
    }
}

pub async fn null(stage: &Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    let wish = Wish { database: database.url.clone(), deletes: suite == Suite::Delete, ..Wish::default() };
    let plan = Plan::new(&wish)?;
    plan.migrate().await?;
    let mut drain = Drain::new(stage, suite.name(), database, &plan);
    match suite {
        Suite::OneKey => drain.backlog[0].keys = 1,
        Suite::Workers2 => drain = Drain { workers: 2, starts_first: false, ..drain },
        Suite::Workers4 => drain = Drain { workers: 4, starts_first: false, ..drain },
        _ => {}
    }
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
    let drain = Drain { aside: Some(&aside), ..Drain::new(stage, suite.name(), database, &plan) };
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
    let mut drain = Drain { expected, ..Drain::new(stage, &name, database, &plan) };
    drain.backlog[0].count = waiting;
    for _ in 0..rounds {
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
    let mut drain = Drain::new(stage, Suite::Held.name(), database, &plan);
    drain.backlog.insert(0, held);
    drain.run().await
}
