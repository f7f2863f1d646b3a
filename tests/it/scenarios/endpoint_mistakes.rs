//! A mistake in `endpointsFrom`, in its table or in a test event is named, and its messages arrive once it is corrected.

use serde_json::json;

use super::{
    cancel::run,
    endpoints::{OPEN, add, message, numbers_at, wait_count, with_printed_table},
};
use crate::support::{Kind, OutboxRow, PATIENCE, World};

const NO_ENDPOINT: &str = "outbox WHERE state = 'dead' AND last_error LIKE 'no_endpoint:%'";

/// The tenant `a` has the endpoints `one` and `two`.
async fn with_two_endpoints() -> World {
    let world = with_printed_table(World::on(Kind::Sqlite).await).await;
    add(&world, "one", "a").await;
    add(&world, "two", "a").await;
    world
}

fn with_settings(world: World, table: &str, tenant: &str) -> World {
    world.destination("customers", json!({ "http": { "endpointsFrom": { "table": table, "tenant": tenant } } }))
}

async fn replay_all(world: &World) {
    world.printed(&["dead-letters", "replay", "--topic", "**"]).await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
}

#[tokio::test]
async fn copies_that_meet_a_wrong_table_or_tenant_alert_and_are_replayed_on_sqlite() {
    // During a pause the sweep ends the copies, and otherwise their attempts do.
    for (table, tenant, is_paused) in [("no_hooks", "{{ headers.tenant }}", true), ("hooks", "{{ key }}", false)] {
        let world = with_two_endpoints().await;
        world.db.execute("CREATE VIEW no_hooks AS SELECT * FROM hooks WHERE 1 = 0").await;
        world.db.insert(message("a", 1)).await;
        let world = world.destination("customers", json!({ "paused": true }));
        let worker = world.start().await;
        wait_count(&world, "outbox WHERE parent_id IS NOT NULL", 2).await;
        worker.process.terminate(PATIENCE).await;

        let world = with_settings(world, table, tenant).destination("customers", json!({ "paused": is_paused }));
        let worker = world.start().await;
        wait_count(&world, NO_ENDPOINT, 2).await;
        worker.wait_metric("queuebox_outbox_messages_dead", &[], |count| count >= 2.0).await;
        worker.process.terminate(PATIENCE).await;

        let world =
            with_settings(world, "hooks", "{{ headers.tenant }}").destination("customers", json!({ "paused": false }));
        world.start().await;
        replay_all(&world).await;
        assert_eq!(world.receiver.count(), 2);
        world.finish().await;
    }
}

#[tokio::test]
async fn the_delete_of_a_trigger_names_the_template_that_finds_its_tenant_on_sqlite() {
    const BOTH: &str = "{{ payload.new.shop or payload.old.shop }}";
    let world = with_settings(with_two_endpoints().await, "hooks", "{{ payload.new.shop }}");
    world.db.insert(OutboxRow::new("orders.deleted", 1).payload(r#"{"old": {"shop": "a"}, "new": null}"#)).await;
    let worker = world.start().await;
    wait_count(&world, &format!("outbox WHERE last_error LIKE 'no_tenant:%{BOTH}'"), 1).await;
    worker.process.terminate(PATIENCE).await;
    let world = with_settings(world, "hooks", BOTH);
    world.start().await;
    replay_all(&world).await;
    assert_eq!(world.receiver.count(), 2);
    world.finish().await;
}

#[tokio::test]
async fn a_wildcard_of_sql_is_named_and_holds_up_no_other_topic_on_sqlite() {
    let world = with_two_endpoints().await;
    world.db.execute("UPDATE hooks SET topics = 'order.%, invoice.paid' WHERE id = 'one'").await;
    let (_, said) = run(&world, "doctor").await;
    assert!(said.contains("as a wildcard"), "{said}");
    world.db.insert_all([message("a", 1).key("k"), message("a", 2).key("k").set("topic", "'invoice.paid'")]).await;
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!(numbers_at(&world, "one"), [2]);
    assert_eq!(world.db.count("SELECT count(*) FROM outbox WHERE destination = 'customers/one'").await, 1);
    world.finish().await;
}

#[tokio::test]
async fn a_test_event_with_only_an_id_goes_to_nobody_on_sqlite() {
    let world = with_two_endpoints().await.routes(&[("disabled", &["receiver"]), ("**", &["customers", "receiver"])]);
    // The last row stands for one that was routed to a Destination which no longer exists.
    let columns = ["'one'", "'42'", "'customers:one'", "'removed'"];
    world.db.insert_all(columns.into_iter().zip(1..).map(|(to, n)| message("a", n).set("destination", to))).await;
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!(world.receiver.count(), 3);
    world.db.execute("UPDATE outbox SET destination = 'customers/one' WHERE destination = 'one'").await;
    replay_all(&world).await;
    wait_count(&world, NO_ENDPOINT, 2).await;
    assert_eq!((numbers_at(&world, "one"), world.receiver.count()), (vec![4, 1], 4));
    world.finish().await;
}
