//! The inbox: from senders and brokers to committed rows. Sources are pulled from, so that nothing is forwarded meanwhile.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use async_trait::async_trait;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use queuebox_core::{
    Uuid,
    ports::{Admission, Delivery, Destination, Intake, Received},
};
use queuebox_http::DataPort;
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::Notify, task::JoinSet};

use super::{PATIENCE, Spent, Stage, Suite, outbox};
use crate::{
    database::Database,
    relay::{self, Plan, Running, Wish},
    report::Measured,
    servers,
    sink::Seen,
    traffic::{self, Aside},
};

/// Connections of the senders.
pub const CONNECTIONS: usize = 64;
/// Messages that wait in a queue at most: with more the broker of the tests (1 GB) blocks its publishers.
const RABBITMQ_WAITING_MAX: u64 = 60_000;
/// Messages that a broker may hand over at a time.
const BATCH: u32 = 500;

fn source(kind: &str, block: Value) -> Value {
    let mut spec = json!({ "relayRef": { "name": "bench" }, "consumption": "pull", "idempotencyKeyPath": "$.id" });
    spec[kind] = block;
    spec
}

pub async fn http(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let source = source("http", json!({ "path": "/bench", "auth": { "none": {} } }));
    let plan = Plan::new(&Wish { database: database.url.clone(), source: Some(source), ..Wish::default() })?;
    plan.migrate().await?;
    let running = plan.start(stage.options.workers, &Seen::new(0, false), database).await?;
    let (mut addresses, mut serving) = (Vec::new(), JoinSet::new());
    for Running { worker, .. } in &running {
        let sources = plan.catalog().sources()?;
        let routes = sources.http.into_iter().map(|parts| (parts.route, worker.intake(parts.intake))).collect();
        let port = Arc::new(DataPort::new(sources.port, routes)?);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        addresses.push(listener.local_addr()?);
        serving.spawn(port.serve(listener, std::future::pending(), Duration::ZERO));
    }

    let aside = Aside::start()?;
    let count = stage.options.messages;
    let spent = Spent::begin(database).await?;
    let started = Instant::now();
    let took = aside.run(traffic::send(addresses, "/inbox/bench", count, CONNECTIONS)).await??;
    let measured = Measured::new(Suite::InboxHttp.name(), count, started.elapsed()).latencies(took);
    let measured = spent.end(measured, database, aside.cpu()).await?;
    serving.abort_all();
    relay::stop(running).await;
    all_stored(database, count).await?;
    Ok(measured)
}

async fn all_stored(database: &Database, count: u64) -> anyhow::Result<()> {
    let stored = database.count("SELECT count(*) FROM inbox WHERE state = 'pending'").await?;
    ensure!(stored == count, "stored {stored} of {count} messages");
    Ok(())
}

pub async fn broker(stage: &mut Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    let name = servers::fresh_name();
    let mut wish = Wish { database: database.url.clone(), ..Wish::default() };
    let (destination, block) = match suite {
        Suite::InboxNats => {
            let url = stage.servers.nats().await?;
            servers::nats_stream(&url, &name).await?;
            let block = json!({ "servers": url, "stream": name, "durable": "bench", "batchSize": BATCH });
            (outbox::nats(&url, &name), source("nats", block))
        }
        Suite::InboxKafka => {
            let bootstrap = stage.servers.kafka().await?;
            servers::kafka_topic(&bootstrap, &name).await?;
            let block =
                json!({ "bootstrapServers": bootstrap, "groupId": name, "topics": [name], "maxPollRecords": BATCH });
            (outbox::kafka(&bootstrap, &name), source("kafka", block))
        }
        _ => {
            wish.rabbitmq = stage.servers.rabbitmq().await?;
            servers::rabbitmq_queue(&wish.rabbitmq, &name).await?;
            let url = json!({ "secretKeyRef": { "name": "bench", "key": "rabbitmq" } });
            let block = json!({ "urlFrom": url, "queueName": name, "prefetchCount": BATCH });
            (outbox::rabbitmq(&name), source("rabbitmq", block))
        }
    };
    (wish.destination, wish.source) = (Some(destination), Some(block));
    let measured = receive(stage, suite, database, &wish).await;
    match suite {
        Suite::InboxNats => servers::drop_nats_stream(&stage.servers.nats().await?, &name).await,
        Suite::InboxKafka => servers::drop_kafka_topic(&stage.servers.kafka().await?, &name).await,
        _ => servers::drop_rabbitmq_queue(&wish.rabbitmq, &name).await,
    }
    measured
}

