//! Time columns without a zone, in a database that is not on UTC, send nothing early.

use serde_json::json;

use super::with_own_outbox;
use crate::support::{Kind, PATIENCE, World, on_servers, text};

on_servers!(
    a_table_is_taken_over_after_its_local_times_are_converted,
    a_table_is_taken_over_after_its_times_are_declared_as_utc,
    a_worker_starts_after_the_local_times_are_converted
);

/// That of the MySQL server of the tests.
const ZONE: &str = "Asia/Kolkata";
const NOON_IN_UTC: &str = "2099-01-01 12:00:00";
const NOON_IN_THE_ZONE: &str = "2099-01-01 17:30:00";

const TAKEOVER: [&str; 4] = ["takeover", "--sent", "none", "--any-order"];
const CONVERSION: &str = "run this once:";
const DECLARATION: &str = "run this instead:";

async fn leave_utc(world: &World) {
    if world.db.kind == Kind::Postgres {
        let name = world.db.address.rsplit('/').next().unwrap();
        world.db.execute(&format!("ALTER DATABASE {name} SET timezone = '{ZONE}'")).await;
    }
}

/// A table with one message that is due at this time.
async fn with_mail(kind: Kind, default: &str, due: &str) -> World {
    let world = with_own_outbox(World::on(kind).await);
    let column = if kind == Kind::Mysql { "DATETIME(6)" } else { "timestamp" };
    world.db.execute(&format!("CREATE TABLE mail (topic VARCHAR(255), payload JSON, due {column} {default})")).await;
    world.db.execute(&format!("INSERT INTO mail VALUES ('later', '1', '{due}')")).await;
    world
}

/// Runs the statements in the line after these words.
async fn follow(world: &World, refusal: &str, words: &str) {
    assert!(refusal.contains("not on UTC"), "{refusal}");
    let statements = refusal.lines().skip_while(|line| !line.ends_with(words)).nth(1).expect(refusal);
    world.db.execute(statements).await;
}

/// What a worker says that doesn't start. `doctor` must fail too.
async fn refusal_of_a_worker(world: &World) -> String {
    let (is_ok, findings, _) = world.command(&["doctor"]).await;
    assert!(!is_ok && findings.contains("not on UTC"), "{findings}");
    let (is_ok, _, log) = world.command(&["run"]).await;
    assert!(!is_ok, "{log}");
    log
}

/// The sessions of the tests are on UTC.
async fn is_due_at_noon(world: &World, query: &str) {
    let row = world.db.row(query).await;
    assert!(text(&row, "due").replace('T', " ").starts_with(NOON_IN_UTC), "{row}");
}

async fn a_worker_delivers_only_what_is_due(world: World) {
    let findings = world.printed(&["doctor"]).await;
    assert!(!findings.contains("warning  indexes"), "{findings}");
    is_due_at_noon(&world, "SELECT due FROM mail").await;
    world.start().await;
    world.db.execute("INSERT INTO mail (topic, payload) VALUES ('now', '2')").await;
    assert_eq!(world.receiver.wait_for(1, PATIENCE).await[0].header("x-topic"), "now");
    world.finish().await;
}

async fn take_over_after(world: World, words: &str) {
    leave_utc(&world).await;
    let (is_ok, script, refusal) = world.command(&TAKEOVER).await;
    assert!(!is_ok && script.is_empty(), "{script}");
    follow(&world, &refusal, words).await;
    world.db.execute(&world.printed(&TAKEOVER).await).await;
    a_worker_delivers_only_what_is_due(world).await;
}

async fn a_table_is_taken_over_after_its_local_times_are_converted(kind: Kind) {
    take_over_after(with_mail(kind, "NOT NULL DEFAULT CURRENT_TIMESTAMP(6)", NOON_IN_THE_ZONE).await, CONVERSION).await;
}

async fn a_table_is_taken_over_after_its_times_are_declared_as_utc(kind: Kind) {
    take_over_after(with_mail(kind, "", NOON_IN_UTC).await, DECLARATION).await;
}

/// Earlier releases have taken over such a table.
async fn a_worker_starts_after_the_local_times_are_converted(kind: Kind) {
    let default = if kind == Kind::Mysql { "DEFAULT (UTC_TIMESTAMP(6))" } else { "" };
    let world = with_mail(kind, default, NOON_IN_THE_ZONE).await;
    world.db.execute(&world.printed(&TAKEOVER).await).await;
    world.db.execute("ALTER TABLE mail ALTER COLUMN due SET DEFAULT (now())").await;
    leave_utc(&world).await;
    follow(&world, &refusal_of_a_worker(&world).await, CONVERSION).await;
    a_worker_delivers_only_what_is_due(world).await;
}

#[tokio::test]
async fn an_inbox_needs_zones_only_for_pull_clients_on_postgres() {
    let world = World::on(Kind::Postgres).await.source("hooks", json!({}));
    world.migrate().await;
    world
        .db
        .execute("ALTER TABLE inbox ALTER scheduled_at TYPE timestamp, ALTER lease_expires_at TYPE timestamp")
        .await;
    leave_utc(&world).await;
    world.start().await.process.terminate(PATIENCE).await;

    let world = world.source("hooks", json!({ "consumption": "pull", "topic": null }));
    let insert = "INSERT INTO inbox (source, idempotency_key, payload, consumption, scheduled_at)";
    world.db.execute(&format!("{insert} VALUES ('hooks', '1', '1', 'pull', '{NOON_IN_UTC}')")).await;
    follow(&world, &refusal_of_a_worker(&world).await, CONVERSION).await;
    is_due_at_noon(&world, "SELECT scheduled_at AS due FROM inbox").await;
    world.start().await;
    world.finish().await;
}
