//! TLS, client certificates and logins as manifests state them, with the built program: each message goes out to the broker and comes
//! back in from it. What refuses whom is in the suites of the connectors.

use async_nats::jetstream;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use nkeys::KeyPair;
use queuebox_testkit::{
    self as testkit, Answer, Authority, Identity, OAUTHBEARER_LOGIN, Recorder, access_token, eventually_ok,
    private_kafka_with, private_nats_with, private_rabbitmq_with,
};
use serde_json::{Value, json};

use crate::{
    brokers::Broker,
    support::{Kind, PATIENCE, World},
};

/// With everything that URLs, shells and configuration files trip over.
const PASSWORD: &str = "p@s:s w%o#r?d&[]=%41";

/// The `tls` block for a client with a certificate.
fn tls(authority: &Authority, client: &Identity) -> Value {
    let file = |path: &std::path::Path| json!({ "file": path });
    json!({ "caFrom": file(authority.ca_path()), "certFrom": file(&client.cert), "keyFrom": file(&client.key) })
}

/// From a webhook through the broker to the receiver.
async fn out_and_back_in(destination: Value, source: Value) {
    let world = World::on(Kind::Mysql)
        .await
        .env("PASSWORD", PASSWORD)
        .source("hooks", json!({ "topic": "out" }))
        .destination("broker", destination)
        .source("events", source)
        .routes(&[("out", &["broker"]), ("events", &["receiver"])]);
    let worker = world.start().await;
    worker.post("hooks", r#"{"id":"m-1"}"#).await.accepted();
    let requests = world.receiver.wait_for(1, PATIENCE).await;
    assert_eq!((requests[0].header("x-source"), requests[0].json()), ("events", json!({ "id": "m-1" })));
    world.finish().await;
}

/// The claims of NATS about `subject`, signed by `issuer`.
fn nats_jwt(issuer: &KeyPair, subject: &KeyPair, mut claims: Value) -> String {
    claims["version"] = json!(2);
    let body = json!({ "iat": 1, "iss": issuer.public_key(), "sub": subject.public_key(), "nats": claims });
    let parts = [json!({ "typ": "JWT", "alg": "ed25519-nkey" }), body];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(issuer.sign(signed.as_bytes()).unwrap()))
}

/// The configuration of a NATS server in operator mode, and the `.creds` file of a user with JetStream.
fn nats_operator() -> (String, String) {
    let (operator, user) = (KeyPair::new_operator(), KeyPair::new_user());
    let (system, account) = (KeyPair::new_account(), KeyPair::new_account());
    let limits = json!({
        "subs": -1, "data": -1, "payload": -1, "conn": -1, "imports": -1, "exports": -1, "wildcards": true,
        "mem_storage": -1, "disk_storage": -1, "streams": -1, "consumer": -1,
    });
    let config = format!(
        "operator: {:?}\nsystem_account: {1:?}\nresolver: MEMORY\nresolver_preload {{\n{1}: {2:?}\n{3}: {4:?}\n}}\n",
        nats_jwt(&operator, &operator, json!({ "type": "operator" })),
        system.public_key(),
        nats_jwt(&operator, &system, json!({ "type": "account" })),
        account.public_key(),
        nats_jwt(&operator, &account, json!({ "type": "account", "limits": limits })),
    );
    let credentials = format!(
        "-----BEGIN NATS USER JWT-----\n{}\n------END NATS USER JWT------\n\n\
         -----BEGIN USER NKEY SEED-----\n{}\n------END USER NKEY SEED------\n",
        nats_jwt(&account, &user, json!({ "type": "user", "subs": -1, "data": -1, "payload": -1 })),
        user.seed().unwrap(),
    );
    (config, credentials)
}

