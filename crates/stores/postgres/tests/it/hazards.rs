//! Rows that a worker cannot see, and a counter that was reset.

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::{
    Secret,
    ports::{
        Admitted, Inbox,
        schema::{Finding, HazardKind, Level, MigrateOptions, Purpose, Schema},
    },
};
use queuebox_postgres::{PostgresConfig, PostgresStore};
use queuebox_testkit::{PoolMode, eventually, pgbouncer};

use crate::{harness::PostgresHarness, worker::owner};

/// A role with the name of the database and the printed rights of a worker, and a store that logs in with it.
pub async fn worker_role(h: &PostgresHarness) -> PostgresStore {
    h.execute(&format!("CREATE ROLE {} LOGIN PASSWORD 'p'", h.database)).await;
    let admin = h.open();
    admin.check().await.unwrap();
    for grant in admin.grants(&h.database, Purpose::Worker) {
        h.execute(&grant).await;
    }
    admin.close().await;
    let mut config = h.config();
    (config.target.username, config.target.password) = (Secret::fixed(h.database.clone()), Some(Secret::fixed("p")));
    PostgresStore::open(config).unwrap()
}

pub async fn drop_role(h: &PostgresHarness, store: PostgresStore) {
    store.close().await;
    h.execute(&format!("DROP OWNED BY {0} CASCADE; DROP ROLE {0}", h.database)).await;
}

async fn hazards(store: &PostgresStore) -> Vec<(HazardKind, bool)> {
    store.hazards().await.unwrap().iter().map(|hazard| (hazard.kind, hazard.is_blocking)).collect()
}

pub async fn finding(store: &PostgresStore, check: &str) -> Option<Finding> {
    store.examine().await.unwrap().into_iter().find(|finding| finding.check == check)
}

/// The first statement of a fix.
pub fn statement(finding: &Finding) -> &str {
    finding.fix.as_deref().unwrap().split_once(": ").unwrap().1.split(", or: ").next().unwrap()
}

#[tokio::test]
async fn policies_that_can_hide_rows_are_named() {
    const HIDDEN: [(HazardKind, bool); 1] = [(HazardKind::RowsHidden, true)];
    let h = PostgresHarness::start(Setup::default()).await;
    let (store, role) = (worker_role(&h).await, &h.database);
    assert_eq!(hazards(&store).await, []);
    h.execute("ALTER TABLE outbox ADD shop_owner text, ENABLE ROW LEVEL SECURITY").await;
    assert_eq!(hazards(&store).await, HIDDEN, "without a policy no row is seen");
    assert_eq!(hazards(&h.open()).await, [], "the owner sees all");

    h.execute("CREATE POLICY own ON outbox USING (shop_owner = current_setting('app.tenant', true))").await;
    h.execute(&format!("CREATE POLICY reads ON outbox FOR SELECT TO {role} USING (true)")).await;
    let found = finding(&store, "policies").await.unwrap();
    assert!(found.level == Level::Error && found.detail.contains("policy own"), "{found:?}");
    h.execute(statement(&found)).await;
    assert_eq!((hazards(&store).await, finding(&store, "policies").await), (vec![], None));

    h.execute("CREATE POLICY narrow ON outbox AS RESTRICTIVE USING (shop_owner IS NOT NULL)").await;
    assert_eq!(hazards(&store).await, HIDDEN);
    h.execute("ALTER POLICY narrow ON outbox TO pg_monitor; ALTER TABLE inbox ENABLE ROW LEVEL SECURITY").await;
    let found = store.hazards().await.unwrap();
    assert!(found.len() == 1 && found[0].detail.contains("on inbox"), "{found:?}");
    h.execute(&format!("ALTER ROLE {role} BYPASSRLS")).await;
    assert_eq!(hazards(&store).await, []);
    drop_role(&h, store).await;
}

