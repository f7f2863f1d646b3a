//! The relay under test: manifests → check → catalog → worker, as `queuebox run` does it, with a [`Sink`] in front of the connector.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, anyhow, bail};
use futures::future::join_all;
use queuebox_api::{Manifests, SecretResolver, Target, checked};
use queuebox_catalog::{Catalog, open_store};
use queuebox_core::ports::{Destination, Store, schema::MigrateOptions};
use queuebox_engine::{
    metrics::Metrics,
    worker::{Seed, Worker},
};
use queuebox_sql_client::Kind;
use serde_json::{Value, json};

use crate::{
    database::Database,
    report::histogram_quantile,
    sink::{Seen, Sink},
    suites::PATIENCE,
};

/// Topic of the messages that are measured; they go to the destination `sink`.
pub const TOPIC: &str = "bench";
/// Topic of messages for the destination `held`, which is paused.
pub const HELD_TOPIC: &str = "held";
/// Name of the source of the inbox suites.
pub const SOURCE: &str = "bench";

/// What a suite wants of the relay.
#[derive(Debug, Clone, Default)]
pub struct Wish {
    /// URL of the database.
    pub database: String,
    /// URL of RabbitMQ, where the suite uses it.
    pub rabbitmq: String,
    /// `spec` of the destination; `None` = the null sink.
    pub destination: Option<Value>,
    /// `spec` of the source, if the suite has one.
    pub source: Option<Value>,
    /// `spec.outbox.onSent: Delete`.
    pub deletes: bool,
}

/// A destination that nothing is sent to: the null sink takes its place, the held one is paused.
fn nowhere() -> Value {
    json!({ "http": { "url": "http://127.0.0.1:9/" } })
}

/// A checked Relay, and who answers its references.
pub struct Plan {
    relay: checked::Relay,
    secrets: Arc<dyn SecretResolver>,
    is_null: bool,
    /// Takes the place of the connector of the destination `sink`.
    pub replacement: Option<Arc<dyn Destination>>,
}

impl Plan {
    /// Checks the manifests of a wish.
    ///
    /// # Errors
    /// A manifest that is wrong, such as an address of the command line.
    pub fn new(wish: &Wish) -> anyhow::Result<Self> {
        let mut manifests = Manifests::default();
        let mut held = nowhere();
        held["paused"] = json!(true);
        let mut objects = vec![
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "bench" },
                    "stringData": { "database": wish.database, "rabbitmq": wish.rabbitmq } }),
            object("Relay", "bench", relay_spec(wish)),
            object("Destination", "sink", wish.destination.clone().unwrap_or_else(nowhere)),
            object("Destination", "held", held),
        ];
        objects.extend(wish.source.clone().map(|source| object("Source", SOURCE, source)));
        for object in objects {
            manifests.add_text("bench", &object.to_string());
        }
        let report = queuebox_api::check(&manifests, Target::Local);
        let relay =
            report.into_relay(None).map_err(|problems| anyhow!("invalid manifests of the suite:\n{problems}"))?;
        Ok(Self { relay, secrets: Arc::new(manifests.secrets), is_null: wish.destination.is_none(), replacement: None })
    }

    /// The catalog's own ports.
    pub fn catalog(&self) -> Catalog<'_> {
        Catalog::new(&self.relay, self.secrets.clone())
    }

    /// The connector of the destination `sink`, to publish past the outbox.
    ///
    /// # Errors
    /// It cannot be built.
    pub fn connector(&self) -> anyhow::Result<Arc<dyn Destination>> {
        let config = self.catalog().worker("1/bench".to_owned(), "bench".to_owned(), None)?;
        Ok(config.relay.destinations.get("sink").context("no destination")?.port.clone())
    }

    /// Brings the tables up.
    ///
    /// # Errors
    /// The database.
    pub async fn migrate(&self) -> anyhow::Result<()> {
        let store = open_store(&self.relay, &self.secrets).await.map_err(failed)?.store;
        store.migrate(MigrateOptions::default()).await.map_err(failed)?;
        store.close().await;
        Ok(())
    }

    /// Starts workers whose deliveries `seen` counts. If there are several, it waits until they have shared the lanes.
    pub async fn start(&self, workers: u64, seen: &Arc<Seen>, database: &Database) -> anyhow::Result<Vec<Running>> {
        let running = self.run(workers, seen).await?;
        if workers > 1 {
            database.wait_for_lanes("outbox", workers, PATIENCE).await?;
        }
        Ok(running)
    }

    /// Starts workers whose deliveries `seen` counts, without waiting for their lanes.
    pub async fn run(&self, workers: u64, seen: &Arc<Seen>) -> anyhow::Result<Vec<Running>> {
        let mut running = Vec::new();
        for _ in 0..workers {
            running.push(self.start_worker(seen).await?);
        }
        Ok(running)
    }

    async fn start_worker(&self, seen: &Arc<Seen>) -> anyhow::Result<Running> {
        let store = open_store(&self.relay, &self.secrets).await.map_err(failed)?.store;
        store.check().await.map_err(failed)?;
        let mut config = self.catalog().worker("1/bench".to_owned(), "bench".to_owned(), None)?;
        let relay = Arc::make_mut(&mut config.relay);
        let Some(sink) = relay.destinations.get_mut("sink") else { bail!("no destination") };
        let inner = self.replacement.clone().or_else(|| (!self.is_null).then(|| sink.port.clone()));
        sink.port = Arc::new(Sink::new(inner, seen.clone()));
        let metrics = Arc::new(Metrics::new(env!("CARGO_PKG_VERSION"))?);
        let worker = Worker::start(config, store.clone(), metrics.clone(), Seed::fresh());
        Ok(Running { worker, store, metrics })
    }
}

