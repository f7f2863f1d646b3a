//! A wrong backlog is stopped: by `queuebox cancel`, by SQL, or by a route.

use queuebox_testkit::{Browser, eventually};
use serde_json::json;

use super::{
    endpoints::{add, message, numbers_at, wait_count, with_printed_table},
    hold_key::dead_letters,
    pull::{claim, receive, settle},
};
use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, on_sqlserver};

/// Runs a command. Returns its exit code and all that it printed.
pub async fn run(world: &World, words: &str) -> (i32, String) {
    let manifests = world.write_manifests(1, 2);
    let words: Vec<&str> = words.split(' ').chain(["-f", manifests.to_str().unwrap()]).collect();
    let (status, out, log) = world.program(&words).run(PATIENCE).await;
    (status.code().unwrap(), format!("{out}{log}"))
}

async fn says(world: &World, words: &str, expected: &str) {
    let (code, said) = run(world, words).await;
    assert!(code == 0 && said.contains(expected), "{words}: {said}");
}

/// Every message goes to `receiver` and to `other`.
pub async fn fanning_out(kind: Kind) -> World {
    let world = World::on(kind).await;
    let other = json!({ "http": { "url": world.receiver.url_for("/other") } });
    let world = world.destination("other", other).routes(&[("**", &["receiver", "other"])]);
    world.migrate().await;
    world
}

fn arrived(world: &World, topic: &str) -> usize {
    world.receiver.requests().iter().filter(|request| request.header("x-topic") == topic).count()
}

async fn backlog_of_slow_receivers_stops(kind: Kind) {
    let slow = json!({ "limits": { "requestsPerSecond": 1 }, "onDeadLetter": "HoldKey" });
    let world = fanning_out(kind).await.destination("receiver", slow.clone()).destination("other", slow);
    let workers = [world.start().await, world.start().await];
    let row = |n| OutboxRow::new(["wrong", "deleted"][n as usize % 2], n).key(&format!("k{}", n % 50));
    world.db.insert_all((0..200).map(row)).await;
    world.db.wait_row("SELECT count(*) AS n FROM outbox", |row| row["n"] == 600).await;
    world.receiver.wait_for(2, PATIENCE).await;
    let delete = async || world.db.try_execute("DELETE FROM outbox WHERE topic = 'deleted'").await.ok();
    eventually("the DELETE meets no deadlock", PATIENCE, delete).await;
    says(&world, "cancel --topic wro*", "messages cancelled").await;
    let before = world.receiver.count();
    // They come last in their lines, and a cancelled message does not hold their key.
    world.db.insert(OutboxRow::new("right", 1).key("k0")).await;
    world
        .db
        .wait_row("SELECT count(*) AS n FROM outbox WHERE topic = 'right' AND state = 'sent'", |row| row["n"] == 3)
        .await;
    // Each worker may have had a request to each destination on its way.
    assert!(world.receiver.count() <= before + 2 + 4);
    for worker in workers {
        assert!(!worker.process.output().contains("delivered twice"));
        assert_eq!(worker.metric("queuebox_outbox_messages_dead", &[]).await, Some(0.0));
    }
    world.finish().await;
}

async fn one_destination_is_cancelled_and_replayed(kind: Kind) {
    let world = fanning_out(kind).await;
    let later = OutboxRow::new("later", 3).set("scheduled_at", &world.db.in_seconds(3600));
    let ids =
        world.db.insert_all([OutboxRow::new("order", 1).key("k"), OutboxRow::new("order", 2).key("k"), later]).await;
    for words in ["cancel", "cancel --all --key k"] {
        assert_eq!(run(&world, words).await.0, 2, "{words}");
    }
    says(&world, "cancel --key K --dry-run", "No waiting message matches").await;
    says(&world, "cancel --all --dry-run", "3 messages with 1 key would be cancelled").await;
    says(&world, "cancel --destination other", "3 messages cancelled").await;
    let worker = world.start().await;
    world.db.wait_states("outbox", &[("sent", 5), ("dead", 3), ("pending", 1)]).await;
    assert!(world.receiver.requests().iter().all(|request| request.path() != "/other"));
    dead_letters(&world, &["replay", "--code", "cancelled", "--key", "k"]).await;
    let deleted = worker.admin("/admin/outbox/cancel", json!({ "ids": [ids[2]], "delete": true })).await;
    assert_eq!(deleted.json(), json!({ "cancelled": 1 }));
    world.db.wait_states("outbox", &[("sent", 7), ("dead", 1)]).await;
    let numbers: Vec<_> = world.receiver.requests().iter().map(|request| request.json()["n"].clone()).collect();
    assert_eq!(numbers, [1, 2, 1, 2]);
    world.finish().await;
}

async fn pull_messages_are_cancelled_in_any_state(kind: Kind) {
    let world = fanning_out(kind).await.source("tasks", json!({ "consumption": "pull", "topic": null }));
    let db = &world.db;
    receive(db, "tasks", &["retrying", "running", "retrying"].map(Some)).await;
    let rows = claim(db, "tasks", 9).await;
    settle(db, "hold", &rows[0]).await;
    says(&world, "cancel --table inbox --source tasks", "3 messages cancelled").await;
    assert_eq!(settle(db, "retry", &rows[1]).await, 0, "its handler is rolled back");
    assert!(claim(db, "tasks", 9).await.is_empty());
    dead_letters(&world, &["replay", "--table", "inbox", "--code", "cancelled"]).await;
    assert_eq!(claim(db, "tasks", 9).await.len(), 2);
    world.finish().await;
}

