//! Logins with a Google identity, against mocks of the metadata server, the token endpoint and Pub/Sub.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use queuebox_testkit::{Answer, Authority, CANARY, Process, Recorder};
use serde_json::{Value, json};

use super::apis::TokenGate;
use crate::support::{Db, Kind, OutboxRow, PATIENCE, World};

const EMAIL: &str = "queuebox@shop.iam.example";
const FILE_VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS";

fn id_token() -> String {
    format!("e30.e30.{CANARY}")
}

fn issue_tokens(google: &Recorder) {
    google.answer_with(|request| {
        let tokens =
            json!({ "access_token": CANARY, "id_token": id_token(), "token_type": "Bearer", "expires_in": 3600 });
        let body = match request.path().rsplit('/').next() {
            Some("email") => EMAIL.to_owned(),
            Some("identity") => id_token(),
            _ => tokens.to_string(),
        };
        Answer::ok().header("metadata-flavor", "Google").body(body)
    });
}

/// Gives the workers a key file or a metadata server. Both lead to the mock that is returned.
async fn with_identity(world: World, has_key: bool) -> (World, Recorder) {
    let google = Recorder::start().await;
    issue_tokens(&google);
    let home = world.folder().to_str().unwrap().to_owned();
    if !has_key {
        // In the real home directory, gcloud may have left credentials.
        let world = world.env("HOME", &home).env("GCE_METADATA_HOST", google.url().trim_start_matches("http://"));
        return (world.without_env(FILE_VARIABLE), google);
    }
    let (_, key, _) = Process::program("openssl").args(["genpkey", "-algorithm", "RSA"]).run(PATIENCE).await;
    let file = json!({
        "type": "service_account", "project_id": "shop", "client_email": EMAIL, "private_key_id": "1",
        "private_key": key, "token_uri": google.url_for("/token"),
    });
    let path = format!("{home}/key");
    std::fs::write(&path, file.to_string()).unwrap();
    (world.env(FILE_VARIABLE, &path), google)
}

/// Returns a claim of the first request's assertion, or else its first parameter.
fn asked_for(google: &Recorder, claim: &str) -> String {
    let request = google.requests().remove(0);
    if let Some(claims) = request.text().split('.').nth(1) {
        let claims: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).unwrap()).unwrap();
        return claims[claim].as_str().unwrap().to_owned();
    }
    let url = reqwest::Url::parse(&format!("http://mock{}", request.uri)).unwrap();
    url.query_pairs().next().unwrap().1.into_owned()
}

#[tokio::test]
async fn an_http_receiver_gets_an_id_token_once_google_issues_one() {
    for has_key in [false, true] {
        let (world, google) = with_identity(World::on(Kind::Sqlite).await, has_key).await;
        let world = world.destination("receiver", json!({ "http": { "auth": { "google": {} } } }));
        google.answer_next([Answer::status(403)]);
        world.start().await;
        world.db.insert(OutboxRow::new("t", 1)).await;
        let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
        assert!(request.header("authorization") == format!("Bearer {}", id_token()));
        assert_eq!(request.header("x-attempt"), "0");
        assert_eq!(asked_for(&google, "target_audience"), world.receiver.url());
        world.finish().await;
    }
}

