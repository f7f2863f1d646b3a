//! A worker in a cluster becomes ready only when it can do what the running workers do.

use std::{convert::Infallible, path::PathBuf, time::Duration};

use queuebox_testkit::{self as testkit, Answer, Recorder};
use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World};

async fn world() -> World {
    let world = World::on(Kind::Postgres).await;
    std::fs::create_dir(secret(&world, "")).unwrap();
    std::fs::write(secret(&world, "token"), "right").unwrap();
    std::fs::write(secret(&world, "url"), &world.db.address).unwrap();
    let url = json!({"env": null, "secretKeyRef": {"name": "shop", "key": "url"}});
    let world = world.relay(json!({"database": {"postgres": {"urlFrom": url}}}));
    world.source("hooks", auth("token")).destination("receiver", auth("token"))
}

fn secret(world: &World, key: &str) -> PathBuf {
    world.folder().join("shop").join(key)
}

fn auth(key: &str) -> Value {
    json!({"http": {"auth": {"bearer": {"tokenFrom": {"secretKeyRef": {"name": "shop", "key": key}}}}}})
}

fn pod(world: &World, old: Option<&Worker>, options: &[&str]) -> Worker {
    let (http, management) = (testkit::free_port(), testkit::free_port());
    let manifests = world.write_manifests(http, management);
    let program =
        world.program(&["run", "--cluster", "--secrets=.", "--address=127.0.0.1", "-f"]).arg(manifests).args(options);
    let others = old.map(|old| format!("--other-workers=127.0.0.1:{}", old.management));
    Worker::of(program.args(others).env("HOSTNAME", format!("shop-{management}-abcde")).spawn(), http, management)
}

async fn cause(worker: &Worker, kind: &str) -> String {
    testkit::eventually(kind, PATIENCE, || async {
        let status: Value = reqwest::get(worker.management_url("/status")).await.ok()?.json().await.ok()?;
        let cause = status["causes"].as_array()?.iter().find(|it| it["kind"] == kind)?;
        cause["reason"].as_str().map(str::to_owned)
    })
    .await
}

