//! `queuebox trigger --events`, and the takeover of a table whose rows are deleted at once.

use super::*;

macro_rules! on_servers {
    ($($name:ident),+) => {$(
        mod $name {
            use super::*;

            #[tokio::test]
            async fn on_postgres() { $name(Shop::on(Kind::Postgres).await).await; }
            #[tokio::test]
            async fn on_mysql() { $name(Shop::on_server(testkit::mysql().await).await).await; }
            #[tokio::test]
            async fn on_mariadb() { $name(Shop::on_server(testkit::mariadb().await).await).await; }
        }
    )+};
}

on_servers!(deleted_events_arrive_unchanged, other_columns_are_mapped, a_takeover_notices_deleted_rows);

const TABLE: &str = "CREATE TABLE outboxevent (id VARCHAR(36) PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL,
    aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload TEXT, tracingspancontext VARCHAR(256))";

const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

fn insert(id: &str, payload: &str) -> String {
    format!(
        "INSERT INTO outboxevent (id, aggregatetype, aggregateid, type, payload, tracingspancontext)
         VALUES ('{id}', 'order', '7', 'OrderCreated', {payload}, '#a comment\ntraceparent={TRACE}\n')"
    )
}

async fn publish_and_delete(db: &Db, id: &str, payload: &str) {
    let mut tx = db.begin().await;
    tx.execute(&insert(id, payload)).await;
    tx.execute(&format!("DELETE FROM outboxevent WHERE id = '{id}'")).await;
    tx.commit().await;
}

