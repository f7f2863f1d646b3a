//! `queuebox explain` leads from a late message to its cure. The simulation judges many more reasons.

use queuebox_testkit::Answer;
use serde_json::{Value, json};

use super::{
    causes::said,
    pull::{claim, receive, settle},
};
use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, on_sqlserver, text};

fn assert_says(said: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| said.contains(part)), "expected {parts:?} in: {said}");
}

/// Runs the command with this verb that an explanation advises.
async fn follow(world: &World, explanation: &str, verb: &str) {
    let prefix = format!("queuebox dead-letters {verb} ");
    let command = explanation.split('`').find(|part| part.starts_with(&prefix)).expect(explanation);
    let (status, _, log) = world.program(&Vec::from_iter(command.split(' ').skip(1))).run(PATIENCE).await;
    assert!(status.success(), "{command}: {log}");
}

/// A message that has been due for a minute.
fn late(world: &World, n: i64) -> OutboxRow {
    let then = world.db.in_seconds(-60);
    OutboxRow::new("order", n).set("created_at", &then).set("scheduled_at", &then)
}

#[tokio::test]
async fn a_refusal_for_the_rate_leads_to_the_setting_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    world.migrate().await;
    let row = OutboxRow::new("order", 1).set("scheduled_at", &world.db.in_seconds(3600));
    let id = world.db.insert(row.set("attempt", "2").set("last_error", "'HTTP 429: slow down'")).await;
    let explanation = world.printed(&["explain", "--id", &id]).await;
    let setting =
        explanation.split_once("set `limits.").and_then(|(_, rest)| rest.split_once('`')).expect(&explanation).0;

    let world = world.destination("receiver", json!({ "limits": { setting: 5 } }));
    world.printed(&["check"]).await;
    follow(&world, &explanation, "give-up").await;
    world.db.wait_outbox(&id, "dead").await;
    world.finish().await;
}

async fn failing_messages_are_named_behind_many_scheduled_ones(kind: Kind) {
    let world = World::on(kind).await.relay(json!({ "admin": null }));
    world.migrate().await;
    let (db, in_an_hour) = (&world.db, world.db.in_seconds(3600));
    db.insert_all((0..1_001).map(|n| OutboxRow::new("order", n).set("scheduled_at", &in_an_hour))).await;
    let failed = |n| {
        let row = OutboxRow::new("order", n).set("created_at", &db.in_seconds(-60)).set("scheduled_at", &in_an_hour);
        row.set("attempt", "6").set("last_error", "'HTTP 500: no <b>sku'")
    };
    let (poison, without_key) = (db.insert(failed(1).key("ada")).await, db.insert(failed(2)).await);
    let behind = db.insert_all([3, 4].map(|n| late(&world, n).key("ada"))).await;
    let worker = world.start().await;

    let facts = [&poison, "6 of 15 attempts in 1m", "next attempt is in 5", "2 messages wait behind it"];
    said(&world, &worker, "explain", &[&facts[..], &[&without_key, "Messages to receiver failing"]].concat()).await;
    let public = worker.get("/status").await.body;
    assert!(public.contains("HTTP 500") && !public.contains("sku") && !public.contains("key \\\"ada"), "{public}");
    assert_eq!(worker.get("/health/ready").await.status, 200);
    assert_says(
        &worker.get("/console").await.body,
        &[&format!("/console/messages/outbox/{poison}"), "no &lt;b&gt;sku"],
    );
    let page = worker.get(&format!("/console/messages/outbox/{}", behind[1])).await.body;
    assert_says(&page, &[&facts[..], &["no &lt;b&gt;sku", &format!("/console/messages/outbox/{poison}")]].concat());

    for question in [["--id", &behind[1]], ["--key", "ada"], ["--url", &worker.management_url("")]] {
        let explanation = world.printed(&[&["explain"], &question[..]].concat()).await;
        assert_says(&explanation, &[&facts[..], &["key \"ada\"", "no <b>sku"]].concat());
    }
    follow(&world, &world.printed(&["explain", "--id", &behind[1]]).await, "give-up").await;
    follow(&world, &world.printed(&["explain", "--id", &without_key]).await, "try-now").await;
    db.wait_states("outbox", &[("pending", 1_001), ("sent", 3), ("dead", 1)]).await;
    world.finish().await;
}

