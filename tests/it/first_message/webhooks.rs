//! `queuebox send --source`: it satisfies each kind of Source, and says what became of the webhook.

use queuebox_testkit::{self as testkit, Answer};
use serde_json::{Value, json};

use crate::{
    scenarios::senders,
    support::{Kind, OutboxRow, Worker, World, on_every_database},
};

/// Returns whether the command has succeeded, and all that it has printed.
async fn send(world: &World, worker: &Worker, source: &str, options: &[&str]) -> (bool, String) {
    let url = worker.url("");
    let (is_ok, out, log) = world.command(&[&["send", "--source", source, "--url", &url], options].concat()).await;
    (is_ok, out + &log)
}

fn stripe(more: Value) -> Value {
    let mut spec = json!({ "topic": "paid", "http": { "auth": { "stripe": { "secretFrom": { "env": "SECRET" } } } } });
    crate::support::merge(&mut spec, more);
    spec
}

#[tokio::test]
async fn the_source_of_every_example_accepts_a_test_webhook() {
    let examples = senders::examples();
    let secrets = json!({ "secret": "c2lnbmluZy1rZXktb2YtdGhlLXRlc3Q=", "publicKey": "unused" });
    let world = senders::world_of(Kind::Sqlite, &Vec::from_iter(examples.values().cloned()), &secrets).await;
    let worker = world.start().await;
    let mut failures = Vec::new();
    for name in examples.keys() {
        let (is_ok, printed) = send(&world, &worker, name, &[]).await;
        let expected = match name.as_str() {
            "sendgrid" => "only the real sender can sign",
            _ if printed.contains("reads events with an expression") => {
                // Its credential is accepted all the same.
                let (_, printed) = send(&world, &worker, name, &["--payload", "{}"]).await;
                assert!(printed.contains("  ->  ") && !printed.contains("401 Unauthorized"), "{name}: {printed}");
                "set --payload"
            }
            _ => "\nDelivered ",
        };
        if !printed.contains(expected) || is_ok != (expected == "\nDelivered ") {
            failures.push(format!("{name}: {printed}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(world.receiver.requests().len() >= 22, "{}", world.receiver.requests().len());
    world.finish().await;
}

async fn it_says_what_became_of_a_webhook(kind: Kind) {
    let world = World::on(kind).await.env("SECRET", testkit::CANARY);
    let refusing = testkit::Recorder::start().await;
    refusing.answer_always(Answer::status(422));
    let world = world
        .source("new", stripe(json!({})))
        .source("quiet", stripe(json!({ "http": { "responseBody": "None", "successStatus": 200 } })))
        .source("pulled", json!({ "topic": null, "consumption": "pull" }))
        .source("forked", stripe(json!({ "topic": "forked" })))
        .source("batches", json!({ "topic": "paid", "http": { "split": true } }))
        .source("doubtful", json!({ "topic": "paid" }))
        .destination("refusing", json!({ "http": { "url": refusing.url(), "permanentStatuses": [422] } }))
        .routes(&[("paid", &["receiver"]), ("forked", &["receiver", "refusing"])]);
    let worker = world.start().await;
    let (event, other) = (r#"{"id":"1"}"#, r#"{"id":"1","amount":2}"#);
    for (source, payload, succeeds, expected) in [
        ("new", event, true, &["202 Accepted\nStored as message ", "\nDelivered paid."][..]),
        ("new", event, true, &["200 OK\nA duplicate"]),
        ("new", "{}", false, &["400 Bad Request", "refused: "]),
        ("quiet", event, true, &["200 OK\nStored as message ", "\nDelivered paid."]),
        ("quiet", event, true, &["200 OK\nNot stored: it is a duplicate"]),
        ("pulled", event, true, &["It waits for your handler."]),
        ("forked", event, false, &["Delivered forked to receiver.", "forked to refusing is a dead letter: "]),
        ("doubtful", event, true, &["\nDelivered paid."]),
        ("doubtful", other, false, &["as a dead letter: doubtful_repeat"]),
        ("batches", r#"[{"id":"1"}]"#, true, &["1 stored, 0 known", "\nDelivered paid."]),
        ("batches", r#"[{"id":"1"},{"id":"2"}]"#, true, &["1 stored, 1 known", "\nDelivered paid."]),
        ("missing", event, false, &["Source \"missing\" not found", "new, "]),
    ] {
        let (is_ok, printed) = send(&world, &worker, source, &["--payload", payload]).await;
        assert!(is_ok == succeeds && expected.iter().all(|it| printed.contains(it)), "{source} {payload}: {printed}");
    }
    let (_, printed) = send(&world, &worker, "new", &["--output", "json"]).await;
    let result: Value = serde_json::from_str(&printed).unwrap();
    assert_eq!([&result["status"], &result["outcome"]], [&json!(202), &json!("stored")]);
    assert_eq!([&result["messages"][0]["state"], &result["messages"][1]["state"]], ["processed", "sent"]);

    let world = world.env("SECRET", "another one");
    let (is_ok, printed) = send(&world, &worker, "new", &[]).await;
    assert!(!is_ok && printed.contains("401 Unauthorized") && printed.contains("Stripe-Signature"), "{printed}");
    let (is_ok, printed) = send(&world, &worker, "new", &["--header", "stripe-signature=mine"]).await;
    assert!(!is_ok && printed.contains("belongs to its credential"), "{printed}");
    world.finish().await;
}
on_every_database!(it_says_what_became_of_a_webhook);

#[tokio::test]
async fn it_claims_nothing_that_it_cannot_know() {
    let world = World::on(Kind::Sqlite).await.relay(json!({ "outbox": { "onSent": "Delete" } }));
    let world = world.source("hooks", json!({}));
    let worker = world.start().await;
    let (is_ok, printed) = send(&world, &worker, "hooks", &[]).await;
    assert!(is_ok && printed.contains("no row shows whether it was delivered"), "{printed}");
    let (is_ok, _, log) = world.command(&["send", "--source", "hooks", "--url", &world.receiver.url()]).await;
    assert!(!is_ok && log.contains("not as a worker does"), "{log}");
    world.finish().await;
}

#[tokio::test]
async fn a_webhook_that_waits_for_the_database_is_not_called_refused() {
    let world = World::on(Kind::Sqlite).await.relay(json!({ "inbox": { "storeTimeout": "1s" } }));
    let world = world.source("hooks", json!({}));
    let worker = world.start().await;
    let lock = world.db.begin().await;
    let (is_ok, printed) = send(&world, &worker, "hooks", &[]).await;
    lock.rollback().await;
    assert!(!is_ok && printed.contains("may still store it") && !printed.contains("refused"), "{printed}");
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    world.finish().await;
}

#[tokio::test]
async fn it_reads_past_newer_messages_or_says_that_it_has_stopped() {
    let batches = json!({ "http": { "split": true, "responseBody": "None" } });
    let world = World::on(Kind::Sqlite).await.source("hooks", json!({})).source("batches", batches);
    let worker = world.start().await;
    let later = world.db.in_seconds(3600);
    let newer = |n| OutboxRow::new("other", n).set("state", "'sent'").set("created_at", &later);
    world.db.insert_all((0..600).map(newer)).await;
    let (is_ok, printed) = send(&world, &worker, "hooks", &[]).await;
    assert!(is_ok && printed.contains("\nDelivered ") && !printed.contains("not all rows"), "{printed}");

    world.db.execute("DELETE FROM outbox").await;
    let events = Value::from_iter((0..101).map(|id| json!({ "id": id.to_string() }))).to_string();
    let (_, printed) = send(&world, &worker, "batches", &["--payload", &events]).await;
    assert!(printed.contains("not all rows were read"), "{printed}");
    world.finish().await;
}

#[tokio::test]
async fn without_a_worker_the_error_has_the_url_but_not_its_token() {
    let auth = json!({ "queryToken": { "tokenFrom": { "env": "SECRET" } } });
    let world = World::on(Kind::Sqlite).await.env("SECRET", testkit::CANARY);
    let world = world.source("hooks", json!({ "topic": "paid", "http": { "auth": auth } }));
    let (is_ok, _, log) = world.command(&["send", "--source", "hooks"]).await;
    assert!(!is_ok && log.contains("/inbox/hooks (start `queuebox run -f ") && !log.contains(testkit::CANARY), "{log}");
    world.finish().await;
}
