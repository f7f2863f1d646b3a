//! Several messages in one HTTP request.

use std::{collections::BTreeMap, time::Duration};

use queuebox_testkit::Answer;
use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, on_sqlserver};

async fn with_backlog(world: World, settings: Value, rows: impl IntoIterator<Item = OutboxRow>) -> World {
    let world = world.destination("receiver", settings);
    world.migrate().await;
    world.db.insert_all(rows).await;
    world
}

fn orders(count: i64, keys: i64) -> impl Iterator<Item = OutboxRow> {
    (0..count).map(move |n| OutboxRow::new("order", n).key(&format!("k{}", n % keys)))
}

async fn batches_keep_the_order_through_a_kill_and_a_bad_message(kind: Kind) {
    let settings = json!({ "batch": { "maxMessages": 20 }, "http": { "permanentStatuses": [422] } });
    let world = with_backlog(World::on(kind).await.short_lease(), settings, orders(600, 6)).await;
    let is_bad = |body: &Value| body.as_array().unwrap().iter().any(|it| it["payload"]["n"] == 45);
    world.receiver.answer_with(move |request| {
        Answer::status(if is_bad(&request.json()) { 422 } else { 200 }).after(Duration::from_millis(20))
    });
    let first = world.spawn();
    world.receiver.wait_for(15, PATIENCE).await;
    first.process.kill9().await;
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 599), ("dead", 1)]).await;
    assert_eq!(world.db.count("SELECT count(*) FROM outbox WHERE attempt > 0").await, 1);
    let bodies: Vec<Value> = world.receiver.requests().iter().map(|it| it.json()).filter(|it| !is_bad(it)).collect();
    assert_eq!(bodies.iter().map(|it| it.as_array().unwrap().len()).max(), Some(20));
    let mut last = BTreeMap::new();
    for n in bodies.iter().flat_map(|it| it.as_array().unwrap()).map(|it| it["payload"]["n"].as_i64().unwrap()) {
        let before = last.insert(n % 6, n).unwrap_or(-1);
        assert!(n <= before + 6 || (before, n) == (39, 51), "{n} came after {before}");
    }
    assert!(last.into_values().eq(594..600));
    world.finish().await;
}

on_every_database!(batches_keep_the_order_through_a_kill_and_a_bad_message);
on_sqlserver!(batches_keep_the_order_through_a_kill_and_a_bad_message);

#[tokio::test]
async fn bodies_have_the_chosen_format_on_sqlite() {
    const PAYLOAD: &str = "{\"n\":\n1.10}";
    for (settings, content_type) in [
        (json!({ "batch": {} }), "application/json"),
        (json!({ "batch": { "format": "JsonLines", "element": "Payload" } }), "application/x-ndjson"),
        (json!({ "batch": {}, "cloudEvents": {} }), "application/cloudevents-batch+json"),
    ] {
        let rows: Vec<_> = orders(2, 1).map(|row| row.payload(PAYLOAD).headers(json!({ "Tenant": "a" }))).collect();
        let (id, payload) = (rows[1].id.clone(), serde_json::from_str::<Value>(PAYLOAD).unwrap());
        let world = with_backlog(World::on(Kind::Sqlite).await, settings, rows).await;
        world.start().await;
        let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
        assert_eq!(request.header("content-type"), content_type);
        assert!(!request.headers.contains_key("x-message-id") && !request.headers.contains_key("tenant"));
        match content_type {
            "application/json" => assert_eq!(
                request.json()[1],
                json!({ "id": id, "topic": "order", "key": "k0", "headers": { "Tenant": "a" }, "payload": payload })
            ),
            "application/x-ndjson" => assert_eq!(request.text(), "{\"n\": 1.10}\n".repeat(2)),
            _ => assert_eq!((&request.json()[1]["id"], &request.json()[1]["data"]), (&json!(id), &payload)),
        }
        world.finish().await;
    }
}

#[tokio::test]
async fn url_and_size_hold_after_a_transform_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let settings = json!({
        "batch": { "element": "Payload", "maxBytes": "4Ki" },
        "http": { "url": world.receiver.url_for("/{{ key }}/{{ payload.part }}") },
        "transform": { "expression": "{'key': $key, 'part': $floor(n / 25), 'fill': $pad('', 900)}", "timeout": "10s" },
    });
    let world = with_backlog(world, settings, orders(60, 2)).await;
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 60)]).await;
    assert!(world.receiver.count() < 50);
    for request in world.receiver.requests() {
        assert!(request.body.len() <= 4096);
        for element in request.json().as_array().unwrap() {
            assert_eq!(request.path(), format!("/{}/{}", element["key"].as_str().unwrap(), element["part"]));
        }
    }
    world.finish().await;
}

#[tokio::test]
async fn a_transform_shapes_the_whole_body_on_sqlite() {
    const ACTION: &str = "{\"index\":{\"_id\":\"k0\"}}\n1\n";
    for (format, expression, expected) in [
        ("JsonArray", r#"{"events": [$.payload]}"#, [r#"{"events":[1,1]}"#, r#"{"events":[1]}"#]),
        ("JsonLines", r#"$.$append({"index": {"_id": key}}, payload)"#, [&ACTION.repeat(2), ACTION]),
        ("JsonLines", "payload", ["1\n1\n", "1\n"]),
    ] {
        let transform = json!({ "expression": expression, "timeout": "10s" });
        let settings = json!({ "batch": { "maxMessages": 2, "format": format, "transform": transform } });
        let world = with_backlog(World::on(Kind::Sqlite).await, settings, orders(3, 1).map(|it| it.payload("1"))).await;
        world.start().await;
        let requests = world.receiver.wait_for(2, PATIENCE).await;
        assert_eq!([requests[0].text(), requests[1].text()], expected);
        world.finish().await;
    }
}

#[tokio::test]
async fn a_message_that_fails_the_transform_of_its_batch_fails_alone_on_sqlite() {
    let expression = "3 in payload.n ? $error('no') : 6 in payload.n ? mistyped : $";
    let settings =
        json!({ "batch": { "transform": { "expression": expression, "timeout": "10s", "onError": "Dead" } } });
    let world = with_backlog(World::on(Kind::Sqlite).await, settings, orders(10, 10)).await;
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 8), ("dead", 2)]).await;
    assert_eq!(world.db.count("SELECT count(*) FROM outbox WHERE last_error LIKE 'transform: batch.%'").await, 2);
    world.finish().await;
}

#[tokio::test]
async fn too_large_a_response_makes_later_requests_smaller_on_sqlite() {
    let settings = json!({ "batch": { "maxMessages": 10 }, "http": { "successWhen": "$status = 200" } });
    let world = with_backlog(World::on(Kind::Sqlite).await, settings, orders(40, 1)).await;
    let size = |body: Value| body.as_array().unwrap().len();
    world.receiver.answer_with(move |request| Answer::status(200).body("x".repeat(size(request.json()) * 150_000)));
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 40)]).await;
    assert_eq!(world.receiver.requests().iter().map(|it| size(it.json())).sum::<usize>(), 50);
    world.finish().await;
}
