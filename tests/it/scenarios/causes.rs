//! Section U: whatever keeps messages from moving is named, with its reason and for how long, by `explain`, `status` and `/health/ready`.

use queuebox_core::tables::newest_version;
use queuebox_testkit::{self as testkit, Answer};
use serde_json::json;

use super::refused_rows::refusing;
use crate::support::{Db, Kind, OutboxRow, PATIENCE, Worker, World, on_every_database};

/// The output of `explain` or `status`, once it contains all `parts`.
pub async fn said(world: &World, worker: &Worker, command: &str, parts: &[&str]) -> String {
    let url = worker.management_url("");
    testkit::eventually_ok(&format!("{command} says {parts:?}"), PATIENCE, || async {
        let (_, out, log) = world.program(&[command, "--url", &url]).run(PATIENCE).await;
        let said = format!("{out}{log}");
        if parts.iter().all(|part| said.contains(part)) { Ok(said) } else { Err(said) }
    })
    .await
}

/// The same words of both commands.
async fn both_say(world: &World, worker: &Worker, parts: &[&str]) {
    for command in ["explain", "status"] {
        said(world, worker, command, parts).await;
    }
}

/// A server that refuses is retried during `connectTimeout`. `explain` must name the cause earlier.
#[tokio::test]
async fn stopped_database_is_named_each_time() {
    let server = testkit::private_postgres().await;
    let name = server.fresh_database_name().await;
    let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
    let world = World::with(Db::postgres(server.url_of(&name)).await, folder).await.short_lease();
    let world = world.relay(json!({ "database": { "connectTimeout": "10m" } }));
    let worker = world.start().await;
    for is_killed in [false, true, false] {
        said(&world, &worker, "explain", &["Nothing is blocking messages"]).await;
        if is_killed {
            server.kill9().await
        } else {
            server.stop().await
        }
        let detail = worker.wait_component("database", "down").await;
        assert!(detail.contains("Database postgres unavailable for "), "{detail}");
        let explained = said(&world, &worker, "explain", &["Connection refused"]).await;
        assert!(explained.starts_with("1. Database postgres unavailable for "), "{explained}");
        assert!(!explained.contains("poolSize"), "{explained}");
        let status = said(&world, &worker, "status", &[&format!("schema {}: unavailable", newest_version())]).await;
        assert!(status.starts_with("Database postgres unavailable for "), "{status}");
        worker.process.wait_output("messages wait: Database postgres unavailable", PATIENCE).await;
        server.start().await;
    }
    said(&world, &worker, "explain", &["Nothing is blocking messages"]).await;
    world.finish().await;
}

/// The lanes of a killed worker are taken over when its lease has ended. Until then `explain` names the reason for
/// waiting.
async fn lease_of_a_killed_worker_is_named(kind: Kind) {
    let world = World::on(kind).await.lease("15m");
    let first = world.start().await;
    let before = world.db.insert(OutboxRow::new("order", 1)).await;
    world.db.wait_outbox(&before, "sent").await;
    first.process.kill9().await;
    // Moving the lease of the dead worker does what waiting would do.
    let lease_ends_in = async |seconds: i64, condition: &str| {
        let end = world.db.in_seconds(seconds);
        world.db.execute(&format!("UPDATE queuebox_worker SET lease_expires_at = {end} {condition}")).await;
    };
    lease_ends_in(300, "").await;
    let second = world.start().await;
    let waiting = world.db.insert(OutboxRow::new("order", 2)).await;
    both_say(&world, &second, &["Waiting for 64 lanes of worker ", "others take over in ", "claimTimeout"]).await;
    lease_ends_in(0, &format!("WHERE lease_expires_at <= {}", world.db.in_seconds(300))).await;
    world.db.wait_outbox(&waiting, "sent").await;
    said(&world, &second, "explain", &["Nothing is blocking messages"]).await;
    world.finish().await;
}

async fn open_breaker_is_named_with_its_reason(kind: Kind) {
    let breaker = json!({ "breaker": { "failures": 2, "openFor": "1h" } });
    let world = World::on(kind).await.destination("receiver", breaker);
    world.receiver.answer_always(Answer::status(500).body("out of paper"));
    let worker = world.start().await;
    world.db.insert_all((0..5).map(|n| OutboxRow::new("order", n))).await;
    let parts = ["Destination receiver blocked by its breaker for ", "in a row failed", "500", "out of paper"];
    both_say(&world, &worker, &parts).await;
    world.finish().await;
}

