//! What a worker says about values that the manifest or the tables leave open.

use queuebox_testkit::{self as testkit, Answer};
use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, PATIENCE, World};

#[tokio::test]
async fn every_outbox_row_shows_its_max_attempts_on_mysql() {
    let world = World::on(Kind::Mysql).await.relay(json!({"outbox": {"maxAttempts": 2}}));
    world.receiver.answer_always(Answer::status(500));
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order.made", 1)).await;
    assert_eq!(world.db.wait_outbox(&id, "dead").await["max_attempts"], Value::Null);
    let manifests = world.write_manifests(1, 2);
    let command = async |words: &[&str]| {
        let program = world.program(&[&["dead-letters"], words, &["--output", "json", "-f"]].concat()).arg(&manifests);
        serde_json::from_str::<Value>(&program.run(PATIENCE).await.1).unwrap()
    };
    for row in [
        command(&["list"]).await["items"][0].take(),
        command(&["show", &id]).await,
        worker.get("/admin/outbox").await.json()["items"][0].take(),
        worker.get(&format!("/admin/outbox/{id}")).await.json(),
    ] {
        assert_eq!(row["maxAttempts"], 2, "{row}");
    }
    world.finish().await;
}

#[tokio::test]
async fn a_worker_says_when_it_listens_on_loopback_by_default() {
    for (patch, says_so) in [(json!({}), true), (json!({"http": {"address": "127.0.0.1"}}), false)] {
        let world = World::on(Kind::Sqlite).await.relay(patch);
        let worker = world.start().await;
        worker.process.wait_output("ready: inbox on", PATIENCE).await;
        let log = worker.process.output();
        assert_eq!(log.contains("listening on 127.0.0.1 only"), says_so, "{log}");
        world.finish().await;
    }
}

/// Errors are redacted, and the type of the column `token` looks like a credential.
async fn statements_for_missing_worker_tables_can_be_run(kind: Kind) {
    let world = World::on(kind).await;
    world.migrate().await;
    world.db.execute("DROP TABLE queuebox_lane").await;
    world.db.execute("DROP TABLE queuebox_worker").await;
    let world = world.relay(json!({"database": {"migrate": "Manual"}}));
    let manifests = world.write_manifests(testkit::free_port(), testkit::free_port());
    let (status, _, log) = world.program(&["run", "-f"]).arg(&manifests).run(PATIENCE).await;
    assert!(!status.success() && log.contains("queuebox_worker"), "{log}");
    let (_, statements) = log.split_once("these statements add it:\n").unwrap_or_else(|| panic!("{log}"));
    for statement in statements.trim().lines() {
        world.db.execute(statement).await;
    }
    world.start().await;
    world.finish().await;
}

crate::support::on_servers!(statements_for_missing_worker_tables_can_be_run);
crate::support::on_sqlserver!(statements_for_missing_worker_tables_can_be_run);
