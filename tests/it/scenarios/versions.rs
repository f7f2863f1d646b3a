//! The oldest and the newest version of each server that the other tests meet in one version only.

use std::collections::BTreeMap;

use queuebox_testkit::{self as testkit, Answer, Recorder};
use serde_json::{Value, json};

use super::pull;
use crate::{
    brokers::{Broker, Message},
    support::{Db, Kind, OutboxRow, PATIENCE, Worker, World, number, quoted, text},
};

const ROWS: i64 = 60;
const KEYS: i64 = 6;

/// Runs a command on the world's manifests; it must succeed.
async fn command(world: &World, words: &[&str]) {
    let folder = world.write_manifests(1, 2);
    let (status, out, log) = world.program(&[words, &["-f", folder.to_str().unwrap()]].concat()).run(PATIENCE).await;
    assert!(status.success(), "{words:?}: {out}{log}");
}

async fn admin(worker: &Worker, path: &str, body: Value, field: &str) -> Value {
    let answer = worker.admin(path, body).await;
    assert_eq!(answer.status, 200, "{path}: {answer:?}");
    answer.json()[field].clone()
}

fn both(n: i64) -> OutboxRow {
    OutboxRow::new("both", n).key(&format!("k{}", n % KEYS))
}

/// Fan-out in order, with retries, through the kill of one of two workers.
async fn delivery(world: &World, archive: &Recorder) {
    let db = &world.db;
    let abandoned = OutboxRow::new("one", -1)
        .set("state", "'processing'")
        .set("claim_token", &quoted(&uuid::Uuid::new_v4().to_string()))
        .set("lease_expires_at", &db.in_seconds(-60));
    let scheduled = OutboxRow::new("one", -2).set("scheduled_at", &db.in_seconds(2));
    db.insert_all([abandoned, scheduled]).await;
    world.receiver.answer_with(|request| {
        let fails = request.header("x-attempt") == "0" && request.json()["n"].as_i64().unwrap() % 7 == 0;
        Answer::status(if fails { 500 } else { 200 })
    });
    let first = world.start().await;
    let second = world.start().await;
    world.spread_over(2).await;
    db.insert_all((0..ROWS / 2).map(both)).await;
    archive.wait_for(5, PATIENCE).await;
    first.process.kill9().await;
    db.insert_all((ROWS / 2..ROWS).map(both)).await;
    db.wait_states("outbox", &[("sent", 3 * ROWS + 2)]).await;
    for receiver in [&world.receiver, archive] {
        let mut queues: BTreeMap<String, Vec<i64>> = BTreeMap::new();
        for request in receiver.requests().iter().filter(|request| request.header("x-topic") == "both") {
            let (queue, n) =
                (queues.entry(request.header("x-message-key").to_owned()).or_default(), &request.json()["n"]);
            queue.extend(n.as_i64().filter(|n| !queue.contains(n)));
        }
        assert!(queues.values().all(|queue| queue.is_sorted()), "{queues:?}");
        assert_eq!(queues.values().flatten().count(), usize::try_from(ROWS).unwrap());
    }
    assert!(db.count("SELECT count(*) AS n FROM outbox WHERE attempt > 0").await > 0);
    assert!(second.process.terminate(PATIENCE).await.success());
}

