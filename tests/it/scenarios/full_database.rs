//! A database server without a free connection is named, and nothing advises a larger pool.

use queuebox_testkit as testkit;
use serde_json::json;

use super::causes::said;
use crate::support::{Db, OutboxRow, PATIENCE, World};

/// Manifests whose workers log in as `relay`.
async fn world_of(db: Db, url: &str) -> World {
    let (start, end) = (url.find("://").unwrap() + 3, url.find('@').unwrap());
    let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
    World::with(db, folder).await.env("DATABASE_URL", &format!("{}relay:w{}", &url[..start], &url[end..]))
}

#[tokio::test]
async fn full_server_and_its_refusal_are_named_on_postgres() {
    let server = testkit::private_postgres_with(&[("max_connections", "25")]).await;
    let name = server.fresh_database_name().await;
    server.psql(&name, "CREATE ROLE relay LOGIN PASSWORD 'w'; GRANT ALL ON SCHEMA public TO relay").await;
    let url = server.url_of(&name);
    let world = world_of(Db::postgres(url.clone()).await, &url).await;
    let worker = world.start().await;
    assert!(world.printed(&["doctor"]).await.contains("ok       connections: 1 worker(s) and 1 more"));
    let world = world.relay(json!({ "autoscaling": { "maxReplicas": 4 } }));
    assert!(
        world
            .printed(&["doctor"])
            .await
            .contains("warning  connections: 4 worker(s) and 1 more in a rollout take up to 30")
    );

    server.psql(&name, "ALTER ROLE relay CONNECTION LIMIT 0").await;
    server.psql(&name, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'relay'").await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    let explained = said(&world, &worker, "explain", &["unavailable", "too many connections for role"]).await;
    assert!(!explained.contains("increase") && !explained.contains("may hold a lock"), "{explained}");
    server.psql(&name, "ALTER ROLE relay CONNECTION LIMIT -1").await;
    world.receiver.wait_for(1, PATIENCE).await;

    // The application takes every connection that the worker leaves, also those for administrators.
    let mut taken = Vec::new();
    while world.db.count("SELECT count(*) FROM pg_stat_activity WHERE usesysid > 0 AND datid > 0").await < 24 {
        let application = world.db.again().await;
        taken.push((application.begin().await, application));
    }
    said(&world, &worker, "explain", &["all 22 connections that max_connections allows are in use"]).await;
    drop(taken);
    world.finish().await;
}

#[tokio::test]
async fn full_server_and_its_refusal_are_named_on_mysql() {
    let server = testkit::private_mysql().await;
    let name = server.fresh_database_name().await;
    server.sql(&name, &format!("CREATE USER relay IDENTIFIED BY 'w'; GRANT ALL ON {name}.* TO relay")).await;
    let url = server.url_of(&name);
    let world = world_of(Db::mysql(url.clone()).await, &url).await;
    let worker = world.start().await;
    assert!(world.printed(&["doctor"]).await.contains("ok       connections: 1 worker(s) and 1 more"));
    world.db.execute("SET GLOBAL max_connections = 1").await;
    said(&world, &worker, "explain", &["connections that max_connections allows are in use"]).await;
    for row in
        world.db.rows("SELECT CAST(id AS CHAR) AS id FROM information_schema.processlist WHERE user = 'relay'").await
    {
        world.db.try_execute(&format!("KILL {}", row["id"].as_str().unwrap())).await.ok();
    }
    let explained = said(&world, &worker, "explain", &["unavailable", "Too many connections"]).await;
    assert!(!explained.contains("increase"), "{explained}");
    world.db.execute("SET GLOBAL max_connections = 151").await;
    said(&world, &worker, "explain", &["Nothing is blocking messages"]).await;
    world.finish().await;
}
