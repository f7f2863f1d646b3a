//! An application runs the same statements in a database with triggers and in one without, and must see no difference.

use rand::{prelude::*, rngs::StdRng};
use sqlx::{AssertSqlSafe, Connection as _, Row as _};

use super::*;

on_all!(the_application_notices_no_trigger);

/// One connection, because ids and cached plans belong to it.
enum Session {
    Postgres(sqlx::PgConnection),
    Mysql(sqlx::MySqlConnection),
    Sqlite(sqlx::SqliteConnection),
}

impl Session {
    /// Creates the tables, and connects as a user who may change them but has no right on the outbox.
    async fn of_application(shop: &Shop) -> Self {
        let db = &shop.world.db;
        shop.world.migrate().await;
        let (id, partitions) = match db.kind {
            Kind::Postgres => ("SERIAL", "PARTITION BY RANGE (id)"),
            Kind::Mysql => ("INT AUTO_INCREMENT", ""),
            _ => ("INTEGER", ""),
        };
        db.execute(&format!(
            "CREATE TABLE orders (id {id} PRIMARY KEY, total INT CHECK (total < 90), zip INT, note TEXT, extra INT, views INT) {partitions};
             CREATE TABLE items (id {id} PRIMARY KEY, order_id INT, code INT UNIQUE)"
        ))
        .await;
        if db.kind == Kind::Sqlite {
            return Self::Sqlite(sqlx::SqliteConnection::connect(&db.address).await.unwrap());
        }
        let (user, url) = shop.new_user().await;
        if db.kind == Kind::Mysql {
            db.execute(&format!("GRANT ALL ON orders TO {user}; GRANT ALL ON items TO {user}")).await;
            return Self::Mysql(sqlx::MySqlConnection::connect(&url).await.unwrap());
        }
        let rights = format!("ALTER TABLE orders OWNER TO {user}; ALTER TABLE items OWNER TO {user}");
        db.execute(&format!("GRANT ALL ON SCHEMA public TO {user}; {rights}")).await;
        Self::Postgres(sqlx::PgConnection::connect(&url).await.unwrap())
    }

    /// All that the driver tells: rows, or their count and the last id, or the error.
    async fn run(&mut self, sql: &str) -> Result<String, String> {
        let query = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
        macro_rules! run_on {
            ($connection:ident) => {
                if sql.starts_with("SELECT") {
                    query.fetch_all($connection).await.map(|rows| {
                        let cells = rows.iter().flat_map(|row| (0..row.len()).map(move |it| row.get_unchecked(it)));
                        format!("{:?}", cells.collect::<Vec<Option<String>>>())
                    })
                } else {
                    query.execute($connection).await.map(|done| format!("{done:?}"))
                }
            };
        }
        let outcome = match self {
            Self::Postgres(connection) => run_on!(connection),
            Self::Mysql(connection) => run_on!(connection),
            Self::Sqlite(connection) => run_on!(connection),
        };
        outcome.map_err(|error| error.to_string())
    }
}

/// The application's migrations. A round of statements follows each.
fn migrations(kind: Kind) -> Vec<&'static str> {
    let own: &[&str] = match kind {
        Kind::Postgres => &[
            "CREATE TABLE early PARTITION OF orders FOR VALUES FROM (0) TO (9); SET timezone = 'Asia/Tokyo'",
            "CREATE TABLE late PARTITION OF orders DEFAULT",
            "ALTER TABLE orders ALTER zip TYPE text, ALTER total TYPE bigint",
            "ALTER TABLE orders DROP extra",
        ],
        Kind::Mysql => &[
            "ALTER TABLE orders ADD added INT",
            "ALTER TABLE orders MODIFY zip VARCHAR(9), MODIFY total BIGINT",
            "ALTER TABLE orders DROP extra",
        ],
        _ => &["ALTER TABLE orders ADD added INT", "ALTER TABLE orders DROP added"],
    };
    [own, &["ALTER TABLE orders RENAME COLUMN note TO remark"]].concat()
}

fn random_write(kind: Kind, last_id: &str, random: &mut StdRng) -> String {
    let (id, n) = (random.random_range(1..20), random.random_range(0..100));
    let upsert = if kind == Kind::Mysql { "ON DUPLICATE KEY UPDATE" } else { "ON CONFLICT (id) DO UPDATE SET" };
    match random.random_range(0..11) {
        0 | 1 => format!("INSERT INTO orders (total, zip) VALUES ({n}, '0{n}')"),
        2 => format!("INSERT INTO orders (total) VALUES ({id}), ({n})"),
        3 => format!("INSERT INTO items (order_id, code) VALUES ({last_id}, {id})"),
        4 => format!("INSERT INTO orders (id, total) VALUES ({id}, 1) {upsert} total = {n}"),
        5 => format!("UPDATE orders SET total = total + 1 WHERE id < {id}"),
        6 => format!("UPDATE orders SET views = {n}"),
        7 => format!("UPDATE orders SET zip = 'SW{n}' WHERE id = {id}"),
        8 => format!("UPDATE orders SET id = {n} WHERE id = {id}"),
        9 => format!("DELETE FROM orders WHERE id = {id}"),
        _ => format!("DELETE FROM items WHERE code > {id}"),
    }
}