#[tokio::test]
async fn hazards_are_found_behind_a_pooler() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = worker_role(&h).await;
    h.execute("INSERT INTO outbox (topic, payload, sequence) VALUES ('t', '1', 70)").await;
    h.execute("ALTER TABLE inbox ENABLE ROW LEVEL SECURITY").await;
    h.execute(&format!("ALTER DATABASE {0} SET role = {0}", h.database)).await;
    let pooler = pgbouncer(&h.server, PoolMode::Transaction).await;
    let pooled = PostgresStore::open(PostgresConfig::from_url(&pooler.url_of(&h.database)).unwrap()).unwrap();
    assert!(pooled.check().await.unwrap().notes[0].contains("pooler"));
    assert_eq!(hazards(&pooled).await, [(HazardKind::RowsHidden, true)]);
    assert_eq!(h.one("SELECT (last_value > 70)::text FROM outbox_sequence_seq").await, "true");
    pooled.close().await;
    h.execute(&format!("SET ROLE NONE; ALTER DATABASE {} RESET role", h.database)).await;
    drop_role(&h, store).await;
}

#[tokio::test]
async fn a_counter_below_waiting_rows_is_raised_or_named() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = worker_role(&h).await;
    let is_ahead = async || h.one("SELECT (nextval('outbox_sequence_seq') > 500)::text").await == "true";
    h.execute("INSERT INTO outbox (topic, payload, sequence) VALUES ('t', '1', 500)").await;
    h.execute("ALTER SEQUENCE outbox_sequence_seq RESTART WITH 501").await;
    assert_eq!(finding(&store, "sequence").await, None);

    for reset in ["SELECT setval('outbox_sequence_seq', 1, false)", "SELECT setval('outbox_sequence_seq', 400)"] {
        h.execute(reset).await;
        assert_eq!(finding(&store, "sequence").await.unwrap().level, Level::Error);
        assert!(!is_ahead().await, "doctor changes nothing");
        assert_eq!(hazards(&store).await, []);
        assert!(is_ahead().await);
    }

    h.execute(&format!("REVOKE SELECT, UPDATE ON SEQUENCE outbox_sequence_seq FROM {}", h.database)).await;
    h.execute("ALTER SEQUENCE outbox_sequence_seq RESTART").await;
    assert_eq!(hazards(&store).await, [(HazardKind::SequenceBehind, true)]);
    h.execute(statement(&finding(&store, "sequence").await.unwrap())).await;
    assert_eq!(hazards(&store).await, []);
    assert!(is_ahead().await);

    h.execute("ALTER SEQUENCE outbox_sequence_seq CACHE 20").await;
    assert_eq!(hazards(&store).await, [(HazardKind::SequenceUnordered, false)]);
    h.execute(statement(&finding(&store, "sequence").await.unwrap())).await;
    assert_eq!(hazards(&store).await, []);
    drop_role(&h, store).await;
}

/// As in a table that was taken over, which has neither QueueBox's sequence nor a history.
#[tokio::test]
async fn the_counter_of_an_identity_column_is_granted_and_raised() {
    let h = PostgresHarness::start(Setup::default()).await;
    h.execute(
        "DROP SEQUENCE outbox_sequence_seq CASCADE; DROP TABLE queuebox_schema_history;
         ALTER TABLE outbox ALTER sequence ADD GENERATED BY DEFAULT AS IDENTITY (SEQUENCE NAME \"Numbers\");
         INSERT INTO outbox (topic, payload, sequence) VALUES ('t', '1', 500)",
    )
    .await;
    let store = worker_role(&h).await;
    assert_eq!(hazards(&store).await, []);
    assert_eq!(h.one("SELECT (last_value > 500)::text FROM \"Numbers\"").await, "true");
    drop_role(&h, store).await;
}

#[tokio::test]
async fn no_second_set_of_tables_is_created_in_the_search_path() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = worker_role(&h).await;
    h.execute(&format!("CREATE SCHEMA AUTHORIZATION {}", h.database)).await;
    assert_eq!(store.migrate(MigrateOptions::default()).await.unwrap().applied, Vec::<String>::new());
    assert_eq!(h.one("SELECT count(*)::text FROM pg_class WHERE relname = 'outbox'").await, "1");
    drop_role(&h, store).await;
}

