//! After each of many random statements, a receiver that has applied the messages holds the rows of the table.

use rand::{prelude::*, rngs::StdRng};

use super::*;

on_all!(a_receiver_holds_the_table_after_random_statements);

/// The application's triggers change other rows of the table, and the same row again.
const TRIGGERS_ON_POSTGRES: &str = "
CREATE FUNCTION one_default() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    UPDATE stock SET is_default = 0 WHERE id % 3 = NEW.id % 3 AND is_default = 1 AND id <> NEW.id;
    DELETE FROM stock WHERE id = NEW.id - 7;
    RETURN NEW;
END $$;
CREATE TRIGGER one_default BEFORE INSERT ON stock FOR EACH ROW WHEN (NEW.is_default = 1) EXECUTE FUNCTION one_default();
CREATE FUNCTION count_change() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    UPDATE stock SET changes = changes + 1 WHERE id IN (NEW.id, NEW.id + 1); RETURN NULL;
END $$;
CREATE TRIGGER \"A_count\" AFTER UPDATE OF price ON stock FOR EACH ROW EXECUTE FUNCTION count_change();
CREATE FUNCTION put_back() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO stock (id, price) VALUES (OLD.id + 1, 0) ON CONFLICT DO NOTHING; RETURN NULL;
END $$;
CREATE TRIGGER put_back AFTER DELETE ON stock FOR EACH ROW WHEN (OLD.id % 4 = 0) EXECUTE FUNCTION put_back()";

const TRIGGERS_ON_MYSQL: &str = "CREATE TRIGGER count_change BEFORE UPDATE ON stock FOR EACH ROW SET NEW.changes = OLD.changes + (NEW.price <> OLD.price)";

const TRIGGERS_ON_SQLITE: &str = "
CREATE TRIGGER one_default BEFORE INSERT ON stock WHEN NEW.is_default = 1 BEGIN
    UPDATE stock SET is_default = 0 WHERE id % 3 = NEW.id % 3 AND id <> NEW.id;
END;
CREATE TRIGGER count_change AFTER UPDATE OF price ON stock BEGIN
    UPDATE stock SET changes = changes + 1 WHERE id IN (NEW.id, NEW.id + 1);
END";

async fn create_stock(shop: &Shop, is_versioned: bool) {
    let (db, end) = (&shop.world.db, if is_versioned { "WITH SYSTEM VERSIONING" } else { "" });
    let (decimal, touched, triggers) = match db.kind {
        Kind::Postgres => ("DECIMAL(36, 18)", "INT", TRIGGERS_ON_POSTGRES),
        Kind::Mysql => ("DECIMAL(36, 18)", "DATETIME(6) ON UPDATE CURRENT_TIMESTAMP(6)", TRIGGERS_ON_MYSQL),
        _ => ("INT", "INT", TRIGGERS_ON_SQLITE),
    };
    db.execute(&format!(
        "CREATE TABLE stock (id INT PRIMARY KEY, code INT UNIQUE, price {decimal}, is_default INT DEFAULT 0, changes INT DEFAULT 0,
                             touched {touched}, doubled {decimal} GENERATED ALWAYS AS (price * 2) STORED) {end}"
    ))
    .await;
    db.execute(triggers).await;
}

fn random_statement(kind: Kind, code: &str, random: &mut StdRng) -> String {
    let price = |random: &mut StdRng| match kind {
        Kind::Sqlite => random.random_range(0..99).to_string(),
        _ => format!("{}.{:018}", random.random::<u32>(), random.random_range(0..10_u64.pow(18))),
    };
    let row = |random: &mut StdRng| {
        let (id, code, is_default) =
            (random.random_range(1..30), random.random_range(1..90), random.random_range(0..2));
        format!("({id}, {code}, {}, {is_default})", price(random))
    };
    let rows = Vec::from_iter((0..random.random_range(1..5)).map(|_| row(random))).join(", ");
    let (into, id, price) = (
        format!("INTO stock (id, {code}, price, is_default) VALUES {rows}"),
        random.random_range(1..30),
        price(random),
    );
    let (ignore, upsert, skip) = match kind {
        Kind::Postgres => ("", "ON CONFLICT (id) DO UPDATE SET", "ON CONFLICT DO NOTHING"),
        Kind::Mysql => ("IGNORE", "ON DUPLICATE KEY UPDATE", ""),
        _ => ("OR IGNORE", "ON CONFLICT (id) DO UPDATE SET", ""),
    };
    let some = format!("WHERE id BETWEEN {id} AND {id} + 3");
    match random.random_range(0..11) {
        0 => format!("INSERT {into}"),
        1 | 2 => format!("INSERT {ignore} {into} {skip}"),
        3 => format!("INSERT {into} {upsert} price = {price}"),
        4 => format!("INSERT {into} {upsert} is_default = stock.is_default"),
        5 => format!("UPDATE stock SET price = {price} {some}"),
        6 => format!("UPDATE {ignore} stock SET {code} = {id} {some}"),
        7 => format!("UPDATE {ignore} stock SET id = id - 1 {some}"),
        8 if kind == Kind::Mysql => format!("REPLACE {into}"),
        8 | 9 => format!("DELETE FROM stock {some}"),
        _ => format!("UPDATE stock SET is_default = is_default {some}"),
    }
}

