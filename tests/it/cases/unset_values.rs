//! What applications and ORMs write for a value that nobody set: NULL, 0, `null` and `[]`.

use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World, on_postgres, text};

async fn only_rows_without_a_message_are_dead(kind: Kind) {
    let world = World::on(kind).await;
    world.migrate().await;
    let columns = ["topic", "payload", "headers", "scheduled_at"].map(|column| format!("ALTER {column} DROP NOT NULL"));
    world.db.execute(&format!("ALTER TABLE outbox {}", columns.join(", "))).await;
    let worker = world.start().await;
    let row = |n: i64| OutboxRow::new("order", n).key("a");
    let mut rows = vec![
        row(1).set("headers", "NULL"),
        row(0).set("payload", "NULL"),
        row(2).headers(json!(null)),
        row(0).set("topic", "NULL"),
        row(3).set("scheduled_at", "NULL"),
        row(4).headers(json!([])),
    ];
    rows.extend((0..20).map(|n| row(0).key(&format!("null-{n}")).set("payload", "NULL")));
    rows.extend((0..20).map(|n| row(4).key(&format!("good-{n}"))));
    let ids = world.db.insert_all(rows).await;

    world.db.wait_states("outbox", &[("sent", 24), ("dead", 22)]).await;
    let requests = world.receiver.wait_for(24, PATIENCE).await;
    let of_a = requests.iter().filter(|request| request.header("x-message-key") == "a");
    assert_eq!(of_a.map(|request| request.json()["n"].clone()).collect::<Vec<_>>(), [1, 2, 3, 4]);
    for (place, reason) in [(1, "the payload is NULL"), (3, "topic is")] {
        let dead = world.db.outbox(&ids[place]).await;
        assert!(text(&dead, "last_error").contains(reason), "{dead:#}");
    }
    assert_eq!(worker.get("/admin/outbox").await.json()["items"].as_array().map(Vec::len), Some(22));
    world.finish().await;
}

on_postgres!(only_rows_without_a_message_are_dead);
