//! Endpoints get what they have missed, and our own outages cost them nothing.

use queuebox_testkit::{self as testkit, Answer};
use serde_json::json;

use super::endpoints::{OPEN, add, message, numbers_at, wait_count, with_printed_table};
use crate::support::{Kind, PATIENCE, World, on_every_database, on_sqlserver};

async fn a_disabled_endpoint_keeps_its_messages_for_a_week(kind: Kind) {
    let world = with_printed_table(World::on(kind).await).await;
    for (id, days) in [("recent", 6), ("old", 8)] {
        add(&world, id, "a").await;
        let at = world.db.in_seconds(-days * 86_400);
        world.db.execute(&format!("UPDATE hooks SET disabled_at = {at} WHERE id = '{id}'")).await;
    }
    // The first message is within the week of both endpoints.
    let earlier = world.db.in_seconds(-2 * 86_400);
    world.db.insert(message("a", 0).set("created_at", &earlier).set("scheduled_at", &earlier)).await;
    world.db.insert(message("a", 7)).await;
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!(world.db.count("SELECT count(*) FROM outbox WHERE last_error LIKE 'endpoint_disabled:%'").await, 3);
    world.db.execute("UPDATE hooks SET disabled_at = NULL").await;
    world.printed(&["dead-letters", "replay", "--endpoint", "recent"]).await;
    world.receiver.wait_for(2, PATIENCE).await;
    assert_eq!(numbers_at(&world, "recent"), [0, 7]);
    world.finish().await;
}

async fn a_missed_copy_holds_no_key_and_fails_no_wait(kind: Kind) {
    let world = with_printed_table(World::on(kind).await).await;
    let world = world.destination("customers", json!({ "onDeadLetter": "HoldKey" }));
    add(&world, "1", "a").await;
    world.db.execute(&format!("UPDATE hooks SET disabled_at = {}", world.db.in_seconds(-60))).await;
    world.db.insert(message("a", 0)).await;
    let worker = world.start().await;
    assert!(world.printed(&["wait"]).await.contains("delivered or kept as endpoint_disabled"));
    // A running worker may take two seconds to notice the change.
    worker.process.terminate(PATIENCE).await;
    world.db.execute("UPDATE hooks SET disabled_at = NULL").await;
    world.db.insert(message("a", 7)).await;
    world.start().await;
    world.printed(&["wait"]).await;
    assert_eq!(numbers_at(&world, "1"), [7]);
    world.finish().await;
}

async fn retries_become_due_on_request_and_after_a_success(kind: Kind) {
    let world = with_printed_table(World::on(kind).await).await;
    let world = world.destination("customers", json!({ "backoff": { "initial": "1h", "max": "1h" } }));
    add(&world, "1", "a").await;
    add(&world, "2", "b").await;
    world.receiver.answer_always(Answer::status(500));
    world.db.insert_all([message("a", 0), message("a", 7), message("b", 1)]).await;
    let worker = world.start().await;
    wait_count(&world, "outbox WHERE attempt = 1", 2).await;
    assert!(world.printed(&["dead-letters", "try-now", "--endpoint", "1"]).await.starts_with("1 message due now"));
    wait_count(&world, "outbox WHERE attempt = 2", 1).await;
    wait_count(&world, "queuebox_endpoint WHERE first_message IS NOT NULL", 2).await;
    world.receiver.answer_always(Answer::ok());
    world.db.insert(message("a", 2)).await;
    world.db.wait_row(OPEN, |row| row["n"] == 1).await;
    assert_eq!((numbers_at(&world, "1"), numbers_at(&world, "2")), (vec![0, 0, 2, 0, 7], vec![1]));
    for (outcome, count) in [("failure", 0.0), ("endpoint_failure", 3.0)] {
        let labels = [("destination", "customers"), ("outcome", outcome)];
        assert_eq!(worker.metric("queuebox_outbox_destination_messages_total", &labels).await, Some(count));
    }
    world.finish().await;
}

async fn a_failure_of_most_endpoints_after_a_restart_is_ours(kind: Kind) {
    let settings = json!({ "backoff": { "initial": "300ms", "max": "300ms" }, "http": { "endpointsFrom": { "disableAfter": "2s", "maxAttempts": 1000 } } });
    let world = with_printed_table(World::on(kind).await).await.destination("customers", settings);
    let tenants = ["a", "b", "c"];
    for tenant in tenants {
        add(&world, tenant, tenant).await;
    }
    world.db.insert_all(tenants.map(|tenant| message(tenant, 0))).await;
    let worker = world.start().await;
    // Each endpoint of the sample takes twelve characters.
    wait_count(&world, "queuebox_lane WHERE scope LIKE '%(working endpoints)%' AND length(worker) = 36", 1).await;
    worker.process.terminate(PATIENCE).await;
    world.receiver.answer_always(Answer::status(401));
    world.db.insert_all(tenants.iter().flat_map(|tenant| [message(tenant, 1), message(tenant, 2)])).await;
    let worker = world.start().await;
    let label = [("destination", "customers")];
    worker.wait_metric("queuebox_destination_up", &label, |up| up == 0.0).await;
    wait_count(&world, "outbox WHERE attempt >= 15", 6).await;
    assert_eq!(world.db.count("SELECT count(disabled_at) FROM hooks").await, 0);
    world.receiver.answer_always(Answer::ok());
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    worker.wait_metric("queuebox_destination_up", &label, |up| up == 1.0).await;
    world.finish().await;
}

