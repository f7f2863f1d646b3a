//! Binary payloads and messages without a payload, from an insert or a sender to every kind of destination.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use hmac::{KeyInit, Mac};
use serde_json::{Value, json};

use crate::{
    brokers::{Arrived, Broker, BrokerKind, on_every_broker},
    support::{Answered, Kind, OutboxRow, PATIENCE, World, on_every_database, text},
};

/// `message Order { int32 id = 1; string customer = 2; bytes token = 3; }` with 150, "Zoë" and 00 ff.
const ORDER: &[u8] = b"\x08\x96\x01\x12\x04Zo\xc3\xab\x1a\x02\x00\xff";
const PROTOBUF: &str = "application/x-protobuf";
const SECRET: &[u8] = b"24 bytes of a shared key";

fn row(world: &World, topic: &str, bytes: &[u8], content_type: Option<&str>) -> OutboxRow {
    let content_type = content_type.map_or("NULL".to_owned(), |text| format!("'{text}'"));
    let row = OutboxRow::new(topic, 0).key("k").payload("null");
    row.set("payload_bytes", &world.db.kind.dialect().bytes(bytes)).set("content_type", &content_type)
}

/// Each row goes to a broker and, signed, to HTTP. A second Relay receives from the broker and forwards.
async fn protobuf_travels_byte_for_byte_on_mysql(kind: BrokerKind) {
    let line = Broker::shared(kind).await.line().await;
    let signing = json!({ "standardWebhooks": { "secretFrom": { "env": "SIGNING_SECRET" } } });
    let world = World::on(Kind::Mysql)
        .await
        .env("SIGNING_SECRET", &format!("whsec_{}", BASE64.encode(SECRET)))
        .destination("receiver", json!({ "http": { "signing": signing } }))
        .destination("broker", line.as_destination())
        .routes(&[("**", &["broker", "receiver"])]);
    world.start().await;
    let sent = [(ORDER, Some(PROTOBUF)), (b"", Some(PROTOBUF)), (b"", None)];
    world.db.insert_all(sent.map(|(bytes, content_type)| row(&world, "order", bytes, content_type))).await;
    world.db.wait_states("outbox", &[("sent", 9)]).await;

    let mut source = line.as_source();
    source["payloadFormat"] = json!("Bytes");
    source["idempotencyKeyPath"] = Value::Null;
    source["topic"] = json!("order");
    let expected = sent.map(|(bytes, content_type)| (bytes, content_type.unwrap_or_default()));
    let requests = world.receiver.wait_for(3, PATIENCE).await;
    assert_eq!(requests.iter().map(|it| (&it.body[..], it.header("content-type"))).collect::<Vec<_>>(), expected);
    let mut mac = hmac::Hmac::<sha2::Sha256>::new_from_slice(SECRET).unwrap();
    let [id, time, signature] =
        ["webhook-id", "webhook-timestamp", "webhook-signature"].map(|name| requests[0].header(name));
    mac.update(&[format!("{id}.{time}.").as_bytes(), ORDER].concat());
    assert_eq!(signature, format!("v1,{}", BASE64.encode(mac.finalize().into_bytes())));

    if kind == BrokerKind::Kafka {
        let arrived = line.wait_arrived("all records", |all| all.len() == 3).await;
        assert_eq!(arrived.iter().map(Arrived::content).collect::<Vec<_>>(), expected);
        assert_eq!(arrived.iter().map(|it| it.is_tombstone).collect::<Vec<_>>(), [false, false, true]);
    }

    let other = World::on(Kind::Sqlite).await.source("orders", source);
    other.start().await;
    let requests = other.receiver.wait_for(3, PATIENCE).await;
    let mut forwarded: Vec<_> = requests.iter().map(|it| (&it.body[..], it.header("content-type"))).collect();
    forwarded.sort();
    // Only Kafka tells a message without a payload from an empty one.
    let last = if kind == BrokerKind::Kafka { "" } else { "application/octet-stream" };
    assert_eq!(forwarded, [(&b""[..], last), expected[1], expected[0]]);
    other.finish().await;
    world.finish().await;
}

