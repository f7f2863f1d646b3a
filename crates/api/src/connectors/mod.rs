//! The connectors, as manifests know them.
//!
//! Each has one file with its fields, its defaults and its checks, and one entry in each list below that it belongs
//! to. The CRD rules, the error messages and the operator take the names from these lists. `catalog` builds the
//! connectors, and does not compile while it lacks one.

pub mod aws;
mod broker;
mod definition;
pub mod http;
pub mod kafka;
pub mod nats;
pub mod pubsub;
pub mod rabbitmq;

use queuebox_core::standard_headers::Protocol;

use self::definition::{destinations, sources};

destinations! {
    /// Sends messages to an HTTP endpoint.
    http: http::HttpDestinationSpec => Http(http::HttpDestination),
    /// Publishes messages to a RabbitMQ exchange.
    rabbitmq: rabbitmq::RabbitMqDestinationSpec => RabbitMq(rabbitmq::RabbitMqDestination),
    /// Writes messages to a Kafka topic.
    kafka: kafka::KafkaDestinationSpec => Kafka(kafka::KafkaDestination),
    /// Publishes messages to a NATS subject.
    nats: nats::NatsDestinationSpec => Nats(nats::NatsDestination),
    /// Sends messages to an Amazon SQS queue.
    sqs: aws::SqsDestinationSpec => Sqs(aws::SqsDestination),
    /// Publishes messages to an Amazon SNS topic.
    sns: aws::SnsDestinationSpec => Sns(aws::SnsDestination),
    /// Publishes messages to a Google Cloud Pub/Sub topic.
    pubsub: pubsub::PubSubDestinationSpec => PubSub(pubsub::DestinationSettings),
}

sources! {
    /// Receives webhooks.
    http: http::HttpSourceSpec => Http(http::HttpSource),
    /// Reads a RabbitMQ queue.
    rabbitmq: rabbitmq::RabbitMqSourceSpec => RabbitMq(rabbitmq::RabbitMqSource),
    /// Reads Kafka topics.
    kafka: kafka::KafkaSourceSpec => Kafka(kafka::KafkaSource),
    /// Reads a NATS JetStream stream.
    nats: nats::NatsSourceSpec => Nats(nats::NatsSource),
    /// Reads an Amazon SQS queue.
    sqs: aws::SqsSourceSpec => Sqs(aws::SqsSource),
    /// Reads a Google Cloud Pub/Sub subscription.
    pubsub: pubsub::PubSubSourceSpec => PubSub(pubsub::SourceSettings),
}

impl DestinationConnector {
    /// Decides which standard headers its messages get.
    pub fn protocol(&self) -> Protocol {
        match self {
            Self::Http(_) => Protocol::Http,
            Self::RabbitMq(_) => Protocol::RabbitMq,
            Self::Kafka(_) => Protocol::Kafka,
            Self::Nats(_) => Protocol::Nats,
            Self::Sqs(_) | Self::Sns(_) => Protocol::Aws,
            Self::PubSub(_) => Protocol::PubSub,
        }
    }

    /// After this time it gives up a delivery.
    pub fn timeout(&self) -> std::time::Duration {
        match self {
            Self::Http(http) => http.settings.timeout,
            Self::RabbitMq(rabbitmq) => rabbitmq.settings.timeout,
            Self::Kafka(kafka) => kafka.settings.timeout,
            Self::Nats(nats) => nats.settings.timeout,
            Self::Sqs(sqs) => sqs.sending.settings.timeout,
            Self::Sns(sns) => sns.sending.settings.timeout,
            Self::PubSub(pubsub) => pubsub.timeout,
        }
    }

    /// Whether the `routingKey` of a route has an effect on this connector.
    pub(crate) fn uses_routing_key(&self) -> bool {
        match self {
            Self::RabbitMq(_) | Self::Kafka(_) => true,
            Self::Http(_) | Self::Nats(_) | Self::Sqs(_) | Self::Sns(_) | Self::PubSub(_) => false,
        }
    }

    /// How it sends, if it is SQS or SNS.
    pub(crate) fn aws(&self) -> Option<&aws::AwsSending> {
        match self {
            Self::Sqs(sqs) => Some(&sqs.sending),
            Self::Sns(sns) => Some(&sns.sending),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_endpoint_of_an_unchecked_spec_has_no_credentials() {
        for (spec, endpoint) in [
            (json!({"http": {"url": "https://h/a?token=t#b"}}), Some("https://h/a")),
            (json!({"rabbitmq": {"url": "amqp://h?heartbeat=5"}}), Some("amqp://h?heartbeat=5")),
            (json!({"kafka": {"bootstrapServers": "a:1,b:2"}}), Some("a:1,b:2")),
            (json!({"nats": {"servers": "n:4222"}}), Some("n:4222")),
            (json!({"http": {"url": "https://u:p@h/"}}), None),
            (json!({"rabbitmq": {"url": "amqp://u:p@h"}}), None),
            (json!({"kafka": {"bootstrapServers": "u:p@h:1"}}), None),
            (json!({"nats": {"servers": "u:p@h"}}), None),
            (json!({"http": 1}), None),
            (json!({"paused": true}), None),
        ] {
            assert_eq!(DestinationConnector::endpoint_in(&spec), endpoint, "{spec}");
        }
    }
}
