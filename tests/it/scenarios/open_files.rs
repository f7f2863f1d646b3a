//! A worker stays within its limit of open files, however many Destinations it has.

use std::time::Duration;

use queuebox_testkit::{self as testkit, Answer, Process};
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World};

async fn start_with_limit(world: &World, limit: &str) -> Worker {
    let (http, management) = (testkit::free_port(), testkit::free_port());
    let process = Process::program("/bin/sh")
        .args(["-c", &format!(r#"ulimit {limit} && exec "$0" run -f "$1""#)])
        .args([testkit::queuebox_binary(), world.write_manifests(http, management)])
        .env("DATABASE_URL", &world.db.address)
        .dir(world.folder());
    let worker = Worker::of(process.spawn(), http, management);
    worker.ready().await;
    worker
}

#[tokio::test]
async fn idle_connections_leave_room_below_a_hard_limit_on_postgres() {
    let names: Vec<String> = (0..12).map(|number| format!("d{number}")).collect();
    let mut world = World::on(Kind::Postgres).await;
    for name in &names {
        let url = world.receiver.url_for(&format!("/{name}"));
        world = world.destination(name, json!({ "http": { "url": url } }));
    }
    let routes: Vec<_> = names.iter().map(|name| json!({ "topics": [name], "destinations": [name] })).collect();
    let world = world.relay(json!({ "routes": routes }));
    world.receiver.answer_with(|_| Answer::status(200).after(Duration::from_millis(300)));
    let worker = start_with_limit(&world, "-n 256").await;
    for (done, name) in (1..).zip(&names) {
        world.db.insert_all((0..40).map(|n| OutboxRow::new(name, n))).await;
        world.db.wait_states("outbox", &[("sent", done * 40)]).await;
    }
    assert_eq!(worker.get("/livez").await.status, 200);
    assert!(worker.process.terminate(PATIENCE).await.success());
    assert!(!worker.process.output().contains("Too many open files"), "{}", worker.process.output());
    world.finish().await;
}

#[tokio::test]
async fn the_soft_limit_is_raised_on_postgres() {
    let world = World::on(Kind::Postgres).await;
    let worker = start_with_limit(&world, "-S -n 200").await;
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", worker.process.pid())).unwrap();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    let numbers: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(numbers[0], numbers[1], "{line}");
    assert!(worker.process.terminate(PATIENCE).await.success());
    world.finish().await;
}
