//! What the engine needs to know, already checked: plain values, no defaults to resolve, nothing that can be wrong. The catalog
//! builds it from checked manifests.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

pub use queuebox_core::settings::{BreakerSettings, DeliverySettings, OutboxSettings, Rate};
use queuebox_core::{
    pattern::Pattern,
    ports::{Destination, endpoints::Recipient},
    routing::{Router, Rule},
    settings::{BatchSettings, EndpointsFrom, Holding},
    template::Template,
};

use crate::{cloud_events::CloudEvents, transform::Transform};

/// One Relay: its identity, its outbox and inbox settings, its routes and destinations.
#[derive(Clone)]
pub struct RelayConfig {
    /// `<UID> <namespace>/<name> <cluster>`; in local runs `local/<namespace>/<name>`. Two Relays on the same tables stand by for each
    /// other.
    pub relay_uid: String,
    /// `<number>/<content hash>`: only a worker with the newest number, or equal routes, may say `no_route` (contract 7.1).
    pub config_version: String,
    /// Name of this process: host or pod name. A random suffix is added at each registration.
    pub worker_name: String,
    /// The outbox's settings.
    pub outbox: OutboxSettings,
    /// Bounds that no manifest sets.
    pub bounds: Bounds,
    /// Tested in order, the first match wins.
    pub routes: Vec<Route>,
    /// By name; every name in `routes` is here.
    pub destinations: BTreeMap<String, DestinationConfig>,
    /// Time from the stop signal to the end of everything.
    pub drain_timeout: Duration,
}

impl RelayConfig {
    /// Each destination has an equal share of `maxInFlightBytes`.
    pub(crate) fn bytes_per_destination(&self) -> u64 {
        self.outbox.max_in_flight_bytes / self.destinations.len().max(1) as u64
    }

    /// Whether some destination has `endpointsFrom`.
    pub fn has_endpoints(&self) -> bool {
        self.destinations.values().any(|destination| destination.endpoints.is_some())
    }

    /// Whether a row with this `destination` waits for the earlier ones of its key.
    pub fn keeps_order(&self, destination: Option<&str>) -> bool {
        let Some(Recipient { name, endpoint: Some(_) }) = destination.map(Recipient::parse) else { return true };
        self.destinations.get(name).and_then(|it| it.endpoints.as_ref()).is_none_or(|it| it.is_ordered)
    }

    /// The shortest `maxAge` of any destination.
    pub fn shortest_max_age(&self) -> Option<Duration> {
        self.destinations.values().filter_map(|destination| destination.settings.max_age).min()
    }

    /// Whether the dead letters of some destination hold their keys now.
    pub fn holds_keys(&self) -> bool {
        self.holdings().any(Holding::holds_any)
    }

    pub(crate) fn holdings(&self) -> impl Iterator<Item = &Holding> {
        self.destinations.values().map(|destination| &destination.settings.holding)
    }
}

impl Router for RelayConfig {
    fn rules(&self) -> impl Iterator<Item = Rule<'_>> {
        self.routes.iter().enumerate().map(|(index, route)| route.rule(index))
    }

    fn has_endpoints_at(&self, destination: &str) -> bool {
        self.destinations.get(destination).is_some_and(|it| it.endpoints.is_some())
    }

    fn holds_key_at(&self, destination: &str, topic: &str) -> bool {
        self.destinations.get(destination).is_some_and(|it| it.settings.holding.holds(topic))
    }
}

/// What a worker holds and asks at a time. None of it may decide what is delivered, or in which order: the simulation runs with values
/// from 1 to 8.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Key buffers in memory per destination.
    pub buffers: usize,
    /// Key queues, and messages without a key, of one read.
    pub queues: usize,
    /// Rows of one scan.
    pub scan: u32,
    /// Rows that wait to be routed in the database.
    pub routings: usize,
    /// Entries in the cache of keys whose first row waits.
    pub blocked_keys: usize,
    /// Messages that are claimed at a time, per destination.
    pub claims: usize,
    /// Of these, messages that counted one crash.
    pub crashed_claims: usize,
    /// The least `maxInFlight` that a crashed worker is assumed to have had. A recovery lasts twice as many
    /// outcomes, which must be enough to reach a poison message.
    pub crashed_in_flight: u32,
    /// With this many refused statements the fault is not in single rows, and statements are not halved any more.
    pub refusals: usize,
    /// Each message takes this much longer to prepare. Only the simulation sets it, whose clock stands still in a transform.
    pub transform_time: Duration,
    /// Called after each event of the scheduler. Only the simulation sets it.
    pub after_event: Option<AfterEvent>,
}

/// Gets the number of buffers, messages and groups of a scheduler, and a function that checks its invariants.
pub type AfterEvent = fn(usize, &dyn Fn() -> Result<(), String>);

impl Default for Bounds {
    fn default() -> Self {
        Self {
            buffers: 4096,
            queues: 500,
            scan: 1000,
            routings: 1000,
            blocked_keys: 50_000,
            claims: 64,
            crashed_claims: 8,
            crashed_in_flight: 512,
            refusals: 64,
            transform_time: Duration::ZERO,
            after_event: None,
        }
    }
}

/// One entry of `Relay.spec.routes`.
#[derive(Debug, Clone)]
pub struct Route {
    /// Any of these.
    pub topics: Vec<Pattern>,
    /// Only messages for which this is true.
    pub when: Option<crate::condition::Condition>,
    /// One, several for a fan-out, or none to drop the messages.
    pub destinations: Vec<String>,
    /// Names that they had before, each with the current one.
    pub former_names: BTreeMap<String, String>,
    /// Runs on every attempt, before the destination's.
    pub transform: Option<Arc<Transform>>,
    /// Wins over the destination's routing key.
    pub routing_key: Option<Arc<Template>>,
}

impl Route {
    pub(crate) fn rule(&self, index: usize) -> Rule<'_> {
        let Self { topics, when, destinations, former_names, .. } = self;
        Rule { index, topics, has_condition: when.is_some(), destinations, former_names }
    }
}

/// A destination with the rules of its traffic (contract 13.3).
#[derive(Clone)]
pub struct DestinationConfig {
    /// The connector.
    pub port: Arc<dyn Destination>,
    pub settings: DeliverySettings,
    /// After this time the connector gives up a publish.
    pub timeout: Duration,
    /// The names in its `headers`.
    pub header_names: Vec<String>,
    /// Whether a message may replace those, if the manifest says it.
    pub header_precedence: Option<queuebox_core::settings::HeaderPrecedence>,
    /// Runs on every attempt, after the route's.
    pub transform: Option<Arc<Transform>>,
    /// Sends each message as a CloudEvent.
    pub cloud_events: Option<CloudEvents>,
    /// Sends several messages in a request.
    pub batch: Option<BatchConfig>,
    /// Makes a copy for each endpoint of a message's tenant.
    pub endpoints: Option<Arc<EndpointsFrom>>,
}

/// `batch`.
#[derive(Debug, Clone)]
pub struct BatchConfig {
    /// The limits of a request.
    pub settings: BatchSettings,
    /// The URL, if it depends on the message.
    pub url: Option<Template>,
}
