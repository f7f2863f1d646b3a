//! Batches change nothing for the consumers of a Kafka topic.

use serde_json::json;

use crate::{
    brokers::{Broker, BrokerKind},
    support::{Kind, OutboxRow, World},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_message_is_its_own_event_and_a_dead_letter_holds_its_key_on_postgres() {
    let line = Broker::shared(BrokerKind::Kafka).await.line_limited(1, Some(20_000)).await;
    let world = World::on(Kind::Postgres)
        .await
        .destination("out", line.as_destination())
        .destination("out", json!({ "cloudEvents": {}, "onDeadLetter": "HoldKey" }))
        .routes(&[("**", &["out"])]);
    world.start().await;
    let payload = |n| json!("x".repeat(if n == 40 { 30_000 } else { n })).to_string();
    let mut ids =
        world.db.insert_all((0..50).map(|n| OutboxRow::new("order", 0).key("held").payload(&payload(n)))).await;
    world.db.wait_outbox(&ids[40], "dead").await;
    ids.truncate(40);
    ids.extend(world.db.insert_all((0..5).map(|n| OutboxRow::new("order", n).key("other"))).await);
    world.db.wait_states("outbox", &[("sent", 45), ("dead", 1), ("pending", 9)]).await;
    assert_eq!(world.db.count("SELECT count(*) AS n FROM outbox WHERE attempt > 0").await, 1);

    let (mut log, mut seen) = (line.arrived().await, std::collections::HashSet::new());
    log.retain(|record| seen.insert(record.headers["ce_id"].clone()));
    assert_eq!(Vec::from_iter(log.iter().map(|record| record.headers["ce_id"].clone())), ids);
    assert_eq!((&*log[7].body, &*log[7].headers["content-type"]), (payload(7).as_bytes(), "application/json"));
    world.finish().await;
}
