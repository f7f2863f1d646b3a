//! The guide's steps for restoring a backup.

use std::collections::BTreeSet;

use queuebox_testkit::{self as testkit, Process};
use serde_json::json;

use super::{
    cancel::fanning_out,
    endpoints::{add, message, with_printed_table},
};
use crate::support::{Kind, OutboxRow, PATIENCE, World};

async fn back_up(world: &World) -> String {
    let dump = Process::program(testkit::on_path("pg_dump").unwrap()).args(["--clean", &world.db.address]);
    let (status, script, log) = dump.run(PATIENCE).await;
    assert!(status.success(), "{log}");
    script
}

/// The field `n` and the inserted id of each message that has arrived at a path.
fn arrived(world: &World, path: &str) -> Vec<(i64, String)> {
    let requests = world.receiver.requests().into_iter().filter(|request| request.path() == path);
    requests.map(|it| (it.json()["n"].as_i64().unwrap(), it.header("x-original-message-id").to_owned())).collect()
}

/// Between backup and restore, `receiver` gets two messages, `other` is paused, and a webhook comes in.
#[tokio::test]
async fn each_receiver_gets_each_message_once_after_the_steps_on_postgres() {
    let world = fanning_out(Kind::Postgres).await.source("tasks", json!({ "consumption": "pull", "topic": null }));
    let db = &world.db;
    let scheduled = OutboxRow::new("order", 3).set("scheduled_at", &db.in_seconds(3600));
    db.insert_all([OutboxRow::new("order", 1).key("k"), OutboxRow::new("order", 2).key("k"), scheduled]).await;
    world.printed(&["pause", "other"]).await;
    let backup = back_up(&world).await;
    let worker = world.start().await;
    worker.post("tasks", r#"{"id": "1"}"#).await.accepted();
    world.receiver.wait_for(2, PATIENCE).await;

    assert!(worker.process.terminate(PATIENCE).await.success());
    world.psql(&backup).await.unwrap();
    world.printed(&["pause", "receiver"]).await;
    let [(_, first), (_, second)] = arrived(&world, "/events").try_into().unwrap();
    world.printed(&["cancel", "--destination", "receiver", "--id", &first, "--id", &second]).await;
    let worker = world.start().await;
    for destination in ["receiver", "other"] {
        world.printed(&["resume", destination]).await;
    }
    worker.post("tasks", r#"{"id": "1"}"#).await.accepted();

    // It is the last of its key, so nothing that was left for the key can follow it.
    db.insert(OutboxRow::new("order", 4).key("k")).await;
    world.receiver.wait_for(6, PATIENCE).await;
    for path in ["/events", "/other"] {
        assert_eq!(Vec::from_iter(arrived(&world, path).into_iter().map(|(n, _)| n)), [1, 2, 4], "{path}");
    }
    db.wait_states("outbox", &[("sent", 7), ("dead", 2), ("pending", 1)]).await;
    assert_eq!(db.count("SELECT count(*) FROM inbox").await, 1);
    world.finish().await;
}

/// The backup has a worker whose lease has ended, like a crash, and messages that have no copies yet.
#[tokio::test]
async fn copies_have_the_same_ids_after_a_restore_on_postgres() {
    let world = with_printed_table(fanning_out(Kind::Postgres).await).await;
    let world = world.routes(&[("invoice", &["receiver", "other"]), ("**", &["receiver", "other", "customers"])]);
    add(&world, "7", "acme").await;
    let worker = world.start().await;
    world.spread_over(1).await;
    worker.process.pause();
    world.db.insert_all((0..10).map(|n| message("acme", n))).await;
    let only_for_two = world.db.insert(OutboxRow::new("invoice", 10)).await;
    let backup = back_up(&world).await;
    worker.process.cont();
    world.db.wait_states("outbox", &[("sent", 43)]).await;
    assert!(worker.process.terminate(PATIENCE).await.success());

    world.psql(&backup).await.unwrap();
    // A worker that has just started has recorded nothing about its lanes.
    world.db.execute("UPDATE queuebox_worker SET lease_expires_at = now(), health = '{}'").await;
    world.printed(&["cancel", "--destination", "other", "--id", &only_for_two]).await;
    world.start().await;
    let requests = world.receiver.wait_for(63, PATIENCE).await;
    let id = |it: &testkit::Recorded| format!("{}{}", it.header("x-message-id"), it.header("webhook-id"));
    assert_eq!(BTreeSet::from_iter(requests.iter().map(id)).len(), 32);
    world.finish().await;
}