async fn the_application_notices_no_trigger(shop: Shop) {
    let (twin, kind, mut random) = (shop.twin().await, shop.world.db.kind, StdRng::seed_from_u64(7));
    let (mut with, mut without) = (Session::of_application(&shop).await, Session::of_application(&twin).await);
    shop.trigger(&["orders", "--columns", "total,zip,note,extra"]).await;
    shop.trigger(&["items", "--columns", "order_id"]).await;
    let (last_id, state) = match kind {
        Kind::Postgres => ("lastval()", "currval('orders_id_seq'), current_setting('timezone'), interval '1 day'"),
        Kind::Mysql => ("LAST_INSERT_ID()", "ROW_COUNT(), @@warning_count"),
        _ => ("last_insert_rowid()", "changes()"),
    };
    let mut compare = async |sql: &str| {
        let [seen, expected] = [(with.run(sql).await, &shop), (without.run(sql).await, &twin)]
            .map(|(outcome, shop)| outcome.map_err(|error| error.replace(shop.database(), "")));
        assert_eq!(seen, expected, "{sql}");
        seen.is_ok()
    };
    let mut failures = 0;
    for migration in migrations(kind) {
        assert!(compare(migration).await, "{migration}");
        // In the first round, the session has no last id yet.
        compare("INSERT INTO orders (id, total) VALUES (5, 0)").await;
        compare(&format!("SELECT {last_id}")).await;
        for end in [None, Some("COMMIT"), Some("ROLLBACK")].repeat(4) {
            if end.is_some() {
                compare("BEGIN").await;
            }
            for _ in 0..3 {
                failures += i32::from(!compare(&random_write(kind, last_id, &mut random)).await);
                compare(&format!("SELECT {last_id}, {state}")).await;
            }
            if let Some(end) = end {
                compare(end).await;
            }
        }
        assert!(compare("SELECT * FROM orders ORDER BY id").await && compare("SELECT * FROM items ORDER BY id").await);
    }

    // The triggers have published through all migrations.
    let stable = |row: &Value| (number(row, "id"), row["total"].clone());
    let mut copy = BTreeMap::new();
    for message in shop.published().await.iter().filter(|it| it[0].as_str().unwrap().starts_with("orders.")) {
        match &message[2]["new"] {
            Value::Null => drop(copy.remove(&number(&message[2]["old"], "id"))),
            new => copy.extend([stable(new)]),
        }
    }
    assert_eq!(copy, shop.world.db.rows("SELECT id, total FROM orders").await.iter().map(stable).collect());
    assert!(copy.len() > 5 && failures > 0, "{failures} failures, {copy:?}");
}

#[tokio::test]
async fn an_unpublished_column_is_never_converted_on_postgres() {
    let shop = Shop::on(Kind::Postgres).await;
    shop.create_orders().await;
    let setup = "CREATE TYPE shape AS ENUM ('curve'); ALTER TABLE orders ADD area shape DEFAULT 'curve';
        CREATE FUNCTION refuse(shape) RETURNS json LANGUAGE plpgsql AS $$ BEGIN ASSERT false; END $$;
        CREATE CAST (shape AS json) WITH FUNCTION refuse(shape)";
    shop.world.db.execute(setup).await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"]);
    shop.world.db.execute("ALTER TABLE orders DROP status").await;
    assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"]);
}

#[tokio::test]
async fn a_restored_dump_publishes_into_its_own_outbox_on_mariadb() {
    let server = testkit::mariadb().await;
    let shop = Shop::on_server(server.clone()).await;
    shop.create_orders().await;
    shop.trigger(&["orders", "--columns", "status"]).await;
    let dump = testkit::Process::program(testkit::on_path("mariadb-dump").unwrap())
        .args(["--no-defaults", "--host=127.0.0.1", "--port", &server.port().to_string()])
        .args(["--user", server.user(), shop.database()])
        .env("MYSQL_PWD", server.password());
    let (staging, (status, dump, log)) = (shop.twin().await, dump.run(PATIENCE).await);
    assert!(status.success(), "{log}");
    // Only MariaDB's own client understands the first line.
    staging.run(dump.split_once('\n').unwrap().1).await.unwrap();
    assert_eq!(staging.topics_of_an_insert("orders").await, ["orders.created"]);
    assert!(shop.published().await.is_empty());
    assert_eq!(staging.list().await, shop.list().await);
}
