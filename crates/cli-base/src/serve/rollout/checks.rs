//! Checks that a worker has the secrets of its Sources and Destinations, and can connect to their servers. No message
//! is sent or taken. All workers make the same checks, so that their results can be compared.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use axum::{Json, Router, routing::get};
use futures::future::join_all;
use queuebox_api::{
    Kind, Secret, SecretResolver,
    checked::{Relay, UsedReference},
    status::{self, Failure},
};
use queuebox_catalog::Catalog;
use queuebox_core::{Fault, redact::redact};
use queuebox_engine::{
    config::RelayConfig,
    worker::health::{CHECK_MAX, ConnectionCheck, Connector},
};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

use crate::{management, manifests::Loaded};

/// Where a running worker serves its result.
pub(super) const PATH: &str = "/rollout/failures";
/// The route needs no login, so a result serves all requests for this long.
const KEPT_FOR: Duration = Duration::from_secs(1);

pub struct Checks {
    relay: Arc<Relay>,
    running: Arc<RelayConfig>,
    secrets: Arc<dyn SecretResolver>,
    references: Vec<UsedReference>,
    values: parking_lot::Mutex<Vec<Option<Secret>>>,
    last: Mutex<Option<(Instant, Vec<Failure>)>>,
}

impl Checks {
    pub fn new(Loaded { relay, secrets, references, .. }: &Loaded, running: Arc<RelayConfig>) -> Self {
        let references = references.iter().filter(|used| used.is_needed()).cloned().collect();
        let (relay, secrets) = (relay.clone(), secrets.clone());
        Self { relay, running, secrets, references, values: Default::default(), last: Mutex::default() }
    }

    pub fn router(self: Arc<Self>) -> Router {
        // A task of its own closes its connections and keeps its result, even if the client goes away.
        let respond = move || async move { Json(tokio::spawn(async move { self.failures().await }).await.ok()) };
        Router::new().route(PATH, get(respond))
    }

    /// Checks all Sources and Destinations.
    pub(super) async fn failures(&self) -> Vec<Failure> {
        let mut last = self.last.lock().await;
        if let Some((_, failures)) = last.as_ref().filter(|(at, _)| at.elapsed() < KEPT_FOR) {
            return failures.clone();
        }
        let mut connectors: Vec<Connector> = self.sources().into_iter().map(Connector::Source).collect();
        for destination in self.relay.destinations.iter().filter(|it| !it.settings.paused) {
            connectors.push(Connector::Destination(destination.name.clone()));
        }
        let results = join_all(connectors.into_iter().map(|connector| self.failure(connector))).await;
        let failures: Vec<Failure> = results.into_iter().flatten().collect();
        *last = Some((Instant::now(), failures.clone()));
        failures
    }

    async fn failure(&self, connector: Connector) -> Option<Failure> {
        let reason = match timeout(CHECK_MAX, self.check(&connector)).await {
            Ok(checked) => checked.err()?,
            Err(_) => format!("no connection within {}s", CHECK_MAX.as_secs()),
        };
        let connector = match connector {
            Connector::Source(name) => status::Connector::Source(name),
            Connector::Destination(name) => status::Connector::Destination(name),
        };
        Some(Failure { connector, reason })
    }

    async fn connect_source(&self, name: &str) -> Result<(), Fault> {
        // The start has built the same, and would have ended with an error.
        let built = Catalog::new(&self.relay, self.secrets.clone()).sources().map(|it| it.brokers).unwrap_or_default();
        let Some(broker) = built.into_iter().find(|it| it.intake.name == name) else { return Ok(()) };
        broker.source.examine().await.map(drop)
    }

    /// The running HTTP connector opens a new connection for this, and keeps its access token. That of a broker would
    /// trust the connection that it has, so the check builds another one.
    async fn connect_destination(&self, name: &str) -> Result<(), Fault> {
        if let Some(running) = self.running.destinations.get(name).filter(|it| it.port.kind() == "http") {
            return running.port.examine().await.map(drop);
        }
        let Some(port) = Catalog::new(&self.relay, self.secrets.clone()).destination(name) else { return Ok(()) };
        let connected = port.probe().await;
        tokio::spawn(async move { timeout(CHECK_MAX, port.close()).await });
        connected
    }
}

#[async_trait]
impl ConnectionCheck for Checks {
    fn sources(&self) -> Vec<String> {
        self.relay.sources.iter().filter(|it| !it.paused).map(|it| it.name.clone()).collect()
    }

    async fn check(&self, connector: &Connector) -> Result<(), String> {
        let kind = if matches!(connector, Connector::Source(_)) { Kind::Source } else { Kind::Destination };
        let is_own = |used: &&UsedReference| used.kind == kind && used.name == connector.name();
        let own: Vec<_> = self.references.iter().filter(is_own).cloned().collect();
        if let Some(used) = management::missing(&own, &self.secrets).first() {
            return Err(format!("{} has no value", used.reference));
        }
        let connected = match connector {
            Connector::Source(name) => self.connect_source(name).await,
            Connector::Destination(name) => self.connect_destination(name).await,
        };
        connected.map_err(|fault| redact(&fault.detail))
    }

    fn have_secrets_changed(&self) -> bool {
        let values: Vec<_> = self.references.iter().map(|used| self.secrets.resolve(&used.reference).ok()).collect();
        std::mem::replace(&mut *self.values.lock(), values.clone()) != values
    }
}
