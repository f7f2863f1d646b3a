//! Replaces `aws` in a program without the cargo feature of that name. It is compiled with the feature too, so that
//! every build checks it.

use std::sync::Arc;

use queuebox_api::{
    checked::{self, DatabaseLogin, DatabaseServer, DestinationConnector, SourceConnector},
    connectors::{
        aws as manifest,
        kafka::{KafkaCluster, Sasl},
    },
};
use queuebox_core::{
    Fault, Secret,
    ports::{Destination, Source},
};
use queuebox_sql::server;

use crate::CatalogError;

const MISSING: &str =
    "this program was built without AWS support; use a release or the image, or build with --features aws";

pub(crate) fn sqs(_: &manifest::SqsDestination, _: &checked::Destination) -> Result<Arc<dyn Destination>, String> {
    Err(MISSING.to_owned())
}

pub(crate) fn sns(_: &manifest::SnsDestination, _: &checked::Destination) -> Result<Arc<dyn Destination>, String> {
    Err(MISSING.to_owned())
}

pub(crate) fn source(_: &manifest::SqsSource) -> Result<Arc<dyn Source>, String> {
    Err(MISSING.to_owned())
}

pub(crate) async fn database_password(_: &manifest::AwsIdentity, _: &server::Target) -> Result<Secret, Fault> {
    Err(Fault::misconfigured("aws_support", format!("awsIam: {MISSING}")))
}

#[cfg(feature = "brokers")]
pub(crate) fn kafka_tokens(_: &manifest::AwsIdentity) -> Result<Arc<dyn queuebox_kafka::TokenSource>, String> {
    Err(MISSING.to_owned())
}

/// The objects of a Relay that need the feature.
pub(crate) fn unsupported(relay: &checked::Relay) -> Vec<CatalogError> {
    let has_iam = |cluster: &KafkaCluster| matches!(cluster.sasl, Some(Sasl::AwsIam(_)));
    let database = match &relay.database.server {
        DatabaseServer::Postgres(server) | DatabaseServer::Mysql(server) => {
            matches!(server.login, DatabaseLogin::AwsIam { .. }).then_some(("Relay", &relay.name))
        }
        _ => None,
    };
    let destinations = relay.destinations.iter().filter(|destination| match &destination.connector {
        DestinationConnector::Sqs(_) | DestinationConnector::Sns(_) => true,
        DestinationConnector::Kafka(kafka) => has_iam(&kafka.cluster),
        _ => false,
    });
    let sources = relay.sources.iter().filter(|source| match &source.connector {
        SourceConnector::Sqs(_) => true,
        SourceConnector::Kafka(kafka) => has_iam(&kafka.cluster),
        _ => false,
    });
    let objects = database
        .into_iter()
        .chain(destinations.map(|destination| ("Destination", &destination.name)))
        .chain(sources.map(|source| ("Source", &source.name)));
    objects.map(|(kind, name)| CatalogError::new(kind, name, MISSING)).collect()
}

#[cfg(test)]
mod tests {
    use queuebox_api::{Manifests, Target, check};

    use super::*;

    #[test]
    fn everything_that_needs_aws_is_named() {
        let sqs = "sqs: {queueUrl: 'http://127.0.0.1:1/1/q', region: r}";
        let msk = "bootstrapServers: '127.0.0.1:1', sasl: {mechanism: OAUTHBEARER, awsIam: {region: r}}, tls: {}";
        let database = "{mysql: {host: 127.0.0.1, database: d, username: u, awsIam: {region: r}}}";
        let mut manifests = Manifests::default();
        for (kind, name, spec) in [
            ("Relay", "shop", format!("database: {database}, routes: [{{topics: [t], destinations: [a, b, c, d]}}]")),
            ("Destination", "a", sqs.to_owned()),
            ("Destination", "b", "sns: {topicArn: 'arn:aws:sns:r:1:t', endpoint: 'http://127.0.0.1:1'}".to_owned()),
            ("Destination", "c", format!("kafka: {{{msk}, topic: t}}")),
            ("Destination", "d", "http: {url: 'http://127.0.0.1:1/'}".to_owned()),
            ("Source", "e", format!("relayRef: {{name: shop}}, idempotencyKeyPath: $.id, {sqs}")),
            (
                "Source",
                "f",
                format!(
                    "relayRef: {{name: shop}}, idempotencyKeyPath: $.id, kafka: {{{msk}, groupId: g, topics: [t]}}"
                ),
            ),
        ] {
            let head = format!("apiVersion: queuebox.io/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}");
            manifests.add_text("m.yaml", &format!("{head}\nspec: {{{spec}}}"));
        }
        let found = unsupported(&check(&manifests, Target::Local).into_relay(None).unwrap());
        assert_eq!(found.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["shop", "a", "b", "c", "e", "f"]);
        assert!(found[1].to_string().starts_with("Destination a: this program was built without AWS support"));
    }
}
