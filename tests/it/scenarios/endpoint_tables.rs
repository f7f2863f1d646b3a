//! The tables of endpoints that applications already have work through a view, or are refused with the cure.

use queuebox_testkit as testkit;

use super::endpoints::{OPEN, SECRET, add, message, numbers_at, wait_count, with_endpoints, with_printed_table};
use crate::support::{Db, Kind, PATIENCE, World};

const TENANT: &str = "0198D1B2-7C3E-7A10-8F4D-2B6A9C1E5D70";
const BINARY: (&str, &str) = ("BINARY(16)", "x'0198d1b27c3e7a108f4d2b6a9c1e5d70'");
const UUID: (&str, &str) = ("UUID", "'0198d1b2-7c3e-7a10-8f4d-2b6a9c1e5d70'");
const JSON: (&str, &str) = ("JSON", r#"'["other", "*"]'"#);

/// `key` and `topics` are each a type and a value.
async fn is_read(world: World, key: (&str, &str), topics: (&str, &str)) {
    let world = with_endpoints(world).await;
    let (url, (key_type, key), (topics_type, topics)) = (world.receiver.url_for("/canary-1"), key, topics);
    let table = format!(
        "CREATE TABLE hooks (id {key_type}, tenant {key_type}, url TEXT, secret TEXT, previous_secret TEXT,
                             topics {topics_type}, disabled_at TIMESTAMP NULL);
         INSERT INTO hooks VALUES ({key}, {key}, '{url}', '{SECRET}', NULL, {topics}, NULL)"
    );
    world.db.execute(&table).await;
    if world.db.kind == Kind::Postgres {
        world.db.execute("CREATE DOMAIN label AS text NOT NULL; ALTER TABLE hooks ADD name label DEFAULT ''").await;
    }
    world.db.insert_all([message(TENANT, 0), message(&TENANT.to_lowercase(), 7), message("acme", 14)]).await;
    world.start().await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!(numbers_at(&world, "1"), [0, 7]);
    wait_count(&world, "outbox WHERE last_error LIKE 'no_tenant:%UUID'", 1).await;
    wait_count(&world, &format!("outbox WHERE destination = 'customers/{}'", TENANT.to_lowercase()), 2).await;
    world.receiver.answer_next([testkit::Answer::status(410)]);
    world.db.insert(message(TENANT, 21)).await;
    wait_count(&world, "hooks WHERE disabled_at IS NOT NULL", 1).await;
    world.finish().await;
}

#[tokio::test]
async fn uuids_and_arrays_are_read_on_postgres() {
    for topics in [("VARCHAR[]", "'{order.paid,*}'"), JSON] {
        is_read(World::on(Kind::Postgres).await, UUID, topics).await;
    }
}

#[tokio::test]
async fn uuids_and_arrays_are_read_on_mysql() {
    is_read(World::on(Kind::Mysql).await, BINARY, JSON).await;
}

#[tokio::test]
async fn uuids_and_arrays_are_read_on_mariadb() {
    for key in [BINARY, UUID] {
        let db = Db::mysql(testkit::mariadb().await.fresh_database().await).await;
        is_read(World::with(db, tempfile::tempdir().unwrap()).await, key, JSON).await;
    }
}

#[tokio::test]
async fn uuids_and_arrays_are_read_on_sqlite() {
    is_read(World::on(Kind::Sqlite).await, BINARY, JSON).await;
}

/// Puts a view with these last columns in front of a table with an endpoint for each of the tenants `a` and `b`.
async fn with_view(kind: Kind, columns: &str) -> World {
    let world = with_printed_table(World::on(kind).await).await;
    add(&world, "1", "a").await;
    add(&world, "2", "b").await;
    world.db.execute("ALTER TABLE hooks RENAME TO own; ALTER TABLE own ADD paused BOOLEAN DEFAULT FALSE").await;
    world.db.execute(&view(columns)).await;
    world
}

fn view(columns: &str) -> String {
    format!("DROP VIEW IF EXISTS hooks; CREATE VIEW hooks AS SELECT id, tenant, url, secret, {columns} FROM own")
}

