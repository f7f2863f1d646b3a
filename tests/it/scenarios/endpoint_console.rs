//! A customer asks where their webhook is. The console and the commands answer that, and show no secret.

use queuebox_testkit::{self as testkit, Answer, Browser};
use serde_json::{Value, json};

use super::endpoints::{SECRET, add, message, numbers_at, wait_count, with_printed_table};
use crate::support::{Kind, PATIENCE, World, on_every_database, on_sqlserver};

/// The endpoint 41 of `acme` responds with `status`. That of `globex` responds with 503, and is retried in an hour.
async fn with_two_tenants(kind: Kind, status: u16) -> World {
    let settings = json!({ "http": { "permanentStatuses": [422] }, "backoff": { "initial": "1h", "max": "1h" } });
    let world = with_printed_table(World::on(kind).await).await.destination("customers", settings);
    add(&world, "41", "acme").await;
    add(&world, "42", "globex").await;
    world.db.execute("UPDATE hooks SET url = REPLACE(url, '//', '//canary:canary@')").await;
    world.receiver.answer_with(move |it| {
        let status = match it.path() {
            "/canary-41" => status,
            "/canary-42" => 503,
            _ => 200,
        };
        Answer::status(status).body(format!("<b>no</b> {}", it.path()))
    });
    world
}

async fn the_name_of_a_tenant_leads_to_a_replayed_delivery(kind: Kind) {
    let world = with_two_tenants(kind, 422).await;
    world.db.insert_all([message("acme", 1), message("globex", 2)]).await;
    let worker = world.start().await;
    wait_count(&world, "outbox WHERE failed_attempts IS NOT NULL", 2).await;
    world.receiver.answer_always(Answer::ok());

    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/live")).await;
    browser.enter("Find a message", "Acme").await;
    browser.press("Endpoint 41").await;
    for text in ["Last attempt", "HTTP 422", &format!("127.0.0.1:{}", world.receiver.port())] {
        browser.sees(text).await;
    }
    browser.press("Send what it missed…").await;
    browser.press("Send 1 message again").await;
    browser.sees("1 message sent again").await;
    wait_count(&world, "outbox WHERE state = 'sent'", 3).await;
    browser.press("acme, endpoint 41").await;
    browser.sees("2 attempts").await;

    let tick_all = "document.readyState === 'complete' && (document.querySelector('[data-all]').click(), true)";
    browser.wait("the box for all rows", tick_all).await;
    browser.press("Send again…").await;
    browser.press("Send 1 message again").await;
    browser.sees("1 message sent again").await;

    browser.enter("Find a message", "42").await;
    browser.press("Endpoint 42").await;
    browser.sees("Last attempt").await;
    browser.press("Try now").await;
    browser.sees("1 message made due").await;
    world.receiver.wait_for(5, PATIENCE).await;
    assert_eq!((numbers_at(&world, "41"), numbers_at(&world, "42")), (vec![1; 3], vec![2; 2]));
    world.finish().await;
}

async fn pages_and_commands_name_endpoints_without_their_secrets(kind: Kind) {
    let world = with_two_tenants(kind, 410).await;
    let worker = world.start().await;
    let mut tail = reqwest::get(worker.management_url("/admin/tail?endpoint=41")).await.unwrap();
    assert_eq!(worker.get("/tail?endpoint=41").await.status, 400);
    world.db.insert_all([message("globex", 2), message("acme", 1)]).await;
    let mut line = Vec::new();
    while !line.ends_with(b"}\n") {
        line.extend(tokio::time::timeout(PATIENCE, tail.chunk()).await.unwrap().unwrap().unwrap());
    }
    assert_eq!(serde_json::from_slice::<Value>(&line).unwrap()["endpoint"], "41");
    wait_count(&world, "hooks WHERE disabled_at IS NOT NULL", 1).await;
    wait_count(&world, "queuebox_endpoint WHERE destination = 'customers/42'", 1).await;

    for (path, words) in [
        ("", "Recently disabled endpoints"),
        ("", "globex"),
        ("/messages?destination=customers&state=retrying", "globex, endpoint 42"),
        ("/dead-letters", "acme, endpoint 41"),
        ("/endpoint?destination=customers&id=41", "It responded that it is gone"),
        ("/endpoint?destination=customers&id=%3Cb%3E", "no such row"),
    ] {
        let shown = async || Some(worker.get(&format!("/console{path}")).await.body).filter(|it| it.contains(words));
        let page = testkit::eventually(words, PATIENCE, shown).await;
        assert!(!["canary", SECRET, "<b>"].iter().any(|it| page.contains(it)), "{page}");
    }
    assert_eq!(
        worker.get("/admin/outbox/groups").await.json()["groups"][0]["endpoints"],
        json!([{ "id": "41", "messages": 1 }])
    );
    assert!(world.printed(&["dead-letters", "groups"]).await.contains("41 (1)"));
    let manifests = world.write_manifests(worker.http, worker.management);
    let (_, out, log) = world.program(&["explain", "-f", manifests.to_str().unwrap()]).run(PATIENCE).await;
    for words in [r#"Endpoint "42" of Destination customers (tenant "globex", 127"#, "HTTP 503", "disabled for"] {
        assert!(out.contains(words) && !out.contains("canary"), "{words}: {out}{log}");
    }
    world.finish().await;
}

