//! `queuebox doctor`: each finding with its fix.

use queuebox_testkit as testkit;
use serde_json::{Value, json};

use crate::support::{Db, Kind, OutboxRow, PATIENCE, World, on_every_database, on_sqlserver, text};

async fn examine(world: &World) -> (Option<i32>, Vec<Value>) {
    let folder = world.write_manifests(1, 2);
    let program = world.program(&["doctor", "-f", folder.to_str().unwrap(), "--output", "json"]);
    let (status, out, log) = program.run(PATIENCE).await;
    let mut findings: Vec<Value> = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}\n{out}{log}"));
    // Every PostgreSQL of the tests allows prepared transactions. Worlds keep all messages, in temporary folders.
    findings.retain(|finding| !["two-phase commits", "retention", "volume"].contains(&text(finding, "check")));
    (status.code(), findings)
}

/// The one finding of `check`: its level and what mends it.
fn told<'a>(findings: &'a [Value], check: &str) -> (&'a str, &'a str) {
    let finding = findings.iter().find(|finding| text(finding, "check") == check);
    finding.map_or(("", ""), |finding| (text(finding, "level"), finding["fix"].as_str().unwrap_or_default()))
}

/// Every finding that is not `ok` names its level and its fix.
fn complaints(findings: &[Value]) -> Vec<(&str, &str, &str)> {
    let wrong = findings.iter().filter(|finding| text(finding, "level") != "ok");
    wrong.map(|f| (text(f, "check"), text(f, "level"), f["fix"].as_str().unwrap_or_default())).collect()
}

fn level<'a>(findings: &'a [Value], check: &str) -> &'a str {
    findings.iter().find(|finding| text(finding, "check") == check).map_or("", |finding| text(finding, "level"))
}

/// Drops all indexes that are not unique, and runs what `doctor` prints for them.
async fn every_missing_index_is_named(kind: Kind, catalog: &str) {
    let world = World::on(kind).await;
    world.migrate().await;
    let indexes = world.db.rows(&format!("{catalog} LIKE 'idx%'")).await;
    for index in &indexes {
        world.db.execute(&format!("DROP INDEX {}", text(index, "name"))).await;
    }
    let (_, findings) = examine(&world).await;
    let statements: Vec<&str> = told(&findings, "indexes").1.lines().skip(1).collect();
    assert!(indexes.len() > 10 && statements.len() == indexes.len(), "{indexes:?}: {findings:?}");
    for statement in statements {
        world.db.execute(statement).await;
    }
    assert_eq!(complaints(&examine(&world).await.1), []);
    world.finish().await;
}

#[tokio::test]
async fn every_missing_index_is_named_on_postgres() {
    every_missing_index_is_named(Kind::Postgres, "SELECT indexname::text AS name FROM pg_indexes WHERE indexname")
        .await;
}

#[tokio::test]
async fn every_missing_index_is_named_on_sqlite() {
    every_missing_index_is_named(Kind::Sqlite, "SELECT name FROM sqlite_schema WHERE type = 'index' AND name").await;
}

async fn doctor_finds_nothing_wrong_with_a_new_database(kind: Kind) {
    let world = World::on(kind).await;
    world.migrate().await;
    let (status, findings) = examine(&world).await;
    assert_eq!(status, Some(0), "{findings:?}");
    // MySQL and MariaDB of the tests are not in UTC.
    let (zone, others): (Vec<_>, Vec<_>) = findings.iter().partition(|finding| text(finding, "check") == "time zone");
    assert!(others.iter().all(|finding| text(finding, "level") == "ok"), "{findings:?}");
    if world.db.manifest().get("mysql").is_some() {
        let now =
            "SELECT TIMESTAMPDIFF(MINUTE, '2026-01-01', CONVERT_TZ('2026-01-01', '+00:00', @@global.time_zone)) AS n";
        let is_utc = world.db.count(now).await == 0;
        assert!(
            is_utc || text(zone[0], "level") == "warning" && text(zone[0], "fix").contains("UTC_TIMESTAMP"),
            "{zone:?}"
        );
    }
    assert!(findings.len() > 3, "{findings:?}");
    world.finish().await;
}

