//! Each Source shows what it has received, and what it has missed.

use std::time::Duration;

use queuebox_testkit as testkit;
use serde_json::json;
use tokio::{io::AsyncWriteExt, net::TcpStream};

use super::causes::said;
use crate::{
    brokers::{Broker, BrokerKind, Message},
    support::{Kind, PATIENCE, Worker, World},
};

#[tokio::test]
async fn arrivals_are_shown_and_silence_outlasts_a_restart_on_postgres() {
    let source = json!({ "maxSilence": "1h", "aggregateIdPath": "$.custommer", "eventTypePath": "$.customer" });
    let world = World::on(Kind::Postgres).await.source("shop", source);
    let worker = world.start().await;
    let count = async |outcome| worker.metric("queuebox_source_messages_total", &[("outcome", outcome)]).await;
    assert_eq!(count("given_up").await, Some(0.0), "an alert needs the sample before the first loss");
    said(&world, &worker, "status", &["Arrivals of shop: none yet."]).await;
    for id in [1, 2, 3, 4, 5, 5] {
        worker.post("shop", json!({ "id": id, "customer": "c" }).to_string()).await;
    }
    assert_eq!((count("stored").await, count("repeat").await), (Some(5.0), Some(1.0)));
    said(&world, &worker, "status", &["Arrivals of shop: the last one", "repeat 1, stored 5"]).await;
    assert!(worker.get("/console").await.body.contains("repeat 1, stored 5"));
    let explained = said(&world, &worker, "explain", &["spec.aggregateIdPath of Source shop never matches"]).await;
    assert!(!explained.contains("eventTypePath") && !explained.contains("silent"), "{explained}");
    worker.process.terminate(PATIENCE).await;

    let earlier = jiff::Timestamp::now() - Duration::from_secs(2 * 3600);
    world
        .db
        .execute(&format!("UPDATE queuebox_lane SET worker = '{earlier}' WHERE scope LIKE '% arrivals shop'"))
        .await;
    let worker = world.start().await;
    said(&world, &worker, "explain", &["Source shop silent for 2h"]).await;
    assert_eq!(worker.metric("queuebox_source_max_silence_seconds", &[]).await, Some(3600.0));
    assert!(worker.metric("queuebox_source_silence_seconds", &[]).await >= Some(7200.0));
    assert_eq!(worker.get("/health/ready").await.status, 200);
    // A message at another worker ends the silence.
    world.start().await.post("shop", r#"{"id":6}"#).await.accepted();
    worker.wait_metric("queuebox_source_silence_seconds", &[], |seconds| seconds < 3600.0).await;
    world.finish().await;
}

#[tokio::test]
async fn period_of_rejections_outlasts_the_restart_that_repairs_the_secret_on_sqlite() {
    let source = json!({ "http": { "auth": { "bearer": { "tokenFrom": { "env": "TOKEN" } } } } });
    let world = World::on(Kind::Sqlite).await.source("pay", source).env("TOKEN", "the-old-token-0123456789abcdef");
    let (worker, login) = (world.start().await, [("Authorization", "Bearer the-new-token-0123456789abcdef")]);
    let rejects_all = async |worker: &Worker| worker.get("/status").await.json()["sources"][0]["rejectsAll"] == true;
    for id in 0..3 {
        assert!(!rejects_all(&worker).await, "{id} requests may be stray ones");
        assert_eq!(worker.post_with("pay", &login, json!({ "id": id }).to_string()).await.status, 401);
    }
    assert!(rejects_all(&worker).await);
    worker.process.terminate(PATIENCE).await;

    let world = world.env("TOKEN", "the-new-token-0123456789abcdef");
    let worker = world.start().await;
    worker.post_with("pay", &login, r#"{"id":3}"#).await.accepted();
    said(&world, &worker, "explain", &["Source pay has rejected webhooks", "redeliver what it sent from"]).await;
    assert!(!rejects_all(&worker).await);
    world.finish().await;
}

#[tokio::test]
async fn every_worker_tells_what_another_has_received_on_postgres() {
    let source = json!({ "transform": { "expression": "{'id': id, 'total': $number(total)}", "onError": "Fail" } });
    let world = World::on(Kind::Postgres).await.source("shop", source);
    let (receiving, asked) = (world.start().await, world.start().await);
    receiving.post("shop", r#"{"id":1,"total":"2"}"#).await.accepted();
    assert_eq!(receiving.post("shop", r#"{"id":2,"total":"of-the-customer"}"#).await.status, 422);
    let parts = ["1 refused webhook of Source shop", "1 webhook of Source shop rejected with 422"];
    said(&world, &asked, "explain", &parts).await;
    assert!(asked.get("/console").await.body.contains("stored 1"));
    assert_eq!(asked.get("/status").await.json()["sources"][0]["messages"]["stored"], 0, "the operator adds them up");
    assert_eq!(world.db.count("SELECT count(*) FROM queuebox_worker WHERE health LIKE '%of-the-customer%'").await, 0);
    receiving.post("shop", r#"{"id":3,"total":"4"}"#).await.accepted();
    receiving.process.terminate(PATIENCE).await;
    asked.process.terminate(PATIENCE).await;
    let parts = ["Source shop has rejected webhooks", "redeliver what it sent from"];
    let next = world.start().await;
    said(&world, &next, "explain", &parts).await;
    world.finish().await;
}

/// Sends all but the last byte of a body of 1 KiB.
async fn unfinished_webhook(worker: &Worker) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", worker.http)).await.unwrap();
    let request = format!("POST /inbox/shop HTTP/1.1\r\nHost: a\r\nContent-Length: 1024\r\n\r\n{}", " ".repeat(1023));
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

#[tokio::test]
async fn webhooks_beyond_the_budget_are_named_for_redelivery_after_a_restart_on_sqlite() {
    let limits = json!({ "inbox": { "maxBodySize": "1KiB", "maxBytesInFlight": "1KiB" } });
    let world = World::on(Kind::Sqlite).await.relay(limits).source("shop", json!({}));
    let worker = world.start().await;
    let senders = [unfinished_webhook(&worker).await, unfinished_webhook(&worker).await];
    let parts = ["At least 1 webhook of Source shop not stored", "redeliver what it sent from 20"];
    said(&world, &worker, "explain", &parts).await;
    drop(senders);
    worker.process.terminate(PATIENCE).await;
    let next = world.start().await;
    said(&world, &next, "explain", &parts).await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lag_gap_and_filter_of_a_durable_are_named_on_nats() {
    let broker = Broker::shared(BrokerKind::Nats).await;
    let line = broker.line().await;
    let source = line.as_source();
    let stream = broker.streams().await.get_stream(source["nats"]["stream"].as_str().unwrap()).await.unwrap();
    let mut config = stream.cached_info().config.clone();
    let filter_subject = config.subjects[0].clone();
    config.subjects.push(testkit::unique("other"));
    config.max_messages = 50;
    broker.streams().await.update_stream(config).await.unwrap();
    let durable_name = source["nats"]["durable"].as_str().map(str::to_owned);
    let durable = async_nats::jetstream::consumer::pull::Config { durable_name, filter_subject, ..Default::default() };
    stream.create_consumer(durable).await.unwrap();
    let world = World::on(Kind::Postgres)
        .await
        .source("in", source)
        .source("in", json!({ "consumption": "pull", "nats": { "batchSize": 1 } }));
    let worker = world.start().await;
    line.publish(&Message::numbered(0..1)).await;
    world.db.wait_states("inbox", &[("pending", 1)]).await;
    let (_, findings, _) = world.command(&["doctor"]).await;
    assert!(findings.lines().any(|it| it.contains("warning") && it.contains("delivers only")), "{findings}");

    let mut lock = world.db.begin().await;
    lock.execute("LOCK inbox IN SHARE MODE").await;
    line.publish(&Message::numbered(1..2)).await;
    said(&world, &worker, "explain", &["Received messages not stored"]).await;
    line.publish(&Message::numbered(2..100)).await;
    worker.wait_metric("queuebox_source_lag_messages", &[], |lag| lag == 50.0).await;
    said(&world, &worker, "explain", &["has deleted the sequences", "Source in does not get all messages"]).await;
    lock.commit().await;
    testkit::eventually("health", PATIENCE, async || (worker.get("/health/ready").await.status == 200).then_some(()))
        .await;
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renamed_durable_is_named_in_the_log_and_by_explain_on_nats() {
    let line = Broker::shared(BrokerKind::Nats).await.line().await;
    let world = World::on(Kind::Postgres).await.source("in", line.as_source());
    let world = world.source("in", json!({ "consumption": "pull" }));
    line.publish(&Message::numbered(0..3)).await;
    let worker = world.start().await;
    world.db.wait_states("inbox", &[("pending", 3)]).await;
    worker.process.terminate(PATIENCE).await;

    let world = world.source("in", json!({ "nats": { "durable": "renamed" } }));
    let worker = world.start().await;
    worker.process.wait_output("old messages may be stored again", PATIENCE).await;
    said(&world, &worker, "explain", &["Source in started again at the oldest message", "durable \"renamed\""]).await;
    assert_eq!(worker.get("/health/ready").await.status, 200);
    world.finish().await;
}