fn failed(fault: queuebox_core::Fault) -> anyhow::Error {
    anyhow!("{}: {}", fault.code, fault.detail)
}

/// A manifest.
pub fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": "queuebox.io/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// `spec.database` for a URL that stands in the Secret `bench`.
pub fn database_spec(url: &str) -> Value {
    let kind = match Kind::of(url) {
        Some(Kind::Sqlite) => return json!({ "sqlite": { "path": crate::sqlite::path(url) } }),
        Some(Kind::Mysql) => "mysql",
        Some(Kind::SqlServer) => "sqlserver",
        _ => "postgres",
    };
    json!({ kind: { "urlFrom": { "secretKeyRef": { "name": "bench", "key": "database" } } } })
}

fn relay_spec(wish: &Wish) -> Value {
    json!({
        "database": database_spec(&wish.database),
        "routes": [
            { "topics": [TOPIC], "destinations": ["sink"] },
            { "topics": [HELD_TOPIC], "destinations": ["held"] },
        ],
        "outbox": { "onSent": if wish.deletes { "Delete" } else { "Keep" } },
    })
}

/// A running worker.
pub struct Running {
    /// It.
    pub worker: Worker,
    store: Arc<dyn Store>,
    metrics: Arc<Metrics>,
}

impl Running {
    /// Time from reading a message to its outcome: median and 99th percentile in ms.
    pub fn processing(&self) -> (Option<f64>, Option<f64>) {
        self.quantiles("queuebox_outbox_processing_duration_seconds")
    }

    /// Duration of one database poll: median and 99th percentile in ms.
    pub fn polls(&self) -> (Option<f64>, Option<f64>) {
        self.quantiles("queuebox_outbox_poll_duration_seconds")
    }

    fn quantiles(&self, histogram: &str) -> (Option<f64>, Option<f64>) {
        let scrape = self.metrics.encode();
        (histogram_quantile(&scrape, histogram, 0.5), histogram_quantile(&scrape, histogram, 0.99))
    }
}

/// Ends the workers cleanly: what was delivered is settled when this returns.
pub async fn stop(workers: Vec<Running>) {
    let stop = async |running: Running| {
        running.worker.stop(Duration::from_secs(20)).await;
        running.store.close().await;
    };
    join_all(workers.into_iter().map(stop)).await;
}
