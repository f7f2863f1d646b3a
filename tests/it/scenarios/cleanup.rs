//! Retention next to rows that must stay.

use queuebox_testkit::Answer;
use serde_json::json;

use super::{
    causes::said,
    pull::{claim, receive, settle},
};
use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, text};

/// The oldest row of each table is refused with an error. The next is kept in silence, where a trigger can do that.
fn trigger(kind: Kind, table: &str, [refused, kept]: [&str; 2]) -> String {
    let head = format!("CREATE TRIGGER keep_{table} BEFORE DELETE ON {table} FOR EACH ROW");
    match kind {
        Kind::Postgres => format!(
            "CREATE FUNCTION keep_{table}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                 IF OLD.id = '{refused}' THEN RAISE 'audited'; ELSIF OLD.id = '{kept}' THEN RETURN NULL; END IF; RETURN OLD; END $$;
             {head} EXECUTE FUNCTION keep_{table}()"
        ),
        Kind::Sqlite => format!(
            "{head} BEGIN SELECT CASE OLD.id WHEN '{refused}' THEN RAISE(ABORT, 'audited') WHEN '{kept}' THEN RAISE(IGNORE) END; END"
        ),
        _ => format!("{head} IF OLD.id IN ('{refused}', '{kept}') THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'audited'; END IF"),
    }
}

async fn rows_that_cannot_be_deleted_are_skipped_and_named(kind: Kind) {
    let keep = json!({ "maxAge": "1h", "deadMaxAge": "1h", "batchSize": 4 });
    let world = World::on(kind).await.relay(json!({ "retention": { "outbox": keep, "inbox": keep } }));
    world.migrate().await;
    let (db, long_ago) = (&world.db, world.db.in_seconds(-7200));
    let row =
        |n| OutboxRow::new("order", n).set("state", ["'sent'", "'dead'"][n as usize % 2]).set("updated_at", &long_ago);
    let sent = db.insert_all((0..20).map(row)).await;
    receive(db, "tasks", &[None; 10]).await;
    let received = claim(db, "tasks", 3).await;
    // This one fails only now, so it is young.
    settle(db, "dead", &received[2]).await;
    db.execute(&format!("UPDATE inbox SET created_at = {long_ago}")).await;
    db.execute("UPDATE inbox SET state = 'processed' WHERE state <> 'dead'").await;
    let staying = [[sent[0].as_str(), &sent[1]], [text(&received[0], "id"), text(&received[1], "id")]];
    db.execute(&trigger(kind, "outbox", staying[0])).await;
    db.execute(&trigger(kind, "inbox", staying[1])).await;
    let worker = world.start().await;
    said(&world, &worker, "explain", &staying.concat()).await;
    db.wait_states("outbox", &[("sent", 1), ("dead", 1)]).await;
    db.wait_states("inbox", &[("processed", 2), ("dead", 1)]).await;
    assert_eq!(db.count("SELECT count(processed_at) FROM inbox WHERE state = 'dead'").await, 1);
    worker.wait_component("retention-service", "up").await;
    world.finish().await;
}

/// Runs a worker until it has cleaned up both tables.
async fn clean_up(world: &World) {
    let worker = world.start().await;
    for table in ["outbox", "inbox"] {
        worker.wait_metric("queuebox_cleanup_duration_seconds_count", &[("table", table)], |count| count > 0.0).await;
    }
    worker.process.terminate(PATIENCE).await;
}

async fn dead_letters_stay_until_their_own_age(kind: Kind) {
    let mut world = World::on(kind).await;
    world.migrate().await;
    let long_ago = world.db.in_seconds(-7200);
    let row = |n| OutboxRow::new("order", n).set("state", ["'sent'", "'dead'"][n as usize % 2]);
    world.db.insert_all((0..6).map(|n| row(n).set("updated_at", &long_ago))).await;
    receive(&world.db, "tasks", &[None; 2]).await;
    let received = claim(&world.db, "tasks", 1).await;
    settle(&world.db, "dead", &received[0]).await;
    world.db.execute("UPDATE inbox SET state = 'processed' WHERE state <> 'dead'").await;
    world.db.execute(&format!("UPDATE inbox SET created_at = {long_ago}, processed_at = {long_ago}")).await;

    let (age, dead_age) = (json!({ "maxAge": "1h" }), json!({ "maxAge": "1h", "deadMaxAge": "1h" }));
    let count = json!({ "maxCount": 2 });
    for (outbox, inbox, in_outbox, in_inbox) in [
        (count, json!({ "maxAge": "90m" }), &[("sent", 2), ("dead", 3)][..], &[("dead", 1)][..]),
        (json!({ "maxCount": null, "maxAge": "1h" }), age, &[("dead", 3)], &[("dead", 1)]),
        (json!({ "maxAge": null, "maxCount": 2, "deadMaxAge": "1h" }), dead_age, &[], &[]),
    ] {
        world = world.relay(json!({ "retention": { "outbox": outbox, "inbox": inbox } }));
        clean_up(&world).await;
        world.db.wait_states("outbox", in_outbox).await;
        world.db.wait_states("inbox", in_inbox).await;
    }
    world.finish().await;
}

