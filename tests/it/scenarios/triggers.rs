//! `queuebox trigger`. Its scripts run in the clients of the servers, as users run them.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use futures::future::join_all;
use queuebox_testkit::{self as testkit, Recorded};
use serde_json::{Value, json};

use crate::support::{Db, Kind, PATIENCE, World, number, numbers, text};

/// A database, and the server whose client runs its scripts.
struct Shop {
    world: World,
    mysql: Option<testkit::MySql>,
}

impl Shop {
    async fn on(kind: Kind) -> Self {
        Self { world: World::on(kind).await, mysql: None }
    }

    async fn on_server(server: testkit::MySql) -> Self {
        let db = Db::mysql(server.fresh_database().await).await;
        Self { world: World::with(db, tempfile::tempdir().unwrap()).await, mysql: Some(server) }
    }

    /// The server must outlive the shop.
    async fn on_postgres(server: &testkit::Postgres) -> Self {
        let db = Db::postgres(server.fresh_database().await).await;
        Self { world: World::with(db, tempfile::tempdir().unwrap()).await, mysql: None }
    }

    async fn is_mariadb(&self) -> bool {
        self.mysql.is_some() && text(&self.world.db.row("SELECT VERSION() AS v").await, "v").contains("MariaDB")
    }

    /// What the command says when it prints no script.
    async fn refusal(&self, arguments: &str) -> String {
        let (is_ok, out, log) = self.world.command(&Vec::from_iter(arguments.split(' '))).await;
        assert!(!is_ok && out.is_empty(), "{arguments}: {out}{log}");
        log
    }

    /// Another database on the same server.
    async fn twin(&self) -> Self {
        match &self.mysql {
            Some(server) => Self::on_server(server.clone()).await,
            None => Self::on(self.world.db.kind).await,
        }
    }

    fn database(&self) -> &str {
        self.world.db.address.rsplit('/').next().unwrap()
    }

    /// Creates a user who can log in, and returns the name and the URL.
    async fn new_user(&self) -> (String, String) {
        let (db, user) = (&self.world.db, testkit::unique("u"));
        let password = if db.kind == Kind::Mysql { "IDENTIFIED BY" } else { "PASSWORD" };
        db.execute(&format!("CREATE USER {user} {password} 'w'")).await;
        let (scheme, server) = (db.address.split_once("://").unwrap().0, db.address.rsplit_once('@').unwrap().1);
        let url = format!("{scheme}://{user}:w@{server}");
        (user, url)
    }

    /// Creates the outbox, and a table without triggers.
    async fn create_orders(&self) {
        self.world.migrate().await;
        self.world.db.execute("CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20), total INT)").await;
    }

    /// Inserts a row and deletes it, and returns the topics that the insert has published.
    async fn topics_of_an_insert(&self, table: &str) -> Vec<Value> {
        self.published().await;
        self.world.db.execute(&format!("INSERT INTO {table} (id) VALUES (99)")).await;
        let topics = self.published().await.iter().map(|message| message[0].clone()).collect();
        self.world.db.execute(&format!("DELETE FROM {table} WHERE id = 99; DELETE FROM outbox")).await;
        topics
    }

    async fn list(&self) -> Vec<Value> {
        serde_json::from_str(&self.world.printed(&["trigger", "--list", "--output", "json"]).await).unwrap()
    }

    /// Expects one published table with this problem, and follows the advice.
    async fn repair(&self, state: &str, problem: &str) {
        let [table] = self.list().await.try_into().unwrap();
        assert!(table["state"] == state && text(&table, "problem").contains(problem), "{problem}: {table}");
        let command = text(&table, "fix").rsplit('`').nth(1).unwrap();
        let (status, script, log) =
            self.world.program(&Vec::from_iter(command.split(' ').skip(1))).run(crate::support::PATIENCE).await;
        assert!(status.success(), "{command}: {log}");
        self.run(&script).await.unwrap_or_else(|error| panic!("{error}\n{script}"));
        let after = self.list().await;
        assert!(after.iter().all(|table| table["state"] == "Publishing"), "{after:?}");
        assert_eq!(after.len(), usize::from(!command.contains(" --remove")));
    }

