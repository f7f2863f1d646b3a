//! D25: numbers go through a double.

use queuebox_testkit::numbers::{self, same_number};
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World, number, on_every_database, text};

const BODY: &str = r#"{"id":"h1","big":12345678901234567890,"u":18446744073709551615,"i":-9223372036854775808,"dec":0.12345678901234567890123,"money":1.10}"#;

async fn digits_arrive_as_they_were(kind: Kind) {
    let world = World::on(kind).await.source("shop", json!({ "idempotencyKeyPath": "$.big" }));
    let worker = world.start().await;
    worker.post("shop", BODY).await.accepted();
    let row = world.db.row("SELECT idempotency_key FROM inbox").await;
    assert_eq!(text(&row, "idempotency_key"), "12345678901234567890");
    world.receiver.wait_for(1, PATIENCE).await;
    world.db.insert(OutboxRow::new("order", 1).payload(BODY)).await;
    for request in world.receiver.wait_for(2, PATIENCE).await {
        let body = request.text();
        for digits in [
            "12345678901234567890",
            "18446744073709551615",
            "-9223372036854775808",
            "0.12345678901234567890123",
            "1.10",
        ] {
            assert!(body.contains(digits), "{digits} in {body}");
        }
    }
    world.finish().await;
}

/// The stages of a webhook, a route and a Destination each copy all numbers, and remove another field.
async fn generated_numbers_arrive_with_their_digits(kind: Kind) {
    let copying = json!({ "expression": "$ ~> |$|{}, ['card']|", "timeout": "10s" });
    let routes = json!([{ "topics": ["**"], "destinations": ["receiver"], "transform": copying }]);
    let world = World::on(kind)
        .await
        .relay(json!({ "routes": routes }))
        .source("plain", json!({ "aggregateIdExpression": "'order-' & big" }))
        .source("shaped", json!({ "transform": copying }))
        .destination("receiver", json!({ "transform": copying }));
    let worker = world.start().await;
    let numbers = numbers::generate(kind as u64, 240);
    // A single number decides alone how its message is stored.
    let (single, together) = numbers.split_at(40);
    let lists: Vec<&[String]> = single.chunks(1).chain([together]).collect();
    for (id, list) in lists.iter().enumerate() {
        let body = format!(r#"{{"id":{id},"big":820982911946154508,"card":"4111","all":[{}]}}"#, list.join(","));
        worker.post("plain", &body).await.accepted();
        worker.post("shaped", &body).await.accepted();
        world.db.insert(OutboxRow::new("order", 1).payload(&body)).await;
    }
    for request in world.receiver.wait_for(3 * lists.len(), PATIENCE).await {
        let body = request.json();
        let (sent, arrived) = (lists[number(&body, "id") as usize], body["all"].as_array().unwrap());
        assert_eq!((arrived.len(), body.get("card")), (sent.len(), None));
        for (sent, arrived) in sent.iter().zip(arrived) {
            assert!(same_number(sent, &arrived.to_string()), "{sent} became {arrived}");
        }
        if request.header("x-source") == "plain" {
            assert_eq!(request.header("x-message-key"), "order-820982911946154508");
        }
    }
    world.finish().await;
}

on_every_database!(digits_arrive_as_they_were, generated_numbers_arrive_with_their_digits);
