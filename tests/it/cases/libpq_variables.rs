//! Environment variables of libpq, which the PostgreSQL driver reads by itself.

use queuebox_testkit::{self as testkit, Authority, Process, eventually};

use crate::support::PATIENCE;

/// A folder with `relay.yaml`, a Relay on the database in `DATABASE_URL`.
fn manifests() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let relay = format!(
        "{{apiVersion: queuebox.io/v1alpha1, kind: Relay, metadata: {{name: shop}}, \
          spec: {{database: {{postgres: {{urlFrom: {{env: DATABASE_URL}}}}}}, \
                  http: {{address: 127.0.0.1, port: {}, managementPort: {}}}}}}}",
        testkit::free_port(),
        testkit::free_port()
    );
    std::fs::write(folder.path().join("relay.yaml"), relay).unwrap();
    folder
}

#[tokio::test]
async fn pghostaddr_does_not_replace_the_host() {
    let (folder, url) = (manifests(), testkit::postgres().await.fresh_database().await);
    let program = Process::queuebox(["migrate", "-f", "relay.yaml", "--log", "warn"]).dir(folder.path());
    // The server listens on 127.0.0.1 only.
    let (status, out, log) = program.env("DATABASE_URL", url).env("PGHOSTADDR", "127.0.0.2").run(PATIENCE).await;
    assert!(status.success(), "{log}");
    assert!(format!("{out}{log}").contains("the environment variable PGHOSTADDR has no effect"), "{out}{log}");
}

#[tokio::test]
async fn pgsslmode_keeps_a_command_off_a_server_without_tls() {
    let (folder, url) = (manifests(), testkit::postgres().await.fresh_database().await);
    let migrate = |url: &str| {
        let program = Process::queuebox(["migrate", "-f", "relay.yaml"]).dir(folder.path());
        program.env("DATABASE_URL", url).env("PGSSLMODE", "verify-full").run(PATIENCE)
    };
    let (status, _, log) = migrate(&url).await;
    assert!(!status.success() && log.contains("TLS"), "{log}");
    let (status, _, log) = migrate(&format!("{url}?sslmode=disable")).await;
    assert!(status.success(), "{log}");
}

#[tokio::test]
async fn new_connections_show_a_renewed_pgsslcert() {
    let authority = Authority::new();
    let (shown, client, renewed) = (authority.server(), authority.client("first"), authority.client("second"));
    let server = testkit::private_postgres_with(&[
        ("ssl", "on"),
        ("ssl_cert_file", shown.cert.to_str().unwrap()),
        ("ssl_key_file", shown.key.to_str().unwrap()),
        ("ssl_ca_file", authority.ca_path().to_str().unwrap()),
    ])
    .await;
    let (folder, database) = (manifests(), server.fresh_database_name().await);
    let program = Process::queuebox(["run", "-f", "relay.yaml"]).dir(folder.path());
    let program = program.env("PGSSLCERT", &client.cert).env("PGSSLKEY", &client.key);
    let _worker = program.env("DATABASE_URL", server.url_of(&database)).spawn();
    let ours = "FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE application_name = 'queuebox'";
    let polls_as = async |name: &str| {
        let sql = format!("SELECT count(*) > 0 {ours} AND query LIKE '%fence%' AND client_dn LIKE '%CN={name}%'");
        (server.psql(&database, &sql).await.trim() == "t").then_some(())
    };
    eventually("the first certificate", PATIENCE, || polls_as("first")).await;

    std::fs::copy(&renewed.key, &client.key).unwrap();
    std::fs::copy(&renewed.cert, &client.cert).unwrap();
    // Again and again, because a pool with idle connections reads its secrets only once a second.
    let disconnect = format!("SELECT pg_terminate_backend(pid) {ours} AND client_dn LIKE '%CN=first%'");
    eventually("the renewed certificate", PATIENCE, || async {
        server.psql(&database, &disconnect).await;
        polls_as("second").await
    })
    .await;
}
