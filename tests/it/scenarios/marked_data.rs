//! Follows marked data through everything that quotes it. The rows keep the quotes, and no other output has them.

use queuebox_testkit::{Answer, CANARY, eventually};
use serde_json::{Value, json};

use super::{pull, refused_rows::refusing_with};
use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World, on_every_database, on_sqlserver, text};

/// Stands in payloads and in the names of their fields.
const MARK: &str = "de89marked";
/// Stands in values of headers, which the page of their own message shows.
const HEADER_MARK: &str = "at61marked";
/// For a filter that takes every message.
const LONG_AGO: &str = "2020-01-01T00:00:00Z";

/// A Relay in which everything fails, and says what it has failed on.
async fn quoting_world(kind: Kind, show_payloads: bool) -> World {
    let world = World::on(kind).await;
    world.receiver.answer_with(|request| {
        let status = if request.path() == "/busy" { 500 } else { 422 };
        Answer::status(status).body(format!("{:?} is wrong in {}", request.header("x-customer"), request.json()))
    });
    let auth = json!({ "bearer": { "tokenFrom": { "env": "TOKEN" } } });
    let transform = json!({ "expression": "$number(iban)" });
    let refusing = |keeps: bool| json!({ "transform": transform, "http": { "auth": auth, "keepRefused": keeps } });
    let (busy, url) = (world.receiver.url_for("/busy"), world.receiver.url());
    world
        .env("TOKEN", CANARY)
        .relay(json!({ "admin": { "showPayloads": show_payloads }, "outbox": { "maxAttempts": 1000 } }))
        .destination("busy", json!({ "http": { "url": busy } }))
        .destination("reshaped", json!({ "http": { "url": url }, "transform": transform }))
        .routes(&[("busy", &["busy"]), ("reshaped", &["reshaped"]), ("**", &["receiver"])])
        .source("kept", refusing(true))
        .source("dropped", refusing(false))
        .source("handled", json!({ "consumption": "pull", "topic": null }))
        .source("guarded", json!({ "consumption": "pull", "topic": null }))
}

fn marked(id: u32) -> String {
    json!({ "id": id, "iban": MARK, MARK: id }).to_string()
}

async fn fail_in_the_outbox(world: &World) {
    let row = |topic: &str| OutboxRow::new(topic, 0).payload(&marked(0)).headers(json!({ "x-customer": HEADER_MARK }));
    let trigger = refusing_with(world.db.kind, "outbox", "no_outcome", "UPDATE", "NEW.topic = 'guarded'", MARK);
    world.db.execute(&trigger.0).await;
    let rows =
        [row("rejected").max_attempts(2), row("reshaped").max_attempts(1), row("busy"), row("guarded").max_attempts(1)];
    let ids = world.db.insert_all(rows).await;
    for id in &ids[..2] {
        assert!(text(&world.db.wait_outbox(id, "dead").await, "last_error").contains(MARK));
    }
    let retried = format!("SELECT * FROM outbox WHERE id = '{}'", ids[2]);
    let retried = world.db.wait_row(&retried, |row| !row["last_error"].is_null()).await;
    assert!([MARK, HEADER_MARK].iter().all(|mark| text(&retried, "last_error").contains(mark)), "{retried}");
}

async fn fail_in_the_inbox(world: &World, worker: &Worker) {
    let trigger = refusing_with(world.db.kind, "inbox", "no_row", "INSERT", "NEW.source = 'guarded'", MARK);
    world.db.execute(&trigger.0).await;
    let bearer = format!("Bearer {CANARY}");
    let headers = [("authorization", bearer.as_str()), ("x-customer", HEADER_MARK)];
    for source in ["kept", "dropped", "handled", "guarded"] {
        worker.post_with(source, &headers, marked(1)).await;
    }
    let claimed = pull::claim(&world.db, "handled", 1).await.remove(0);
    let mut failure = pull::fenced(&claimed, text(&claimed, "claim_token").into(), "hold");
    failure.retain(|(name, _)| *name != "error");
    failure.push(("error", format!("no account {MARK} of {HEADER_MARK}").as_str().into()));
    assert_eq!(pull::published(world.db.kind, "hold").run(&world.db, &failure).await, 1);
    // A known key with another body, which differs in the marked field.
    worker.post("handled", json!({ "id": 1, "iban": MARK, MARK: 2 }).to_string()).await;
    // No JSON, and no key.
    worker.post_with("kept", &headers, format!("{{{MARK}")).await;
    worker.post_with("dropped", &headers, json!({ "id": { MARK: MARK } }).to_string()).await;
}

/// Fails everywhere, and returns the worker once it names each incident. Also returns what `/tail` has said.
async fn incidents(world: &World) -> (std::sync::Arc<Worker>, String) {
    let worker = world.start().await;
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut tail = client.get(worker.management_url("/tail")).send().await.unwrap();
    fail_in_the_outbox(world).await;
    fail_in_the_inbox(world, &worker).await;
    let named = ["OutboxRowsRefused", "WebhooksRefused", "HandlerFailing", "DoubtfulRepeats", "HTTP 500"];
    eventually("the status names each incident", PATIENCE, || async {
        let status = worker.get("/status?count=now").await.body;
        named.iter().all(|it| status.contains(it)).then_some(())
    })
    .await;
    let mut told = String::new();
    while told.matches(r#""dead""#).count() < 2 {
        told.push_str(std::str::from_utf8(&tail.chunk().await.unwrap().unwrap()).unwrap());
    }
    (worker, told)
}