    async fn run(&self, script: &str) -> Result<(), String> {
        let db = &self.world.db;
        match (&self.mysql, db.kind) {
            (Some(server), _) => {
                let done = server.try_sql(self.database(), script).await;
                done.map(drop).map_err(|error| format!("{error:#}"))
            }
            (_, Kind::Postgres) => self.world.psql(script).await,
            _ => db.try_execute(script).await.map(drop).map_err(|error| error.to_string()),
        }
    }

    async fn trigger(&self, arguments: &[&str]) {
        let script = self.world.printed(&[&["trigger"], arguments].concat()).await;
        self.run(&script).await.unwrap_or_else(|error| panic!("{error}\n{script}"));
    }

    /// Topic, key and payload of the messages since the last call.
    async fn published(&self) -> Vec<Value> {
        let rows = self.world.db.rows(r#"SELECT topic, "key", payload FROM outbox ORDER BY sequence"#).await;
        self.world.db.execute("DELETE FROM outbox").await;
        rows.iter().map(|row| json!([row["topic"], row["key"], row["payload"]])).collect()
    }
}

macro_rules! on_all {
    ($($name:ident),+) => {$(
        mod $name {
            use super::*;

            #[tokio::test]
            async fn on_postgres() { $name(Shop::on(Kind::Postgres).await).await; }
            #[tokio::test]
            async fn on_sqlite() { $name(Shop::on(Kind::Sqlite).await).await; }
            #[tokio::test]
            async fn on_mysql() { $name(Shop::on_server(testkit::mysql().await).await).await; }
            #[tokio::test]
            async fn on_mariadb() { $name(Shop::on_server(testkit::mariadb().await).await).await; }
        }
    )+};
}

mod checks;
mod comparison;
mod contents;
mod events;
mod last_release;
mod odd_names;
mod replays;
mod scripts;

on_all!(changes_become_messages, odd_names_keys_and_values_fail_no_write, a_receivers_copy_ends_equal_to_the_table);

fn message(topic: &str, key: &str, old: &Value, new: &Value) -> Value {
    json!([topic, key, { "old": old, "new": new }])
}

async fn changes_become_messages(shop: Shop) {
    let (world, db) = (&shop.world, &shop.world.db);
    world.migrate().await;
    db.execute("CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(20), hash TEXT); CREATE TABLE log (name TEXT)")
        .await;
    for (arguments, reason) in [
        ("users", "--columns"),
        ("users --columns name,mail", "no column \"mail\""),
        ("log --columns name", "no primary key"),
        ("absent --columns name", "not found"),
        ("outbox --columns topic", "QueueBox's own"),
    ] {
        let log = shop.refusal(&format!("trigger {arguments}")).await;
        assert!(log.contains(reason), "{arguments}: {log}");
    }
    // The second script replaces the first.
    shop.trigger(&["users", "--columns", "hash"]).await;
    shop.trigger(&["users", "--columns", "name"]).await;
    db.execute(
        "INSERT INTO users VALUES (1, 'ann', 'a'); UPDATE users SET hash = 'b', name = name; UPDATE users SET name = 'Ann';
         UPDATE users SET id = 2, name = NULL; DELETE FROM users",
    )
    .await;
    let [first, renamed, moved] =
        [(1, Some("ann")), (1, Some("Ann")), (2, None)].map(|(id, name)| json!({ "id": id, "name": name }));
    let expected = [
        message("users.created", "users:1", &Value::Null, &first),
        message("users.updated", "users:1", &first, &renamed),
        message("users.deleted", "users:1", &renamed, &Value::Null),
        message("users.created", "users:2", &Value::Null, &moved),
        message("users.deleted", "users:2", &moved, &Value::Null),
    ];
    assert_eq!(shop.published().await, expected);

    let dropped = db.try_execute("ALTER TABLE users DROP COLUMN name").await;
    assert_eq!(dropped.is_err(), db.kind == Kind::Sqlite);
    db.execute("INSERT INTO users (id) VALUES (3)").await;
    let rest = if dropped.is_ok() { json!({ "id": 3 }) } else { json!({ "id": 3, "name": null }) };
    assert_eq!(shop.published().await, [message("users.created", "users:3", &Value::Null, &rest)]);
    shop.trigger(&["users", "--remove"]).await;
    db.execute("INSERT INTO users (id) VALUES (4); UPDATE users SET id = id + 10; DELETE FROM users").await;
    assert!(shop.published().await.is_empty());
}

/// The first load must also give each row the key and payload that a trigger gives it, whatever the zone of its session.
async fn odd_names_keys_and_values_fail_no_write(shop: Shop) {
    let db = &shop.world.db;
    shop.world.migrate().await;
    let (name, table) = (r#"It's "{outbox}" `$$;"#, r#""It's ""{outbox}"" `$$;""#);
    let (zone, time, others, values) = match db.kind {
        Kind::Postgres => (
            "SET timezone = 'Asia/Tokyo';",
            "timestamptz",
            "bytes bytea, doc json, done real",
            r#"'\xff00', '["\u0000"]', 'NaN'"#,
        ),
        Kind::Mysql => (
            "SET time_zone = '+09:00';",
            "TIMESTAMP(3)",
            "bytes BLOB, doc JSON, done INT ZEROFILL",
            "x'ff00', '[1]', 7",
        ),
        _ => ("", "TEXT", "bytes BLOB, doc TEXT, done REAL", "x'ff00', json('[1]'), 9e999"),
    };
    db.execute(&format!(
        r#"CREATE TABLE {table} ("Größe" VARCHAR(400), "key" {time}, {others}, PRIMARY KEY ("Größe", "key"))"#
    ))
    .await;
    shop.trigger(&[name, "--columns", "bytes,doc,done"]).await;
    for id in ["a:b".to_owned(), "ü".repeat(399) + "1", "ü".repeat(399) + "2"] {
        db.execute(&format!("{zone} INSERT INTO {table} VALUES ('{id}', '2026-01-02 03:04:05.678', {values})")).await;
    }
    let inserted = shop.published().await;
    assert!(inserted[0][1].as_str().unwrap().starts_with(&format!("{name}:a%3Ab:2026-01-0")), "{}", inserted[0]);
    assert!(text(&inserted[0][2]["new"], "bytes").to_lowercase().ends_with("ff00"), "{}", inserted[0]);
    assert_ne!(inserted[1][1], inserted[2][1]);
    shop.trigger(&[name, "--columns", "bytes,doc,done", "--existing-rows"]).await;
    assert_eq!(shop.published().await, inserted);
    let [listed] = shop.list().await.try_into().unwrap();
    assert!(listed["table"] == name && listed["state"] == "Publishing", "{listed}");
}

/// Applies the messages in the order of their arrival, with all repeats.
fn copy_of(requests: &[Recorded]) -> BTreeMap<i64, i64> {
    let mut copy = BTreeMap::new();
    for change in requests.iter().map(Recorded::json) {
        match &change["new"] {
            Value::Null => copy.remove(&number(&change["old"], "id")),
            new => copy.insert(number(new, "id"), number(new, "amount")),
        };
    }
    copy
}

async fn a_receivers_copy_ends_equal_to_the_table(mut shop: Shop) {
    shop.world = shop.world.short_lease();
    let (world, db, is_loaded) = (&shop.world, &shop.world.db, &AtomicBool::new(false));
    let worker = world.start().await;
    db.execute("CREATE TABLE stock (id INT PRIMARY KEY, amount INT)").await;
    db.execute(&format!("INSERT INTO stock {} n, 0 FROM s", numbers(0, 599))).await;
    // Each writer has rows of its own, and takes two at a time in any order: a deadlock would be the fault of the load.
    let write = |writer: i64| async move {
        let (own_row, mut round, mut rounds_after) = (|| rand::random_range(0..70) * 8 + writer, 0, 0);
        while rounds_after < 8 {
            (round, rounds_after) = (round + 1, rounds_after + i32::from(is_loaded.load(Relaxed)));
            let (id, new_id) = (own_row(), 1000 + round * 8 + writer);
            let mut tx = db.begin().await;
            tx.execute(&format!("UPDATE stock SET amount = amount + 1 WHERE id = {}", own_row())).await;
            tx.execute(&match round % 8 {
                0 => format!("DELETE FROM stock WHERE id = {id}"),
                1 => format!("UPDATE stock SET id = {new_id} WHERE id = {id}"),
                2 => format!("INSERT INTO stock VALUES ({new_id}, 0)"),
                _ => format!("UPDATE stock SET amount = amount + 1 WHERE id = {id}"),
            })
            .await;
            if round % 7 == 0 {
                tx.rollback().await
            } else {
                tx.commit().await
            }
            // This only limits the load.
            tokio::time::sleep(std::time::Duration::from_millis(20 + round.unsigned_abs())).await;
        }
    };
    let load = async {
        shop.trigger(&["stock", "--columns", "amount", "--existing-rows"]).await;
        is_loaded.store(true, Relaxed);
    };
    let kills = async {
        let mut worker = worker;
        for count in [50, 400] {
            world.receiver.wait_for(count, PATIENCE).await;
            worker.process.kill9().await;
            worker = world.start().await;
        }
    };
    tokio::join!(join_all((0..8).map(write)), load, kills);
    db.wait_row("SELECT count(*) AS n FROM outbox WHERE state <> 'sent'", |row| number(row, "n") == 0).await;
    let table: BTreeMap<_, _> =
        db.rows("SELECT * FROM stock").await.iter().map(|row| (number(row, "id"), number(row, "amount"))).collect();
    assert_eq!(copy_of(&world.receiver.requests()), table);
    shop.world.finish().await;
}

/// A writer holds the last row, and then wants the first.
async fn the_load_waits_for_a_writer_and_holds_no_row(shop: Shop) {
    let db = &shop.world.db;
    shop.world.migrate().await;
    db.execute("CREATE TABLE stock (id INT PRIMARY KEY, amount INT); INSERT INTO stock VALUES (1, 0), (2, 0)").await;
    let script = shop.world.printed(&["trigger", "stock", "--columns", "amount", "--existing-rows"]).await;
    let (triggers, load) = script.split_at(script.find("-- Publishes the rows").unwrap());
    shop.run(triggers).await.unwrap();
    let mut tx = db.begin().await;
    tx.execute("UPDATE stock SET amount = 5 WHERE id = 2").await;
    let write = async {
        db.wait_states("outbox", &[("pending", 1)]).await;
        tx.execute("UPDATE stock SET amount = 6 WHERE id = 1").await;
        tx.commit().await;
    };
    tokio::join!(shop.run(load), write).0.unwrap();
    let amounts: Vec<i64> = shop.published().await.iter().map(|it| number(&it[2]["new"], "amount")).collect();
    assert_eq!(amounts, [5, 0, 6, 5]);
}

#[tokio::test]
async fn the_load_waits_for_a_writer_on_postgres() {
    the_load_waits_for_a_writer_and_holds_no_row(Shop::on(Kind::Postgres).await).await;
}

#[tokio::test]
async fn the_load_waits_for_a_writer_on_mysql_and_mariadb() {
    for server in [testkit::mysql().await, testkit::mariadb().await] {
        the_load_waits_for_a_writer_and_holds_no_row(Shop::on_server(server).await).await;
    }
}

#[tokio::test]
async fn only_the_owner_needs_rights_on_an_outbox_that_was_taken_over_on_postgres() {
    let mapping = json!({ "outbox": { "topic": "type", "aggregateType": "kind" } });
    let database = json!({ "migrate": "Manual", "outboxTableName": "events", "columnMapping": mapping });
    let world = World::on(Kind::Postgres).await.relay(json!({ "database": database }));
    let (db, role) = (&world.db, testkit::unique("app_"));
    db.execute(&format!(
        "CREATE TABLE events (id uuid PRIMARY KEY, kind text NOT NULL, type text, payload bytea, tenant text NOT NULL);
         CREATE ROLE {role}; CREATE SCHEMA shop AUTHORIZATION {role} CREATE TABLE users (id int PRIMARY KEY)"
    ))
    .await;
    world.psql(&world.printed(&["takeover", "--sent", "all", "--any-order", "--rows-stay"]).await).await.unwrap();
    let arguments = ["trigger", "shop.users", "--columns", "id"];
    assert!(world.command(&arguments).await.2.contains("no value for outbox column \"tenant\""));
    db.execute("ALTER TABLE events ALTER tenant DROP NOT NULL").await;
    let script = world.printed(&arguments).await;
    assert!(world.psql(&format!("SET ROLE {role};\n{script}")).await.unwrap_err().contains("permission denied"));
    world.psql(&format!("{script} SET ROLE {role}; INSERT INTO shop.users VALUES (1)")).await.unwrap();
    let expected = json!({ "type": "shop.users.created", "kind": "shop.users" });
    assert_eq!(db.row("SELECT type, kind FROM events").await, expected);
}
