//! The options of the scripts, and what happens when they fail or are undone.

use super::*;

on_all!(
    a_failing_script_leaves_the_triggers,
    a_plain_script_runs_in_the_migrations_of_another_database,
    removal_works_after_a_rename_and_without_the_outbox,
    lines_share_the_key_of_their_order,
    wide_rows_are_published
);

async fn a_failing_script_leaves_the_triggers(shop: Shop) {
    let db = &shop.world.db;
    shop.create_orders().await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    let (stale, before) = (shop.world.printed(&["trigger", "orders", "--columns", "total"]).await, shop.list().await);
    db.execute("ALTER TABLE orders DROP total").await;
    let error = if db.kind == Kind::Sqlite {
        // The shell rolls back when it ends.
        let own = db.again().await;
        let error = own.try_execute(&stale).await.unwrap_err().to_string();
        own.close().await;
        error
    } else {
        shop.run(&stale).await.unwrap_err()
    };
    assert!(error.contains("total"), "{error}");
    assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"]);
    assert_eq!(shop.list().await, before);
}

async fn a_plain_script_runs_in_the_migrations_of_another_database(shop: Shop) {
    let other = shop.twin().await;
    tokio::join!(shop.create_orders(), other.create_orders());
    for (option, count) in [("--columns=status", 1), ("--remove", 0)] {
        let script = shop.world.printed(&["trigger", "orders", option, "--plain"]).await;
        let mut migration = other.world.db.begin().await;
        for statement in script.split("\n\n").chain(script.split("\n\n")) {
            migration.execute(statement).await;
        }
        migration.commit().await;
        assert_eq!((other.topics_of_an_insert("orders").await.len(), other.list().await.len()), (count, count));
    }
    assert!(shop.published().await.is_empty());
}

async fn removal_works_after_a_rename_and_without_the_outbox(shop: Shop) {
    let db = &shop.world.db;
    shop.create_orders().await;
    assert!(shop.world.command(&["trigger", "orders", "--remove"]).await.2.contains("found no triggers"));
    for (old, new, removed) in [("orders", "sales", "orders"), ("sales", "orders", "orders")] {
        shop.trigger(&[old, "--columns", "status"]).await;
        db.execute(&format!("ALTER TABLE {old} RENAME TO {new}")).await;
        shop.trigger(&[removed, "--remove"]).await;
        assert!(shop.topics_of_an_insert(new).await.is_empty() && shop.list().await.is_empty());
    }
    shop.trigger(&["orders", "--columns", "status"]).await;
    db.execute("DROP TABLE outbox").await;
    shop.repair("Broken", "the outbox is gone").await;
    // Another connection to SQLite learns of the removal only from a statement that it can still compile.
    db.execute("SELECT 1 FROM orders; INSERT INTO orders (id) VALUES (1)").await;
}

async fn lines_share_the_key_of_their_order(shop: Shop) {
    let db = &shop.world.db;
    shop.world.migrate().await;
    db.execute("CREATE TABLE items (id INT PRIMARY KEY, order_id INT, n INT); INSERT INTO items VALUES (1, 7, 0)")
        .await;
    shop.trigger(&["items", "--columns=n", "--key-from=order_id", "--key-prefix=orders", "--existing-rows"]).await;
    db.execute("UPDATE items SET n = 5; UPDATE items SET id = 2; UPDATE items SET order_id = NULL").await;
    let [first, changed, renumbered, detached] = [(1, Some(7), 0), (1, Some(7), 5), (2, Some(7), 5), (2, None, 5)]
        .map(|(id, order, n)| json!({ "id": id, "order_id": order, "n": n }));
    let expected = [
        message("items.created", "orders:7", &Value::Null, &first),
        message("items.updated", "orders:7", &first, &changed),
        message("items.deleted", "orders:7", &changed, &Value::Null),
        message("items.created", "orders:7", &Value::Null, &renumbered),
        message("items.deleted", "orders:7", &renumbered, &Value::Null),
        message("items.created", "orders:", &Value::Null, &detached),
    ];
    assert_eq!(shop.published().await, expected);
    assert!(shop.world.command(&["trigger", "items", "--columns=n"]).await.2.contains("keys differ"));
}

