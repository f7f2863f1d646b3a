//! By default, the replay of a table's change brings back no older state of its row.

use queuebox_testkit::Answer;

use super::*;
use crate::{scenarios::causes::said, support::OutboxRow};

on_all!(a_dead_change_holds_its_key);

fn topics(world: &World) -> Vec<String> {
    world.receiver.requests().iter().map(|request| request.header("x-topic").to_owned()).collect()
}

/// The trigger is created while a worker runs, whose receiver refuses updates and notes.
async fn refuse_an_update(mut shop: Shop, on_dead_letter: Value) -> (Shop, std::sync::Arc<crate::support::Worker>) {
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

#[tokio::test]
async fn a_destination_can_release_the_keys_of_changes_on_sqlite() {
    let (shop, _) = refuse_an_update(Shop::on(Kind::Sqlite).await, json!("ReleaseKey")).await;
    shop.world.db.wait_states("outbox", &[("sent", 2), ("dead", 1)]).await;
    shop.world.finish().await;
}
