//! The manifests of the last release work after the steps of the changelog's table.
//!
//! They come from its guides, its examples and its `queuebox init`. All are checked. Those whose servers the tests have also
//! run, on tables that the last release has made.

use std::path::Path;

use queuebox_testkit::{self as testkit, Process};
use serde_json::{Value, json};

use crate::{
    brokers::{Broker, BrokerKind, Line, Message},
    docs::blocks,
    support::{Kind, OutboxRow, PATIENCE, Worker, World, merge, number},
};

const BROKERS: [(&str, BrokerKind); 3] =
    [("kafka", BrokerKind::Kafka), ("nats", BrokerKind::Nats), ("rabbitmq", BrokerKind::RabbitMq)];
/// Manifests with one of these need a server that this test does not start.
const ONLY_CHECKED: [&str; 5] = ["/sqs", "/sns", "/pubsub", "/http/auth/oauth2", "/kafka/sasl"];
const PAYLOAD: &str = r#"{"id": "1", "eventId": "1", "type": "paid", "customer": "ada"}"#;

/// A row of the changelog's table. Without the step, `queuebox check` fails and prints its line.
struct Step {
    /// As the table prints it.
    line: &'static str,
    kind: &'static str,
    applies: fn(&Value) -> bool,
    patch: fn() -> Value,
}

const STEPS: [Step; 1] = [Step {
    line: "auth: {none: {}}",
    kind: "Source",
    applies: |spec| spec.get("http").is_some_and(|http| http.get("auth").is_none()),
    patch: || json!({"http": {"auth": {"none": {}}}}),
}];

/// A Relay with its Sources and Destinations.
struct Manifests {
    origin: String,
    objects: Vec<Value>,
}

impl Manifests {
    /// A Source that a guide shows alone gets a Relay.
    fn parse(origin: &str, text: &str) -> Manifests {
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(text).unwrap();
        objects.retain(|object| object["apiVersion"] == "queuebox.io/v1alpha1");
        if !objects.iter().any(|object| object["kind"] == "Relay") {
            let name = objects[0].pointer("/spec/relayRef/name").cloned().unwrap_or(json!("shop"));
            let spec = json!({"database": {"postgres": {"urlFrom": {"env": "DATABASE_URL"}}}});
            let mut relay = json!({"apiVersion": "queuebox.io/v1alpha1", "kind": "Relay", "spec": spec});
            relay["metadata"] = json!({"name": name});
            objects.push(relay);
        }
        Manifests { origin: origin.to_owned(), objects }
    }

    /// The name and the spec of each object of a kind.
    fn of_kind(&self, kind: &str) -> impl Iterator<Item = (&str, &Value)> {
        let objects = self.objects.iter().filter(move |object| object["kind"] == kind);
        objects.map(|object| (object["metadata"]["name"].as_str().unwrap(), &object["spec"]))
    }

    /// Runs `queuebox check`, and returns its problems.
    async fn check(&self) -> Result<(), String> {
        let folder = tempfile::tempdir().unwrap();
        for (number, object) in self.objects.iter().enumerate() {
            std::fs::write(folder.path().join(format!("{number}.json")), object.to_string()).unwrap();
        }
        let (status, out, log) = Process::queuebox(["check", "-f"]).arg(folder.path()).run(PATIENCE).await;
        if status.success() { Ok(()) } else { Err(out + &log) }
    }