mod broker_message_is_stored_on_mysql {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn over_tls_of_rabbitmq() {
        let (authority, port) = (Authority::new(), testkit::free_port());
        let (server, client) = (authority.server(), authority.client("queuebox"));
        let config = format!(
            "listeners.ssl.1 = 127.0.0.1:{port}\nssl_options.cacertfile = {}\nssl_options.certfile = {}\n\
             ssl_options.keyfile = {}\nssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true\n",
            authority.ca_path().display(),
            server.cert.display(),
            server.key.display(),
        );
        let broker = Broker::rabbitmq(private_rabbitmq_with(&config).await).await;
        let line = broker.line().await;
        let user = json!({ "password": PASSWORD, "tags": "" });
        broker.api("PUT", "/users/app", Some(user)).await;
        let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
        broker.api("PUT", "/permissions/{vhost}/app", Some(all)).await;
        let vhost = broker.address.rsplit_once('/').unwrap().1;
        let login = json!({
            "url": format!("amqps://127.0.0.1:{port}/{vhost}"), "username": "app",
            "passwordFrom": { "env": "PASSWORD" }, "tls": tls(&authority, &client),
        });
        let with = |mut patch: Value| {
            patch["rabbitmq"].as_object_mut().unwrap().extend(login.as_object().unwrap().clone());
            patch
        };
        out_and_back_in(with(line.as_destination()), with(line.as_source())).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn over_tls_of_kafka() {
        let (authority, port) = (Authority::new(), testkit::free_port());
        let (server, client) = (authority.server(), authority.client("queuebox"));
        let keystore = server.cert.with_file_name("broker.pem");
        std::fs::write(&keystore, server.key_pem() + &server.cert_pem()).unwrap();
        let config = format!(
            "listeners={{listeners}},SAFE://127.0.0.1:{port}\n\
             advertised.listeners={{advertised.listeners}},SAFE://127.0.0.1:{port}\n\
             listener.security.protocol.map={{listener.security.protocol.map}},SAFE:SASL_SSL\n\
             listener.name.safe.sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\n\
             listener.name.safe.oauthbearer.sasl.jaas.config={OAUTHBEARER_LOGIN}\n\
             listener.name.safe.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
             user_app=\"{PASSWORD}\";\n\
             listener.name.safe.ssl.keystore.type=PEM\nlistener.name.safe.ssl.keystore.location={}\n\
             listener.name.safe.ssl.truststore.type=PEM\nlistener.name.safe.ssl.truststore.location={}\n\
             listener.name.safe.ssl.client.auth=required\n",
            keystore.display(),
            authority.ca_path().display(),
        );
        let broker = Broker::kafka(private_kafka_with(&config).await);
        let line = broker.line().await;
        let login = json!({
            "bootstrapServers": format!("127.0.0.1:{port}"), "tls": tls(&authority, &client),
            "sasl": { "mechanism": "PLAIN", "username": "app", "passwordFrom": { "env": "PASSWORD" } },
        });
        let with = |mut patch: Value| {
            patch["kafka"].as_object_mut().unwrap().extend(login.as_object().unwrap().clone());
            patch
        };
        out_and_back_in(with(line.as_destination()), with(line.as_source())).await;

        // On the same broker, since starting one takes long.
        let (line, endpoint, file) = (broker.line().await, Recorder::start().await, keystore.with_file_name("token"));
        std::fs::write(&file, access_token("kafka") + "\n").unwrap();
        endpoint.answer_always(Answer::ok().body(json!({ "access_token": access_token("kafka") }).to_string()));
        // The broker refuses the first token, which would last for an hour.
        endpoint.answer_next([Answer::ok().body(json!({ "access_token": access_token("another") }).to_string())]);
        let (mut destination, mut source) = (with(line.as_destination()), with(line.as_source()));
        destination["kafka"]["sasl"] = json!({ "mechanism": "OAUTHBEARER", "tokenFrom": { "file": file } });
        let grant = json!({ "tokenUrl": endpoint.url(), "clientId": "app", "clientSecretFrom": { "env": "PASSWORD" } });
        source["kafka"]["sasl"] = json!({ "mechanism": "OAUTHBEARER", "oauth2": grant });
        out_and_back_in(destination, source).await;
        assert!(endpoint.requests()[0].text().contains("grant_type=client_credentials"));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn over_tls_of_nats() {
        let authority = Authority::new();
        let (server, client) = (authority.server(), authority.client("queuebox"));
        let nats = private_nats_with(&format!(
            "tls {{ cert_file: {:?}, key_file: {:?}, ca_file: {:?}, verify: true }}\n\
             authorization {{ user: \"app\", password: \"{PASSWORD}\" }}\n",
            server.cert,
            server.key,
            authority.ca_path(),
        ))
        .await;
        let servers = format!("tls://127.0.0.1:{}", nats.port());
        let direct = eventually_ok("a connection", PATIENCE, || {
            async_nats::ConnectOptions::with_user_and_password("app".into(), PASSWORD.into())
                .add_root_certificates(authority.ca_path().to_owned())
                .add_client_certificate(client.cert.clone(), client.key.clone())
                .connect(servers.clone())
        })
        .await;
        let stream = jetstream::stream::Config {
            name: "events".to_owned(),
            subjects: vec!["events.>".to_owned()],
            ..Default::default()
        };
        jetstream::new(direct).create_stream(stream).await.unwrap();
        let with = |own: Value| {
            let mut block = json!({
                "servers": servers, "username": "app", "passwordFrom": { "env": "PASSWORD" },
                "tls": tls(&authority, &client),
            });
            block.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
            json!({ "nats": block })
        };
        let destination = with(json!({ "subject": "events.{{ topic }}" }));
        out_and_back_in(destination, with(json!({ "stream": "events", "durable": "queuebox" }))).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn with_credentials_and_tls_first_of_nats() {
        let (authority, (operator, credentials)) = (Authority::new(), nats_operator());
        let server = authority.server();
        let tls =
            format!("tls {{ cert_file: {:?}, key_file: {:?}, handshake_first: true }}\n", server.cert, server.key);
        let nats = private_nats_with(&(tls + &operator)).await;
        let direct = eventually_ok("a connection", PATIENCE, || {
            let options = async_nats::ConnectOptions::with_credentials(&credentials).unwrap();
            options.tls_first().add_root_certificates(authority.ca_path().to_owned()).connect(nats.url())
        })
        .await;
        let stream = jetstream::stream::Config { name: "events".to_owned(), ..Default::default() };
        let streams = jetstream::new(direct);
        eventually_ok("the stream", PATIENCE, || streams.create_stream(stream.clone())).await;
        let file = server.cert.with_file_name("user.creds");
        std::fs::write(&file, credentials).unwrap();
        let mut destination = json!({ "nats": {
            "servers": nats.url(), "credentialsFrom": { "file": file },
            "tls": { "caFrom": { "file": authority.ca_path() } }, "tlsFirst": true,
        }});
        let mut source = destination.clone();
        destination["nats"]["subject"] = json!("events");
        source["nats"]["stream"] = json!("events");
        source["nats"]["durable"] = json!("queuebox");
        out_and_back_in(destination, source).await;
    }
}
