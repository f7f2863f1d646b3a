//! The guide is run as it is written: the code that receivers copy, and the files of Docker Compose.

use queuebox_testkit::{self as testkit, Process, Recorder};
use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, PATIENCE, World};

/// Blocks of a page: first line after the fence, and text.
pub fn blocks(page: &str) -> Vec<(&str, String)> {
    let mut blocks: Vec<(&str, String)> = Vec::new();
    let mut open = false;
    for line in page.lines() {
        match (line.strip_prefix("```"), open) {
            (Some(info), false) => {
                blocks.push((info, String::new()));
                open = true;
            }
            (Some(_), true) => open = false,
            (None, true) => {
                let (_, text) = blocks.last_mut().unwrap();
                text.push_str(line);
                text.push('\n');
            }
            (None, false) => {}
        }
    }
    blocks
}

/// The functions of the page accept what QueueBox signs, and nothing with another body or secret.
#[tokio::test]
async fn signatures_verify_as_documented() {
    const CHECK: &str = "
import json, os
secret, headers, body = os.environ['SECRET'], json.loads(os.environ['HEADERS']), os.environ['BODY'].encode()
print(verify(secret, headers, body), verify(secret, headers, body + b' '), verify('whsec_b3RoZXI=', headers, body))
time.time = lambda now=time.time(): now + 600
print(verify(secret, headers, body), verify(secret, {}, body))
";
    let page = std::fs::read_to_string(testkit::workspace_root().join("docs/guide/http.md")).unwrap();
    let secret = "whsec_c2lnbmluZy1rZXktb2YtdGhlLXRlc3Q=";
    let from = json!({ "env": "SECRET" });
    for (block, signing) in [
        ("python standard_webhooks.py", json!({ "standardWebhooks": { "secretFrom": from } })),
        ("python plain_hmac.py", json!({ "hmac": { "secretFrom": from, "timestampHeader": "X-Timestamp" } })),
    ] {
        let world = World::on(Kind::Sqlite).await.env("SECRET", secret);
        let world = world.destination("receiver", json!({ "http": { "signing": signing } }));
        world.start().await;
        world.db.insert(OutboxRow::new("order", 1)).await;
        let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
        let headers: Value =
            request.headers.keys().map(|name| (name.as_str(), request.header(name.as_str()))).collect();
        let (_, function) = blocks(&page).into_iter().find(|(info, _)| *info == block).unwrap();
        let python = Process::program("python3").arg("-c").arg(function + CHECK).env("SECRET", secret);
        let (_, out, log) = python.env("HEADERS", headers.to_string()).env("BODY", request.text()).run(PATIENCE).await;
        assert_eq!(out.trim(), "True False False\nFalse False", "{block}: {log}");
        world.finish().await;
    }
}

#[tokio::test]
async fn the_receiver_of_batches_verifies_them_and_recognizes_repeats() {
    const CHECK: &str = "
import os
body, db = os.environb[b'BODY'], sqlite3.connect(':memory:')
db.executescript('CREATE TABLE seen (id PRIMARY KEY); CREATE TABLE events (topic, payload)')
receive(db, json.dumps(json.loads(body)[:1]).encode())
receive(db, body)
print(verify(os.environ['SECRET'], json.loads(os.environ['HEADERS']), body), len(list(db.execute('SELECT * FROM events'))))
";
    let page = std::fs::read_to_string(testkit::workspace_root().join("docs/guide/http.md")).unwrap();
    let (secret, signing) =
        ("whsec_c2lnbmluZy1rZXk=", json!({ "standardWebhooks": { "secretFrom": { "env": "SECRET" } } }));
    let world = World::on(Kind::Sqlite).await.env("SECRET", secret);
    let world = world.destination("receiver", json!({ "batch": {}, "http": { "signing": signing } }));
    world.migrate().await;
    world.db.insert_all((0..3).map(|n| OutboxRow::new("order", n).key("k"))).await;
    world.start().await;
    let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
    let headers: Value = request.headers.keys().map(|name| (name.as_str(), request.header(name.as_str()))).collect();
    let is_used = |info: &str| matches!(info, "python batches.py" | "python standard_webhooks.py");
    let code: String = blocks(&page).into_iter().filter(|(info, _)| is_used(info)).map(|(_, text)| text).collect();
    let python = Process::program("python3").arg("-c").arg(code + CHECK).env("SECRET", secret);
    let (_, out, log) = python.env("HEADERS", headers.to_string()).env("BODY", request.text()).run(PATIENCE).await;
    assert_eq!(out.trim(), "True 3", "{log}");
    world.finish().await;
}

