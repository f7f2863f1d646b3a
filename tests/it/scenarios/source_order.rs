//! A broker Source keeps the order of its broker, with any number of workers.

use std::{ops::Range, time::Duration};

use lapin::options::BasicGetOptions;
use queuebox_testkit::{Proxy, ProxyMode, Signal, eventually};
use serde_json::json;

use crate::{
    brokers::{Broker, BrokerKind, Line, Message},
    support::{Kind, PATIENCE, World, text},
};

const READS: &str = "took the lease of the source";
const WAITS: &str = "waiting for the lease of the source";

pub(super) fn numbered(numbers: Range<i64>) -> Vec<Message> {
    numbers.map(|id| Message::new(json!({ "id": id, "order": id % 3 }).to_string())).collect()
}

pub(super) async fn reading(line: &Line, kind: Kind) -> World {
    let world = World::on(kind).await.source("events", line.as_source());
    world.source("events", json!({ "consumption": "pull", "aggregateIdPath": "$.order" }))
}

/// Waits for the first `count` messages, and checks the order in which handlers would get those of each aggregate.
pub(super) async fn stored_in_order(world: &World, count: i64) {
    world.db.wait_states("inbox", &[("pending", count)]).await;
    let rows =
        world.db.rows("SELECT idempotency_key FROM inbox ORDER BY aggregate_id, scheduled_at, created_at, id").await;
    let stored: Vec<i64> = rows.iter().map(|row| text(row, "idempotency_key").parse().unwrap()).collect();
    assert!(stored.is_sorted_by_key(|id| (id % 3, *id)), "{stored:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_workers_keep_the_order_of_aggregates_from_the_default_header() {
    for kind in [BrokerKind::Nats, BrokerKind::RabbitMq] {
        let line = Broker::shared(kind).await.line().await;
        let world = World::on(Kind::Postgres).await.source("events", line.as_source());
        let world = world.source("events", json!({ "consumption": "pull" }));
        world.start().await.process.wait_output(READS, PATIENCE).await;
        world.start().await.process.wait_output(WAITS, PATIENCE).await;
        let message =
            |id: i64| Message::new(json!({ "id": id }).to_string()).header("x-aggregate-id", &(id % 3).to_string());
        line.publish(&Vec::from_iter((0..300).map(message))).await;
        stored_in_order(&world, 300).await;
        world.finish().await;
    }
}

/// The reader hangs with messages that the broker has sent to it. Its successor then stops in the middle of a backlog.
async fn order_holds_through_a_crash_and_a_rollout(line: Line, kind: Kind) {
    let world = reading(&line, kind).await.short_lease();
    let first = world.start().await;
    line.publish(&numbered(0..10)).await;
    stored_in_order(&world, 10).await;
    first.process.signal(Signal::Stop);
    line.publish(&numbered(10..400)).await;
    let world = world.lease("30s");
    let second = world.spawn();
    // The frozen worker may hold a lock in the database, so its successor cannot be waited for without a limit.
    let _ = tokio::time::timeout(Duration::from_secs(6), second.process.wait_output("other consumers", PATIENCE)).await;
    first.process.kill9().await;
    stored_in_order(&world, 400).await;

    let third = world.start().await;
    third.process.wait_output(WAITS, PATIENCE).await;
    let component = if line.broker.kind() == BrokerKind::Nats { "nats.events" } else { "rabbitmq.events" };
    third.wait_component(component, "up").await;
    line.publish(&numbered(400..1_000)).await;
    second.process.sigterm();
    line.publish(&numbered(1_000..1_200)).await;
    stored_in_order(&world, 1_200).await;
    third.process.wait_output(READS, PATIENCE).await;
    assert!(second.process.wait(PATIENCE).await.success());
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nats_stream_keeps_its_order() {
    order_holds_through_a_crash_and_a_rollout(Broker::shared(BrokerKind::Nats).await.line().await, Kind::Postgres)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_classic_queue_keeps_its_order() {
    order_holds_through_a_crash_and_a_rollout(Broker::shared(BrokerKind::RabbitMq).await.line().await, Kind::Mysql)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quorum_queue_keeps_its_order() {
    let line = Broker::shared(BrokerKind::RabbitMq).await.line().await;
    line.remove().await;
    let quorum = json!({ "durable": true, "arguments": { "x-queue-type": "quorum" } });
    line.broker.api("PUT", &format!("/queues/{{vhost}}/{}", line.name), Some(quorum)).await;
    order_holds_through_a_crash_and_a_rollout(line, Kind::Postgres).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rabbitmq_message_that_comes_back_late_is_reported() {
    const WARNING: &str = "came back after later ones";
    let line = Broker::shared(BrokerKind::RabbitMq).await.line().await;
    line.publish(&numbered(0..10)).await;
    // A classic queue does not count this client as a consumer.
    let other = line.broker.amqp().await.unwrap();
    let channel = other.create_channel().await.unwrap();
    channel.basic_get(line.name.as_str().into(), BasicGetOptions::default()).await.unwrap().unwrap();
    let world = reading(&line, Kind::Sqlite).await;
    let worker = world.start().await;
    stored_in_order(&world, 9).await;
    assert!(!worker.process.output().contains(WARNING));
    other.close(200, "OK".into()).await.unwrap();
    worker.process.wait_output(WARNING, PATIENCE).await;
    world.db.wait_states("inbox", &[("pending", 10)]).await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nats_message_that_cannot_be_stored_holds_only_its_aggregate() {
    let line = Broker::shared(BrokerKind::Nats).await.line().await;
    let world = reading(&line, Kind::Postgres).await.relay(json!({ "inbox": { "storeRetryWindow": "0s" } }));
    let world = world.source("events", json!({ "nats": { "batchSize": 6 } }));
    world.migrate().await;
    world
        .db
        .execute("CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''not now''; END'")
        .await;
    let trigger = "CREATE TRIGGER refuse BEFORE INSERT ON inbox FOR EACH ROW WHEN (NEW.idempotency_key = '0') EXECUTE FUNCTION refuse()";
    world.db.execute(trigger).await;
    line.publish(&numbered(0..12)).await;
    world.start().await;
    stored_in_order(&world, 8).await;
    world.db.execute("DROP TRIGGER refuse ON inbox").await;
    stored_in_order(&world, 12).await;
    line.all_acknowledged().await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_cannot_reach_the_broker_gives_way() {
    let line = Broker::shared(BrokerKind::Nats).await.line().await;
    let closed = format!("127.0.0.1:{}", queuebox_testkit::free_port());
    let world = reading(&line, Kind::Sqlite).await.source("events", json!({ "nats": { "servers": closed } }));
    let cut_off = world.start().await;
    cut_off.process.wait_output(READS, PATIENCE).await;
    let world = world.source("events", line.as_source());
    world.start().await;
    line.publish(&numbered(0..10)).await;
    stored_in_order(&world, 10).await;
    cut_off.wait_component("nats.events", "down").await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_workers_read_if_the_manifest_says_so() {
    let line = Broker::shared(BrokerKind::Nats).await.line().await;
    let world = reading(&line, Kind::Postgres).await.source("events", json!({ "nats": { "readers": "All" } }));
    world.start().await;
    world.start().await;
    let stream = line.broker.streams().await.get_stream(&line.name).await.unwrap();
    let both_pull = async || stream.consumer_info("queuebox").await.ok().filter(|durable| durable.num_waiting == 2);
    eventually("both workers pull", PATIENCE, both_pull).await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nats_messages_that_were_lost_with_a_connection_come_first() {
    let server = queuebox_testkit::nats().await;
    let (proxy, line) = (Proxy::to(server.port()).await, Broker::nats(server).line().await);
    let nats = json!({ "servers": format!("127.0.0.1:{}", proxy.port()), "ackWait": "10m" });
    let world = reading(&line, Kind::Sqlite).await.source("events", json!({ "nats": nats }));
    world.start().await;
    line.publish(&numbered(0..10)).await;
    stored_in_order(&world, 10).await;
    proxy.set(ProxyMode::HoldReplies);
    line.publish(&numbered(10..300)).await;
    proxy.cut();
    proxy.set(ProxyMode::Pass);
    stored_in_order(&world, 300).await;
    world.finish().await;
}
