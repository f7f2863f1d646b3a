//! `maxAge` of a Destination.

use serde_json::json;

use super::{
    cancel::{fanning_out, run},
    causes::said,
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

async fn expired_messages_that_hold_a_key_alert_and_are_replayed_only_by_name(kind: Kind) {
    let world = fanning_out(kind)
        .await
        .destination("receiver", json!({ "maxAge": "1h" }))
        .destination("other", json!({ "maxAge": "1h", "onDeadLetter": "HoldKey" }));
    let long_ago = world.db.in_seconds(-7200);
    let old = |n| OutboxRow::new("order", n).set("created_at", &long_ago).set("scheduled_at", &long_ago);
    // Of the six copies, only the two with a key for `other` hold anything.
    world.db.insert_all([old(0), old(1).key("k"), old(2).key("l")]).await;
    let worker = world.start().await;
    world.db.wait_states("outbox", &[("sent", 3), ("dead", 6)]).await;
    said(&world, &worker, "explain", &["2 expired messages block their keys"]).await;
    assert_eq!(worker.metric("queuebox_outbox_messages_dead", &[]).await, Some(2.0));
    let page = worker.get("/console/dead-letters").await.body;
    assert!(page.contains("Not delivered") && !page.contains("Send all again"), "{page}");

    world.db.insert_all([OutboxRow::new("order", 3).key("k"), OutboxRow::new("order", 4).key("l")]).await;
    let printed = dead_letters(&world, &["replay", "--topic", "order"]).await;
    for part in ["0 messages moved", "Skipped 6", r#"2 keys stay held by expired messages: "k", "l"."#] {
        assert!(printed.contains(part), "{printed}");
    }
    let response = worker.admin("/admin/replay", json!({ "topic": "order", "dryRun": true })).await.json();
    assert_eq!(response["heldKeys"], json!({ "count": 2, "sample": ["k", "l"] }), "{response}");
    let page = worker.get("/console/dead-letters/replay?table=outbox&destination=other").await.body;
    assert!(page.contains("2 keys stay held"), "{page}");

    for (verb, key, sent) in [("replay", "k", 9), ("discard", "l", 10)] {
        assert!(
            printed.contains(&format!("dead-letters {verb} --code expired --key KEY --destination NAME")),
            "{printed}"
        );
        dead_letters(&world, &[verb, "--code", "expired", "--destination", "other", "--key", key]).await;
        world.db.wait_row("SELECT count(*) AS n FROM outbox WHERE state = 'sent'", |row| row["n"] == sent).await;
    }
    let held = world.receiver.requests().into_iter().filter(|request| request.path() == "/other");
    assert_eq!(Vec::from_iter(held.map(|request| request.json()["n"].clone())), [1, 3, 4]);
    // The first cause is now the count of the dead letters that hold nothing.
    said(&world, &worker, "explain", &["1. 4 dead letters"]).await;
    worker.wait_metric("queuebox_outbox_messages_dead", &[], |count| count == 0.0).await;
    world.finish().await;
}

on_every_database!(
    expired_messages_that_hold_a_key_alert_and_are_replayed_only_by_name,
    old_messages_expire_during_a_pause_and_are_replayed,
    retries_expire_and_release_their_keys
);
on_sqlserver!(
    expired_messages_that_hold_a_key_alert_and_are_replayed_only_by_name,
    old_messages_expire_during_a_pause_and_are_replayed,
    retries_expire_and_release_their_keys
);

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