on_every_database!(
    a_failure_of_most_endpoints_after_a_restart_is_ours,
    a_missed_copy_holds_no_key_and_fails_no_wait,
    a_disabled_endpoint_keeps_its_messages_for_a_week,
    retries_become_due_on_request_and_after_a_success,
);
on_sqlserver!(a_disabled_endpoint_keeps_its_messages_for_a_week, retries_become_due_on_request_and_after_a_success);

/// SQL Server prints a UUID in upper case, and applications write it in lower case.
#[tokio::test]
async fn commands_find_an_endpoint_by_its_uuid_in_either_case_on_sqlite() {
    let id = "0f8fad5b-d9cb-469f-a165-70867728950e";
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    let settings =
        json!({ "backoff": { "initial": "1h", "max": "1h" }, "http": { "endpointsFrom": { "maxAttempts": 2 } } });
    let world = world.destination("customers", settings);
    add(&world, &id.to_uppercase(), "a").await;
    world.receiver.answer_always(Answer::status(500));
    world.db.insert(message("a", 0)).await;
    world.start().await;
    wait_count(&world, "outbox WHERE attempt = 1", 1).await;
    assert!(world.printed(&["dead-letters", "try-now", "--endpoint", id]).await.starts_with("1 message due now"));
    wait_count(&world, "outbox WHERE state = 'dead'", 1).await;
    assert!(world.printed(&["dead-letters", "replay", "--endpoint", id]).await.starts_with("1 message moved"));
    world.finish().await;
}

#[tokio::test]
async fn a_dead_letter_that_holds_the_key_of_an_endpoint_is_named_on_sqlite() {
    let settings = json!({ "onDeadLetter": "HoldKey", "http": { "endpointsFrom": { "maxAttempts": 1 } } });
    let world = with_printed_table(World::on(Kind::Sqlite).await).await.destination("customers", settings);
    add(&world, "1", "a").await;
    world.receiver.answer_always(Answer::status(500));
    world.db.insert(message("a", 0)).await;
    let worker = world.start().await;
    wait_count(&world, "queuebox_endpoint", 1).await;
    world.db.insert(message("a", 7)).await;
    let is_named = async || worker.get("/status").await.body.contains("to customers/1").then_some(());
    testkit::eventually("the status names the dead letter", PATIENCE, is_named).await;
    world.finish().await;
}

#[tokio::test]
async fn topics_that_cannot_be_read_are_reported_until_they_are_corrected_on_sqlite() {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    add(&world, "17", "a").await;
    world.db.execute("UPDATE hooks SET topics = 'order.created order.paid'").await;
    assert!(world.command(&["doctor"]).await.1.contains(r#"(id "17")"#));
    world.db.insert(message("a", 0)).await;
    let worker = world.start().await;
    let is_named = async || worker.get("/status").await.body.contains("EndpointsUnreadable").then_some(());
    testkit::eventually("the status names the Destination", PATIENCE, is_named).await;
    world.db.execute("UPDATE hooks SET topics = 'order.created, order.paid'").await;
    world.receiver.wait_for(1, PATIENCE).await;
    world.finish().await;
}

fn closed_port() -> String {
    format!("http://127.0.0.1:{}", testkit::free_port())
}

#[tokio::test]
async fn an_unreachable_proxy_is_our_outage_on_sqlite() {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    let world = world.destination("customers", json!({ "http": { "proxy": { "url": closed_port() } } }));
    add(&world, "1", "a").await;
    assert!(world.command(&["doctor"]).await.1.contains("cannot reach http.proxy"));
    let worker = world.start().await;
    world.db.insert(message("a", 1)).await;
    worker.wait_metric("queuebox_destination_up", &[("destination", "customers")], |up| up == 0.0).await;
    assert_eq!(world.db.count("SELECT max(attempt) + count(failed_attempts) FROM outbox").await, 0);
    world.finish().await;
}

#[tokio::test]
async fn unreachable_hosts_cost_attempts_only_while_another_is_reachable_on_sqlite() {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    for id in ["1", "2", "3"] {
        add(&world, id, "a").await;
        world.db.execute(&format!("UPDATE hooks SET url = '{}' WHERE id = '{id}'", closed_port())).await;
    }
    let worker = world.start().await;
    world.db.insert(message("a", 1)).await;
    worker.process.wait_output("cannot reach any of 3", PATIENCE).await;
    assert_eq!(world.db.count("SELECT max(attempt) FROM outbox").await, 0);
    add(&world, "4", "b").await;
    wait_count(&world, "outbox WHERE attempt > 0", 3).await;
    assert_eq!(world.receiver.count(), 0);
    world.finish().await;
}
