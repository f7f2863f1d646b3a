//! Taking over the tables of the original QueueBox, at version 11 (contract 2.5, 14).

use queuebox_conformance::store::StoreHarness;
use queuebox_core::{
    Class, Uuid,
    ports::{
        Lanes, Outbox, Scope,
        schema::{Level, MigrateOptions, Schema},
    },
    tables::newest_version,
};
use queuebox_testkit::{classic_history, classic_tables};
use sqlx::{AssertSqlSafe, Executor, PgConnection};

use crate::{harness::PostgresHarness, worker::scan};

/// Runs the files up to `version`, as the classic program did.
async fn classic(app: &mut PgConnection, from: u32, version: u32) {
    for sql in classic_tables(from, version) {
        app.execute(sqlx::raw_sql(AssertSqlSafe(sql))).await.unwrap();
    }
}

async fn at_11() -> PostgresHarness {
    let h = PostgresHarness::on(queuebox_testkit::postgres().await).await;
    classic(&mut h.connect().await, 0, 11).await;
    h
}

async fn flyway(h: &PostgresHarness, version: u32) {
    for sql in classic_history(version) {
        h.execute(&sql).await;
    }
}

async fn insert(h: &PostgresHarness, key: &str) -> Uuid {
    let sql =
        format!("INSERT INTO outbox (topic, key, payload) VALUES ('t', '{key}', '{{\"n\": 1}}') RETURNING id::text");
    h.one(&sql).await.parse().unwrap()
}

/// contract 2.5: the start names the version and what to do; after the migration it works.
#[tokio::test]
async fn an_older_schema_is_refused() {
    let h = at_11().await;
    let store = h.open();
    for (version, next) in [(11, 12), (12, 13)] {
        let fault = store.check().await.unwrap_err();
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Misconfigured, "schema_version"));
        for part in [&format!("version {version}"), "version 14", "queuebox migrate", "migrate: Auto"] {
            assert!(fault.detail.contains(part), "{part}: {fault}");
        }
        let findings = store.examine().await.unwrap();
        let tables = findings.iter().find(|finding| finding.check == "tables").unwrap();
        assert!(
            tables.level == Level::Error && tables.fix.as_ref().unwrap().contains("queuebox migrate"),
            "{tables:?}"
        );
        classic(&mut h.connect().await, version, next).await;
    }
    let baseline = MigrateOptions { baseline: Some(13), ..MigrateOptions::default() };
    for statement in store.migration_statements(baseline).await.unwrap() {
        h.execute(&statement).await;
    }
    assert_eq!(store.check().await.unwrap().version, newest_version());
}

#[tokio::test]
async fn version_11_is_upgraded_and_keeps_its_indexes() {
    let h = at_11().await;
    flyway(&h, 11).await;
    let id = insert(&h, "k").await;
    // Roles belong to the whole server.
    let app = queuebox_testkit::unique("upgrade");
    h.execute(&format!("CREATE ROLE {app} NOLOGIN")).await;
    h.execute(&format!("GRANT SELECT, UPDATE ON outbox TO {app}")).await;
    let before = h.column_of("SELECT indexname::text FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1").await;
    // An earlier try was interrupted in the middle of an index.
    h.execute("CREATE INDEX idx_outbox_parent ON outbox (id)").await;
    h.execute("UPDATE pg_index SET indisvalid = FALSE WHERE indexrelid = 'idx_outbox_parent'::regclass").await;

    let store = h.open();
    let migrated = store.migrate(MigrateOptions::default()).await.unwrap();
    assert_eq!((migrated.from, migrated.to, migrated.adopted), (Some(11), newest_version(), Some(11)));
    assert_eq!(migrated.applied.len(), 10, "{:?}", migrated.applied);
    let report = store.check().await.unwrap();
    assert_eq!((report.version, report.notes.len()), (newest_version(), 1), "{:?}", report.notes);
    let note = &report.notes[0];
    assert!(note.contains("default 5 for max_attempts") && note.contains("\"max_attempts\" DROP DEFAULT"), "{note}");
    let after = h.column_of("SELECT indexname::text FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1").await;
    assert!(before.iter().all(|index| after.contains(index)), "{after:?}");
    for index in [
        "idx_outbox_pending",
        "idx_outbox_dead",
        "idx_outbox_dead_created",
        "idx_outbox_parent",
        "idx_inbox_pull_expired",
    ] {
        assert!(after.iter().any(|name| name == index), "{index}: {after:?}");
    }
    assert_eq!(h.one("SELECT (pg_get_indexdef('idx_outbox_parent'::regclass) LIKE '%parent_id%')::text").await, "true");
    let granted = format!(
        "SELECT bool_and(has_table_privilege('{app}', t, 'SELECT, INSERT, UPDATE, DELETE'))::text \
         FROM unnest(ARRAY['queuebox_worker', 'queuebox_lane', 'queuebox_pause']) t"
    );
    assert_eq!(h.one(&granted).await, "true");
    assert_eq!(h.one("SELECT count(*)::text FROM flyway_schema_history").await, "11", "left alone");

    let worker = crate::worker::owner(&store).await;
    let polled = store.poll(&worker, &[], Some(&scan(10))).await.unwrap();
    assert_eq!(polled.scanned.iter().map(|row| row.position.id).collect::<Vec<_>>(), [id]);
    assert!(store.ownership(Scope::Outbox).await.unwrap().lanes.iter().all(|lane| lane.worker.is_some()));
    h.execute(&format!("DROP OWNED BY {app}")).await;
    h.execute(&format!("DROP ROLE {app}")).await;
}

#[tokio::test]
async fn classic_history_is_adopted_only_when_the_tables_have_it() {
    let h = PostgresHarness::on(queuebox_testkit::postgres().await).await;
    classic(&mut h.connect().await, 0, 9).await;
    flyway(&h, 11).await;
    let store = h.open();
    let fault = store.migrate(MigrateOptions::default()).await.unwrap_err();
    assert!(fault.detail.contains("--baseline"), "{fault}");
    let migrated = store.migrate(MigrateOptions { baseline: Some(9), ..MigrateOptions::default() }).await.unwrap();
    assert_eq!(migrated.applied.len(), 12, "{:?}", migrated.applied);
    store.check().await.unwrap();
}

#[tokio::test]
async fn sequence_backfill_order() {
    let h = PostgresHarness::on(queuebox_testkit::postgres().await).await;
    let mut app = h.connect().await;
    classic(&mut app, 0, 10).await;
    for (n, age) in [(1, 5), (2, 9), (3, 1), (4, 9)] {
        let sql = format!(
            "INSERT INTO outbox (id, topic, payload, created_at) VALUES ('00000000-0000-0000-0000-00000000000{n}', 't', '1', \
             timestamptz '2026-01-01 12:00 UTC' - interval '{age} min')"
        );
        app.execute(AssertSqlSafe(sql)).await.unwrap();
    }
    for _ in 0..2 {
        classic(&mut app, 10, 11).await;
        let order = h.column_of("SELECT right(id::text, 1) FROM outbox ORDER BY sequence").await;
        assert_eq!(order, ["2", "4", "1", "3"]);
    }
    assert_eq!(h.one("INSERT INTO outbox (topic, payload) VALUES ('t', '1') RETURNING sequence::text").await, "5");
}
