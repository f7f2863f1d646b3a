//! Three nodes of a broker, with one line that has a replica on each.

use async_nats::jetstream::stream;
use queuebox_testkit::{self as testkit, Process, eventually, eventually_ok, unique};
use rdkafka::{
    admin::{AdminClient, AdminOptions, NewTopic, TopicReplication},
    client::DefaultClientContext,
};
use serde_json::json;

use super::{Broker, BrokerKind, Line, STEP, Server};
use crate::support::PATIENCE;

pub struct Cluster {
    pub nodes: Vec<Broker>,
    /// Its address lists all nodes.
    pub line: Line,
    _name_server: Option<Process>,
}

impl Cluster {
    pub async fn start(kind: BrokerKind) -> Cluster {
        let (nodes, name_server): (Vec<Broker>, _) = match kind {
            BrokerKind::Nats => (testkit::nats_cluster().await.map(Broker::nats).into(), None),
            BrokerKind::Kafka => (testkit::kafka_cluster().await.map(Broker::kafka).into(), None),
            BrokerKind::RabbitMq => {
                let (servers, name_server) = testkit::rabbitmq_cluster("4.2").await;
                let nodes = servers.into_iter().map(|server| Broker {
                    address: format!("127.0.0.1:{}", server.port()),
                    server: Server::RabbitMq { server, vhost: "%2f".to_owned() },
                });
                (nodes.collect(), Some(name_server))
            }
        };
        let hosts = Vec::from_iter(nodes.iter().map(|node| node.address.as_str())).join(",");
        let address = if kind == BrokerKind::RabbitMq { format!("amqp://{hosts}") } else { hosts };
        let line =
            Line { broker: Broker { address, ..nodes[0].clone() }, name: unique("qb"), partitions: 3, bytes_max: None };
        make_replicated(&line).await;
        Cluster { nodes, line, _name_server: name_server }
    }

    /// Replaces the quorum queue by one that sends to one consumer at a time.
    pub async fn with_single_active_consumer(self) -> Cluster {
        let (broker, path) = (&self.line.broker, format!("/queues/{{vhost}}/{}", self.line.name));
        let arguments = json!({ "x-queue-type": "quorum", "x-single-active-consumer": true });
        broker.api("DELETE", &path, None).await;
        broker.api("PUT", &path, Some(json!({ "durable": true, "arguments": arguments }))).await;
        self.line.bind("#").await;
        self
    }

    /// A further topic with one replica or three. At first, each of its three partitions is led by the node of that number.
    pub async fn kafka_topic(&self, replicas: usize, bytes_max: usize) -> Line {
        let line = Line { name: unique("qb"), ..self.line.clone() };
        let nodes = [&[0, 1, 2][..replicas], &[1, 2, 0][..replicas], &[2, 0, 1][..replicas]];
        let (limit, in_sync) = (bytes_max.to_string(), replicas.min(2).to_string());
        let topic = NewTopic::new(&line.name, 3, TopicReplication::Variable(&nodes));
        let topics = [topic.set("max.message.bytes", &limit).set("min.insync.replicas", &in_sync)];
        let admin: AdminClient<DefaultClientContext> = line.broker.kafka_config().create().unwrap();
        admin.create_topics(&topics, &AdminOptions::new()).await.unwrap().remove(0).unwrap();
        line
    }

    /// Hands each partition back to its first leader, while its present one keeps running.
    pub async fn restore_kafka_leaders(&self) {
        let Server::Kafka(server) = &self.nodes[0].server else { panic!("only Kafka has this") };
        let admin: AdminClient<DefaultClientContext> = self.line.broker.kafka_config().create().unwrap();
        eventually("all replicas in sync", PATIENCE, || async {
            let metadata = tokio::task::block_in_place(|| admin.inner().fetch_metadata(None, STEP)).ok()?;
            let mut partitions = metadata.topics().iter().flat_map(|topic| topic.partitions());
            partitions.all(|it| it.isr().len() == it.replicas().len()).then_some(())
        })
        .await;
        let options = ["--election-type", "preferred", "--all-topic-partitions"];
        server.tool("org.apache.kafka.tools.LeaderElectionCommand", &options).await;
    }

    /// Waits until all replicas are there, and returns the index of the node that leads them.
    pub async fn leader(&self) -> usize {
        eventually("a leader with two followers", PATIENCE, || self.try_leader()).await
    }

    async fn try_leader(&self) -> Option<usize> {
        let Line { broker, name, .. } = &self.line;
        match broker.kind() {
            BrokerKind::Nats => {
                let stream = broker.jetstream().await.ok()?.get_stream(name).await.ok()?;
                let cluster = stream.cached_info().cluster.clone()?;
                let followers = cluster.replicas.iter().filter(|replica| replica.current).count();
                cluster.leader.filter(|_| followers == 2)?.strip_prefix('n')?.parse().ok()
            }
            BrokerKind::Kafka => {
                let admin: AdminClient<DefaultClientContext> = broker.kafka_config().create().unwrap();
                let metadata = tokio::task::block_in_place(|| admin.inner().fetch_metadata(Some(name), STEP)).ok()?;
                let partitions = metadata.topics().first()?.partitions();
                let is_whole = partitions.iter().all(|it| it.leader() >= 0 && it.isr().len() == 3);
                partitions.first().filter(|_| is_whole)?.leader().try_into().ok()
            }
            BrokerKind::RabbitMq => {
                let queue = broker.try_api("GET", &format!("/queues/{{vhost}}/{name}"), None).await.ok()?;
                queue["online"].as_array().filter(|online| online.len() == 3)?;
                let port = queue["leader"].as_str()?.strip_prefix("qb")?.strip_suffix("@localhost")?;
                self.nodes.iter().position(|node| node.address.ends_with(port))
            }
        }
    }
}

async fn make_replicated(line: &Line) {
    let Line { broker, name, partitions, .. } = line;
    match broker.kind() {
        BrokerKind::Nats => {
            let (streams, subjects) = (broker.streams().await, vec![format!("{name}.>")]);
            let config = stream::Config { name: name.clone(), subjects, num_replicas: 3, ..Default::default() };
            eventually_ok("the stream", PATIENCE, || streams.create_stream(config.clone())).await;
        }
        BrokerKind::Kafka => {
            let admin: AdminClient<DefaultClientContext> = broker.kafka_config().create().unwrap();
            let topics = [NewTopic::new(name, *partitions, TopicReplication::Fixed(3))];
            admin.create_topics(&topics, &AdminOptions::new()).await.unwrap().remove(0).unwrap();
        }
        BrokerKind::RabbitMq => {
            let (exchange, queue) = (
                json!({ "type": "topic", "durable": true }),
                json!({ "durable": true, "arguments": { "x-queue-type": "quorum" } }),
            );
            broker.api("PUT", &format!("/exchanges/{{vhost}}/{name}"), Some(exchange)).await;
            broker.api("PUT", &format!("/queues/{{vhost}}/{name}"), Some(queue)).await;
            line.bind("#").await;
        }
    }
}
