//! What users see of doubtful repeats, refused webhooks and late ones, and how they recover them.

use queuebox_testkit as testkit;
use serde_json::{Value, json};

use crate::support::{Kind, PATIENCE, Worker, World, on_every_database, on_servers, text};

const MESSAGES: &str = "queuebox_source_messages_total";

async fn verified(kind: Kind, source: Value) -> World {
    let base =
        json!({ "aggregateIdPath": "$.customer", "http": { "auth": { "apiKey": { "keyFrom": { "env": "TOKEN" } } } } });
    let world = World::on(kind).await.env("TOKEN", testkit::CANARY).relay(json!({ "inbox": { "storeTimeout": "1m" } }));
    world.source("shop", base).source("shop", source)
}

async fn post(worker: &Worker, body: &str) -> u16 {
    worker.post_with("shop", &[("x-api-key", testkit::CANARY)], body).await.status
}

async fn replay(world: &World, options: &[&str]) -> Value {
    let command = ["dead-letters", "replay", "--table", "inbox", "--source", "shop", "--output", "json"];
    serde_json::from_str(&world.printed(&[&command, options].concat()).await).unwrap()
}

async fn a_doubtful_repeat_blocks_nothing_and_is_replayed_only_by_name(kind: Kind) {
    let world = verified(kind, json!({})).await;
    let worker = world.start().await;
    assert_eq!(post(&worker, r#"{"id":1,"customer":"c","status":"new"}"#).await, 202);
    assert_eq!(post(&worker, r#"{"id":1,"customer":"c","status":"paid"}"#).await, 200);
    assert_eq!(post(&worker, r#"{"id":2,"customer":"c"}"#).await, 202);
    assert!(world.printed(&["wait"]).await.contains("kept as doubtful_repeat"));
    assert_eq!(world.receiver.requests().len(), 2);
    assert!(worker.get("/status").await.body.contains("doubtful"));
    assert_eq!(replay(&world, &[]).await, json!({ "moved": 0, "skipped": 1 }));
    assert_eq!(replay(&world, &["--code", "doubtful_repeat"]).await, json!({ "moved": 1 }));
    assert_eq!(world.receiver.wait_for(3, PATIENCE).await[2].json()["status"], "paid");
    world.finish().await;
}

async fn erased_content_does_not_come_back(kind: Kind) {
    let world = verified(kind, json!({})).await;
    let worker = world.start().await;
    let event = |id: u32, attempt: &str| format!(r#"{{"id":{id},"customer":"c","name":"Ada","attempt":"{attempt}"}}"#);
    let events = [event(1, "1"), event(1, "2"), event(2, r"\u0000"), event(1, "3"), event(1, r"\u0000")];
    for body in &events[..3] {
        post(&worker, body).await;
    }
    world.db.wait_states("inbox", &[("processed", 1), ("dead", 2)]).await;
    world.printed(&["erase", "--key", "c", "--confirm"]).await;
    for body in &events {
        post(&worker, body).await;
    }
    assert_eq!(world.db.rows("SELECT payload FROM inbox").await, vec![json!({ "payload": {} }); 3]);
    world.finish().await;
}

async fn a_corrected_manifest_recovers_refused_webhooks(kind: Kind) {
    let world = verified(kind, json!({ "idempotencyKeyPath": "$.mistyped" })).await;
    let worker = world.start().await;
    let deep = format!(r#"{{"id":4,"deep":{}1{}}}"#, "[".repeat(200), "]".repeat(200));
    let bodies = [r#"{"id":1}"#, r#"{"id":2}"#, r#"{"id": 3, "text": "a\u0000b"}"#, &deep, r#"{"id":5,"n":1e999999}"#];
    for body in bodies.iter().chain(&bodies) {
        assert_eq!(post(&worker, body).await, 400);
    }
    assert_eq!(worker.post("shop", r#"{"id":9}"#).await.status, 401);
    let unchanged = worker.admin("/admin/inbox/requeue", json!({ "code": "refused_webhook" })).await.json();
    assert_eq!(unchanged["webhooks"]["refused"], 5, "{unchanged}");
    assert!(text(&unchanged["webhooks"], "firstRefusal").contains("$.mistyped"));
    worker.process.terminate(PATIENCE).await;

    let world = world.source("shop", json!({ "idempotencyKeyPath": "$.id" }));
    let worker = world.start().await;
    assert_eq!(post(&worker, bodies[0]).await, 202);
    let counts = json!({ "stored": 4, "repeats": 1, "filtered": 0, "refused": 0 });
    assert_eq!(replay(&world, &[]).await, json!({ "moved": 4, "webhooks": counts }));
    world.db.wait_states("inbox", &[("processed", 5)]).await;
    let requests = world.receiver.wait_for(5, PATIENCE).await;
    for body in &bodies[2..] {
        let request = requests.iter().find(|request| request.body == body.as_bytes()).expect(body);
        assert_eq!(request.header("content-type"), "application/json");
    }
    world.finish().await;
}

async fn a_refused_webhook_alerts_but_does_not_fail_wait(kind: Kind) {
    let world = verified(kind, json!({})).await;
    let worker = world.start().await;
    assert_eq!(post(&worker, r#"{"ping":true}"#).await, 400);
    assert_eq!(post(&worker, r#"{"id":1}"#).await, 202);
    assert!(world.printed(&["wait"]).await.contains("kept as refused_webhook"));
    assert_eq!(world.receiver.count(), 1);
    worker.wait_metric("queuebox_inbox_source_dead", &[], |count| count == 1.0).await;
    world.finish().await;
}

on_every_database!(
    a_refused_webhook_alerts_but_does_not_fail_wait,
    a_doubtful_repeat_blocks_nothing_and_is_replayed_only_by_name,
    erased_content_does_not_come_back,
    a_corrected_manifest_recovers_refused_webhooks,
);

#[tokio::test]
async fn erased_content_does_not_come_back_after_an_outage_on_postgres() {
    let world = verified(Kind::Postgres, json!({})).await.relay(json!({ "inbox": { "storeTimeout": "200ms" } }));
    let worker = world.start().await;
    post(&worker, r#"{"id":1,"customer":"c","name":"Ada"}"#).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    world.printed(&["erase", "--key", "c", "--confirm"]).await;
    world.db.execute("ALTER TABLE inbox RENAME TO away").await;
    assert_eq!(post(&worker, r#"{"id":1,"customer":"c","name":"Ada\u0000"}"#).await, 400);
    assert_eq!(post(&worker, r#"{"id":2,"customer":"d","name":"Bob\u0000"}"#).await, 400);
    world.db.execute("ALTER TABLE away RENAME TO inbox").await;
    world.db.wait_row("SELECT count(*) AS n FROM inbox WHERE aggregate_id = 'd'", |row| row["n"] == 1).await;
    assert_eq!(world.db.count("SELECT count(*) FROM inbox WHERE payload::text LIKE '%Ada%'").await, 0);
    worker.wait_metric(MESSAGES, &[("outcome", "doubtful_repeat")], |count| count == 1.0).await;
    world.finish().await;
}

#[tokio::test]
async fn a_refused_webhook_counts_once_for_a_path_that_never_matches_on_sqlite() {
    let world = verified(Kind::Sqlite, json!({})).await;
    let worker = world.start().await;
    for _ in 0..5 {
        assert_eq!(post(&worker, "{}").await, 400);
    }
    let status = worker.get("/status").await.body;
    assert!(status.contains("no value in any of 5 messages"), "{status}");
    world.finish().await;
}

#[tokio::test]
async fn explain_quotes_nothing_of_an_erased_refusal_on_sqlite() {
    let transform = json!({ "expression": "$error(name)", "timeout": "10s" });
    let world = verified(Kind::Sqlite, json!({ "transform": transform, "http": { "keepRefused": true } })).await;
    let worker = world.start().await;
    assert_eq!(post(&worker, r#"{"id":1,"customer":"c","name":"Lovelace"}"#).await, 422);
    let listed = world.printed(&["dead-letters", "list", "--table", "inbox", "--source", "shop"]).await;
    assert!(listed.contains("Lovelace"), "{listed}");
    world.printed(&["erase", "--key", "c", "--confirm"]).await;
    let status = worker.get("/admin/status").await.body;
    assert!(!status.contains("Lovelace") && status.contains("The transform failed"), "{status}");
    world.finish().await;
}

#[tokio::test]
async fn the_console_shows_a_partly_successful_replay_as_a_result_on_postgres() {
    let world = verified(Kind::Postgres, json!({})).await.relay(json!({ "admin": null }));
    let worker = world.start().await;
    for body in [r#"{"id":1,"text":"\u0000"}"#, "{}"] {
        assert_eq!(post(&worker, body).await, 400);
    }
    let mut browser = testkit::Browser::start().await;
    browser.open(&worker.management_url("/console/dead-letters/replay?table=inbox&code=refused_webhook")).await;
    browser.press("Send 2 messages again").await;
    browser.sees("1 still refused").await;
    assert_eq!(browser.wait("the title", "document.querySelector('h1').textContent").await, "1 message sent again");
    world.finish().await;
}

#[tokio::test]
async fn a_replay_never_goes_around_the_transform_on_postgres() {
    let transform = json!({ "expression": "{'text': text}", "timeout": "10s" });
    let world = verified(Kind::Postgres, json!({ "transform": transform, "http": { "keepRefused": true } })).await;
    let worker = world.start().await;
    assert_eq!(post(&worker, r#"{"id":1,"name":"Ada","text":"a\u0000"}"#).await, 400);
    assert!(text(&replay(&world, &[]).await["webhooks"], "firstRefusal").contains("--include-rejected"));
    assert_eq!(replay(&world, &["--include-rejected"]).await["moved"], 1);
    assert_eq!(world.receiver.wait_for(1, PATIENCE).await[0].json(), json!({ "text": "a\u{fffd}" }));
    world.finish().await;
}

#[tokio::test]
async fn a_refusal_is_only_counted_without_auth_or_when_the_source_says_so_on_postgres() {
    let world = verified(Kind::Postgres, json!({ "http": { "keepRefused": false } })).await.source("open", json!({}));
    let worker = world.start().await;
    assert_eq!(post(&worker, "{}").await, 400);
    assert_eq!(worker.post("open", "{}").await.status, 400);
    assert_eq!(worker.metric(MESSAGES, &[("outcome", "refused")]).await, Some(2.0));
    assert_eq!(world.db.count("SELECT count(*) FROM inbox").await, 0);
    world.finish().await;
}

#[tokio::test]
async fn a_transform_without_a_result_refuses_its_webhook_on_sqlite() {
    let transform = json!({ "expression": "data.object", "timeout": "10s" });
    let world = verified(Kind::Sqlite, json!({ "transform": transform, "http": { "keepRefused": true } })).await;
    let worker = world.start().await;
    assert_eq!(post(&worker, r#"{"id":1,"related_object":"re_4711"}"#).await, 422);
    let row = world.db.row("SELECT * FROM inbox").await;
    assert!(text(&row, "last_error").contains("has no result") && row.to_string().contains("re_4711"), "{row:#}");
    world.finish().await;
}

#[tokio::test]
async fn a_source_with_a_transform_counts_and_names_a_refusal_without_keeping_it_on_sqlite() {
    let transform = json!({ "expression": "{'total': $number(total)}", "timeout": "10s" });
    let world = verified(Kind::Sqlite, json!({ "transform": transform, "http": { "keepRefused": false } })).await;
    let worker = world.start().await;
    assert_eq!(post(&worker, r#"{"card":"4242"}"#).await, 400);
    assert_eq!(post(&worker, r#"{"id":1,"total":"many","card":"4242"}"#).await, 422);
    assert_eq!(world.db.count("SELECT count(*) FROM inbox").await, 0);
    assert_eq!(worker.metric(MESSAGES, &[("outcome", "refused")]).await, Some(2.0));
    let status = worker.get("/status").await.body;
    assert!(status.contains("2 refused webhooks of Source shop") && status.contains("It is not kept"), "{status}");
    world.finish().await;
}

#[tokio::test]
async fn an_expression_that_runs_out_of_time_gives_503_on_postgres() {
    let endless = "($f := function($n) { $f($n + 1) }; $f(0))";
    for source in [
        json!({ "transform": { "expression": endless }, "http": { "keepRefused": true } }),
        json!({ "idempotencyKeyExpression": endless, "idempotencyKeyPath": null }),
    ] {
        let world = verified(Kind::Postgres, source).await;
        assert_eq!(post(&*world.start().await, r#"{"id":1}"#).await, 503);
        world.db.wait_states("inbox", &[("dead", 1)]).await;
        world.finish().await;
    }
}

#[tokio::test]
async fn a_stop_waits_for_late_webhooks_and_names_those_that_it_loses_on_postgres() {
    for (drain_timeout, is_stored) in [("1m", true), ("2s", false)] {
        let relay = json!({ "inbox": { "storeTimeout": "200ms" }, "drainTimeout": drain_timeout });
        let world = verified(Kind::Postgres, json!({})).await.relay(relay);
        let worker = world.start().await;
        world.db.execute("ALTER TABLE inbox RENAME TO away").await;
        assert_eq!(post(&worker, r#"{"id":1}"#).await, 500);
        assert!(worker.get("/status").await.body.contains("1 webhook of Source shop waiting in memory"));
        worker.process.sigterm();
        if is_stored {
            world.db.wait_row("SELECT count(*) AS n FROM queuebox_worker", |row| row["n"] == 0).await;
            world.db.execute("ALTER TABLE away RENAME TO inbox").await;
            world.db.wait_row("SELECT count(*) AS n FROM inbox", |row| row["n"] == 1).await;
        }
        assert!(worker.process.wait(PATIENCE).await.success());
        assert_eq!(worker.process.output().contains("redeliver this period"), !is_stored);
    }
}

async fn late_webhooks_of_two_workers_arrive_once_and_in_order(kind: Kind) {
    let world = verified(kind, json!({})).await.relay(json!({ "inbox": { "storeTimeout": "1s" } }));
    let mut url = reqwest::Url::parse(&world.db.address).unwrap();
    let proxy = testkit::Proxy::to(url.port().unwrap()).await;
    url.set_port(Some(proxy.port())).unwrap();
    let world = world.env("DATABASE_URL", url.as_str());
    let workers = [world.start().await, world.start().await];
    proxy.set(testkit::ProxyMode::Refuse);
    proxy.cut();
    for (id, worker) in [0, 1, 2, 0, 3].into_iter().zip(workers.iter().cycle()) {
        assert_eq!(post(worker, &format!(r#"{{"id":{id},"customer":"c"}}"#)).await, 500);
    }
    proxy.set(testkit::ProxyMode::Pass);
    world.db.wait_states("outbox", &[("sent", 4)]).await;
    assert_eq!(Vec::from_iter(world.receiver.requests().iter().map(|it| it.json()["id"].clone())), [0, 1, 2, 3]);
    world.finish().await;
}

on_servers!(late_webhooks_of_two_workers_arrive_once_and_in_order);

async fn erasing_takes_a_key_out_of_refused_batches_and_names_what_it_cannot_search(kind: Kind) {
    let world = verified(kind, json!({ "idempotencyKeyPath": "$.mistyped", "http": { "split": true } })).await;
    let worker = world.start().await;
    let ada = r#"{"id":0,"customer":"c","name":"Ada"}"#;
    let other = |id: u32| json!({ "id": id, "customer": "d" });
    let lines = format!("{}\n{ada}\n{}\n", other(2), other(3));
    for body in [format!("[{ada}, {}, {ada}]", other(1)), lines, format!("[{ada}]"), "no JSON".to_owned()] {
        assert_eq!(post(&worker, &body).await, 400);
    }
    let preview = worker.admin("/admin/erase", json!({ "key": "c" })).await.json();
    assert_eq!((&preview["inbox"], preview["batches"].as_array().unwrap().len()), (&json!(3), 2), "{preview}");
    for erased in ["3 messages", "0 messages"] {
        let printed = world.printed(&["erase", "--key", "c", "--confirm"]).await;
        assert!(
            printed.starts_with(erased) && printed.contains(preview["unsearched"][0].as_str().unwrap()),
            "{printed}"
        );
    }
    let elsewhere = worker.admin("/admin/erase", json!({ "key": "1" })).await.json();
    assert_eq!(elsewhere["unsearched"].as_array().unwrap().len(), 2, "one batch has it as an id: {elsewhere}");
    assert!(!json!(world.db.rows("SELECT * FROM inbox").await).to_string().contains("Ada"));
    let world = world.source("shop", json!({ "idempotencyKeyPath": "$.id" }));
    replay(&world, &[]).await;
    let delivered = world.receiver.wait_for(3, PATIENCE).await;
    assert_eq!(Vec::from_iter(delivered.iter().map(|it| it.json())), [1, 2, 3].map(other));
    world.finish().await;
}

on_every_database!(erasing_takes_a_key_out_of_refused_batches_and_names_what_it_cannot_search);
