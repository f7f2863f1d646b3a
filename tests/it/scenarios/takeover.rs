//! What `queuebox takeover` says about the rows of a table, and the life of that table after the switch.

use queuebox_testkit::{Process, workspace_root};
use serde_json::{Value, json};

use crate::{
    docs::blocks,
    support::{Kind, PATIENCE, World, on_databases, on_every_database, on_postgres, on_servers},
};

const PUBLISHED: &str = "published_at IS NOT NULL";

/// The table of a relay that sends in the order of `seq`, and then sets `published_at`. The payloads 1 to 3 are published, and 4
/// to 23 wait. A later row has an earlier time, and the oldest waiting one is 200 days old.
async fn with_old_relay(kind: Kind) -> World {
    let (counter, time) = match kind {
        Kind::Postgres => ("bigserial PRIMARY KEY", "timestamptz"),
        Kind::Mysql => ("BIGINT AUTO_INCREMENT PRIMARY KEY", "DATETIME(6)"),
        _ => ("INTEGER PRIMARY KEY AUTOINCREMENT", "TEXT"),
    };
    let mapping = if kind == Kind::Mysql { json!({ "sequence": "seq" }) } else { json!({}) };
    let database = json!({ "migrate": "Manual", "outboxTableName": "events", "columnMapping": { "outbox": mapping } });
    let world = World::on(kind).await.relay(json!({ "database": database }));
    let db = &world.db;
    db.execute(&format!(
        "CREATE TABLE events (seq {counter}, topic VARCHAR(99), payload TEXT, created_at {time}, published_at {time})"
    ))
    .await;
    let row = |n: i64| format!("('t', '{n}', {})", db.in_seconds(-(177 + n) * 86_400 - 60));
    let rows: Vec<String> = (1..=23).map(row).collect();
    db.execute(&format!("INSERT INTO events (topic, payload, created_at) VALUES {}", rows.join(", "))).await;
    db.execute("UPDATE events SET published_at = created_at WHERE seq <= 3").await;
    world
}

async fn take_over(world: &World) {
    world.db.execute(&world.printed(&["takeover", "--sent", PUBLISHED, "--key", "all"]).await).await;
}

/// The first block of the manual in this language.
fn documented(language: &str) -> String {
    let page = std::fs::read_to_string(workspace_root().join("docs/reference/own-tables.md")).unwrap();
    blocks(&page).into_iter().find(|(info, _)| *info == language).unwrap().1
}

fn received(world: &World) -> Vec<Value> {
    world.receiver.requests().iter().map(|request| request.json()).collect()
}

async fn takeover_says_what_will_be_sent(kind: Kind) {
    let world = with_old_relay(kind).await;
    let said = async |sent: &str| {
        let (is_ok, _, log) = world.command(&["takeover", "--sent", sent, "--key", "all"]).await;
        assert!(is_ok, "{log}");
        log
    };
    let log = said(PUBLISHED).await;
    assert!(log.contains("count as published: 3\n"), "{log}");
    assert!(log.contains("will be sent: 20, and the oldest of them is 200d old\n"), "{log}");
    for sent in [PUBLISHED, "all", "none", "events.seq <= 3 AND topic <> '{outbox} ?1' --if sent"] {
        // On MySQL, a comment needs a space.
        let log = said(&sent.replace("--if", if kind == Kind::Mysql { "-- if" } else { "--if" })).await;
        assert!(!log.contains("warning:"), "{log}");
    }
    assert!(said("'published_at' IS NOT NULL").await.contains("warning: --sent matches all rows"));
    assert!(said("published_at < created_at").await.contains("warning: --sent matches no row"));

    for invalid in ["publishedAt IS NOT NULL", "published_at IS NOT", "state = 'sent'"] {
        let (is_ok, script, log) = world.command(&["takeover", "--sent", invalid, "--any-order"]).await;
        assert!(!is_ok && script.is_empty() && log.contains("cannot evaluate --sent"), "{log}");
    }
    let (is_ok, script, log) = world.command(&["takeover", "--sent", PUBLISHED]).await;
    assert!(!is_ok && script.is_empty() && log.contains("--key all") && log.contains("--any-order"), "{log}");
}

