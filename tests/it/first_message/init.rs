//! `queuebox init`: the commands that it prints deliver a message. Its own tests check every combination of options.

use std::path::Path;

use queuebox_testkit::{self as testkit, Process};
use serde_json::Value;

use super::terminals::Terminals;
use crate::{
    brokers::{Broker, BrokerKind},
    support::{Kind, PATIENCE, on_every_database},
};

const JOBS: [&str; 4] = ["events", "customer-webhooks", "webhooks", "table-changes"];

async fn queuebox(folder: &Path, arguments: &str) -> (Option<i32>, String) {
    let (status, out, log) = Process::queuebox(arguments.split_whitespace()).dir(folder).run(PATIENCE).await;
    (status.code(), out + &log)
}

fn files(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap();
    let mut names: Vec<String> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Runs the commands that `init` prints, with real values instead of their examples.
async fn follow(terminals: &mut Terminals, options: &str, values: &[(&str, String)]) {
    let printed = terminals.run(&format!("queuebox init {options}")).await;
    for command in printed.lines().filter_map(|line| line.strip_prefix("  ")) {
        let command = values.iter().fold(command.to_owned(), |command, (example, real)| command.replace(example, real));
        if Terminals::keeps_running(&command) {
            terminals.start(command.split(' ').nth(1).unwrap(), &command).await;
        } else {
            terminals.run(&command).await;
        }
    }
}

/// The name of a database for `init`, and the values for a new one.
async fn database(kind: Kind) -> (&'static str, Vec<(&'static str, String)>) {
    match kind {
        Kind::Postgres => {
            testkit::on_path("psql").unwrap();
            // As on a managed server, the user owns the database and is no superuser.
            let (server, name) = (testkit::postgres().await, testkit::unique("shop_"));
            server.psql("postgres", &format!("CREATE ROLE {name} LOGIN PASSWORD 'w'")).await;
            server.psql("postgres", &format!("CREATE DATABASE {name} OWNER {name} TEMPLATE template0")).await;
            let login = format!("{name}:w@127.0.0.1:{}/{name}", server.port());
            ("postgres", vec![("USER:PASSWORD@HOST:5432/DATABASE", login)])
        }
        Kind::Mysql => {
            testkit::on_path("mariadb").unwrap();
            let server = testkit::mysql().await;
            let (name, user, port) = (server.fresh_database_name().await, server.user(), server.port());
            let client = format!("MYSQL_PWD='{}' mariadb -h 127.0.0.1 -P {port} -u {user} {name}", server.password());
            let url = ("mysql://USER:PASSWORD@HOST:3306/DATABASE", server.url_of(&name));
            ("mysql", vec![url, ("mysql -h HOST -u USER -p DATABASE", client)])
        }
        _ => {
            testkit::on_path("sqlite3").unwrap();
            ("sqlite", Vec::new())
        }
    }
}

async fn each_job_delivers_with_the_printed_commands(kind: Kind) {
    let arrivals = [
        r#"POST /events  order.created  key customer-7  attempt 0  ->  200  {"order":"#,
        r#"POST /acme  order.paid  attempt 0  ->  200  {"order":"#,
        "POST /events  stripe.test  attempt 0  ->  200  {",
        "POST /events  sample_orders.created  key sample_orders:7  attempt 0  ->  200  {",
    ];
    for (job, arrival) in JOBS.into_iter().zip(arrivals) {
        let ((database, values), mut terminals) = (database(kind).await, Terminals::new());
        follow(&mut terminals, &format!("--job {job} --database {database}"), &values).await;
        terminals.process("listen").wait_output(arrival, PATIENCE).await;
    }
}
on_every_database!(each_job_delivers_with_the_printed_commands);

#[tokio::test]
async fn a_customer_verifies_the_first_webhook_with_the_library_of_standard_webhooks() {
    const VERIFY: &str = "
import os
from standardwebhooks import Webhook
_, request, *headers = os.environ['PRINTED'].splitlines()
print(Webhook(os.environ['SECRET']).verify(request.split('  ')[-1], dict(line.strip().split(': ', 1) for line in headers)))
";
    let libraries = testkit::cache_dir().join("webhooks/senders");
    let libraries = testkit::installed("webhooks", || libraries.exists().then(|| libraries.clone())).unwrap();
    testkit::on_path("sqlite3").unwrap();
    let mut terminals = Terminals::new();
    follow(&mut terminals, "--job customer-webhooks", &[("listen", "listen --headers".to_owned())]).await;
    terminals.run("queuebox wait -f shop.yaml").await;
    let secret = terminals.run("sqlite3 -cmd '.timeout 5000' shop.db 'SELECT secret FROM webhook_endpoints'").await;
    let python = Process::program("python3").args(["-c", VERIFY]).env("PYTHONPATH", libraries);
    let python = python.env("SECRET", secret.trim()).env("PRINTED", terminals.process("listen").output());
    let (_, out, log) = python.run(PATIENCE).await;
    assert_eq!(out.trim(), "{'order': 7}", "{log}");
}

