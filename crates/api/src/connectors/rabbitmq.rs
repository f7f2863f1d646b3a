//! `spec.rabbitmq` of Destinations and Sources.

mod properties;

use queuebox_core::{
    settings::{
        DeliveryMode, ExchangeType, KeyFallback, Readers,
        rabbitmq::{BrokerUrl, ConnectionSettings, DestinationSettings, SourceSettings},
    },
    template::{Address, Column, Vocabulary},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;
use url::Url;

pub use self::properties::PropertiesSpec;
use super::{
    broker::address,
    definition::{DestinationDefinition, PUBLISH_TIMEOUT, SourceDefinition},
};
use crate::{
    check::{Checker, source::Attributes},
    crd::{at_least_one, exactly_one},
    secret::Reference,
    spec::{
        common::{SecretRef, TlsSpec},
        source::AttributeHeadersSpec,
    },
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Publishes messages to a RabbitMQ exchange.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" =
    exactly_one(&["url", "urlFrom"]).and(at_least_one(&["exchange", "exchangeFrom"]))))]
pub struct RabbitMqDestinationSpec {
    /// URL that begins with amqp:// or amqps://, without credentials. It may list several nodes: amqp://a,b:5673/shop.
    #[schemars(length(min = 1))]
    pub url: Option<String>,
    /// URL with credentials.
    pub url_from: Option<SecretRef>,
    /// User name.
    #[schemars(length(min = 1))]
    pub username: Option<String>,
    /// Password.
    pub password_from: Option<SecretRef>,
    /// Private CA and client certificate.
    pub tls: Option<TlsSpec>,
    /// Name of the exchange, or a template for it. "" is the default exchange, which sends to the queue that the
    /// routing key names.
    #[schemars(length(max = 16384))]
    pub exchange: Option<String>,
    /// Column of the outbox that contains the exchange. It replaces exchange.
    pub exchange_from: Option<Column>,
    /// Type of the exchange: topic, direct, fanout or headers. Default topic.
    pub exchange_type: Option<ExchangeType>,
    /// Creates the exchange as a durable one if it does not exist. Default true, or false if its name depends on the
    /// message.
    pub declare_exchange: Option<bool>,
    /// Template for the routing key. Default {{ topic }}.
    #[schemars(length(max = 16384))]
    pub routing_key: Option<String>,
    /// Whether RabbitMQ keeps messages on disk: persistent or transient. Default persistent.
    pub delivery_mode: Option<DeliveryMode>,
    /// Templates for the AMQP properties of each message. A property is not set if one of its values is missing.
    pub properties: Option<PropertiesSpec>,
    /// Whether an attempt fails if no queue is bound for the message. With false, RabbitMQ drops such a message, and it
    /// counts as delivered. Default true.
    pub mandatory: Option<bool>,
    /// Longest time until RabbitMQ confirms a message. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
}

/// A RabbitMQ exchange.
#[derive(Debug, Clone, PartialEq)]
pub struct RabbitMqDestination {
    pub connection: ConnectionSettings<Reference>,
    pub settings: DestinationSettings,
}

