//! `queuebox erase`, on the command line, in the admin API and in the console.

use std::time::Duration;

use queuebox_testkit::{Answer, Browser};
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, quoted};

async fn erased_key_leaves_no_content(kind: Kind) {
    let world = World::on(kind).await;
    let other = json!({ "http": { "url": world.receiver.url_for("/other") }, "onDeadLetter": "HoldKey" });
    let world = world
        .relay(json!({ "outbox": { "maxAttempts": 1 } }))
        .destination("other", other)
        .routes(&[("**", &["receiver", "other"])])
        .source("payments", json!({ "aggregateIdPath": "$.customer" }));
    let refused =
        |request: &queuebox_testkit::Recorded| request.path() == "/other" && request.text().contains("Lovelace");
    world
        .receiver
        .answer_with(move |it| if refused(it) { Answer::status(422).body("no Lovelace") } else { Answer::ok() });
    let worker = world.start().await;
    let body = r#"{"id":"evt-1","customer":"ada","name":"Lovelace"}"#;
    worker.post_with("payments", &[("x-name", "Lovelace")], body).await.accepted();
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 1)]).await;
    let personal =
        |key: &str, name: &str| OutboxRow::new("order", 1).key(key).payload(&json!({ "name": name }).to_string());
    world.db.insert_all([personal("ada", "Lovelace"), personal("Ada", "Byron")]).await;
    world.db.wait_states("outbox", &[("sent", 7), ("dead", 1), ("pending", 1)]).await;
    world.receiver.clear();

    let folder = world.write_manifests(1, 2);
    let erase = async |options: &[&str]| {
        let arguments = [&["erase", "--key", "ada", "-f", folder.to_str().unwrap()], options].concat();
        let (status, out, log) = world.program(&arguments).env("USER", "grace").run(PATIENCE).await;
        assert!(status.success(), "{out}{log}");
        format!("{out}{log}")
    };
    let tables = async || {
        let rows = [world.db.rows("SELECT * FROM outbox").await, world.db.rows("SELECT * FROM inbox").await];
        json!(rows).to_string()
    };
    let preview = worker.admin("/admin/erase", json!({ "key": "ada" })).await.json();
    let confirm = preview["confirm"].as_str().unwrap();
    let counts =
        json!({ "erased": false, "outbox": 6, "inbox": 1, "cancelled": 1, "deadLetters": 1, "confirm": confirm });
    assert_eq!(preview, counts);
    let said = erase(&[]).await;
    assert!(said.contains("7 messages with the key \"ada\" would be erased") && said.contains(confirm), "{said}");
    assert_eq!(worker.admin("/admin/erase", json!({ "key": "ada", "confirmed": true })).await.status, 400);
    assert!(tables().await.contains("no Lovelace"));
    let said = erase(&["--confirm", confirm]).await;
    assert!(said.contains("7 messages with the key \"ada\" erased") && said.contains("grace"), "{said}");
    let left = tables().await;
    assert!(!left.contains("Lovelace") && left.contains("Byron") && left.contains("grace"), "{left}");

    for (path, body) in [
        ("/admin/outbox/requeue", json!({ "key": "ada", "state": ["sent", "dead"], "dryRun": true })),
        ("/admin/inbox/requeue", json!({ "aggregateId": "ada", "state": "processed", "dryRun": true })),
    ] {
        assert_eq!(worker.admin(path, body).await.json()["matched"], 0);
    }
    worker.post("payments", body).await;
    assert_eq!(world.db.count("SELECT count(*) AS n FROM inbox").await, 1, "a repeat is known");
    // The key is free, and nothing goes before its next message.
    world.db.insert(personal("ada", "King")).await;
    world.db.wait_states("outbox", &[("sent", 12)]).await;
    assert!(world.receiver.requests().iter().all(|request| request.text().contains("King")));
    world.finish().await;
}

on_every_database!(erased_key_leaves_no_content);

/// A worker reads many messages of a key at once.
#[tokio::test]
async fn worker_drops_erased_messages_that_it_has_read() {
    const ROWS: usize = 100;
    let world = World::on(Kind::Sqlite).await;
    world.migrate().await;
    world.db.insert_all((0..ROWS).map(|_| OutboxRow::new("order", 1).key("ada"))).await;
    world.receiver.answer_always(Answer::ok().after(Duration::from_millis(700)));
    let worker = world.start().await;
    world.receiver.wait_for(1, PATIENCE).await;
    let erased = worker.admin("/admin/erase", json!({ "key": "ada", "confirm": true })).await;
    assert_eq!(erased.json()["outbox"], ROWS, "{erased:?}");
    let next = world.db.insert(OutboxRow::new("order", 2).key("ada")).await;
    world.db.wait_outbox(&next, "sent").await;
    assert!(world.receiver.count() < ROWS, "all were delivered");
    world.finish().await;
}

/// Its texts would reverse the page, and make it wider than a phone.
#[tokio::test]
async fn key_with_odd_texts_is_erased_in_the_console() {
    let world = World::on(Kind::Sqlite).await.relay(json!({ "admin": null }));
    let (key, long) = ("ada\u{202e}<b>\n7", "w".repeat(200));
    let worker = world.start().await;
    let row = OutboxRow::new(&long, 1).key(key).headers(json!({ &long: long }));
    let id = world.db.insert(row.set("scheduled_at", &world.db.in_seconds(86_400))).await;
    let mut browser = Browser::start().await;
    browser.look(375, 800, false).await;
    let fits = "document.documentElement.scrollWidth <= innerWidth";
    browser.open(&worker.management_url(&format!("/console/messages/outbox/{id}"))).await;
    browser.wait("the name of U+202E", "document.querySelector('dd .invisible')?.dataset.name === 'U+202E'").await;
    browser.wait("a page as wide as the phone", fits).await;
    browser.press("Erase all messages of this key").await;
    browser.sees("1 waiting message will be cancelled").await;
    browser.wait("a page as wide as the phone", fits).await;
    let forged = "fetch(document.querySelector('form.confirm').action, { method: 'POST', body: new URLSearchParams('token=1') })";
    assert_eq!(browser.wait("a response", &format!("{forged}.then(it => it.status)")).await, 403);
    browser.press("Erase 1 message").await;
    browser.sees("1 message erased").await;
    let erased = format!("SELECT count(*) AS n FROM outbox WHERE key = {} AND headers = '{{}}'", quoted(key));
    assert_eq!(world.db.count(&erased).await, 1);
    worker.process.wait_output("messages erased caller=\"console, no login", PATIENCE).await;

    // The page is shown again, and the focus stays.
    browser.open(&worker.management_url("/console")).await;
    browser.wait("the focus", "(window.before = document.querySelector('main button'), before.focus(), true)").await;
    browser.wait("a new page", "!before.isConnected").await;
    assert_eq!(browser.wait("a focus", "document.activeElement.ariaLabel ?? ''").await, "Pause receiver");
    world.finish().await;
}
