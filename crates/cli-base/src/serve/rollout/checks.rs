//! Checks that a worker has the secrets of its Sources and Destinations, and can connect to their servers. No message
//! is sent or taken. All workers make the same checks, so that their results can be compared.

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_api::{
    Kind, Secret, SecretResolver,
    checked::{Relay, UsedReference},
};
use queuebox_catalog::Catalog;
use queuebox_core::{Fault, redact::redact};
use queuebox_engine::{
    config::RelayConfig,
    worker::{
        peers::Connector,
        protocols::{CHECK_MAX, ConnectionCheck},
    },
};
use tokio::time::timeout;

use crate::{management, manifests::Loaded};

pub struct Checks {
    relay: Arc<Relay>,
    running: Arc<RelayConfig>,
    secrets: Arc<dyn SecretResolver>,
    references: Vec<UsedReference>,
    values: parking_lot::Mutex<Vec<Option<Secret>>>,
}

impl Checks {
    pub fn new(Loaded { relay, secrets, references, .. }: &Loaded, running: Arc<RelayConfig>) -> Self {
        let references = references.iter().filter(|used| used.is_needed()).cloned().collect();
        let (relay, secrets) = (relay.clone(), secrets.clone());
        Self { relay, running, secrets, references, values: Default::default() }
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
