//! Checks that a worker has the secrets of its Sources and Destinations, and can connect to their servers. No message
//! is sent or taken. Old and new workers make the same checks, so that their results can be compared.

use std::{sync::Arc, time::Duration};

use axum::{Json, Router, routing::get};
use futures::future::join_all;
use queuebox_api::{
    Kind, SecretResolver,
    checked::{Relay, UsedReference},
    status::{Connector, Failure},
};
use queuebox_catalog::Catalog;
use queuebox_core::{Fault, redact::redact};
use tokio::{sync::Mutex, time::Instant};

use crate::{management, manifests::Loaded};

/// Where a running worker serves its result.
pub(super) const PATH: &str = "/rollout/failures";
/// Time limit for one server.
pub(super) const CHECK_MAX: Duration = Duration::from_secs(5);
/// The route needs no login, so a result serves all requests for this long.
const KEPT_FOR: Duration = Duration::from_secs(1);

pub struct Checks {
    relay: Arc<Relay>,
    secrets: Arc<dyn SecretResolver>,
    references: Vec<UsedReference>,
    last: Mutex<Option<(Instant, Vec<Failure>)>>,
}

impl Checks {
    pub fn new(Loaded { relay, secrets, references, .. }: &Loaded) -> Self {
        // The last value of a rotation disappears at some time.
        let references = references.iter().filter(|used| !used.path.contains("previous")).cloned().collect();
        Self { relay: relay.clone(), secrets: secrets.clone(), references, last: Mutex::default() }
    }

    pub fn router(self) -> Router {
        let checks = Arc::new(self);
        // A task of its own closes its connections and keeps its result, even if the client goes away.
        let respond = move || async move { Json(tokio::spawn(async move { checks.failures().await }).await.ok()) };
        Router::new().route(PATH, get(respond))
    }

    pub(super) async fn failures(&self) -> Vec<Failure> {
        let mut last = self.last.lock().await;
        if let Some((_, failures)) = last.as_ref().filter(|(at, _)| at.elapsed() < KEPT_FOR) {
            return failures.clone();
        }
        let (sources, destinations) = tokio::join!(self.sources(), self.destinations());
        let failures: Vec<Failure> = sources.into_iter().chain(destinations).flatten().collect();
        *last = Some((Instant::now(), failures.clone()));
        failures
    }

    async fn sources(&self) -> Vec<Option<Failure>> {
        // The start has built the same, and would have ended with an error.
        let built = Catalog::new(&self.relay, self.secrets.clone()).sources().map(|it| it.brokers).unwrap_or_default();
        let mut checks = Vec::new();
        for source in self.relay.sources.iter().filter(|it| !it.paused) {
            let broker = built.iter().find(|it| it.intake.name == source.name).map(|it| it.source.clone());
            checks.push(self.check(Connector::Source(source.name.clone()), async move {
                let Some(broker) = broker else { return Ok(()) };
                broker.examine().await.map(drop)
            }));
        }
        join_all(checks).await
    }

    async fn destinations(&self) -> Vec<Option<Failure>> {
        let built = Catalog::new(&self.relay, self.secrets.clone()).worker(String::new(), String::new(), None);
        let Ok(built) = built else { return Vec::new() };
        let mut checks = Vec::new();
        for (name, destination) in built.relay.destinations.iter().filter(|(_, it)| !it.paused) {
            let (connector, port) = (Connector::Destination(name.clone()), destination.port.clone());
            checks.push(async move {
                let failure = self.check(connector, port.probe()).await;
                let _ = tokio::time::timeout(CHECK_MAX, port.close()).await;
                failure
            });
        }
        join_all(checks).await
    }

    async fn check(&self, connector: Connector, connect: impl Future<Output = Result<(), Fault>>) -> Option<Failure> {
        let reason = match self.missing(&connector) {
            Some(used) => format!("{} has no value", used.reference),
            None => match tokio::time::timeout(CHECK_MAX, connect).await {
                Ok(connected) => redact(&connected.err()?.detail),
                Err(_) => format!("no connection within {}s", CHECK_MAX.as_secs()),
            },
        };
        Some(Failure { connector, reason })
    }

    fn missing(&self, connector: &Connector) -> Option<UsedReference> {
        let owner = match connector {
            Connector::Source(name) => (Kind::Source, name),
            Connector::Destination(name) => (Kind::Destination, name),
        };
        let own: Vec<_> = self.references.iter().filter(|used| (used.kind, &used.name) == owner).cloned().collect();
        management::missing(&own, &self.secrets).into_iter().next()
    }
}
