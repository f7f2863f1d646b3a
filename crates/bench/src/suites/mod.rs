//! The suites, and what they share.

mod bad_days;
mod baseline;
mod batches;
mod endpoints;
mod inbox;
mod kafka_keys;
mod neighbours;
mod outbox;
mod pull;
mod rates;
mod receivers;
mod rollout;
mod routes;
#[cfg(feature = "aws")]
mod sqs;
mod waiting;
mod workloads;

use std::{str::FromStr, time::Duration};

use anyhow::ensure;
use queuebox_sql_client::Kind;

use crate::{
    Options, OtherRelay,
    database::{Cost, Database},
    process::Fleet,
    report::Measured,
    servers::Servers,
};

/// How long a suite waits for its next message before it is given up.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// One way of measuring.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suite {
    /// Claim a row, publish, mark it.
    Naive,
    /// Claim a batch with SKIP LOCKED, mark a batch.
    ClaimBatch,
    /// One worker and a sink that takes everything at once.
    Null,
    /// The same with `outbox.onSent: Delete`.
    Delete,
    /// The null sink, every message with the same key.
    OneKey,
    /// Two workers, null sink.
    Workers2,
    /// Four workers, null sink.
    Workers4,
    /// One POST per message to a receiver on loopback.
    Http,
    /// JetStream with file storage.
    Nats,
    /// acks=all, four partitions.
    Kafka,
    /// Persistent, confirmed, a durable queue.
    RabbitMq,
    /// 64 connections that POST to a source.
    InboxHttp,
    /// From a stream.
    InboxNats,
    /// From a topic.
    InboxKafka,
    /// From a queue.
    InboxRabbitMq,
    /// A lone message, insert → received, by HTTP.
    Latency,
    /// The null sink with this many rows waiting.
    Depth,
    /// The null sink behind rows of a held destination.
    Held,
    /// A steady rate, without and with a transaction that holds its snapshot.
    Snapshot,
    /// Like `http`, with the worker as a process of its own. The base of the next four.
    Backlog,
    /// Webhooks through inbox and outbox to a receiver.
    Forward,
    /// A backlog with three destinations.
    FanOut,
    /// A backlog with one message per key.
    UniqueKeys,
    /// A backlog without keys.
    NoKey,
    /// A thousand transactions per second, into a bare table and through the outbox.
    Steady,
    /// A worker without messages.
    Idle,
    /// A pull worker with 16 handlers.
    Pull,
    /// The same, nine of ten messages with one aggregate.
    PullHot,
    /// A FIFO queue at a mock of SQS that takes 20 ms for each request.
    Sqs,
    /// The backlog of one tenant gets 500, and another tenant goes on.
    FailingTenant,
    /// A receiver that accepts 20 requests a second, and responds with 429 to the rest.
    RateLimited,
    /// A receiver that queues requests for two threads.
    TwoThreads,
    /// One group has a large backlog, and another one goes on.
    Import,
    /// A receiver that responds with 503 to everything.
    Outage,
    /// A backlog whose messages have a header with their tenant, without and with `groupBy`.
    Groups,
    /// A steady stream after a backlog on few keys, without and with a snapshot from before both.
    Report,
    /// A worker next to many messages of a paused destination, and a transaction that commits late.
    Paused,
    /// The dead letter of one among many held keys is discarded.
    Discard,
    /// A backlog with a route for each tenant, by topic and by condition.
    Conditions,
    /// Marks the rows of a backlog as sent, without reading them.
    BareUpdates,
    /// `backlog` in batches of 100.
    Batch,
    /// The same to a receiver that is 20 ms away.
    BatchFar,
    /// The same with one key.
    BatchFarOneKey,
    /// `fan-out` to customers' endpoints, three for each tenant.
    Endpoints,
    /// A steady stream to endpoints, of which a tenth is down or hangs.
    EndpointsFailing,
    /// The same backlog with a small and a very large table of endpoints.
    EndpointsTable,
    /// To a Kafka that is 1 ms away, with many keys, ten and one, without and with `batch`.
    KafkaKeys,
    /// Latencies at several rates, by default 2, 20 and 200 messages a second.
    Rates,
    /// The longest wait during a rolling update, scaling and a kill, next to a request that hangs.
    Rollout,
    /// Healthy messages next to a row or a tenant that could stop them, in nine shapes of two sizes each.
    Neighbours,
}

