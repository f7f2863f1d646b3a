//! Builds Kafka destinations and sources.

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_api::{SecretResolver, checked, connectors::kafka as manifest};
use queuebox_http::destination::{AccessTokens, OutboundAuth};
use queuebox_kafka::{Cluster, DestinationConfig, KafkaDestination, KafkaSource, Sasl, SourceConfig, TokenSource};

use super::{DestinationContext, SourceContext};
use crate::secret::{opener, secret, tls_files};

pub(super) fn destination(
    kafka: &manifest::KafkaDestination,
    context: &DestinationContext<'_>,
) -> Result<KafkaDestination, String> {
    Ok(KafkaDestination::new(DestinationConfig {
        cluster: cluster(&kafka.cluster, context.relay, context.secrets)?,
        settings: kafka.settings.clone(),
        headers: context.object.headers.clone(),
        omitted_headers: context.object.omitted_headers.clone(),
    }))
}

pub(super) fn source(kafka: &manifest::KafkaSource, context: &SourceContext<'_>) -> Result<KafkaSource, String> {
    Ok(KafkaSource::new(SourceConfig {
        cluster: cluster(&kafka.cluster, context.relay, context.secrets)?,
        settings: kafka.settings.clone(),
    }))
}

fn cluster(
    cluster: &manifest::KafkaCluster,
    relay: &checked::Relay,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<Cluster, String> {
    let tls = cluster.tls.as_ref().map(|tls| tls_files(tls, secrets));
    let sasl = match &cluster.sasl {
        None => None,
        Some(manifest::Sasl::Password { mechanism, username, password }) => Some(Sasl::Password {
            mechanism: mechanism.as_str().to_owned(),
            username: username.clone(),
            password: secret(password, secrets),
        }),
        Some(manifest::Sasl::AwsIam(identity)) => Some(Sasl::Token(super::aws::kafka_tokens(identity)?)),
        Some(manifest::Sasl::Token(auth)) => Some(Sasl::Token(match auth.map_secrets(&opener(secrets)) {
            OutboundAuth::Bearer(token) => Arc::new(token),
            OutboundAuth::OAuth2(grant) => {
                let tls = tls.clone().unwrap_or_default();
                Arc::new(Granted(AccessTokens::new(grant, tls, relay.http.block_private_addresses)?))
            }
            OutboundAuth::Basic { .. } | OutboundAuth::Header { .. } | OutboundAuth::Google(_) => {
                return Err("OAUTHBEARER needs an access token".to_owned());
            }
        })),
    };
    Ok(Cluster { bootstrap_servers: cluster.bootstrap_servers.clone(), tls, sasl, properties: Vec::new() })
}

/// The Kafka connector has no HTTP client.
#[derive(Debug)]
struct Granted(AccessTokens);

#[async_trait]
impl TokenSource for Granted {
    async fn current(&self) -> Result<Arc<str>, String> {
        self.0.current().await
    }

    fn report_refusal(&self) {
        self.0.report_refusal();
    }
}
