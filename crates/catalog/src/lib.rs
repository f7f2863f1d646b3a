//! Builds stores and connectors from checked manifests.
//!
//! A connector connects when it is first used, so that a server that is down stops nothing else.

// Some helpers, such as those for logins, serve only the database servers.
#![cfg_attr(not(feature = "database-servers"), allow(dead_code, unused_imports))]

mod cloud_events;
mod connectors;
#[cfg(feature = "database-servers")]
mod creation;
mod destination;
mod libpq_variables;
mod secret;
mod source;
mod store;

use std::{collections::HashMap, sync::Arc, time::Duration};

use queuebox_api::{SecretResolver, checked};
use queuebox_core::{
    message::Consumption,
    ports::{Inbox, Scope, outbox::PruneRule},
};
use queuebox_engine::{
    condition::Condition,
    config::{RelayConfig, Route},
    expression::{Bounds, Expression},
    inbox::{
        forward,
        intake::{AdmissionLimits, WebhookReplay},
    },
    memory::MemoryLimit,
    retention::TableRetention,
    transform::Transform,
    worker::WorkerConfig,
};

pub use self::{
    connectors::{examine_endpoint, inbound_auth},
    libpq_variables::restart_without_hostaddr,
    source::{BrokerSource, HttpSourceParts, Sources},
    store::{
        Address, Opened, open_store, open_store_to_read,
        servers::{database_address, database_addresses},
    },
};
#[cfg(feature = "database-servers")]
pub use self::{
    creation::{creation_statements, endpoints_script, script},
    store::servers::connection_string_problem,
};

/// Without a push Source, only a replay or the new workers of a rollout can store messages that are to be forwarded.
const POLL_WITHOUT_SOURCE: Duration = Duration::from_secs(1);

/// A checked value that cannot be opened after all.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{kind} {name}: {reason}")]
pub struct CatalogError {
    /// `Relay`, `Source` or `Destination`.
    pub kind: &'static str,
    /// Name of the object.
    pub name: String,
    /// Field and reason; never a secret.
    pub reason: String,
}

impl CatalogError {
    fn new(kind: &'static str, name: &str, reason: impl Into<String>) -> Self {
        Self { kind, name: name.to_owned(), reason: reason.into() }
    }
}

/// The objects of a Relay that this program cannot run, because it was built without a cargo feature.
pub fn unsupported(relay: &checked::Relay) -> Vec<CatalogError> {
    let mut errors = Vec::new();
    if !cfg!(feature = "aws") {
        errors.extend(connectors::without_aws::unsupported(relay));
    }
    if !cfg!(feature = "gcp") {
        errors.extend(connectors::without_gcp::unsupported(relay));
    }
    errors
}

/// Builds everything of one Relay.
pub struct Catalog<'a> {
    relay: &'a checked::Relay,
    secrets: Arc<dyn SecretResolver>,
}

impl<'a> Catalog<'a> {
    /// For this Relay, its secrets read through `secrets`.
    pub fn new(relay: &'a checked::Relay, secrets: Arc<dyn SecretResolver>) -> Self {
        Self { relay, secrets }
    }

    /// What the engine's worker does. `version` is `<number>/<content hash>` of the configuration, `worker_name` the host or pod,
    /// `cluster` the name of the Kubernetes cluster, if it has one.
    ///
    /// # Errors
    /// A destination that cannot be built.
    pub fn worker(
        &self,
        version: String,
        worker_name: String,
        cluster: Option<&str>,
    ) -> Result<WorkerConfig, CatalogError> {
        let relay = self.relay;
        let mut destinations = std::collections::BTreeMap::new();
        for destination in &relay.destinations {
            destinations.insert(destination.name.clone(), destination::build(destination, relay, &self.secrets)?);
        }
        let mut routes = Vec::with_capacity(relay.routes.len());
        for route in &relay.routes {
            routes.push(Route {
                topics: route.topics.clone(),
                when: (route.when.as_deref().map(Condition::compile).transpose())
                    .map_err(|error| CatalogError::new("Relay", &relay.name, format!("routes.when: {error}")))?,
                destinations: route.destinations.clone(),
                former_names: route.former_names.clone(),
                transform: optional_transform(route.transform.as_ref(), "Relay", &relay.name)?.map(Arc::new),
                routing_key: route.routing_key.clone().map(Arc::new),
            });
        }
        let config = RelayConfig {
            relay_uid: relay.identity(cluster),
            config_version: version,
            worker_name,
            outbox: relay.outbox.clone(),
            bounds: Default::default(),
            routes,
            destinations,
            drain_timeout: relay.drain_timeout,
        };
        let insert_max = usize::try_from(MemoryLimit::current().insert_max()).unwrap_or(usize::MAX);
        Ok(WorkerConfig {
            relay: Arc::new(config),
            forward: relay.inbox.forwarding.as_ref().map(|inbox| self.forward(inbox)),
            admissions: AdmissionLimits {
                queued_bytes_max: usize::try_from(relay.inbox.max_bytes_in_flight).unwrap_or(usize::MAX),
                flush_bytes_max: AdmissionLimits::default().flush_bytes_max.min(insert_max),
                ..AdmissionLimits::default()
            },
            retention: retention(&relay.retention, &relay.database),
            inbox_gauge_interval: relay.inbox.pending_gauge_interval,
            sources: relay.sources.iter().map(|source| (source.name.clone(), source.settings.consumption)).collect(),
            tracer: None,
        })
    }