async fn a_table_runs_in_order_and_is_given_back_as_documented(kind: Kind) {
    let give_back = documented("sql");
    let world = with_old_relay(kind).await;
    let db = &world.db;
    let insert = async |n: u32| db.execute(&format!("INSERT INTO events (topic, payload) VALUES ('t', '{n}')")).await;
    take_over(&world).await;
    insert(24).await;
    let worker = world.start().await;
    db.wait_states("events", &[("sent", 24)]).await;
    assert_eq!(received(&world), Vec::from_iter(4..=24));
    worker.process.terminate(PATIENCE).await;

    insert(25).await;
    db.execute(&give_back).await;
    insert(26).await;
    let of_old_relay = db.rows("SELECT seq FROM events WHERE published_at IS NULL ORDER BY seq").await;
    assert_eq!(of_old_relay, [25, 26].map(|n| json!({ "seq": n })));
    db.execute("UPDATE events SET published_at = created_at WHERE payload = '25'").await;

    // A second takeover marks nothing unasked, and ignores nothing.
    for sent in ["all", PUBLISHED] {
        let (is_ok, script, log) = world.command(&["takeover", "--sent", sent]).await;
        assert!(!is_ok && script.is_empty() && log.contains("use --sent none"), "{log}");
    }
    assert_eq!(world.printed(&["takeover", "--sent", "none"]).await, "");
    let (_, _, refusal) = world.command(&["takeover", "--sent", PUBLISHED]).await;
    db.execute(&format!("UPDATE events SET updated_at = {} WHERE payload = '25'", db.in_seconds(-30 * 86_400))).await;
    db.execute(refusal.split_once("run:\n").unwrap().1).await;
    let aged = format!("SELECT count(*) FROM events WHERE payload = '25' AND updated_at < {}", db.in_seconds(-86_400));
    assert_eq!(db.count(&aged).await, 0, "the row ages from the second takeover");
    assert_eq!(world.printed(&["takeover", "--sent", PUBLISHED]).await, "");
    assert_eq!(world.printed(&["takeover", "--sent", PUBLISHED, "--key", "all"]).await, "");
    world.start().await;
    db.wait_states("events", &[("sent", 26)]).await;
    assert_eq!(received(&world)[21..], [26]);
    world.finish().await;
}

async fn rows_that_a_wrong_condition_has_marked_can_be_replayed(kind: Kind) {
    let world = with_old_relay(kind).await;
    world.db.execute(&world.printed(&["takeover", "--sent", "seq <= 22", "--any-order"]).await).await;
    let (is_ok, _, log) = world.command(&["takeover", "--sent", PUBLISHED]).await;
    assert!(
        is_ok && log.contains("19 rows that don't match --sent") && log.contains("replay --state sent --id"),
        "{log}"
    );
    let row = world.db.row("SELECT id FROM events WHERE seq = 4").await;
    world.printed(&["dead-letters", "replay", "--state", "sent", "--id", row["id"].as_str().unwrap()]).await;
    world.start().await;
    world.db.wait_states("events", &[("sent", 23)]).await;
    assert!(received(&world).contains(&json!(4)) && received(&world).len() == 2);
    world.finish().await;
}

async fn published_rows_age_from_the_takeover(kind: Kind) {
    const WEEK_US: i64 = 7 * 86_400 * 1_000_000;
    for column in ["updated_at", "queuebox_updated_at"] {
        let world = with_old_relay(kind).await.relay(json!({
            "database": { "columnMapping": { "outbox": { "updatedAt": column } } },
            "retention": { "outbox": { "maxAge": "7d", "cleanupInterval": "1s" } },
        }));
        let db = &world.db;
        db.execute("ALTER TABLE events RENAME COLUMN created_at TO updated_at").await;
        take_over(&world).await;
        let worker = world.start().await;
        worker.wait_metric("queuebox_cleanup_last_run_timestamp", &[("table", "outbox")], |at| at > 0.0).await;
        db.wait_states("events", &[("sent", 23)]).await;

        if column == "updated_at" {
            // A week passes, except for the rows that QueueBox has delivered.
            let record = "scope = 'position inbox (takeover) events'";
            let stored = db.row(&format!("SELECT worker FROM queuebox_lane WHERE {record}")).await;
            let earlier = stored["worker"].as_str().unwrap().parse::<i64>().unwrap() - WEEK_US;
            db.execute(&format!("UPDATE queuebox_lane SET worker = '{earlier}' WHERE {record}")).await;
            db.wait_states("events", &[("sent", 20)]).await;
        }
        world.finish().await;
    }
}

on_every_database!(
    takeover_says_what_will_be_sent,
    a_table_runs_in_order_and_is_given_back_as_documented,
    rows_that_a_wrong_condition_has_marked_can_be_replayed,
    published_rows_age_from_the_takeover,
);