/// The status names the `problem`, and the message of tenant `a` waits for the `cure`.
async fn waits_for(world: World, problem: &str, cure: &str) {
    let worker = world.start().await;
    let id = world.db.insert(message("a", 1)).await;
    let is_named = async || worker.get("/status").await.body.contains(problem).then_some(());
    testkit::eventually(problem, PATIENCE, is_named).await;
    assert_eq!(world.db.outbox(&id).await["state"], "pending");
    world.db.execute(cure).await;
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert!(numbers_at(&world, "1").contains(&1));
    world.finish().await;
}

async fn a_flag_is_no_time(kind: Kind) {
    let world = with_view(kind, "previous_secret, topics, paused AS disabled_at").await;
    let (is_ok, said, _) = world.command(&["doctor"]).await;
    assert!(!is_ok && said.contains("CASE WHEN"), "{said}");
    let cure = view("NULL AS previous_secret, NULL AS topics, CASE WHEN paused THEN now() END AS disabled_at");
    waits_for(world, "disabled_at has the unsupported type", &cure).await;
}

#[tokio::test]
async fn a_flag_is_no_time_on_postgres() {
    a_flag_is_no_time(Kind::Postgres).await;
}

#[tokio::test]
async fn a_flag_is_no_time_on_mysql() {
    a_flag_is_no_time(Kind::Mysql).await;
}

#[tokio::test]
async fn doctor_names_the_readers_of_secrets_on_postgres() {
    let world = with_view(Kind::Postgres, "previous_secret, topics, disabled_at").await;
    let doctor_after = async |statements: &str| {
        world.db.execute(statements).await;
        world.command(&["doctor"]).await.1
    };
    let role = testkit::unique("reports_");
    let said = doctor_after(&format!("CREATE ROLE {role}; GRANT SELECT (id, tenant) ON hooks TO {role}")).await;
    assert!(said.contains("the secrets in hooks can be read by") && !said.contains(&role), "{said}");
    let said = doctor_after(&format!("GRANT SELECT (secret) ON hooks TO {role}")).await;
    assert!(said.contains(&role), "{said}");

    // A view reads with the rights of its owner, so the protection of its table does not help.
    let said = doctor_after("ALTER TABLE own ENABLE ROW LEVEL SECURITY; GRANT ALL ON own, hooks TO PUBLIC").await;
    assert!(said.contains("REVOKE ALL ON hooks FROM public"), "{said}");
    let said = doctor_after("DROP VIEW hooks; ALTER TABLE own RENAME TO hooks").await;
    assert!(!said.contains("REVOKE"), "{said}");
    let said = doctor_after("CREATE POLICY adding ON hooks FOR INSERT WITH CHECK (true)").await;
    assert!(said.contains("REVOKE ALL ON hooks FROM public"), "{said}");
    world.finish().await;
}

#[tokio::test]
async fn a_policy_behind_a_view_is_named_on_postgres() {
    let (world, role) =
        (with_view(Kind::Postgres, "previous_secret, topics, disabled_at").await, testkit::unique("app_"));
    let guard = format!(
        "CREATE ROLE {role}; GRANT SELECT ON own TO {role}; ALTER VIEW hooks OWNER TO {role};
         ALTER TABLE own ENABLE ROW LEVEL SECURITY; CREATE POLICY one ON own USING (tenant = 'b')"
    );
    world.db.execute(&guard).await;
    let cure = format!("CREATE POLICY queuebox ON own TO {role} USING (true)");
    waits_for(world, &cure, &cure).await;
}

#[tokio::test]
async fn a_row_that_a_view_cannot_compute_delays_only_its_tenant_on_postgres() {
    let world = with_view(Kind::Postgres, "previous_secret::int::text, topics, disabled_at").await;
    world.db.execute("UPDATE own SET previous_secret = 'x' WHERE tenant = 'a'").await;
    world.db.insert_all([message("a", 2), message("b", 3)]).await;
    let worker = world.start().await;
    assert_eq!(world.receiver.wait_for(1, PATIENCE).await[0].json()["n"], 3);
    let is_named = async || worker.get("/status").await.body.contains("EndpointsUnreadable").then_some(());
    testkit::eventually("the status names the lookup", PATIENCE, is_named).await;
    world.db.execute("UPDATE own SET previous_secret = NULL").await;
    assert_eq!(world.receiver.wait_for(2, PATIENCE).await[1].json()["n"], 2);
    world.finish().await;
}
