//! `onDeadLetter: HoldKey`: the rest of an order waits until a user has corrected or discarded its dead letter.

use queuebox_testkit::{self as testkit, Answer};
use serde_json::{Value, json};

use super::causes::said;
use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, on_postgres, on_sqlserver};

/// The output of `queuebox dead-letters`.
pub async fn dead_letters(world: &World, arguments: &[&str]) -> String {
    let manifests = world.write_manifests(1, 2);
    let arguments = [&["dead-letters"], arguments, &["-f", manifests.to_str().unwrap()]].concat();
    let (status, out, log) = world.program(&arguments).run(PATIENCE).await;
    assert!(status.success(), "{out}{log}");
    out
}

/// The numbers of the messages of a key that came to a path, refused ones too.
fn requests(world: &World, path: &str, key: &str) -> Vec<i64> {
    let all = world.receiver.requests();
    let of_key = all.iter().filter(|request| request.path() == path && request.header("x-message-key") == key);
    of_key.map(|request| request.json()["n"].as_i64().unwrap()).collect()
}

async fn wait_requests(world: &World, path: &str, key: &str, expected: &[i64]) {
    let enough = || async { Some(requests(world, path, key)).filter(|found| found.len() >= expected.len()) };
    assert_eq!(testkit::eventually(&format!("{expected:?} of {key}"), PATIENCE, enough).await, expected, "{path}");
}

fn message(topic: &str, key: &str, n: i64) -> OutboxRow {
    let sku = if n == 2 { "?" } else { "A-1" };
    OutboxRow::new(topic, n).key(key).payload(&json!({ "n": n, "sku": sku }).to_string())
}

