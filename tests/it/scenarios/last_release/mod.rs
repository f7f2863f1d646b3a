//! Workers of the last release and of this one run together, for the time of a rollout.

mod manifests;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    path::Path,
    rc::Rc,
};

use queuebox_testkit::{self as testkit, Process};
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World, on_servers};

const KEYS: i64 = 20;
/// Each step of the rollout lasts until this many further messages have arrived.
const STEP: usize = 200;

on_servers!(two_workers_roll_forward_and_back_under_traffic);

/// The pods of a Deployment: a new one becomes ready before the oldest one stops.
struct Pods<'a> {
    world: &'a World,
    ready: RefCell<Vec<Rc<Worker>>>,
}

impl Pods<'_> {
    async fn add(&self, program: &Path, template: &str) {
        let (http, management) = (testkit::free_port(), testkit::free_port());
        let others = self.ready.borrow().first().map(|it| format!("--other-workers=127.0.0.1:{}", it.management));
        let process = Process::program(program)
            .args(["run", "--cluster", "--secrets=.", "--address=127.0.0.1", "-f"])
            .arg(self.world.write_manifests(http, management))
            .args(others)
            .dir(self.world.folder())
            .env("HOSTNAME", format!("shop-{template}-{management:05}"));
        let worker = Worker::of(process.spawn(), http, management);
        worker.ready().await;
        self.ready.borrow_mut().push(Rc::new(worker));
    }

    async fn stop_oldest(&self) {
        let worker = self.ready.borrow_mut().remove(0);
        let has_no_request = || async { (Rc::strong_count(&worker) == 1).then_some(()) };
        testkit::eventually("its last webhook is answered", PATIENCE, has_no_request).await;
        assert!(worker.process.terminate(PATIENCE).await.success(), "{}", worker.process.output());
    }

    async fn roll(&self, program: &Path, template: &str) {
        for _ in 0..2 {
            self.add(program, template).await;
            self.await_deliveries().await;
            self.stop_oldest().await;
            self.await_deliveries().await;
        }
    }

    async fn await_deliveries(&self) {
        self.world.receiver.wait_for(self.world.receiver.count() + STEP, PATIENCE).await;
    }

    /// Inserts a row and sends a webhook for each number, until it is told to stop. Returns how many numbers it has used.
    async fn traffic(&self, is_over: &Cell<bool>) -> i64 {
        let mut count = 0;
        while !is_over.get() {
            let key = format!("key-{}", count % KEYS);
            let payload = json!({"via": "outbox", "key": key, "n": count}).to_string();
            self.world.db.insert(OutboxRow::new("order", count).key(&key).payload(&payload)).await;
            let ready = self.ready.borrow().clone();
            let worker = ready[usize::try_from(count).unwrap() % ready.len()].clone();
            drop(ready);
            let webhook = json!({"via": "inbox", "id": count, "key": format!("order-{}", count % KEYS), "n": count});
            worker.post_with("hooks", &[("Authorization", "Bearer right")], webhook.to_string()).await.accepted();
            count += 1;
        }
        count
    }
}

async fn two_workers_roll_forward_and_back_under_traffic(kind: Kind) {
    let old = testkit::last_release();
    let new = testkit::queuebox_binary();
    let auth = json!({"bearer": {"tokenFrom": {"secretKeyRef": {"name": "shop", "key": "token"}}}});
    let world = World::on(kind).await.relay(json!({"admin": null, "http": {"shutdownDelay": "0s"}}));
    let server = if kind == Kind::Postgres { "postgres" } else { "mysql" };
    let url = json!({"env": null, "secretKeyRef": {"name": "shop", "key": "url"}});
    let world = world.relay(json!({"database": {server: {"urlFrom": url}}}));
    let world = world.source("hooks", json!({"aggregateIdPath": "$.key", "http": {"auth": auth}}));
    std::fs::create_dir(world.folder().join("shop")).unwrap();
    std::fs::write(world.folder().join("shop/token"), "right").unwrap();
    std::fs::write(world.folder().join("shop/url"), &world.db.address).unwrap();
    let pods = Pods { world: &world, ready: RefCell::default() };
    pods.add(&old, "old").await;
    pods.add(&old, "old").await;

    let is_over = Cell::new(false);
    let rollouts = async {
        pods.await_deliveries().await;
        pods.roll(&new, "new").await;
        pods.roll(&old, "back").await;
        is_over.set(true);
    };
    let (count, ()) = tokio::join!(pods.traffic(&is_over), rollouts);
    world.db.wait_states("outbox", &[("sent", 2 * count)]).await;

    let mut by_key: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    let mut arrived = BTreeSet::new();
    for body in world.receiver.requests().iter().map(|request| request.json()) {
        let number = body["n"].as_i64().unwrap();
        assert!(arrived.insert((body["via"].to_string(), number)), "twice: {body}");
        by_key.entry(body["key"].to_string()).or_default().push(number);
    }
    assert_eq!(arrived.len(), 2 * usize::try_from(count).unwrap());
    for (key, numbers) in by_key {
        assert!(numbers.is_sorted(), "{key}: {numbers:?}");
    }
    pods.stop_oldest().await;
    pods.stop_oldest().await;
    drop(pods);
    world.finish().await;
}
