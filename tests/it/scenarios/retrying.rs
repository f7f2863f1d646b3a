//! Messages that are still being retried: users see them, and try them now, correct them or give them up.

use queuebox_testkit::{Browser, Process};
use serde_json::json;

use super::{
    causes::said,
    hold_key::dead_letters,
    pull::{claim, receive, settle},
};
use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, on_sqlserver, text};

async fn pulling(kind: Kind) -> World {
    let world = World::on(kind).await.source("tasks", json!({ "consumption": "pull", "topic": null }));
    world.migrate().await;
    world
}

async fn handlers_are_visible(kind: Kind) {
    let world = pulling(kind).await;
    let db = &world.db;
    receive(db, "tasks", &["fails", "dies", "hangs", "crashes", "fails", "dies", "later", "due"].map(Some)).await;
    let rows = claim(db, "tasks", 4).await;
    settle(db, "hold", &rows[0]).await;
    settle(db, "block", &rows[1]).await;
    for (aggregate, column, seconds) in
        [("hangs", "claimed_at", -3600), ("crashes", "lease_expires_at", -7200), ("later", "scheduled_at", 3600)]
    {
        db.execute(&format!(
            "UPDATE inbox SET {column} = {} WHERE aggregate_id = '{aggregate}'",
            db.in_seconds(seconds)
        ))
        .await;
    }
    let worker = world.start().await;
    let failing = format!("message {}: handler: no <b>stock.", text(&rows[0], "id"));
    let held = format!("2 blocked; replay, correct or discard dead letter {}", text(&rows[1], "id"));
    said(
        &world,
        &worker,
        "explain",
        &[&failing, &held, "tasks running for 1h", "tasks abandoned for 2h", "Handlers of tasks: 1 due"],
    )
    .await;
    for (state, count) in
        [("due", 1.0), ("scheduled", 1.0), ("running", 1.0), ("retrying", 1.0), ("abandoned", 1.0), ("held", 2.0)]
    {
        worker
            .wait_metric("queuebox_inbox_pull_messages", &[("state", state)], |found| (found - count).abs() < 0.5)
            .await;
    }
    assert!(!worker.get("/status").await.body.contains("stock"));
    let console = worker.get("/console").await.body;
    assert!(console.contains("no &lt;b&gt;stock"), "{console}");
    assert!(console.contains(&format!("/console/messages/inbox/{}", text(&rows[2], "id"))), "{console}");

    db.execute("DELETE FROM inbox").await;
    said(&world, &worker, "explain", &["Nothing is blocking messages"]).await;
    worker.wait_metric("queuebox_inbox_pull_messages", &[("state", "due")], |found| found < 0.5).await;
    world.finish().await;
}

async fn explain_names_the_message_that_others_wait_for(kind: Kind) {
    let world = pulling(kind).await;
    let db = &world.db;
    receive(db, "tasks", &[None; 7]).await;
    let rows = claim(db, "tasks", 7).await;
    // The oldest messages have neither the lowest nor the highest id of their states.
    let mut ids: Vec<_> = rows.iter().map(|row| text(row, "id")).collect();
    ids.sort_unstable();
    db.execute(&format!("UPDATE inbox SET lease_expires_at = {}", db.in_seconds(3600))).await;
    for (id, change, seconds) in [
        (ids[1], "claimed_at", -3600),
        (ids[3], "lease_expires_at", -60),
        (ids[4], "lease_expires_at", -7200),
        (ids[5], "lease_expires_at", -60),
        // A worker has postponed this one.
        (ids[6], "claim_token = NULL, claimed_at = NULL, crashes = 2, scheduled_at", -60),
    ] {
        db.execute(&format!("UPDATE inbox SET {change} = {} WHERE id = '{id}'", db.in_seconds(seconds))).await;
    }
    let worker = world.start().await;
    let slow = format!("it has message {}", ids[1]);
    let busy = format!("message {} has been running the longest", ids[1]);
    let abandoned = format!("the oldest is message {}", ids[4]);
    said(&world, &worker, "explain", &[&slow, &busy, &abandoned, "1 due and 3 running"]).await;
    world.finish().await;
}

#[tokio::test]
async fn explain_calls_no_error_hidden_that_it_reads_from_the_database() {
    let world = pulling(Kind::Sqlite).await.relay(json!({ "admin": null }));
    receive(&world.db, "tasks", &[Some("a")]).await;
    settle(&world.db, "hold", &claim(&world.db, "tasks", 1).await[0]).await;
    let worker = world.start().await;
    said(&world, &worker, "explain", &["not shown without a login"]).await;
    let manifests = world.write_manifests(worker.http, worker.management);
    let (_, out, log) = world.program(&["explain", "-f", manifests.to_str().unwrap()]).run(PATIENCE).await;
    assert!(out.contains("no <b>stock") && !out.contains("not shown"), "{out}{log}");
    world.finish().await;
}