async fn traffic(world: &World) -> Infallible {
    let mut number = 0;
    loop {
        number += 1;
        world.db.insert(OutboxRow::new("order", number).key(&format!("key-{number}"))).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test]
async fn only_what_worked_before_blocks_a_new_worker_on_postgres() {
    only_what_worked_before_blocks(world().await).await;
}

#[tokio::test]
async fn only_a_rollout_that_begins_without_the_old_database_leaves_it_on_postgres() {
    let (world, other) = (world().await, world().await);
    let database = behind_a_proxy(&world).await;
    let old = pod(&world, None, &[]);
    old.ready().await;
    world.spread_over(1).await;
    let new = pod(&other, Some(&old), &[]);
    assert!(cause(&new, "RolloutBlocked").await.starts_with("the running workers use other tables"));
    assert_eq!(other.db.count("SELECT count(*) FROM pg_tables WHERE tablename = 'outbox'").await, 0);
    database.lead_to(testkit::free_port());
    database.cut();
    cause(&old, "DatabaseUnavailable").await;
    let successor = pod(&other, Some(&old), &["--other-tables"]);
    let waits = || async { successor.process.output().contains("use other tables").then_some(()) };
    testkit::eventually("the successor of a blocked pod waits too", PATIENCE, waits).await;
    assert_eq!(new.get("/status").await.json()["database"]["otherTables"], true);
    pod(&other, Some(&old), &[]).ready().await;
    world.finish().await;
    other.finish().await;
}

#[tokio::test]
async fn a_relay_leaves_the_database_that_it_names_and_is_still_checked_on_postgres() {
    let (world, mut other) = (world().await, world().await);
    let old = pod(&world, None, &[]);
    old.ready().await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    let knows_topic = || async { old.get("/rollout/record").await.json().to_string().contains("**").then_some(()) };
    testkit::eventually("the old worker has delivered", PATIENCE, knows_topic).await;
    let name = reqwest::Url::parse(&world.db.address).unwrap().path()[1..].to_owned();
    for (moved_from, token, topics, expected) in [
        ("another", "token", "**", "use other tables"),
        (&name, "typo", "**", "typo has no value"),
        (&name, "token", "orders", "no route for topic"),
        (&name, "token", "**", "ready: inbox on"),
    ] {
        other = other.relay(json!({"database": {"movedFrom": moved_from}})).source("hooks", auth(token));
        other = other.routes(&[(topics, &["receiver"])]);
        let new = pod(&other, Some(&old), &[]);
        testkit::eventually(expected, PATIENCE, || async { new.process.output().contains(expected).then_some(()) })
            .await;
    }
    world.finish().await;
    other.finish().await;
}

#[tokio::test]
async fn a_pod_outwaits_an_outage_of_its_database_on_postgres() {
    let world = world().await.relay(json!({"database": {"startupTimeout": "1s"}}));
    let database = behind_a_proxy(&world).await;
    database.lead_to(testkit::free_port());
    let worker = pod(&world, None, &[]);
    let tries = || async { (worker.process.output().matches("retrying").count() > 4).then_some(()) };
    testkit::eventually("it has tried for longer than startupTimeout", PATIENCE, tries).await;
    assert_eq!(worker.get("/livez").await.status, 200);
    database.lead_to(reqwest::Url::parse(&world.db.address).unwrap().port().unwrap());
    worker.ready().await;
    world.finish().await;
}

async fn behind_a_proxy(world: &World) -> testkit::Proxy {
    let mut url = reqwest::Url::parse(&world.db.address).unwrap();
    let proxy = testkit::Proxy::to(url.port().unwrap()).await;
    url.set_port(Some(proxy.port())).unwrap();
    std::fs::write(secret(world, "url"), url.as_str()).unwrap();
    proxy
}

async fn only_what_worked_before_blocks(world: World) {
    let closed = json!({"http": {"url": format!("http://127.0.0.1:{}", testkit::free_port())}});
    let world = world.destination("broken", closed.clone()).routes(&[("**", &["receiver", "broken"])]);
    let old = pod(&world, None, &[]);
    old.ready().await;
    // The commit that names another Secret also prunes the old one.
    std::fs::remove_file(secret(&world, "token")).unwrap();
    assert!(cause(&old, "SecretDeleted").await.contains("token no longer exists"));
    assert_eq!(old.get("/status").await.json()["missing"], json!([]));

    let moved = Recorder::start().await;
    moved.stop().await;
    let world = world.source("hooks", auth("next")).destination("added", closed);
    let world = world.destination("renamed", json!({"http": {"url": moved.url()}, "formerNames": ["receiver"]}));
    let world = world.routes(&[("**", &["renamed", "broken", "added"])]);
    let new = pod(&world, Some(&old), &[]);
    let why = cause(&new, "RolloutBlocked").await;
    assert!(why.starts_with("Source hooks: ") && why.contains("next has no value; Destination renamed: "), "{why}");
    assert!(!why.contains("broken") && !why.contains("added"), "{why}");
    assert_eq!(new.get("/readyz").await.status, 503);
    assert_eq!(old.get("/status").await.json()["workers"], 1);
    old.post_with("hooks", &[("authorization", "Bearer right")], r#"{"id": 1}"#).await.accepted();
    assert_eq!(world.receiver.wait_for(1, PATIENCE).await[0].header("authorization"), "Bearer right");

    pod(&world, Some(&old), &["--force-rollout"]).ready().await;
    std::fs::write(secret(&world, "next"), "right").unwrap();
    moved.restart().await;
    new.ready().await;
    world.finish().await;
}

#[tokio::test]
async fn a_new_worker_whose_token_is_refused_gives_its_lanes_back_on_postgres() {
    let world = world().await.relay(json!({"outbox": {"maxAttempts": 100}}));
    world
        .receiver
        .answer_with(|it| Answer::status(if it.header("authorization") == "Bearer right" { 200 } else { 401 }));
    let old = pod(&world, None, &[]);
    old.ready().await;
    std::fs::write(secret(&world, "next"), "wrong").unwrap();
    let world = world.destination("receiver", auth("next"));
    let rollout = async {
        world.receiver.wait_for(5, PATIENCE).await;
        let new = pod(&world, Some(&old), &[]);
        assert_eq!(
            cause(&new, "RolloutBlocked").await,
            "Destination receiver: every attempt failed: HTTP 401 Unauthorized"
        );
        let has_all = || async { (old.get("/status").await.json()["lanes"]["outbox"] == 64).then_some(()) };
        testkit::eventually("the old worker has all lanes", PATIENCE, has_all).await;
        std::fs::write(secret(&world, "next"), "right").unwrap();
        new.ready().await;
        new
    };
    let _new = tokio::select! {
        new = rollout => new,
        never = traffic(&world) => match never {},
    };
    let unsent = "SELECT count(*) FROM outbox WHERE state <> 'sent'";
    testkit::eventually("all are delivered", PATIENCE, || async { (world.db.count(unsent).await == 0).then_some(()) })
        .await;
    world.finish().await;
}
