//! Routes and the fields of JSON output must not disappear. `tests/surface/json.txt` lists them, and `cargo xtask surface`
//! checks the other lists there.

use std::collections::BTreeSet;

use queuebox_testkit::{self as testkit, Answer};
use serde_json::{Value, json};

use crate::support::{Answered, Kind, OutboxRow, PATIENCE, Worker, World};

const LISTED: &str = include_str!("../surface/json.txt");
/// Fields whose content comes from users.
const OPAQUE: [&str; 4] = ["payload", "headers", "result", "body"];

/// Lines such as `GET /status .relay.name`.
#[derive(Default)]
struct Found(BTreeSet<String>);

impl Found {
    fn add(&mut self, origin: &str, value: &Value) {
        self.fields(&format!("{origin} "), value);
    }

    fn fields(&mut self, path: &str, value: &Value) {
        for item in value.as_array().into_iter().flatten() {
            self.fields(&format!("{path}[]"), item);
        }
        for (name, member) in value.as_object().into_iter().flatten() {
            let path = format!("{path}.{name}");
            if !OPAQUE.contains(&name.as_str()) {
                self.fields(&path, member);
            }
            self.0.insert(path);
        }
    }

    fn add_response(&mut self, route: &str, response: &Answered) {
        let origin = format!("{route} {}", response.status);
        self.add(&origin, &serde_json::from_str(&response.body).unwrap_or_default());
        self.0.insert(origin);
    }
}

/// Rows with every optional field.
struct Rows {
    dead: String,
    parent: String,
    received: String,
}

/// Leaves a dead letter in each table, a message with two destinations, and a received message that was forwarded.
async fn fill(world: &World, worker: &Worker, found: &mut Found) -> Rows {
    let webhook = json!({"id": 1, "type": "paid", "customer": "ada"}).to_string();
    let stored = worker.post("payments", &webhook).await;
    for response in [&stored, &worker.post("payments", &webhook).await, &worker.post("payments", "{").await] {
        found.add_response("POST /inbox/SOURCE", response);
    }
    let ticket = worker.post("tickets", &webhook).await.accepted();
    world
        .db
        .execute(&format!("UPDATE inbox SET state = 'dead', last_error = 'handler: no' WHERE id = '{ticket}'"))
        .await;
    world.db.wait_states("inbox", &[("processed", 1), ("dead", 1)]).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    let parent = world.db.insert(OutboxRow::new("invoice.issued", 1).key("ada")).await;
    world.db.wait_states("outbox", &[("sent", 4)]).await;

    let mut tails = Vec::new();
    for path in ["/tail", "/admin/tail"] {
        tails.push((path, reqwest::get(worker.management_url(&format!("{path}?status=dead"))).await.unwrap()));
    }
    world.receiver.answer_always(Answer::status(410));
    let dead = world.db.insert(OutboxRow::new("order.made", 2).key("ada")).await;
    world.db.wait_outbox(&dead, "dead").await;
    for (path, mut tail) in tails {
        let mut line = Vec::new();
        while !line.trim_ascii_start().contains(&b'\n') {
            line.extend(tokio::time::timeout(PATIENCE, tail.chunk()).await.unwrap().unwrap().unwrap());
        }
        found.add(&format!("GET {path} 200"), &serde_json::from_slice(&line).unwrap());
    }
    Rows { dead, parent, received: stored.accepted() }
}

async fn management_port(worker: &Worker, rows: &Rows, found: &mut Found) {
    let status = testkit::eventually("the status has all its parts", PATIENCE, || async {
        let response = worker.get("/status?count=now").await;
        let parts = ["/causes/0", "/backlog/inbox/0", "/forward/failing"];
        parts.iter().all(|part| response.json().pointer(part).is_some()).then_some(response)
    });
    found.add_response("GET /status", &status.await);
    let probes = ["/livez", "/readyz", "/startupz", "/health", "/health/live", "/health/ready"];
    for path in probes.into_iter().chain(["/metrics", "/console", "/admin/outbox", "/admin/inbox", "/admin/fairness"]) {
        found.add_response(&format!("GET {path}"), &worker.get(path).await);
    }
    for path in ["outbox/groups", "inbox/groups", "outbox/export", "inbox/export"] {
        found.add_response(&format!("GET /admin/{path}"), &worker.get(&format!("/admin/{path}")).await);
    }
    let unknown = uuid::Uuid::nil().to_string();
    for (table, id) in
        [("outbox", &rows.dead), ("outbox", &rows.parent), ("outbox", &unknown), ("inbox", &rows.received)]
    {
        found.add_response(&format!("GET /admin/{table}/ID"), &worker.get(&format!("/admin/{table}/{id}")).await);
    }
    for path in ["replay", "outbox/requeue", "outbox/discard", "inbox/requeue", "inbox/discard"] {
        let response = worker.admin(&format!("/admin/{path}"), json!({"ids": [rows.dead], "dryRun": true})).await;
        found.add_response(&format!("POST /admin/{path}"), &response);
    }
    for (path, body) in [("erase", json!({"key": "ada"})), ("wait", json!({"key": "none"})), ("wait", json!({}))] {
        found.add_response(&format!("POST /admin/{path}"), &worker.admin(&format!("/admin/{path}"), body).await);
    }
    for expression in ["n", "("] {
        let response =
            worker.admin("/admin/transform/test", json!({"expression": expression, "payload": {"n": 1}})).await;
        found.add_response("POST /admin/transform/test", &response);
    }
}

