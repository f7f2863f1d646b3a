//! Rows say how they have ended, and a replay sends those that the user means.

use serde_json::{Value, json};

use super::endpoints::{OPEN, add, message, numbers_at, wait_count, with_printed_table};
use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, on_sqlserver, text};

async fn json_of(world: &World, command: &str) -> Value {
    let words: Vec<&str> = command.split(' ').chain(["--output", "json"]).collect();
    serde_json::from_str(&world.printed(&words).await).unwrap()
}

async fn dropped_messages_are_named_counted_and_replayed(kind: Kind) {
    let routes = json!([{ "topics": ["debug"], "drop": true }, { "topics": ["**"], "destinations": ["customers"] }]);
    let world = with_printed_table(World::on(kind).await).await.relay(json!({ "routes": routes }));
    let copy = message("a", 3).set("destination", "'customers'").set("parent_id", &format!("'{}'", message("a", 3).id));
    let ids = world.db.insert_all([OutboxRow::new("debug", 1), message("a", 2), copy]).await;
    let worker = world.start().await;
    let waited = json_of(&world, "wait --timeout 1h").await;
    assert!(waited["dropped"] == 3 && !text(&waited, "message").contains("delivered"), "{waited}");
    let is_named = async || worker.get("/status").await.body.contains("NoSubscribers").then_some(());
    queuebox_testkit::eventually("the status names the Destination", PATIENCE, is_named).await;
    let listed = json_of(&world, "dead-letters list --state sent --destination (dropped)").await;
    for (id, ending) in ids.iter().zip(["dropped", "no_subscriber", "no_subscriber"]) {
        assert_eq!(listed["items"].as_array().unwrap().iter().find(|it| it["id"] == *id).unwrap()["ending"], ending);
    }

    add(&world, "1", "a").await;
    assert_eq!(json_of(&world, "dead-letters replay --state sent --destination (dropped)").await["moved"], 3);
    assert_eq!(json_of(&world, "wait --timeout 1h").await["dropped"], 1);
    assert_eq!(numbers_at(&world, "1").len(), 2);
    world.finish().await;
}

async fn with_fan_out(kind: Kind) -> World {
    with_printed_table(World::on(kind).await).await.routes(&[("**", &["receiver", "customers"])])
}

async fn a_missing_subscriber_is_recorded_next_to_another_destination(kind: Kind) {
    let world = with_fan_out(kind).await;
    world.db.insert_all([message("a", 0), message("a", 7)]).await;
    world.start().await;
    assert_eq!(json_of(&world, "wait --timeout 1h").await["dropped"], 2);

    add(&world, "1", "a").await;
    assert_eq!(json_of(&world, "dead-letters replay --state sent --destination (dropped)").await["moved"], 2);
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!((numbers_at(&world, "1"), world.receiver.count()), (vec![0, 7], 4));
    world.finish().await;
}

async fn a_copy_without_a_subscriber_holds_its_key_when_it_is_pending_again(kind: Kind) {
    let world = with_fan_out(kind).await;
    world.db.insert_all([message("a", 0), message("b", 1)]).await;
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;

    add(&world, "1", "a").await;
    // Without a new `scheduled_at` the copy is found late, so the worker finds the next message first.
    world.db.execute("UPDATE outbox SET state = 'pending' WHERE destination = 'customers'").await;
    world.db.insert(message("a", 7)).await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!(numbers_at(&world, "1"), [0, 7]);
    world.finish().await;
}

async fn a_missing_subscriber_leaves_no_row_where_sent_rows_are_deleted(kind: Kind) {
    let world = with_fan_out(kind).await.relay(json!({ "outbox": { "onSent": "Delete" } }));
    world.db.insert(message("a", 0)).await;
    world.start().await;
    wait_count(&world, "outbox", 0).await;
    assert_eq!(world.receiver.count(), 1);
    world.finish().await;
}

#[tokio::test]
async fn a_filter_selects_the_same_rows_in_list_export_and_replay_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let second = json!({ "http": { "url": world.receiver.url_for("/second") } });
    let world = world.destination("second", second).routes(&[("both", &["receiver", "second"]), ("**", &["receiver"])]);
    world.migrate().await;
    world.db.insert_all([OutboxRow::new("both", 0), OutboxRow::new("one", 1), OutboxRow::new("one", 2)]).await;
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    let world = world.relay(json!({ "routes": [
        { "topics": ["both"], "destinations": ["receiver", "second"] },
        { "topics": ["one"], "when": "n = 2", "destinations": ["second"] },
        { "topics": ["**"], "destinations": ["receiver"] },
    ] }));
    for (filter, expected) in [("--topic both", 2), ("--topic one --destination second", 1)] {
        let command = |verb: &str| format!("dead-letters {verb} --state sent {filter}");
        assert_eq!(json_of(&world, &command("replay --dry-run")).await["matched"], expected, "{filter}");
        assert_eq!(json_of(&world, &command("list")).await["items"].as_array().unwrap().len(), expected, "{filter}");
        let exported = world.printed(&Vec::from_iter(command("export").split(' '))).await;
        assert_eq!(exported.lines().filter(|line| line.starts_with('{')).count(), expected, "{filter}");
    }
    world.finish().await;
}