impl Suite {
    /// All of them, in the order of the list.
    pub const ALL: [Self; 50] = [
        Self::Naive,
        Self::ClaimBatch,
        Self::Null,
        Self::Delete,
        Self::OneKey,
        Self::Workers2,
        Self::Workers4,
        Self::Http,
        Self::Nats,
        Self::Kafka,
        Self::RabbitMq,
        Self::InboxHttp,
        Self::InboxNats,
        Self::InboxKafka,
        Self::InboxRabbitMq,
        Self::Latency,
        Self::Depth,
        Self::Held,
        Self::Snapshot,
        Self::Backlog,
        Self::Forward,
        Self::FanOut,
        Self::UniqueKeys,
        Self::NoKey,
        Self::Steady,
        Self::Idle,
        Self::Pull,
        Self::PullHot,
        Self::Sqs,
        Self::FailingTenant,
        Self::RateLimited,
        Self::TwoThreads,
        Self::Import,
        Self::Outage,
        Self::Groups,
        Self::Report,
        Self::Paused,
        Self::Discard,
        Self::Conditions,
        Self::BareUpdates,
        Self::Batch,
        Self::BatchFar,
        Self::BatchFarOneKey,
        Self::Endpoints,
        Self::EndpointsFailing,
        Self::EndpointsTable,
        Self::KafkaKeys,
        Self::Rates,
        Self::Rollout,
        Self::Neighbours,
    ];

    /// What runs when nothing else is asked for: those up to `latency`.
    pub fn usual() -> &'static [Self] {
        Self::ALL.split_at(16).0
    }

    /// Whether `--workers` says how many workers it has.
    fn takes_workers(self) -> bool {
        let is_baseline = matches!(self, Self::Naive | Self::ClaimBatch | Self::BareUpdates);
        !is_baseline && !matches!(self, Self::Workers2 | Self::Workers4 | Self::Pull | Self::PullHot)
    }

    /// Its name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Naive => "naive",
            Self::ClaimBatch => "claim-batch",
            Self::Null => "null",
            Self::Delete => "delete",
            Self::OneKey => "one-key",
            Self::Workers2 => "workers-2",
            Self::Workers4 => "workers-4",
            Self::Http => "http",
            Self::Nats => "nats",
            Self::Kafka => "kafka",
            Self::RabbitMq => "rabbitmq",
            Self::InboxHttp => "inbox-http",
            Self::InboxNats => "inbox-nats",
            Self::InboxKafka => "inbox-kafka",
            Self::InboxRabbitMq => "inbox-rabbitmq",
            Self::Latency => "latency",
            Self::Depth => "depth",
            Self::Held => "held",
            Self::Snapshot => "snapshot",
            Self::Backlog => "backlog",
            Self::Forward => "forward",
            Self::FanOut => "fan-out",
            Self::UniqueKeys => "unique-keys",
            Self::NoKey => "no-key",
            Self::Steady => "steady",
            Self::Idle => "idle",
            Self::Pull => "pull",
            Self::PullHot => "pull-hot",
            Self::Sqs => "sqs",
            Self::FailingTenant => "failing-tenant",
            Self::RateLimited => "rate-limited",
            Self::TwoThreads => "two-threads",
            Self::Import => "import",
            Self::Outage => "outage",
            Self::Groups => "groups",
            Self::Report => "report",
            Self::Paused => "paused",
            Self::Discard => "discard",
            Self::Conditions => "conditions",
            Self::BareUpdates => "bare-updates",
            Self::Batch => "batch",
            Self::BatchFar => "batch-far",
            Self::BatchFarOneKey => "batch-far-one-key",
            Self::Endpoints => "endpoints",
            Self::EndpointsFailing => "endpoints-failing",
            Self::EndpointsTable => "endpoints-table",
            Self::KafkaKeys => "kafka-keys",
            Self::Rates => "rates",
            Self::Rollout => "rollout",
            Self::Neighbours => "neighbours",
        }
    }
}

