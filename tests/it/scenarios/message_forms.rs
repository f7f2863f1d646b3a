//! Settings that change the form of a message: omitted headers, properties, record keys and wrapped payloads.

use std::collections::BTreeMap;

use queuebox_testkit::{self as testkit, AWS_REGION};
use serde_json::{Value, json};

use super::{
    aws::with_environment,
    endpoints::{add, with_printed_table},
};
use crate::{
    brokers::{Broker, BrokerKind, Line, on_every_broker},
    support::{Kind, OutboxRow, PATIENCE, World, text},
};

async fn sending_to(kind: BrokerKind, settings: Value) -> (World, Line) {
    let line = Broker::shared(kind).await.line().await;
    let world = World::on(Kind::Sqlite).await.destination("out", line.as_destination()).destination("out", settings);
    (world.routes(&[("**", &["out"])]), line)
}

fn omissions() -> Value {
    json!({
        "omitHeaders": ["X-Attempt", "x-topic", "x-message-id", "x-message-key", "tenant", "user-agent"],
        "headers": { "x-message-key": "fixed" },
        "headerTemplates": { "X-Topic": "{{ headers.tenant }}.{{ topic }}" },
    })
}

fn with_headers() -> OutboxRow {
    let headers = json!({ "tenant": "a", "kept": "1", "x-attempt": "9", "x-topic": "own", "X-Message-Key": "own" });
    OutboxRow::new("order.paid", 1).key("k").headers(headers)
}

fn assert_omissions<'a>(header: impl Fn(&'static str) -> &'a str) {
    for name in ["x-attempt", "x-message-id", "tenant", "user-agent"] {
        assert_eq!(header(name), "", "{name}");
    }
    assert_eq!(["x-topic", "x-message-key"].map(header), ["a.order.paid", "fixed"]);
}

async fn headers_are_omitted_or_replaced(kind: BrokerKind) {
    let (world, line) = sending_to(kind, omissions()).await;
    world.start().await;
    world.db.insert(with_headers()).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    let message = line.arrived().await.remove(0);
    assert_omissions(|name| message.header(name));
    assert_eq!((message.header("kept"), message.repeats), ("1", 1));
    world.finish().await;
}

on_every_broker!(headers_are_omitted_or_replaced);

#[tokio::test]
async fn headers_are_omitted_for_a_url_and_for_customers() {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    let world = world
        .destination("receiver", omissions())
        .destination("customers", omissions())
        .routes(&[("**", &["receiver", "customers"])]);
    add(&world, "1", "a").await;
    world.start().await;
    world.db.insert(with_headers()).await;
    for request in world.receiver.wait_for(2, PATIENCE).await {
        assert_omissions(|name| request.header(name));
    }
    world.finish().await;
}

#[tokio::test]
async fn headers_are_omitted_for_sqs() {
    let aws = testkit::aws().await;
    let url = aws.create_queue(&testkit::unique("qb")).await;
    let sqs = json!({ "queueUrl": url, "region": AWS_REGION, "endpoint": format!("http://127.0.0.1:{}", aws.port()) });
    let world = with_environment(World::on(Kind::Sqlite).await, &aws)
        .destination("out", json!({ "sqs": sqs }))
        .destination("out", omissions())
        .routes(&[("**", &["out"])]);
    world.start().await;
    world.db.insert(with_headers()).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    let message = aws.drain(&url).await.remove(0);
    let attributes = message["MessageAttributes"].as_object().unwrap().iter();
    let headers: BTreeMap<_, _> = attributes.map(|(name, it)| (name.to_lowercase(), text(it, "StringValue"))).collect();
    assert_omissions(|name| headers.get(name).copied().unwrap_or_default());
    world.finish().await;
}

#[tokio::test]
async fn a_source_and_a_batch_wrap_a_payload_with_all_its_digits() {
    let wrap = |expression: &str| json!({ "payloadAs": "Text", "expression": expression, "timeout": "10s" });
    let line = wrap("$.{'data': $rawJson(payload), 'source': headers.`x-source`, 'inbox': headers.`x-inbox-id`}");
    let settings = json!({ "omitHeaders": ["x-inbox-id"], "batch": { "format": "JsonLines", "transform": line } });
    let world = World::on(Kind::Sqlite)
        .await
        .source("shop", json!({ "transform": wrap("[$rawJson($)]") }))
        .destination("receiver", settings);
    world.start().await.post("shop", "{\"id\":\n9007199254740993}").await.accepted();
    let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
    assert_eq!(request.text(), "{\"data\":[{\"id\": 9007199254740993}],\"source\":\"shop\"}\n");
    world.finish().await;
}

