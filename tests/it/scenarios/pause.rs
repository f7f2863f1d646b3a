//! Section 7.7: users pause a destination while workers run.

use queuebox_testkit::{Browser, Recorder};
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World, number, on_every_database};

async fn paused_destination_waits_at_all_workers(kind: Kind) {
    let other = Recorder::start().await;
    let world = World::on(kind)
        .await
        .destination("other", json!({ "http": { "url": other.url() } }))
        .routes(&[("**", &["receiver", "other"])]);
    let workers = [world.start().await, world.start().await];
    world.spread_over(2).await;
    let folder = world.write_manifests(1, 2);
    let command = async |words: &[&str]| {
        let arguments = [words, &["-f", folder.to_str().unwrap()]].concat();
        let (status, out, log) = world.program(&arguments).env("USER", "ada").run(PATIENCE).await;
        (status.code(), format!("{out}{log}"))
    };
    let (code, said) = command(&["pause", "reciever"]).await;
    assert!(code == Some(2) && said.contains("receiver, other") || said.contains("other, receiver"), "{said}");
    let (code, said) = command(&["pause", "receiver"]).await;
    assert_eq!((code, said.trim()), (Some(0), "Destination receiver is paused. Its messages wait."));
    for worker in &workers {
        worker.process.wait_output("destination paused", PATIENCE).await;
        assert!(worker.process.output().contains("command line, user"), "{}", worker.process.output());
    }

    world.db.insert_all((0..20).map(|n| OutboxRow::new("order", n).key(&format!("k{}", n % 5)))).await;
    other.wait_for(20, PATIENCE).await;
    // It survives a restart: the first thing that a worker does is to look for pauses.
    for worker in workers {
        worker.process.terminate(PATIENCE).await;
    }
    let worker = world.start().await;
    world.db.insert(OutboxRow::new("order", 20).key("k0")).await;
    other.wait_for(21, PATIENCE).await;
    assert_eq!(world.receiver.count(), 0);
    let tried =
        "SELECT count(*) AS n FROM outbox WHERE destination = 'receiver' AND (state <> 'pending' OR attempt > 0)";
    assert_eq!(number(&world.db.rows(tried).await[0], "n"), 0);
    let status = worker.get("/status").await.json();
    let cause = status["causes"][0]["message"].as_str().unwrap();
    assert!(cause.starts_with("Destination receiver paused for ") && !cause.contains("ada"), "{cause}");
    let with_login = worker.get("/admin/status").await.body;
    assert!(with_login.contains("ada"), "{with_login}");
    let metrics = worker.get("/metrics").await.body;
    assert!(metrics.contains("queuebox_destination_paused{destination=\"receiver\"} 1"), "{metrics}");

    let resumed = worker.admin("/admin/destinations/receiver/resume", json!({})).await;
    assert_eq!(resumed.json()["paused"], false, "{resumed:?}");
    world.receiver.wait_for(21, PATIENCE).await;
    let mut last = [-1; 5];
    for request in world.receiver.requests() {
        let n = request.json()["n"].as_i64().unwrap();
        let last = &mut last[usize::try_from(n % 5).unwrap()];
        assert!(n > *last, "{n} after {last}");
        *last = n;
    }
    world.finish().await;
}

on_every_database!(paused_destination_waits_at_all_workers);

#[tokio::test]
async fn destination_is_paused_in_the_console_on_mysql() {
    let world = World::on(Kind::Mysql).await.relay(json!({ "admin": null }));
    let worker = world.start().await;
    let mut browser = Browser::start().await;
    browser.without_scripts().await;
    browser.open(&worker.management_url("/console")).await;
    browser.press("Pause").await;
    browser.sees("Destination receiver paused").await;
    browser.sees("by console, no login").await;
    world.db.insert(OutboxRow::new("order.created", 1)).await;
    browser.press("Resume").await;
    // Without scripts the page shows one moment, before or after the delivery.
    let is_fine = "/Nothing is blocking messages|Messages are being delivered/.test(document.body.innerText)";
    browser.wait("a page without a cause", is_fine).await;
    world.receiver.wait_for(1, PATIENCE).await;
    world.finish().await;
}