#[tokio::test]
async fn groups_have_the_rows_that_their_filter_replays() {
    let world = World::on(Kind::Sqlite).await.routes(&[("order", &["receiver"])]);
    world.migrate().await;
    let dead = |topic| OutboxRow::new(topic, 1).set("state", "'dead'").set("last_error", "'no_route: none'");
    for row in [dead("other"), dead("order"), dead("order").set("destination", "'removed'")] {
        world.db.insert(row).await;
    }
    for (destination, expected) in [("(none)", 1), ("receiver", 2)] {
        for (verb, count) in [("groups", "messages"), ("replay --dry-run", "matched")] {
            let command = format!("dead-letters {verb} --destination {destination}");
            assert_eq!(json_of(&world, &command).await[count], expected, "{command}");
        }
    }
}

#[tokio::test]
async fn wait_calls_no_cancelled_message_delivered() {
    let world = World::on(Kind::Sqlite).await;
    world.migrate().await;
    world
        .db
        .insert(OutboxRow::new("order", 1).set("state", "'dead'").set("last_error", "'cancelled: by a user'"))
        .await;
    assert_eq!(json_of(&world, "wait").await["message"], "All messages are delivered or cancelled.");
    assert_eq!(json_of(&world, "wait --key other").await["message"], "All messages are delivered.");
}

async fn a_replay_to_one_destination_calls_no_other_copy_delivered(kind: Kind) {
    let world = World::on(kind).await;
    let other = json!({ "http": { "url": world.receiver.url_for("/other") } });
    let world = world.destination("second", other.clone()).destination("third", other);
    let world = world.routes(&[("**", &["receiver", "second", "third"])]);
    world.migrate().await;
    let sent = |to| OutboxRow::new("order", 1).set("state", "'sent'").set("destination", to);
    world.db.insert_all([sent("'receiver'"), sent("'(dropped)'")]).await;
    assert_eq!(json_of(&world, "dead-letters replay --state sent --destination second").await["moved"], 2);
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    let listed = json_of(&world, "dead-letters list --state sent").await;
    let copy = |it: &Value| format!("{} {}", text(it, "destination"), text(it, "ending"));
    let mut copies = Vec::from_iter(listed["items"].as_array().unwrap().iter().map(copy));
    copies.sort();
    copies.dedup();
    assert_eq!(copies, ["receiver delivered", "receiver dropped", "second delivered", "third dropped"]);

    assert_eq!(json_of(&world, "dead-letters replay --state sent --destination (dropped)").await["moved"], 3);
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!(world.receiver.count(), 5);
    world.finish().await;
}

async fn a_message_is_never_older_than_its_row(kind: Kind) {
    let world = World::on(kind).await.destination("receiver", json!({ "maxAge": "1h" }));
    world.migrate().await;
    let long_ago = world.db.in_seconds(-7200);
    let row = |n| OutboxRow::new("order", n).set("scheduled_at", &long_ago);
    for row in [row(1), row(2).set("attempt", "1").set("first_due_at", &long_ago), row(3).set("created_at", &long_ago)]
    {
        world.db.insert(row).await;
    }
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!(world.receiver.count(), 2);
    assert!(
        world.printed(&["dead-letters", "replay", "--topic", "order"]).await.contains("Skipped 1 cancelled or expired")
    );
    world.finish().await;
}

on_every_database!(
    dropped_messages_are_named_counted_and_replayed,
    a_missing_subscriber_is_recorded_next_to_another_destination,
    a_copy_without_a_subscriber_holds_its_key_when_it_is_pending_again,
    a_missing_subscriber_leaves_no_row_where_sent_rows_are_deleted,
    a_replay_to_one_destination_calls_no_other_copy_delivered,
    a_message_is_never_older_than_its_row
);
on_sqlserver!(
    dropped_messages_are_named_counted_and_replayed,
    a_missing_subscriber_is_recorded_next_to_another_destination,
    a_copy_without_a_subscriber_holds_its_key_when_it_is_pending_again,
    a_missing_subscriber_leaves_no_row_where_sent_rows_are_deleted,
    a_replay_to_one_destination_calls_no_other_copy_delivered,
    a_message_is_never_older_than_its_row
);
