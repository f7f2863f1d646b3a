//! Workers and migrations next to other connections that hold locks.

use queuebox_testkit::eventually;
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World, on_servers};

/// Waits for a cause of this kind with these words.
async fn cause(worker: &Worker, kind: &str, words: &str) {
    eventually(&format!("{kind} says {words:?}"), PATIENCE, async || {
        let status: serde_json::Value = reqwest::get(worker.management_url("/status")).await.ok()?.json().await.ok()?;
        let mut causes = status["causes"].as_array()?.iter();
        causes.any(|it| it["kind"] == kind && it["message"].to_string().contains(words)).then_some(())
    })
    .await;
}

/// MariaDB does not show who holds the lock of a table.
fn holder(kind: Kind) -> &'static str {
    if kind == Kind::Postgres { "a lock of connection " } else { "" }
}

/// Tables on which migration 16 was interrupted before its last column.
async fn before_migration(kind: Kind) -> World {
    let world = World::on(kind).await;
    world.migrate().await;
    world.db.execute("DELETE FROM queuebox_schema_history WHERE version > 15").await;
    world.db.execute("ALTER TABLE inbox DROP COLUMN content_type").await;
    world
}

async fn a_worker_serves_while_its_migration_waits_for_a_reader(kind: Kind) {
    let world = before_migration(kind).await.source("orders", json!({}));
    let mut report = world.db.begin().await;
    report.execute("SELECT count(*) FROM inbox").await;
    let worker = world.start().await;
    cause(&worker, "MigrationPending", holder(kind)).await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    worker.post("orders", r#"{"id": 1}"#).await.accepted();
    world.receiver.wait_for(2, PATIENCE).await;

    report.commit().await;
    eventually("the worker uses the new tables", PATIENCE, async || {
        let status = worker.get("/status").await;
        (status.json()["database"]["schemaVersion"] != 15 && !status.body.contains("igration")).then_some(())
    })
    .await;
    world.finish().await;
}

#[tokio::test]
async fn a_worker_that_needs_the_migration_refuses_webhooks_and_says_why() {
    let source =
        json!({ "payloadFormat": "Bytes", "idempotencyKeyPath": null, "http": { "idempotencyKeyHeader": "x-id" } });
    let world = before_migration(Kind::Postgres).await.source("orders", source);
    let mut report = world.db.begin().await;
    report.execute("SET LOCAL application_name = 'report'; SELECT count(*) FROM inbox").await;
    let worker = world.spawn();
    cause(&worker, "WorkerStarting", "report").await;
    let refused = tokio::net::TcpStream::connect(("127.0.0.1", worker.http)).await.unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    let (_, out, log) = world.program(&["status", "--url", &worker.management_url("")]).run(PATIENCE).await;
    assert!(out.starts_with("Worker starting: the migration"), "{out}{log}");

    report.commit().await;
    worker.ready().await;
    worker.post_with("orders", &[("x-id", "1")], "x").await.accepted();
    world.finish().await;
}

async fn a_printed_migration_steps_back_for_the_application(kind: Kind) {
    let world = before_migration(kind).await;
    let manifests = world.write_manifests(1, 2);
    let run_script = async || {
        let print = ["migrate", "--print", "--output", "json", "-f", manifests.to_str().unwrap()];
        let statements: Vec<String> = serde_json::from_str(&world.program(&print).run(PATIENCE).await.1).unwrap();
        // MySQL's setting must stay with its connection, and PostgreSQL would make one transaction of a whole script.
        for sql in if kind == Kind::Postgres { statements } else { vec![statements.join(";\n")] } {
            world.db.try_execute(&sql).await?;
        }
        anyhow::Ok(())
    };
    let mut report = world.db.begin().await;
    report.execute("SELECT count(*) FROM inbox").await;
    if kind == Kind::Postgres {
        let application = async {
            let pausing = "SELECT count(*) AS n FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
            world.db.wait_row(pausing, |row| row["n"] == 1).await;
            world.db.execute("INSERT INTO inbox (source, idempotency_key, payload) VALUES ('s', '1', '1')").await;
            report.commit().await;
        };
        tokio::join!(run_script(), application).0.unwrap();
    } else {
        let error = tokio::time::timeout(PATIENCE, run_script()).await.unwrap().unwrap_err();
        assert!(error.to_string().contains("1205"), "{error}");
        report.commit().await;
        run_script().await.unwrap();
    }
    assert_eq!(world.db.count("SELECT count(content_type) FROM inbox").await, 0);
    assert_eq!(world.db.count("SELECT count(*) FROM queuebox_schema_history WHERE version = 16").await, 1);
    world.finish().await;
}

async fn a_lock_is_named_and_connections_do_not_pile_up_behind_it(kind: Kind) {
    let world = World::on(kind).await.source("orders", json!({}));
    let worker = world.start().await;
    let (lock, unlock, waiting) = match kind {
        Kind::Postgres => (
            "LOCK TABLE inbox",
            "SELECT 1",
            "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
        ),
        _ => (
            "LOCK TABLES inbox WRITE",
            "UNLOCK TABLES",
            "SELECT count(*) FROM information_schema.processlist WHERE db = DATABASE() AND state LIKE 'Waiting for%'",
        ),
    };
    let mut maintenance = world.db.begin().await;
    maintenance.execute(lock).await;
    // Each sender that gives up leaves a statement behind.
    for id in 0..16 {
        let post = worker.post("orders", json!({ "id": id }).to_string());
        tokio::time::timeout(std::time::Duration::from_millis(250), post).await.ok();
    }
    let waiting = world.db.count(waiting).await;
    assert!(waiting <= 10, "{waiting} statements wait");
    cause(&worker, "DatabaseBlocked", holder(kind)).await;

    maintenance.execute(unlock).await;
    maintenance.commit().await;
    eventually("webhooks are stored again", PATIENCE, async || {
        (worker.post("orders", r#"{"id": "last"}"#).await.status < 300).then_some(())
    })
    .await;
    eventually("the cause ends", PATIENCE, async || {
        (!worker.get("/status").await.body.contains("DatabaseBlocked")).then_some(())
    })
    .await;
    world.finish().await;
}

on_servers!(
    a_worker_serves_while_its_migration_waits_for_a_reader,
    a_printed_migration_steps_back_for_the_application,
    a_lock_is_named_and_connections_do_not_pile_up_behind_it,
);

#[tokio::test]
async fn a_migration_waits_for_the_lease_of_another_cluster_member_on_mysql() {
    let world = before_migration(Kind::Mysql).await;
    world
        .db
        .execute("CREATE TABLE queuebox_migration_lock (id INT PRIMARY KEY, token CHAR(36), expires_at DATETIME)")
        .await;
    world.db.execute("INSERT INTO queuebox_migration_lock VALUES (1, 'other', '2099-01-01')").await;
    let worker = world.spawn();
    eventually("the worker waits", PATIENCE, async || worker.process.output().contains("another member").then_some(()))
        .await;
    let migrated = "SELECT count(*) AS n FROM queuebox_schema_history WHERE version = 16";
    assert_eq!(world.db.count(migrated).await, 0);

    world.db.execute("UPDATE queuebox_migration_lock SET expires_at = '2001-01-01'").await;
    world.db.wait_row(migrated, |row| row["n"] == 1).await;
    world.db.wait_row("SELECT count(*) AS n FROM queuebox_migration_lock", |row| row["n"] == 0).await;
    worker.ready().await;
    world.finish().await;
}

/// The migration holds the outbox and waits for the inbox, which a transaction holds that waits for the outbox.
#[tokio::test]
async fn a_migration_that_loses_a_deadlock_is_retried_on_postgres() {
    let world = before_migration(Kind::Postgres).await;
    // A migration steps back long before the server looks for a deadlock. This trigger makes its first try stay.
    let stay = "
        CREATE SEQUENCE tries;
        CREATE FUNCTION stay() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
            IF nextval('tries') > 1 THEN RETURN; END IF;
            SET LOCAL lock_timeout = 0;
            WHILE NOT EXISTS (SELECT FROM pg_locks WHERE relation = 'outbox'::regclass AND NOT granted) LOOP
                PERFORM pg_sleep(0.05);
            END LOOP;
        END $$;
        CREATE EVENT TRIGGER stay ON ddl_command_end WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION stay()";
    world.db.execute(stay).await;
    let mut handler = world.db.begin().await;
    // The server ends the transaction that looks first.
    handler.execute("SET LOCAL deadlock_timeout = '1h'; SELECT count(*) FROM inbox").await;
    let application = async {
        world.db.wait_row("SELECT is_called FROM tries", |row| row["is_called"] == true).await;
        handler.insert(OutboxRow::new("order", 1)).await;
        handler.commit().await;
    };
    tokio::join!(world.migrate(), application);
    world
        .db
        .wait_row("SELECT deadlocks AS n FROM pg_stat_database WHERE datname = current_database()", |row| row["n"] == 1)
        .await;
    assert_eq!(world.db.count("SELECT count(content_type) FROM inbox").await, 0);
    world.finish().await;
}

/// In a deadlock over a table, MySQL spares the `ALTER TABLE`. A cluster reports its conflicts with the same error.
#[tokio::test]
async fn a_migration_that_loses_a_deadlock_is_retried_on_mysql() {
    let world = before_migration(Kind::Mysql).await;
    let fail_once = "
        CREATE TRIGGER fail_once BEFORE INSERT ON queuebox_schema_history FOR EACH ROW
        IF @failed IS NULL THEN SET @failed = 1; SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213; END IF";
    world.db.execute(fail_once).await;
    world.migrate().await;
    assert_eq!(world.db.count("SELECT count(*) FROM queuebox_schema_history WHERE version = 16").await, 1);
    world.finish().await;
}
