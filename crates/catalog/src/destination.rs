//! Builds destinations.

use std::sync::Arc;

use queuebox_api::{SecretResolver, checked, connectors::http::HttpUrl};
use queuebox_core::template::{Template, Vocabulary};
use queuebox_engine::config::{BatchConfig, DestinationConfig};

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
        settings: destination.settings.clone(),
        timeout: destination.connector.timeout(),
        endpoints: destination.endpoints().cloned().map(Arc::new),
        batch: destination.batch.map(|settings| BatchConfig { settings, url: url_template(destination) }),
        header_names: destination.headers.iter().map(|(name, _)| name.clone()).collect(),
        header_precedence: destination.header_precedence,
        transform: optional_transform(destination.transform.as_ref(), KIND, &destination.name)?.map(Arc::new),
        cloud_events: cloud_events::for_engine(destination, relay),
    })
}

fn url_template(destination: &checked::Destination) -> Option<Template> {
    let checked::DestinationConnector::Http(http) = &destination.connector else { return None };
    let HttpUrl::Template { template, .. } = &http.url else { return None };
    Template::parse(template.as_str(), Vocabulary::Address).ok()
}
