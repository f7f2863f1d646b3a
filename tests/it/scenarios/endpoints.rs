//! Webhooks to customers' endpoints, which a table of the application lists.

use std::{collections::BTreeSet, time::Duration};

use queuebox_testkit::{self as testkit, Answer, Authority, Recorder};
use serde_json::{Value, json};

use crate::support::{Db, Kind, OutboxRow, PATIENCE, World, numbers, on_every_database, on_sqlserver, text};

pub(super) const SECRET: &str = "whsec_c2lnbmluZy1rZXk=";
pub(super) const OPEN: &str = "SELECT count(*) AS n FROM outbox WHERE state IN ('pending', 'processing')";

/// `receiver` gets the messages about disabled endpoints, and `customers` all others.
pub(super) async fn with_endpoints(world: World) -> World {
    let from = json!({ "table": "hooks", "tenant": "{{ headers.tenant }}", "allowHttp": true, "allowPrivateAddresses": true,
                       "disabledTopic": "disabled", "maxAttempts": 1_000 });
    let world = world.destination("customers", json!({ "http": { "endpointsFrom": from, "timeout": "30s" } }));
    let world = world.routes(&[("disabled", &["receiver"]), ("**", &["customers"])]);
    world.migrate().await;
    world
}

pub(super) async fn with_printed_table(world: World) -> World {
    let world = with_endpoints(world).await;
    let script = world.printed(&["generate", "endpoints"]).await;
    // The driver of SQL Server in these tests takes an apostrophe in a comment for the start of a text.
    let script: String = script.split_inclusive('\n').filter(|line| !line.starts_with("--")).collect();
    for statement in script.split(";\n").filter(|it| it.contains("CREATE")) {
        world.db.execute(statement).await;
    }
    world
}

pub(super) async fn add(world: &World, id: &str, tenant: &str) {
    let url = world.receiver.url_for(&format!("/canary-{id}"));
    world
        .db
        .execute(&format!(
            "INSERT INTO hooks (id, tenant, url, secret) VALUES ('{id}', '{tenant}', '{url}', '{SECRET}')"
        ))
        .await;
}

pub(super) fn message(tenant: &str, n: i64) -> OutboxRow {
    OutboxRow::new("order.paid", n).key(&format!("k{}", n % 7)).headers(json!({ "tenant": tenant, "x-internal": "1" }))
}

pub(super) fn numbers_at(world: &World, id: &str) -> Vec<i64> {
    let own = world.receiver.requests().into_iter().filter(|it| it.path() == format!("/canary-{id}"));
    own.map(|it| it.json()["n"].as_i64().unwrap()).collect()
}

pub(super) async fn wait_count(world: &World, rows: &str, count: i64) {
    world.db.wait_row(&format!("SELECT count(*) AS n FROM {rows}"), |row| row["n"] == count).await;
}

async fn through_kills(world: World) {
    let world = with_printed_table(world.short_lease()).await;
    for (id, tenant) in [("a1", "a"), ("a2", "a"), ("b1", "b"), ("gone", "b")] {
        add(&world, id, tenant).await;
    }
    world.receiver.answer_with(|it| {
        Answer::status(if it.path().ends_with("gone") { 410 } else { 200 }).after(Duration::from_millis(20))
    });
    let workers = [world.start().await, world.start().await, world.start().await];
    for round in 0..3 {
        world.db.insert_all((round * 100..round * 100 + 100).map(|n| message(["a", "b"][n as usize % 2], n))).await;
        world.receiver.wait_for(round as usize * 150 + 30, PATIENCE).await;
        if round < 2 {
            workers[round as usize].process.kill9().await;
        }
    }
    wait_count(&world, "hooks WHERE disabled_at IS NOT NULL", 1).await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    for (id, first) in [("a1", 0), ("a2", 0), ("b1", 1)] {
        let (mut numbers, mut seen) = (numbers_at(&world, id), BTreeSet::new());
        for &n in &numbers {
            // Two tenants and seven keys take turns, so `n - 14` is the message before it of the same key.
            assert!(n < 14 || seen.contains(&(n - 14)), "{id}: {numbers:?}");
            seen.insert(n);
        }
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers, (first..300).step_by(2).collect::<Vec<_>>(), "{id}");
    }
    world.finish().await;
}

