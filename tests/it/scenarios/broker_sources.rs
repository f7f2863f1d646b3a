//! Nothing leaves a broker unless it is stored, and `doctor` checks sources.

use queuebox_testkit::{self as testkit, eventually};
use serde_json::json;
use tokio::io::AsyncWriteExt;

use crate::{
    brokers::{Broker, BrokerKind, Message},
    support::{Kind, PATIENCE, World, text},
};

fn numbered(numbers: std::ops::Range<u32>) -> Vec<Message> {
    numbers.map(|id| Message::new(json!({ "id": id }).to_string())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rabbitmq_stream_is_read_on_after_a_restart_on_mysql() {
    let broker = Broker::shared(BrokerKind::RabbitMq).await;
    let line = broker.line().await;
    line.remove().await;
    let stream = json!({ "durable": true, "arguments": { "x-queue-type": "stream" } });
    broker.api("PUT", &format!("/queues/{{vhost}}/{}", line.name), Some(stream)).await;
    let world = World::on(Kind::Mysql).await.source("events", line.as_source());
    let world = world.source("events", json!({ "consumption": "pull" }));
    line.publish(&numbered(0..5)).await;
    let worker = world.start().await;
    world.db.wait_states("inbox", &[("pending", 5)]).await;
    world.db.wait_row("SELECT count(*) AS n FROM queuebox_lane WHERE worker LIKE '4 %'", |row| row["n"] == 1).await;
    worker.process.kill9().await;
    // As retention does: the inbox no longer recognizes these messages.
    world.db.execute("DELETE FROM inbox").await;
    line.publish(&numbered(5..8)).await;
    world.start().await;
    world.db.wait_row("SELECT count(*) AS n FROM inbox WHERE idempotency_key = '7'", |row| row["n"] == 1).await;
    world.db.wait_states("inbox", &[("pending", 3)]).await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renamed_source_goes_on_in_its_rabbitmq_stream_and_an_added_one_reads_all() {
    let line = Broker::shared(BrokerKind::RabbitMq).await.line().await;
    line.remove().await;
    let stream = json!({ "consumption": "pull", "rabbitmq": { "stream": true, "declareQueue": true } });
    let mut world = World::on(Kind::Postgres).await.source("a", line.as_source()).source("a", stream.clone());
    // Runs a worker until each Source has read two more messages, and returns the keys that each has stored.
    let round = async |world: &World, first: u32, sources: &[&str]| {
        let worker = world.start().await;
        // A worker is ready before it has declared the stream.
        for message in numbered(first..first + 2).chunks(1) {
            queuebox_testkit::eventually_ok("the stream takes it", PATIENCE, || line.try_publish(message)).await;
        }
        for source in sources {
            let saved = format!("scope = 'position inbox {source}' AND worker LIKE '{} %'", first + 1);
            world
                .db
                .wait_row(&format!("SELECT count(*) AS n FROM queuebox_lane WHERE {saved}"), |row| row["n"] == 1)
                .await;
        }
        worker.process.terminate(PATIENCE).await;
        let keys = "string_agg(source || idempotency_key, ' ' ORDER BY source, idempotency_key)";
        let stored = text(&world.db.row(&format!("SELECT {keys} AS keys FROM inbox")).await, "keys").to_owned();
        world.db.execute("DELETE FROM inbox").await;
        stored
    };
    assert_eq!(round(&world, 0, &["a"]).await, "a0 a1");
    world = world.rename_source("a", "b");
    assert_eq!(round(&world, 2, &["b"]).await, "b2 b3");
    world = world.rename_source("b", "a");
    assert_eq!(round(&world, 4, &["a"]).await, "a4 a5");
    world = world.source("c", line.as_source()).source("c", stream);
    assert_eq!(round(&world, 6, &["a", "c"]).await, "a6 a7 c0 c1 c2 c3 c4 c5 c6 c7");
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_for_a_rabbitmq_stream_takes_nothing_from_a_queue() {
    let line = Broker::shared(BrokerKind::RabbitMq).await.line().await;
    let world = World::on(Kind::Postgres).await.source("events", line.as_source());
    let world = world.source("events", json!({ "consumption": "pull", "rabbitmq": { "stream": true } }));
    line.publish(&numbered(0..3)).await;
    let worker = world.spawn();
    worker.process.wait_output("it is no stream; remove rabbitmq.stream", PATIENCE).await;
    world.db.wait_states("inbox", &[]).await;
    worker.process.terminate(PATIENCE).await;
    let world = world.source("events", json!({ "rabbitmq": { "stream": null } }));
    world.start().await;
    world.db.wait_states("inbox", &[("pending", 3)]).await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafka_with_latest_skips_no_record_after_its_offset_was_deleted_on_mysql() {
    let line = Broker::shared(BrokerKind::Kafka).await.line().await;
    let world = World::on(Kind::Mysql).await.source("events", line.as_source());
    let world = world.source("events", json!({ "consumption": "pull" }));
    line.publish(&numbered(0..3)).await;
    let worker = world.start().await;
    line.all_acknowledged().await;
    worker.process.terminate(PATIENCE).await;
    line.publish(&numbered(3..10)).await;
    line.delete_before(5).await;
    let world = world.source("events", json!({ "kafka": { "autoOffsetReset": "latest" } }));
    let worker = world.start().await;
    world.db.wait_states("inbox", &[("pending", 8)]).await;
    worker.process.wait_output("messages may be missing", PATIENCE).await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_with_a_locked_inbox_uses_up_no_deliveries() {
    let broker = Broker::shared(BrokerKind::RabbitMq).await;
    let line = broker.line().await;
    let world = World::on(Kind::Postgres).await.source("events", line.as_source());
    let world = world.source("events", json!({ "consumption": "pull" }));
    world.migrate().await;
    line.publish(&numbered(0..3)).await;
    let mut lock = world.db.begin().await;
    lock.execute("LOCK TABLE inbox IN SHARE MODE").await;
    let worker = world.spawn();
    let is_waiting = || worker.process.output().contains("until the inbox is writable");
    eventually("the source waits", PATIENCE, || async { is_waiting().then_some(()) }).await;
    let get = json!({ "count": 3, "ackmode": "ack_requeue_true", "encoding": "auto" });
    let waiting = broker.api("POST", &format!("/queues/{{vhost}}/{}/get", line.name), Some(get)).await;
    assert_eq!(waiting.as_array().unwrap().iter().filter(|message| message["redelivered"] == false).count(), 3);
    lock.rollback().await;
    world.db.wait_states("inbox", &[("pending", 3)]).await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nats_message_with_an_invalid_header_is_one_dead_letter_on_mysql() {
    let server = testkit::nats().await;
    let line = Broker::nats(server.clone()).line().await;
    let world = World::on(Kind::Mysql).await.source("events", line.as_source());
    let world = world.source("events", json!({ "consumption": "pull", "aggregateIdPath": "$.id" }));
    let mut socket = tokio::net::TcpStream::connect(("127.0.0.1", server.port())).await.unwrap();
    let odd = format!("HPUB {}.odd 25 27\r\nNATS/1.0\r\nOrder Id: 7\r\n\r\n{{}}\r\n", line.name);
    socket.write_all(format!("CONNECT {{\"headers\":true}}\r\n{odd}").as_bytes()).await.unwrap();
    line.publish(&numbered(0..20)).await;
    world.start().await;
    world.db.wait_states("inbox", &[("dead", 1), ("pending", 20)]).await;
    let row = world.db.row("SELECT * FROM inbox WHERE state = 'dead'").await;
    let error = text(&row, "last_error");
    assert!(error.starts_with("undecodable: ") && error.contains("Order Id"), "{error}");
    assert_eq!(row["headers"]["x-received-subject"], format!("{}.odd", line.name));
    line.all_acknowledged().await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_names_a_source_without_its_stream_on_mysql() {
    let line = Broker::shared(BrokerKind::Nats).await.line().await;
    let world = World::on(Kind::Mysql).await.source("fine", line.as_source()).source("broken", line.as_source());
    let world = world.source("broken", json!({ "nats": { "stream": "missing" } }));
    world.migrate().await;
    let folder = world.write_manifests(testkit::free_port(), testkit::free_port());
    let (status, out, _) = world.program(&["doctor", "-f", folder.to_str().unwrap()]).run(PATIENCE).await;
    assert!(!status.success() && out.contains("error    source broken: "), "{out}");
    assert!(out.contains("ok       source fine: connected; durable \"queuebox\" does not exist yet"), "{out}");
}