async fn commands(world: &World, worker: &Worker, rows: &Rows, found: &mut Found) {
    world.db.execute("CREATE TABLE orders (id INT PRIMARY KEY)").await;
    world.db.execute(&world.printed(&["trigger", "orders", "--columns", "id"]).await).await;
    let manifests = world.write_manifests(worker.http, worker.management);
    let broken = "{apiVersion: queuebox.io/v1alpha1, kind: Relay, metadata: {name: a}, spec: {route: []}}\n---\n\
                  {apiVersion: queuebox.io/v1alpha1, kind: Relay, metadata: {name: b}, spec: {service: {}}}";
    std::fs::write(world.folder().join("broken.yaml"), broken).unwrap();
    let single_file = "database: {url: \"postgres://db/shop\", username: shop, password: invented}";
    std::fs::write(world.folder().join("queuebox.yml"), single_file).unwrap();
    let file = format!("-f {}", manifests.display());
    for (command, rest) in [
        ("check", file.clone()),
        ("check", "-f broken.yaml".to_owned()),
        ("check --explain", format!("invoice.issued {file}")),
        ("convert", "queuebox.yml".to_owned()),
        ("migrate", file.clone()),
        ("doctor", file.clone()),
        ("trigger --list", file.clone()),
        ("status", file.clone()),
        ("explain", file.clone()),
        ("explain --id", format!("{} {file}", rows.dead)),
        ("explain --key", format!("ada {file}")),
        ("probe", worker.management_url("/readyz")),
        ("dead-letters list", file.clone()),
        ("dead-letters list --table inbox", file.clone()),
        ("dead-letters groups", file.clone()),
        ("dead-letters show", format!("{} {file}", rows.dead)),
        ("dead-letters replay", format!("--dry-run --id {} {file}", rows.dead)),
        ("dead-letters discard", format!("--dry-run --id {} {file}", rows.dead)),
        ("wait", format!("--key none {file}")),
        ("erase", format!("--key ada {file}")),
        ("lab dual-write", "--orders 2 --seed 1".to_owned()),
        ("pause", format!("audit {file}")),
        ("resume", format!("audit {file}")),
    ] {
        let line = format!("{command} {rest} --output json");
        let (_, out, log) = world.program(&line.split(' ').collect::<Vec<_>>()).run(PATIENCE).await;
        let printed = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{line}: {error}\n{out}{log}"));
        found.add(&format!("queuebox {command}"), &printed);
    }
    for verb in ["pause", "resume"] {
        let response = worker.admin(&format!("/admin/destinations/audit/{verb}"), json!({})).await;
        found.add_response(&format!("POST /admin/destinations/NAME/{verb}"), &response);
    }
}

#[tokio::test]
async fn routes_and_json_fields_are_those_of_the_list() {
    let world = World::on(Kind::Sqlite).await;
    let audit = json!({"http": {"url": world.receiver.url_for("/audit")}});
    let attributes = json!({"eventTypePath": "$.type", "aggregateIdPath": "$.customer"});
    let world = world
        .routes(&[("invoice.*", &["receiver", "audit"]), ("**", &["receiver"])])
        .destination("receiver", json!({"http": {"permanentStatuses": [410]}}))
        .destination("audit", audit)
        .source("payments", attributes.clone())
        .source("tickets", attributes)
        .source("tickets", json!({"consumption": "pull", "topic": null}));
    let worker = world.start().await;
    let mut found = Found::default();
    let rows = fill(&world, &worker, &mut found).await;
    management_port(&worker, &rows, &mut found).await;
    commands(&world, &worker, &rows, &mut found).await;
    let later =
        world.db.insert(OutboxRow::new("order.made", 3).set("scheduled_at", &world.db.in_seconds(86_400))).await;
    let retrying =
        || OutboxRow::new("order.made", 4).set("attempt", "1").set("scheduled_at", &world.db.in_seconds(86_400));
    let retrying = world.db.insert_all([retrying(), retrying()]).await;
    for (id, verb, body) in [
        (&retrying[0], "try-now", json!({})),
        (&retrying[1], "give-up", json!({})),
        (&rows.dead, "correct", json!({"payload": 1})),
        (&later, "cancel", json!({})),
    ] {
        let response = worker.admin(&format!("/admin/outbox/{id}/{verb}"), body).await;
        found.add_response(&format!("POST /admin/outbox/ID/{verb}"), &response);
    }
    world.finish().await;

    let listed: BTreeSet<String> = LISTED.lines().map(str::to_owned).collect();
    let lines = |a: &BTreeSet<String>, b| a.difference(b).map(|line| format!("{line}\n")).collect::<String>();
    assert!(
        listed == found.0,
        "Gone; keep them, users rely on them:\n{}\nNew; add them to tests/surface/json.txt:\n{}",
        lines(&listed, &found.0),
        lines(&found.0, &listed)
    );
}