#[tokio::test]
async fn doctor_says_what_is_wrong_with_a_key_file() {
    let (world, _google) = with_identity(World::on(Kind::Sqlite).await, true).await;
    let world = world.destination("receiver", json!({ "http": { "auth": { "google": {} } } }));
    for (content, expected) in [
        ("", "use the JSON file as Google has issued it"),
        ("\u{feff}{}", "without a byte order mark"),
        (r#"{"type": "other"}"#, r#"unsupported type "other""#),
        (r#"{"type": "authorized_user"}"#, "use or impersonate a service account"),
    ] {
        std::fs::write(world.folder().join("key"), content).unwrap();
        let (is_ok, said, _) = world.command(&["doctor"]).await;
        assert!(!is_ok && said.contains(expected), "{said}");
    }
    world.finish().await;
}

#[tokio::test]
async fn an_access_token_is_the_password_at_cloud_sql() {
    let gate = TokenGate::start().await;
    for has_key in [false, true] {
        let name = gate.server.fresh_database_name().await;
        let world = World::with(Db::postgres(gate.server.url_of(&name)).await, tempfile::tempdir().unwrap()).await;
        let (world, google) = with_identity(world, has_key).await;
        let world = world.relay(json!({ "database": { "postgres": {
            "urlFrom": null, "host": "127.0.0.1", "port": gate.port, "database": name, "username": gate.server.user(),
            "googleIam": true, "tls": { "caFrom": { "file": gate.authority.ca_path() } },
        } } }));
        world.start().await;
        assert!(gate.tokens.lock().last().unwrap() == CANARY);
        assert!(asked_for(&google, "scope").ends_with("/auth/sqlservice.login"));
        world.finish().await;
    }
}

#[tokio::test]
async fn a_denied_message_waits_while_identity_and_permission_are_named() {
    // Only there does SSL_CERT_FILE replace the certificates of the system.
    queuebox_testkit::needs_linux();
    for has_key in [false, true] {
        let authority = Authority::new();
        let pubsub = Recorder::start_tls(authority.server_config(&authority.server())).await;
        // The mock validates a request before it looks at the permission, and quotes the token.
        pubsub.answer_with(|request| {
            let error =
                |code| json!({ "error": { "status": code, "message": request.header("authorization") } }).to_string();
            match request.json() {
                body if body["permissions"].is_array() => Answer::ok().body("{}"),
                body if body["messages"].is_array() => Answer::status(403).body(error("PERMISSION_DENIED")),
                _ => Answer::status(400).body(error("INVALID_ARGUMENT")),
            }
        });
        let (world, google) = with_identity(World::on(Kind::Sqlite).await, has_key).await;
        let world = world
            .env("SSL_CERT_FILE", authority.ca_path().to_str().unwrap())
            .destination("out", json!({ "pubsub": { "topic": "projects/p/topics/orders", "endpoint": pubsub.url() } }))
            .routes(&[("**", &["out"])]);
        let expected = format!("{EMAIL} needs pubsub.topics.publish");
        let (is_ok, said, _) = world.command(&["doctor"]).await;
        assert!(!is_ok && said.contains(&expected), "{said}");

        // After this error, Google's library would never ask for a token again.
        google.answer_next([Answer::status(403), Answer::status(403)]);
        let worker = world.start().await;
        world.db.insert(OutboxRow::new("t", 1)).await;
        queuebox_testkit::eventually("explain names both", PATIENCE, async || {
            let (_, said, _) = world.program(&["explain", "--url", &worker.management_url("")]).run(PATIENCE).await;
            said.contains(&expected).then_some(())
        })
        .await;
        pubsub.answer_always(Answer::ok().body(r#"{"messageIds":["1"]}"#));
        world.db.wait_states("outbox", &[("sent", 1)]).await;
        let request = pubsub.requests().pop().unwrap();
        assert!(request.header("authorization").starts_with("Bearer "));
        assert_eq!(request.json()["messages"][0]["attributes"]["x-attempt"], "0");
        world.finish().await;
    }
}

#[tokio::test]
async fn a_login_of_gcloud_asks_for_no_scope_and_doctor_quotes_its_refusal() {
    let (world, google) = with_identity(World::on(Kind::Sqlite).await, true).await;
    let login = json!({
        "type": "authorized_user", "client_id": "a", "client_secret": CANARY, "refresh_token": CANARY,
        "token_uri": google.url_for("/token"),
    });
    std::fs::write(world.folder().join("key"), login.to_string()).unwrap();
    google.answer_always(Answer::status(400).body(r#"{"error":"invalid_grant","error_description":"It was revoked"}"#));
    let pubsub = json!({ "topic": "projects/shop/topics/orders", "endpoint": google.url().replace("http:", "https:") });
    let world = world.destination("receiver", json!({ "http": null, "pubsub": pubsub }));
    let (is_ok, said, _) = world.command(&["doctor"]).await;
    assert!(!is_ok && said.contains("It was revoked"), "{said}");
    assert!(!google.requests()[0].text().contains("auth/pubsub"));
    world.finish().await;
}