/// All values as texts, which keeps the digits of decimals.
fn texts(row: &Value) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    row.as_object().unwrap().iter().map(|(name, value)| (name.clone(), text(value))).collect()
}

/// The receiver's copy of the table, by the key of the messages.
#[derive(Default)]
struct Replica(BTreeMap<String, BTreeMap<String, String>>);

impl Replica {
    async fn apply(&mut self, shop: &Shop) {
        let db = &shop.world.db;
        let as_text = if db.kind == Kind::Mysql { "CONCAT('>', payload)" } else { "'>' || CAST(payload AS TEXT)" };
        for message in db.rows(&format!(r#"SELECT "key", {as_text} AS body FROM outbox ORDER BY sequence"#)).await {
            let (key, change) = (text(&message, "key").to_owned(), &text(&message, "body")[1..]);
            match &serde_json::from_str::<Value>(change).unwrap()["new"] {
                Value::Null => self.0.remove(&key),
                new => self.0.insert(key, texts(new)),
            };
        }
        db.execute("DELETE FROM outbox").await;
    }
}

/// `columns` has the name of each in the table and in the messages.
async fn stored(shop: &Shop, columns: &[(&str, &str)]) -> BTreeMap<String, BTreeMap<String, String>> {
    let (db, mut rows) = (&shop.world.db, BTreeMap::new());
    let text_type = if db.kind == Kind::Mysql { "CHAR" } else { "TEXT" };
    let columns = Vec::from_iter(columns.iter().map(|(name, label)| format!("CAST({name} AS {text_type}) AS {label}")));
    for row in db.rows(&format!("SELECT {} FROM stock", columns.join(", "))).await.iter().map(texts) {
        rows.insert(format!("stock:{}", row["id"]), row);
    }
    rows
}

async fn a_receiver_holds_the_table_after_random_statements(shop: Shop) {
    let db = &shop.world.db;
    shop.world.migrate().await;
    let is_mariadb = shop.is_mariadb().await;
    for seed in 0..4 {
        let (mut random, mut copy, mut successes) = (StdRng::seed_from_u64(seed), Replica::default(), 0);
        create_stock(&shop, is_mariadb && seed % 2 == 1).await;
        shop.trigger(&["stock", "--columns", "code,price,is_default,changes,touched,doubled"]).await;
        let mut columns =
            ["code", "id", "price", "is_default", "changes", "touched", "doubled"].map(|name| (name, name));
        for step in 0..120 {
            if step == 60 {
                let allow = if is_mariadb { "SET system_versioning_alter_history = KEEP;" } else { "" };
                shop.run(&format!("{allow} ALTER TABLE stock RENAME COLUMN code TO number;")).await.unwrap();
                columns[0].0 = "number";
                if db.kind == Kind::Mysql {
                    assert_eq!(shop.list().await[0]["state"], "Broken");
                    let names = "number,price,is_default,changes,touched,doubled";
                    shop.trigger(&["stock", "--columns", names, "--existing-rows"]).await;
                    columns[0].1 = "number";
                }
            }
            let statement = random_statement(db.kind, columns[0].0, &mut random);
            successes += i32::from(db.try_execute(&statement).await.is_ok());
            copy.apply(&shop).await;
            assert_eq!(copy.0, stored(&shop, &columns).await, "seed {seed}, step {step}: {statement}");
        }
        assert!(successes > 70 && copy.0.len() > 5, "{successes} statements have left {} rows", copy.0.len());
        shop.trigger(&["stock", "--remove"]).await;
        db.execute("DROP TABLE stock").await;
        if db.kind == Kind::Postgres {
            db.execute("DROP FUNCTION one_default, count_change, put_back").await;
        }
    }
}

#[tokio::test]
async fn rows_swap_their_keys_on_postgres() {
    let shop = Shop::on(Kind::Postgres).await;
    let (db, mut copy) = (&shop.world.db, Replica::default());
    shop.world.migrate().await;
    db.execute(
        "CREATE EXTENSION citext; CREATE TABLE stock (id citext PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, n int)",
    )
    .await;
    assert!(shop.refusal("trigger stock --columns n").await.contains("DEFERRABLE"));
    shop.trigger(&["stock", "--columns", "n", "--accept-gaps"]).await;
    db.execute("INSERT INTO stock VALUES ('a', 1), ('b', 2)").await;
    for statement in [
        "UPDATE stock SET id = translate(id, 'ab', 'ba')",
        "UPDATE stock SET id = upper(id)",
        "BEGIN; INSERT INTO stock VALUES ('A', 3); DELETE FROM stock WHERE n = 2; COMMIT",
    ] {
        shop.run(statement).await.unwrap();
        copy.apply(&shop).await;
        assert_eq!(copy.0, stored(&shop, &[("id", "id"), ("n", "n")]).await, "{statement}");
    }
}
