//! Command lines, manifests and output of earlier versions, as `tests/releases` has them.

use std::path::{Path, PathBuf};

use queuebox_testkit::{self as testkit, Answer, Process, Recorder};
use serde_json::{Value, json};

use crate::support::{Db, Kind, OutboxRow, PATIENCE, Worker, World, text};

fn a2c93e5(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("releases/a2c93e5").join(file)
}

fn read(file: &str) -> String {
    std::fs::read_to_string(a2c93e5(file)).unwrap()
}

/// `expected` is the comment of the line: an exit code, or fields of the JSON.
async fn assert_works(program: testkit::ProcessBuilder, line: &str, expected: &str) {
    let (status, out, log) = program.run(PATIENCE).await;
    let code = expected.parse::<i32>();
    assert_eq!(status.code(), Some(code.clone().unwrap_or(0)), "{line}\n{out}{log}");
    // Both a missing filter and an unknown word exit with 2.
    assert!(!log.contains("Usage:"), "{line}\n{log}");
    if code.is_ok() || expected.is_empty() {
        return;
    }
    let printed: Value = serde_json::from_str(&out).unwrap();
    let (fields, of_each) = expected.split_once(", each with ").unwrap_or((expected, ""));
    for field in fields.split(", ") {
        let value = printed.get(field).unwrap_or_else(|| panic!("{line}: no {field} in {out}"));
        assert!(of_each.is_empty() || value[0].get(of_each).is_some(), "{line}: no {of_each} in {out}");
    }
}

#[tokio::test]
async fn every_command_line_of_a2c93e5_works() {
    testkit::init();
    let (postgres, receiver) = (testkit::postgres().await, Recorder::start().await);
    let name = postgres.fresh_database_name().await;
    postgres.psql(&name, &read("postgres.sql")).await;
    let (url, folder) = (postgres.url_of(&name), tempfile::tempdir().unwrap());
    let db = Db::postgres(url.clone()).await;
    let dead = db.row("SELECT id::text FROM outbox WHERE payload->>'name' = 'dead-attempts'").await;
    let (http, management) = (testkit::free_port(), testkit::free_port());
    let with_ports = |text: &str| {
        let ports = [("21510", receiver.port()), ("21520", http), ("21521", management)];
        // Through placeholders, because a free port may be one of the three.
        let text = ports.iter().fold(text.to_owned(), |text, (old, _)| text.replace(old, &format!("<{old}>")));
        ports.iter().fold(text, |text, (old, new)| text.replace(&format!("<{old}>"), &new.to_string()))
    };
    std::fs::write(folder.path().join("manifests.yaml"), with_ports(&read("manifests.yaml"))).unwrap();
    let program = |line: &str| {
        let words = line.split_whitespace().skip(1).map(|word| match word.trim_matches(['\'', '"']) {
            "ID" => text(&dead, "id"),
            "$DATABASE_URL" => &url,
            word => word,
        });
        Process::queuebox(words).dir(folder.path()).env("DATABASE_URL", &url)
    };
    let (mut worker, mut count) = (None, 0);
    for line in with_ports(&read("commands.txt")).lines() {
        if line.starts_with("# While") {
            let started = Worker::of(program("queuebox run -f manifests.yaml").spawn(), http, management);
            started.ready().await;
            worker = Some(started);
        } else if line.starts_with("queuebox ") {
            let (line, expected) = line.split_once(" # ").unwrap_or((line, ""));
            assert_works(program(line), line, expected).await;
            count += 1;
        }
    }
    assert_eq!(count, 30);
    assert!(folder.path().join("demo/queuebox.db").exists());
    assert!(worker.unwrap().process.terminate(PATIENCE).await.success());
    db.close().await;
}

#[tokio::test]
async fn check_accepts_the_manifests_of_a2c93e5_with_warnings() {
    for file in std::fs::read_dir(a2c93e5("old-forms")).unwrap() {
        let file = file.unwrap().path();
        let mut manifests = std::fs::read_to_string(&file).unwrap();
        if file.ends_with("brokers.yaml") {
            // The changelog's step for a broker's Source without a key.
            manifests = manifests.replace("  relayRef:", "  idempotencyKeyPath: $.id\n  relayRef:");
        }
        let copy = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&copy, manifests).unwrap();
        let (status, out, log) = Process::queuebox(["check", "-f"]).arg(copy.path()).run(PATIENCE).await;
        assert!(status.success() && format!("{out}{log}").contains("deprecated"), "{}: {out}{log}", file.display());
    }
}

