//! `queuebox demo --keep-running` has what the README's picture shows.

use queuebox_testkit::{Process, Signal};

use crate::support::{Db, PATIENCE};

#[tokio::test]
async fn the_running_demo_has_traffic_a_failing_customer_and_dead_letters_to_replay() {
    let folder = tempfile::tempdir().unwrap();
    let demo = Process::queuebox(["demo", "--keep-running", "--dir"]).arg(folder.path()).spawn();
    demo.wait_output("Stop with Ctrl-C", PATIENCE).await;
    let db = Db::sqlite(&folder.path().join("queuebox.db")).await;
    let wait_for = async |rows: &str, count: i64| {
        db.wait_row(&format!("SELECT count(*) AS n FROM {rows}"), |row| row["n"] == count).await
    };
    wait_for("queuebox_endpoint WHERE destination = 'customers/2'", 1).await;
    wait_for("outbox WHERE state = 'dead'", 8).await;
    let replay =
        Process::queuebox(["dead-letters", "replay", "--code", "refused", "-f"]).arg(folder.path().join("manifests"));
    let (status, _, log) = replay.run(PATIENCE).await;
    assert!(status.success(), "{log}");
    wait_for("outbox WHERE state = 'sent' AND failed_attempts LIKE '%HTTP 422%'", 8).await;
    wait_for("outbox WHERE state = 'sent' AND key = 'order-114' AND destination = 'customers/3'", 2).await;
    demo.signal(Signal::Int);
    assert!(demo.wait(PATIENCE).await.success(), "{}", demo.output());
}