async fn doctor_names_what_is_missing(kind: Kind) {
    let amqp = json!({ "rabbitmq": { "urlFrom": { "env": "AMQP_URL" }, "exchange": "e" }, "http": null });
    let url = format!("amqp://guest:canary-7731@127.0.0.1:{}/%2f", testkit::free_port());
    let world = World::on(kind).await.destination("bus", amqp).env("AMQP_URL", &url);
    let world = world.routes(&[("order.*", &["receiver"]), ("**", &["bus"])]);
    // There are no tables yet, and no server at the broker's address.
    let (status, findings) = examine(&world).await;
    assert_eq!(status, Some(1), "{findings:?}");
    assert_eq!(level(&findings, "destination bus"), "error", "{findings:?}");
    assert_eq!(level(&findings, "destination receiver"), "ok", "{findings:?}");
    let schema = if kind == Kind::Sqlite { "schema" } else { "tables" };
    // `queuebox run` creates the tables.
    assert_eq!(level(&findings, schema), "warning", "{findings:?}");
    for finding in findings.iter().filter(|finding| text(finding, "level") != "ok") {
        assert!(!text(finding, "fix").is_empty(), "{finding}");
        assert!(!finding.to_string().contains("canary"), "{finding}");
    }
    world.finish().await;
}

/// Messages wait, and no worker is running; others are dead.
async fn doctor_names_what_waits(kind: Kind) {
    let world = World::on(kind).await;
    world.migrate().await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    let dead = OutboxRow::new("order", 2).set("state", "'dead'").set("last_error", "'attempts: HTTP 500'");
    world.db.insert(dead).await;
    let (status, findings) = examine(&world).await;
    assert_eq!(status, Some(0), "{findings:?}");
    let (level, fix) = told(&findings, "workers");
    assert!(level == "warning" && fix.contains("queuebox run"), "{findings:?}");
    let (level, fix) = told(&findings, "dead letters");
    assert!(level == "warning" && fix.contains("dead-letters list"), "{findings:?}");
    world.finish().await;
}

on_every_database!(
    doctor_finds_nothing_wrong_with_a_new_database,
    doctor_names_what_is_missing,
    doctor_names_what_waits
);

/// What a PostgreSQL server can have in the way.
mod doctor_examines_the_server {
    use super::*;

    /// The only thing to say, not a table that is missing in it and a right that nobody can grant.
    #[tokio::test]
    async fn missing_schema() {
        let world =
            World::on(Kind::Postgres).await.relay(json!({ "database": { "postgres": { "schema": "nowhere" } } }));
        let (status, findings) = examine(&world).await;
        assert_eq!(status, Some(1), "{findings:?}");
        let errors: Vec<_> = complaints(&findings).into_iter().filter(|(_, level, _)| *level == "error").collect();
        let fix = r#"create it (CREATE SCHEMA "nowhere"), or set database.postgres.schema"#;
        assert_eq!(errors, [("schema", "error", fix)], "{findings:?}");
        world.finish().await;
    }

    #[tokio::test]
    async fn plans() {
        let world = World::on(Kind::Postgres).await;
        world.migrate().await;
        let filler =
            "INSERT INTO outbox (topic, payload, state) SELECT 't', '{}', 'pending' FROM generate_series(1, 20000)";
        world.db.execute(filler).await;
        world.db.execute("DROP INDEX idx_outbox_pending").await;
        world.db.execute("DROP INDEX idx_outbox_key").await;
        world.db.execute("ANALYZE outbox").await;
        let (status, findings) = examine(&world).await;
        assert_eq!((status, level(&findings, "plans")), (Some(0), "warning"), "{findings:?}");
        assert!(told(&findings, "plans").1.contains("create the indexes"), "{findings:?}");
        for check in ["pooler", "rights", "writes", "isolation", "clocks", "connections", "transactions"] {
            assert_eq!(level(&findings, check), "ok", "{check}: {findings:?}");
        }
        world.finish().await;
    }

