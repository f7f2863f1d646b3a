//! Builds destinations.

use std::sync::Arc;

use queuebox_api::{SecretResolver, checked, connectors::http::HttpUrl};
use queuebox_core::{
    settings::HeaderPrecedence,
    template::{Template, Vocabulary},
};
use queuebox_engine::config::{BatchConfig, BreakerConfig, DestinationConfig, Rate};

use crate::{
    CatalogError, cloud_events,
    connectors::{self, Context},
    optional_transform,
};

const KIND: &str = "Destination";

/// A destination with the rules of its traffic.
pub(crate) fn build(
    destination: &checked::Destination,
    relay: &checked::Relay,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<DestinationConfig, CatalogError> {
    let port = connectors::destination(&Context { object: &cloud_events::for_connector(destination), relay, secrets })
        .map_err(|reason| CatalogError::new(KIND, &destination.name, reason))?;
    Ok(DestinationConfig {
        port,
        paused: destination.paused,
        max_in_flight: destination.max_in_flight,
        is_adaptive: destination.is_adaptive,
        timeout: destination.connector.timeout(),
        group_by: destination.group_by.clone().map(Arc::new),
        rate: destination.rate.map(|rate| Rate { per_second: rate.per_second, burst: rate.burst }),
        schedule: destination.schedule,
        retry_after_scope: destination.retry_after_scope,
        on_dead_letter: destination.on_dead_letter,
        max_age: destination.max_age,
        endpoints: destination.endpoints().cloned().map(Arc::new),
        header_templates: destination.header_templates.clone(),
        batch: destination.batch.map(|settings| BatchConfig { settings, url: url_template(destination) }),
        protected_headers: match destination.header_precedence {
            HeaderPrecedence::Message => Vec::new(),
            HeaderPrecedence::Destination => destination.headers.iter().map(|(name, _)| name.clone()).collect(),
        },
        breaker: destination.breaker.map(|breaker| BreakerConfig {
            failures: breaker.failures,
            first_probe_after: breaker.first_probe_after,
            open_for: breaker.open_for,
        }),
        transform: optional_transform(destination.transform.as_ref(), KIND, &destination.name)?.map(Arc::new),
        cloud_events: cloud_events::for_engine(destination, relay),
    })
}

fn url_template(destination: &checked::Destination) -> Option<Template> {
    let checked::DestinationConnector::Http(http) = &destination.connector else { return None };
    let HttpUrl::Template { template, .. } = &http.url else { return None };
    Template::parse(template.as_str(), Vocabulary::Address).ok()
}
