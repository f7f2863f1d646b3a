//! Databases as teams have them: old certificates, many schemas, partitions, clusters and local times.

mod local_times;

use std::path::Path;

use queuebox_testkit::{self as testkit, Process};
use serde_json::json;

use crate::support::{Db, Kind, OutboxRow, PATIENCE, World, on_every_database, on_servers};

async fn delivers(world: &World) {
    let id = world.db.insert(OutboxRow::new("order", 1)).await;
    world.db.wait_outbox(&id, "sent").await;
}

/// The files of a certificate and its key. OpenSSL has an option for version 1 since that is no longer its default.
async fn version_1_certificate(directory: &Path) -> [String; 2] {
    let script = "new='req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db -keyout key'
        openssl $new -x509v1 -config /dev/null -out crt || { openssl $new -out csr && openssl x509 -req -in csr -signkey key -out crt; }
        chmod a+rx . crt key; openssl x509 -in crt -noout -text";
    let (_, out, log) = Process::program("/bin/sh").args(["-c", script]).dir(directory).run(PATIENCE).await;
    assert!(out.contains("Version: 1"), "{out}{log}");
    ["crt", "key"].map(|name| directory.join(name).display().to_string())
}

/// The server takes only TLS, and a certificate of the client that has version 1 too.
#[tokio::test]
async fn a_version_1_certificate_works_unless_it_is_verified_on_postgres() {
    let directory = tempfile::tempdir().unwrap();
    let [cert, key] = version_1_certificate(directory.path()).await;
    let rules = "hostssl all relay all trust clientcert=verify-ca\nhost all relay all reject\nhost all all all trust\n";
    let settings =
        [("ssl", "on"), ("ssl_cert_file", &cert), ("ssl_ca_file", &cert), ("ssl_key_file", &key), ("pg_hba", rules)];
    let server = testkit::private_postgres_with(&settings).await;
    let db = Db::postgres(format!("{}?sslmode=disable", server.url_of("postgres"))).await;
    db.execute("CREATE ROLE relay LOGIN SUPERUSER").await;
    let url = |mode| format!("postgres://relay@127.0.0.1:{}/postgres?sslmode={mode}", server.port());
    let world = World::with(db, directory).await.env("DATABASE_URL", &url("verify-full"));
    let (is_ok, out, _) = world.command(&["doctor"]).await;
    assert!(!is_ok && out.contains("subjectAltName"), "{out}");
    let world = world.env("DATABASE_URL", &format!("{}&sslcert={cert}&sslkey={key}", url("prefer")));
    world.migrate().await;
    let world = world.env("DATABASE_URL", &format!("{}&sslcert={cert}&sslkey={key}", url("require")));
    let worker = world.start().await;
    worker.wait_component("outbox-capture", "up").await;
    delivers(&world).await;
    server.stop().await;
    worker.process.wait_output("cannot connect to the database with a certificate", PATIENCE).await;
    server.start().await;
    delivers(&world).await;
    world.finish().await;
}

/// The first login of a user sends the password itself, which the driver does only over TLS.
#[tokio::test]
async fn a_version_1_certificate_works_unless_it_is_verified_on_mysql() {
    let (directory, server) = (tempfile::tempdir().unwrap(), testkit::private_mysql().await);
    let [cert, key] = version_1_certificate(directory.path()).await;
    let name = server.fresh_database_name().await;
    let db = Db::mysql(format!("{}?ssl-mode=DISABLED", server.url_of(&name))).await;
    db.execute(&format!(
        "SET GLOBAL ssl_ca = '{cert}', GLOBAL ssl_cert = '{cert}', GLOBAL ssl_key = '{key}'; ALTER INSTANCE RELOAD TLS;
         CREATE USER relay IDENTIFIED BY 'w' REQUIRE SSL; GRANT ALL ON {name}.* TO relay"
    ))
    .await;
    let url = |mode| format!("mysql://relay:w@127.0.0.1:{}/{name}?ssl-mode={mode}", server.port());
    let world = World::with(db, directory).await.env("DATABASE_URL", &url("VERIFY_IDENTITY"));
    let (is_ok, out, _) = world.command(&["doctor"]).await;
    assert!(!is_ok && out.contains("subjectAltName"), "{out}");
    let world = world.env("DATABASE_URL", &url("PREFERRED"));
    world.migrate().await;
    let world = world.env("DATABASE_URL", &url("REQUIRED"));
    world.start().await;
    delivers(&world).await;
    world.finish().await;
}

