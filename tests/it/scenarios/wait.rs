//! `queuebox wait`, and its request of the admin API.

use std::time::Duration;

use queuebox_testkit::Answer;
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database};

async fn wait_returns_when_earlier_messages_are_delivered(kind: Kind) {
    let world = World::on(kind).await;
    let audit = json!({ "http": { "url": world.receiver.url_for("/audit") }, "paused": true });
    let other = json!({ "http": { "url": world.receiver.url_for("/other") }, "onDeadLetter": "HoldKey" });
    let world = world
        .destination("audit", audit)
        .destination("other", other)
        .routes(&[("audit", &["audit"]), ("**", &["receiver", "other"])])
        .source("payments", json!({}));
    world.migrate().await;
    let folder = world.write_manifests(1, 2);
    let wait = async |options: &str| {
        let arguments: Vec<&str> =
            ["wait", "-f", folder.to_str().unwrap()].into_iter().chain(options.split(' ')).collect();
        let (status, out, log) = world.program(&arguments).run(PATIENCE).await;
        format!("{}: {out}{log}", status.code().unwrap())
    };
    let says = |said: String, code: &str, text: &str| assert!(said.starts_with(code) && said.contains(text), "{said}");
    says(wait("--destination auidt").await, "2", "unknown destination");

    // Nothing but a message that is still to be forwarded, and then copied.
    let received = "INSERT INTO inbox (source, idempotency_key, payload, topic) VALUES ('payments', '1', '{}', 'paid')";
    world.db.execute(received).await;
    says(wait("--timeout 0s").await, "1", "1 in the inbox with topic \"paid\"");
    world.receiver.answer_always(Answer::ok().after(Duration::from_millis(300)));
    let waiting = async {
        says(wait("--timeout 1h").await, "0", "All messages are delivered.");
        assert_eq!(world.db.states("outbox").await, [("sent".to_owned(), 3)].into());
    };
    let (worker, ()) = tokio::join!(Box::pin(world.start()), Box::pin(waiting));

    world.db.insert(OutboxRow::new("reminder", 1).set("scheduled_at", &world.db.in_seconds(86_400))).await;
    says(wait("--timeout 100ms").await, "1", "scheduled for 2");
    says(wait("--skip-scheduled").await, "0", "scheduled for later");
    world.db.insert(OutboxRow::new("audit", 2)).await;
    let late = worker.admin("/admin/wait", json!({ "topics": ["audit"], "timeout": "0s" })).await;
    assert_eq!((late.status, &late.json()["status"], &late.json()["waiting"]), (504, &json!("timeout"), &json!(1)));
    assert!(late.body.contains("destination audit is paused"), "{late:?}");
    let others = worker.admin("/admin/wait", json!({ "destination": "other", "skipScheduled": true })).await;
    assert_eq!((others.status, &others.json()["status"]), (200, &json!("delivered")));

    world.receiver.answer_with(|request| if request.path() == "/other" { Answer::status(500) } else { Answer::ok() });
    world.db.insert(OutboxRow::new("order.made", 3).key("ada").max_attempts(1)).await;
    let dead = worker.admin("/admin/wait", json!({ "key": "ada", "timeout": "1h" })).await;
    assert_eq!((dead.status, &dead.json()["deadLetters"]), (409, &json!(1)), "{dead:?}");
    says(wait("--timeout 1h").await, "1", "HTTP 500");
    world.db.insert(OutboxRow::new("order.paid", 4).key("ada")).await;
    says(wait("--key ada --destination receiver --timeout 1h").await, "0", "delivered");
    says(wait("--topic order.paid --timeout 0s").await, "1", "of its key. That message became a dead letter");
    world.finish().await;
}

on_every_database!(wait_returns_when_earlier_messages_are_delivered);