async fn wide_rows_are_published(shop: Shop) {
    let (db, names) = (&shop.world.db, (0..70).map(|n| format!("c{n}")).collect::<Vec<_>>());
    shop.world.migrate().await;
    let columns: Vec<String> = names.iter().map(|name| format!("{name} CHAR(2) DEFAULT '{{}}'")).collect();
    db.execute(&format!("CREATE TABLE wide (id INT PRIMARY KEY, {})", columns.join(", "))).await;
    shop.trigger(&["wide", "--columns", &names.join(",")]).await;
    db.execute("INSERT INTO wide (id) VALUES (1); UPDATE wide SET c69 = 'ok'").await;
    assert_eq!(shop.published().await[1][2]["new"], db.row("SELECT * FROM wide").await);
}

#[tokio::test]
async fn the_owner_can_remove_what_an_administrator_has_added_on_postgres() {
    let shop = Shop::on(Kind::Postgres).await;
    shop.create_orders().await;
    let (owner, _) = shop.new_user().await;
    let rights = format!("ALTER TABLE orders OWNER TO {owner}; GRANT ALL ON outbox, outbox_sequence_seq TO {owner}");
    shop.world.db.execute(&rights).await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    let removal = shop.world.printed(&["trigger", "orders", "--remove"]).await;
    shop.run(&format!("SET ROLE {owner};\n{removal}")).await.unwrap();
    assert!(shop.list().await.is_empty());
}

/// The triggers run in the application's SQLite, which may be older than that of the tests.
#[tokio::test]
async fn a_real_keeps_its_value_on_sqlite() {
    const REALS: [&str; 5] = ["1736490000.123456", "0.30000000000000004", "19.99", "-2.5e-7", "3.0"];
    let shop = Shop::on(Kind::Sqlite).await;
    let db = &shop.world.db;
    shop.world.migrate().await;
    db.execute("CREATE TABLE readings (id INTEGER PRIMARY KEY, value REAL)").await;
    shop.trigger(&["readings", "--columns", "value"]).await;
    let insert = format!("INSERT INTO readings (value) VALUES ({})", REALS.join("), ("));
    db.execute(&insert).await;
    let client = testkit::on_path("sqlite3").unwrap();
    let (status, _, log) = testkit::Process::program(client).args([&db.address, &insert]).run(PATIENCE).await;
    assert!(status.success(), "{log}");
    let values = Vec::from_iter(shop.published().await.iter().map(|message| message[2]["new"]["value"].clone()));
    let expected = REALS.repeat(2).into_iter().map(|real| real.parse::<f64>().ok());
    assert_eq!(Vec::from_iter(values.iter().map(Value::as_f64)), Vec::from_iter(expected), "{values:?}");
    assert_eq!([values[2].to_string(), values[7].to_string()], ["19.99"; 2], "a short one stays short");
}

#[tokio::test]
async fn a_decimal_keeps_its_digits_on_mysql_and_mariadb() {
    const AMOUNT: &str = "12345678901234567890.0123456789";
    // Earlier releases have created the payload as JSON.
    for (server, payload) in
        [(testkit::mysql().await, "LONGTEXT"), (testkit::mysql().await, "JSON"), (testkit::mariadb().await, "JSON")]
    {
        let shop = Shop::on_server(server).await;
        let db = &shop.world.db;
        shop.world.migrate().await;
        db.execute(&format!("ALTER TABLE outbox MODIFY payload {payload} NOT NULL")).await;
        db.execute("CREATE TABLE prices (id INT PRIMARY KEY, amount DECIMAL(30, 10))").await;
        db.execute(&format!("INSERT INTO prices VALUES (1, {AMOUNT})")).await;
        shop.trigger(&["prices", "--columns", "amount", "--existing-rows"]).await;
        db.execute(&format!(
            "INSERT INTO prices VALUES (2, {AMOUNT}); UPDATE prices SET amount = amount + 0.0000000001"
        ))
        .await;
        shop.world.start().await;
        for request in shop.world.receiver.wait_for(4, PATIENCE).await {
            assert!(request.json().to_string().contains(AMOUNT), "{payload}: {}", request.json());
        }
        shop.world.finish().await;
    }
}