mod a_broker_gets_the_first_message {
    use super::*;

    async fn deliver_to(kind: BrokerKind, name: &str) {
        let broker = Broker::shared(kind).await;
        let (line, mut terminals) = (broker.line_named("events").await, Terminals::new());
        // Other tests may use the same line.
        let order = testkit::unique("order-");
        let values = [("'PASSWORD'", "guest".to_owned()), (":7}", format!(":\"{order}\"}}"))];
        follow(&mut terminals, &format!("--destination {name} --url {}", broker.address), &values).await;
        line.wait_arrived("the message", |all| all.iter().any(|message| message.json()["order"] == *order)).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn on_kafka() {
        deliver_to(BrokerKind::Kafka, "kafka").await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn on_rabbitmq() {
        deliver_to(BrokerKind::RabbitMq, "rabbitmq").await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn on_nats() {
        deliver_to(BrokerKind::Nats, "nats").await;
    }
}

#[tokio::test]
async fn the_defaults_give_the_example_and_overwrite_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, read) = (folder.path(), |path: &Path| std::fs::read_to_string(path).unwrap());
    std::fs::write(folder.join("queuebox.jsonschema"), "mine").unwrap();
    assert_eq!(queuebox(folder, "init").await.0, Some(0));
    let written = read(&folder.join("shop.yaml"));
    let example = read(&testkit::workspace_root().join("deploy/examples/jobs/events.yaml"));
    assert_eq!(written.replace("# yaml-language-server: $schema=queuebox.jsonschema\n", ""), example);
    assert_eq!(queuebox(folder, "check -f .").await.0, Some(0));

    let (code, printed) = queuebox(folder, "init --job webhooks").await;
    assert!(code == Some(1) && printed.contains("shop.yaml exists already"), "{printed}");
    assert_eq!([read(&folder.join("shop.yaml")), read(&folder.join("queuebox.jsonschema"))], [written, "mine".into()]);
}

#[tokio::test]
async fn a_login_or_a_mistake_in_an_option_writes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    for (options, reason) in [
        ("--url https://user:word@receiver.example/", "must not contain a login"),
        ("--url https://receiver.example/?code=word", "must not contain a login"),
        ("--url localhost:3000", "as in http://127.0.0.1:8099/events"),
        ("--destination sns --url orders", "as in arn:aws:sns:"),
        ("--job customer-webhooks --url https://receiver.example/", "remove --destination and --url"),
        ("--kubernetes --database sqlite", "choose another --database"),
        ("--name ../shop", "lower-case letters"),
        ("--name null", "choose another name"),
    ] {
        let (code, printed) = queuebox(folder.path(), &format!("init {options}")).await;
        assert!(code == Some(2) && printed.contains(reason) && !printed.contains("word"), "{options}: {printed}");
        assert_eq!(files(folder.path()), [""; 0], "{options}");
    }
}

/// The fields of `value` that `schema` does not describe.
fn unknown_fields(schema: &Value, value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => {
            let of_field = |(name, inner): (&String, &Value)| match schema["properties"].get(name) {
                Some(known) => unknown_fields(known, inner),
                None if schema["additionalProperties"] == false => vec![name.clone()],
                None => Vec::new(),
            };
            fields.iter().flat_map(of_field).collect()
        }
        Value::Array(elements) => elements.iter().flat_map(|inner| unknown_fields(&schema["items"], inner)).collect(),
        _ => Vec::new(),
    }
}

#[tokio::test]
async fn the_schema_for_editors_knows_each_written_field_and_no_misspelt_one() {
    let folder = tempfile::tempdir().unwrap();
    queuebox(folder.path(), "init --job webhooks --kubernetes").await;
    assert_eq!(files(folder.path()), ["queuebox.jsonschema", "shop.yaml"]);
    let [schema, manifests] =
        ["queuebox.jsonschema", "shop.yaml"].map(|name| std::fs::read_to_string(folder.path().join(name)).unwrap());
    assert!(schema == queuebox(folder.path(), "generate json-schema").await.1 && !schema.contains("x-kubernetes"));
    let schema: Value = serde_json::from_str(&schema).unwrap();
    let unknown = |document: &str| {
        assert!(document.contains("# yaml-language-server: $schema=queuebox.jsonschema\n"), "{document}");
        let object: Value = serde_saphyr::from_str(document).unwrap();
        let mut kinds = schema["allOf"].as_array().unwrap().iter();
        let of_kind = kinds.find(|it| it["if"]["properties"]["kind"]["const"] == object["kind"]).unwrap();
        unknown_fields(&of_kind["then"], &object)
    };
    assert_eq!(manifests.split("---\n").flat_map(unknown).count(), 0);
    let misspelt = manifests.replace("topics:", "topic:").replace("path:", "paht:").replace("url:", "uri:");
    assert_eq!(misspelt.split("---\n").flat_map(unknown).collect::<Vec<_>>(), ["topic", "paht", "uri"]);
}
