//! Triggers that the last release has printed, and the dead letters of their changes.

use queuebox_testkit::{Answer, ProcessBuilder};

use super::*;
use crate::support::Worker;

on_all!(they_publish_and_are_reported_if_they_round_numbers, their_dead_letters_hold_keys_after_a_removal);

fn released_program(world: &World, words: &[&str], http: u16, management: u16) -> ProcessBuilder {
    let program = testkit::Process::program(testkit::last_release()).args(words).arg("-f");
    program.arg(world.write_manifests(http, management)).env("DATABASE_URL", &world.db.address)
}

async fn printed(world: &World, words: &[&str]) -> String {
    let (status, out, log) = released_program(world, words, 1, 2).run(PATIENCE).await;
    assert!(status.success(), "{log}");
    out
}

async fn publish_orders(shop: &Shop) {
    printed(&shop.world, &["migrate"]).await;
    shop.world.db.execute("CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20))").await;
    shop.run(&printed(&shop.world, &["trigger", "orders", "--columns", "status"]).await).await.unwrap();
}

async fn they_publish_and_are_reported_if_they_round_numbers(shop: Shop) {
    let world = &shop.world;
    publish_orders(&shop).await;
    world.migrate().await;
    assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"]);
    if world.db.kind != Kind::Sqlite {
        assert_eq!(shop.list().await[0]["state"], "Publishing");
        return;
    }
    assert!(world.command(&["doctor"]).await.1.contains("can round numbers"));
    shop.repair("Outdated", "can round numbers").await;
    assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"]);
    let after_a_rollback = printed(world, &["trigger", "--list"]).await;
    assert!(after_a_rollback.contains("orders: Publishing"), "{after_a_rollback}");
}

async fn their_dead_letters_hold_keys_after_a_removal(mut shop: Shop) {
    shop.world = shop.world.destination("receiver", json!({ "http": { "permanentStatuses": [422] } }));
    let world = &shop.world;
    let refuse_updates =
        |it: &Recorded| Answer::status(if it.header("x-topic") == "orders.updated" { 422 } else { 200 });
    world.receiver.answer_with(refuse_updates);
    publish_orders(&shop).await;
    world
        .db
        .execute("INSERT INTO orders VALUES (7, 'new'); UPDATE orders SET status = 'paid'; DELETE FROM orders")
        .await;
    let (http, management) = (testkit::free_port(), testkit::free_port());
    let old = Worker::of(released_program(world, &["run"], http, management).spawn(), http, management);
    world.db.wait_states("outbox", &[("sent", 1), ("dead", 1), ("pending", 1)]).await;
    old.process.terminate(PATIENCE).await;
    shop.run(&printed(world, &["trigger", "orders", "--remove"]).await).await.unwrap();

    let worker = world.start().await;
    replays::deletion_waits_for_the_replay(world, &worker).await;
    shop.world.finish().await;
}