impl FromStr for Suite {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|suite| suite.name() == text).ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|suite| suite.name()).collect();
            format!("unsupported value {text:?}: must be one of {}", names.join(", "))
        })
    }
}

/// What the suites of a run share.
pub struct Stage<'a> {
    options: &'a Options,
    servers: Servers,
    notes: Vec<String>,
}

impl<'a> Stage<'a> {
    pub fn new(options: &'a Options) -> Self {
        Self { options, servers: Servers::new(options.given.clone()), notes: Vec::new() }
    }

    pub fn notes(&self) -> Vec<String> {
        self.notes.clone()
    }

    pub async fn run(&mut self, suite: Suite) -> anyhow::Result<Vec<Measured>> {
        if !suite.takes_workers() {
            self.note_fixed_workers(suite.name());
        }
        let database = self.database().await?;
        let measured = match suite {
            Suite::Naive => baseline::naive(self, &database).await.map(one),
            Suite::ClaimBatch => baseline::claim_batch(self, &database).await.map(one),
            Suite::Null | Suite::Delete | Suite::OneKey | Suite::Workers2 | Suite::Workers4 => {
                outbox::null(self, suite, &database).await.map(one)
            }
            Suite::Http | Suite::Nats | Suite::Kafka | Suite::RabbitMq => {
                outbox::connector(self, suite, &database).await.map(one)
            }
            Suite::InboxHttp => inbox::http(self, &database).await.map(one),
            Suite::InboxNats | Suite::InboxKafka | Suite::InboxRabbitMq => {
                inbox::broker(self, suite, &database).await.map(one)
            }
            #[cfg(feature = "aws")]
            Suite::Sqs => Box::pin(sqs::run(self, &database)).await.map(one),
            #[cfg(not(feature = "aws"))]
            Suite::Sqs => Err(anyhow::anyhow!("this program was built without AWS support; build with --features aws")),
            Suite::Latency => waiting::latency(self, &database).await.map(one),
            Suite::Depth => outbox::depth(self).await,
            Suite::Held => outbox::held(self, &database).await.map(one),
            Suite::Snapshot => waiting::snapshot(self).await,
            Suite::Backlog | Suite::FanOut | Suite::UniqueKeys | Suite::NoKey => {
                Box::pin(workloads::backlog(self, suite, &database)).await.map(one)
            }
            Suite::Forward => Box::pin(workloads::forward(self, &database)).await.map(one),
            Suite::Steady => Box::pin(workloads::steady(self, &database)).await,
            Suite::Idle => Box::pin(workloads::idle(self, &database)).await.map(one),
            Suite::FailingTenant | Suite::RateLimited | Suite::TwoThreads | Suite::Import | Suite::Outage => {
                Box::pin(receivers::run(self, suite, &database)).await.map(one)
            }
            Suite::Batch | Suite::BatchFar | Suite::BatchFarOneKey => {
                Box::pin(batches::run(self, suite, &database)).await.map(one)
            }
            Suite::Endpoints => Box::pin(endpoints::fan_out(self, &database)).await.map(one),
            Suite::EndpointsFailing => Box::pin(endpoints::failing(self, &database)).await.map(one),
            Suite::EndpointsTable => Box::pin(endpoints::table_sizes(self, &database)).await,
            Suite::KafkaKeys => Box::pin(kafka_keys::run(self, &database)).await,
            Suite::Rates => Box::pin(rates::run(self)).await,
            Suite::Rollout => Box::pin(rollout::run(self)).await,
            Suite::Neighbours => Box::pin(neighbours::run(self)).await,
            Suite::Groups => Box::pin(workloads::groups(self, &database)).await,
            Suite::Report => Box::pin(bad_days::report(self, &database)).await,
            Suite::Paused => Box::pin(bad_days::paused(self, &database)).await,
            Suite::Discard => Box::pin(bad_days::discard(self, &database)).await.map(one),
            Suite::Conditions => Box::pin(routes::conditions(self, &database)).await,
            Suite::BareUpdates => Box::pin(baseline::bare_updates(self, &database)).await.map(one),
            Suite::Pull | Suite::PullHot => Box::pin(pull::pull(self, suite, &database)).await.map(one),
        };
        database.drop().await;
        measured
    }