async fn a_script_gives_up_behind_an_open_transaction(kind: Kind) {
    let world = with_old_relay(kind).await;
    let script = world.printed(&["takeover", "--sent", PUBLISHED, "--any-order"]).await;
    let mut reader = world.db.begin().await;
    reader.execute("SELECT 1 FROM events").await;
    let session = world.db.again().await;
    let failure = tokio::time::timeout(PATIENCE, session.try_execute(&script)).await.unwrap().unwrap_err();
    assert!(failure.to_string().contains("timeout"), "{failure}");
    session.close().await;
    reader.rollback().await;
    take_over(&world).await;
    world.db.wait_states("events", &[("sent", 3), ("pending", 20)]).await;
}

on_servers!(a_script_gives_up_behind_an_open_transaction);

async fn a_script_that_runs_on_after_an_error_is_not_accepted(kind: Kind) {
    let refusals: &[&str] = match kind {
        Kind::Mysql => &["SIGNAL SQLSTATE '45000'"],
        _ => &["SELECT RAISE(ABORT, 'no')", "SELECT RAISE(ROLLBACK, 'no')", "SELECT RAISE(IGNORE)"],
    };
    let world = with_old_relay(kind).await;
    let db = &world.db;
    let print = async || world.printed(&["takeover", "--sent", PUBLISHED, "--any-order"]).await;
    for refusal in refusals {
        db.execute(&format!("CREATE TRIGGER guard BEFORE UPDATE ON events FOR EACH ROW BEGIN {refusal}; END")).await;
        let errors = db.execute_past_errors(&print().await).await;
        let (is_ok, said, _) = world.command(&["doctor"]).await;
        assert!(!errors.is_empty() && !is_ok && said.contains("queuebox takeover"), "{refusal}: {said}");
        db.execute("DROP TRIGGER guard").await;
        db.execute("INSERT INTO events (topic, payload, published_at) VALUES ('t', '0', '2025-01-01')").await;
        db.execute("DELETE FROM events WHERE payload = '0'").await;
    }
    let script = print().await;
    assert_eq!(db.execute_past_errors(&script).await, [""; 0]);
    db.wait_states("events", &[("sent", 3), ("pending", 20)]).await;

    // The script fails on a table in use, and must not touch its rows then.
    db.execute("UPDATE events SET state = CASE WHEN seq = 1 THEN 'pending' ELSE 'sent' END").await;
    let rows = async || db.rows("SELECT id, state FROM events ORDER BY seq").await;
    let before = rows().await;
    db.execute_past_errors(&script).await;
    assert_eq!(rows().await, before);
}

on_databases!(a_script_that_runs_on_after_an_error_is_not_accepted: on_sqlite = Sqlite, on_mysql = Mysql);

async fn a_table_in_use_ignores_no_option(kind: Kind) {
    let world = with_old_relay(kind).await;
    world.db.execute("ALTER TABLE events DROP COLUMN topic").await;
    let first = ["takeover", "--sent", PUBLISHED, "--topic", "t", "--any-order"];
    world.db.execute(&world.printed(&first).await).await;
    let refuses = async |world: &World, option: &str| {
        let (is_ok, script, log) = world.command(&["takeover", "--sent", "none", option, "all"]).await;
        let refusal = format!("{option}: table \"events\" is taken over already");
        assert!(!is_ok && script.is_empty() && log.contains(&refusal), "{script}{log}");
    };
    let mapped = |world: World, key: &str, topic: &str| {
        world.relay(json!({ "database": { "columnMapping": { "outbox": { "key": key, "topic": topic } } } }))
    };
    let world = mapped(world, "queuebox_key", "topic");
    refuses(&world, "--key").await;
    refuses(&world, "--key-header").await;
    let world = mapped(world, "key", "queuebox_topic");
    refuses(&world, "--topic").await;
    let world = mapped(world, "key", "topic");
    for option in ["--key", "--key-header", "--topic"] {
        refuses(&world, option).await;
    }
    assert_eq!(world.printed(&first).await, "");
    let (_, _, log) = world.command(&["takeover", "--sent", "none", "--order-by", "created_at", "--any-order"]).await;
    assert!(log.contains("warning: --order-by has no effect"), "{log}");
}

on_every_database!(a_table_in_use_ignores_no_option);

async fn a_sequence_with_a_constant_default_is_refused(kind: Kind) {
    let world = with_old_relay(kind).await;
    world.db.execute("ALTER TABLE events ADD place INT NOT NULL DEFAULT 1").await;
    let world = world.relay(json!({ "database": { "columnMapping": { "outbox": { "sequence": "place" } } } }));
    let (is_ok, _, log) = world.command(&["takeover", "--sent", PUBLISHED, "--any-order"]).await;
    assert!(!is_ok && log.contains("sequence: queuebox_sequence"), "{log}");
}

