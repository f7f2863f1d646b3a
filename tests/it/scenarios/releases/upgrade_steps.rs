//! Workers name the steps of an upgrade that a user has skipped.

use queuebox_testkit as testkit;
use serde_json::Value;

use super::Release;
use crate::support::{PATIENCE, Worker, text};

async fn cause(worker: &Worker, kind: &str) -> Option<Value> {
    worker.get("/status").await.json()["causes"].as_array()?.iter().find(|cause| cause["kind"] == kind).cloned()
}

/// Waits until the worker has a cause of this kind, and has logged it. Returns its reason.
async fn reported(worker: &Worker, kind: &str, words: &str) -> String {
    let cause = testkit::eventually(kind, PATIENCE, || cause(worker, kind)).await;
    worker.process.wait_output(words, PATIENCE).await;
    text(&cause, "reason").to_owned()
}

#[tokio::test]
async fn a_payload_that_rounds_numbers_is_reported_until_it_is_converted_on_mysql() {
    const AMOUNT: &str = "12.345678901234567891";
    let release = Release::load("5472154/mysql.sql").await;
    release.run(&["migrate"]).await;
    let worker = release.start().await;
    let reason = reported(&worker, "NumbersRounded", "MySQL rounds decimals").await;
    let db = &release.world.db;
    db.execute(&reason[reason.find("ALTER TABLE").unwrap()..]).await;
    let is_gone = async || cause(&worker, "NumbersRounded").await.is_none().then_some(());
    testkit::eventually("the cause ends", PATIENCE, is_gone).await;
    db.execute(&format!("INSERT INTO outbox (topic, payload) VALUES ('order.paid', '{AMOUNT}')")).await;
    let has_arrived = async || release.world.receiver.requests().into_iter().find(|it| it.text() == AMOUNT);
    testkit::eventually("all digits arrive", PATIENCE, has_arrived).await;
    release.finish(worker).await;
}

#[tokio::test]
async fn triggers_that_can_miss_changes_are_reported_on_postgres() {
    let release = Release::load("5472154/postgres.sql").await;
    let worker = release.start().await;
    let reason = reported(&worker, "TriggerOutdated", "can miss changes").await;
    assert!(reason.contains("`queuebox trigger parcels --columns status"), "{reason}");
    release.finish(worker).await;
}
