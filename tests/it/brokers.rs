//! Brokers in end-to-end tests: one view of RabbitMQ, Kafka and NATS JetStream, without the proxy that causes faults.
//!
//! A [`Broker`] is a server with what keeps a test apart from others on it; a [`Line`] is one queue, topic or stream of it, which
//! can be a source, a destination, or both at once.

use std::{ops::Deref, time::Duration};

use async_nats::jetstream;
use lapin::{Connection, ConnectionProperties};
use queuebox_testkit::{self as testkit, Kafka, KafkaProxy, Nats, Proxy, RabbitMq, eventually_ok, unique};
use rdkafka::ClientConfig;
use serde_json::{Value, json};

use crate::support::PATIENCE;

mod cluster;
mod line;
mod message;

pub use cluster::Cluster;
pub use line::Line;
pub use message::{Arrived, Message, ids};

/// Bound of one step of a direct client. A step that may meet a dead broker is repeated by its caller.
const STEP: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BrokerKind {
    RabbitMq,
    Kafka,
    Nats,
}

pub const BROKERS: [BrokerKind; 3] = [BrokerKind::RabbitMq, BrokerKind::Kafka, BrokerKind::Nats];

/// Makes of `async fn name(kind: BrokerKind)` a module `name` with one test per broker.
macro_rules! on_every_broker {
    ($($name:ident),+ $(,)?) => {$(
        mod $name {
            use crate::brokers::BrokerKind;

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_rabbitmq() {
                super::$name(BrokerKind::RabbitMq).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_kafka() {
                super::$name(BrokerKind::Kafka).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_nats() {
                super::$name(BrokerKind::Nats).await;
            }
        }
    )+};
}
pub(crate) use on_every_broker;

/// Turns `async fn name(kind: BrokerKind)` into a module `name` with one test on RabbitMQ, and tests on the other
/// brokers that only the soak runs. Each connector has its own tests with faults of its broker.
macro_rules! on_one_broker {
    ($($name:ident),+ $(,)?) => {$(
        mod $name {
            use crate::brokers::BrokerKind;

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_rabbitmq() {
                super::$name(BrokerKind::RabbitMq).await;
            }

            mod in_the_soak {
                use super::BrokerKind;

                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn on_kafka() {
                    super::super::$name(BrokerKind::Kafka).await;
                }

                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn on_nats() {
                    super::super::$name(BrokerKind::Nats).await;
                }
            }
        }
    )+};
}
pub(crate) use on_one_broker;

#[derive(Debug, Clone)]
enum Server {
    RabbitMq { server: RabbitMq, vhost: String },
    Kafka(Kafka),
    Nats(Nats),
}

/// A server, and where the program finds it.
#[derive(Debug, Clone)]
pub struct Broker {
    server: Server,
    /// `url`, `bootstrapServers` or `servers` of manifests.
    pub address: String,
}

/// A TCP proxy in front of a broker.
#[derive(Debug)]
pub enum Way {
    Plain(Proxy),
    Kafka(KafkaProxy),
}

impl Deref for Way {
    type Target = Proxy;

    fn deref(&self) -> &Proxy {
        match self {
            Way::Plain(proxy) => proxy,
            Way::Kafka(proxy) => proxy,
        }
    }
}

impl Broker {
    /// The server that all tests share.
    pub async fn shared(kind: BrokerKind) -> Broker {
        match kind {
            BrokerKind::RabbitMq => Broker::rabbitmq(testkit::rabbitmq().await).await,
            BrokerKind::Kafka => Broker::kafka(testkit::kafka().await),
            BrokerKind::Nats => Broker::nats(testkit::nats().await),
        }
    }

    /// A server of the test's own, which it may stop.
    pub async fn private(kind: BrokerKind) -> Broker {
        match kind {
            BrokerKind::RabbitMq => Broker::rabbitmq(testkit::private_rabbitmq().await).await,
            BrokerKind::Kafka => Broker::kafka(testkit::private_kafka().await),
            BrokerKind::Nats => Broker::nats(testkit::private_nats().await),
        }
    }

    /// Around a RabbitMQ, in a virtual host of its own.
    pub async fn rabbitmq(server: RabbitMq) -> Broker {
        let vhost = eventually_ok("a virtual host", PATIENCE, || async {
            let name = unique("qb");
            let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
            server.try_api("PUT", &format!("/vhosts/{name}"), None).await.map_err(|error| error.to_string())?;
            let permissions = format!("/permissions/{name}/guest");
            server.try_api("PUT", &permissions, Some(all)).await.map(|_| name).map_err(|error| error.to_string())
        })
        .await;
        let address = format!("amqp://127.0.0.1:{}/{vhost}", server.port());
        let broker = Broker { server: Server::RabbitMq { server, vhost }, address };
        // A virtual host takes connections some time after it was made.
        eventually_ok("a connection", PATIENCE, || broker.amqp()).await;
        broker
    }

    pub fn kafka(server: Kafka) -> Broker {
        Broker { address: server.bootstrap(), server: Server::Kafka(server) }
    }

    pub fn nats(server: Nats) -> Broker {
        Broker { address: server.url(), server: Server::Nats(server) }
    }

    pub fn kind(&self) -> BrokerKind {
        match self.server {
            Server::RabbitMq { .. } => BrokerKind::RabbitMq,
            Server::Kafka(_) => BrokerKind::Kafka,
            Server::Nats(_) => BrokerKind::Nats,
        }
    }

    /// The same broker for the program behind a proxy. Clients of the test connect without it.
    pub async fn behind_a_proxy(&self) -> (Broker, Way) {
        match &self.server {
            Server::RabbitMq { server, vhost } => {
                let proxy = Proxy::to(server.port()).await;
                let address = format!("amqp://127.0.0.1:{}/{vhost}", proxy.port());
                (Broker { address, ..self.clone() }, Way::Plain(proxy))
            }
            Server::Kafka(server) => {
                let proxy = server.proxy().await;
                (Broker { address: proxy.bootstrap(), ..self.clone() }, Way::Kafka(proxy))
            }
            Server::Nats(server) => {
                let proxy = Proxy::to(server.port()).await;
                (Broker { address: format!("nats://127.0.0.1:{}", proxy.port()), ..self.clone() }, Way::Plain(proxy))
            }
        }
    }

    pub async fn stop(&self) {
        match &self.server {
            Server::RabbitMq { server, .. } => server.stop().await,
            Server::Kafka(server) => server.stop().await,
            Server::Nats(server) => server.stop().await,
        }
    }

    pub async fn kill9(&self) {
        match &self.server {
            Server::RabbitMq { server, .. } => server.kill9().await,
            Server::Kafka(server) => server.kill9().await,
            Server::Nats(server) => server.kill9().await,
        }
    }

    pub async fn start(&self) {
        match &self.server {
            Server::RabbitMq { server, .. } => server.start().await,
            Server::Kafka(server) => server.start().await,
            Server::Nats(server) => server.start().await,
        }
    }

    pub async fn pause(&self) {
        match &self.server {
            Server::RabbitMq { server, .. } => server.pause().await,
            Server::Kafka(server) => server.pause().await,
            Server::Nats(server) => server.pause().await,
        }
    }

    pub async fn cont(&self) {
        match &self.server {
            Server::RabbitMq { server, .. } => server.cont().await,
            Server::Kafka(server) => server.cont().await,
            Server::Nats(server) => server.cont().await,
        }
    }

    /// Calls RabbitMQ's management API; `{vhost}` in the path is that of the test.
    pub async fn api(&self, method: &str, path: &str, body: Option<Value>) -> Value {
        eventually_ok(path, PATIENCE, || self.try_api(method, path, body.clone())).await
    }

    async fn try_api(&self, method: &str, path: &str, body: Option<Value>) -> Result<Value, String> {
        let Server::RabbitMq { server, vhost } = &self.server else { panic!("only RabbitMQ has this") };
        let path = path.replace("{vhost}", vhost);
        server.try_api(method, &path, body).await.map_err(|error| format!("{error:#}"))
    }

    pub async fn amqp(&self) -> Result<Connection, String> {
        let Server::RabbitMq { server, vhost } = &self.server else { panic!("only RabbitMQ has this") };
        let url = server.url_of(vhost);
        let connecting = Connection::connect(&url, ConnectionProperties::default());
        let connected = tokio::time::timeout(STEP, connecting).await.map_err(|error| error.to_string())?;
        connected.map_err(|error| error.to_string())
    }

    fn kafka_config(&self) -> ClientConfig {
        let Server::Kafka(server) = &self.server else { panic!("only Kafka has this") };
        let mut config = queuebox_kafka::client_config();
        config.set("bootstrap.servers", server.bootstrap()).set("topic.metadata.refresh.interval.ms", "1000");
        config.set("log_level", "0");
        config
    }

    async fn jetstream(&self) -> Result<jetstream::Context, String> {
        let Server::Nats(server) = &self.server else { panic!("only NATS has this") };
        let connecting = async_nats::connect(server.url());
        let connected = tokio::time::timeout(STEP, connecting).await.map_err(|error| error.to_string())?;
        connected.map(jetstream::new).map_err(|error| error.to_string())
    }

    /// [`Broker::jetstream`] of a server that is there.
    pub async fn streams(&self) -> jetstream::Context {
        eventually_ok("NATS", PATIENCE, || self.jetstream()).await
    }
}
