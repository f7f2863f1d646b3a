//! A worker leaves a database that its Secret no longer names.

use std::time::Duration;

use queuebox_testkit::{self as testkit, Answer};
use serde_json::json;

use crate::support::{Db, Kind, OutboxRow, PATIENCE, Worker, World, on_servers};

/// A Relay whose URL is in the file `url`, and an empty database to move to.
async fn with_url_in_a_file(kind: Kind) -> (World, Db) {
    let world = World::on(kind).await;
    let other = Db::fresh(kind, world.folder()).await;
    set_url(&world, &world.db.address);
    let mut database = world.db.manifest();
    for server in database.as_object_mut().unwrap().values_mut() {
        server["urlFrom"] = json!({ "env": null, "file": "url" });
    }
    (world.relay(json!({ "database": database })), other)
}

fn set_url(world: &World, url: &str) {
    std::fs::write(world.folder().join("url"), url).unwrap();
}

async fn a_worker_finishes_its_deliveries_and_stops_for_a_new_address(kind: Kind) {
    let (world, other) = with_url_in_a_file(kind).await;
    let worker = world.start().await;
    set_url(&world, "");
    worker.process.wait_output("cannot read the address of the database, keeping the old one", PATIENCE).await;
    set_url(&world, &world.db.address);

    // The response takes longer than the worker needs to notice.
    world.receiver.answer_next([Answer::ok().after(Duration::from_secs(9))]);
    let in_flight = world.db.insert(OutboxRow::new("order", 1)).await;
    world.receiver.wait_for(1, PATIENCE).await;
    set_url(&world, &other.address);
    worker.process.wait_output("stopping, because Relay.spec.database no longer names", PATIENCE).await;
    assert_eq!(worker.process.wait(PATIENCE).await.code(), Some(1));
    assert_eq!(world.db.outbox(&in_flight).await["state"], "sent");

    let successor = world.start().await;
    other.insert(OutboxRow::new("order", 2)).await;
    other.wait_states("outbox", &[("sent", 1)]).await;
    assert!(successor.process.terminate(PATIENCE).await.success());
}

on_servers!(a_worker_finishes_its_deliveries_and_stops_for_a_new_address);

/// One pod of a Relay, with its own copy of the Secret and its own temporary directory.
struct Pod {
    folder: tempfile::TempDir,
    name: &'static str,
}

impl Pod {
    fn new(name: &'static str, url: &str) -> Self {
        let pod = Self { folder: tempfile::tempdir().unwrap(), name };
        std::fs::create_dir(pod.folder.path().join("shop")).unwrap();
        pod.set_url(url);
        pod
    }

    fn set_url(&self, url: &str) {
        std::fs::write(self.folder.path().join("shop/url"), url).unwrap();
    }

    /// Starts the pod's container.
    fn start(&self, world: &World, other: Option<&Worker>) -> Worker {
        let (http, management) = (testkit::free_port(), testkit::free_port());
        let program = world.program(&["run", "--cluster", "--address=127.0.0.1", "-f"]);
        let program = program.arg(world.write_manifests(http, management)).arg("--secrets").arg(self.folder.path());
        let program = program.args(other.map(|it| format!("--other-workers=127.0.0.1:{}", it.management)));
        Worker::of(program.env("HOSTNAME", self.name).env("TMPDIR", self.folder.path()).spawn(), http, management)
    }
}

async fn with_url_in_a_secret() -> (World, Db) {
    let world = World::on(Kind::Postgres).await;
    let other = Db::fresh(Kind::Postgres, world.folder()).await;
    let url = json!({ "env": null, "secretKeyRef": { "name": "shop", "key": "url" } });
    (world.relay(json!({ "database": { "postgres": { "urlFrom": url } } })), other)
}

#[tokio::test]
async fn pods_follow_their_secret_one_after_the_other_on_postgres() {
    let (world, other) = with_url_in_a_secret().await;
    let [early, late] = ["shop-1-aaaaa", "shop-1-bbbbb"].map(|name| Pod::new(name, &world.db.address));
    let staying = late.start(&world, None);
    staying.ready().await;
    let leaving = early.start(&world, Some(&staying));
    leaving.ready().await;

    early.set_url(&other.address);
    assert!(leaving.process.wait(PATIENCE).await.success());
    let first = early.start(&world, Some(&staying));
    first.ready().await;
    other.insert(OutboxRow::new("order", 1)).await;
    other.wait_states("outbox", &[("sent", 1)]).await;

    late.set_url(&other.address);
    assert!(staying.process.wait(PATIENCE).await.success());
    let second = late.start(&world, Some(&first));
    second.ready().await;
    let owners = "SELECT count(DISTINCT worker) AS n FROM queuebox_lane WHERE scope = 'outbox'";
    other.wait_row(owners, |row| row["n"] == 2).await;
    world.finish().await;
}

#[tokio::test]
async fn a_pod_that_is_blocked_in_its_rollout_stops_too_on_postgres() {
    let (world, other) = with_url_in_a_secret().await;
    let [old, new] = ["shop-1-aaaaa", "shop-2-aaaaa"].map(|name| Pod::new(name, &world.db.address));
    let running = old.start(&world, None);
    running.ready().await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    let knows_topic = || async { running.get("/rollout/record").await.json().to_string().contains("**").then_some(()) };
    testkit::eventually("the old worker has delivered", PATIENCE, knows_topic).await;

    let world = world.routes(&[("invoice", &["receiver"])]);
    let blocked = new.start(&world, Some(&running));
    blocked.process.wait_output("no route for topic", PATIENCE).await;
    new.set_url(&other.address);
    assert!(blocked.process.wait(PATIENCE).await.success());
    blocked.process.wait_output("stopping, because Relay.spec.database no longer names", PATIENCE).await;
    // It has never been ready, so it must not lead the Relay to other tables.
    new.start(&world, Some(&running)).process.wait_output("the running workers use other tables", PATIENCE).await;
    world.finish().await;
}