#[tokio::test]
async fn properties_come_from_templates() {
    let properties = json!({
        "appId": "shop", "contentEncoding": "utf-8", "contentType": "application/vnd.shop+json", "userId": "guest",
        "correlationId": "{{ headers.tenant }}", "expiration": "600000", "priority": "{{ payload.n }}",
        "replyTo": "to.{{ key }}", "timestamp": "2030-01-01T00:00:00.5Z", "type": "{{ topic }}",
    });
    let settings = json!({ "rabbitmq": { "properties": properties }, "omitHeaders": ["tenant"] });
    let (world, line) = sending_to(BrokerKind::RabbitMq, settings).await;
    world.start().await;
    let ids = world.db.insert_all([with_headers(), OutboxRow::new("a", 2), OutboxRow::new("a", 256)]).await;
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 1)]).await;
    assert!(text(&world.db.outbox(&ids[2]).await, "last_error").contains("properties.priority: must be"));
    let arrived = line.arrived().await;
    let of = |id: &str| &arrived.iter().find(|it| it.id() == id).unwrap().properties;
    let expected = json!({
        "app_id": "shop", "content_encoding": "utf-8", "content_type": "application/vnd.shop+json", "user_id": "guest",
        "correlation_id": "a", "expiration": "600000", "priority": 1,
        "reply_to": "to.k", "timestamp": 1_893_456_000, "type": "order.paid",
    });
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(of(&ids[0])[name], *value, "{name}");
    }
    assert_eq!(of(&ids[1]).get("reply_to"), None);
    world.finish().await;
}

#[tokio::test]
async fn an_unrouted_message_that_is_not_mandatory_releases_its_key() {
    let (world, line) = sending_to(BrokerKind::RabbitMq, json!({ "rabbitmq": { "mandatory": false } })).await;
    line.unbind("#").await;
    line.bind("paid").await;
    let worker = world.start().await;
    let ids = world.db.insert_all(["viewed", "paid"].map(|topic| OutboxRow::new(topic, 1).key("k"))).await;
    world.db.wait_states("outbox", &[("sent", 2)]).await;
    assert!(line.arrived().await.iter().map(|it| it.id()).eq([ids[1].as_str()]));
    assert!(!worker.get("/status").await.body.contains("MessagesUnrouted"));

    line.unbind("paid").await;
    world.db.insert_all((0..10).map(|n| OutboxRow::new("paid", n))).await;
    world.db.wait_states("outbox", &[("sent", 12)]).await;
    assert!(worker.get("/status").await.body.contains("MessagesUnrouted"));
    assert_eq!(worker.metric("queuebox_destination_unrouted_total", &[]).await, Some(11.0));
    assert_eq!(worker.get("/health").await.status, 200);
    world.finish().await;
}

#[tokio::test]
async fn record_keys_are_numbers_or_bytes() {
    for (format, key, expected, invalid) in [
        ("Int32", "-2", "base64://///g==", "2147483648"),
        ("Int64", "9007199254740993", "base64:ACAAAAAAAAE=", "order-7"),
        ("Bytes", "base64:YWJj", "abc", "base64:?"),
    ] {
        let (world, line) =
            sending_to(BrokerKind::Kafka, json!({ "kafka": { "keyFormat": format }, "batch": {} })).await;
        world.migrate().await;
        world.db.insert_all((0..20).map(|n| OutboxRow::new("a", n).key(key))).await;
        let ids = world.db.insert_all([OutboxRow::new("a", 20).key(invalid), OutboxRow::new("a", 21)]).await;
        world.start().await;
        world.db.wait_states("outbox", &[("sent", 21), ("dead", 1)]).await;
        assert!(text(&world.db.outbox(&ids[0]).await, "last_error").contains("kafka.keyFormat"));
        for record in line.arrived().await {
            assert_eq!(record.key.as_deref(), (record.id() != ids[1]).then_some(expected));
        }
        world.finish().await;
    }
}
