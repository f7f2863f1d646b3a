//! Builds HTTP destinations and sources.

use std::sync::Arc;

use bytes::Bytes;
use queuebox_api::{SecretResolver, checked, connectors::http as manifest};
use queuebox_core::{
    Class, Fault, FaultCode, Secret, TlsFiles, headers,
    ports::endpoints::Endpoint,
    settings::{BatchFormat, BodyMode, OnError},
    signature::Signatures,
};
use queuebox_engine::{condition::Condition, expression::Variables, transform::Transform};
use queuebox_http::{
    HttpDestination, HttpDestinationConfig, HttpSource, InboundAuth,
    destination::{AccessTokens, BodyTransform, OutboundAuth, Signing, SuccessCondition, Target},
    port::Handshake,
};

use super::{DestinationContext, SourceContext, gcp};
use crate::secret::{opener, optional, secret, tls_files};

pub(super) fn destination(
    http: &manifest::HttpDestination,
    context: &DestinationContext<'_>,
) -> Result<HttpDestination, String> {
    let DestinationContext { object, relay, secrets } = context;
    let mut config = HttpDestinationConfig::new(match &http.url {
        manifest::HttpUrl::Fixed(url) => Target::Fixed(url.clone()),
        manifest::HttpUrl::Endpoints(from) => {
            Target::Customers { allows_http: from.allow_http, signatures: signatures(http) }
        }
        manifest::HttpUrl::Template { origin, template } => {
            Target::Template { origin: origin.clone(), template: (**template).clone() }
        }
        manifest::HttpUrl::Secret { reference, requires_https } => {
            Target::Secret { url: secret(reference, secrets), requires_https: *requires_https }
        }
    });
    config.settings = http.settings.clone();
    config.proxy = http.proxy.as_ref().map(|proxy| proxy.map_secrets(&opener(secrets)));
    config.headers.clone_from(&object.headers);
    config.omitted_headers = object.omitted_headers.clone();
    config.auth = http.auth.as_ref().map(|auth| auth.map_secrets(&opener(secrets)));
    if let Some(OutboundAuth::Google(token)) = &http.auth {
        config.token_issuer = Some(gcp::token_issuer(token)?);
    }
    config.signing = http.signing.as_ref().and_then(|it| signing(it, secrets));
    config.tls = http.tls.as_ref().map(|tls| tls_files(tls, secrets)).unwrap_or_default();
    config.error_body_bytes_max = usize::try_from(relay.http.max_error_body_bytes).unwrap_or(usize::MAX);
    config.block_private_addresses =
        relay.http.block_private_addresses || object.endpoints().is_some_and(|from| !from.allow_private_addresses);
    config.blocked_networks =
        object.endpoints().map(|from| from.blocked_networks.as_slice().into()).unwrap_or_default();
    config.idle_connections_max = object.settings.max_in_flight as usize;
    if let Some(when) = &http.success_when {
        config.success_when = Some(Arc::new(SuccessWhen(Condition::compile(when).map_err(|error| error.to_string())?)));
    }
    config.response_bytes_max = relay.outbox.max_in_flight_bytes / relay.destinations.len().max(1) as u64;
    config.batch = object.batch;
    if let Some(transform) = &object.batch_transform {
        // The array is always parsed. The connector writes the payloads in it as strings.
        config.batch_has_text = transform.takes_text;
        let transform = checked::Transform { takes_text: false, ..transform.clone() };
        let transform =
            crate::build_transform(&transform, "Destination", &object.name).map_err(|error| error.to_string())?;
        config.batch_transform = Some(Arc::new(BatchTransform(transform)));
    }
    if object.batch.is_some_and(|batch| batch.format == BatchFormat::JsonLines)
        && headers::last(&config.headers, "content-type").is_none()
    {
        headers::set(&mut config.headers, "Content-Type", "application/x-ndjson");
    }
    HttpDestination::new(config).map_err(|reason| reason.to_string())
}

#[derive(Debug)]
struct BatchTransform(Transform);