    /// One problem after another, each with its fix, and no other problems.
    #[tokio::test]
    async fn settings() {
        // A private server, because one of the problems concerns the whole server.
        let server = testkit::private_postgres().await;
        let name = server.fresh_database_name().await;
        let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
        let world = World::with(Db::postgres(server.url_of(&name)).await, folder).await;
        world.migrate().await;
        for (check, what, fix, broken, mended) in [
            (
                "autovacuum",
                "warning",
                "enable it",
                "ALTER TABLE outbox SET (autovacuum_enabled = false)".to_owned(),
                "ALTER TABLE outbox RESET (autovacuum_enabled)".to_owned(),
            ),
            (
                "indexes",
                "warning",
                "queuebox migrate",
                "UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'idx_outbox_parent'::regclass".to_owned(),
                "UPDATE pg_index SET indisvalid = true WHERE indexrelid = 'idx_outbox_parent'::regclass".to_owned(),
            ),
            (
                "replication slots",
                "warning",
                "pg_drop_replication_slot",
                "SELECT pg_create_physical_replication_slot('queuebox_old')".to_owned(),
                "SELECT pg_drop_replication_slot('queuebox_old')".to_owned(),
            ),
            (
                "tables",
                "error",
                "run the statements",
                "ALTER TABLE inbox RENAME COLUMN trace_parent TO elsewhere".to_owned(),
                "ALTER TABLE inbox RENAME COLUMN elsewhere TO trace_parent".to_owned(),
            ),
            (
                "writes",
                "error",
                "connect to the primary",
                format!("ALTER DATABASE {name} SET default_transaction_read_only = on"),
                format!(
                    "SET default_transaction_read_only = off; ALTER DATABASE {name} RESET default_transaction_read_only"
                ),
            ),
        ] {
            world.db.execute(&broken).await;
            let (status, findings) = examine(&world).await;
            assert_eq!(status, Some(i32::from(what == "error")), "{check}: {findings:?}");
            let told = complaints(&findings);
            assert!(
                matches!(told[..], [(of, level, mend)] if (of, level) == (check, what) && mend.contains(fix)),
                "{findings:?}"
            );
            world.db.execute(&mended).await;
        }
        let world = world.relay(json!({ "database": { "poolSize": 250 } }));
        let (status, findings) = examine(&world).await;
        assert_eq!(status, Some(0), "{findings:?}");
        let (level, fix) = told(&findings, "connections");
        assert!(level == "warning" && fix.contains("max_connections"), "{findings:?}");
        world.finish().await;
    }

    /// A role that may not do everything, and the statements that mend it.
    #[tokio::test]
    async fn rights() {
        let server = testkit::postgres().await;
        let name = server.fresh_database_name().await;
        let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
        let world = World::with(Db::postgres(server.url_of(&name)).await, folder).await;
        world.migrate().await;
        let role = format!("examined_{}", uuid::Uuid::new_v4().simple());
        world.db.execute(&format!("CREATE ROLE {role} LOGIN PASSWORD 'w'")).await;
        let folder = world.write_manifests(1, 2);
        let url = server.url_of(&name);
        let (head, tail) = (url.find("://").unwrap() + 3, url.find('@').unwrap());
        let url = format!("{}{role}:w{}", &url[..head], &url[tail..]);
        let grants = world.program(&["migrate", "--print-grants", &role, "-f", folder.to_str().unwrap()]);
        let (status, grants, log) = grants.run(PATIENCE).await;
        assert!(status.success(), "{log}");
        let world = world.env("DATABASE_URL", &url);
        // It sees the tables and may do nothing with them.
        world.db.execute(&format!("GRANT USAGE ON SCHEMA public TO {role}")).await;
        let (status, findings) = examine(&world).await;
        assert_eq!((status, level(&findings, "rights")), (Some(1), "error"), "{findings:?}");
        assert!(told(&findings, "rights").1.contains("queuebox migrate --print-grants"), "{findings:?}");
        world.db.execute(&grants).await;
        let (status, findings) = examine(&world).await;
        assert_eq!((status, level(&findings, "rights")), (Some(0), "ok"), "{findings:?}");
        world.db.execute(&format!("DROP OWNED BY {role}; DROP ROLE {role}")).await;
        world.finish().await;
    }

    /// Such tables have another counter, and no history of migrations.
    #[tokio::test]
    async fn rights_on_tables_with_own_names() {
        let server = testkit::postgres().await;
        let url = server.url_of(&server.fresh_database_name().await);
        let world = World::with(Db::postgres(url.clone()).await, tempfile::tempdir().unwrap()).await;
        let world = world.relay(json!({ "database": { "migrate": "Manual", "outboxTableName": "events" } }));
        world.migrate().await;
        let role = format!("examined_{}", uuid::Uuid::new_v4().simple());
        let all_but_one = format!(
            "CREATE ROLE {role} LOGIN PASSWORD 'w'; GRANT ALL ON ALL TABLES IN SCHEMA public TO {role};
             GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO {role}; REVOKE ALL ON queuebox_pause FROM {role}"
        );
        world.db.execute(&all_but_one).await;
        let (head, tail) = (url.find("://").unwrap() + 3, url.find('@').unwrap());
        let world = world.env("DATABASE_URL", &format!("{}{role}:w{}", &url[..head], &url[tail..]));
        let (_, findings) = examine(&world).await;
        let fix = told(&findings, "rights").1;
        world.db.execute(&fix[fix.find("GRANT").unwrap()..]).await;
        assert_eq!(level(&examine(&world).await.1, "rights"), "ok");
        world.db.execute(&format!("DROP OWNED BY {role}; DROP ROLE {role}")).await;
        world.finish().await;
    }

