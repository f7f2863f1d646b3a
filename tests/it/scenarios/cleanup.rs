//! Retention next to rows that must stay.

use serde_json::json;

use super::{
    causes::said,
    pull::{claim, receive, settle},
};
use crate::support::{Kind, OutboxRow, World, on_every_database, text};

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
    let keep = json!({ "maxAge": "1h", "batchSize": 4 });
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

on_every_database!(rows_that_cannot_be_deleted_are_skipped_and_named);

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