#[async_trait::async_trait]
impl BodyTransform for BatchTransform {
    async fn apply(&self, elements: Bytes) -> Result<Bytes, Fault> {
        let (reason, is_too_large) = match self.0.apply(elements, Variables::default()).await {
            // A mistyped path gives these. The receiver might accept them, and the messages would be lost.
            Ok(body) if matches!(&*body, b"null" | b"[]" | b"{}") => ("its result is empty".to_owned(), false),
            Ok(body) => return Ok(body),
            Err(error) => (error.to_string(), error.is_too_large()),
        };
        let class = if is_too_large || self.0.on_error == OnError::Dead { Class::Refused } else { Class::Transient };
        Err(Fault {
            is_too_large,
            ..Fault::new(class, FaultCode::Transform, format!("batch.transform failed: {reason}"))
                .summarized("batch.transform failed")
        })
    }
}

#[derive(Debug)]
struct SuccessWhen(Condition);

#[async_trait::async_trait]
impl SuccessCondition for SuccessWhen {
    async fn holds(&self, head: &http::response::Parts, body: &[u8]) -> Result<bool, String> {
        let headers = head
            .headers
            .iter()
            .map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned()));
        let headers: Vec<_> = headers.collect();
        self.0.holds_for_response(head.status.as_u16(), &headers, body).await
    }
}

/// The password of a database with `oauth2` or `googleIam`. Like the database, its token endpoint may have a private address.
pub(crate) async fn access_token(
    auth: &checked::OutboundAuth,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<Secret, String> {
    let tokens = match auth.map_secrets(&opener(secrets)) {
        OutboundAuth::OAuth2(grant) => AccessTokens::new(grant, TlsFiles::default(), false)?,
        OutboundAuth::Google(token) => AccessTokens::issued_by(gcp::token_issuer(&token)?, "googleIam"),
        _ => return Err("must be OAuth 2".to_owned()),
    };
    tokens.into_secret().await
}

pub(super) fn source(http: &manifest::HttpSource, context: &SourceContext<'_>) -> HttpSource {
    let mut route = HttpSource::new(context.object.name.clone(), http.settings.path.clone());
    route.settings = http.settings.clone();
    route.paused = context.object.paused;
    route.auth = http.auth.as_ref().map(|auth| inbound_auth(auth, context.secrets));
    route.takes_cloud_events = context.object.settings.body_mode == BodyMode::CloudEvents;
    for checked::Handshake { rule, auth } in &http.handshakes {
        let auth = auth.as_ref().map(|auth| inbound_auth(auth, context.secrets));
        route.handshakes.push(Handshake::new(rule.clone(), auth));
    }
    route
}

/// `None` if each endpoint has its own secrets.
fn signing(signing: &checked::Signing, secrets: &Arc<dyn SecretResolver>) -> Option<Signing> {
    let accepted = signing.secrets.as_ref()?;
    Some(Signing {
        signatures: Arc::new(signing.signatures.clone()),
        secret: secret(&accepted.current, secrets),
        previous: optional(accepted.previous.as_ref(), secrets),
    })
}

fn signatures(http: &manifest::HttpDestination) -> Signatures {
    http.signing.as_ref().map_or(Signatures::STANDARD, |signing| signing.signatures.clone())
}

/// Warnings about the secrets and headers of one of a Destination's endpoints.
pub fn examine_endpoint(destination: &checked::Destination, row: &Endpoint) -> Vec<String> {
    let checked::DestinationConnector::Http(http) = &destination.connector else { return Vec::new() };
    let fixed = destination.headers.iter().map(|(name, _)| name.as_str()).chain(destination.omitted_headers.names());
    let taken: Vec<&str> =
        fixed.chain(destination.settings.header_templates.iter().map(|(name, _)| name.as_str())).collect();
    queuebox_http::destination::examine_endpoint(&signatures(http), &taken, row)
}

/// The check of incoming requests, for sources and for the admin API.
pub fn inbound_auth(auth: &checked::InboundAuth, secrets: &Arc<dyn SecretResolver>) -> InboundAuth {
    auth.map_secrets(&opener(secrets))
}
