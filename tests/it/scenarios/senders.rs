//! The examples for senders of webhooks, as they are written, get requests as those senders make them.

use std::collections::BTreeMap;

use queuebox_testkit::{self as testkit, Process};
use serde_json::{Value, json};

use crate::support::{Answered, Kind, PATIENCE, Worker, World, text};

const TWIML: &str = r#"<?xml version="1.0" encoding="UTF-8"?><Response/>"#;

fn read(path: &str) -> String {
    std::fs::read_to_string(testkit::workspace_root().join(path)).unwrap()
}

/// The output of a script that uses the senders' libraries.
async fn python(script: &str, arguments: &[&str]) -> Value {
    let libraries = testkit::cache_dir().join("webhooks/senders");
    let libraries = testkit::installed("webhooks", || libraries.exists().then(|| libraries.clone())).unwrap();
    let script = testkit::workspace_root().join("tests/it/scenarios").join(script);
    let (status, out, log) =
        Process::program("python3").arg("-B").arg(script).arg(libraries).args(arguments).run(PATIENCE).await;
    assert!(status.success(), "{log}");
    serde_json::from_str(&out).unwrap()
}

/// The text of each example, by the name of its sender.
pub fn examples() -> BTreeMap<String, String> {
    let files = std::fs::read_dir(testkit::workspace_root().join("deploy/examples/senders")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    paths
        .map(|path| (path.file_stem().unwrap().display().to_string(), std::fs::read_to_string(path).unwrap()))
        .collect()
}

/// A world that joins the manifests in `files` into one Relay, and has the secrets that they name.
pub async fn world_of(kind: Kind, files: &[String], signed: &Value) -> World {
    let mut world = World::on(kind).await;
    let manifests = files.join("---\n").replace("http://127.0.0.1:8099/", &world.receiver.url_for("/"));
    let mut routes = Vec::new();
    for document in manifests.split("---\n").filter(|it| it.contains("kind: ")) {
        let object: Value = serde_saphyr::from_str(document).unwrap();
        let (name, mut spec) = (text(&object["metadata"], "name"), object["spec"].clone());
        match text(&object, "kind") {
            "Relay" => routes.push(spec["routes"][0].take()),
            "Destination" => world = world.destination(name, spec),
            _ => {
                spec["relayRef"] = json!({ "name": "shop" });
                spec.as_object_mut().unwrap().entry("idempotencyKeyPath").or_insert(Value::Null);
                world = world.source(name, spec);
            }
        }
    }
    for name in manifests.split("{env: ").skip(1).map(|rest| rest.split('}').next().unwrap()) {
        let value = match name {
            "DATABASE_URL" => continue,
            "SENDGRID_PUBLIC_KEY" => text(signed, "publicKey"),
            "META_VERIFY_TOKEN" => "the token",
            "HANDLER_TOKEN" => testkit::CANARY,
            _ => text(signed, "secret"),
        };
        world = world.env(name, value);
    }
    routes.push(json!({ "topics": ["**"], "destinations": ["receiver"] }));
    world.relay(json!({ "routes": routes }))
}

async fn send(worker: &Worker, request: &Value, body: &str) -> Answered {
    let headers = request["headers"].as_object().unwrap().iter();
    let headers: Vec<(&str, &str)> = headers.map(|(name, value)| (name.as_str(), value.as_str().unwrap())).collect();
    let method = request["method"].as_str().unwrap_or("POST");
    worker.request(method, text(request, "path"), &headers, body).await
}

/// The requests that the receiver has got, once there are `count`, in the form that [`send`] takes.
async fn forwarded(world: &World, count: usize) -> Vec<Value> {
    let mut requests = Vec::new();
    for request in world.receiver.wait_for(count, PATIENCE).await {
        let headers: Value =
            request.headers.keys().map(|name| (name.as_str(), request.header(name.as_str()))).collect();
        let url = world.receiver.url_for(&request.uri.to_string());
        requests.push(json!({ "path": &request.path()[1..], "url": url, "headers": headers, "body": request.text() }));
    }
    requests
}

/// Fails if a sender's library refuses one of `requests`. Returns the senders whose libraries were asked.
async fn verify_as_handlers(requests: &[Value]) -> Value {
    let node = testkit::cache_dir().join("node/bin/node");
    testkit::installed("node", || node.exists().then(|| node.clone())).unwrap();
    python("sender_handlers.py", &[&json!(requests).to_string(), node.to_str().unwrap()]).await
}

/// Sends the handshake of a sender, two events, a repeat, and requests with a wrong secret.
async fn act_as(worker: &Worker, sender: &Value, requests: &Value) {
    if let Some(request) = requests.get("handshake") {
        let answer = send(worker, request, text(request, "body")).await;
        let expected = sender["handshake"]["response"].as_str().unwrap_or_default();
        assert_eq!((answer.status, answer.body.as_str()), (200, expected), "{request}");
        if !expected.is_empty() {
            let content_type = if expected.starts_with('{') { "application/json" } else { "text/plain; charset=utf-8" };
            assert_eq!(
                [answer.header("content-type"), answer.header("x-content-type-options")],
                [content_type, "nosniff"]
            );
        }
    }
    for request in requests["events"].as_array().unwrap() {
        let answer = send(worker, request, text(request, "body")).await;
        let is_accepted = sender.get("status").map_or(answer.status / 100 == 2, |status| *status == answer.status);
        assert!(is_accepted, "{request}: {answer:?}");
    }
    for request in requests["forged"].as_array().unwrap() {
        assert_eq!(send(worker, request, text(request, "body")).await.status, 401, "{request}");
    }
}

/// PostgreSQL changes the bytes of JSON, so no signature of a sender is still valid.
#[tokio::test]
async fn every_example_receives_its_sender_and_satisfies_its_handler_on_postgres() {
    let senders: BTreeMap<String, Value> =
        serde_saphyr::from_str(&read("tests/it/scenarios/sender_examples.yaml")).unwrap();
    let (examples, guide) = (examples(), read("docs/reference/senders.md"));
    assert_eq!(Vec::from_iter(examples.keys()), Vec::from_iter(senders.keys()));
    let signed = python("sender_examples.py", &[&json!(senders).to_string()]).await;
    let world = world_of(Kind::Postgres, &Vec::from_iter(examples.values().cloned()), &signed).await;
    let worker = world.start().await;

    let began = std::time::UNIX_EPOCH.elapsed().unwrap();
    let mut total = 0;
    for (name, sender) in &senders {
        assert!(guide.contains(&format!("senders/{name}.yaml")), "the guide does not link {name}");
        act_as(&worker, sender, &signed["requests"][name]).await;
        let rows = world.db.rows(&format!("SELECT * FROM inbox WHERE source = '{name}'")).await;
        assert_eq!(rows.len(), if sender["hasNoId"] == true { 3 } else { 2 }, "{name}: {rows:?}");
        for row in &rows {
            assert_eq!(row["topic"], sender["topic"]);
            let has_own_aggregate = row["aggregate_id"].as_str().is_some_and(|id| id.starts_with(&format!("{name}:")));
            assert_eq!(has_own_aggregate, examples[name].contains("  aggregateIdPath"), "{row}");
            assert!(!row.to_string().contains(text(&signed, "secret")), "{row}");
        }
        total += rows.len();
        if let Some(request) = signed["requests"][name].get("keyless") {
            assert_eq!(send(&worker, request, text(request, "body")).await.status, 400, "{request}");
        }
        if let Some(request) = signed["requests"][name].get("untyped") {
            assert_eq!(send(&worker, request, text(request, "body")).await.status, 202, "{request}");
            total += 1;
        }
    }

    let requests = forwarded(&world, total).await;
    let verified = verify_as_handlers(&requests).await;
    assert_eq!(verified, json!(["github", "paddle", "shopify", "slack", "stripe", "svix", "twilio"]));
    for request in &requests {
        let name = text(request, "path");
        let query = text(request, "url").split_once('?').map(|(_, query)| query);
        assert_eq!(query, senders[name]["query"].as_str(), "{request}");
        let body = text(request, "body");
        if examples[name].contains("signing:") {
            assert!(!body.contains(' '), "a handler that writes the JSON again would refuse {request}");
        }
        if name == "linear" {
            let sent_at = serde_json::from_str::<Value>(body).unwrap()["webhookTimestamp"].as_u64().unwrap();
            assert!(u128::from(sent_at) >= began.as_millis(), "its SDK would refuse {request}");
        }
        // The Source has accepted the sender's credentials, so it can stand in for a handler that has no library here.
        if !examples[name].contains("HANDLER_TOKEN") && query.is_none() {
            assert_eq!(send(&worker, request, text(request, "body")).await.status / 100, 2, "{request}");
        }
    }
    world.finish().await;
}

#[tokio::test]
async fn every_sender_of_the_guide_is_verified_answered_and_stored_once() {
    let signed = python("senders.py", &[]).await;
    let mut files = examples();
    // The guide has this one itself.
    files.retain(|name, _| name != "github");
    let guide = read("docs/guide/webhooks.md");
    let blocks = guide.split("```yaml\n").skip(1).map(|block| block.split("```").next().unwrap().to_owned());
    let world = world_of(Kind::Sqlite, &Vec::from_iter(files.into_values().chain(blocks)), &signed).await;
    // Twilio signs JSON in another way than the forms that its example passes on.
    let world = world.source("twilio", json!({ "payloadFormat": null }));
    let worker = world.start().await;

    let mut expected = Vec::new();
    for request in signed["requests"].as_array().unwrap() {
        let (source, body) = (text(request, "path").split('?').next().unwrap(), text(request, "body"));
        let keys = request["keys"].as_array().unwrap();
        let changed = send(&worker, request, &format!("{body} ")).await;
        assert_eq!(changed.status, 401, "{request}: {changed:?}");
        let (first, repeat) = (send(&worker, request, body).await, send(&worker, request, body).await);
        let status = if ["github", "stripe", "svix", "sendgrid"].contains(&source) { 202 } else { 200 };
        assert_eq!((first.status, repeat.status), (status, 200), "{request}: {first:?}");
        for answer in [&first, &repeat] {
            let answer = (answer.header("content-type"), answer.body.as_str());
            match source {
                "slack" if keys.is_empty() => assert_eq!(answer, ("text/plain; charset=utf-8", "the challenge")),
                "slack" => assert_eq!(answer, ("", "")),
                "twilio" => assert_eq!(answer, ("text/xml", TWIML)),
                _ => assert_eq!(answer.0, "application/json"),
            }
        }
        expected.extend(keys.iter().map(|key| [source, key.as_str().unwrap(), text(request, "topic")]));
    }

    let ssl_check = worker.post("slack", "ssl_check=1&token=t").await;
    assert_eq!((ssl_check.status, ssl_check.body.as_str()), (200, ""));
    let get = async |path: &str| worker.request("GET", path, &[], "").await;
    let subscribe = "hub.mode=subscribe&hub.challenge=1158201444";
    let verified = get(&format!("meta?{subscribe}&hub.verify_token=the+token")).await;
    assert_eq!((verified.status, verified.body.as_str()), (200, "1158201444"));
    assert_eq!(get(&format!("meta?{subscribe}&hub.verify_token=another")).await.status, 401);
    assert_eq!(get(&format!("meta?{subscribe}")).await.status, 401);
    assert_eq!(get("meta").await.status, 405);
    assert_eq!(get(&format!("github?{subscribe}&hub.verify_token=the+token")).await.status, 405);

    let rows = world.db.rows("SELECT * FROM inbox").await;
    let mut stored: Vec<_> =
        rows.iter().map(|row| ["source", "idempotency_key", "topic"].map(|column| text(row, column))).collect();
    stored.sort_unstable();
    expected.sort_unstable();
    assert_eq!(stored, expected);
    let mut sources: Vec<&str> = stored.iter().map(|[source, ..]| *source).collect();
    sources.dedup();
    assert_eq!(sources.len(), 10, "{sources:?}");
    for row in &rows {
        let headers = row["headers"].to_string().to_lowercase();
        assert!(headers.contains("content-length") && !headers.contains("signature"), "{row}");
        assert!(!headers.contains("hmac"), "{row}");
    }
    let verified = verify_as_handlers(&forwarded(&world, rows.len()).await).await;
    assert_eq!(verified, json!(["paddle", "shopify", "slack", "stripe", "svix", "twilio"]));
    world.finish().await;
}
