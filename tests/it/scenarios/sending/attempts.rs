//! Which responses use the attempts of a message.

use queuebox_testkit::Answer;
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World, number, on_every_database};

/// Its messages have three attempts, and short pauses between them.
async fn impatient(kind: Kind) -> World {
    let outbox = json!({ "maxAttempts": 3, "backoff": { "initial": "20ms", "max": "50ms" } });
    let world = World::on(kind).await.relay(json!({ "outbox": outbox }));
    world.destination("receiver", json!({ "breaker": { "openFor": "100ms" } }))
}

#[tokio::test]
async fn the_only_key_waits_for_a_gateway_a_login_or_a_limit_on_sqlite() {
    let world = impatient(Kind::Sqlite).await;
    world.start().await;
    for (round, status) in (1..).zip([503, 502, 404, 401, 429]) {
        world.receiver.clear();
        world.receiver.answer_always(Answer::status(status));
        world.db.insert_all((1..=2).map(|n| OutboxRow::new("order", n).key("k"))).await;
        let tries = world.receiver.wait_for(6, PATIENCE).await;
        assert!(tries.iter().all(|request| request.json()["n"] == 1), "{status}");
        world.receiver.answer_always(Answer::ok());
        world.db.wait_states("outbox", &[("sent", round * 2)]).await;
    }
    world.finish().await;
}

#[tokio::test]
async fn such_a_response_counts_once_another_message_is_accepted_on_sqlite() {
    let world = impatient(Kind::Sqlite).await;
    world.receiver.answer_with(|request| Answer::status(if request.json()["n"] == 1 { 404 } else { 200 }));
    world.start().await;
    let bad = world.db.insert(OutboxRow::new("order", 1).key("k")).await;
    world.receiver.wait_for(6, PATIENCE).await;
    world.db.insert(OutboxRow::new("order", 2).key("other")).await;
    assert_eq!(number(&world.db.wait_outbox(&bad, "dead").await, "attempt"), 3);
    world.finish().await;
}

#[tokio::test]
async fn not_found_counts_for_a_url_with_placeholders_on_sqlite() {
    let world = impatient(Kind::Sqlite).await;
    let url = world.receiver.url_for("/orders/{{ key }}");
    let world = world.destination("receiver", json!({ "http": { "url": url } }));
    world.receiver.answer_always(Answer::status(404));
    world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1).key("k")).await;
    world.db.wait_outbox(&id, "dead").await;
    assert_eq!(world.receiver.count(), 3);
    world.finish().await;
}

/// So many failures open the breaker.
#[tokio::test]
async fn other_responses_count_against_the_limit_of_a_row_in_an_outage_on_sqlite() {
    let world = impatient(Kind::Sqlite).await;
    world.receiver.answer_always(Answer::status(500));
    world.start().await;
    world.db.insert_all((0..12).map(|n| OutboxRow::new("order", n).key(&n.to_string()).max_attempts(4))).await;
    world.db.wait_states("outbox", &[("dead", 12)]).await;
    assert_eq!(world.receiver.count(), 48);
    world.finish().await;
}

async fn a_limit_of_zero_is_unset(kind: Kind) {
    let world = impatient(kind).await;
    world.receiver.answer_always(Answer::status(500));
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1).max_attempts(0)).await;
    assert_eq!(number(&world.db.wait_outbox(&id, "dead").await, "attempt"), 3);
    let shown = worker.get(&format!("/admin/outbox/{id}")).await;
    assert_eq!(shown.json()["maxAttempts"], 3, "{shown:?}");
    world.finish().await;
}

on_every_database!(a_limit_of_zero_is_unset);