/// The server of `world` has a certificate from `ca` that names no host. The system trusts that authority too.
async fn only_the_explicit_mode_with_the_right_ca_connects(
    world: World,
    field: &str,
    ca: &Path,
    restart: impl Future<Output = ()>,
) {
    let tls = |mode, ca: &Path| json!({ "database": { field: { "tls": { "mode": mode, "caFrom": { "file": ca } } } } });
    let mut world = world.env("SSL_CERT_FILE", ca.to_str().unwrap());
    let other = testkit::Authority::new();
    for (mode, ca) in [("VerifyCA", ca), ("VerifyCAOnly", other.ca_path())] {
        world = world.relay(tls(mode, ca));
        let (is_ok, out, _) = world.command(&["doctor"]).await;
        assert!(!is_ok && out.contains("invalid peer certificate"), "{out}");
    }
    assert!(include_str!("../../../docs/guide/google-cloud.md").contains("tls: {mode: VerifyCAOnly, caFrom:"));
    let temporary = tempfile::tempdir().unwrap();
    let world = world.relay(tls("VerifyCAOnly", ca)).env("TMPDIR", temporary.path().to_str().unwrap());
    world.start().await;
    delivers(&world).await;
    // As a job does that deletes old files.
    std::fs::remove_dir_all(temporary.path()).unwrap();
    std::fs::create_dir(temporary.path()).unwrap();
    restart.await;
    delivers(&world).await;
    world.finish().await;
}

#[tokio::test]
async fn a_certificate_without_a_host_is_verified_by_its_ca_on_postgres() {
    let authority = testkit::Authority::new();
    let identity = authority.issue("my-project:shop-db", "URI:urn:shop-db", 1);
    let [cert, key] = [&identity.cert, &identity.key].map(|path| path.to_str().unwrap());
    let server = testkit::private_postgres_with(&[("ssl", "on"), ("ssl_cert_file", cert), ("ssl_key_file", key)]).await;
    let world = World::with(Db::postgres(server.url_of("postgres")).await, tempfile::tempdir().unwrap()).await;
    let restart = async {
        server.stop().await;
        server.start().await;
    };
    only_the_explicit_mode_with_the_right_ca_connects(world, "postgres", authority.ca_path(), restart).await;
}

/// With the certificate that the server has generated for itself.
#[tokio::test]
async fn a_certificate_without_a_host_is_verified_by_its_ca_on_mysql() {
    let server = testkit::private_mysql().await;
    let db = Db::mysql(server.url_of(&server.fresh_database_name().await)).await;
    let settings = db.rows("SELECT @@datadir AS directory").await;
    let ca = Path::new(settings[0]["directory"].as_str().unwrap()).join("ca.pem");
    let world = World::with(db, tempfile::tempdir().unwrap()).await;
    let restart = async {
        server.stop().await;
        server.start().await;
    };
    only_the_explicit_mode_with_the_right_ca_connects(world, "mysql", &ca, restart).await;
}

#[tokio::test]
async fn one_outbox_serves_a_schema_for_each_tenant_on_postgres() {
    let world = World::on(Kind::Postgres)
        .await
        .destination("receiver", json!({ "fairness": { "groupBy": "{{ headers.tenant }}" } }));
    world.start().await;
    let default = "jsonb_build_object('tenant', current_schema())";
    assert!(include_str!("../../../docs/guide/postgresql.md").contains(default));
    world.db.execute(&format!("ALTER TABLE outbox ALTER headers SET DEFAULT {default}")).await;
    for tenant in 0..30 {
        let mut tx = world.db.begin().await;
        tx.execute(&format!("CREATE SCHEMA t{tenant}; SET LOCAL search_path = t{tenant}, public")).await;
        tx.insert(OutboxRow::new("order", tenant)).await;
        if tenant % 3 == 0 { tx.rollback().await } else { tx.commit().await }
    }
    world.db.wait_states("outbox", &[("sent", 20)]).await;
    for request in world.receiver.wait_for(20, PATIENCE).await {
        assert_eq!(request.header("tenant"), format!("t{}", request.json()["n"]));
    }
    world.finish().await;
}

/// The table of version 1 is divided in two levels, of which one is in another schema.
#[tokio::test]
async fn every_migration_works_on_a_partitioned_outbox_on_postgres() {
    for is_printed in [false, true] {
        let world = World::on(Kind::Postgres).await;
        let first =
            include_str!("../../../crates/stores/postgres/migrations/0001_outbox.sql").replace("{outbox}", "model");
        world.db.execute(&format!(
            r#"{first}; CREATE TABLE outbox (LIKE model INCLUDING DEFAULTS) PARTITION BY RANGE (created_at); DROP TABLE model;
               CREATE INDEX ON outbox (id); CREATE SCHEMA "Parts"; CREATE TABLE rest PARTITION OF outbox DEFAULT PARTITION BY HASH (id);
               CREATE TABLE "Parts"."All" PARTITION OF rest FOR VALUES WITH (MODULUS 1, REMAINDER 0)"#
        )).await;
        world.db.insert(OutboxRow::new("order", 1)).await;
        if is_printed {
            world.psql(&world.printed(&["migrate", "--baseline", "1", "--print"]).await).await.unwrap();
        } else {
            world.printed(&["migrate", "--baseline", "1"]).await;
        }
        let unattached = r#"SELECT count(*) FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
                             WHERE NOT i.indisvalid OR i.indrelid = '"Parts"."All"'::regclass AND NOT c.relispartition"#;
        assert_eq!(world.db.count(unattached).await, 0);
        let said = world.printed(&["doctor"]).await;
        assert!(!said.contains("pending migrations") && !said.contains("partitions:"), "{said}");
        world.start().await;
        world.db.wait_states("outbox", &[("sent", 1)]).await;
        world.finish().await;
    }
}

