//! Two workers move messages from the outbox through three nodes of a broker into the inbox, while the nodes fail.

use std::{cell::Cell, sync::Arc, time::Duration};

use serde_json::json;

use crate::{
    brokers::{BrokerKind, Cluster},
    support::{Kind, OutboxRow, PATIENCE, Worker, World},
};

/// Waits until all messages that exist now are in the inbox, and some later ones.
async fn flows(cluster: &Cluster, world: &World, when: &str) {
    eprintln!("{} waiting for messages {when}", jiff::Timestamp::now());
    let wanted = world.db.count("SELECT count(*) AS n FROM outbox").await + 3;
    // RabbitMQ's reader needs 25 seconds to leave a frozen node, and then waits 80 for the messages that were there.
    let patience = if cluster.line.broker.kind() == BrokerKind::RabbitMq { Duration::from_secs(130) } else { PATIENCE };
    let has_all = async || (world.db.count("SELECT count(*) AS n FROM inbox").await >= wanted).then_some(());
    queuebox_testkit::eventually(&format!("messages flow {when}"), patience, has_all).await;
}

async fn lose_single_nodes(cluster: &Cluster, world: &World) {
    for node in &cluster.nodes {
        cluster.leader().await;
        node.stop().await;
        node.start().await;
    }
    flows(cluster, world, "after a rolling restart").await;

    let leader = &cluster.nodes[cluster.leader().await];
    leader.kill9().await;
    flows(cluster, world, "without the leader").await;
    leader.start().await;

    let leader = &cluster.nodes[cluster.leader().await];
    leader.pause().await;
    flows(cluster, world, "while the leader is frozen").await;
    leader.cont().await;
}

async fn lose_the_quorum(cluster: &Cluster, world: &World, workers: &[Arc<Worker>]) {
    let leader = cluster.leader().await;
    let (first, second) = (&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]);
    tokio::join!(first.kill9(), second.kill9());
    // Health must tell of this fault, not of the one before.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let down = workers.iter().map(|worker| Box::pin(worker.wait_component("destination.out", "down")));
    let (why, index, _) = futures::future::select_all(down).await;
    eprintln!("{why}");
    // That is time for the back-off to use up all attempts, if they were counted.
    for _ in 0..12 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert_eq!(workers[index].get("/health/ready").await.status, 503);
    }
    tokio::join!(first.start(), second.start());
    flows(cluster, world, "with a quorum again").await;
}

