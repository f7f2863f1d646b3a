//! `maxAge` of a Destination.

use serde_json::json;

use super::{
    cancel::{fanning_out, run},
    hold_key::dead_letters,
};
use crate::support::{Kind, OutboxRow, on_every_database, on_sqlserver};

async fn old_messages_expire_during_a_pause_and_are_replayed(kind: Kind) {
    let world = fanning_out(kind).await.destination("other", json!({ "maxAge": "1h" }));
    let (db, long_ago) = (&world.db, world.db.in_seconds(-7200));
    assert_eq!(run(&world, "pause other").await.0, 0);
    // The last two were scheduled long ago, but have only just come due.
    let due_at = |n| if n < 8 { long_ago.clone() } else { db.in_seconds(-1) };
    let row = |n| {
        OutboxRow::new("order", n)
            .key(&format!("k{}", n % 4))
            .set("created_at", &long_ago)
            .set("scheduled_at", &due_at(n))
    };
    db.insert_all((0..10).map(row)).await;
    let (worker, _second) = (world.start().await, world.start().await);
    db.wait_states("outbox", &[("sent", 20), ("dead", 8), ("pending", 2)]).await;
    assert_eq!(worker.metric("queuebox_outbox_messages_dead", &[]).await, Some(0.0));
    dead_letters(&world, &["replay", "--code", "expired"]).await;
    assert_eq!(run(&world, "resume other").await.0, 0);
    db.wait_states("outbox", &[("sent", 30)]).await;
    world.finish().await;
}

async fn retries_expire_and_release_their_keys(kind: Kind) {
    let world = fanning_out(kind).await.routes(&[("**", &["other"])]).destination("other", json!({ "maxAge": "1h" }));
    let (db, long_ago) = (&world.db, world.db.in_seconds(-7200));
    for (key, due_in) in [("due", 0), ("later", 3600)] {
        let retry = OutboxRow::new("order", 1).key(key).set("attempt", "1").set("scheduled_at", &db.in_seconds(due_in));
        db.insert_all([
            retry.set("created_at", &long_ago).set("first_due_at", &long_ago),
            OutboxRow::new("order", 2).key(key),
        ])
        .await;
    }
    world.start().await;
    db.wait_states("outbox", &[("sent", 2), ("dead", 2)]).await;
    assert!(world.receiver.requests().iter().all(|request| request.json()["n"] == 2));
    world.finish().await;
}

on_every_database!(old_messages_expire_during_a_pause_and_are_replayed, retries_expire_and_release_their_keys);
on_sqlserver!(old_messages_expire_during_a_pause_and_are_replayed, retries_expire_and_release_their_keys);

#[tokio::test]
async fn max_age_without_its_column_is_refused_on_sqlite() {
    let world = fanning_out(Kind::Sqlite).await.destination("other", json!({ "maxAge": "1h" }));
    world.db.execute("ALTER TABLE outbox DROP COLUMN first_due_at").await;
    let worker = world.spawn();
    worker.process.wait_output("Destination other has maxAge", crate::support::PATIENCE).await;
    let (_, said) = run(&world, "doctor").await;
    world.db.execute(said.split_once("add it with: ").unwrap().1.lines().next().unwrap()).await;
    assert!(!run(&world, "doctor").await.1.contains("maxAge;"));
}

#[tokio::test]
async fn condition_that_reads_the_clock_causes_a_warning_on_sqlite() {
    let when = "$millis () - $toMillis($timestamp) < 5000";
    let routes = json!([{ "topics": ["**"], "when": when, "destinations": ["receiver", "other"] }]);
    let world = fanning_out(Kind::Sqlite).await.relay(json!({ "routes": routes }));
    let (code, said) = run(&world, "check").await;
    assert!(code == 0 && said.contains("reads the clock"), "{said}");
    world.finish().await;
}