/// The application's own table of that name is no set of tables.
#[tokio::test]
async fn tables_are_created_in_front_of_a_foreign_outbox() {
    let h = PostgresHarness::start(Setup { empty: true, ..Setup::default() }).await;
    h.execute("CREATE TABLE outbox (mail text); INSERT INTO outbox VALUES ('hello'); CREATE SCHEMA \"tenant-42\"")
        .await;
    h.execute(&format!("ALTER DATABASE {} SET search_path = \"tenant-42\", public", h.database)).await;
    let store = h.open();
    store.migrate(MigrateOptions::default()).await.unwrap();
    store.check().await.unwrap();
    assert_eq!(hazards(&store).await, []);
    assert_eq!(store.grants("app", Purpose::App)[1], "GRANT INSERT ON \"tenant-42\".\"outbox\" TO \"app\"");
}

#[tokio::test]
async fn messages_in_another_outbox_without_a_worker_are_named() {
    let h = PostgresHarness::start(Setup::default()).await;
    h.execute("CREATE SCHEMA queuebox").await;
    h.execute(&format!("ALTER DATABASE {} SET search_path = queuebox, public", h.database)).await;
    let in_schema =
        |schema: &str| PostgresStore::open(PostgresConfig { schema: Some(schema.into()), ..h.config() }).unwrap();
    let (named, by_path, old) = (in_schema("queuebox"), h.open(), in_schema("public"));
    named.migrate(MigrateOptions::default()).await.unwrap();
    assert_eq!((hazards(&named).await, hazards(&by_path).await), (vec![], vec![]));
    assert_eq!(finding(&named, "other tables").await.unwrap().level, Level::Ok);
    assert_eq!(finding(&by_path, "other tables").await.unwrap().level, Level::Warning);

    h.execute("INSERT INTO public.outbox (topic, payload) VALUES ('t', '1')").await;
    let found = finding(&by_path, "other tables").await.unwrap();
    assert!(found.level == Level::Error && found.detail.starts_with("messages wait in public.outbox"), "{found:?}");
    assert_eq!(hazards(&by_path).await, [(HazardKind::OtherTables, true)]);
    assert_eq!(hazards(&named).await, [(HazardKind::OtherTables, false)]);
    owner(&old).await;
    assert_eq!((hazards(&named).await, hazards(&by_path).await), (vec![], vec![]), "another Relay serves it");
}

#[tokio::test]
async fn a_cloned_outbox_that_the_worker_may_not_read_is_named() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = worker_role(&h).await;
    h.execute("CREATE SCHEMA tenant; CREATE TABLE tenant.outbox (LIKE outbox INCLUDING ALL)").await;
    assert_eq!(hazards(&store).await, []);
    // A session reports its statistics when it ends.
    h.server.psql(&h.database, "INSERT INTO tenant.outbox (topic, payload) VALUES ('t', '1')").await;
    let found =
        eventually("the statistics", std::time::Duration::from_secs(30), async || hazards(&store).await.pop()).await;
    assert_eq!(found, (HazardKind::OtherTables, false));
    drop_role(&h, store).await;
}

#[tokio::test]
async fn a_message_that_a_trigger_deletes_is_not_confirmed() {
    let h = PostgresHarness::start(Setup::default()).await;
    let store = h.open();
    store.check().await.unwrap();
    h.execute(
        "CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN DELETE FROM inbox WHERE idempotency_key = 'b'; RETURN NULL; END $$;
         CREATE TRIGGER swallow AFTER INSERT ON inbox FOR EACH ROW EXECUTE FUNCTION swallow()",
    )
    .await;
    assert_eq!(hazards(&store).await, []);
    let batch = ["a", "b"].map(|key| queuebox_conformance::store::inbox::message("s", key));
    let skipped = Admitted::Refused(queuebox_sql::errors::insert_skipped());
    assert_eq!(store.admit(&batch).await.unwrap(), [Admitted::New(batch[0].id), skipped.clone()]);
    assert_eq!(store.admit(&batch).await.unwrap(), [Admitted::Duplicate, skipped]);
}