    pub async fn other(&mut self, other: &OtherRelay) -> anyhow::Result<Measured> {
        self.note_fixed_workers(&format!("the backlog of {}", other.name));
        let database = self.database().await?;
        let measured = baseline::other(self, other, &database).await;
        database.drop().await;
        measured
    }

    async fn database(&mut self) -> anyhow::Result<Database> {
        let url = self.servers.postgres().await?;
        let has_one_lane = Kind::of(&url) == Some(Kind::Sqlite);
        ensure!(
            self.options.workers == 1 || !has_one_lane,
            "only one worker delivers from a SQLite file: remove --workers"
        );
        let database = Database::make(&url).await?;
        for doubt in database.doubts().await? {
            self.note(doubt);
        }
        Ok(database)
    }

    fn note(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    fn note_fixed_workers(&mut self, subject: &str) {
        if self.options.workers > 1 {
            self.note(format!("--workers does not apply to {subject}"));
        }
    }
}

fn one(measured: Measured) -> Vec<Measured> {
    vec![measured]
}

/// Adds what a run has cost per message. `aside` is the time of helpers that is not the relay's.
fn with_cost(
    mut measured: Measured,
    spent: Spent,
    after: Option<Cost>,
    own_after: Option<Duration>,
    aside: Duration,
) -> Measured {
    #[allow(clippy::cast_precision_loss)]
    let messages = measured.messages.max(1) as f64;
    let per_message = |time: Duration| time.as_secs_f64() * 1e6 / messages;
    let own = own_after.zip(spent.own).map(|(after, before)| after.saturating_sub(before).saturating_sub(aside));
    let Some((before, after)) = spent.before.zip(after) else {
        return Measured { cpu_us_per_message: own.map(per_message), ..measured };
    };
    #[allow(clippy::cast_precision_loss)]
    let log_bytes = (after.log_bytes - before.log_bytes) as f64 / messages;
    measured.log_bytes_per_message = Some(log_bytes);
    let database = after.cpu.zip(before.cpu).map(|(after, before)| per_message(after.saturating_sub(before)));
    measured.database_cpu_us = database;
    measured.cpu_us_per_message = database.zip(own).map(|(database, own)| database + per_message(own));
    measured
}

/// The clocks at the beginning of a run.
#[derive(Debug, Clone, Copy)]
struct Spent {
    before: Option<Cost>,
    own: Option<Duration>,
}

impl Spent {
    async fn begin(database: &Database) -> anyhow::Result<Self> {
        let own = crate::cpu::own();
        Ok(Self { before: database.cost().await?, own })
    }

    /// For workers that are processes of their own.
    async fn begin_with(fleet: &Fleet, database: &Database) -> anyhow::Result<Self> {
        let own = fleet.cpu();
        Ok(Self { before: database.cost().await?, own })
    }

    async fn end(self, measured: Measured, database: &Database, aside: Duration) -> anyhow::Result<Measured> {
        let own = crate::cpu::own();
        Ok(with_cost(measured, self, database.cost().await?, own, aside))
    }
}