on_every_database!(a_sequence_with_a_constant_default_is_refused);

async fn takeover_warns_of_rows_that_a_policy_hides(kind: Kind) {
    let world = with_old_relay(kind).await;
    let (db, role) = (&world.db, queuebox_testkit::unique("reader"));
    db.execute(&format!("CREATE USER {role} PASSWORD 'w'; GRANT SELECT ON events TO {role}")).await;
    db.execute("ALTER TABLE events ENABLE ROW LEVEL SECURITY").await;
    let url = format!("postgres://{role}:w@{}", db.address.rsplit_once('@').unwrap().1);
    let manifests = world.write_manifests(queuebox_testkit::free_port(), queuebox_testkit::free_port());
    let said = async || {
        let takeover = world.program(&["takeover", "--sent", PUBLISHED, "--key", "all", "-f"]).arg(&manifests);
        takeover.env("DATABASE_URL", &url).run(PATIENCE).await.2
    };
    let refusal = said().await;
    assert!(refusal.contains("the table shows no rows: row-level security on events"), "{refusal}");
    db.execute("CREATE POLICY early ON events USING (seq < 9)").await;
    let log = said().await;
    assert!(log.contains("warning: the counts of rows may be too low: row-level security on events"), "{log}");
    db.execute(log.split_once("run: ").unwrap().1.split_once(", or: ").unwrap().0).await;
    let log = said().await;
    assert!(log.contains("will be sent: 20") && !log.contains("warning:"), "{log}");
}

on_postgres!(takeover_warns_of_rows_that_a_policy_hides);

async fn takeover_says_what_orders_the_waiting_rows(kind: Kind) {
    let said = async |world: &World| world.command(&["takeover", "--sent", "done = 1", "--key", "all"]).await.2;
    let (_, _, log) = with_old_relay(kind).await.command(&["takeover", "--sent", PUBLISHED, "--any-order"]).await;
    assert!(log.contains("note: waiting rows are ordered by seq\n"), "{log}");

    let mapping = json!({ "outbox": { "createdAt": "queuebox_created_at" } });
    let world = World::on(kind).await.relay(json!({ "database": { "migrate": "Manual", "columnMapping": mapping } }));
    let db = &world.db;
    db.execute("CREATE TABLE outbox (topic TEXT, payload TEXT, done INT, created_at TIMESTAMP NULL)").await;
    db.execute("INSERT INTO outbox (done, created_at) VALUES (1, '2025-01-01'), (0, '2025-01-01'), (0, '2025-01-02')")
        .await;
    let log = said(&world).await;
    assert!(log.contains("ordered by created_at\n") && !log.contains("warning:"), "{log}");
    db.execute("INSERT INTO outbox (done, created_at) VALUES (0, '2025-01-02')").await;
    let log = said(&world).await;
    assert!(log.contains("warning: 2 waiting rows have the same created_at as another"), "{log}");
    db.execute("ALTER TABLE outbox DROP COLUMN created_at").await;
    let log = said(&world).await;
    assert!(log.contains("warning: no column orders the waiting rows"), "{log}");
}

on_every_database!(takeover_says_what_orders_the_waiting_rows);

#[tokio::test]
async fn the_script_keeps_times_that_change_with_each_update_on_mysql() {
    let world = with_old_relay(Kind::Mysql).await;
    world.db.execute("ALTER TABLE events ADD touched DATETIME NULL ON UPDATE CURRENT_TIMESTAMP").await;
    take_over(&world).await;
    assert_eq!(world.db.rows("SELECT seq FROM events WHERE touched IS NOT NULL").await.len(), 0);
}

async fn a_start_before_the_takeover_names_it_first(kind: Kind) {
    let world = with_old_relay(kind).await;
    let (is_ok, _, log) = world.command(&["run"]).await;
    assert!(!is_ok && log.contains("is not taken over yet; run \"queuebox takeover\""), "{log}");
    assert!(log.contains("would send all its rows again"), "{log}");
    // The operator shows the last line of a pod's log.
    let world = world.relay(json!({ "pod": { "env": [{ "name": "DATABASE_URL", "value": "" }] } }));
    let (_, _, log) = world.command(&["run", "--cluster", "--address=127.0.0.1"]).await;
    assert!(
        log.lines().last().unwrap().starts_with("queuebox: ") && log.trim_end().ends_with("being sent again"),
        "{log}"
    );
}

on_servers!(a_start_before_the_takeover_names_it_first);

