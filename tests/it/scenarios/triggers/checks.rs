//! What breaks a trigger is reported, and the command in the report repairs it.

use super::*;

on_all!(migrations_are_reported_with_their_repair);

const REBUILD: &str = "DROP TABLE orders; CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20), total INT)";

async fn migrations_are_reported_with_their_repair(shop: Shop) {
    let db = &shop.world.db;
    shop.create_orders().await;
    shop.trigger(&["orders", "--columns", "status,total", "--key-from", "id", "--key-prefix", "sale"]).await;
    let swap = REBUILD.replace("DROP TABLE orders", "ALTER TABLE orders RENAME TO former");
    let mut cases =
        vec![(REBUILD, "Broken", "its triggers are gone"), (swap.as_str(), "Broken", "on the table former")];
    let rename = "ALTER TABLE orders RENAME COLUMN status TO phase";
    cases.extend(match db.kind {
        Kind::Postgres => vec![
            (rename, "Outdated", "status was renamed"),
            ("ALTER TABLE orders DISABLE TRIGGER USER", "Broken", "disabled"),
            ("ALTER TABLE orders ALTER total TYPE text", "Outdated", "from int4 to text"),
            ("ALTER TABLE orders DROP total, ADD total text DEFAULT 'x'", "Broken", "total was replaced"),
            (
                "ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
                 CREATE TRIGGER own BEFORE UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()",
                "Broken",
                "the trigger own changes rows",
            ),
            ("CREATE TABLE archive () INHERITS (orders)", "Broken", "archive inherits"),
            ("DROP FUNCTION queuebox_orders_75ef4524_publish CASCADE", "Broken", "its triggers are gone"),
            ("DROP SEQUENCE queuebox_orders_75ef4524_lastval", "Broken", "sequence"),
        ],
        Kind::Mysql => vec![
            ("ALTER TABLE orders MODIFY status BLOB", "Broken", "to blob"),
            (rename, "Broken", "status is gone"),
            (
                "ALTER TABLE orders ADD FOREIGN KEY (total) REFERENCES former (id) ON DELETE SET NULL",
                "Broken",
                "cascades",
            ),
            (
                "ALTER TABLE orders ADD part INT DEFAULT 0, DROP PRIMARY KEY, ADD PRIMARY KEY (id, part)",
                "Broken",
                "primary key",
            ),
        ],
        _ => vec![
            (rename, "Outdated", "status was renamed"),
            (
                "CREATE TRIGGER own AFTER UPDATE OF phase ON orders BEGIN UPDATE orders SET total = 1 WHERE id = new.id; END",
                "Broken",
                "own sets total",
            ),
            ("DROP TRIGGER queuebox_orders_75ef4524_update", "Broken", "update trigger is gone"),
        ],
    });
    for (migration, state, problem) in cases {
        db.execute(migration).await;
        shop.repair(state, problem).await;
        assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"], "{migration}");
    }
    db.execute("DROP TABLE IF EXISTS archive; ALTER TABLE orders RENAME TO sales").await;
    shop.repair("Outdated", "renamed").await;
    db.execute("INSERT INTO sales (id) VALUES (1); DROP TABLE sales").await;
    let [created] = shop.published().await.try_into().unwrap();
    assert!(created[0] == "sales.created" && created[1] == "sale:1", "{created}");
    shop.repair("Broken", "the table is gone").await;
}

#[tokio::test]
async fn a_worker_reports_a_lost_trigger_and_stays_healthy_on_sqlite() {
    let shop = Shop::on(Kind::Sqlite).await;
    shop.create_orders().await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    shop.world.db.execute(REBUILD).await;
    let worker = shop.world.start().await;
    worker.wait_metric("queuebox_triggers_broken", &[], |count| count == 1.0).await;
    worker.wait_component("outbox-poller", "up").await;
    let (status, repair) =
        (worker.get("/status").await.json(), "queuebox trigger orders --columns status --existing-rows");
    let cause = status["causes"].as_array().unwrap().iter().find(|it| it["kind"] == "TriggerBroken").unwrap();
    assert!(text(cause, "reason").contains(repair), "{cause}");
    let (is_ok, doctor, _) = shop.world.command(&["doctor"]).await;
    assert!(!is_ok && doctor.contains(repair), "{doctor}");
    shop.repair("Broken", "gone").await;
    worker.wait_metric("queuebox_triggers_broken", &[], |count| count == 0.0).await;
    shop.world.finish().await;
}

