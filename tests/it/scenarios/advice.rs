//! Commands speak of the manifests that they were given, and the commands that they advise run as printed.

mod exact_output;

use queuebox_testkit::{Answer, Recorder, Signal, eventually};

use super::causes::said;
use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World, on_every_database, on_sqlserver};

/// Runs a command with manifests that have the ports of `worker`. Returns whether it has succeeded, and all its text.
async fn ask(world: &World, worker: &Worker, arguments: &[&str]) -> (bool, String) {
    let manifests = world.write_manifests(worker.http, worker.management);
    let (status, out, log) = world.program(arguments).arg("-f").arg(manifests).run(PATIENCE).await;
    (status.success(), out + &log)
}

/// Runs the first command in `text` that begins with these words, and returns its output.
async fn follow(world: &World, text: &str, words: &str) -> String {
    let command = text.split('`').find(|part| part.starts_with(&format!("queuebox {words}"))).expect(text);
    let (status, out, log) = world.program(&Vec::from_iter(command.split(' ').skip(1))).run(PATIENCE).await;
    assert!(status.success(), "{command}: {log}");
    out
}

const ASKING: [&[&str]; 4] = [&["explain"], &["explain", "--output", "json"], &["status"], &["tail", "--for", "1ms"]];

async fn a_worker_of_another_database_is_not_taken_for_ours(kind: Kind) {
    let (ours, theirs) = (World::on(Kind::Sqlite).await, World::on(kind).await);
    let forgotten = theirs.start().await;
    theirs.printed(&["pause", "receiver"]).await;
    said(&theirs, &forgotten, "explain", &["Destination receiver paused"]).await;

    let (_, text) = ask(&ours, &forgotten, &["explain"]).await;
    assert!(text.contains("cannot tell whether") && !text.contains("CREATE"), "{text}");
    ours.migrate().await;
    ours.db.insert(OutboxRow::new("order", 1).key("k")).await;
    for command in ASKING {
        let (is_ok, text) = ask(&ours, &forgotten, command).await;
        assert!(!is_ok && text.contains("uses another database") && !text.contains("paused"), "{command:?}: {text}");
        let (is_ok, text) = ask(&theirs, &forgotten, command).await;
        assert!(is_ok && !text.contains("warning"), "{command:?}: {text}");
    }
    let (is_ok, text) = ask(&ours, &forgotten, &["explain", "--key", "k"]).await;
    assert!(is_ok && text.contains("1 waiting") && !text.contains("paused"), "{text}");
    let (is_ok, text) = ask(&ours, &forgotten, &["explain", "--url", &forgotten.management_url("")]).await;
    assert!(is_ok && text.contains("paused"), "{text}");
    theirs.finish().await;
    ours.finish().await;
}

#[tokio::test]
async fn a_worker_of_another_relay_is_not_taken_for_ours_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let worker = world.start().await;
    let (ours, url) = (World::on(Kind::Sqlite).await.named("billing"), worker.management_url(""));
    for command in ASKING {
        let (is_ok, text) = ask(&ours, &worker, command).await;
        assert!(!is_ok && text.contains("worker of Relay shop, not of billing"), "{command:?}: {text}");
        let (is_ok, text) = ask(&ours, &worker, &[command, &["--url", &url]].concat()).await;
        assert!(is_ok && text.contains("worker of Relay shop, not of billing"), "{command:?}: {text}");
    }
    world.finish().await;
    ours.finish().await;
}

/// A recorder repeats the worker's responses from before and after a reload, so that the command always meets that race.
#[tokio::test]
async fn a_worker_that_reloads_meanwhile_is_still_ours_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let worker = world.start().await;
    let status_of_other_than = async |former: &serde_json::Value| {
        let is_new = |it: &serde_json::Value| it["worker"].is_string() && it["worker"] != *former;
        eventually("a registration", PATIENCE, || async { Some(worker.get("/status").await.json()).filter(is_new) })
            .await
    };
    let before = status_of_other_than(&serde_json::Value::Null).await;
    worker.process.signal(Signal::Hup);
    let after = status_of_other_than(&before["worker"]).await;

    let port = Recorder::start().await;
    port.answer_always(Answer::ok().body(after.to_string()));
    let manifests = world.write_manifests(worker.http, port.port());
    for command in ["status", "explain"] {
        port.answer_next([Answer::ok().body(before.to_string())]);
        let (status, _, log) = world.program(&[command, "-f"]).arg(&manifests).run(PATIENCE).await;
        assert!(status.success() && log.is_empty(), "{log}");
    }
    world.finish().await;
}