    /// Another connector for the Destination of this name, with connections of its own.
    pub fn destination(&self, name: &str) -> Option<Arc<dyn queuebox_core::ports::Destination>> {
        let destination = self.relay.destinations.iter().find(|it| it.name == name)?;
        Some(destination::build(destination, self.relay, &self.secrets).ok()?.port)
    }

    fn forward(&self, inbox: &checked::Forwarding) -> forward::ForwardConfig {
        let topics: HashMap<_, _> =
            self.relay.sources.iter().filter_map(|source| Some((source.name.clone(), source.topic.clone()?))).collect();
        let has_push_source = self.relay.sources.iter().any(|it| it.settings.consumption == Consumption::Push);
        let polls_quickly = has_push_source || inbox.has_poll_interval;
        forward::ForwardConfig {
            poll_interval: if polls_quickly { inbox.poll_interval } else { POLL_WITHOUT_SOURCE },
            may_rest: !inbox.has_poll_interval
                && self.relay.sources.iter().all(|it| it.settings.initial_delay.is_zero()),
            batch_size: inbox.batch_size,
            max_crashes: self.relay.inbox.max_crashes,
            topics,
        }
    }

    /// What a replay needs to receive refused webhooks again, and to store them in `inbox`.
    ///
    /// # Errors
    /// A source that cannot be built.
    pub fn webhook_replay(&self, inbox: Arc<dyn Inbox>) -> Result<WebhookReplay, CatalogError> {
        Ok(WebhookReplay::new(source::webhook_intakes(self.relay)?, inbox))
    }

    /// The Relay's sources.
    ///
    /// # Errors
    /// A source that cannot be built.
    pub fn sources(&self) -> Result<Sources, CatalogError> {
        source::build(self.relay, &self.secrets)
    }
}

fn retention(retention: &checked::Retention, database: &checked::Database) -> Vec<(Scope, TableRetention)> {
    let outbox = retention.outbox.iter().map(|it| (Scope::Outbox, table_retention(it, &database.outbox_table)));
    let inbox = retention.inbox.iter().map(|it| (Scope::Inbox, table_retention(it, &database.inbox_table)));
    outbox.chain(inbox).collect()
}

/// A thousand years: no database holds times before its calendar.
const AGE_MAX: Duration = Duration::from_secs(1_000 * 365 * 86_400);

fn table_retention(table: &checked::TableRetention, name: &str) -> TableRetention {
    let older = |age: Duration| PruneRule::OlderThan(u64::try_from(age.min(AGE_MAX).as_millis()).unwrap_or(u64::MAX));
    let rule = |keep| match keep {
        checked::Keep::Age(age) => older(age),
        checked::Keep::Count(count) => PruneRule::Beyond(count),
    };
    TableRetention {
        table_name: name.to_owned(),
        rule: table.finished.map(rule),
        dead_rule: table.dead.map(rule),
        cleanup_interval: table.cleanup_interval,
        batch_size: table.batch_size,
    }
}

fn optional_transform(
    transform: Option<&checked::Transform>,
    kind: &'static str,
    name: &str,
) -> Result<Option<Transform>, CatalogError> {
    transform.map(|transform| build_transform(transform, kind, name)).transpose()
}

fn build_transform(transform: &checked::Transform, kind: &'static str, name: &str) -> Result<Transform, CatalogError> {
    let expression = Expression::compile(&transform.expression)
        .map_err(|error| CatalogError::new(kind, name, format!("transform.expression: {error}")))?
        .with_text_input(transform.takes_text);
    let bounds = Bounds { timeout: transform.timeout, max_depth: transform.max_depth, ..Bounds::default() };
    Ok(Transform { expression, bounds, on_error: transform.on_error })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_that_is_not_given_prunes_nothing() {
        let keep = |finished: Option<Duration>, dead: Option<Duration>| {
            let (finished, dead) = (finished.map(checked::Keep::Age), dead.map(checked::Keep::Age));
            let kept = table_retention(
                &checked::TableRetention { finished, dead, cleanup_interval: Duration::ZERO, batch_size: 1 },
                "outbox",
            );
            (kept.rule, kept.dead_rule)
        };
        let second = Duration::from_secs(1);
        assert_eq!(keep(None, Some(second)), (None, Some(PruneRule::OlderThan(1_000))));
        assert_eq!(keep(Some(second), None), (Some(PruneRule::OlderThan(1_000)), None));
        assert_eq!(keep(Some(Duration::MAX), None).0, Some(PruneRule::OlderThan(31_536_000_000_000)));
    }
}
