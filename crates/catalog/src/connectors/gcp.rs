//! Builds Pub/Sub destinations and sources, and logins with a Google identity. `without_gcp` has the same functions.

use std::{sync::Arc, time::Duration};

use queuebox_api::checked;
use queuebox_core::{
    ports::{Destination, Source},
    settings::{
        auth::GoogleToken,
        pubsub::{DestinationSettings, SourceSettings},
    },
};
use queuebox_gcp::{DestinationConfig, PubSubDestination, PubSubSource, TOKEN_LIFETIME, fetch_token};
use queuebox_http::destination::TokenIssuer;

pub(super) fn destination(
    settings: &DestinationSettings,
    object: &checked::Destination,
) -> Result<Arc<dyn Destination>, String> {
    Ok(Arc::new(PubSubDestination::new(DestinationConfig {
        settings: settings.clone(),
        headers: object.headers.clone(),
        omitted_headers: object.omitted_headers.clone(),
    })))
}

pub(super) fn source(settings: &SourceSettings) -> Result<Arc<dyn Source>, String> {
    Ok(Arc::new(PubSubSource::new(settings.clone())))
}

pub(super) fn token_issuer(token: &GoogleToken) -> Result<Arc<dyn TokenIssuer>, String> {
    Ok(Arc::new(GoogleTokens(token.clone())))
}

#[derive(Debug)]
struct GoogleTokens(GoogleToken);

#[async_trait::async_trait]
impl TokenIssuer for GoogleTokens {
    async fn issue(&self) -> Result<(String, Duration), String> {
        Ok((fetch_token(&self.0).await?, TOKEN_LIFETIME))
    }
}