/// Before any time-out.
async fn silent_destination_is_named(kind: Kind) {
    let world = World::on(kind).await.destination("receiver", json!({ "http": { "timeout": "10m" } }));
    world.receiver.answer_always(Answer::stall());
    let worker = world.start().await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    both_say(&world, &worker, &["Destination receiver silent for ", "deliveries in progress: 1"]).await;
    let process = &worker.process;
    process.kill9().await;
    world.finish().await;
}

async fn uncollected_messages_are_named(kind: Kind) {
    let world = World::on(kind).await.source("work", json!({ "consumption": "pull", "topic": null }));
    let worker = world.start().await;
    worker.post("work", r#"{"id":1}"#).await.accepted();
    both_say(&world, &worker, &["Inbox messages of source work not collected for ", "no consumer has pulled them"])
        .await;
    world.finish().await;
}

/// A full disk, a missing permission, a trigger: the database responds but accepts no message.
async fn refused_inserts_of_received_messages_are_named(kind: Kind) {
    let world = World::on(kind).await.source("work", json!({}));
    let worker = world.start().await;
    let (refuse, allow) = refusing(kind, "refuse_all", "INSERT", "NEW.id IS NOT NULL");
    world.db.execute(&refuse.replace("ON outbox", "ON inbox")).await;
    assert_eq!(worker.post("work", r#"{"id":1}"#).await.status, 500);
    both_say(&world, &worker, &["Received messages not stored for ", "a trigger has raised an error"]).await;
    assert!(worker.get("/admin/status").await.body.contains("refused by refuse_all"));
    worker.process.wait_output("messages wait: Received messages not stored", PATIENCE).await;
    world.db.execute(&allow.replace("ON outbox", "ON inbox")).await;
    // The worker has kept the webhook, so its sender need not repeat it.
    world.db.wait_row("SELECT count(*) AS n FROM inbox", |row| row["n"] == 1).await;
    said(&world, &worker, "explain", &["Nothing is blocking messages"]).await;
    world.finish().await;
}

async fn dead_letters_of_both_tables_are_named(kind: Kind) {
    let source = json!({ "topic": "{{ eventType }}", "eventTypePath": "$.type" });
    let world = World::on(kind).await.source("typed", source).routes(&[("order", &["receiver"])]);
    let worker = world.start().await;
    worker.post("typed", r#"{"id":1}"#).await.accepted();
    world.db.insert(OutboxRow::new("unrouted", 1)).await;
    let parts = ["1 dead letter in the outbox", "1 dead letter in the inbox", "dead-letters list --table inbox"];
    both_say(&world, &worker, &parts).await;
    world.finish().await;
}

/// 127.0.0.2 is this machine too, but not the address that a local run listens on.
#[tokio::test]
async fn local_run_listens_on_loopback_only() {
    let ask = async |port: u16| reqwest::get(format!("http://127.0.0.2:{port}/livez")).await;
    let world = World::on(Kind::Sqlite).await;
    let worker = world.start().await;
    for port in [worker.http, worker.management] {
        assert!(ask(port).await.is_err(), "port {port} is open to others");
    }
    worker.process.terminate(PATIENCE).await;
    // As in the container image.
    let world = world.env("QUEUEBOX_ADDRESS", "0.0.0.0").env("container", "oci");
    let worker = world.start().await;
    assert_eq!(ask(worker.management).await.unwrap().status(), 200);
    worker.process.terminate(PATIENCE).await;
    // What the manifest says wins.
    let world = world.relay(json!({ "http": { "address": "127.0.0.1", "managementAddress": "127.0.0.2" } }));
    let worker = world.spawn();
    worker.process.wait_output("ready: inbox on", PATIENCE).await;
    assert_eq!(ask(worker.management).await.unwrap().status(), 200);
    assert!(ask(worker.http).await.is_err());
    world.finish().await;
}

on_every_database!(
    open_breaker_is_named_with_its_reason,
    silent_destination_is_named,
    uncollected_messages_are_named,
    refused_inserts_of_received_messages_are_named,
    dead_letters_of_both_tables_are_named,
);
crate::support::on_servers!(lease_of_a_killed_worker_is_named);