async fn a_dead_copy_is_replayed_after_its_original_was_deleted(kind: Kind) {
    let world = World::on(kind).await;
    let billing = json!({ "http": { "url": world.receiver.url_for("/billing"), "permanentStatuses": [422] } });
    let world = world.destination("billing", billing).routes(&[("**", &["receiver", "billing"])]);
    world.receiver.answer_with(|it| if it.path() == "/billing" { Answer::status(422) } else { Answer::ok() });
    let worker = world.start().await;
    let original = world.db.insert(OutboxRow::new("order", 7).key("k").headers(json!({ "x-shop": "north" }))).await;
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 1)]).await;
    worker.process.terminate(PATIENCE).await;

    world.db.execute(&format!("UPDATE outbox SET updated_at = {}", world.db.in_seconds(-7200))).await;
    let world = world.relay(json!({ "retention": { "outbox": { "maxAge": "1h" } } }));
    world.start().await;
    world.db.wait_states("outbox", &[("dead", 1)]).await;
    world.receiver.answer_always(Answer::ok());
    world.printed(&["dead-letters", "replay", "--id", &original]).await;
    let replayed = &world.receiver.wait_for(3, PATIENCE).await[2];
    assert_eq!((replayed.path(), replayed.header("x-shop")), ("/billing", "north"));
    assert_eq!((replayed.header("x-original-message-id"), &replayed.json()["n"]), (original.as_str(), &json!(7)));
    world.finish().await;
}

async fn an_original_stays_while_the_replay_of_a_dead_copy_would_read_it(kind: Kind) {
    let keep = json!({ "maxAge": "1h" });
    let world = World::on(kind).await.relay(json!({ "retention": { "outbox": keep, "inbox": keep } }));
    world.migrate().await;
    world.db.execute("ALTER TABLE outbox ADD tenant VARCHAR(9)").await;
    let long_ago = world.db.in_seconds(-7200);
    let old = |state| OutboxRow::new("order", 1).set("state", state).set("updated_at", &long_ago);
    let original = world.db.insert(old("'sent'").set("tenant", "'north'")).await;
    let addressed = world.db.insert(old("'sent'").set("destination", "'customers/1'")).await;
    for (parent, to) in [(&original, "'receiver'"), (&addressed, "'customers/1'")] {
        world.db.insert(old("'dead'").set("parent_id", &format!("'{parent}'")).set("destination", to)).await;
    }

    let world = world.relay(json!({ "database": { "migrate": "Manual", "headerColumns": { "x-tenant": "tenant" } } }));
    clean_up(&world).await;
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 2)]).await;

    let keep = json!({ "maxAge": "30m" });
    let world =
        world.relay(json!({ "database": { "headerColumns": null }, "retention": { "outbox": keep, "inbox": keep } }));
    clean_up(&world).await;
    world.db.wait_states("outbox", &[("sent", 1), ("dead", 2)]).await;
    assert_eq!(world.db.outbox(&addressed).await["state"], "sent");
    world.finish().await;
}

on_every_database!(
    an_original_stays_while_the_replay_of_a_dead_copy_would_read_it,
    rows_that_cannot_be_deleted_are_skipped_and_named,
    dead_letters_stay_until_their_own_age,
    a_dead_copy_is_replayed_after_its_original_was_deleted,
);

#[tokio::test]
async fn doctor_warns_of_each_table_that_grows_without_end_on_sqlite() {
    let mut world = World::on(Kind::Sqlite).await.source("hooks", json!({}));
    world.migrate().await;
    for (change, growing) in [
        (json!({ "retention": { "outbox": { "deadMaxAge": "90d" } } }), [true, true]),
        (json!({ "retention": { "inbox": { "maxAge": "30d", "deadMaxAge": "90d" } } }), [true, false]),
        (json!({ "retention": { "outbox": { "maxAge": "7d" } } }), [false, false]),
        (json!({ "retention": null, "outbox": { "onSent": "Delete" } }), [false, true]),
    ] {
        world = world.relay(change);
        let doctor = world.printed(&["doctor"]).await;
        assert_eq!(["outbox grows", "inbox grows"].map(|words| doctor.contains(words)), growing, "{doctor}");
        assert_eq!(doctor.contains("warning  retention"), growing.contains(&true), "{doctor}");
    }
}