async fn doctor_warns_of_many_partitions(kind: Kind) {
    let world = World::on(kind).await;
    let table = "CREATE TABLE outbox (part INT DEFAULT 0, topic VARCHAR(255), payload JSON) PARTITION BY HASH (part)";
    let part = |n| format!("; CREATE TABLE part_{n} PARTITION OF outbox FOR VALUES WITH (MODULUS 17, REMAINDER {n})");
    let parts = if kind == Kind::Mysql { " PARTITIONS 17".to_owned() } else { (0..17).map(part).collect() };
    world.db.execute(&format!("{table}{parts}")).await;
    world.db.execute(&world.printed(&["takeover", "--sent", "all", "--any-order", "--rows-stay"]).await).await;
    world.migrate().await;
    let (_, said, _) = world.command(&["doctor"]).await;
    assert!(said.contains("has 17 partitions") && !said.contains("pending migrations"), "{said}");
}

/// Two plain tables stand in for the catalog of Citus, and a function for the version of YugabyteDB.
#[tokio::test]
async fn distributed_tables_and_servers_are_named_on_postgres() {
    let world = World::on(Kind::Postgres).await;
    let db = &world.db;
    db.execute("CREATE TABLE pg_dist_partition (logicalrelid regclass); CREATE TABLE pg_dist_schema AS SELECT 'public'::regnamespace::oid AS schemaid").await;
    assert!(world.command(&["migrate"]).await.2.contains("Citus manages schema public"));
    assert_eq!(db.count("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'").await, 2);
    db.execute("DELETE FROM pg_dist_schema").await;
    world.migrate().await;
    db.execute(&format!(
        "INSERT INTO pg_dist_partition VALUES ('outbox'); ALTER DATABASE {} SET search_path = public, pg_catalog;
         CREATE FUNCTION public.version() RETURNS text RETURN 'PostgreSQL 15.2-YB-2025.1.0.0-b0'",
        db.address.rsplit('/').next().unwrap()
    ))
    .await;
    for command in ["run", "doctor"] {
        let (is_ok, out, log) = world.command(&[command]).await;
        let said = out + &log;
        assert!(!is_ok && said.contains("Citus manages table outbox") && said.contains("YugabyteDB is not"), "{said}");
    }
    assert_eq!(db.count("SELECT count(*) FROM queuebox_lane").await, 0);
}

#[tokio::test]
async fn a_migration_of_a_large_table_waits_for_the_user_on_galera() {
    let server = testkit::private_galera().await;
    let world = World::with(Db::mysql(server.fresh_database().await).await, tempfile::tempdir().unwrap()).await;
    world.start().await.process.terminate(PATIENCE).await;
    world.db.execute(
        "DELETE FROM queuebox_schema_history WHERE version >= 17;
         INSERT INTO inbox (source, idempotency_key, payload, state) SELECT 's', seq, '1', 'processed' FROM seq_0_to_10000",
    ).await;
    let worker = world.start().await;
    delivers(&world).await;
    let waits = async || worker.get("/status").await.body.contains("Galera stops all writes");
    testkit::eventually("the worker says why", PATIENCE, async || waits().await.then_some(())).await;
    assert_eq!(world.db.count("SELECT max(version) FROM queuebox_schema_history").await, 16);
    world.migrate().await;
    testkit::eventually("the worker notices", PATIENCE, async || (!waits().await).then_some(())).await;
    world.finish().await;
}

fn with_own_outbox(world: World) -> World {
    let mapping = json!({ "outbox": { "scheduledAt": "due" } });
    world.relay(json!({ "database": { "migrate": "Manual", "outboxTableName": "mail", "columnMapping": mapping } }))
}

async fn takeover_warns_of_a_key_header_that_no_row_has(kind: Kind) {
    let world = with_own_outbox(World::on(kind).await);
    world.db.execute(r#"CREATE TABLE mail (topic VARCHAR(255), payload TEXT, headers TEXT); INSERT INTO mail VALUES ('a', '1', '{"ID": "7"}')"#).await;
    for header in ["id", "ID"] {
        let (is_ok, _, log) = world.command(&["takeover", "--sent", "all", "--key-header", header]).await;
        assert!(is_ok && log.contains("use --key-header ID") == (header == "id"), "{log}");
    }
}

on_servers!(doctor_warns_of_many_partitions);
on_every_database!(takeover_warns_of_a_key_header_that_no_row_has);
