//! A Destination gets another name, or its messages go to another one.

mod replaced;

use queuebox_testkit::Answer;
use serde_json::json;

use super::hold_key::dead_letters;
use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database};

/// Adds Destinations that send to the path of their name.
fn with_destinations(world: World, names: &[&str]) -> World {
    names.iter().fold(world, |world, name| {
        let url = world.receiver.url_for(&format!("/{name}"));
        world.destination(name, json!({ "http": { "url": url }, "onDeadLetter": "HoldKey" }))
    })
}

/// The numbers of the messages that came to a path.
fn arrived(world: &World, path: &str) -> Vec<i64> {
    let requests = world.receiver.requests().into_iter().filter(|request| request.path() == path);
    requests.map(|request| request.json()["n"].as_i64().unwrap()).collect()
}

async fn copies_dead_letters_and_the_pause_follow_a_rename(kind: Kind) {
    let world = with_destinations(World::on(kind).await, &["old", "new"]).routes(&[("**", &["receiver", "old"])]);
    let old = world.start().await;
    old.admin("/admin/destinations/old/pause", json!({})).await;
    old.process.wait_output("destination paused", PATIENCE).await;
    let row = |n: i64| OutboxRow::new("order", n).key(&format!("k{}", n % 4));
    let ids = world.db.insert_all((0..20).map(row)).await;
    world.db.wait_states("outbox", &[("sent", 40), ("pending", 20)]).await;
    let first_copy = format!("destination = 'old' AND parent_id = '{}'", ids[0]);
    world.db.execute(&format!("UPDATE outbox SET state = 'dead' WHERE {first_copy}")).await;

    let world = world.destination("new", json!({ "formerNames": ["old"] })).routes(&[("**", &["receiver", "new"])]);
    let new = world.start().await;
    world.spread_over(2).await;
    world.db.insert_all((20..40).map(row)).await;
    old.process.terminate(PATIENCE).await;
    world.db.wait_states("outbox", &[("sent", 80), ("pending", 39), ("dead", 1)]).await;
    new.wait_metric("queuebox_destination_paused", &[("destination", "new")], |paused| paused == 1.0).await;
    assert_eq!(new.admin("/admin/destinations/new/resume", json!({})).await.json()["changed"], true);
    world.db.wait_states("outbox", &[("sent", 110), ("pending", 9), ("dead", 1)]).await;
    assert_eq!(new.admin("/admin/wait", json!({ "destination": "new" })).await.json()["status"], "deadLetter");

    dead_letters(&world, &["replay", "--destination", "new"]).await;
    world.db.wait_states("outbox", &[("sent", 120)]).await;
    for key in 0..4 {
        let of_key = |n: &i64| n % 4 == key;
        let numbers = Vec::from_iter(arrived(&world, "/new").into_iter().filter(of_key));
        assert_eq!(numbers, Vec::from_iter((0..40).filter(of_key)));
    }
    world.finish().await;
}

async fn a_replay_goes_to_another_destination(kind: Kind) {
    let world = with_destinations(World::on(kind).await, &["old", "new"])
        .destination("old", json!({ "onDeadLetter": null }))
        .routes(&[("order.copied", &["receiver", "old"]), ("**", &["old"]), ("order.*", &["new"])]);
    world.receiver.answer_always(Answer::status(500));
    let worker = world.start().await;
    let rows = [("order.copied", 1), ("order.whole", 2), ("order.copied", 3), ("other", 4)];
    let ids = world.db.insert_all(rows.map(|(topic, n)| OutboxRow::new(topic, n).key("k").max_attempts(1))).await;
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 6)]).await;
    world.receiver.answer_always(Answer::ok());
    for (request, error) in [
        (json!({ "key": "k", "to": "new" }), "to: requires destination"),
        (json!({ "destination": "old", "to": "nwe" }), "to: no route names"),
    ] {
        let refused = worker.admin("/admin/replay", request).await;
        assert!(refused.status == 400 && refused.body.contains(error), "{refused:?}");
    }
    let tried =
        worker.admin("/admin/replay", json!({ "destination": "old", "to": "new", "dryRun": true })).await.json();
    assert_eq!([&tried["matched"], &tried["withoutRoute"]], [3, 1]);

    let said = dead_letters(&world, &["replay", "--destination", "old", "--to", "new"]).await;
    assert_eq!(said, "3 messages moved to pending.\nSkipped 1 message whose topic has no route to new.\n");
    world.db.wait_states("outbox", &[("sent", 6), ("dead", 3)]).await;
    assert_eq!(arrived(&world, "/new"), [1, 2, 3]);
    let under_own_id = world.receiver.requests().into_iter().filter(|it| it.header("x-message-id") == ids[1]);
    assert_eq!(under_own_id.count(), 2);
    world.finish().await;
}

on_every_database!(copies_dead_letters_and_the_pause_follow_a_rename, a_replay_goes_to_another_destination);

#[tokio::test]
async fn a_former_name_must_lead_to_one_destination_on_sqlite() {
    let world = with_destinations(World::on(Kind::Sqlite).await, &["a", "b"])
        .destination("a", json!({ "formerNames": ["old", "b"] }))
        .destination("b", json!({ "formerNames": ["old"] }))
        .routes(&[("**", &["a", "b"])]);
    let manifests = world.write_manifests(1, 2);
    let (status, out, log) = world.program(&["check", "-f", manifests.to_str().unwrap()]).run(PATIENCE).await;
    for error in ["spec.formerNames[1]: a route still names \"b\"", "spec.formerNames[0]: duplicate value \"old\""] {
        assert!(!status.success() && format!("{out}{log}").contains(error), "{out}{log}");
    }
}
