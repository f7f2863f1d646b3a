//! `migrate --print-grants` with the manifest of a user who doesn't have these rights yet.

use queuebox_testkit as testkit;
use serde_json::json;

use crate::support::{Db, Kind, PATIENCE, World};

async fn run(world: &World, arguments: &[&str]) -> (bool, String, String) {
    let folder = world.write_manifests(1, 2);
    let arguments = [arguments, &["-f", folder.to_str().unwrap()]].concat();
    let (status, out, log) = world.program(&arguments).run(PATIENCE).await;
    (status.success(), out, log)
}

/// `doctor` leads to the grants, and finds all rights once the administrator has run them.
async fn gets_its_rights(world: World, user: &str) -> World {
    let mut url = reqwest::Url::parse(&world.db.address).unwrap();
    url.set_username(user).and(url.set_password(Some("w"))).unwrap();
    let world = world.env("DATABASE_URL", url.as_str());
    let (is_ok, findings, log) = run(&world, &["doctor"]).await;
    assert!(!is_ok && findings.contains("--print-grants"), "{findings}{log}");
    let (is_ok, grants, log) = run(&world, &["migrate", "--print-grants", user]).await;
    assert!(is_ok && log.contains("assume that the tables exist"), "{grants}{log}");
    for grant in grants.lines() {
        world.db.execute(grant).await;
    }
    let (_, findings, log) = run(&world, &["doctor"]).await;
    assert!(findings.contains("SELECT, INSERT, UPDATE and DELETE on all tables"), "{findings}{log}");
    world
}

#[tokio::test]
async fn a_role_without_the_schema_gets_its_rights_on_postgres() {
    let server = testkit::postgres().await;
    let db = Db::postgres(server.url_of(&server.fresh_database_name().await)).await;
    let world = World::with(db, tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap()).await;
    let world = world.relay(json!({ "database": { "postgres": { "schema": "own" } } }));
    let role = testkit::unique("worker");
    world.db.execute(&format!("CREATE SCHEMA own; CREATE ROLE {role} LOGIN PASSWORD 'w'")).await;
    assert!(run(&world, &["migrate"]).await.0);
    let world = Box::pin(gets_its_rights(world, &role)).await;
    world.db.execute(&format!("DROP OWNED BY {role}; DROP ROLE {role}")).await;
    world.finish().await;
}

/// The user may only read the outbox, as for `queuebox takeover`. The script makes no history.
#[tokio::test]
async fn a_user_of_a_table_that_was_taken_over_gets_its_rights_on_mysql() {
    let world = World::on(Kind::Mysql).await;
    let world = world.relay(json!({ "database": { "migrate": "Manual", "outboxTableName": "events" } }));
    let user = format!("w{}", &uuid::Uuid::new_v4().simple().to_string()[..20]);
    world.db.execute("CREATE TABLE events (id CHAR(36) PRIMARY KEY, topic TEXT, payload JSON)").await;
    world.db.execute(&format!("CREATE USER {user} IDENTIFIED BY 'w'; GRANT SELECT ON events TO {user}")).await;
    let (is_ok, script, log) = run(&world, &["takeover", "--sent", "all", "--any-order", "--rows-stay"]).await;
    assert!(is_ok, "{log}");
    world.db.execute(&script).await;
    let world = Box::pin(gets_its_rights(world, &user)).await;
    world.db.execute(&format!("DROP USER {user}")).await;
    world.finish().await;
}