impl DestinationDefinition for RabbitMqDestination {
    type Spec = RabbitMqDestinationSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self> {
        let at = "spec.rabbitmq";
        let login = check_login(
            checker,
            at,
            &RabbitMqFields {
                url: spec.url.as_ref(),
                url_from: spec.url_from.as_ref(),
                username: spec.username.as_ref(),
                password_from: spec.password_from.as_ref(),
                tls: spec.tls.as_ref(),
            },
        );
        let tls = checker.tls(&format!("{at}.tls"), spec.tls.as_ref());
        let exchange = address(checker, at, "exchange", spec.exchange.as_ref(), spec.exchange_from);
        let routing_key = checker.template(
            &format!("{at}.routingKey"),
            spec.routing_key.as_deref().unwrap_or("{{ topic }}"),
            Vocabulary::Address,
        );
        let properties = spec.properties.as_ref().map(|it| it.check(checker)).unwrap_or_default();
        let is_fixed = matches!(&exchange, Some(Address::Template(it)) if it.placeholders().next().is_none());
        let is_default = exchange.as_ref().and_then(Address::fixed) == Some("");
        if is_default && (spec.declare_exchange == Some(true) || spec.exchange_type.is_some()) {
            checker.error(
                &format!("{at}.exchange"),
                "the default exchange cannot be declared: remove declareExchange and exchangeType",
            );
        }
        Some(Self {
            connection: ConnectionSettings { tls, ..login? },
            settings: DestinationSettings {
                exchange: exchange?,
                exchange_type: spec.exchange_type.unwrap_or_default(),
                // A template can contain values from senders, and an exchange stays forever.
                declare_exchange: spec.declare_exchange.unwrap_or(is_fixed && !is_default),
                routing_key: routing_key?,
                delivery_mode: spec.delivery_mode.unwrap_or_default(),
                properties,
                mandatory: spec.mandatory.unwrap_or(true),
                timeout: spec.timeout.map_or(PUBLISH_TIMEOUT, |timeout| timeout.0),
            },
        })
    }

    fn endpoint(&self) -> String {
        match &self.connection.url {
            BrokerUrl::Plain(url) => url.clone(),
            BrokerUrl::Secret(reference) => reference.to_string(),
        }
    }

    fn endpoint_in(spec: &Value) -> Option<&str> {
        spec["url"].as_str()
    }
}

/// Reads a RabbitMQ queue.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&["url", "urlFrom"])))]
pub struct RabbitMqSourceSpec {
    /// URL that begins with amqp:// or amqps://, without credentials. It may list several nodes: amqp://a,b:5673/shop.
    #[schemars(length(min = 1))]
    pub url: Option<String>,
    /// URL with credentials.
    pub url_from: Option<SecretRef>,
    /// User name.
    #[schemars(length(min = 1))]
    pub username: Option<String>,
    /// Password.
    pub password_from: Option<SecretRef>,
    /// Queue to read.
    #[schemars(length(min = 1, max = 255))]
    pub queue_name: String,
    /// Largest number of unacknowledged messages. Default 100.
    #[schemars(range(min = 1, max = 65535))]
    pub prefetch_count: Option<u32>,
    /// One lets one worker at a time read, which keeps the order of the broker. All lets all workers read, in any
    /// order. Default One.
    pub readers: Option<Readers>,
    /// Creates the queue as a durable one if it does not exist. Default false.
    pub declare_queue: Option<bool>,
    /// States that the queue is a stream, of which each Source gets all messages. Required if two Sources read it. The
    /// Source then reads no other kind of queue, and declareQueue creates a stream. Default false.
    pub stream: Option<bool>,
    /// Private CA and client certificate.
    pub tls: Option<TlsSpec>,
    /// States that messages contain an event type, so that topic can use {{ eventType }}. Default false.
    pub event_type_from_header: Option<bool>,
    /// Names of the headers that contain idempotency key, aggregate ID and event type.
    pub attribute_headers: Option<AttributeHeadersSpec>,
    /// Idempotency key of messages that have none. RabbitMQ supports only Digest, the SHA-256 of the body. If you
    /// set it, a second message with the same body is a doubtful repeat. By default it is passed on.
    pub idempotency_key_fallback: Option<KeyFallback>,
}

/// A RabbitMQ queue.
#[derive(Debug, Clone, PartialEq)]
pub struct RabbitMqSource {
    pub connection: ConnectionSettings<Reference>,
    pub settings: SourceSettings,
}