/// What `deploy/compose` starts, on this machine: the command and the variables of the service with its manifests.
#[tokio::test]
async fn compose_service_delivers() {
    let folder = testkit::workspace_root().join("deploy/compose");
    let text = std::fs::read_to_string(folder.join("compose.yaml")).unwrap();
    let compose: Value = serde_saphyr::from_str(&text).unwrap();
    let service = &compose["services"]["queuebox"];
    let (server, receiver) = (testkit::postgres().await, Recorder::start().await);
    let database = server.fresh_database_name().await;

    let manifests = tempfile::Builder::new().prefix("queuebox-compose-").tempdir().unwrap();
    let (data, management) = (testkit::free_port(), testkit::free_port());
    let mut manifest = std::fs::read_to_string(folder.join("manifests/shop.yaml")).unwrap();
    for (theirs, ours) in [
        ("host: postgres", "host: 127.0.0.1".to_owned()),
        ("port: 5432", format!("port: {}", server.port())),
        ("database: shop", format!("database: {database}")),
        ("username: shop", format!("username: {}", server.user())),
        ("http://receiver:8099/events", receiver.url_for("/events")),
        ("spec:\n  database:", format!("spec:\n  http: {{port: {data}, managementPort: {management}}}\n  database:")),
    ] {
        assert!(manifest.contains(theirs), "{theirs}");
        manifest = manifest.replacen(theirs, &ours, 1);
    }
    std::fs::write(manifests.path().join("shop.yaml"), manifest).unwrap();

    let words = service["command"].as_array().unwrap().iter().map(|word| {
        let word = word.as_str().unwrap();
        if word == "/etc/queuebox" { manifests.path().display().to_string() } else { word.to_owned() }
    });
    let mut program = Process::queuebox(words);
    for name in service["environment"].as_object().unwrap().keys() {
        program = program.env(name, server.password());
    }
    let worker = program.spawn();
    worker.wait_ready(&format!("http://127.0.0.1:{management}/readyz"), PATIENCE).await;
    server.psql(&database, "INSERT INTO outbox (topic, payload) VALUES ('order.created', '{\"order\": 7}')").await;
    let requests = receiver.wait_for(1, PATIENCE).await;
    assert_eq!((requests[0].header("x-topic"), requests[0].json()), ("order.created", json!({ "order": 7 })));
    assert!(worker.terminate(PATIENCE).await.success());
}

#[test]
fn the_reference_lists_each_standard_header_where_it_is_sent() {
    use queuebox_core::standard_headers::{ALL, Protocol::*};
    let page =
        std::fs::read_to_string(testkit::workspace_root().join("docs/reference/messages.md")).unwrap().to_lowercase();
    let table = page.split("\n\n").find(|it| it.starts_with("| value | http | rabbitmq | kafka | nats")).unwrap();
    for header in ALL {
        let name = format!("`{}`", header.name);
        let row = table.lines().find(|it| it.contains(&name)).unwrap_or_else(|| panic!("add {name} to messages.md"));
        let cells: Vec<&str> = row.split('|').skip(2).collect();
        for (cell, protocol) in [(0, Http), (1, RabbitMq), (2, Kafka), (3, Nats), (3, Aws), (3, PubSub)] {
            assert_eq!(cells[cell].contains(&name), protocol.sets(header.name), "{name} for {protocol:?}");
        }
    }
}
