//! Replaces `gcp` in a program without the cargo feature of that name. Every build compiles it, and so checks it.

use std::sync::Arc;

use queuebox_api::checked::{self, DatabaseServer, DestinationConnector, OutboundAuth, SourceConnector};
use queuebox_core::{
    ports::{Destination, Source},
    settings::{
        auth::GoogleToken,
        pubsub::{DestinationSettings, SourceSettings},
    },
};
use queuebox_http::destination::TokenIssuer;

use crate::CatalogError;

pub(crate) const MISSING: &str =
    "this program was built without Google Cloud support; use a release or the image, or build with --features gcp";

pub(super) fn destination(_: &DestinationSettings, _: &checked::Destination) -> Result<Arc<dyn Destination>, String> {
    Err(MISSING.to_owned())
}

pub(super) fn source(_: &SourceSettings) -> Result<Arc<dyn Source>, String> {
    Err(MISSING.to_owned())
}

pub(super) fn token_issuer(_: &GoogleToken) -> Result<Arc<dyn TokenIssuer>, String> {
    Err(MISSING.to_owned())
}

/// The objects of a Relay that need the feature.
pub(crate) fn unsupported(relay: &checked::Relay) -> Vec<CatalogError> {
    let mut errors = Vec::new();
    if let DatabaseServer::Postgres(server) | DatabaseServer::Mysql(server) = &relay.database.server
        && server.has_google_login()
    {
        errors.push(CatalogError::new("Relay", &relay.name, MISSING));
    }
    let destinations = relay.destinations.iter().filter(|destination| match &destination.connector {
        DestinationConnector::Http(http) => matches!(http.auth, Some(OutboundAuth::Google(_))),
        other => matches!(other, DestinationConnector::PubSub(_)),
    });
    errors.extend(destinations.map(|destination| CatalogError::new("Destination", &destination.name, MISSING)));
    let sources = relay.sources.iter().filter(|source| matches!(source.connector, SourceConnector::PubSub(_)));
    errors.extend(sources.map(|source| CatalogError::new("Source", &source.name, MISSING)));
    errors
}

#[cfg(test)]
mod tests {
    use queuebox_api::{Manifests, Target, check};

    #[test]
    fn everything_that_needs_google_cloud_is_named() {
        let mut manifests = Manifests::default();
        manifests.add_text("m.yaml", include_str!("../../../../deploy/examples/k8s-pubsub.yaml"));
        let found = super::unsupported(&check(&manifests, Target::Local).into_relay(None).unwrap());
        let mut names = Vec::from_iter(found.iter().map(|it| it.name.as_str()));
        names.sort_unstable();
        assert_eq!(names, ["invoices", "orders", "returns", "shop"]);
    }
}