#[tokio::test]
async fn a_worker_delivers_with_deprecated_fields_and_exports_the_deprecated_metric_on_mysql() {
    let world = World::on(Kind::Mysql).await;
    world.migrate().await;
    let inbox = json!({"forwarding": null, "relay": {"pollInterval": "50ms"}});
    let world = world
        .relay(json!({"database": {"migrate": "Off"}, "capture": {"mode": "Polling"}, "inbox": inbox}))
        .destination("receiver", json!({"breaker": {"mode": "Off"}}))
        .source("payments", json!({}));
    let worker = world.start().await;
    worker.post("payments", r#"{"id": 1}"#).await.accepted();
    world.receiver.wait_for(1, PATIENCE).await;
    worker.process.wait_output("spec.capture: deprecated; rename it to wakeUp", PATIENCE).await;
    testkit::eventually("both names of the metric have the same value", PATIENCE, || async {
        let page = worker.get("/metrics").await.body;
        let value = |name: &str| page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
        let old = value("queuebox_outbox_walk_age_seconds")?;
        (old > 0.0 && Some(old) == value("queuebox_outbox_scan_age_seconds")).then_some(())
    })
    .await;
    world.finish().await;
}

#[tokio::test]
async fn every_outbox_row_shows_its_max_attempts_on_mysql() {
    let world = World::on(Kind::Mysql).await.relay(json!({"outbox": {"maxAttempts": 2}}));
    world.receiver.answer_always(Answer::status(500));
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order.made", 1)).await;
    assert_eq!(world.db.wait_outbox(&id, "dead").await["max_attempts"], Value::Null);
    let manifests = world.write_manifests(1, 2);
    let command = async |words: &[&str]| {
        let program = world.program(&[&["dead"], words, &["--output", "json", "-f"]].concat()).arg(&manifests);
        serde_json::from_str::<Value>(&program.run(PATIENCE).await.1).unwrap()
    };
    for row in [
        command(&["list"]).await["items"][0].take(),
        command(&["show", &id]).await,
        worker.get("/admin/outbox").await.json()["items"][0].take(),
        worker.get(&format!("/admin/outbox/{id}")).await.json(),
    ] {
        assert_eq!(row["maxAttempts"], 2, "{row}");
    }
    world.finish().await;
}

#[tokio::test]
async fn a_worker_says_when_it_listens_on_loopback_by_default() {
    for (patch, says_so) in [(json!({}), true), (json!({"http": {"address": "127.0.0.1"}}), false)] {
        let world = World::on(Kind::Sqlite).await.relay(patch);
        let worker = world.start().await;
        worker.process.wait_output("ready: inbox on", PATIENCE).await;
        let log = worker.process.output();
        assert_eq!(log.contains("listening on 127.0.0.1 only"), says_so, "{log}");
        world.finish().await;
    }
}

/// Errors are redacted, and the type of the column `token` looks like a credential.
async fn statements_for_missing_worker_tables_can_be_run(kind: Kind) {
    let world = World::on(kind).await;
    world.migrate().await;
    world.db.execute("DROP TABLE queuebox_lane").await;
    world.db.execute("DROP TABLE queuebox_worker").await;
    let world = world.relay(json!({"database": {"migrate": "Manual"}}));
    let manifests = world.write_manifests(testkit::free_port(), testkit::free_port());
    let (status, _, log) = world.program(&["run", "-f"]).arg(&manifests).run(PATIENCE).await;
    assert!(!status.success() && log.contains("queuebox_worker"), "{log}");
    let (_, statements) = log.split_once("these statements add it:\n").unwrap_or_else(|| panic!("{log}"));
    for statement in statements.trim().lines() {
        world.db.execute(statement).await;
    }
    world.start().await;
    world.finish().await;
}

crate::support::on_servers!(statements_for_missing_worker_tables_can_be_run);
crate::support::on_sqlserver!(statements_for_missing_worker_tables_can_be_run);
