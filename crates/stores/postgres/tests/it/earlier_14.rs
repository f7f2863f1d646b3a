//! The migrations that replace the index of keys: 15 on the two forms of version 14, and 21.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::ports::schema::{MigrateOptions, Schema};
use queuebox_postgres::PostgresStore;
use sqlx::{AssertSqlSafe, Executor};

use crate::harness::PostgresHarness;

const KEY_INDEXES: &str = "SELECT indexdef FROM pg_indexes WHERE indexname LIKE 'idx_outbox_key%' ORDER BY 1";

/// A database as a release left it.
async fn of_release(release: &str) -> PostgresHarness {
    let h = PostgresHarness::on(queuebox_testkit::postgres().await).await;
    let dump = queuebox_testkit::workspace_root().join(format!("tests/releases/{release}/postgres.sql"));
    let dump = AssertSqlSafe(std::fs::read_to_string(dump).unwrap());
    h.connect().await.execute(sqlx::raw_sql(dump)).await.unwrap();
    h
}

/// A worker may be killed after any statement, and another one begins again.
#[tokio::test]
async fn the_index_of_keys_is_replaced_after_an_interruption_anywhere() {
    let wanted = PostgresHarness::start(Setup::default()).await.column_of(KEY_INDEXES).await;
    let statements = of_release("a2c93e5").await.open().migration_statements(MigrateOptions::default()).await.unwrap();
    let record_of_15 = statements.iter().position(|sql| sql.contains("VALUES (15,")).unwrap();
    for done in 1..=record_of_15 {
        let h = of_release("a2c93e5").await;
        assert_ne!(h.column_of(KEY_INDEXES).await, wanted);
        for statement in &statements[..done] {
            h.execute(statement).await;
        }
        let store = h.open();
        assert_eq!(store.migrate(MigrateOptions::default()).await.unwrap().applied.len(), 7);
        assert_eq!(h.column_of(KEY_INDEXES).await, wanted, "after {done} statements");
        store.close().await;
    }
}

/// On a large table that would take long.
#[tokio::test]
async fn an_index_that_is_right_is_not_built_again() {
    let h = of_release("f721e7e").await;
    let indexes = "SELECT indexrelid::text FROM pg_index WHERE indrelid = 'outbox'::regclass
                     AND indexrelid::regclass::text NOT IN ('idx_outbox_dead_key', 'idx_outbox_key') ORDER BY 1";
    let before = h.column_of(indexes).await;
    assert_eq!(h.open().migrate(MigrateOptions::default()).await.unwrap().applied.len(), 7);
    assert_eq!(h.column_of(indexes).await, before);
}

#[tokio::test]
async fn the_index_of_keys_gets_its_ranges_after_an_interruption_anywhere() {
    let wanted = PostgresHarness::start(Setup::default()).await.column_of(KEY_INDEXES).await;
    let statements = of_release("5472154").await.open().migration_statements(MigrateOptions::default()).await.unwrap();
    for done in 0..=statements.len() {
        let h = of_release("5472154").await;
        for statement in &statements[..done] {
            h.execute(statement).await;
        }
        let store = h.open();
        store.migrate(MigrateOptions::default()).await.unwrap();
        assert_eq!(h.column_of(KEY_INDEXES).await, wanted, "after {done} statements");
        store.close().await;
    }
}

#[tokio::test]
async fn a_table_that_no_migration_reaches_gets_the_ranges_by_its_note() {
    let h = of_release("5472154").await;
    h.execute("ALTER TABLE outbox RENAME TO letters").await;
    let mut config = h.config();
    config.names.outbox_table_name = "letters".into();
    let store = PostgresStore::open(config).unwrap();
    let notes = async || store.check().await.unwrap().notes.into_iter().find(|note| note.contains("index of keys"));
    for statement in notes().await.unwrap().lines().skip(1) {
        h.execute(statement).await;
    }
    assert_eq!(notes().await, None);
    let of_keys = "SELECT indexdef FROM pg_indexes WHERE tablename = 'letters' AND indexdef LIKE '%hashtext%'";
    assert!(matches!(&h.column_of(of_keys).await[..], [only] if only.contains("parent_id")));
}