    #[tokio::test]
    async fn write_lock_of_sqlite() {
        let world = World::on(Kind::Sqlite).await;
        world.migrate().await;
        let world = world.relay(json!({ "database": { "sqlite": { "busyTimeout": "200ms" } } }));
        let writer = world.db.begin().await;
        let (status, findings) = examine(&world).await;
        assert_eq!((status, level(&findings, "write lock")), (Some(1), "error"), "{findings:?}");
        assert_eq!(told(&findings, "write lock").1, "end the transaction that holds it");
        writer.rollback().await;
        let (status, findings) = examine(&world).await;
        assert_eq!((status, level(&findings, "write lock")), (Some(0), "ok"), "{findings:?}");
        world.finish().await;
    }

    /// A pooler in transaction mode works and is reported. One that releases its connection after each statement is
    /// refused. Behind a pooler, the isolation level of the server counts too.
    #[tokio::test]
    async fn pooler() {
        let server = testkit::postgres().await;
        let name = server.fresh_database_name().await;
        let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
        let world = World::with(Db::postgres(server.url_of(&name)).await, folder).await;
        world.migrate().await;
        let isolation = format!("ALTER DATABASE {name} SET default_transaction_isolation = 'serializable'");
        world.db.execute(&isolation).await;
        let transactions = testkit::pgbouncer(&server, testkit::PoolMode::Transaction).await;
        let world = world.env("DATABASE_URL", &transactions.url_of(&name));
        let (status, findings) = examine(&world).await;
        assert_eq!(status, Some(0), "{findings:?}");
        let wrong = complaints(&findings);
        assert!(
            matches!(wrong[..], [("pooler", "warning", pooler), ("isolation", "warning", isolation)]
                if pooler.contains("wakeUp.connection") && isolation.contains("'read committed'")),
            "{findings:?}"
        );
        // Whoever polls anyway misses nothing.
        let world = world.relay(json!({ "wakeUp": { "mode": "Polling" } }));
        let (status, findings) = examine(&world).await;
        assert_eq!((status, level(&findings, "pooler")), (Some(0), "ok"), "{findings:?}");
        let statements = testkit::pgbouncer(&server, testkit::PoolMode::Statement).await;
        let world = world.env("DATABASE_URL", &statements.url_of(&name));
        let (status, findings) = examine(&world).await;
        assert_eq!(status, Some(1), "{findings:?}");
        assert!(
            matches!(complaints(&findings)[..], [("pooler", "error", fix), ("triggers", "warning", _)]
                if fix.contains("pool_mode to transaction")),
            "{findings:?}"
        );
        world.finish().await;
    }

    /// A log that is never reset, and a damaged file.
    #[tokio::test]
    async fn file_of_sqlite() {
        let world = World::on(Kind::Sqlite).await;
        world.migrate().await;
        // The log exists while another process has the file open and wrote to it.
        world.db.execute("INSERT INTO outbox (topic, payload, state) VALUES ('order', '1', 'sent')").await;
        let log = format!("{}-wal", world.db.address);
        let open = |path: &str| std::fs::OpenOptions::new().write(true).open(path).unwrap();
        open(&log).set_len(300 << 20).unwrap();
        let (status, findings) = examine(&world).await;
        assert_eq!(status, Some(0), "{findings:?}");
        assert!(
            matches!(complaints(&findings)[..], [("log", "warning", fix)] if fix.contains("keeps a transaction open")),
            "{findings:?}"
        );
        world.db.execute("PRAGMA wal_checkpoint(TRUNCATE)").await;
        let (status, findings) = examine(&world).await;
        assert_eq!((status, complaints(&findings).len()), (Some(0), 0), "{findings:?}");
        // A page of an index with an impossible header.
        let page = world.db.row("SELECT rootpage, (SELECT page_size FROM pragma_page_size) AS size FROM sqlite_master WHERE name = 'idx_outbox_dead'").await;
        let start = (page["rootpage"].as_u64().unwrap() - 1) * page["size"].as_u64().unwrap();
        std::os::unix::fs::FileExt::write_all_at(&open(&world.db.address), &[0xff; 64], start).unwrap();
        let (status, findings) = examine(&world).await;
        assert_eq!(status, Some(1), "{findings:?}");
        assert!(
            matches!(complaints(&findings)[..], [("file", "error", fix)] if fix.contains("restore the file from a backup")),
            "{findings:?}"
        );
    }
}
on_sqlserver!(doctor_finds_nothing_wrong_with_a_new_database, doctor_names_what_is_missing);