#[tokio::test]
async fn a_user_without_rights_sees_that_the_trigger_has_lost_its_own_on_postgres() {
    let mut shop = Shop::on(Kind::Postgres).await;
    shop.create_orders().await;
    let ((owner, _), (_, stranger)) = (shop.new_user().await, shop.new_user().await);
    let rights = format!("ALTER TABLE orders OWNER TO {owner}; GRANT ALL ON outbox, outbox_sequence_seq TO {owner}");
    shop.world.db.execute(&rights).await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    shop.world = shop.world.env("DATABASE_URL", &stranger);
    assert_eq!(shop.list().await[0]["state"], "Publishing");
    for (change, problem) in [
        ("ALTER TABLE outbox ENABLE ROW LEVEL SECURITY", Some("who may not insert")),
        ("CREATE POLICY everyone ON outbox USING (true)", None),
        ("ALTER SEQUENCE queuebox_orders_75ef4524_lastval OWNER TO CURRENT_USER", Some("may not use")),
    ] {
        shop.world.db.execute(change).await;
        let [table] = shop.list().await.try_into().unwrap();
        assert_eq!(table["state"], if problem.is_some() { "Broken" } else { "Publishing" }, "{change}");
        assert!(problem.is_none_or(|it| text(&table, "problem").contains(it)), "{table}");
    }
    shop.world.db.execute(&format!("REVOKE ALL ON outbox_sequence_seq FROM {owner}")).await;
    assert!(text(&shop.list().await[0], "problem").contains(&format!("{owner}, who may not insert")));
}

#[tokio::test]
async fn a_trigger_whose_outbox_was_renamed_is_replaced_on_postgres() {
    let mut shop = Shop::on(Kind::Postgres).await;
    shop.create_orders().await;
    shop.trigger(&["orders", "--columns", "status", "--key-prefix", "sale"]).await;
    shop.world = shop.world.relay(json!({ "database": { "migrate": "Manual", "outboxTableName": "letters" } }));
    assert!(shop.list().await.is_empty(), "the trigger belongs to another Relay");
    shop.world.db.execute("ALTER TABLE outbox RENAME TO letters").await;
    shop.repair("Broken", "this Relay's outbox").await;
    shop.world.db.execute("INSERT INTO orders (id) VALUES (1)").await;
    assert_eq!(shop.world.db.rows("SELECT key FROM letters").await, [json!({ "key": "sale:1" })]);
}

#[tokio::test]
async fn a_repair_keeps_the_keys_on_sqlite() {
    let shop = Shop::on(Kind::Sqlite).await;
    shop.create_orders().await;
    shop.trigger(&["orders", "--columns", "status", "--key-from", "total"]).await;
    shop.world.db.execute("ALTER TABLE orders RENAME TO sales").await;
    shop.repair("Outdated", "renamed").await;
    shop.world.db.execute("INSERT INTO sales VALUES (1, 'new', 7); ALTER TABLE sales RENAME total TO amount").await;
    assert_eq!(shop.published().await[0][1], "orders:7");
    assert!(text(&shop.list().await[0], "fix").contains("--key-from NEW_NAME --key-prefix orders"));
}

#[tokio::test]
async fn missing_rights_are_named_on_mysql_and_mariadb() {
    for server in [testkit::mysql().await, testkit::mariadb().await] {
        let mut shop = Shop::on_server(server).await;
        shop.create_orders().await;
        let ((definer, _), (worker, url)) = (shop.new_user().await, shop.new_user().await);
        let script = shop.world.printed(&["trigger", "orders", "--columns", "status"]).await;
        shop.run(&script.replace("CREATE TRIGGER", &format!("CREATE DEFINER = {definer} TRIGGER"))).await.unwrap();
        assert!(text(&shop.list().await[0], "problem").contains("lacks INSERT on outbox"));
        shop.world.db.execute(&format!("DROP USER {definer}")).await;
        shop.repair("Broken", "no longer exists").await;

        // A trigger that the user may not see is not a lost one.
        shop.world.db.execute(&format!("GRANT SELECT, INSERT, UPDATE, DELETE ON * TO {worker}")).await;
        shop.world = shop.world.env("DATABASE_URL", &url);
        let [table] = shop.list().await.try_into().unwrap();
        assert_eq!(table["state"], "Unchecked");
        let grant = text(&table, "fix").split_once(": ").unwrap().1;
        let warnings = shop.world.command(&["trigger", "orders", "--columns", "status"]).await.2;
        assert!(warnings.contains(grant) && warnings.contains("also in a restored copy"), "{warnings}");
        shop.world.db.execute(grant).await;
        assert_eq!(shop.list().await[0]["state"], "Publishing");
        shop.world.db.execute("ALTER TABLE orders ENGINE = MyISAM").await;
        assert!(shop.world.command(&["trigger", "orders", "--columns", "status"]).await.2.contains("engine MyISAM"));
    }
}

on_all!(a_write_is_never_published_without_its_key);

async fn a_write_is_never_published_without_its_key(shop: Shop) {
    let db = &shop.world.db;
    shop.create_orders().await;
    db.execute("INSERT INTO orders VALUES (1, 'new', 7)").await;
    shop.trigger(&["orders", "--columns", "status", "--key-from", "total"]).await;
    db.execute("ALTER TABLE orders RENAME COLUMN id TO number").await;
    let deleted = db.try_execute("DELETE FROM orders").await;
    if db.kind == Kind::Mysql {
        assert!(deleted.unwrap_err().to_string().contains("'id'"));
        assert_eq!(shop.list().await[0]["state"], "Broken");
        return;
    }
    let old = json!({ "id": 1, "total": 7, "status": "new" });
    assert_eq!(shop.published().await, [message("orders.deleted", "orders:7", &old, &Value::Null)]);
    if db.try_execute("ALTER TABLE orders DROP total").await.is_ok() {
        let refusal = db.try_execute("INSERT INTO orders VALUES (2, 'new')").await.unwrap_err().to_string();
        assert!(refusal.contains("without its column total"), "{refusal}");
    }
}