    /// Returns the lines of the steps that were necessary.
    async fn follow_the_table(&mut self) -> Vec<&'static str> {
        let problems = self.check().await.err().unwrap_or_default();
        let mut lines = Vec::new();
        for step in &STEPS {
            for object in self.objects.iter_mut().filter(|it| it["kind"] == step.kind && (step.applies)(&it["spec"])) {
                assert!(upgrade_table().contains(step.line), "the changelog's table lacks {}", step.line);
                assert!(problems.contains(step.line), "{}: {problems}", self.origin);
                merge(&mut object["spec"], (step.patch)());
                lines.push(step.line);
            }
        }
        self.check().await.unwrap_or_else(|problems| panic!("{}: {problems}", self.origin));
        lines
    }

    fn can_run(&self) -> bool {
        !self.objects.iter().any(|object| ONLY_CHECKED.iter().any(|path| object["spec"].pointer(path).is_some()))
    }

    /// Delivers a message through the first route, and sends one to each Source.
    async fn run(&self) {
        println!("running {}", self.origin);
        let mut relay = with_test_secrets(self.of_kind("Relay").next().unwrap().1);
        merge(&mut relay, json!({"database": null, "pod": null, "admin": null, "http": null}));
        let pattern = relay.pointer("/routes/0/topics/0").map_or("**", |it| it.as_str().unwrap());
        let topic = pattern.replace("**", "created").replace('*', "created");
        let world = with_released_tables().await.relay(relay);
        let (world, outlets) = self.add_destinations(world).await;
        let (world, inlets) = self.add_sources(world).await;
        let has_endpoints = self.of_kind("Destination").any(|(_, it)| it.pointer("/http/endpointsFrom").is_some());
        if has_endpoints {
            world.psql(&world.printed(&["generate", "endpoints"]).await).await.unwrap();
        }

        let row = OutboxRow::new(&topic, 1).key("ada").payload(PAYLOAD).headers(json!({"tenant": "ada"}));
        let id = world.db.insert(row).await;
        let worker = world.start().await;
        world.db.wait_outbox(&id, "sent").await;
        if let Some(line) = outlets.first() {
            line.wait_arrived("the message", |arrived| !arrived.is_empty()).await;
        } else if !has_endpoints {
            world.receiver.wait_for(1, PATIENCE).await;
        }
        let stored = self.send_to_sources(&worker, &inlets).await;
        let received = "SELECT count(*) AS n FROM inbox WHERE state <> 'dead'";
        world.db.wait_row(received, |row| number(row, "n") == stored).await;
        world.finish().await;
    }

    /// Also returns the lines of those that send to a broker.
    async fn add_destinations(&self, mut world: World) -> (World, Vec<Line>) {
        let mut lines = Vec::new();
        for (name, spec) in self.of_kind("Destination") {
            let mut spec = with_test_secrets(spec);
            if let Some(url) = spec.pointer_mut("/http/url") {
                *url = json!(world.receiver.url());
            }
            if let Some(line) = line_for(&spec).await {
                merge(&mut spec, line.as_destination());
                lines.push(line);
            }
            world = world.with_object("Destination", name, spec);
        }
        (world, lines)
    }

    /// Also returns the lines of those that read a broker.
    async fn add_sources(&self, mut world: World) -> (World, Vec<Line>) {
        let mut lines = Vec::new();
        for (name, spec) in self.of_kind("Source") {
            let mut spec = with_test_secrets(spec);
            spec["relayRef"] = json!({"name": "shop"});
            if let Some(line) = line_for(&spec).await {
                merge(&mut spec, line.as_source());
                lines.push(line);
            }
            world = world.with_object("Source", name, spec);
        }
        (world, lines)
    }

    /// Sends a message without a login to each Source, and returns how many must be stored.
    async fn send_to_sources(&self, worker: &Worker, inlets: &[Line]) -> i64 {
        let mut stored = 0;
        for (_, spec) in self.of_kind("Source").filter(|(_, spec)| spec.get("http").is_some()) {
            let response = worker.post(&spec["http"]["path"].as_str().unwrap()[1..], PAYLOAD).await;
            let is_open = spec.pointer("/http/auth/none").is_some();
            assert_eq!(response.status, if is_open { 202 } else { 401 }, "{}", response.body);
            stored += i64::from(is_open);
        }
        for line in inlets {
            line.publish(&[Message::new(PAYLOAD)]).await;
            stored += 1;
        }
        stored
    }
}

/// A world whose tables the last release has made.
async fn with_released_tables() -> World {
    let world = World::on(Kind::Postgres).await.env("SECRET", "whsec_c2lnbmluZy1rZXktb2YtdGhlLXRlc3Q=");
    let migrate = Process::program(testkit::last_release()).args(["migrate", "-f"]).arg(world.write_manifests(1, 2));
    let (status, _, log) = migrate.env("DATABASE_URL", &world.db.address).run(PATIENCE).await;
    assert!(status.success(), "{log}");
    world
}

/// A new topic, stream or queue of the broker that a spec names.
async fn line_for(spec: &Value) -> Option<Line> {
    let (_, kind) = BROKERS.iter().find(|(field, _)| spec.get(field).is_some())?;
    Some(Broker::shared(*kind).await.line().await)
}