#[tokio::test]
async fn advised_commands_run_as_printed_on_sqlite() {
    let world = World::on(Kind::Sqlite).await.relay(serde_json::json!({ "outbox": { "maxAttempts": 1 } }));
    world.receiver.answer_always(Answer::status(422));
    let worker = world.start().await;
    world.db.insert(OutboxRow::new("order.refused", 1)).await;
    for command in ["explain", "status"] {
        said(&world, &worker, command, &["1 dead letter", "add -f with your manifests"]).await;
    }
    for command in ["explain", "status", "doctor"] {
        for output in ["text", "json"] {
            let (_, text) = ask(&world, &worker, &[command, "--output", output]).await;
            assert!(follow(&world, &text, "dead-letters list").await.contains("order.refused"), "{text}");
        }
    }

    world.printed(&["pause", "receiver"]).await;
    said(&world, &worker, "explain", &["Destination receiver paused"]).await;
    world.db.insert(OutboxRow::new("order.paid", 2)).await;
    let (_, cancelled) = ask(&world, &worker, &["cancel", "--topic", "order.paid"]).await;
    assert!(cancelled.contains("may have sent some of them"), "{cancelled}");
    assert!(follow(&world, &cancelled, "dead-letters replay").await.contains("1 message moved"), "{cancelled}");
    world.receiver.answer_always(Answer::status(200));
    let (_, waited) = ask(&world, &worker, &["wait", "--topic", "order.paid", "--timeout", "0s"]).await;
    follow(&world, &waited, "resume").await;
    world.printed(&["wait", "--topic", "order.paid"]).await;
    world.finish().await;
}

#[tokio::test]
async fn commands_in_the_log_run_as_printed_on_sqlite() {
    let world = World::on(Kind::Sqlite).await;
    let worker = world.start().await;
    world.printed(&["pause", "receiver"]).await;
    worker.process.wait_output("messages wait: Destination receiver paused", PATIENCE).await;
    assert!(world.printed(&["doctor"]).await.contains("warning  pauses: destination receiver is paused"));
    let labels = [("kind", "DestinationPaused"), ("name", "receiver")];
    assert_eq!(worker.metric("queuebox_cause", &labels).await, Some(1.0));
    follow(&world, &worker.process.output(), "resume").await;
    worker.process.wait_output("over: Destination receiver paused", PATIENCE).await;
    world.finish().await;
}

on_every_database!(a_worker_of_another_database_is_not_taken_for_ours);
on_sqlserver!(a_worker_of_another_database_is_not_taken_for_ours);

#[tokio::test]
async fn the_advised_grants_are_those_of_a_role_with_a_space_on_postgres() {
    let world = World::on(Kind::Postgres).await;
    world.migrate().await;
    let role = format!("App {}", queuebox_testkit::unique("user"));
    let rights = format!(r#"GRANT SELECT ON ALL TABLES IN SCHEMA public TO "{role}""#);
    world.db.execute(&format!(r#"CREATE ROLE "{role}" LOGIN PASSWORD 'w'; {rights}"#)).await;
    let url = format!("postgres://{}:w@{}", role.replace(' ', "%20"), world.db.address.rsplit_once('@').unwrap().1);
    let world = world.env("DATABASE_URL", &url);
    let (_, findings, _) = world.command(&["doctor"]).await;
    let command = findings.split('`').find(|part| part.contains("--print-grants")).expect(&findings);
    world.db.execute(&world.printed_in_shell(command).await).await;
    let (_, findings, _) = world.command(&["doctor"]).await;
    assert!(!findings.contains("--print-grants"), "{findings}");
    world.db.execute(&format!(r#"DROP OWNED BY "{role}"; DROP ROLE "{role}""#)).await;
}