on_every_database!(
    the_name_of_a_tenant_leads_to_a_replayed_delivery,
    pages_and_commands_name_endpoints_without_their_secrets
);
on_sqlserver!(pages_and_commands_name_endpoints_without_their_secrets);

/// How many rows of the outbox PostgreSQL has read. A session reports its numbers at the latest when it ends.
async fn rows_read_by_ended_sessions(world: &World) -> i64 {
    let others = "pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'queuebox%'";
    wait_count(world, others, 0).await;
    world.db.count("SELECT seq_tup_read + idx_tup_fetch AS n FROM pg_stat_user_tables WHERE relname = 'outbox'").await
}

/// The endpoint 41 got only the first message, and 42 the 52,000 after it. That is too many rows for the console to sort.
#[tokio::test]
async fn a_large_outbox_shows_its_newest_deliveries_and_the_oldest_of_an_endpoint_on_postgres() {
    let world = with_two_tenants(Kind::Postgres, 200).await;
    let fill = "
        WITH message AS (
            INSERT INTO outbox (id, topic, payload, state, last_error, created_at)
            SELECT (lpad(to_hex(1767225600000 + n), 12, '0') || '70008000000000000000')::uuid, 'step.' || n, '1', 'sent',
                   'expanded: ', to_timestamp(1767225600 + n / 1000.0)
              FROM generate_series(0, 52000) n RETURNING *)
        INSERT INTO outbox (id, parent_id, topic, payload, state, created_at, sequence, destination)
        SELECT gen_random_uuid(), id, topic, payload, state, created_at, sequence,
               CASE topic WHEN 'step.0' THEN 'customers/41' ELSE 'customers/42' END FROM message";
    world.db.execute(fill).await;
    world.db.execute("ANALYZE outbox").await;

    let before = rows_read_by_ended_sessions(&world).await;
    let list = ["dead-letters", "list", "--state", "sent", "--endpoint", "41"];
    let listed = world.printed(&[&list[..], &["--destination", "customers"]].concat()).await;
    assert!(listed.contains("step.0"), "{listed}");
    let rows_read = rows_read_by_ended_sessions(&world).await - before;
    assert!((1..1_000).contains(&rows_read), "{rows_read} rows");

    let worker = world.start().await;
    for path in ["", "?state=done", "?endpoint=42"] {
        let page = worker.get(&format!("/console/messages{path}")).await.body;
        let steps = page.split(">step.").skip(1).map(|rest| rest[..5].parse::<i64>().unwrap());
        assert_eq!(Vec::from_iter(steps), Vec::from_iter((51_951..=52_000).rev()), "{path}");
        assert_eq!(page.matches(">Delivered<").count(), 50, "{path}");
    }
    let page = worker.get("/console/messages?endpoint=41").await.body;
    assert!(page.contains(">step.0<") && page.contains("All <small>1<"), "{page}");

    world.db.execute("UPDATE outbox SET destination = 'removed/41' WHERE destination = 'customers/41'").await;
    let listed = world.printed(&list).await;
    assert!(listed.contains("step.0"), "{listed}");
    world.finish().await;
}
