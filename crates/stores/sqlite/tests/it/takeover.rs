//! Outbox tables of applications, with the types that they have.

use std::sync::Arc;

use queuebox_conformance::store::{
    Setup, StoreHarness, World,
    takeover::{self, Case, Interruption, is_taken_over, script},
};
use queuebox_core::ports::schema::{Level, Schema as _};
use queuebox_sql::{Names, Quote, TableNames};
use queuebox_sqlite::{SqliteConfig, open};

use crate::harness::SqliteHarness;

/// A file with the table `events`, whose second waiting row has the earlier time, and a store on it.
async fn world(mapping: &[(&str, &str)]) -> World<SqliteHarness> {
    let h = SqliteHarness::start(Setup { empty: true, ..Setup::default() }).await;
    h.execute(
        "CREATE TABLE events (id INTEGER PRIMARY KEY, topic TEXT, entity INTEGER, payload TEXT, done INT, created_at TEXT);
         INSERT INTO events VALUES (1, 't', 7, '0', 1, '2025-01-01'), (2, 't', 7, '1', 0, '2025-03-01'), (3, 't', 7, '2', 0, '2025-02-01')",
    )
    .await;
    let mut names = TableNames { outbox_table_name: "events".into(), ..TableNames::default() };
    let mapping = [("key", "entity")].iter().chain(mapping);
    names.column_mapping.outbox = mapping.map(|(key, name)| ((*key).into(), (*name).into())).collect();
    let names = Names::check(&names, Quote::Double, None).unwrap();
    World { store: Arc::new(open(SqliteConfig { names, ..SqliteConfig::new(h.path()) }).await.unwrap()), h }
}

#[tokio::test]
async fn an_integer_id_and_key_and_a_time_of_another_form() {
    let w = world(&[("id", "queuebox_id"), ("createdAt", "queuebox_created_at")]).await;
    let insert = "INSERT INTO events (topic, entity, payload) VALUES ('t', 7, '3')";
    is_taken_over(&w, Case { key: "7", order_by: None, insert, row_id: Some("4"), fans_out: true }).await;

    let later = "SELECT name FROM sqlite_schema WHERE name IN ('idx_events_dead_created', 'idx_events_dead_key')";
    assert_eq!(w.h.query(later).await.len(), 2, "the indexes of later migrations");

    w.h.execute("DROP INDEX idx_events_key").await;
    let plans = async || w.store.examine().await.unwrap().into_iter().find(|it| it.check == "plans").unwrap();
    let finding = plans().await;
    assert!(finding.detail.ends_with(": the messages of a key (no index on outbox.entity)"), "{finding:?}");
    w.h.execute(finding.fix.unwrap().split_once('\n').unwrap().1).await;
    assert_eq!(plans().await.level, Level::Ok);
}

#[tokio::test]
async fn what_cannot_work_is_refused_by_name_with_the_way_out() {
    let fault = world(&[]).await.store.check().await.unwrap_err();
    assert!(fault.detail.contains("\"id\" has type INTEGER") && fault.detail.contains("id: queuebox_id"), "{fault}");
    let fault = script(&world(&[("id", "queuebox_id")]).await, None).await.unwrap_err();
    assert!(fault.detail.contains("createdAt: queuebox_created_at"), "{fault}");
}

#[tokio::test]
async fn the_topic_that_is_added_to_an_inbox_allows_the_null_of_a_pull_source() {
    let h = SqliteHarness::start(Setup::default()).await;
    h.execute("ALTER TABLE inbox DROP COLUMN topic").await;
    let refusal = open(SqliteConfig::new(h.path())).await.unwrap().check().await.unwrap_err();
    h.execute(refusal.detail.split_once("these statements:").unwrap().1).await;
    h.execute("INSERT INTO inbox (source, idempotency_key, payload, topic) VALUES ('s', '1', '{}', NULL)").await;
    assert_eq!(h.query("SELECT source FROM inbox WHERE topic IS NULL").await.len(), 1);
}

#[tokio::test]
async fn a_content_type_of_the_application_stays_its_own() {
    let w = world(&[("id", "queuebox_id"), ("createdAt", "queuebox_created_at")]).await;
    w.h.execute("ALTER TABLE events ADD COLUMN content_type TEXT NOT NULL DEFAULT 'order'").await;
    w.h.execute(&script(&w, None).await.unwrap()).await;
    w.store.check().await.unwrap();
    assert!(w.store.lack("outbox", "content_type").is_some());
    assert!(w.store.lack("outbox", "payload_bytes").unwrap().contains(r#"also writes and erases "content_type""#));
    assert_eq!(w.store.lack("outbox", "first_due_at"), None);
}

#[tokio::test]
async fn a_stopped_script_is_printed_again() {
    let case = Interruption {
        table: "CREATE TABLE events (n INT PRIMARY KEY, payload TEXT, headers TEXT, done INT, created_at TEXT)",
        // Each script has a connection of its own.
        abort: "",
        catalog: "SELECT sql FROM sqlite_schema ORDER BY 1",
    };
    let w = world(&[("key", "key"), ("createdAt", "queuebox_created_at")]).await;
    takeover::a_stopped_script_is_printed_again(&w, case).await;
}