impl Arrived {
    fn content(&self) -> (&[u8], &str) {
        (&self.body, self.header("content-type"))
    }
}

on_every_broker!(protobuf_travels_byte_for_byte_on_mysql);

#[tokio::test]
async fn zero_bytes_are_a_message_if_headers_name_their_type() {
    let line = Broker::shared(BrokerKind::Kafka).await.line().await;
    let world = World::on(Kind::Postgres)
        .await
        .destination("broker", line.as_destination())
        .destination("broker", json!({ "headers": { "Content-Type": PROTOBUF } }))
        .routes(&[("**", &["broker"])]);
    world.start().await;
    let empty = |content_type| row(&world, "order", b"", content_type);
    let forwarded = |content_type| empty(content_type).set("headers", r#"'{"x-inbox-id": "7"}'"#);
    world.db.insert_all([empty(None), empty(Some("tombstone")), forwarded(None), forwarded(Some("tombstone"))]).await;
    let arrived = line.wait_arrived("all records", |all| all.len() == 4).await;
    let records: Vec<_> = arrived.iter().map(|it| (it.header("content-type"), it.is_tombstone)).collect();
    assert_eq!(records, [(PROTOBUF, false), ("", true), ("", true), ("tombstone", false)]);
    world.finish().await;
}

/// Only a table of an application allows NULL.
#[tokio::test]
async fn null_in_a_binary_column_is_a_tombstone_on_kafka() {
    let line = Broker::shared(BrokerKind::Kafka).await.line().await;
    let world =
        World::on(Kind::Postgres).await.destination("broker", line.as_destination()).routes(&[("**", &["broker"])]);
    world.migrate().await;
    world.db.execute("ALTER TABLE outbox DROP payload, DROP payload_bytes, ADD payload bytea").await;
    world.start().await;
    let row = |payload: &str| OutboxRow::new("order", 0).key("k").set("payload", payload);
    world.db.insert_all([row(&Kind::Postgres.dialect().bytes(ORDER)), row("NULL")]).await;
    let arrived = line.wait_arrived("both records", |all| all.len() == 2).await;
    let records: Vec<_> = arrived.iter().map(|it| (&it.body[..], it.is_tombstone)).collect();
    assert_eq!(records, [(ORDER, false), (b"", true)]);
    world.finish().await;
}

async fn the_command_line_sends_bytes_and_tombstones(kind: Kind) {
    let world = World::on(kind).await;
    world.start().await;
    let (manifests, file) = (world.write_manifests(1, 2), world.folder().join("order.bin"));
    std::fs::write(&file, ORDER).unwrap();
    let payload = format!("@{}", file.display());
    for more in [&["--payload", &payload, "--content-type", PROTOBUF][..], &["--tombstone"]] {
        let send = ["send", "order", "--key", "k", "-f", manifests.to_str().unwrap()];
        let (status, out, log) = world.program(&[&send, more].concat()).run(PATIENCE).await;
        assert!(status.success(), "{out}{log}");
    }
    let requests = world.receiver.wait_for(2, PATIENCE).await;
    let sent: Vec<_> = requests.iter().map(|it| (&it.body[..], it.header("content-type"))).collect();
    assert_eq!(sent, [(ORDER, PROTOBUF), (b"", "")]);
    world.finish().await;
}

on_every_database!(the_command_line_sends_bytes_and_tombstones);

#[tokio::test]
async fn a_column_that_is_added_under_a_running_worker_is_read() {
    let world = World::on(Kind::Postgres).await;
    world.migrate().await;
    world.db.execute("ALTER TABLE outbox DROP COLUMN payload_bytes").await;
    world.start().await;
    world.db.insert(OutboxRow::new("order", 0).key("k").payload("null")).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;

    world.db.execute("ALTER TABLE outbox ADD payload_bytes bytea").await;
    world.db.insert(row(&world, "order", ORDER, Some(PROTOBUF))).await;
    let requests = world.receiver.wait_for(2, PATIENCE).await;
    assert_eq!(requests.iter().map(|it| &it.body[..]).collect::<Vec<_>>(), [b"null", ORDER]);
    world.finish().await;
}

#[tokio::test]
async fn what_needs_json_makes_a_dead_letter_that_can_be_shown_and_replayed() {
    let world = World::on(Kind::Sqlite).await;
    let url = world.receiver.url_for("/");
    let world = world
        .destination(
            "changed",
            json!({ "http": { "url": url }, "transform": { "expression": "$", "onError": "Skip" } }),
        )
        .destination("placed", json!({ "http": { "url": format!("{url}{{{{ payload.id }}}}") } }))
        .routes(&[("changed", &["changed"]), ("placed", &["placed"])]);
    let worker = world.start().await;
    let mut ids = Vec::new();
    for (topic, reader) in [("changed", "transform: the transform"), ("placed", "{{ payload.<name> }}")] {
        let id = world.db.insert(row(&world, topic, ORDER, Some(PROTOBUF))).await;
        let error = text(&world.db.wait_outbox(&id, "dead").await, "last_error").to_owned();
        assert!(error.contains(&format!("{reader} needs JSON, but the payload is binary ({PROTOBUF})")), "{error}");
        ids.push(id);
    }
    let shown = worker.get(&format!("/admin/outbox/{}", ids[0])).await.json();
    assert_eq!((&shown["payloadBase64"], &shown["contentType"]), (&json!(BASE64.encode(ORDER)), &json!(PROTOBUF)));
    let page = worker.get(&format!("/console/messages/outbox/{}", ids[0])).await.body;
    assert!(page.contains("08 96 01 12 04 5a 6f c3 ab 1a 02 00 ff") && page.contains(PROTOBUF), "{page}");
    assert!(worker.process.terminate(PATIENCE).await.success());

    let world = world.routes(&[("**", &["receiver"])]);
    let worker = world.start().await;
    assert_eq!(worker.admin("/admin/replay", json!({ "ids": ids })).await.json()["moved"], 2);
    assert!(world.receiver.wait_for(2, PATIENCE).await.iter().all(|request| request.body == ORDER));
    world.finish().await;
}

#[tokio::test]
async fn a_webhook_is_stored_as_bytes_and_needs_the_columns() {
    let http = |name: &str| json!({ "path": format!("/{name}"), "idempotencyKeyHeader": "x-id" });
    let world = World::on(Kind::Sqlite)
        .await
        .source("push", json!({ "payloadFormat": "Bytes", "idempotencyKeyPath": null, "http": http("push") }))
        .source("pull", json!({
            "payloadFormat": "Bytes", "idempotencyKeyPath": null, "http": http("pull"), "consumption": "pull", "topic": null,
        }));
    let worker = world.start().await;
    let post = async |source: &str, content_type: &str| {
        let request = reqwest::Client::new().post(worker.url(&format!("/inbox/{source}")));
        Answered::of(request.header("x-id", "1").header("content-type", content_type).body(ORDER)).await
    };
    assert_eq!(post("push", &"x".repeat(256)).await.status, 400);
    post("push", PROTOBUF).await.accepted();
    let request = &world.receiver.wait_for(1, PATIENCE).await[0];
    assert_eq!((&request.body[..], request.header("content-type")), (ORDER, PROTOBUF));
    post("pull", PROTOBUF).await.accepted();
    let stored = world.db.row("SELECT payload FROM inbox WHERE source = 'pull'").await;
    assert_eq!(stored["payload"], json!({ "contentType": PROTOBUF, "payloadBase64": BASE64.encode(ORDER) }));
    assert!(worker.process.terminate(PATIENCE).await.success());

    world.db.execute("ALTER TABLE inbox DROP COLUMN payload_bytes").await;
    let advice = r#"ALTER TABLE "inbox" ADD "payload_bytes" BLOB"#;
    let worker = world.spawn();
    queuebox_testkit::eventually("the log names the column", PATIENCE, || async {
        worker.process.output().replace('\\', "").contains(advice).then_some(())
    })
    .await;
}
