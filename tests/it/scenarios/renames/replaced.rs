//! Destinations leave and join a route while their copies wait.

use std::sync::Arc;

use queuebox_testkit::{Answer, Signal};
use serde_json::json;

use crate::{
    scenarios::endpoints::{OPEN, add, message, numbers_at, wait_count, with_printed_table},
    support::{Kind, OutboxRow, PATIENCE, Worker, World, on_every_database, text},
};

/// Routes everything to `receiver` and to these Destinations, which send to the path of their name.
fn routed_to(world: World, names: &[&str], are_paused: bool) -> World {
    let world = names.iter().fold(world, |world, name| {
        let url = world.receiver.url_for(&format!("/{name}"));
        world.destination(name, json!({ "http": { "url": url }, "paused": are_paused }))
    });
    world.routes(&[("**", &[&["receiver"], names].concat())])
}

/// Inserts ten messages of one key from this number on, and returns a worker that has delivered them to `receiver`.
async fn serve_ten(world: &World, first: i64) -> Arc<Worker> {
    world.migrate().await;
    world.db.insert_all((first..first + 10).map(|n| OutboxRow::new("order", n).key("k"))).await;
    let worker = world.start().await;
    let is_last = |it: &queuebox_testkit::Recorded| it.path() == "/events" && it.json()["n"] == first + 9;
    world.receiver.wait_until("the last message", PATIENCE, |requests| requests.iter().any(is_last)).await;
    worker
}

async fn stop(worker: Arc<Worker>) {
    assert!(worker.process.terminate(PATIENCE).await.success());
}

fn arrived(world: &World, path: &str) -> Vec<i64> {
    let requests = world.receiver.requests().into_iter().filter(|request| request.path() == path);
    requests.map(|request| request.json()["n"].as_i64().unwrap()).collect()
}

async fn through_changes(world: World) {
    let mut world = world;
    for (names, first) in [(&["a", "b"][..], 0), (&["x"], 10), (&["p", "q", "r"], 20)] {
        world = routed_to(world, names, true);
        let worker = serve_ten(&world, first).await;
        let waiting = format!("outbox WHERE state = 'pending' AND destination IN ('{}')", names.join("', '"));
        wait_count(&world, &waiting, (first + 10) * names.len() as i64).await;
        stop(worker).await;
    }
    let world = routed_to(world, &["a", "b"], false);
    serve_ten(&world, 30).await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    for path in ["/events", "/a", "/b"] {
        assert_eq!(arrived(&world, path), Vec::from_iter(0..40), "{path}");
    }
    assert_eq!(world.db.count("SELECT count(*) FROM outbox WHERE state <> 'sent'").await, 0);
    world.finish().await;
}

async fn copies_follow_any_number_of_destinations_and_a_revert(kind: Kind) {
    through_changes(World::on(kind).await).await;
}

async fn copies_follow_although_the_delivered_ones_are_deleted(kind: Kind) {
    through_changes(World::on(kind).await.relay(json!({ "outbox": { "onSent": "Delete" } }))).await;
}

on_every_database!(
    copies_follow_any_number_of_destinations_and_a_revert,
    copies_follow_although_the_delivered_ones_are_deleted
);

#[tokio::test]
async fn explain_says_where_a_copy_goes_and_a_reload_sends_it_there_on_sqlite() {
    let world = routed_to(World::on(Kind::Sqlite).await, &["old"], true);
    let worker = serve_ten(&world, 0).await;
    let copy = world.db.rows("SELECT id FROM outbox WHERE destination = 'old' ORDER BY sequence").await.remove(0);
    let explain = async |world: &World| world.command(&["explain", text(&copy, "id")]).await.1;
    let world = routed_to(world, &[], false);
    let said = explain(&world).await;
    assert!(said.contains("old has left its route") && said.contains("makes it a dead letter"), "{said}");
    let world = routed_to(world, &["new"], false);
    let said = explain(&world).await;
    assert!(said.contains("passes it to new"), "{said}");

    world.write_manifests(worker.http, worker.management);
    worker.process.signal(Signal::Hup);
    world.db.insert(OutboxRow::new("order", 10).key("k")).await;
    worker.process.wait_output("passing waiting copies", PATIENCE).await;
    world.db.wait_states("outbox", &[("sent", 33)]).await;
    assert_eq!(arrived(&world, "/new"), Vec::from_iter(0..11));
    assert!(world.receiver.requests().iter().any(|it| it.header("x-message-id") == text(&copy, "id")));
    world.finish().await;
}

/// `new` has had later messages of the key, so the older ones must not follow.
#[tokio::test]
async fn a_destination_that_has_joined_earlier_is_no_successor_on_postgres() {
    let world = routed_to(World::on(Kind::Postgres).await, &["old"], true);
    stop(serve_ten(&world, 0).await).await;
    let world = routed_to(world, &["new"], false).routes(&[("**", &["receiver", "old", "new"])]);
    let worker = serve_ten(&world, 10).await;
    world.db.wait_states("outbox", &[("sent", 50), ("pending", 20)]).await;
    stop(worker).await;
    let world = routed_to(world, &["new"], false);
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 50), ("dead", 20)]).await;
    assert_eq!(arrived(&world, "/new"), Vec::from_iter(10..20));
    world.finish().await;
}

