//! A server that responds but takes no message makes no dead letters, and health says so for as long as it lasts.

use async_nats::jetstream::stream::{Config, DiscardPolicy};
use queuebox_testkit::{self as testkit, AWS_REGION, Answer, Recorder};
use serde_json::json;

use super::causes::said;
use crate::{
    brokers::{Broker, BrokerKind},
    support::{Kind, OutboxRow, World, on_every_database},
};

async fn a_full_stream_holds_only_its_own_messages(kind: Kind) {
    let broker = Broker::shared(BrokerKind::Nats).await;
    let (full, other, streams) = (broker.line().await, broker.line().await, broker.streams().await);
    let config = streams.get_stream(&full.name).await.unwrap().cached_info().config.clone();
    streams.update_stream(Config { max_messages: 1, discard: DiscardPolicy::New, ..config.clone() }).await.unwrap();
    let nats = json!({ "servers": broker.address, "subject": "{{ topic }}.x" });
    let world = World::on(kind)
        .await
        .destination("out", json!({ "nats": nats, "breaker": { "openFor": "1h" } }))
        .routes(&[("**", &["out"])]);
    let worker = world.start().await;
    let row = |topic: &str, n: i64| OutboxRow::new(topic, n).key(&format!("k{n}")).max_attempts(1);
    world.db.insert_all((0..30).map(|n| row(&full.name, n))).await;
    world.db.wait_states("outbox", &[("sent", 1), ("pending", 29)]).await;
    said(&world, &worker, "explain", &["Destination out unavailable", "maximum messages"]).await;

    let failures = [("destination", "out"), ("outcome", "failure")];
    // Probes go on although the breaker of the destination would stay open for an hour.
    let so_far = worker.metric("queuebox_outbox_destination_messages_total", &failures).await.unwrap();
    worker.wait_metric("queuebox_outbox_destination_messages_total", &failures, |n| n >= so_far + 2.0).await;
    // The first 30 of these have the same keys, so all but one of them must wait.
    world.db.insert_all((0..40).map(|n| row(&other.name, n))).await;
    world.db.wait_states("outbox", &[("sent", 12), ("pending", 58)]).await;
    assert_eq!(worker.get("/health/ready").await.status, 503);
    assert_eq!(worker.metric("queuebox_destination_up", &[]).await, Some(0.0));

    streams.update_stream(config).await.unwrap();
    world.db.wait_states("outbox", &[("sent", 70)]).await;
    assert_eq!(world.db.count("SELECT count(*) AS n FROM outbox WHERE attempt > 1").await, 0);
    worker.wait_component("destination.out", "up").await;
    worker.wait_metric("queuebox_destination_up", &[], |up| up == 1.0).await;
    world.finish().await;
}

on_every_database!(a_full_stream_holds_only_its_own_messages);

#[tokio::test]
async fn a_queue_that_denies_sending_stays_down_between_probes_on_sqlite() {
    let (aws, sqs) = (testkit::aws().await, Recorder::start().await);
    let denied = Answer::status(403).body(r#"{"__type":"com.amazonaws.sqs#AccessDenied"}"#);
    sqs.answer_always(denied.after(std::time::Duration::from_millis(300)));
    let queue = json!({ "queueUrl": sqs.url_for("/123456789012/q"), "region": AWS_REGION, "endpoint": sqs.url() });
    let world = super::aws::with_environment(World::on(Kind::Sqlite).await, &aws)
        .destination("out", json!({ "sqs": queue }))
        .routes(&[("**", &["out"])]);
    let worker = world.start().await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    worker.wait_component("destination.out", "down").await;
    for _ in 0..4 {
        sqs.wait_for(sqs.count() + 1, crate::support::PATIENCE).await;
        assert_eq!(worker.get("/health/ready").await.status, 503);
        assert_eq!(worker.metric("queuebox_destination_up", &[]).await, Some(0.0));
    }
    world.finish().await;
}

#[tokio::test]
async fn the_next_host_of_rabbitmq_is_used_on_sqlite() {
    let mut broker = Broker::shared(BrokerKind::RabbitMq).await;
    broker.address = broker.address.replace("://", &format!("://127.0.0.1:{},", testkit::free_port()));
    let line = broker.line().await;
    let world = World::on(Kind::Sqlite)
        .await
        .destination("out", line.as_destination())
        .source("events", line.as_source())
        .routes(&[("order", &["out"]), ("events", &["receiver"])]);
    world.start().await;
    world.db.insert(OutboxRow::new("order", 1).payload(r#"{"id":1}"#)).await;
    assert_eq!(world.receiver.wait_for(1, crate::support::PATIENCE).await[0].json(), json!({ "id": 1 }));
    world.finish().await;
}
