//! Who can write the tables, and applications that commit in two phases.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::ports::{
    Lanes,
    schema::{Level, MigrateOptions, Schema},
};
use queuebox_postgres::{PostgresConfig, PostgresStore, WakeUp};

use crate::{
    harness::PostgresHarness,
    hazards::{finding, statement},
    worker::{drain, owner},
};

#[tokio::test]
async fn tables_that_an_anonymous_role_can_write_are_named() {
    let h = PostgresHarness::start(Setup { empty: true, ..Setup::default() }).await;
    // As on Supabase. The role belongs to the server, and stays.
    h.execute("DO $$ BEGIN CREATE ROLE anon; EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$")
        .await;
    h.execute("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon").await;
    let store = h.open();
    store.migrate(MigrateOptions::default()).await.unwrap();
    let found = finding(&store, "writers").await.unwrap();
    assert!(found.level == Level::Warning && found.detail.contains("role anon can write inbox, outbox, "), "{found:?}");
    h.execute(statement(&found)).await;
    let found = finding(&store, "writers").await.unwrap();
    assert!(found.level == Level::Ok && found.detail.ends_with(h.server.user()), "{found:?}");

    h.execute("GRANT INSERT ON outbox TO PUBLIC; ALTER TABLE outbox ENABLE ROW LEVEL SECURITY").await;
    assert_eq!(finding(&store, "writers").await.unwrap().level, Level::Ok, "no policy lets them in");
    h.execute("CREATE POLICY all_in ON outbox FOR INSERT WITH CHECK (true)").await;
    let findings = store.examine().await.unwrap();
    assert!(findings.iter().any(|it| it.detail.starts_with("every role can write outbox,")), "{findings:?}");
}

#[tokio::test]
async fn an_application_commits_in_two_phases_while_workers_poll() {
    let h = PostgresHarness::start(Setup::default()).await;
    let listening = h.open();
    let found = finding(&listening, "two-phase commits").await.unwrap();
    assert!(found.level == Level::Warning && found.fix.unwrap().contains("wakeUp.mode to Polling"));

    let polling = PostgresStore::open(PostgresConfig { wake_up: WakeUp::Polling, ..h.config() }).unwrap();
    polling.check().await.unwrap();
    assert_eq!(finding(&polling, "two-phase commits").await.unwrap().level, Level::Ok);
    let worker = owner(&polling).await;
    polling.set_idle(&worker, true).await.unwrap();
    let name = &h.database;
    h.execute(&format!("BEGIN; INSERT INTO outbox (topic, payload) VALUES ('t', '1'); PREPARE TRANSACTION '{name}'"))
        .await;
    h.execute(&format!("COMMIT PREPARED '{name}'")).await;
    assert_eq!(drain(&polling, &worker, 10).await, 1);
}

/// As the guide moves them.
#[tokio::test]
async fn tables_move_to_a_schema_of_their_own() {
    let h = PostgresHarness::start(Setup::default()).await;
    h.execute("CREATE SCHEMA queuebox; INSERT INTO outbox (topic, payload) VALUES ('t', '1')").await;
    for table in [
        "outbox",
        "inbox",
        "queuebox_worker",
        "queuebox_lane",
        "queuebox_pause",
        "queuebox_endpoint",
        "queuebox_schema_history",
    ] {
        h.execute(&format!("ALTER TABLE {table} SET SCHEMA queuebox")).await;
    }
    h.execute("DROP FUNCTION queuebox_wake CASCADE").await;
    let store = PostgresStore::open(PostgresConfig { schema: Some("queuebox".into()), ..h.config() }).unwrap();
    let fix = finding(&store, "features").await.unwrap().fix.unwrap();
    h.execute(fix.strip_prefix("create it with:").unwrap()).await;
    assert_eq!(store.check().await.unwrap().notes, Vec::<String>::new());
    h.execute("INSERT INTO queuebox.outbox (topic, payload) VALUES ('t', '2')").await;
    assert_eq!(drain(&store, &owner(&store).await, 10).await, 2);
}