#[tokio::test]
async fn takeover_leaves_no_index_missing_on_sqlite() {
    let world = with_old_relay(Kind::Sqlite).await;
    take_over(&world).await;
    let is_complete = async || world.printed(&["doctor"]).await.contains("all are valid");
    assert!(is_complete().await);
    world.db.execute("DROP INDEX idx_inbox_pull_blocked").await;
    assert!(!is_complete().await);
    world.db.execute(&world.printed(&["takeover", "--sent", "none"]).await).await;
    assert!(is_complete().await);
}

#[tokio::test]
async fn the_span_context_of_debezium_is_sent_as_a_trace_on_sqlite() {
    const TRACE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let mapping = json!({ "outbox": { "traceParent": "tracingspancontext" } });
    let world = with_old_relay(Kind::Sqlite).await.relay(json!({ "database": { "columnMapping": mapping } }));
    let comment = "#Mon Jan 06 08:00:00 UTC 2025\n";
    world.db.execute(&format!("ALTER TABLE events ADD tracingspancontext TEXT DEFAULT '{comment}'")).await;
    world
        .db
        .execute(&format!("UPDATE events SET tracingspancontext = '{comment}traceparent={TRACE}\n' WHERE seq = 4"))
        .await;
    take_over(&world).await;
    world.start().await;
    world.db.wait_states("events", &[("sent", 23)]).await;
    let requests = world.receiver.requests();
    assert_eq!([requests[0].header("traceparent"), requests[1].header("traceparent")], [TRACE, ""]);
    world.finish().await;
}

#[tokio::test]
async fn the_filter_for_alembic_excludes_all_that_the_script_changes_on_sqlite() {
    const CHECK: &str = "
import sys
print([name for name in sys.argv[1:] if include_object(None, name, 'table', True, None)])";
    let world = with_old_relay(Kind::Sqlite).await;
    world.db.execute("CREATE TABLE orders (id INT)").await;
    take_over(&world).await;
    let mut python = Process::program("python3").arg("-c").arg(documented("python") + CHECK);
    for table in world.db.rows("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'").await
    {
        python = python.arg(table["name"].as_str().unwrap());
    }
    let (_, out, log) = python.run(PATIENCE).await;
    assert_eq!(out.trim(), "['orders']", "{log}");
}

#[tokio::test]
async fn each_command_names_a_takeover_that_is_half_done_on_mysql() {
    let world = World::on(Kind::Mysql).await;
    world.db.execute("CREATE TABLE outbox (topic TEXT, payload TEXT)").await;
    let script = world.printed(&["takeover", "--sent", "all", "--any-order", "--rows-stay"]).await;
    world.db.execute(script.split_once("-- Workers accept the table").unwrap().0).await;
    for command in ["run", "migrate", "doctor"] {
        let (is_ok, out, log) = world.command(&[command]).await;
        let said = out + &log;
        assert!(!is_ok && said.contains("is half done") && !said.contains("\"queuebox migrate"), "{said}");
    }
}

on_every_database!(a_column_that_own_inserts_cannot_fill_stops_the_start);

async fn a_column_that_own_inserts_cannot_fill_stops_the_start(kind: Kind) {
    let database =
        json!({ "migrate": "Manual", "outboxTableName": "events", "columnMapping": { "outbox": { "key": "owner" } } });
    let world = World::on(kind).await.relay(json!({ "database": database }));
    let table = "CREATE TABLE events (topic VARCHAR(255), payload TEXT, owner VARCHAR(255) NOT NULL DEFAULT 'all', tenant INT NOT NULL)";
    world.db.execute(table).await;
    let takeover = ["takeover", "--sent", "all", "--rows-stay"];
    let script = world.printed(&takeover).await;
    let copy = json!({ "http": { "url": world.receiver.url_for("/copy") } });
    let world = world.destination("copy", copy).routes(&[("**", &["receiver", "copy"])]);
    assert!(world.command(&takeover).await.2.contains("NOT NULL columns tenant;"));
    world.db.execute(&script).await;

    let is_refused = async |world: &World, columns: &str| {
        for command in ["doctor", "run"] {
            let (is_ok, out, log) = world.command(&[command]).await;
            assert!(!is_ok && format!("{out}{log}").contains(&format!("NOT NULL columns {columns};")), "{out}{log}");
        }
    };
    is_refused(&world, "tenant").await;
    let world = world.routes(&[("**", &["receiver"])]);
    world.start().await.process.terminate(PATIENCE).await;
    let world =
        world.source("pay", json!({ "topic": "paid", "idempotencyKeyPath": "$.id", "http": { "path": "/pay" } }));
    is_refused(&world, "tenant, owner").await;
}
