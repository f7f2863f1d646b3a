//! A log that cannot be written stops neither deliveries nor the worker's end.

use queuebox_testkit::{self as testkit, Answer, Process};
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World};

/// Starts a worker whose log goes where the shell's `redirection` says, and lets it log about 2 MB.
async fn delivers_with_log(redirection: &str) {
    // A long run of other refusals would open the breaker, and end the logging.
    let world =
        World::on(Kind::Sqlite).await.destination("receiver", json!({ "http": { "permanentStatuses": [400] } }));
    let refusal = || Answer::status(400).body("no ".repeat(700));
    world.receiver.answer_with(move |it| if it.header("x-topic") == "bad" { refusal() } else { Answer::ok() });
    let (http, management) = (testkit::free_port(), testkit::free_port());
    let script = format!("mkfifo log && exec \"$0\" --log queuebox_engine=debug run -f \"$1\" {redirection}");
    let shell = Process::program("sh").dir(world.folder()).args(["-c", &script]).arg(testkit::queuebox_binary());
    let worker = Worker::of(shell.arg(world.write_manifests(http, management)).spawn(), http, management);
    worker.ready().await;
    world.db.insert_all((0..800).map(|n| OutboxRow::new("bad", n).max_attempts(1))).await;
    worker.wait_metric("queuebox_log_lines_dropped_total", &[], |dropped| dropped > 0.0).await;
    world.db.insert(OutboxRow::new("good", 0)).await;
    world.db.wait_states("outbox", &[("dead", 800), ("sent", 1)]).await;
    assert_eq!(worker.get("/livez").await.status, 200);
    assert!(worker.process.terminate(PATIENCE).await.success());
    world.finish().await;
}

#[tokio::test]
async fn a_reader_that_stalls_stops_nothing_on_sqlite() {
    delivers_with_log("2<>log").await;
}

#[tokio::test]
async fn a_reader_that_has_ended_stops_nothing_on_sqlite() {
    delivers_with_log("3<>log 2>log 3<&-").await;
}