async fn dead_letters(world: &World, worker: &Worker) {
    let db = &world.db;
    world.receiver.answer_always(Answer::status(500));
    let failing = db.insert(OutboxRow::new("one", 0).payload(r#"{"n":1,"who":"lovelace"}"#).max_attempts(2)).await;
    let unroutable = db.insert(OutboxRow::new("nowhere", 0)).await;
    assert_eq!(number(&db.wait_outbox(&failing, "dead").await, "attempt"), 2);
    db.wait_outbox(&unroutable, "dead").await;
    let page = worker.get("/admin/outbox?limit=1").await.json();
    assert_eq!(text(&page["items"][0], "id"), unroutable);
    let page = worker.get(&format!("/admin/outbox?limit=1&cursor={}", text(&page, "next"))).await.json();
    assert_eq!(text(&page["items"][0], "id"), failing);
    assert_eq!(worker.get(&format!("/admin/outbox/{failing}")).await.json()["payload"]["who"], "lovelace");
    assert!(worker.get("/console/messages?q=lovelace").await.body.contains(&failing));
    command(world, &["pause", "receiver"]).await;
    worker.process.wait_output("destination paused", PATIENCE).await;
    world.receiver.answer_always(Answer::ok());
    command(world, &["dead-letters", "replay", "--code", "attempts"]).await;
    assert_eq!(text(&db.outbox(&failing).await, "state"), "pending");
    command(world, &["resume", "receiver"]).await;
    db.wait_outbox(&failing, "sent").await;
    assert_eq!(admin(worker, "/admin/outbox/discard", json!({ "ids": [unroutable] }), "discarded").await, 1);
}

async fn receiving(world: &World, worker: &Worker) {
    let db = &world.db;
    for source in ["hooks", "tickets"] {
        for id in ["a", "A", "a "] {
            worker.post(source, json!({ "id": format!("{id}🙂"), "n": 1 }).to_string()).await.accepted();
        }
        assert_eq!(worker.post(source, r#"{"id":"a🙂","n":1}"#).await.status, 200);
    }
    let claimed = pull::claim(db, "tickets", 10).await;
    for (row, last) in claimed.iter().zip(["retry", "release", "dead"]) {
        assert_eq!((pull::settle(db, "renew", row).await, pull::settle(db, last, row).await), (1, 1), "{last}");
    }
    assert_eq!(admin(worker, "/admin/inbox/requeue", json!({ "source": "tickets" }), "moved").await, 1);
    for (row, last) in pull::claim(db, "tickets", 10).await.iter().zip(["complete", "complete", "dead"]) {
        assert_eq!(pull::settle(db, last, row).await, 1, "{last}");
    }
    assert_eq!(admin(worker, "/admin/inbox/discard", json!({ "source": "tickets" }), "discarded").await, 1);
    db.wait_states("inbox", &[("processed", 5)]).await;
    db.wait_states("outbox", &[("sent", 3 * ROWS + 6)]).await;
}

/// Everything that QueueBox says to a database.
async fn every_statement(db: Db) {
    let archive = Recorder::start().await;
    let world = World::with(db, tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap())
        .await
        .short_lease()
        .destination("archive", json!({ "http": { "url": archive.url() } }))
        .routes(&[("both", &["receiver", "archive"]), ("one", &["receiver"])])
        .source("hooks", json!({ "topic": "one" }))
        .source("tickets", json!({ "consumption": "pull", "topic": null }));
    world.migrate().await;
    command(&world, &["doctor"]).await;
    delivery(&world, &archive).await;
    let worker = world.start().await;
    dead_letters(&world, &worker).await;
    receiving(&world, &worker).await;
    assert!(worker.process.terminate(PATIENCE).await.success());

    world.db.execute(&format!("UPDATE inbox SET created_at = {}", world.db.in_seconds(-7_200))).await;
    let retention =
        json!({ "outbox": { "maxCount": 3, "deadMaxCount": 3 }, "inbox": { "maxAge": "1h", "deadMaxAge": "1h" } });
    let world = world.relay(json!({ "retention": retention, "outbox": { "onSent": "Delete" } }));
    world.start().await;
    world.db.wait_states("inbox", &[]).await;
    world.db.wait_states("outbox", &[("sent", 3)]).await;
    archive.clear();
    world.db.insert(both(1)).await;
    archive.wait_for(1, PATIENCE).await;
    world.db.wait_states("outbox", &[("sent", 3)]).await;
    world.finish().await;
}

async fn postgres(version: &'static str) {
    let server = testkit::private_postgres_version(version).await;
    assert!(server.psql("postgres", "SHOW server_version").await.starts_with(version));
    every_statement(Db::postgres(server.fresh_database().await).await).await;
}

async fn mysql(version: &'static str) {
    let server = testkit::private_mysql_version(version).await;
    assert!(server.sql("mysql", "SELECT VERSION()").await.starts_with(version));
    every_statement(Db::mysql(server.fresh_database().await).await).await;
}

#[tokio::test]
async fn postgres_14() {
    postgres("14").await;
}

#[tokio::test]
async fn postgres_18() {
    postgres("18").await;
}

#[tokio::test]
async fn mysql_8_0() {
    mysql("8.0").await;
}

#[tokio::test]
async fn mysql_9_6() {
    mysql("9.6").await;
}

/// No other scenario runs on MariaDB.
#[tokio::test]
async fn mariadb() {
    every_statement(Db::mysql(testkit::mariadb().await.fresh_database().await).await).await;
}

/// From a queue to an exchange, with acknowledgements and confirms.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rabbitmq_4_2() {
    let server = testkit::private_rabbitmq_version("4.2").await;
    // It fails until the first statistics are there.
    let overview = testkit::eventually_ok("the overview", PATIENCE, || server.try_api("GET", "/overview", None)).await;
    assert!(text(&overview, "rabbitmq_version").starts_with("4.2"));
    let broker = Broker::rabbitmq(server).await;
    let (inlet, outlet, stream) = (broker.line().await, broker.line().await, broker.line().await);
    for (line, kind) in [(&inlet, "quorum"), (&stream, "stream")] {
        line.remove().await;
        let queue = json!({ "durable": true, "arguments": { "x-queue-type": kind } });
        broker.api("PUT", &format!("/queues/{{vhost}}/{}", line.name), Some(queue)).await;
    }
    stream.publish(&[Message::new("from before the start")]).await;
    let world = World::on(Kind::Sqlite)
        .await
        .source("stream", stream.as_source())
        .source("events", inlet.as_source())
        .source("events", json!({ "topic": "events" }))
        .destination("exchange", outlet.as_destination())
        .routes(&[("**", &["exchange"])]);
    world.start().await;
    let message = Message::new(r#"{"id":"m-1"}"#).header("x-kept", "yes");
    inlet.publish(&[message.clone(), message, Message::new("no JSON")]).await;
    world.db.wait_states("inbox", &[("processed", 1), ("dead", 2)]).await;
    inlet.all_acknowledged().await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    let arrived = outlet.wait_arrived("the message", |arrived| !arrived.is_empty()).await;
    assert_eq!((arrived.len(), arrived[0].header("x-kept")), (1, "yes"));
    outlet.unbind("#").await;
    let unroutable = world.db.insert(OutboxRow::new("order", 1).max_attempts(1)).await;
    let returned = format!("SELECT state, attempt FROM outbox WHERE id = '{unroutable}'");
    assert_eq!(world.db.wait_row(&returned, |row| row["attempt"] == 1).await["state"], "pending");
    world.finish().await;
}