#[tokio::test]
async fn a_plain_revert_of_a_rename_takes_the_copies_back_on_sqlite() {
    let world = World::on(Kind::Sqlite).await.relay(json!({ "outbox": { "onSent": "Delete" } }));
    let world = routed_to(world, &["old"], true);
    stop(serve_ten(&world, 0).await).await;
    let world = routed_to(world, &["new"], true).destination("new", json!({ "formerNames": ["old"] }));
    let worker = serve_ten(&world, 10).await;
    wait_count(&world, "outbox WHERE destination = 'new'", 20).await;
    stop(worker).await;
    let world = routed_to(world, &["old"], false).destination("new", json!({ "formerNames": null }));
    world.start().await;
    wait_count(&world, "outbox", 0).await;
    assert_eq!(arrived(&world, "/old"), Vec::from_iter(0..20));
    assert_eq!(world.receiver.count(), 40);
    world.finish().await;
}

/// The endpoint `done` has had its copies, so it must not get them again.
#[tokio::test]
async fn the_copy_for_an_endpoint_stays_with_that_endpoint_on_postgres() {
    let world = with_printed_table(World::on(Kind::Postgres).await).await;
    let world = world.destination("customers", json!({ "paused": true }));
    for id in ["waiting", "also", "done"] {
        add(&world, id, "acme").await;
    }
    world.db.insert_all((0..5).map(|n| message("acme", n * 7))).await;
    let worker = world.start().await;
    world.db.wait_states("outbox", &[("sent", 5), ("pending", 15)]).await;
    stop(worker).await;
    world.db.execute("UPDATE outbox SET state = 'sent' WHERE destination = 'customers/done'").await;

    let from =
        json!({ "table": "hooks", "tenant": "{{ headers.tenant }}", "allowHttp": true, "allowPrivateAddresses": true });
    let world = world.destination("subscribers", json!({ "http": { "endpointsFrom": from } }));
    let world = world.routes(&[("**", &["receiver", "subscribers"])]);
    world.db.insert(message("acme", 35)).await;
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 25)]).await;
    for id in ["waiting", "also"] {
        assert_eq!(numbers_at(&world, id), [0, 7, 14, 21, 28, 35]);
    }
    assert_eq!((numbers_at(&world, "done"), arrived(&world, "/events")), (vec![35], vec![35]));
    world.finish().await;
}

/// Returns a stopped world in which the first of ten messages is a dead letter at `old`, and the others wait for it.
async fn held_at_old(on_sent: &str) -> World {
    let world = World::on(Kind::Postgres).await.relay(json!({ "outbox": { "onSent": on_sent } }));
    let holding = json!({ "onDeadLetter": "HoldKey" });
    let world = routed_to(routed_to(world, &["new"], false), &["old"], false);
    let world = ["receiver", "old", "new"].iter().fold(world, |world, name| world.destination(name, holding.clone()));
    let world = world.destination("old", json!({ "http": { "permanentStatuses": [422] } }));
    world.receiver.answer_with(|request| Answer::status(if request.path() == "/old" { 422 } else { 200 }));
    let worker = serve_ten(&world, 0).await;
    wait_count(&world, "outbox WHERE state = 'dead'", 1).await;
    stop(worker).await;
    world
}

#[tokio::test]
async fn a_dead_letter_holds_its_key_at_the_successor_on_postgres() {
    for on_sent in ["Keep", "Delete"] {
        let world = routed_to(held_at_old(on_sent).await, &["new"], false);
        serve_ten(&world, 10).await;
        wait_count(&world, "outbox WHERE state = 'dead' AND destination = 'new'", 1).await;
        world.printed(&["dead-letters", "replay", "--destination", "new"]).await;
        world.db.wait_row(OPEN, |row| row["n"] == 0).await;
        for path in ["/events", "/new"] {
            assert_eq!(arrived(&world, path), Vec::from_iter(0..20), "{path}, {on_sent}");
        }
        world.finish().await;
    }
}

#[tokio::test]
async fn the_dead_letters_of_a_removed_destination_hold_no_other_on_postgres() {
    let world = routed_to(held_at_old("Keep").await, &[], false);
    serve_ten(&world, 10).await;
    wait_count(&world, "outbox WHERE state = 'dead' AND destination = 'old'", 10).await;
    world.finish().await;
}

#[tokio::test]
async fn a_replayed_copy_whose_original_is_deleted_moves_with_the_others_on_postgres() {
    let world = held_at_old("Delete").await;
    world.printed(&["dead-letters", "replay", "--destination", "old"]).await;
    let world = routed_to(world, &["new"], false);
    world.start().await;
    wait_count(&world, "outbox", 0).await;
    assert_eq!((arrived(&world, "/new"), arrived(&world, "/events")), ((0..10).collect(), (0..10).collect()));
    world.finish().await;
}
