//! Who can write the tables, and applications that commit in two phases.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::ports::{
    Lanes,
    schema::{Level, MigrateOptions, Schema},
};
use queuebox_postgres::{PostgresConfig, PostgresStore, WakeUp};
use queuebox_sql::TableNames;

use crate::{
    harness::PostgresHarness,
    hazards::finding,
    worker::{drain, owner},
};

/// An empty database that gives `anon` every new table, as Supabase does. The role belongs to the server, and stays.
async fn with_default_grants() -> PostgresHarness {
    let h = PostgresHarness::start(Setup { empty: true, ..Setup::default() }).await;
    h.execute("DO $$ BEGIN CREATE ROLE anon; EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$")
        .await;
    h.execute("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon").await;
    h
}

#[tokio::test]
async fn new_tables_are_closed_to_anonymous_roles_however_they_are_made() {
    let own_names =
        TableNames { outbox_table_name: "events".into(), inbox_table_name: "received".into(), ..TableNames::default() };
    for (names, is_printed) in [(TableNames::default(), false), (TableNames::default(), true), (own_names, false)] {
        let h = with_default_grants().await;
        let store = PostgresStore::open(PostgresConfig { names, ..h.config() }).unwrap();
        if is_printed {
            for statement in store.migration_statements(MigrateOptions::default()).await.unwrap() {
                h.execute(&statement).await;
            }
        } else {
            store.migrate(MigrateOptions::default()).await.unwrap();
        }
        store.check().await.unwrap();
        store.check_access(&[]).await.unwrap();
        h.execute("CREATE TABLE hooks (secret TEXT)").await;
        assert!(store.check_access(&["hooks"]).await.unwrap_err().detail.ends_with("REVOKE ALL ON hooks FROM anon;"));
    }
}

#[tokio::test]
async fn open_tables_are_refused_until_they_are_closed_or_the_role_is_allowed() {
    let h = with_default_grants().await;
    let store = h.open();
    store.migrate(MigrateOptions::default()).await.unwrap();
    h.execute("GRANT SELECT (payload) ON inbox TO anon; GRANT DELETE ON outbox TO anon; DROP TABLE queuebox_endpoint")
        .await;
    h.execute("DELETE FROM queuebox_schema_history WHERE version >= 19").await;
    // This creates a table again, and takes no right on the others.
    store.migrate(MigrateOptions::default()).await.unwrap();
    let refusal = store.check_access(&[]).await.unwrap_err().detail;
    let (advice, statements) = refusal.split_once(":\n").unwrap();
    assert_eq!(statements, "REVOKE ALL ON inbox, outbox FROM anon;");
    assert!(advice.contains("\"allowedAnonymousRoles: [anon]\""), "{advice}");
    let allowing = PostgresConfig { allowed_anonymous_roles: vec!["anon".into()], ..h.config() };
    PostgresStore::open(allowing).unwrap().check_access(&[]).await.unwrap();
    h.execute(statements).await;
    store.check_access(&[]).await.unwrap();
    assert!(finding(&store, "writers").await.unwrap().detail.ends_with(h.server.user()));

    h.execute("GRANT INSERT ON outbox TO PUBLIC; ALTER TABLE outbox ENABLE ROW LEVEL SECURITY").await;
    h.execute("CREATE POLICY all_read ON outbox FOR SELECT USING (true)").await;
    store.check_access(&[]).await.expect("no policy lets them use their right");
    h.execute("CREATE POLICY all_in ON outbox FOR INSERT WITH CHECK (true)").await;
    assert!(store.check_access(&[]).await.unwrap_err().detail.contains("REVOKE ALL ON outbox FROM public;"));
}

#[tokio::test]
async fn the_printed_statements_also_end_indirect_rights() {
    let h = with_default_grants().await;
    let (store, app) = (h.open(), queuebox_testkit::unique("app_"));
    store.migrate(MigrateOptions::default()).await.unwrap();
    h.execute(&format!("CREATE ROLE {app}; GRANT SELECT ON outbox TO {app} WITH GRANT OPTION")).await;
    for opening in [
        format!("GRANT {app} TO anon"),
        format!("SET ROLE {app}; GRANT SELECT (payload) ON outbox TO anon; RESET ROLE"),
    ] {
        h.execute(&opening).await;
        let refusal = store.check_access(&[]).await.unwrap_err().detail;
        h.execute(refusal.split_once(":\n").unwrap().1).await;
        store.check_access(&[]).await.expect(&opening);
    }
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