async fn deleted_events_arrive_unchanged(shop: Shop) {
    let (world, db) = (&shop.world, &shop.world.db);
    world.migrate().await;
    db.execute(TABLE).await;
    shop.trigger(&["outboxevent", "--columns", "type"]).await;
    for _ in 0..2 {
        shop.trigger(&["outboxevent", "--events"]).await;
    }
    let large = format!("\"{}\"", String::from_iter((0..9000).map(|n| format!("{:x}", n * 7919))));
    let payloads = [r#"{"z":1,   "ä": 1.10, "z": 12345678901234567890.5}"#, "not JSON", &large];
    for payload in payloads {
        publish_and_delete(db, "same", &format!("'{payload}'")).await;
    }
    let mut rolled_back = db.begin().await;
    rolled_back.execute(&insert("never", "'1'")).await;
    rolled_back.rollback().await;
    db.execute(&format!("{}; UPDATE outboxevent SET type = 'other'", insert("last", "NULL"))).await;
    let stored = db.rows("SELECT aggregate_type, trace_parent FROM outbox").await;
    assert_eq!(stored, vec![json!({ "aggregate_type": "order", "trace_parent": TRACE }); 4]);

    world.start().await;
    let requests = world.receiver.wait_for(4, PATIENCE).await;
    for (request, (id, payload)) in
        requests.iter().zip(["same", "same", "same", "last"].iter().zip(payloads.iter().chain(&[""])))
    {
        assert_eq!(["id", "x-topic", "x-message-key"].map(|name| request.header(name)), [id, "OrderCreated", "7"]);
        assert_eq!(&request.body[..], payload.as_bytes());
    }
    db.execute(&format!("DROP TABLE outboxevent; {TABLE}")).await;
    shop.repair("Broken", "its triggers are gone").await;
    publish_and_delete(db, "repaired", "'1'").await;
    assert_eq!(world.receiver.wait_for(5, PATIENCE).await[4].header("id"), "repaired");
    shop.trigger(&["outboxevent", "--remove"]).await;
    publish_and_delete(db, "removed", "'1'").await;
    assert_eq!((db.count("SELECT count(*) FROM outbox").await, shop.list().await.len()), (5, 0));
    shop.world.finish().await;
}

async fn other_columns_are_mapped(shop: Shop) {
    let (world, db) = (&shop.world, &shop.world.db);
    world.migrate().await;
    let (bytes, value) = if db.kind == Kind::Mysql { ("BLOB", "x'ff00'") } else { ("bytea", r"'\xff00'") };
    db.execute(&format!("CREATE TABLE events (kind TEXT, owner INT, body {bytes}, mime TEXT, tenant TEXT)")).await;
    let map = "--map=topic=kind,key=owner,payload=body,contentType=mime,aggregateType=";
    for (options, reason) in [
        ("--map=key=owner", "--map topic=COLUMN"),
        ("--map=topic=kind,payload=body", "--map key=COLUMN"),
        ("--map=topic=kind,payload=body,key=", "--map aggregateType=COLUMN"),
        ("--map=topic=kind,key=body,payload=body,aggregateType=", "holds bytes"),
        ("--map=topic=kind,topic=kind", "twice"),
        ("--map=subject=kind", "unknown field"),
        (&format!("{map} --header-columns=a=absent"), "no column \"absent\""),
        (&format!("{map} --header-columns=a:b=tenant"), "invalid header name"),
    ] {
        let refusal = shop.refusal(&format!("trigger events --events {options}")).await;
        assert!(refusal.contains(reason), "{options}: {refusal}");
    }
    shop.trigger(&["events", "--events", map, "--header-columns=x-tenant=tenant"]).await;
    world.start().await;
    db.execute(&format!("INSERT INTO events VALUES ('made', 7, {value}, 'application/x-protobuf', 'it''s')")).await;
    let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
    let headers = ["x-topic", "x-message-key", "content-type", "x-tenant"].map(|name| request.header(name));
    assert_eq!((headers, &request.body[..]), (["made", "7", "application/x-protobuf", "it's"], &[0xff, 0][..]));

    db.execute("ALTER TABLE events DROP tenant; INSERT INTO events (kind, owner) VALUES ('without a header', 7)").await;
    world.receiver.wait_for(2, PATIENCE).await;
    assert!(text(&shop.list().await[0], "fix").contains("--header-columns x-tenant=NEW_NAME"));
    db.execute("ALTER TABLE events DROP owner").await;
    assert!(db.try_execute("INSERT INTO events (kind) VALUES ('without a key')").await.is_err());
    shop.world.finish().await;
}

#[tokio::test]
async fn events_have_the_order_of_their_commits_on_postgres() {
    let shop = Shop::on(Kind::Postgres).await;
    let db = &shop.world.db;
    shop.world.migrate().await;
    db.execute(TABLE).await;
    shop.trigger(&["outboxevent", "--events"]).await;
    db.execute("ALTER TABLE outboxevent RENAME aggregateid TO owner").await;
    let insert = |id| insert(id, "'1'").replace("aggregateid", "owner");
    let mut slow = db.begin().await;
    slow.execute(&insert("second")).await;
    db.execute(&insert("first")).await;
    slow.execute(&insert("third")).await;
    slow.commit().await;
    let ids = db.rows("SELECT key || ' ' || (headers ->> 'id') AS id FROM outbox ORDER BY sequence").await;
    assert_eq!(Vec::from_iter(ids.iter().map(|row| text(row, "id"))), ["7 first", "7 second", "7 third"]);
}

fn taken_over(world: World) -> World {
    let mapping =
        json!({ "id": "queuebox_id", "topic": "type", "key": "aggregateid", "aggregateType": "aggregatetype" });
    let database =
        json!({ "migrate": "Manual", "outboxTableName": "outboxevent", "columnMapping": { "outbox": mapping } });
    world.relay(json!({ "database": database }))
}

async fn a_takeover_notices_deleted_rows(mut shop: Shop) {
    shop.world = taken_over(shop.world);
    let (world, db) = (&shop.world, &shop.world.db);
    db.execute(TABLE).await;
    for sent in ["all", "none"] {
        let refusal = shop.refusal(&format!("takeover --sent {sent}")).await;
        assert!(
            refusal.contains("is empty") && refusal.contains("queuebox trigger SCHEMA.outboxevent --events"),
            "{refusal}"
        );
    }
    shop.run(&world.printed(&["takeover", "--sent", "all", "--rows-stay"]).await).await.unwrap();
    let worker = world.start().await;
    assert!(!world.command(&["doctor"]).await.1.contains("deleted rows"));
    let reported = async || {
        worker.get("/status").await.json()["causes"].as_array().unwrap().iter().any(|it| it["kind"] == "RowsDeleted")
    };
    testkit::eventually("the worker reports the deletes", PATIENCE, || async {
        publish_and_delete(db, "gone", "'1'").await;
        reported().await.then_some(())
    })
    .await;
    assert!(world.command(&["doctor"]).await.1.contains("deleted rows"));
    db.execute(&insert("stays", "'1'")).await;
    testkit::eventually("the report ends", PATIENCE, || async { (!reported().await).then_some(()) }).await;
    worker.process.terminate(PATIENCE).await;
    follow_the_advice(shop).await;
}

async fn follow_the_advice(mut shop: Shop) {
    let mut database = json!({ "outboxTableName": null, "columnMapping": null });
    let table = if shop.mysql.is_some() {
        let new = shop.twin().await;
        shop.world = shop.world.env("DATABASE_URL", &new.world.db.address);
        format!("{}.outboxevent", shop.database())
    } else {
        shop.world.db.execute("CREATE SCHEMA queuebox").await;
        database["postgres"] = json!({ "schema": "queuebox" });
        "public.outboxevent".to_owned()
    };
    shop.world = shop.world.relay(json!({ "database": database }));
    shop.world.migrate().await;
    shop.trigger(&[&table, "--events"]).await;
    shop.world.start().await;
    publish_and_delete(&shop.world.db, "copied", "'1'").await;
    let has_arrived =
        || async { shop.world.receiver.requests().iter().any(|it| it.header("id") == "copied").then_some(()) };
    testkit::eventually("the copy arrives", PATIENCE, has_arrived).await;
    shop.world.finish().await;
}

/// One old row keeps the table from being empty.
#[tokio::test]
async fn a_takeover_reads_the_deletes_in_the_statistics_on_postgres() {
    let mut shop = Shop::on(Kind::Postgres).await;
    shop.world = taken_over(shop.world);
    let deleted = format!("{}; DELETE FROM outboxevent WHERE id = 'gone';", insert("gone", "'1'"));
    shop.run(&format!("{TABLE}; {}; {}", insert("old", "'1'"), deleted.repeat(20))).await.unwrap();
    shop.world
        .db
        .wait_row("SELECT pg_stat_get_tuples_deleted('outboxevent'::regclass) AS n", |row| row["n"] == 20)
        .await;
    assert!(shop.refusal("takeover --sent all").await.contains("nearly as many deletes as inserts"));
}