async fn nothing_is_lost_dead_or_out_of_order(cluster: Cluster, name: &str) {
    let world = World::on(Kind::Postgres)
        .await
        .relay(json!({ "outbox": { "maxAttempts": 6 } }))
        .destination("out", cluster.line.as_destination())
        .destination("out", json!({ name: { "timeout": "3s" } }))
        .source("events", cluster.line.as_source())
        .source("events", json!({ "consumption": "pull", "aggregateIdPath": "$.order" }))
        .routes(&[("**", &["out"])]);
    let workers = [world.start().await, world.start().await];
    world.spread_over(2).await;
    let (count, is_over) = (Cell::new(0), Cell::new(false));
    let write = async {
        while !is_over.get() {
            let id = count.replace(count.get() + 1);
            let payload = json!({ "id": id, "order": id % 3 }).to_string();
            world.db.insert(OutboxRow::new("order", id).key(&format!("k{}", id % 3)).payload(&payload)).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let disturb = async {
        flows(&cluster, &world, "at the start").await;
        lose_single_nodes(&cluster, &world).await;
        lose_the_quorum(&cluster, &world, &workers).await;
        is_over.set(true);
    };
    tokio::join!(write, Box::pin(disturb));
    world.db.wait_states("outbox", &[("sent", count.get())]).await;
    super::source_order::stored_in_order(&world, count.get()).await;
    for worker in &workers {
        worker.wait_component("destination.out", "up").await;
        worker.wait_component(&format!("{name}.events"), "up").await;
    }
    eprintln!("{}", world.db.row("SELECT count(*) AS messages, max(attempt) AS attempts FROM outbox").await);
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nats_on_postgres() {
    nothing_is_lost_dead_or_out_of_order(Cluster::start(BrokerKind::Nats).await, "nats").await;
}

/// `./dev test broker-clusters` runs these.
mod on_request {
    mod kafka_batches;

    use super::*;
    use crate::{
        brokers::Broker,
        scenarios::source_order::{numbered, reading, stored_in_order},
    };

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn kafka_on_postgres() {
        nothing_is_lost_dead_or_out_of_order(Cluster::start(BrokerKind::Kafka).await, "kafka").await;
    }

    /// Any other quorum queue sends messages to a lost reader again for a moment when its node comes back.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn rabbitmq_on_postgres() {
        let cluster = Cluster::start(BrokerKind::RabbitMq).await.with_single_active_consumer().await;
        nothing_is_lost_dead_or_out_of_order(cluster, "rabbitmq").await;
    }

    /// The queue sends messages to the reader's node until the other nodes give it up, long after the reader has.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn rabbitmq_keeps_its_order_when_the_node_of_the_reader_freezes() {
        let cluster = Cluster::start(BrokerKind::RabbitMq).await;
        let leader = cluster.leader().await;
        let (leader, follower) = (&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]);
        let mut line = cluster.line.clone();
        line.broker.address = format!("amqp://{},{}?heartbeat=3", follower.address, leader.address);
        let world = reading(&line, Kind::Sqlite).await;
        let worker = world.start().await;
        line.broker = leader.clone();
        line.publish(&numbered(0..10)).await;
        stored_in_order(&world, 10).await;

        follower.pause().await;
        line.publish(&numbered(10..200)).await;
        worker.process.wait_output("waiting for the other consumers", PATIENCE).await;
        stored_in_order(&world, 200).await;
        follower.cont().await;
        world.finish().await;
    }

    /// A hanging reader has the first messages, and its successor waits for it. Meanwhile `disturb` gets the leader and
    /// another node. The readers are connected to the third.
    async fn a_rabbitmq_takeover_keeps_the_order(disturb: impl AsyncFnOnce(&Broker, &Broker)) {
        let cluster = Cluster::start(BrokerKind::RabbitMq).await;
        let leader = cluster.leader().await;
        let [leader, other, own] = [0, 1, 2].map(|offset| &cluster.nodes[(leader + offset) % 3]);
        let mut line = cluster.line.clone();
        line.broker = own.clone();
        line.broker.address = format!("amqp://{}?heartbeat=60", own.address);
        let world = reading(&line, Kind::Postgres).await.short_lease();
        let first = world.start().await;
        line.publish(&numbered(0..10)).await;
        stored_in_order(&world, 10).await;
        first.process.pause();
        line.publish(&numbered(10..400)).await;
        let world = world.lease("30s");
        let second = world.spawn();
        second.process.wait_output("waiting for the other consumers", PATIENCE).await;

        disturb(leader, other).await;
        cluster.leader().await;
        // A successor that took the queue for empty reads now.
        tokio::time::sleep(Duration::from_secs(5)).await;
        first.process.kill9().await;
        stored_in_order(&world, 400).await;
        world.finish().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_rabbitmq_takeover_outlasts_a_slow_leader() {
        a_rabbitmq_takeover_keeps_the_order(async |leader, _| {
            leader.pause().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            leader.cont().await;
        })
        .await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_rabbitmq_takeover_outlasts_the_loss_of_the_quorum() {
        a_rabbitmq_takeover_keeps_the_order(async |leader, other| {
            tokio::join!(leader.kill9(), other.kill9());
            tokio::time::sleep(Duration::from_secs(12)).await;
            tokio::join!(leader.start(), other.start());
        })
        .await;
    }
}