/// Orders go to `destinations`, of which `receiver` holds keys. Notes go to `notes`, which doesn't.
async fn correct_an_order(kind: Kind, destinations: &[&str]) {
    let world = World::on(kind).await;
    let to = |path| json!({ "url": world.receiver.url_for(path), "permanentStatuses": [422] });
    let (receiver, notes) =
        (json!({ "onDeadLetter": "HoldKey", "http": to("/events") }), json!({ "http": to("/notes") }));
    let world = world
        .destination("receiver", receiver)
        .destination("notes", notes)
        .routes(&[("order", destinations), ("note", &["notes"])])
        .relay(json!({ "retention": { "outbox": { "deadMaxAge": "1s", "cleanupInterval": "1s" } } }));
    world.receiver.answer_with(|request| {
        let is_checked = request.path() == "/events" || request.header("x-message-key").starts_with("note");
        if is_checked && request.json()["sku"] == "?" { Answer::status(422).body("sku unknown") } else { Answer::ok() }
    });
    world.migrate().await;
    let ids = world.db.insert_all((1..=4).map(|n| message("order", "order-7", n))).await;
    world.db.insert_all((2..=3).map(|n| message("order", "order-8", n))).await;
    let worker = world.start().await;
    said(&world, &worker, "explain", &["Keys blocked by dead letters", "3 messages are blocked"]).await;

    // Another destination's dead letter releases its key. Retention deletes it, and spares the two older ones.
    world.db.insert_all((2..=3).map(|n| message("note", "note-1", n))).await;
    wait_requests(&world, "/notes", "note-1", &[2, 3]).await;
    worker.wait_metric("queuebox_cleanup_messages_deleted_total", &[("table", "outbox")], |count| count >= 1.0).await;
    assert_eq!(world.db.states("outbox").await["dead"], 2);
    if destinations.contains(&"notes") {
        wait_requests(&world, "/notes", "order-7", &[1, 2, 3, 4]).await;
    }

    // The next worker knows nothing but the table. A limit by count spares them as well.
    worker.process.terminate(PATIENCE).await;
    let dead_note = |key| message("note", key, 2).set("state", "'dead'");
    world.db.insert(dead_note("note-2").set("updated_at", &world.db.in_seconds(-60))).await;
    let newest = world.db.insert(dead_note("note-3")).await;
    let world = world.relay(json!({ "retention": { "outbox": { "deadMaxAge": null, "deadMaxCount": 1 } } }));
    let worker = world.start().await;
    world.db.wait_row("SELECT count(*) AS n FROM outbox WHERE state = 'dead'", |row| row["n"] == 3).await;
    assert_eq!(world.db.outbox(&newest).await["state"], "dead");
    world.db.insert(message("order", "order-9", 1)).await;
    wait_requests(&world, "/events", "order-9", &[1]).await;
    let status = testkit::eventually("only held messages are left", PATIENCE, || async {
        let status = worker.get("/status?count=now").await.json();
        let outbox = &status["backlog"]["outbox"];
        let is_idle = outbox["oldestDueAgeSeconds"] == 0.0 && outbox["startable"]["rows"] == 0;
        (outbox["held"] == 3 && outbox["pending"] == 3 && is_idle).then_some(status)
    })
    .await;
    let cause = status["causes"].as_array().unwrap().iter().find(|cause| cause["kind"] == "KeysHeld").unwrap();
    let reason = cause["reason"].as_str().unwrap();
    let dead_letter = &reason.split_once("blocked by dead letter ").unwrap().1[..36];
    // The status needs no login.
    assert!(!status.to_string().contains("order-"), "{status}");
    let console = worker.get("/console").await.body;
    assert!(console.contains("blocks order-7") && console.contains("blocks order-8"), "{console}");
    assert!(console.contains(&format!("/console/messages/outbox/{dead_letter}")), "{console}");

    let shown: Value = serde_json::from_str(&dead_letters(&world, &["show", dead_letter]).await).unwrap();
    assert_eq!(shown.get("parentId").unwrap_or(&shown["id"]), &json!(ids[1]), "{shown}");
    assert_eq!(shown["failedAttempts"][0]["status"], 422, "{shown}");
    assert!(shown["failedAttempts"][0]["error"].as_str().unwrap().contains("sku unknown"), "{shown}");
    assert_eq!(requests(&world, "/events", "order-7"), [1, 2]);
    dead_letters(&world, &["correct", dead_letter, "--payload", r#"{"n": 2, "sku": "B-7"}"#]).await;
    wait_requests(&world, "/events", "order-7", &[1, 2, 2, 3, 4]).await;

    assert_eq!(requests(&world, "/events", "order-8"), [2]);
    dead_letters(&world, &["discard", "--key", "order-8"]).await;
    wait_requests(&world, "/events", "order-8", &[2, 3]).await;
    world.finish().await;
}

async fn a_corrected_message_arrives_before_the_rest_of_its_order(kind: Kind) {
    Box::pin(correct_an_order(kind, &["receiver"])).await;
}

async fn a_key_is_held_at_one_of_two_destinations(kind: Kind) {
    Box::pin(correct_an_order(kind, &["receiver", "notes"])).await;
}

/// A dead letter has no destination if its condition failed, or if it is older than the conditions.
#[tokio::test]
async fn a_dead_letter_holds_its_key_wherever_conditions_could_send_it() {
    let world = World::on(Kind::Sqlite).await;
    let receiver = json!({ "onDeadLetter": "HoldKey", "http": { "url": world.receiver.url_for("/events") } });
    let world = world.destination("receiver", receiver).relay(json!({ "routes": [
        { "topics": ["order"], "when": "n < 0", "drop": true },
        { "topics": ["order"], "destinations": ["receiver"] },
    ] }));
    world.migrate().await;
    world.db.insert(message("order", "old", 2).set("state", "'dead'")).await;
    let failing = world.db.insert(message("order", "new", 2).payload(r#"{"n": "two"}"#)).await;
    world.db.insert_all(["old", "new"].map(|key| message("order", key, 3))).await;
    let worker = world.start().await;
    said(&world, &worker, "explain", &["2 messages are blocked"]).await;

    dead_letters(&world, &["correct", &failing, "--payload", r#"{"n": 2}"#]).await;
    wait_requests(&world, "/events", "new", &[2, 3]).await;
    dead_letters(&world, &["replay", "--destination", "receiver"]).await;
    wait_requests(&world, "/events", "old", &[2, 3]).await;
    world.finish().await;
}

on_every_database!(a_corrected_message_arrives_before_the_rest_of_its_order);
on_postgres!(a_key_is_held_at_one_of_two_destinations);
on_sqlserver!(a_key_is_held_at_one_of_two_destinations);
