//! The constructors of the connectors, one file for each.
//!
//! The matches here have no wildcard, so that a connector that manifests know does not compile without its constructor.

#[cfg(feature = "aws")]
pub(crate) mod aws;
#[cfg(feature = "gcp")]
mod gcp;
mod http;
#[cfg(feature = "brokers")]
mod kafka;
#[cfg(feature = "brokers")]
mod nats;
#[cfg(feature = "brokers")]
mod rabbitmq;
#[cfg_attr(feature = "aws", allow(dead_code))]
pub(crate) mod without_aws;
#[cfg_attr(feature = "gcp", allow(dead_code))]
pub(crate) mod without_gcp;

use std::sync::Arc;

use queuebox_api::{
    SecretResolver,
    checked::{self, DestinationConnector, SourceConnector},
};
use queuebox_core::ports::{Destination, Source};
use queuebox_http::HttpSource;

pub(crate) use self::http::access_token;
pub use self::http::{examine_endpoint, inbound_auth};
#[cfg(not(feature = "aws"))]
pub(crate) use self::without_aws as aws;
#[cfg(not(feature = "gcp"))]
use self::without_gcp as gcp;

#[cfg(not(feature = "brokers"))]
const NO_BROKERS: &str = "this program was built without brokers; run ./dev build, or add --features brokers";

/// What a constructor needs besides the settings of its connector.
pub(crate) struct Context<'a, Object> {
    /// The Destination or Source.
    pub object: &'a Object,
    pub relay: &'a checked::Relay,
    pub secrets: &'a Arc<dyn SecretResolver>,
}

type DestinationContext<'a> = Context<'a, checked::Destination>;
type SourceContext<'a> = Context<'a, checked::Source>;

#[cfg(feature = "brokers")]
impl<Object> Context<'_, Object> {
    /// What a broker shows in its list of connections.
    fn client_name(&self, name: &str) -> String {
        format!("queuebox {}/{name}", self.relay.name)
    }
}

/// How messages arrive.
pub(crate) enum Receiver {
    Route(Box<HttpSource>),
    Broker(Arc<dyn Source>),
}

pub(crate) fn destination(context: &DestinationContext<'_>) -> Result<Arc<dyn Destination>, String> {
    Ok(match &context.object.connector {
        DestinationConnector::Http(it) => Arc::new(http::destination(it, context)?),
        #[cfg(feature = "brokers")]
        DestinationConnector::RabbitMq(it) => Arc::new(rabbitmq::destination(it, context)),
        #[cfg(feature = "brokers")]
        DestinationConnector::Kafka(it) => Arc::new(kafka::destination(it, context)?),
        #[cfg(feature = "brokers")]
        DestinationConnector::Nats(it) => Arc::new(nats::destination(it, context)),
        #[cfg(not(feature = "brokers"))]
        DestinationConnector::RabbitMq(_) | DestinationConnector::Kafka(_) | DestinationConnector::Nats(_) => {
            return Err(NO_BROKERS.to_owned());
        }
        DestinationConnector::Sqs(it) => aws::sqs(it, context.object)?,
        DestinationConnector::Sns(it) => aws::sns(it, context.object)?,
        DestinationConnector::PubSub(it) => gcp::destination(it, context.object)?,
    })
}

pub(crate) fn source(context: &SourceContext<'_>) -> Result<Receiver, String> {
    Ok(match &context.object.connector {
        SourceConnector::Http(it) => Receiver::Route(Box::new(http::source(it, context))),
        #[cfg(feature = "brokers")]
        SourceConnector::RabbitMq(it) => Receiver::Broker(Arc::new(rabbitmq::source(it, context))),
        #[cfg(feature = "brokers")]
        SourceConnector::Kafka(it) => Receiver::Broker(Arc::new(kafka::source(it, context)?)),
        #[cfg(feature = "brokers")]
        SourceConnector::Nats(it) => Receiver::Broker(Arc::new(nats::source(it, context))),
        #[cfg(not(feature = "brokers"))]
        SourceConnector::RabbitMq(_) | SourceConnector::Kafka(_) | SourceConnector::Nats(_) => {
            return Err(NO_BROKERS.to_owned());
        }
        SourceConnector::Sqs(it) => Receiver::Broker(aws::source(it)?),
        SourceConnector::PubSub(it) => Receiver::Broker(gcp::source(it)?),
    })
}