async fn a_webhook_is_followed_to_the_dead_letter_that_holds_its_copy(kind: Kind) {
    let world = World::on(kind).await;
    let other = json!({ "http": { "url": world.receiver.url_for("/other") }, "onDeadLetter": "HoldKey" });
    let world = world
        .source("hooks", json!({ "aggregateIdPath": "$.customer" }))
        .destination("other", other)
        .routes(&[("**", &["receiver", "other"])]);
    world.migrate().await;
    let first = world.db.insert(late(&world, 1).key("ada").max_attempts(1)).await;
    assert_says(&world.printed(&["explain", "--id", &first]).await, &["due for 1m", "no worker is running"]);

    world.receiver.answer_with(|request| if request.path() == "/other" { Answer::status(500) } else { Answer::ok() });
    let worker = world.start().await;
    let received = worker.post("hooks", r#"{"id": "1", "customer": "ada"}"#).await.accepted();
    world.db.wait_states("outbox", &[("sent", 4), ("dead", 1), ("pending", 1)]).await;
    let dead = world.db.row("SELECT id FROM outbox WHERE state = 'dead'").await;
    let found: Value = world.printed(&["explain", "--id", &received, "--output", "json"]).await.parse().unwrap();
    let messages = found["messages"].as_array().unwrap();
    let blocked = messages.iter().find(|it| it["reason"] != "Finished").unwrap();
    assert_eq!((messages.len(), &blocked["destinations"], &blocked["blockedBy"]), (4, &json!(["other"]), &dead["id"]));

    let of_key = world.printed(&["explain", "--key", "ada"]).await;
    assert_says(&of_key, &["1 waiting, 1 dead", "became a dead letter", "1 message waits behind it"]);
    world.receiver.answer_always(Answer::ok());
    follow(&world, &of_key, "replay").await;
    world.receiver.wait_for(5, PATIENCE).await;
    world.db.wait_states("outbox", &[("sent", 6)]).await;
    assert_says(&world.printed(&["explain", "--key", "ada"]).await, &["0 waiting, 0 dead", "was delivered"]);
    assert_says(&world.printed(&["explain", "--key", "Ada"]).await, &["No message has this key"]);
    let (is_ok, _, log) = world.command(&["explain", "--id", "00000000-0000-0000-0000-000000000007"]).await;
    assert!(!is_ok && log.contains("there is no message"), "{log}");
    world.finish().await;
}

async fn pulled_messages_are_explained_without_a_worker(kind: Kind) {
    let world = World::on(kind).await.source("tasks", json!({ "consumption": "pull", "topic": null }));
    world.migrate().await;
    let db = &world.db;
    receive(db, "tasks", &["fails", "dies", "runs", "fails", "dies", "runs", "due"].map(Some)).await;
    let rows = claim(db, "tasks", 3).await;
    settle(db, "hold", &rows[0]).await;
    settle(db, "block", &rows[1]).await;
    let states =
        [("fails", "has failed once"), ("dies", "became a dead letter"), ("runs", "in progress in a consumer")];
    for (row, (key, state)) in rows.iter().zip(states) {
        let explanation = world.printed(&["explain", "--key", key]).await;
        assert_says(&explanation, &[text(row, "id"), state, "1 message waits behind it"]);
    }
    assert_says(&world.printed(&["explain", "--key", "due"]).await, &["no consumer has pulled it"]);
    follow(&world, &world.printed(&["explain", "--key", "fails"]).await, "try-now").await;
    follow(&world, &world.printed(&["explain", "--key", "dies"]).await, "discard").await;
    assert_eq!(claim(db, "tasks", 9).await.len(), 3);
    world.finish().await;
}

on_every_database!(
    failing_messages_are_named_behind_many_scheduled_ones,
    a_webhook_is_followed_to_the_dead_letter_that_holds_its_copy,
    pulled_messages_are_explained_without_a_worker
);
on_sqlserver!(
    failing_messages_are_named_behind_many_scheduled_ones,
    a_webhook_is_followed_to_the_dead_letter_that_holds_its_copy,
    pulled_messages_are_explained_without_a_worker
);

#[tokio::test]
async fn the_read_only_token_may_look_but_not_change_on_sqlite() {
    let token = |name| json!({ "tokenFrom": { "env": name } });
    let admin = json!({ "insecure": null, "auth": { "bearer": token("ADMIN") }, "readOnly": token("SUPPORT") });
    let world = World::on(Kind::Sqlite).await.relay(json!({ "admin": admin }));
    let world = world.env("ADMIN", "of-admins").env("SUPPORT", "of-support");
    let (worker, client) = (world.start().await, reqwest::Client::new());
    for (method, path, token, status) in [
        ("GET", "/admin/outbox", "of-support", 200),
        ("GET", "/console", "of-support", 200),
        ("GET", "/admin/outbox", "wrong", 401),
        ("POST", "/admin/wait", "of-support", 200),
        ("POST", "/admin/erase", "of-support", 403),
        ("POST", "/admin/destinations/receiver/pause", "of-support", 403),
        ("POST", "/admin/destinations/receiver/pause", "of-admins", 200),
    ] {
        let request = client.request(method.parse().unwrap(), worker.management_url(path)).bearer_auth(token);
        assert_eq!(request.send().await.unwrap().status(), status, "{method} {path} with {token}");
    }
    world.finish().await;
}

#[tokio::test]
async fn routes_that_the_worker_has_not_loaded_get_a_warning_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let worker = world.start().await;
    let log = async |world: &World| {
        let folder = world.write_manifests(worker.http, worker.management);
        world.program(&["explain", "ada", "-f"]).arg(folder).run(PATIENCE).await.2
    };
    assert_eq!(log(&world).await, "");
    let world = world.routes(&[("order", &["receiver"])]);
    assert_says(&log(&world).await, &["has loaded other manifests"]);
    world.finish().await;
}
