//! Secrets that are missing or empty: the log, `check` and `doctor` name them, and what they say is true.

use queuebox_testkit::{CANARY, Signal};
use serde_json::{Value, json};

use super::causes::said;
use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World};

const SIGNING_SECRET: &str = "whsec_c2lnbmluZy1zZWNyZXQtb2YtdGhlLXRlc3Qh";

fn bearer(previous: &Value) -> Value {
    json!({ "http": { "auth": { "bearer": { "tokenFrom": { "env": "TOKEN" }, "previousTokenFrom": previous } } } })
}

async fn reload(world: &World, worker: &Worker) {
    world.write_manifests(worker.http, worker.management);
    worker.process.signal(Signal::Hup);
    worker.process.wait_output("reloaded the manifests", PATIENCE).await;
}

/// The worker's log, `check` and `doctor` each have a line with all of `parts`.
async fn all_say(world: &World, worker: &Worker, parts: &[&str]) {
    let mut texts = vec![worker.process.output()];
    for command in ["check", "doctor"] {
        let (_, out, log) = world.command(&[command]).await;
        texts.push(out + &log);
    }
    for text in texts {
        assert!(text.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{parts:?} in {text}");
    }
}

#[tokio::test]
async fn a_source_without_its_previous_secret_accepts_the_current_one_on_sqlite() {
    let world = World::on(Kind::Sqlite).await.env("TOKEN", CANARY).source("hooks", bearer(&Value::Null));
    let worker = world.start().await;

    let world = world.source("hooks", bearer(&json!({ "env": "OLD_TOKEN" })));
    reload(&world, &worker).await;
    all_say(&world, &worker, &["OLD_TOKEN", "only the current secret is accepted, and other requests get 503"]).await;
    let authorization = format!("Bearer {CANARY}");
    worker.post_with("hooks", &[("authorization", &authorization)], r#"{"id": 1}"#).await.accepted();
    assert_eq!(worker.post_with("hooks", &[("authorization", "Bearer old")], r#"{"id": 2}"#).await.status, 503);
    world.finish().await;
}

#[tokio::test]
async fn a_destination_without_its_previous_secret_waits_until_the_field_is_removed_on_sqlite() {
    let signing = |previous: Value| {
        let secrets = json!({ "secretFrom": { "env": "NEW" }, "previousSecretFrom": previous });
        json!({ "http": { "signing": { "standardWebhooks": secrets } } })
    };
    let world = World::on(Kind::Sqlite).await.env("NEW", SIGNING_SECRET);
    let world = world.destination("receiver", signing(json!({ "env": "OLD" })));
    let worker = world.start().await;
    all_say(&world, &worker, &["env OLD", "wait until you set it or remove the field"]).await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    said(&world, &worker, "explain", &["Destination receiver without a secret", "Destination receiver unavailable"])
        .await;
    assert_eq!(world.receiver.count(), 0);

    let world = world.destination("receiver", signing(Value::Null));
    reload(&world, &worker).await;
    world.receiver.wait_for(1, PATIENCE).await;
    world.finish().await;
}

#[tokio::test]
async fn empty_secrets_are_named_on_sqlite() {
    let world = World::on(Kind::Sqlite).await.env("TOKEN", "").env("OLD_TOKEN", "");
    let world = world.source("hooks", bearer(&json!({ "env": "OLD_TOKEN" })));
    let worker = world.start().await;
    for variable in ["env TOKEN", "env OLD_TOKEN"] {
        all_say(&world, &worker, &[variable, "the value is empty"]).await;
    }
    world.finish().await;
}
