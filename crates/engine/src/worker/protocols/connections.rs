//! Checks connections in the background. That needs neither lanes nor messages, so idle workers can be compared too.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::FutureExt as _;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    config::RelayConfig,
    outbox::{endpoints::Directories, evidence::Connection},
    worker::peers::Connector,
};

/// The time limit of a check.
pub const CHECK_MAX: Duration = Duration::from_secs(5);
/// A connection that is in question is checked this often.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// A result expires after this time, which leaves room for the next check.
const VALID_FOR: Duration = Duration::from_secs(15);

/// Tests Sources and Destinations without sending or taking a message.
#[async_trait]
pub trait ConnectionCheck: Send + Sync + 'static {
    /// The Sources that are not paused.
    fn sources(&self) -> Vec<String> {
        Vec::new()
    }

    /// Opens a connection. The error must contain no secret.
    async fn check(&self, connector: &Connector) -> Result<(), String>;

    /// Whether a secret has got another value since the last call.
    fn have_secrets_changed(&self) -> bool {
        false
    }
}

/// Asks the connectors that deliver the messages.
#[async_trait]
impl ConnectionCheck for RelayConfig {
    async fn check(&self, connector: &Connector) -> Result<(), String> {
        let Some(destination) = self.destinations.get(connector.name()) else { return Ok(()) };
        destination.port.probe().await.map_err(|fault| queuebox_core::redact::redact(&fault.detail))
    }
}

/// Adds an outage of the network to the endpoints to the checks by which workers compare themselves, so that lanes move.
pub(crate) struct WithNetwork(pub Arc<dyn ConnectionCheck>, pub Arc<Directories>);

#[async_trait]
impl ConnectionCheck for WithNetwork {
    fn sources(&self) -> Vec<String> {
        self.0.sources()
    }

    async fn check(&self, connector: &Connector) -> Result<(), String> {
        if let Connector::Destination(name) = connector
            && let Some(directory) = self.1.get(name)
        {
            directory.probe_network().await.map_err(|fault| fault.detail)?;
        }
        self.0.check(connector).await
    }

    fn have_secrets_changed(&self) -> bool {
        self.0.have_secrets_changed()
    }
}

pub(super) struct Connections {
    pub check: Arc<dyn ConnectionCheck>,
    states: BTreeMap<Connector, State>,
}

#[derive(Default)]
struct State {
    running: Option<(AbortOnDropHandle<Connection>, Instant)>,
    /// The latest result, with the start of its check or the time of its delivery.
    known: Option<(Connection, Instant)>,
}

impl Connections {
    pub fn new(check: Arc<dyn ConnectionCheck>) -> Self {
        Self { check, states: BTreeMap::new() }
    }

    /// Returns what is known of a connection, and starts a check if one is due. A delivery is as good as a check.
    pub fn current(
        &mut self,
        connector: &Connector,
        is_in_question: bool,
        delivered_at: Option<Instant>,
        now: Instant,
    ) -> Connection {
        let state = self.states.entry(connector.clone()).or_default();
        let finished = state.running.take_if(|(task, _)| task.is_finished());
        let checked = finished.and_then(|(task, began)| Some((task.now_or_never()?.ok()?, began)));
        let results = [state.known.take(), checked, delivered_at.map(|at| (Connection::Works, at))];
        state.known = results.into_iter().flatten().filter(|(_, at)| now - *at < VALID_FOR).max_by_key(|(_, at)| *at);
        let is_due = state.known.as_ref().is_none_or(|(_, at)| now - *at >= CHECK_EVERY);
        if is_in_question && is_due && state.running.is_none() {
            let task =
                queuebox_supervisor::spawn("connection check", || true, run(self.check.clone(), connector.clone()));
            state.running = Some((AbortOnDropHandle::new(task), now));
        }
        state.known.clone().map(|(connection, _)| connection).unwrap_or_default()
    }

    pub fn is_checking(&self, connector: &Connector) -> bool {
        self.states.get(connector).is_some_and(|state| state.running.is_some())
    }
}

async fn run(check: Arc<dyn ConnectionCheck>, connector: Connector) -> Connection {
    match timeout(CHECK_MAX, check.check(&connector)).await {
        Ok(Ok(())) => Connection::Works,
        Ok(Err(reason)) => Connection::Fails(reason),
        Err(_) => Connection::Fails(format!("no connection within {}s", CHECK_MAX.as_secs())),
    }
}