#[tokio::test]
async fn a_command_for_the_wrong_table_names_the_right_one() {
    let world = pulling(Kind::Sqlite).await;
    receive(&world.db, "tasks", &[Some("a")]).await;
    let received = world.db.row("SELECT id FROM inbox").await;
    let published = world.db.insert(OutboxRow::new("order", 1)).await;
    for (id, wrong, right) in [(text(&received, "id"), "outbox", "inbox"), (published.as_str(), "inbox", "outbox")] {
        for verb in [&["show"][..], &["try-now"], &["give-up"], &["correct", "--payload", "1"]] {
            let (is_ok, _, log) = world.command(&[&["dead-letters"], verb, &[id, "--table", wrong]].concat()).await;
            assert!(!is_ok && log.contains(&format!("--table {right}")), "{verb:?}: {log}");
        }
    }
}

async fn a_pulled_message_keeps_its_place_until_it_is_given_up(kind: Kind) {
    let world = pulling(kind).await.env("USER", "ada");
    let (db, worker) = (&world.db, world.start().await);
    receive(db, "tasks", &[Some("a"), Some("a")]).await;
    let mut row = claim(db, "tasks", 9).await.remove(0);
    let id = text(&row, "id").to_owned();
    let steps: [(&str, &[&str], i64); 4] = [
        ("hold", &["try-now"], 0),
        ("hold", &["correct", "--payload", r#"{"n": 7}"#], 7),
        ("block", &["correct", "--payload", r#"{"n": 8}"#], 8),
        ("hold", &["give-up"], 1),
    ];
    for (outcome, command, next) in steps {
        for verb in ["try-now", "give-up"] {
            assert_eq!(
                worker.admin(&format!("/admin/inbox/{id}/{verb}"), json!({})).await.status,
                409,
                "a handler has it"
            );
        }
        assert_eq!(settle(db, outcome, &row).await, 1);
        assert!(claim(db, "tasks", 9).await.is_empty());
        dead_letters(&world, &[command, &[&id, "--table", "inbox"]].concat()).await;
        row = claim(db, "tasks", 9).await.remove(0);
        assert_eq!((&row["payload"]["n"], &row["crashes"]), (&json!(next), &json!(0)), "{command:?}");
    }
    let dead = db.row("SELECT last_error FROM inbox WHERE state = 'dead'").await;
    assert!(text(&dead, "last_error").starts_with("handler: given up by command line, user \"ada\": no "), "{dead}");

    settle(db, "retry", &row).await;
    db.execute(&format!("UPDATE inbox SET scheduled_at = {}", db.in_seconds(3600))).await;
    dead_letters(&world, &["try-now", text(&row, "id"), "--table", "inbox"]).await;
    assert_eq!(claim(db, "tasks", 9).await.len(), 1);
    world.finish().await;
}

async fn retention_spares_a_dead_letter_that_an_aggregate_waits_for(kind: Kind) {
    let world = pulling(kind).await.relay(json!({ "retention": { "inbox": { "deadMaxAge": "1h" } } }));
    let db = &world.db;
    receive(db, "tasks", &[Some("a"), None]).await;
    for row in claim(db, "tasks", 2).await {
        settle(db, "block", &row).await;
    }
    db.execute(&format!("UPDATE inbox SET processed_at = {}", db.in_seconds(-7200))).await;
    let worker = world.start().await;
    worker.wait_metric("queuebox_cleanup_messages_deleted_total", &[("table", "inbox")], |count| count >= 1.0).await;
    assert_eq!(db.row("SELECT aggregate_id FROM inbox").await["aggregate_id"], "a");
    world.finish().await;
}

/// Inserts a message whose next attempt is in an hour.
async fn retrying(world: &World, n: i64) -> String {
    world
        .db
        .insert(OutboxRow::new("order", n).key("k").set("attempt", "1").set("scheduled_at", &world.db.in_seconds(3600)))
        .await
}

async fn a_key_goes_on_without_waiting_for_the_next_attempt(kind: Kind) {
    let world = pulling(kind).await;
    let ids = [retrying(&world, 1).await, retrying(&world, 2).await, retrying(&world, 3).await];
    let untried = world.db.insert(OutboxRow::new("order", 5).key("k")).await;
    world.db.insert(OutboxRow::new("order", 4).key("k")).await;
    let worker = world.start().await;
    for (id, verb, body, status) in [
        (&untried, "give-up", json!({}), 200),
        (&ids[0], "try-now", json!({ "force": true }), 400),
        (&ids[0], "try-now", json!({}), 200),
        (&ids[1], "correct", json!({ "payload": { "n": 7 } }), 200),
        (&ids[2], "give-up", json!({}), 200),
        (&ids[2], "try-now", json!({}), 409),
    ] {
        assert_eq!(worker.admin(&format!("/admin/outbox/{id}/{verb}"), body).await.status, status, "{verb}");
    }
    let requests = world.receiver.wait_for(3, PATIENCE).await;
    assert_eq!(requests.iter().map(|request| request.json()["n"].clone()).collect::<Vec<_>>(), [1, 7, 4]);
    world.db.wait_outbox(&ids[2], "dead").await;
    world.finish().await;
}

#[tokio::test]
async fn try_now_asks_on_a_terminal_before_a_scheduled_message_leaves_early() {
    queuebox_testkit::needs_linux();
    let world = pulling(Kind::Sqlite).await;
    let (db, manifests) = (&world.db, world.write_manifests(1, 2));
    let scheduled = async || db.insert(OutboxRow::new("order", 1).set("scheduled_at", &db.in_seconds(3600))).await;
    for (id, answer, option, is_asked, is_due) in [
        (scheduled().await, "n", "", true, false),
        (scheduled().await, "y", "", true, true),
        (scheduled().await, "n", "--yes", false, true),
        (retrying(&world, 1).await, "n", "", false, true),
    ] {
        let program = queuebox_testkit::queuebox_binary();
        let command = format!("{} dead-letters try-now {id} {option} -f {}", program.display(), manifests.display());
        let terminal = format!("echo {answer} | script -qefc '{command}' /dev/null");
        let (_, seen, _) = Process::program("sh").args(["-c", &terminal]).run(PATIENCE).await;
        assert_eq!(seen.contains("would leave early"), is_asked, "{seen}");
        let due =
            format!("SELECT count(*) AS n FROM outbox WHERE id = '{id}' AND scheduled_at < {}", db.in_seconds(60));
        assert_eq!(db.row(&due).await["n"], i32::from(is_due), "{seen}");
    }
    world.finish().await;
}

#[tokio::test]
async fn the_console_tries_now_and_gives_up_on_postgres() {
    let world = pulling(Kind::Postgres).await.relay(json!({ "admin": null }));
    let ids = [retrying(&world, 1).await, retrying(&world, 2).await];
    let worker = world.start().await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url(&format!("/console/messages/outbox/{}", ids[0]))).await;
    browser.press("Give up…").await;
    browser.press("Give up the message").await;
    browser.sees("given up by").await;
    browser.open(&worker.management_url(&format!("/console/messages/outbox/{}", ids[1]))).await;
    browser.press("Try now").await;
    world.db.wait_states("outbox", &[("dead", 1), ("sent", 1)]).await;
    world.finish().await;
}

on_every_database!(
    explain_names_the_message_that_others_wait_for,
    handlers_are_visible,
    retention_spares_a_dead_letter_that_an_aggregate_waits_for,
    a_pulled_message_keeps_its_place_until_it_is_given_up,
    a_key_goes_on_without_waiting_for_the_next_attempt
);
on_sqlserver!(
    explain_names_the_message_that_others_wait_for,
    handlers_are_visible,
    retention_spares_a_dead_letter_that_an_aggregate_waits_for,
    a_pulled_message_keeps_its_place_until_it_is_given_up,
    a_key_goes_on_without_waiting_for_the_next_attempt
);

#[tokio::test]
async fn retries_of_one_destination_are_tried_now_on_sqlite() {
    let world = World::on(Kind::Sqlite).await.routes(&[("mail", &["mail"]), ("**", &["receiver"])]);
    let url = world.receiver.url_for("/mail");
    let world = world.destination("mail", json!({ "http": { "url": url } }));
    world.migrate().await;
    let later = |topic, attempt| {
        OutboxRow::new(topic, 1).set("attempt", attempt).set("scheduled_at", &world.db.in_seconds(3_600))
    };
    world.db.insert_all([later("mail", "1"), later("mail", "2"), later("mail", "0"), later("order", "1")]).await;
    assert!(!world.command(&["dead-letters", "try-now", "--destination", "male"]).await.0);
    assert_eq!(world.printed(&["dead-letters", "try-now", "--destination", "mail"]).await, "2 messages due now.\n");
    let _worker = world.start().await;
    world.db.wait_states("outbox", &[("sent", 2), ("pending", 2)]).await;
    world.finish().await;
}