#[track_caller]
fn assert_unmarked(place: &str, output: &str, marks: &[&str]) {
    for line in output.lines() {
        assert!(!marks.iter().any(|mark| line.contains(mark)), "{place} has a mark: {line}");
    }
}

async fn page(worker: &Worker, path: &str) -> String {
    let answer = worker.get(path).await;
    assert!([200, 503].contains(&answer.status), "{path}: {answer:?}");
    answer.body
}

/// The id of each row, with its table.
async fn messages(world: &World) -> Vec<(&'static str, String)> {
    let mut found = Vec::new();
    for table in ["outbox", "inbox"] {
        let rows = world.db.rows(&format!("SELECT id FROM {table}")).await;
        found.extend(rows.iter().map(|row| (table, text(row, "id").to_owned())));
    }
    found
}

async fn outputs_without_a_login_have_only_summaries(kind: Kind) {
    let world = quoting_world(kind, true).await;
    let (worker, told) = incidents(&world).await;
    assert_unmarked("/tail", &told, &[MARK, HEADER_MARK]);
    for path in ["/status", "/health", "/health/ready", "/readyz", "/metrics"] {
        assert_unmarked(path, &page(&worker, path).await, &[MARK, HEADER_MARK]);
    }
    for path in ["/admin/status", "/admin/outbox?state=dead", "/admin/inbox/groups", "/console/dead-letters"] {
        assert!(page(&worker, path).await.contains(MARK), "{path} lacks the whole error");
    }
    world.finish().await;
    let log = worker.process.output();
    assert_unmarked("the log", &log, &[MARK, HEADER_MARK]);
    assert!(["HTTP 422", "HTTP 500", "transform"].iter().all(|it| log.contains(it)), "{log}");
}

async fn hidden_payloads_hide_the_text_of_errors(kind: Kind) {
    let world = quoting_world(kind, false).await;
    let (worker, _) = incidents(&world).await;
    let mut paths = ["/admin/status", "/admin/fairness", "/console", "/console/messages"].map(str::to_owned).to_vec();
    for table in ["outbox", "inbox"] {
        let routes = ["?state=dead", "?state=pending", "/groups"];
        paths.extend(routes.map(|route| format!("/admin/{table}{route}")));
        let pages = ["dead-letters", "dead-letters/replay", "dead-letters/discard"];
        paths.extend(pages.map(|name| format!("/console/{name}?table={table}&createdAfter={LONG_AGO}")));
    }
    paths.extend(["retrying", "dead"].map(|state| format!("/console/messages?state={state}")));
    for path in &paths {
        assert_unmarked(path, &page(&worker, path).await, &[MARK, HEADER_MARK]);
    }
    for (table, id) in messages(&world).await {
        for path in [format!("/admin/{table}/{id}"), format!("/console/messages/{table}/{id}")] {
            assert_unmarked(&path, &page(&worker, &path).await, &[MARK]);
        }
        let found = page(&worker, &format!("/console/messages?q={MARK}")).await;
        assert!(!found.contains(&id), "the search finds {id} by its error");
    }
    for table in ["outbox", "inbox"] {
        let export = page(&worker, &format!("/admin/{table}/export?allowIncomplete=true")).await;
        assert!(export.contains("hidden"), "{export}");
        assert_unmarked("the export", &export, &[MARK]);
        let replay =
            worker.admin(&format!("/admin/{table}/requeue"), json!({ "createdAfter": LONG_AGO, "dryRun": true })).await;
        assert_eq!(replay.status, 200, "{replay:?}");
        assert_unmarked("the preview of a replay", &replay.body, &[MARK, HEADER_MARK]);
    }
    let groups = page(&worker, "/admin/outbox/groups").await;
    assert!(groups.contains("HTTP 422") && groups.contains("transform failed"), "{groups}");
    giving_up_keeps_the_text(&world, &worker).await;
    world.finish().await;
}

async fn giving_up_keeps_the_text(world: &World, worker: &Worker) {
    let row: Value = world.db.row("SELECT * FROM inbox WHERE source = 'handled' AND state <> 'dead'").await;
    let id = text(&row, "id");
    let answer = worker.admin(&format!("/admin/inbox/{id}/give-up"), json!({})).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    assert_unmarked("give-up", &answer.body, &[MARK, HEADER_MARK]);
    let row = world.db.row(&format!("SELECT * FROM inbox WHERE id = '{id}'")).await;
    assert!(text(&row, "last_error").contains(MARK), "{row}");
}

on_every_database!(outputs_without_a_login_have_only_summaries, hidden_payloads_hide_the_text_of_errors);
on_sqlserver!(outputs_without_a_login_have_only_summaries, hidden_payloads_hide_the_text_of_errors);

#[tokio::test]
async fn the_log_names_a_constraint_that_refuses_a_webhook_on_postgres() {
    let world = World::on(Kind::Postgres).await.source("hooks", json!({}));
    let worker = world.start().await;
    world.db.execute("ALTER TABLE inbox ADD CONSTRAINT no_iban CHECK (payload->>'iban' IS NULL)").await;
    assert_eq!(worker.post("hooks", marked(1)).await.status, 400);
    worker.process.wait_output("no_iban", PATIENCE).await;
    world.finish().await;
    assert_unmarked("the log", &worker.process.output(), &[MARK]);
}
