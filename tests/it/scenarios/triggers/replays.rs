//! By default, the replay of a table's change brings back no older state of its row.

use queuebox_testkit::Answer;

use super::*;
use crate::{
    scenarios::causes::said,
    support::{OutboxRow, Worker},
};

on_all!(
    a_dead_change_holds_its_key,
    a_dead_change_holds_its_key_after_the_triggers_are_gone,
    a_change_that_dies_after_its_triggers_are_gone_holds_its_key
);

fn topics(world: &World) -> Vec<String> {
    world.receiver.requests().iter().map(|request| request.header("x-topic").to_owned()).collect()
}

/// The trigger is created while a worker runs, whose receiver refuses updates and notes.
async fn refuse_an_update(mut shop: Shop, on_dead_letter: Value) -> (Shop, std::sync::Arc<Worker>) {
    let receiver = json!({ "http": { "permanentStatuses": [422] }, "onDeadLetter": on_dead_letter });
    shop.world = shop.world.destination("receiver", receiver);
    shop.world.receiver.answer_with(|request| {
        if ["orders.updated", "note"].contains(&request.header("x-topic")) { Answer::status(422) } else { Answer::ok() }
    });
    shop.create_orders().await;
    let worker = shop.world.start().await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    shop.world
        .db
        .execute("INSERT INTO orders VALUES (7, 'new', 0); UPDATE orders SET status = 'paid'; DELETE FROM orders")
        .await;
    (shop, worker)
}

async fn a_dead_change_holds_its_key(shop: Shop) {
    let (shop, worker) = refuse_an_update(shop, Value::Null).await;
    let (world, db) = (&shop.world, &shop.world.db);
    said(world, &worker, "explain", &["Keys blocked by dead letters"]).await;

    // The next worker holds it too, but not the key of another topic.
    worker.process.terminate(PATIENCE).await;
    db.insert_all([OutboxRow::new("note", 1).key("n"), OutboxRow::new("later", 2).key("n")]).await;
    world.start().await;
    db.wait_states("outbox", &[("sent", 2), ("dead", 2), ("pending", 1)]).await;
    world.receiver.answer_with(|_| Answer::ok());
    world.printed(&["dead-letters", "replay", "--key", "orders:7"]).await;
    db.wait_states("outbox", &[("sent", 4), ("dead", 1)]).await;
    let expected = ["orders.created", "orders.updated", "note", "later", "orders.updated", "orders.deleted"];
    assert_eq!(topics(world), expected);
    shop.world.finish().await;
}

/// The update of order 7 is a dead letter, and its deletion comes next.
pub(super) async fn deletion_waits_for_the_replay(world: &World, worker: &Worker) {
    said(world, worker, "explain", &["Keys blocked by dead letters"]).await;
    world.db.insert(OutboxRow::new("later", 1).key("other")).await;
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 1), ("pending", 1)]).await;
    world.receiver.answer_with(|_| Answer::ok());
    world.printed(&["dead-letters", "replay", "--key", "orders:7"]).await;
    world.db.wait_states("outbox", &[("sent", 4)]).await;
    assert_eq!(topics(world), ["orders.created", "orders.updated", "later", "orders.updated", "orders.deleted"]);
}

async fn a_dead_change_holds_its_key_after_the_triggers_are_gone(shop: Shop) {
    let (shop, worker) = refuse_an_update(shop, Value::Null).await;
    let world = &shop.world;
    world.db.wait_states("outbox", &[("sent", 1), ("dead", 1), ("pending", 1)]).await;
    shop.trigger(&["orders", "--remove"]).await;
    worker.process.terminate(PATIENCE).await;
    let dead = world.db.row("SELECT id FROM outbox WHERE state = 'dead'").await;
    let deletion = world.db.row("SELECT id FROM outbox WHERE state = 'pending'").await;
    let explained = world.printed(&["explain", "--id", text(&deletion, "id")]).await;
    assert!(explained.contains(text(&dead, "id")), "{explained}");
    let worker = world.start().await;
    deletion_waits_for_the_replay(world, &worker).await;
    shop.world.finish().await;
}

/// The worker sees neither the changes at its start, nor the record of their triggers.
async fn a_change_that_dies_after_its_triggers_are_gone_holds_its_key(mut shop: Shop) {
    shop.world = shop.world.destination("receiver", json!({ "http": { "permanentStatuses": [422] } }));
    let world = &shop.world;
    world.receiver.answer_with(|it| Answer::status(if it.header("x-topic") == "orders.updated" { 422 } else { 200 }));
    shop.create_orders().await;
    world.printed(&["pause", "receiver"]).await;
    let worker = world.start().await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    let changes = "INSERT INTO orders VALUES (7, 'new', 0); UPDATE orders SET status = 'paid'; DELETE FROM orders";
    world.db.execute(changes).await;
    shop.trigger(&["orders", "--remove"]).await;
    world.printed(&["resume", "receiver"]).await;
    deletion_waits_for_the_replay(world, &worker).await;
    shop.world.finish().await;
}

/// An application may publish under the topics of a table whose triggers it has removed.
#[tokio::test]
async fn dead_changes_are_found_among_other_messages_and_in_every_type_of_payload() {
    for (kind, conversion) in [
        (Kind::Postgres, "ALTER TABLE outbox ALTER payload TYPE text"),
        (Kind::Postgres, "ALTER TABLE outbox ALTER payload TYPE bytea USING NULL"),
        (Kind::Mysql, "ALTER TABLE outbox MODIFY payload JSON NOT NULL"),
    ] {
        let shop = match kind {
            Kind::Mysql => Shop::on_server(testkit::mysql().await).await,
            _ => Shop::on(kind).await,
        };
        let (world, db) = (&shop.world, &shop.world.db);
        shop.create_orders().await;
        db.execute(conversion).await;
        shop.trigger(&["orders", "--columns", "status"]).await;
        db.execute("INSERT INTO orders VALUES (7, 'new', 0); DELETE FROM orders").await;
        shop.trigger(&["orders", "--remove"]).await;
        let own = r#"('orders.created', 'orders:8', '{"größe": "ääääääää"}')"#;
        db.execute(&format!(r#"INSERT INTO outbox (topic, "key", payload) VALUES {own}, {own}"#)).await;
        db.execute("UPDATE outbox SET state = 'dead', last_error = 'refused: no' WHERE topic = 'orders.created'").await;
        let dead = db.row("SELECT id FROM outbox ORDER BY sequence LIMIT 1").await;
        let deletion = db.row("SELECT id FROM outbox WHERE state = 'pending'").await;
        let explained = world.printed(&["explain", "--id", text(&deletion, "id")]).await;
        assert!(explained.contains(text(&dead, "id")), "{conversion}: {explained}");
    }
}

#[tokio::test]
async fn a_destination_can_release_the_keys_of_changes_on_sqlite() {
    let (shop, _) = refuse_an_update(Shop::on(Kind::Sqlite).await, json!("ReleaseKey")).await;
    shop.world.db.wait_states("outbox", &[("sent", 2), ("dead", 1)]).await;
    shop.world.finish().await;
}
