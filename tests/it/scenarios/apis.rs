//! APIs with their own idea of success, of headers, and of a login.

use std::sync::Arc;

use parking_lot::Mutex;
use queuebox_testkit::{self as testkit, Answer, Authority, Recorder};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::support::{Db, Kind, OutboxRow, PATIENCE, World, number, text};

#[tokio::test]
async fn the_manifest_defines_success_on_sqlite() {
    let http = json!({ "successStatuses": [409], "successWhen": "$status = 409 or ok or $headers.`x-ok` = 'yes'" });
    let world = World::on(Kind::Sqlite).await.destination("receiver", json!({ "http": http }));
    world.start().await;
    let ok = |body: &str| Answer::status(200).body(body.to_owned());
    let long = |bytes| ok(&json!({ "fill": "x".repeat(bytes), "ok": true }).to_string());
    for (answer, error) in [
        (long(200_000), ""),
        (ok("{}").header("x-ok", "yes"), ""),
        (Answer::status(409).body("{}"), ""),
        (ok(r#"{"ok":false}"#), r#"HTTP 200 OK, but successWhen is false: {"ok":false}"#),
        (Answer::status(409), ""),
        (Answer::status(409).body("Conflict"), ""),
        (ok("<html>"), "the body is not JSON): <html>"),
        (long(2_000_000), "more than 1 MiB"),
        (Answer::status(400).body(r#"{"ok":true}"#), "HTTP 400"),
    ] {
        world.receiver.answer_always(answer);
        let id = world.db.insert(OutboxRow::new("order", 1).max_attempts(1)).await;
        let row = world.db.wait_outbox(&id, if error.is_empty() { "sent" } else { "dead" }).await;
        assert!(error.is_empty() || text(&row, "last_error").contains(error), "{row}");
    }
    world.finish().await;
}

#[tokio::test]
async fn values_reach_url_headers_and_body_as_text_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let settings = json!({
        "http": { "url": world.receiver.url_for("/{{ headers.tenant }}/{{ messageId }}") },
        "headerTemplates": { "X-Time": "{{ timestamp }}", "X-Note": "{{ payload.note }}" },
        "transform": { "expression": "{'seen': [$key, $headers.tenant, $timestamp], 'note': note}", "timeout": "10s" },
    });
    let world = world.destination("receiver", settings);
    world.start().await;
    let row = || OutboxRow::new("order", 1).key("k").headers(json!({ "Tenant": "a/b", "x-note": "forged" }));
    let ids = world.db.insert_all([row().payload(r#"{"note":"a\r\nX-Admin: 1"}"#), row()]).await;
    assert!(text(&world.db.wait_outbox(&ids[0], "dead").await, "last_error").contains("headerTemplates.X-Note"));
    let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
    assert_eq!(request.path(), format!("/a%2Fb/{}", ids[1]));
    assert_eq!(request.json()["seen"], json!(["k", "a/b", request.header("x-time")]));
    assert!(!request.headers.contains_key("x-note"));
    world.finish().await;
}

#[tokio::test]
async fn probes_use_new_connections_on_sqlite() {
    let settings = json!({ "breaker": { "failures": 2, "openFor": "200ms" }, "limits": { "maxInFlight": 1 } });
    let world = World::on(Kind::Sqlite).await.destination("receiver", settings);
    let first = std::sync::OnceLock::new();
    world.receiver.answer_with(move |it| {
        Answer::status(if it.connection == *first.get_or_init(|| it.connection) { 503 } else { 200 })
    });
    world.start().await;
    world.db.insert_all((0..10).map(|n| OutboxRow::new("order", n))).await;
    world.db.wait_states("outbox", &[("sent", 10)]).await;
    world.finish().await;
}

/// A token endpoint that gives `token-A` for the assertion `A`, and the `oauth2` that reads the assertion from a file.
async fn token_endpoint(world: &World, seconds: u32) -> (Recorder, Value) {
    const FORM: &str = "grant_type=client_credentials&client_id=shop\
        &client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer&client_assertion=";
    let endpoint = Recorder::start().await;
    endpoint.answer_with(move |request| match request.text().strip_prefix(FORM) {
        Some(it) => Answer::status(200)
            .body(json!({ "access_token": format!("token-{it}"), "expires_in": seconds }).to_string()),
        None => Answer::status(400),
    });
    let file = world.folder().join("assertion");
    std::fs::write(&file, "first").unwrap();
    let oauth2 = json!({ "tokenUrl": endpoint.url(), "clientId": "shop", "clientAssertionFrom": { "file": file } });
    (endpoint, oauth2)
}

#[tokio::test]
async fn a_token_that_gets_403_is_fetched_again_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let (endpoint, oauth2) = token_endpoint(&world, 3600).await;
    let world = world.destination("receiver", json!({ "http": { "auth": { "oauth2": oauth2 } } }));
    world.receiver.answer_next([Answer::status(403)]);
    world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1)).await;
    assert_eq!(number(&world.db.wait_outbox(&id, "sent").await, "attempt"), 0);
    assert_eq!((endpoint.count(), world.receiver.requests()[1].header("authorization")), (2, "Bearer token-first"));
    world.finish().await;
}

#[tokio::test]
async fn a_shortened_key_is_removed_from_the_error_on_sqlite() {
    let auth = json!({ "header": { "name": "X-Key", "valueFrom": { "env": "KEY" } } });
    let world = World::on(Kind::Sqlite).await.env("KEY", &format!("{}-Zq7xT4mW9pLs2vKd", testkit::CANARY));
    let world = world.destination("receiver", json!({ "http": { "auth": auth } }));
    world
        .receiver
        .answer_always(Answer::status(400).body(format!("unknown key {}-Zq7x****2vKd given", testkit::CANARY)));
    world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1).max_attempts(1)).await;
    let error = world.db.wait_outbox(&id, "dead").await["last_error"].to_string();
    assert!(error.contains("unknown key [REDACTED] given"), "{error}");
    world.finish().await;
}

/// The token is the password of a user, so another password revokes it.
#[tokio::test]
async fn a_token_that_mysql_refuses_is_fetched_again() {
    let (server, user) = (testkit::mysql().await, testkit::unique("app_"));
    let world = World::on(Kind::Mysql).await;
    let database = world.db.rows("SELECT DATABASE() AS name").await[0]["name"].as_str().unwrap().to_owned();
    world.db.execute(&format!("CREATE USER {user} IDENTIFIED BY 'token-first'")).await;
    world.db.execute(&format!("GRANT ALL ON `{database}`.* TO {user}")).await;
    let (_endpoint, oauth2) = token_endpoint(&world, 3600).await;
    let world = world.relay(json!({ "database": { "mysql": {
        "urlFrom": null, "host": "127.0.0.1", "port": server.port(), "database": database, "username": user,
        "oauth2": oauth2, "tls": { "mode": "Require" },
    } } }));
    world.start().await;
    std::fs::write(world.folder().join("assertion"), "second").unwrap();
    world.db.execute(&format!("ALTER USER {user} IDENTIFIED BY 'token-second'")).await;
    for session in
        world.db.rows(&format!("SELECT id AS n FROM information_schema.processlist WHERE user = '{user}'")).await
    {
        let _has_ended_already = world.db.try_execute(&format!("KILL {}", number(&session, "n"))).await;
    }
    world.db.insert(OutboxRow::new("order", 1)).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    world.finish().await;
}

/// A PostgreSQL server behind a port that demands TLS, and records the passwords.
pub(super) struct TokenGate {
    pub server: testkit::Postgres,
    pub authority: Authority,
    pub port: u16,
    pub tokens: Arc<Mutex<Vec<String>>>,
}

impl TokenGate {
    pub async fn start() -> Self {
        let server =
            testkit::private_postgres_with(&[("pg_hba", "local all all trust\nhost all all 127.0.0.1/32 trust\n")])
                .await;
        let (gate, tokens) =
            (tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(Mutex::new(Vec::new())));
        let (port, behind, seen, authority) =
            (gate.local_addr().unwrap().port(), server.port(), tokens.clone(), Authority::new());
        let tls = tokio_rustls::TlsAcceptor::from(Arc::new(authority.server_config(&authority.server())));
        tokio::spawn(async move {
            while let Ok((client, _)) = gate.accept().await {
                tokio::spawn(ask_for_a_token(client, tls.clone(), behind, seen.clone()));
            }
        });
        Self { server, authority, port, tokens }
    }
}

#[tokio::test]
async fn a_rotating_assertion_logs_in_to_postgres() {
    let TokenGate { server, authority, port, tokens } = TokenGate::start().await;
    let name = server.fresh_database_name().await;
    let world = World::with(Db::postgres(server.url_of(&name)).await, tempfile::tempdir().unwrap()).await;
    let (_endpoint, oauth2) = token_endpoint(&world, 2).await;
    let world = world.relay(json!({ "database": { "postgres": {
        "urlFrom": null, "host": "127.0.0.1", "port": port, "database": name, "username": server.user(),
        "oauth2": oauth2, "tls": { "caFrom": { "file": authority.ca_path() } },
    } } }));
    world.start().await;
    assert_eq!(tokens.lock()[0], "token-first");
    std::fs::write(world.folder().join("assertion"), "second").unwrap();
    testkit::eventually("a login with the new token", PATIENCE, async || {
        world
            .db
            .execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'queuebox'")
            .await;
        tokens.lock().iter().any(|token| token == "token-second").then_some(())
    })
    .await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    world.finish().await;
}

/// Like RDS, asks for the password as it is, over TLS. Then connects the client to a server that asks for none.
pub async fn ask_for_a_token(
    mut client: TcpStream,
    tls: tokio_rustls::TlsAcceptor,
    server: u16,
    tokens: Arc<Mutex<Vec<String>>>,
) -> std::io::Result<()> {
    client.read_u64().await?;
    client.write_all(b"S").await?;
    let mut client = tls.accept(client).await?;
    let length = client.read_u32().await?;
    let mut startup = vec![0; length as usize - 4];
    client.read_exact(&mut startup).await?;
    client.write_all(b"R\0\0\0\x08\0\0\0\x03").await?;
    client.flush().await?;
    client.read_u8().await?;
    let mut password = vec![0; client.read_u32().await? as usize - 4];
    client.read_exact(&mut password).await?;
    tokens.lock().push(String::from_utf8_lossy(&password).trim_end_matches('\0').to_owned());
    let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
    server.write_all(&[&length.to_be_bytes()[..], &startup].concat()).await?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
}
