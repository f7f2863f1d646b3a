//! Every worker shows the same state, and a page knows its own.

use queuebox_testkit::{Answer, Browser, ProxyMode, eventually};
use serde_json::json;

use super::local;
use crate::{
    scenarios::start::behind_a_proxy,
    support::{Kind, OutboxRow, PATIENCE, World},
};

#[tokio::test]
async fn both_workers_show_the_outage_of_a_single_key_on_postgres() {
    let world = local(Kind::Postgres).await.destination("receiver", json!({ "http": { "timeout": "25s" } }));
    let workers = [world.start().await, world.start().await];
    world.spread_over(2).await;
    let mut browser = Browser::start().await;
    let mut both_show = async |badge: &str, state: &str| {
        for worker in &workers {
            browser.open(&worker.management_url("/console")).await;
            browser.wait(badge, &format!("document.querySelector('table .badge').innerText.match({badge:?})")).await;
            assert_eq!(worker.get("/status").await.json()["destinations"][0]["state"], state);
        }
    };
    let insert = async || world.db.insert(OutboxRow::new("order", 1).key("ada")).await;

    world.receiver.stop().await;
    insert().await;
    both_show("Unavailable", "Down").await;
    world.receiver.answer_always(Answer::status(500));
    world.receiver.restart().await;
    both_show("Failing", "Failing").await;
    world.receiver.answer_always(Answer::ok());
    both_show("Ready|Delivering", "Up").await;
    world.receiver.answer_next([Answer::stall()]);
    insert().await;
    both_show("No response", "Up").await;
    world.receiver.stop().await;
    world.finish().await;
}

#[tokio::test]
async fn a_page_tells_the_database_from_the_worker_on_postgres() {
    let (world, proxy) = behind_a_proxy(Kind::Postgres).await;
    let connects_for_long = json!({ "admin": null, "database": { "connectTimeout": "10m" } });
    let world = world.source("pay", json!({})).lease("30s").relay(connects_for_long);
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1).set("scheduled_at", &world.db.in_seconds(3600))).await;
    worker.get("/status?count=now").await;
    let mut browser = Browser::start().await;
    for (path, text) in [
        ("/console".to_owned(), "unavailable"),
        ("/console/live".to_owned(), "The database does not answer"),
        (format!("/console/messages/outbox/{id}"), "The database does not answer"),
    ] {
        browser.open(&worker.management_url(&path)).await;
        proxy.set(ProxyMode::Refuse);
        proxy.cut();
        browser.sees(text).await;
        proxy.set(ProxyMode::Pass);
        browser.wait("the recovery", &format!("!document.body.innerText.includes({text:?})")).await;
    }
    worker.process.pause();
    browser.sees("This worker does not answer").await;
    worker.process.cont();
    world.db.execute("DELETE FROM outbox").await;
    browser.sees("There is no message").await;
    assert!(!worker.process.output().contains("poolSize"));
    world.finish().await;
}

#[tokio::test]
async fn live_reconnects_after_a_slow_restart_on_postgres() {
    let (world, proxy) = behind_a_proxy(Kind::Postgres).await;
    let world = world.relay(json!({ "admin": null }));
    let first = world.start().await;
    let mut browser = Browser::start().await;
    browser.open(&first.management_url("/console/live?key=ada%20")).await;
    browser.sees("Waiting for messages").await;
    first.process.terminate(PATIENCE).await;
    proxy.set(ProxyMode::Refuse);
    let manifests = world.write_manifests(first.http, first.management);
    let second = world.program(&["run", "-f"]).arg(manifests).spawn();
    let is_refused = "fetch('/console/live/events').then(it => it.status === 503, () => false)";
    browser.wait("the refusal of a starting worker", is_refused).await;
    browser.sees("Trying again").await;
    proxy.set(ProxyMode::Pass);
    browser.sees("Waiting for messages").await;
    world.db.insert(OutboxRow::new("order", 1).key("ada")).await;
    browser.sees("1 since you opened this page").await;
    second.terminate(PATIENCE).await;
    world.finish().await;
}

/// Its Relay has the same name in each world.
async fn with_token(name: &str) -> World {
    let world = World::on(Kind::Sqlite).await;
    let file = world.folder().join("token");
    std::fs::write(&file, format!("token-of-{name}-0123456789abcdef")).unwrap();
    world.relay(json!({ "admin": { "insecure": null, "auth": { "bearer": { "tokenFrom": { "file": file } } } } }))
}

#[tokio::test]
async fn logins_work_next_to_foreign_cookies_and_say_when_they_end_on_sqlite() {
    let (shop, staging) = (with_token("shop").await, with_token("staging").await);
    let workers = [shop.start().await, staging.start().await];
    let mut browser = Browser::start().await;
    for (name, worker) in ["shop", "staging"].into_iter().zip(&workers) {
        browser.open(&worker.management_url("/console/login")).await;
        browser.wait("a foreign cookie", "(document.cookie = 'city=Köln; path=/', true)").await;
        browser.enter("Token", &format!("token-of-{name}-0123456789abcdef")).await;
        browser.sees("Log out").await;
    }
    browser.open(&workers[0].management_url("/console")).await;
    browser.sees("Log out").await;
    std::fs::write(shop.folder().join("token"), "another-token-0123456789abcdef").unwrap();
    browser.sees("Your login has ended").await;
    browser.press("Pause").await;
    browser.sees("nothing was changed").await;
    shop.finish().await;
    staging.finish().await;
}

#[tokio::test]
async fn a_source_that_can_use_no_webhook_says_so_at_every_worker_on_postgres() {
    let world = local(Kind::Postgres).await.source("pay", json!({ "idempotencyKeyPath": "$.idd" }));
    let workers = [world.start().await, world.start().await];
    let all_say = async |rejects_all: bool| {
        for worker in &workers {
            let says = async || {
                let status = worker.get("/status").await.json();
                (status["sources"][0]["rejectsAll"].as_bool().unwrap_or_default() == rejects_all).then_some(())
            };
            eventually("the state of the Source", PATIENCE, says).await;
        }
    };
    // The last one is the sender's retry.
    for (id, worker) in [(1, 0), (2, 1), (2, 0)] {
        all_say(false).await;
        workers[worker].post("pay", json!({ "id": id }).to_string()).await;
    }
    all_say(true).await;
    assert!(workers[1].get("/console").await.body.contains(">Rejecting<"));
    workers[1].post("pay", r#"{"idd":1}"#).await.accepted();
    all_say(false).await;
    world.finish().await;
}