/// Fills the broker, then receives everything.
async fn receive(stage: &Stage<'_>, suite: Suite, database: &Database, wish: &Wish) -> anyhow::Result<Measured> {
    let plan = Plan::new(wish)?;
    plan.migrate().await?;
    let most = if suite == Suite::InboxRabbitMq { RABBITMQ_WAITING_MAX } else { u64::MAX };
    let count = stage.options.messages.min(most);
    fill(plan.connector()?, count, stage.options.keys).await?;

    let running = plan.start(stage.options.workers, &Seen::new(0, false), database).await?;
    let progress = Arc::new(Progress { stored: AtomicU64::new(0), count, first: Notify::new(), done: Notify::new() });
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let stopped = stopped.map(drop).shared();
    let mut consumers = Vec::new();
    for Running { worker, .. } in &running {
        let broker = plan.catalog().sources()?.brokers.into_iter().next().context("no source")?;
        let intake = Arc::new(Counting { inner: worker.intake(broker.intake), progress: progress.clone() });
        let (source, stopped) = (broker.source, stopped.clone().boxed());
        consumers.push(async move { source.run(intake, stopped).await });
    }
    let spent = Spent::begin(database).await?;
    let polling: JoinSet<_> = consumers.into_iter().collect();
    // Joining a group and the like is no part of the rate.
    tokio::time::timeout(PATIENCE, progress.first.notified()).await.context("received no message")?;
    let started = Instant::now();
    progress.complete().await?;
    let took = started.elapsed();
    let measured = spent.end(Measured::new(suite.name(), count, took), database, Duration::ZERO).await?;
    let _ = stop.send(());
    polling.join_all().await;
    relay::stop(running).await;
    all_stored(database, count).await?;
    Ok(measured)
}

/// Publishes `count` messages past the outbox.
async fn fill(connector: Arc<dyn Destination>, count: u64, keys: u64) -> anyhow::Result<()> {
    let publish = |number: u64| {
        let connector = connector.clone();
        async move {
            let delivery = Delivery {
                id: Uuid::new_v4(),
                topic: "bench".to_owned(),
                key: Some(format!("k{}", number % keys)),
                attributes: Default::default(),
                payload: traffic::body(number).into(),
                data: None,
                format: Default::default(),
                headers: Vec::new(),
                attempt: 0,
                created_at_us: 0,
                scheduled_at: 0,
                routing_key: None,
                lane: 0,
                time_left: Duration::from_secs(60),
                freshness: None,
            };
            connector.publish(delivery).await
        }
    };
    let published = stream::iter(1..=count).map(publish).buffer_unordered(512).try_collect::<()>().await;
    connector.close().await;
    if let Err(fault) = published {
        bail!("cannot fill the broker: {}", fault.detail);
    }
    Ok(())
}

/// Counts what the intake behind it has stored.
struct Counting {
    inner: Arc<dyn Intake>,
    progress: Arc<Progress>,
}

/// What all workers have stored.
struct Progress {
    stored: AtomicU64,
    count: u64,
    first: Notify,
    done: Notify,
}

impl Progress {
    async fn complete(&self) -> anyhow::Result<()> {
        let mut before = 0;
        while tokio::time::timeout(PATIENCE, self.done.notified()).await.is_err() {
            let stored = self.stored.load(SeqCst);
            if stored == before {
                bail!("stored {stored} of {} messages, then none for {PATIENCE:?}", self.count);
            }
            before = stored;
        }
        Ok(())
    }
}

#[async_trait]
impl Intake for Counting {
    async fn admit(&self, batch: Vec<Received>) -> Vec<Admission> {
        self.progress.first.notify_one();
        let admissions = self.inner.admit(batch).await;
        let stored = admissions.iter().filter(|admission| matches!(admission, Admission::Stored(_))).count() as u64;
        if self.progress.stored.fetch_add(stored, SeqCst) + stored >= self.progress.count {
            self.progress.done.notify_one();
        }
        admissions
    }
}