/// The dump leaves out the dropped column, so the number of `status` becomes that of `secret`.
#[tokio::test]
async fn a_restored_dump_never_publishes_another_column_on_postgres() {
    let shop = Shop::on(Kind::Postgres).await;
    shop.world.migrate().await;
    let table =
        "CREATE TABLE orders (id int PRIMARY KEY, gone int, status text, secret text); ALTER TABLE orders DROP gone";
    shop.world.db.execute(table).await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    let dump = testkit::Process::program(testkit::on_path("pg_dump").unwrap()).arg(&shop.world.db.address);
    let (staging, (status, dump, log)) = (shop.twin().await, dump.run(PATIENCE).await);
    assert!(status.success(), "{log}");
    staging.run(&dump).await.unwrap();
    let db = &staging.world.db;
    db.execute("ALTER TABLE orders RENAME status TO phase; INSERT INTO orders VALUES (1, 'new', 'private')").await;
    assert_eq!(staging.published().await[0][2]["new"], json!({ "id": 1 }));
    assert_eq!(staging.list().await[0]["state"], "Broken");

    staging.trigger(&["orders", "--columns", "phase"]).await;
    db.execute("ALTER TABLE orders RENAME phase TO stage; INSERT INTO orders VALUES (2, 'new', 'private')").await;
    assert_eq!(staging.published().await[0][2]["new"], json!({ "id": 2, "phase": "new" }));
}

#[tokio::test]
async fn generated_columns_are_refused_or_reported_on_postgres_18() {
    let server = testkit::private_postgres_version("18").await;
    let shop = Shop::on_postgres(&server).await;
    let db = &shop.world.db;
    shop.create_orders().await;
    let column = "ALTER TABLE orders ADD twice int GENERATED ALWAYS AS (total * 2)";
    db.execute(column).await;
    for options in ["--columns twice --accept-gaps", "--columns status --key-from twice"] {
        assert!(shop.refusal(&format!("trigger orders {options}")).await.contains("virtual column twice"));
    }
    db.execute(&format!("ALTER TABLE orders DROP twice; {column} STORED")).await;
    shop.trigger(&["orders", "--columns", "twice"]).await;
    db.execute("INSERT INTO orders VALUES (1, 'new', 4); ALTER TABLE orders ALTER twice SET EXPRESSION AS (total * 3)")
        .await;
    shop.repair("Broken", "another expression").await;
    assert_eq!(Vec::from_iter(shop.published().await.iter().map(|it| number(&it[2]["new"], "twice"))), [8, 12]);
    db.execute(&format!("ALTER TABLE orders DROP twice; {column}")).await;
    shop.repair("Broken", "virtual column twice").await;
}

#[tokio::test]
async fn a_cascade_under_a_generated_column_is_refused_on_mysql_and_mariadb() {
    for server in [testkit::mysql().await, testkit::mariadb().await] {
        let shop = Shop::on_server(server).await;
        shop.create_orders().await;
        let table =
            "CREATE TABLE items (id INT PRIMARY KEY, n INT, order_id INT, is_loose INT AS (order_id IS NULL) VIRTUAL,
                                         FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE SET NULL)";
        shop.world.db.execute(table).await;
        shop.trigger(&["items", "--columns", "n"]).await;
        let refusal = shop.refusal("trigger items --columns is_loose").await;
        assert!(refusal.contains("order_id cascades") && refusal.contains("--accept-gaps"), "{refusal}");
        shop.trigger(&["items", "--columns", "is_loose", "--accept-gaps"]).await;
        assert_eq!(shop.list().await[0]["state"], "Publishing");
    }
}

#[tokio::test]
async fn a_versioned_row_keeps_its_key_on_mariadb() {
    let shop = Shop::on_server(testkit::mariadb().await).await;
    let db = &shop.world.db;
    shop.world.migrate().await;
    db.execute(
        "CREATE TABLE deals (id INT PRIMARY KEY, n INT, since TIMESTAMP(6) GENERATED ALWAYS AS ROW START,
           ended TIMESTAMP(6) GENERATED ALWAYS AS ROW END, PERIOD FOR SYSTEM_TIME (since, ended)) WITH SYSTEM VERSIONING",
    )
    .await;
    assert!(shop.refusal("trigger deals --columns n,ended").await.contains("system versioning"));
    shop.trigger(&["deals", "--columns", "n"]).await;
    db.execute("INSERT INTO deals (id, n) VALUES (1, 1); UPDATE deals SET n = 2; DELETE FROM deals").await;
    assert_eq!(Vec::from_iter(shop.published().await.iter().map(|it| it[1].clone())), ["deals:1"; 3]);
    db.execute("INSERT INTO deals (id, n) VALUES (1, 3); DELETE HISTORY FROM deals").await;
    assert_eq!(Vec::from_iter(shop.published().await.iter().map(|it| it[0].clone())), ["deals.created"]);
}
