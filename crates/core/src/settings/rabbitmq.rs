//! `spec.rabbitmq` of Destinations and Sources.

use std::time::Duration;

use super::{DeliveryMode, ExchangeType, Readers};
use crate::{
    Secret, TlsFiles,
    amqp::Property,
    template::{Address, Template},
};

/// How to reach the broker and log in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionSettings<S = Secret> {
    /// Hosts, ports and the virtual host, which is `/` if the URL has no path. The query parameters `heartbeat`,
    /// `frame_max`, `channel_max` and `auth_mechanism` (`plain`, or `external` for a login by certificate) are read.
    pub url: BrokerUrl<S>,
    /// This name wins over that of the URL. It is used as it is, not percent-decoded.
    pub username: Option<String>,
    /// This password wins over that of the URL. It is used as it is, not percent-decoded.
    pub password: Option<S>,
    /// The files are for `amqps://`, and an error with `amqp://`.
    pub tls: Option<TlsFiles<S>>,
}

impl<S> ConnectionSettings<S> {
    pub fn map_secrets<T>(&self, open: &impl Fn(&S) -> T) -> ConnectionSettings<T> {
        ConnectionSettings {
            url: match &self.url {
                BrokerUrl::Plain(url) => BrokerUrl::Plain(url.clone()),
                BrokerUrl::Secret(url) => BrokerUrl::Secret(open(url)),
            },
            username: self.username.clone(),
            password: self.password.as_ref().map(open),
            tls: self.tls.as_ref().map(|tls| tls.map_secrets(open)),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BrokerUrl<S = Secret> {
    /// `url`: `amqp://` or `amqps://`, without credentials.
    Plain(String),
    /// `urlFrom`: with credentials, percent-encoded.
    Secret(S),
}

#[derive(Debug, Clone, PartialEq)]
pub struct DestinationSettings {
    /// `exchange` or `exchangeFrom`. The fixed name `""` is the default exchange.
    pub exchange: Address,
    pub exchange_type: ExchangeType,
    /// Whether the exchange is declared, as a durable one. Otherwise it must exist.
    pub declare_exchange: bool,
    /// The `routingKey` of a route wins over this template.
    pub routing_key: Template,
    pub delivery_mode: DeliveryMode,
    /// Templates for the properties that the manifest sets. They win over the usual content type.
    pub properties: Vec<(Property, Template)>,
    /// The broker returns a message that reaches no queue, instead of dropping it.
    pub mandatory: bool,
    /// The time limit of one attempt, from the call to the confirm.
    pub timeout: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceSettings {
    /// `queueName`.
    pub queue: String,
    /// The most unacknowledged messages. It is at least 1.
    pub prefetch: u16,
    /// With one reader, what an earlier reader has left unacknowledged is stored first.
    pub readers: Readers,
    /// Whether the queue is declared, as a durable one. Otherwise it must exist.
    pub declare_queue: bool,
    /// Whether the queue must be a stream. Otherwise it may be one.
    pub is_stream: bool,
}