on_every_database!(
    backlog_of_slow_receivers_stops,
    one_destination_is_cancelled_and_replayed,
    pull_messages_are_cancelled_in_any_state
);
on_sqlserver!(
    backlog_of_slow_receivers_stops,
    one_destination_is_cancelled_and_replayed,
    pull_messages_are_cancelled_in_any_state
);

/// No worker has added the hyphens yet.
#[tokio::test]
async fn id_of_32_digits_is_cancelled_on_mysql() {
    let world = fanning_out(Kind::Mysql).await;
    world.db.execute("INSERT INTO outbox (id, topic, payload) VALUES (REPLACE(UUID(), '-', ''), 'order', '1')").await;
    says(&world, "cancel --destination other", "1 message cancelled").await;
    world.finish().await;
}

#[tokio::test]
async fn new_drop_routes_stop_waiting_copies_on_sqlite() {
    let paused = |world: World, is: bool| {
        world.destination("receiver", json!({ "paused": is })).destination("other", json!({ "paused": is }))
    };
    let world = paused(fanning_out(Kind::Sqlite).await, true);
    world
        .db
        .insert_all([("wrong", 1), ("order", 2), ("order", 3)].map(|(topic, n)| OutboxRow::new(topic, n).key("k")))
        .await;
    let worker = world.start().await;
    world.db.wait_states("outbox", &[("sent", 3), ("pending", 6)]).await;
    worker.process.terminate(PATIENCE).await;
    let world = paused(world, false).relay(json!({ "routes": [
        { "topics": ["wrong"], "drop": true },
        { "topics": ["**"], "when": "n = 2", "drop": true },
        { "topics": ["**"], "destinations": ["receiver", "other"] },
    ] }));
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 5), ("dead", 4)]).await;
    assert_eq!([arrived(&world, "wrong"), arrived(&world, "order")], [0, 2]);
    world.finish().await;
}

#[tokio::test]
async fn messages_of_another_relay_cause_a_warning_on_sqlite() {
    const WARNING: &str = "/production, and Relay";
    let world = World::on(Kind::Sqlite).await.named("production");
    world.start().await.process.terminate(PATIENCE).await;
    let reminder = OutboxRow::new("reminder", 1).set("scheduled_at", &world.db.in_seconds(3600));
    world.db.insert(reminder.set("created_at", &world.db.in_seconds(-60))).await;
    assert!(!run(&world, "doctor").await.1.contains("last served"));
    std::fs::remove_dir_all(world.write_manifests(1, 2)).unwrap();
    let world = world.named("staging");
    says(&world, "doctor", WARNING).await;
    world.start().await.process.wait_output(WARNING, PATIENCE).await;
    says(&world, "doctor", WARNING).await;
    says(&world, "cancel --all --delete", "1 message cancelled and deleted").await;
    assert!(!run(&world, "doctor").await.1.contains("last served"));
    world.finish().await;
}

#[tokio::test]
async fn the_console_cancels_after_a_preview() {
    let world = fanning_out(Kind::Sqlite).await.relay(json!({ "admin": null }));
    let later = |topic| OutboxRow::new(topic, 1).set("scheduled_at", &world.db.in_seconds(3600));
    world.db.insert_all(["wrong", "wrong", "right"].map(later)).await;
    world.db.insert(later("wrong").set("state", "'dead'")).await;
    let worker = world.start().await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/messages?state=waiting")).await;
    browser.press("Cancel waiting messages…").await;
    browser.sees("Topic or pattern").await;
    browser.wait("the field", "document.querySelector('[name=topic]').value = 'wrong'").await;
    browser.press("Show").await;
    browser.press("Cancel 2 messages").await;
    browser.sees("2 messages cancelled").await;
    browser.sees("Not stopped: 1 dead letter").await;
    world.db.wait_states("outbox", &[("dead", 3), ("pending", 1)]).await;
    world.finish().await;
}

#[tokio::test]
async fn missed_copies_are_cancelled_and_the_rest_is_named_on_sqlite() {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    add(&world, "1", "a").await;
    world.db.execute(&format!("UPDATE hooks SET disabled_at = {}", world.db.in_seconds(0))).await;
    let without_tenant = OutboxRow::new("order.paid", 3).key("k1");
    let later = |row: OutboxRow| row.set("scheduled_at", &world.db.in_seconds(3600));
    // The last message goes to a Destination without endpoints.
    world
        .db
        .insert_all([
            message("a", 1),
            message("a", 2),
            without_tenant,
            later(message("a", 4)),
            later(OutboxRow::new("disabled", 5)),
        ])
        .await;
    let worker = world.start().await;
    wait_count(&world, "outbox WHERE state = 'dead'", 3).await;

    let warning = "Not stopped: 1 waiting message without copies";
    says(&world, "cancel --endpoint 1 --dry-run", warning).await;
    assert!(worker.get("/console/cancel?endpoint=1").await.body.contains(warning));
    let cancelled = worker.admin("/admin/outbox/cancel", json!({ "key": "k1" })).await;
    assert_eq!(cancelled.json(), json!({ "cancelled": 1, "notStopped": { "deadLetters": 1, "withoutCopies": 0 } }));

    world.db.execute("UPDATE hooks SET disabled_at = NULL").await;
    says(&world, "dead-letters replay --endpoint 1", "Skipped 1 cancelled").await;
    world.receiver.wait_for(1, PATIENCE).await;
    assert_eq!(numbers_at(&world, "1"), [2]);
    world.finish().await;
}
