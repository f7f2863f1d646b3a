//! Builds sources: the intake's half (attributes, filter, transform) and the connector's half.

use std::{sync::Arc, time::Duration};

use queuebox_api::{SecretResolver, checked};
use queuebox_core::{
    ports::Source,
    template::{Template, Vocabulary},
};
use queuebox_engine::{
    expression::{Bounds, Expression},
    inbox::intake::{Origins, PublishTime, SourceConfig, SourceKind, StoreLimits},
    json::Path,
};
use queuebox_http::{
    HttpSource,
    port::{ByteBudget, DataPortConfig},
};

use crate::{
    CatalogError,
    connectors::{self, Context, Receiver},
    optional_transform,
};

const KIND: &str = "Source";

/// An HTTP source: its route, and its intake.
pub struct HttpSourceParts {
    /// For the data port.
    pub route: HttpSource,
    /// For the worker.
    pub intake: SourceConfig,
}

/// A broker source: its poller, and its intake.
pub struct BrokerSource {
    /// Receives.
    pub source: Arc<dyn Source>,
    /// For the worker.
    pub intake: SourceConfig,
    /// Stands still.
    pub paused: bool,
}

/// All sources of a Relay.
pub struct Sources {
    /// Routes of the data port.
    pub http: Vec<HttpSourceParts>,
    /// Pollers.
    pub brokers: Vec<BrokerSource>,
    /// The data port.
    pub port: DataPortConfig,
}

pub(crate) fn build(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>) -> Result<Sources, CatalogError> {
    let port = DataPortConfig {
        base_path: relay.inbox.base_path.clone(),
        body_bytes_max: usize::try_from(relay.inbox.max_body_bytes).unwrap_or(usize::MAX),
        body_timeout: relay.inbox.body_timeout,
        idle_timeout: relay.http.idle_timeout,
        budget: ByteBudget::new(usize::try_from(relay.inbox.max_bytes_in_flight).unwrap_or(usize::MAX)),
        ..DataPortConfig::default()
    };
    let mut sources = Sources { http: Vec::new(), brokers: Vec::new(), port };
    for source in &relay.sources {
        let receiver = connectors::source(&Context { object: source, relay, secrets })
            .map_err(|reason| CatalogError::new(KIND, &source.name, reason))?;
        let intake = intake(source, relay)?;
        match receiver {
            Receiver::Route(route) => sources.http.push(HttpSourceParts { route: *route, intake }),
            Receiver::Broker(poller) => {
                sources.brokers.push(BrokerSource { source: poller, intake, paused: source.paused })
            }
        }
    }
    Ok(sources)
}

/// The intakes of the HTTP sources alone.
pub(crate) fn webhook_intakes(relay: &checked::Relay) -> Result<Vec<SourceConfig>, CatalogError> {
    let webhooks = relay.sources.iter().filter(|source| matches!(source.connector, checked::SourceConnector::Http(_)));
    webhooks.map(|source| intake(source, relay)).collect()
}

fn intake(source: &checked::Source, relay: &checked::Relay) -> Result<SourceConfig, CatalogError> {
    let error = |reason: String| CatalogError::new(KIND, &source.name, reason);
    let kind = source.connector.source_kind();
    let topic = match &source.topic {
        Some(topic) => topic.clone(),
        // Pull rows have no topic; what stands here is never rendered.
        None => Template::parse("{{ source }}", Vocabulary::SourceTopic).map_err(|reason| error(reason.to_string()))?,
    };
    let has_publish_time = source.scheduled_at_header.is_some() || !source.scheduled_at_paths.is_empty();
    let published_at = if has_publish_time {
        let paths = paths(&source.scheduled_at_paths).map_err(error)?;
        Some(PublishTime { header: source.scheduled_at_header.clone(), paths })
    } else {
        None
    };
    Ok(SourceConfig {
        name: source.name.clone(),
        sources_of_relay: relay.sources.iter().map(|it| it.name.clone()).collect(),
        kind,
        settings: source.settings.clone(),
        topic,
        idempotency_key: origins(&source.idempotency_key).map_err(error)?,
        aggregate_id: origins(&source.aggregate_id).map_err(error)?,
        event_type: origins(&source.event_type).map_err(error)?,
        published_at,
        split_path: paths(source.split_path.as_slice()).map_err(error)?.pop(),
        transform: optional_transform(source.transform.as_ref(), KIND, &source.name)?,
        expression_bounds: Bounds::default(),
        store_within: store_within(relay, kind),
        limits: StoreLimits::default(),
    })
}

fn store_within(relay: &checked::Relay, kind: SourceKind) -> Duration {
    if kind.is_broker() { relay.inbox.store_retry_window } else { relay.inbox.store_timeout }
}

fn origins(origins: &checked::Origins) -> Result<Origins, String> {
    let expression = origins.expression.as_deref().map(Expression::compile).transpose();
    Ok(Origins {
        header: origins.header.clone(),
        expression: expression.map_err(|error| error.to_string())?,
        paths: paths(&origins.paths)?,
    })
}

fn paths(paths: &[String]) -> Result<Vec<Path>, String> {
    paths.iter().map(|path| Path::parse(path).map_err(|error| error.to_string())).collect()
}