async fn three_workers_keep_the_order_of_each_endpoint_through_kills(kind: Kind) {
    through_kills(World::on(kind).await).await;
}

#[tokio::test]
async fn three_workers_deliver_to_endpoints_on_mariadb() {
    let server = testkit::mariadb().await;
    let db = Db::mysql(server.url_of(&server.fresh_database_name().await)).await;
    through_kills(World::with(db, tempfile::tempdir().unwrap()).await).await;
}

/// The application's table has numbers as ids, and its tenants ignore case or are numbers too.
async fn tenants_are_compared_by_their_bytes(kind: Kind) {
    let ignoring_case = match kind {
        Kind::Sqlite => "TEXT COLLATE NOCASE",
        Kind::Postgres => "citext",
        Kind::Mysql => "VARCHAR(50) CHARACTER SET latin1",
        Kind::SqlServer => "VARCHAR(50)",
    };
    for (column, own, similar) in [(ignoring_case, "acme", "ACME"), ("BIGINT", "7", "07")] {
        let world = with_endpoints(World::on(kind).await).await;
        let world =
            world.destination("customers", json!({ "headerTemplates": { "X-Account": "{{ headers.tenant }}" } }));
        if column == "citext" {
            world.db.execute("CREATE EXTENSION citext").await;
        }
        let texts = ["url", "secret", "previous_secret", "topics"].map(|name| format!("{name} VARCHAR(99)")).join(", ");
        world.db.execute(&format!("CREATE TABLE hooks (id BIGINT, tenant {column}, {texts}, disabled_at DATE)")).await;
        for (id, topics) in [("1", "user.*, order.*"), ("2", "user.*")] {
            add(&world, id, own).await;
            world.db.execute(&format!("UPDATE hooks SET topics = '{topics}' WHERE id = {id}")).await;
        }
        let tenants = [own, similar, &format!("{own} "), "%", "\u{4e2d}", ""];
        world.db.insert_all(tenants.iter().zip(0..).map(|(tenant, n)| message(tenant, n))).await;
        let without = world.db.insert(OutboxRow::new("order.paid", 9)).await;
        let worker = world.start().await;
        world.db.wait_row(OPEN, |row| row["n"] == 0).await;
        assert_eq!((numbers_at(&world, "1"), world.receiver.count()), (vec![0], 1));
        let request = world.receiver.requests().remove(0);
        assert_eq!(["x-account", "tenant", "x-internal"].map(|name| request.header(name)), [own, "", ""]);
        assert!(text(&world.db.outbox(&without).await, "last_error").starts_with("no_tenant:"));
        worker.wait_metric("queuebox_endpoint_events_total", &[("event", "no_subscriber")], |count| count >= 2.0).await;
        assert!(worker.get("/metrics").await.body.contains(r#"{destination="customers",event="disabled"} 0"#));
        world.finish().await;
    }
}

async fn an_endpoint_fails_alone_is_disabled_and_comes_back(kind: Kind) {
    let world = with_printed_table(World::on(kind).await).await;
    for id in ["bad", "good", "moved", "deleted", "cancelled"] {
        add(&world, id, "a").await;
    }
    let respond = |status| {
        world.receiver.answer_with(move |it| {
            Answer::status(if matches!(it.path(), "/canary-good" | "/events") { 200 } else { status })
                .body(it.path().to_owned())
        });
    };
    respond(500);
    let worker = world.start().await;
    world.db.insert_all([message("a", 0), message("a", 7)]).await;
    worker.wait_metric("queuebox_outbox_messages_for_failing_endpoints", &[], |count| count >= 8.0).await;
    let status = worker.get("/status").await.json();
    assert!(status["destinations"].as_array().unwrap().iter().all(|it| it["state"] == "Up"), "{status:#}");
    let listed = async || worker.get("/console").await.body.contains("Failing endpoints").then_some(());
    testkit::eventually("the console lists the failing endpoints", PATIENCE, listed).await;

    world.db.execute("UPDATE hooks SET tenant = 'b' WHERE id = 'moved'; DELETE FROM hooks WHERE id = 'deleted'").await;
    assert!(world.printed(&["cancel", "--endpoint", "cancelled"]).await.contains("2 messages"));
    wait_count(&world, "outbox WHERE last_error LIKE 'cancelled:%'", 6).await;
    respond(410);
    wait_count(&world, "outbox WHERE topic = 'disabled' AND state = 'sent'", 1).await;
    wait_count(&world, "queuebox_endpoint WHERE destination = 'customers/bad'", 0).await;
    wait_count(&world, "outbox WHERE state = 'dead'", 8).await;
    let mut notice = world.receiver.requests().into_iter().find(|it| it.path() == "/events").unwrap().json();
    assert!(notice.as_object_mut().unwrap().remove("lastError").unwrap().as_str().unwrap().starts_with("HTTP 410"));
    assert_eq!(notice, json!({ "destination": "customers", "endpoint": "bad", "tenant": "a", "reason": "gone" }));
    let listed = world.printed(&["dead-letters", "list", "--endpoint", "bad", "--output", "json"]).await;
    assert_eq!((listed.matches("customers/bad").count(), listed.matches("customers/").count()), (2, 2));

    respond(202);
    world.db.execute("UPDATE hooks SET disabled_at = NULL, url = REPLACE(url, 'bad', 'new')").await;
    world.printed(&["dead-letters", "replay", "--endpoint", "bad"]).await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!((numbers_at(&world, "new"), numbers_at(&world, "good")), (vec![0, 7], vec![0, 7]));
    let rows =
        world.db.rows("SELECT failed_attempts FROM outbox WHERE destination = 'customers/bad' ORDER BY sequence").await;
    let log = text(&rows[0], "failed_attempts");
    let mut statuses: Vec<Value> =
        log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["status"].take()).collect();
    statuses.dedup();
    assert_eq!(statuses, [500, 410, 202]);
    assert!(!format!("{log}{}", worker.process.output()).contains("canary"));
    world.finish().await;
}

async fn a_view_that_cannot_be_written_gets_one_notice(kind: Kind) {
    let from = json!({ "table": "all_hooks", "disableAfter": "1s" });
    let world = with_printed_table(World::on(kind).await).await.destination(
        "customers",
        json!({ "http": { "endpointsFrom": from }, "backoff": { "initial": "300ms", "max": "300ms" } }),
    );
    let (is_ok, _, log) = world.command(&["run"]).await;
    assert!(!is_ok && log.contains("queuebox generate endpoints"), "{log}");
    world.db.execute("CREATE VIEW all_hooks AS SELECT DISTINCT * FROM hooks").await;
    add(&world, "down", "a").await;
    world.receiver.answer_with(|it| Answer::status(if it.path() == "/events" { 200 } else { 500 }));
    let worker = world.start().await;
    world.db.insert_all([message("a", 1), message("a", 2)]).await;
    wait_count(&world, "queuebox_endpoint WHERE announced = 1 AND disable_reason = 'failing'", 1).await;
    worker.process.wait_output("cannot set disabled_at", PATIENCE).await;
    world.receiver.wait_for(world.receiver.count() + 3, PATIENCE).await;
    world.receiver.answer_always(Answer::ok());
    wait_count(&world, "queuebox_endpoint", 0).await;
    assert_eq!(world.db.count("SELECT count(*) FROM outbox WHERE topic = 'disabled'").await, 1);
    world.finish().await;
}

on_every_database!(
    three_workers_keep_the_order_of_each_endpoint_through_kills,
    tenants_are_compared_by_their_bytes,
    an_endpoint_fails_alone_is_disabled_and_comes_back,
    a_view_that_cannot_be_written_gets_one_notice,
);
on_sqlserver!(
    three_workers_keep_the_order_of_each_endpoint_through_kills,
    tenants_are_compared_by_their_bytes,
    an_endpoint_fails_alone_is_disabled_and_comes_back,
);

#[tokio::test]
async fn a_bad_row_affects_only_its_endpoint_on_sqlite() {
    let (ours, other) = (Authority::new(), Authority::new());
    let (trusted, untrusted) = (
        Recorder::start_tls(ours.server_config(&ours.server())).await,
        Recorder::start_tls(other.server_config(&other.server())).await,
    );
    let http = json!({ "tls": { "caFrom": { "file": ours.ca_path() } }, "endpointsFrom": { "allowHttp": null } });
    let world =
        with_printed_table(World::on(Kind::Sqlite).await).await.destination("customers", json!({ "http": http }));
    let rows = [
        ("url", untrusted.url(), "TLS handshake"),
        ("url", world.receiver.url(), "allowHttp"),
        ("secret", "!".to_owned(), "base64"),
        ("topics", "a.***".to_owned(), "invalid pattern"),
        ("id", "x".repeat(300), "too long"),
        ("url", trusted.url(), ""),
    ];
    for (id, (column, value, _)) in rows.iter().enumerate() {
        add(&world, &id.to_string(), "a").await;
        world
            .db
            .execute(&format!("UPDATE hooks SET url = '{}', {column} = '{value}' WHERE id = '{id}'", trusted.url()))
            .await;
    }
    world.start().await;
    world.db.insert(message("a", 1)).await;
    for (.., error) in &rows[..5] {
        wait_count(&world, &format!("outbox WHERE last_error LIKE '%{error}%'"), 1).await;
    }
    assert_eq!((trusted.wait_for(1, PATIENCE).await.len(), untrusted.count(), world.receiver.count()), (1, 0, 0));
    world.finish().await;
}

#[tokio::test]
async fn private_addresses_are_refused_by_default_on_sqlite() {
    let settings = json!({ "http": { "endpointsFrom": { "allowPrivateAddresses": null } } });
    let world = with_printed_table(World::on(Kind::Sqlite).await).await.destination("customers", settings);
    add(&world, "1", "a").await;
    world.start().await;
    world.db.insert(message("a", 1)).await;
    wait_count(&world, "outbox WHERE last_error LIKE '%no public address%'", 1).await;
    assert_eq!(world.receiver.count(), 0);
    world.finish().await;
}

#[tokio::test]
async fn copies_follow_a_renamed_destination_and_hold_only_their_endpoint_on_sqlite() {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    let world = world.destination("customers", json!({ "formerNames": ["old"], "onDeadLetter": "HoldKey" }));
    add(&world, "1", "a").await;
    add(&world, "2", "a").await;
    let copy = |n, to| message("a", n).set("destination", to).set("parent_id", &format!("'{}'", message("a", n).id));
    world
        .db
        .insert_all([
            copy(0, "'old/1'").set("state", "'dead'"),
            copy(7, "'old/2'"),
            copy(14, "'old'"),
            message("a", 21),
        ])
        .await;
    let worker = world.start().await;
    world.receiver.wait_for(3, PATIENCE).await;
    worker.wait_metric("queuebox_outbox_messages_held", &[], |count| count >= 2.0).await;
    assert_eq!((numbers_at(&world, "1"), numbers_at(&world, "2")), (vec![], vec![7, 14, 21]));
    world.printed(&["dead-letters", "replay", "--destination", "customers"]).await;
    world.receiver.wait_for(6, PATIENCE).await;
    assert_eq!(numbers_at(&world, "1"), [0, 14, 21]);
    world.finish().await;
}

#[tokio::test]
async fn filters_reach_the_copies_of_a_corrected_message_and_no_others_on_sqlite() {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await.routes(&[("**", &["customers", "receiver"])]);
    let world = world.destination("customers", json!({ "paused": true }));
    add(&world, "first", "a").await;
    add(&world, "second", "a").await;
    world.start().await;
    let id = world.db.insert(OutboxRow::new("order.paid", 1)).await;
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 1)]).await;
    world.printed(&["dead-letters", "correct", &id, "--headers", r#"{"tenant":"a"}"#]).await;
    world.db.wait_states("outbox", &[("sent", 3), ("pending", 2)]).await;
    let (is_ok, _, log) = world.command(&["cancel", "--destination", "customers/first"]).await;
    assert!(!is_ok && log.contains("set endpoint"), "{log}");
    let printed = world.printed(&["cancel", "--id", &id]).await;
    assert!(printed.contains("2 messages") && printed.contains("found no subscriber stay"), "{printed}");
    assert!(world.printed(&["dead-letters", "list"]).await.contains("second"));
    world.finish().await;
}

#[tokio::test]
async fn the_printed_grants_are_enough_on_postgres() {
    let world = with_endpoints(World::on(Kind::Postgres).await).await;
    let (role, mut url) = (testkit::unique("relay_"), reqwest::Url::parse(&world.db.address).unwrap());
    url.set_username(&role).and(url.set_password(Some("w"))).unwrap();
    let (usual, script) = (
        world.printed(&["migrate", "--print-grants", &role]).await,
        world.printed(&["generate", "endpoints", "--role", &role]).await,
    );
    world.psql(&format!("CREATE ROLE {role} LOGIN PASSWORD 'w';\n{usual}\n{script}")).await.unwrap();
    add(&world, "1", "a").await;
    let world = world.env("DATABASE_URL", url.as_str());
    world.receiver.answer_next([Answer::status(410)]);
    world.start().await;
    world.db.insert(message("a", 1)).await;
    assert_eq!(world.receiver.wait_for(2, PATIENCE).await[1].json()["reason"], "gone");
    wait_count(&world, "hooks WHERE disabled_at IS NOT NULL", 1).await;
    world.finish().await;
}

async fn a_tenant_with_too_many_rows_gets_a_dead_letter(kind: Kind) {
    let world = with_printed_table(World::on(kind).await).await;
    add(&world, "small", "small").await;
    let (url, numbers) = (world.receiver.url_for("/large"), numbers(1, 224));
    let id = if kind == Kind::Mysql { "CAST(a.n * 1000 + b.n AS CHAR)" } else { "CAST(a.n * 1000 + b.n AS TEXT)" };
    let rows = format!("{numbers} {id}, 'large', '{url}', '{SECRET}', 'other' FROM s a CROSS JOIN s b");
    world.db.execute(&format!("INSERT INTO hooks (id, tenant, url, secret, topics) {rows}")).await;
    let large = world.db.insert(message("large", 1)).await;
    world.db.insert(message("small", 2)).await;
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    let row = world.db.outbox(&large).await;
    assert!(text(&row, "last_error").starts_with("too_many_endpoints: its tenant has more than 50000"), "{row}");
    assert_eq!((numbers_at(&world, "small"), world.receiver.count()), (vec![2], 1));
    world.finish().await;
}

async fn a_row_that_is_too_large_is_refused_before_it_is_copied(kind: Kind) {
    let world =
        with_printed_table(World::on(kind).await.relay(json!({ "outbox": { "maxPayloadSize": "1KiB" } }))).await;
    add(&world, "a1", "a").await;
    add(&world, "a2", "a").await;
    let with_payload = world.db.insert(message("a", 1)).await;
    world.db.execute(&format!("UPDATE outbox SET payload = '\"{}\"'", "x".repeat(2_000))).await;
    let with_headers =
        world.db.insert(message("a", 2).headers(json!({ "tenant": "a", "x": "x".repeat(1 << 20) }))).await;
    world.start().await;
    world.db.wait_states("outbox", &[("dead", 2)]).await;
    for (id, cause) in [(with_payload, "maxPayloadSize"), (with_headers, "headers")] {
        let row = world.db.outbox(&id).await;
        let error = text(&row, "last_error");
        assert!(error.starts_with("refused:") && error.contains(cause), "{error}");
    }
    world.finish().await;
}

#[tokio::test]
async fn a_row_that_is_too_large_holds_the_key_of_its_endpoint_on_sqlite() {
    let world = World::on(Kind::Sqlite).await.relay(json!({ "outbox": { "maxPayloadSize": "1KiB" } }));
    let world = with_printed_table(world).await.destination("customers", json!({ "onDeadLetter": "HoldKey" }));
    add(&world, "a1", "a").await;
    world.db.insert(message("a", 0)).await;
    world.db.execute("UPDATE outbox SET payload = json_quote(hex(zeroblob(1000)))").await;
    world.db.insert_all([message("a", 7), message("a", 1)]).await;
    world.start().await;
    world.db.wait_states("outbox", &[("dead", 1), ("pending", 1), ("sent", 4)]).await;
    assert_eq!(numbers_at(&world, "a1"), [1]);
    world.finish().await;
}

on_every_database!(
    a_tenant_with_too_many_rows_gets_a_dead_letter,
    a_row_that_is_too_large_is_refused_before_it_is_copied
);