impl SourceDefinition for RabbitMqSource {
    type Spec = RabbitMqSourceSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec, source: &mut Attributes<'_>) -> Option<Self> {
        let at = "spec.rabbitmq";
        source.use_broker_headers(checker, at, spec.attribute_headers.as_ref(), spec.event_type_from_header);
        if spec.idempotency_key_fallback == Some(KeyFallback::Position) {
            checker.error(&format!("{at}.idempotencyKeyFallback"), "RabbitMQ messages have no position; use Digest");
        }
        source.settings.withholds_equal_bodies = spec.idempotency_key_fallback.is_some();
        let login = check_login(
            checker,
            at,
            &RabbitMqFields {
                url: spec.url.as_ref(),
                url_from: spec.url_from.as_ref(),
                username: spec.username.as_ref(),
                password_from: spec.password_from.as_ref(),
                tls: spec.tls.as_ref(),
            },
        );
        let tls = checker.tls(&format!("{at}.tls"), spec.tls.as_ref());
        Some(Self {
            connection: ConnectionSettings { tls, ..login? },
            settings: SourceSettings {
                queue: spec.queue_name.clone(),
                readers: spec.readers.unwrap_or(Readers::One),
                prefetch: spec.prefetch_count.and_then(|count| u16::try_from(count).ok()).unwrap_or(100),
                declare_queue: spec.declare_queue.unwrap_or(false),
                is_stream: spec.stream.unwrap_or(false),
            },
        })
    }
}

/// `rabbitmq.url`, `.urlFrom`, `.username`, `.passwordFrom`, `.tls`.
struct RabbitMqFields<'s> {
    url: Option<&'s String>,
    url_from: Option<&'s SecretRef>,
    username: Option<&'s String>,
    password_from: Option<&'s SecretRef>,
    tls: Option<&'s TlsSpec>,
}

/// Returns the connection without its TLS files.
fn check_login(checker: &Checker<'_>, at: &str, fields: &RabbitMqFields<'_>) -> Option<ConnectionSettings<Reference>> {
    checker.exactly_one(at, &[("url", fields.url.is_some()), ("urlFrom", fields.url_from.is_some())]);
    let reference = checker.optional_reference(&format!("{at}.urlFrom"), fields.url_from);
    let password = checker.optional_reference(&format!("{at}.passwordFrom"), fields.password_from);
    if fields.url_from.is_some() {
        if fields.username.is_some() || fields.password_from.is_some() {
            checker.error(at, "urlFrom already contains credentials; remove username and passwordFrom");
        }
        return Some(ConnectionSettings {
            url: BrokerUrl::Secret(reference?),
            username: None,
            password: None,
            tls: None,
        });
    }
    if fields.username.is_some() != fields.password_from.is_some() {
        checker.error(at, "username and passwordFrom must be set together");
    }
    let (root, at) = (at, format!("{at}.url"));
    let text = fields.url?;
    let urls = queuebox_core::host_list::url_per_host(text).inspect_err(|reason| checker.error(&at, *reason)).ok()?;
    if urls.len() > 1
        && let Some(index) = urls.iter().position(|url| Url::parse(url).is_err())
    {
        checker.error(&at, format!("invalid host or port in entry {} of its hosts", index + 1));
        return None;
    }
    let url = match Url::parse(urls.first()?) {
        Ok(url) if matches!(url.scheme(), "amqp" | "amqps") => url,
        _ => {
            checker.error(&at, "must begin with amqp:// or amqps://");
            return None;
        }
    };
    if url.host_str().is_none_or(str::is_empty) {
        checker.error(&at, "must contain a host");
        return None;
    }
    if url.path() == "/" {
        checker.warning(
            &at,
            "the / at the end selects the virtual host with the empty name; remove it for the virtual host /",
        );
    }
    checker.unused_tls(root, fields.tls, &url, "amqps");
    if !url.username().is_empty() || url.password().is_some() {
        checker.error_with_hint(
            &at,
            "must not contain credentials",
            "use username and passwordFrom, or urlFrom for everything",
        );
        return None;
    }
    let url = if urls.len() > 1 { text.clone() } else { url.into() };
    Some(ConnectionSettings { url: BrokerUrl::Plain(url), username: fields.username.cloned(), password, tls: None })
}
