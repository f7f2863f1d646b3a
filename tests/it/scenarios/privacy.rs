//! What a receiver quotes of a message is shown only with a login, and what it quotes of a credential never.

use queuebox_testkit::{Answer, CANARY, Recorder, eventually};
use serde_json::{Value, json};

use super::causes::said;
use crate::support::{Kind, OutboxRow, PATIENCE, World, text};

#[tokio::test]
async fn the_text_of_a_receiver_needs_a_login_on_sqlite() {
    let (collector, secret) = (Recorder::start().await, json!({ "env": "API_KEY" }));
    let http = json!({ "auth": { "header": { "name": "X-Key", "valueFrom": secret } } });
    let world = World::on(Kind::Sqlite)
        .await
        .env("API_KEY", &format!("Token {CANARY}"))
        .env("ADMIN_TOKEN", "of-the-admin")
        .env("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.url())
        .env("OTEL_BSP_SCHEDULE_DELAY", "50")
        .destination("receiver", json!({ "http": http, "breaker": { "failures": 1, "openFor": "1h" } }))
        .relay(
            json!({ "admin": { "insecure": null, "auth": { "bearer": { "tokenFrom": { "env": "ADMIN_TOKEN" } } } } }),
        );
    world.receiver.answer_always(Answer::status(500).body(format!("lovelace is unknown to {CANARY}")));
    let worker = world.start().await;
    let mut tail = reqwest::get(worker.management_url("/tail")).await.unwrap();
    let id = world.db.insert(OutboxRow::new("order", 1).key("lovelace").max_attempts(1)).await;
    assert!(!text(&world.db.wait_outbox(&id, "dead").await, "last_error").contains(CANARY));

    let mut line = Vec::new();
    while !line.trim_ascii_start().contains(&b'\n') {
        line.extend(tokio::time::timeout(PATIENCE, tail.chunk()).await.unwrap().unwrap().unwrap());
    }
    assert_eq!(serde_json::from_slice::<Value>(&line).unwrap()["error"], "attempts: HTTP 500 Internal Server Error");
    let span = async || collector.requests().first().map(|it| String::from_utf8_lossy(&it.body).into_owned());
    for open in [
        said(&world, &worker, "explain", &["blocked by its breaker"]).await,
        worker.get("/status").await.body,
        worker.get("/health/ready").await.body,
        eventually("the span", PATIENCE, span).await,
    ] {
        assert!(open.contains("HTTP 500") && !open.contains("lovelace"), "{open}");
    }

    assert_eq!(worker.get("/admin/status").await.status, 401);
    let manifests = world.write_manifests(worker.http, worker.management);
    let (_, out, log) = world.program(&["explain", "-f", manifests.to_str().unwrap()]).run(PATIENCE).await;
    assert!(out.contains("lovelace is unknown"), "{out}{log}");
    world.finish().await;
}