/// Takes each secret from one variable, but leaves the logins of brokers to the test's servers.
fn with_test_secrets(spec: &Value) -> Value {
    let Some(fields) = spec.as_object() else { return spec.clone() };
    if ["env", "file", "secretKeyRef"].iter().any(|name| fields.contains_key(*name)) {
        return json!({"env": "SECRET"});
    }
    let is_login = |name: &str| ["urlFrom", "passwordFrom", "tokenFrom", "credentialsFrom"].contains(&name);
    let localized = fields.iter().map(|(name, value)| {
        let mut value = with_test_secrets(value);
        if BROKERS.iter().any(|(broker, _)| broker == name) {
            value.as_object_mut().unwrap().retain(|name, _| !is_login(name));
        }
        (name.clone(), value)
    });
    Value::Object(localized.collect())
}

/// The first table of the changelog.
fn upgrade_table() -> String {
    let changelog = std::fs::read_to_string(testkit::workspace_root().join("CHANGELOG.md")).unwrap();
    changelog.split("\n\n").find(|paragraph| paragraph.starts_with('|')).unwrap().to_owned()
}

async fn git(arguments: &[&str]) -> String {
    let (status, out, log) = Process::program("git").args(arguments).dir(testkit::workspace_root()).run(PATIENCE).await;
    assert!(status.success(), "{log}");
    out
}

/// The paths and texts of the last release's files below these paths.
async fn released_files(paths: &[&str]) -> Vec<(String, String)> {
    let packages = std::fs::read_to_string(testkit::workspace_root().join("tests/packages")).unwrap();
    let commit = packages.lines().find_map(|line| line.strip_prefix("last_release=")).unwrap();
    let mut files = Vec::new();
    for path in git(&[&["ls-tree", "-r", "--name-only", commit], paths].concat()).await.lines() {
        files.push((path.to_owned(), git(&["show", &format!("{commit}:{path}")]).await));
    }
    files
}

/// Returns the lines of the steps that were necessary, and how many of the manifests have run.
async fn upgrade(all: Vec<Manifests>) -> (Vec<&'static str>, usize) {
    let (mut lines, mut runs) = (Vec::new(), 0);
    for mut manifests in all {
        lines.extend(manifests.follow_the_table().await);
        if manifests.can_run() {
            manifests.run().await;
            runs += 1;
        }
    }
    (lines, runs)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn those_of_its_guides_run_after_the_steps() {
    let mut all = Vec::new();
    for (page, text) in released_files(&["docs/guide", "docs/tutorials"]).await {
        let is_whole = |block: &String| block.lines().any(|line| line.starts_with("apiVersion: queuebox.io/"));
        let whole = blocks(&text).into_iter().filter(|(info, block)| info.starts_with("yaml") && is_whole(block));
        all.extend(whole.map(|(_, block)| Manifests::parse(&page, &block)));
    }
    let (lines, runs) = upgrade(all).await;
    assert!(lines.contains(&"auth: {none: {}}") && runs >= 19, "{lines:?}, {runs}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn those_of_its_examples_for_kubernetes_run_after_the_steps() {
    let mut files = released_files(&["deploy/examples"]).await;
    files.retain(|(path, _)| path.starts_with("deploy/examples/k8s-"));
    let (lines, runs) = upgrade(files.iter().map(|(path, text)| Manifests::parse(path, text)).collect()).await;
    assert!(lines.is_empty() && runs >= 4, "{lines:?}, {runs}");
}

async fn init(job: &str, destination: &str, folder: &Path) -> Manifests {
    let mut init = Process::program(testkit::last_release()).args(["init", "--database=postgres", "--job", job]);
    if job != "customer-webhooks" {
        init = init.args(["--destination", destination]);
    }
    let name = format!("{job}-{destination}");
    let (status, _, log) = init.args(["--name", &name]).dir(folder).run(PATIENCE).await;
    assert!(status.success(), "{name}: {log}");
    Manifests::parse(&name, &std::fs::read_to_string(folder.join(format!("{name}.yaml"))).unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn those_of_its_init_run_after_the_steps() {
    let folder = tempfile::tempdir().unwrap();
    let mut all = vec![init("customer-webhooks", "http", folder.path()).await];
    for job in ["events", "webhooks", "table-changes"] {
        for destination in ["http", "kafka", "rabbitmq", "nats", "sqs", "sns", "pubsub"] {
            all.push(init(job, destination, folder.path()).await);
        }
    }
    assert_eq!(upgrade(all).await, (vec![], 13));
}
