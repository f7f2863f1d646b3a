//! Connection strings of other drivers against real servers: their TLS, and where their tables are.

use queuebox_testkit as testkit;

use crate::support::PATIENCE;

/// Runs a command for a Relay that has only this connection string. Returns its success, and all that it printed.
async fn run(command: &str, kind: &str, string: &str) -> (bool, String) {
    let folder = tempfile::tempdir().unwrap();
    let relay = format!(
        "{{apiVersion: queuebox.io/v1alpha1, kind: Relay, metadata: {{name: shop}}, \
          spec: {{database: {{{kind}: {{urlFrom: {{env: DATABASE_URL}}}}}}}}}}"
    );
    std::fs::write(folder.path().join("relay.yaml"), relay).unwrap();
    let program = testkit::Process::queuebox([command, "-f", "relay.yaml"]).dir(folder.path());
    let (status, out, log) = program.env("DATABASE_URL", string).run(PATIENCE).await;
    (status.success(), out + &log)
}

async fn migrates(kind: &str, string: &str) {
    let (succeeded, said) = run("migrate", kind, string).await;
    assert!(succeeded, "{said}");
}

async fn is_refused(kind: &str, string: &str, cause: &str) {
    let (succeeded, said) = run("migrate", kind, string).await;
    assert!(!succeeded && said.contains(cause), "{}: {said}", string.rsplit(['?', ';', ' ']).next().unwrap());
}

const NO_TLS: &str = "server does not support TLS";

#[tokio::test]
async fn a_string_that_asks_for_tls_never_connects_in_plain_text_on_postgres() {
    let server = testkit::postgres().await;
    let database = server.fresh_database_name().await;
    let (url, port, user, password) = (server.url_of(&database), server.port(), server.user(), server.password());
    let libpq = format!("host=127.0.0.1 port={port} dbname={database} user={user} password='{password}'");
    let ado_net = format!("Host=127.0.0.1;Port={port};Database={database};Username={user};Password={password}");
    for parameters in ["ssl=require", "ssl=1", "requiressl=1", "channel_binding=require", "sslaccept=strict"] {
        is_refused("postgres", &format!("{url}?{parameters}"), NO_TLS).await;
    }
    is_refused("postgres", &format!("{libpq} sslmode=require"), NO_TLS).await;
    is_refused("postgres", &format!("{ado_net};SSL Mode=Require"), NO_TLS).await;
    migrates("postgres", &libpq).await;
    migrates("postgres", &ado_net).await;

    let (succeeded, said) = run("check", "postgres", &format!("{url}?sslmod=require")).await;
    assert!(succeeded && said.contains("unsupported parameter sslmod"), "{said}");
}

#[tokio::test]
async fn a_string_that_asks_for_tls_never_connects_in_plain_text_on_mariadb() {
    let server = testkit::mariadb().await;
    let database = server.fresh_database_name().await;
    // From 11.4 on, the server has a certificate of its own, as MySQL has.
    let offers_tls = server.sql(&database, "SELECT @@have_ssl").await.trim() == "YES";
    let (url, port, user, password) = (server.url_of(&database), server.port(), server.user(), server.password());
    let ado_net = format!("Server=127.0.0.1;Port={port};Database={database};Uid={user};Pwd={password}");
    let verified = ["useSSL=true&requireSSL=true&verifyServerCertificate=true", "sslaccept=strict", "tls=true"];
    for parameters in verified {
        is_refused("mysql", &format!("{url}?{parameters}"), if offers_tls { "certificate" } else { NO_TLS }).await;
    }
    let urls = ["useSSL=true", "ssl=true", "sslaccept=accept_invalid_certs"].map(|it| format!("{url}?{it}"));
    for string in urls.into_iter().chain([format!("{ado_net};SslMode=Required")]) {
        let (succeeded, said) = run("migrate", "mysql", &string).await;
        assert_eq!((succeeded, said.contains(NO_TLS)), (offers_tls, !offers_tls), "{said}");
    }
    migrates("mysql", &ado_net).await;
}

#[tokio::test]
async fn a_certificate_is_verified_where_the_string_asks_for_it() {
    let authority = testkit::Authority::new();
    let shown = authority.server();
    let (cert, key) = (shown.cert.to_str().unwrap(), shown.key.to_str().unwrap());
    let server = testkit::private_postgres_with(&[("ssl", "on"), ("ssl_cert_file", cert), ("ssl_key_file", key)]).await;
    let url = server.fresh_database().await;
    for parameters in ["sslmode=require&sslaccept=strict", "sslmode=require&channel_binding=require"] {
        is_refused("postgres", &format!("{url}?{parameters}"), "UnknownIssuer").await;
    }
    migrates("postgres", &format!("{url}?sslaccept=strict&sslcert={}", authority.ca_path().display())).await;
    migrates("postgres", &format!("{url}?sslmode=no-verify")).await;
}

#[tokio::test]
async fn tables_are_where_the_url_says_on_postgres() {
    let server = testkit::postgres().await;
    let (old, new) = (server.fresh_database_name().await, server.fresh_database_name().await);
    let schemas = async |database: &str| {
        let sql = "SELECT string_agg(schemaname, ' ' ORDER BY schemaname) FROM pg_tables WHERE tablename = 'outbox'";
        server.psql(database, sql).await.trim().to_owned()
    };
    for database in [&old, &new] {
        server.psql(database, "CREATE SCHEMA app").await;
    }

    migrates("postgres", &format!("{}?dbname={new}&schema=app", server.url_of(&old))).await;
    assert_eq!((schemas(&old).await.as_str(), schemas(&new).await.as_str()), ("", "app"));

    migrates("postgres", &server.url_of(&old)).await;
    migrates("postgres", &format!("{}?options=-csearch_path%3Dapp", server.url_of(&old))).await;
    assert_eq!(schemas(&old).await, "app public");
}

#[tokio::test]
async fn tables_are_where_the_url_says_on_mariadb() {
    let server = testkit::mariadb().await;
    let (first, second) = (server.fresh_database_name().await, server.fresh_database_name().await);
    let closed = testkit::Proxy::to(server.port()).await;
    closed.set(testkit::ProxyMode::Refuse);

    let url = format!("{}?database={second}&port={}", server.url_through(closed.port(), &first), server.port());
    migrates("mysql", &url).await;
    assert_eq!(server.sql(&first, "SHOW TABLES").await.trim(), "");
}
