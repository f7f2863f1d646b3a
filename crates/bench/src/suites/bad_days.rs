//! Messages next to rows that have nothing to do with them: dead ones under an old snapshot, and those that wait.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::ensure;
use queuebox_sql_client::Kind;
use serde_json::json;
use tokio::time::sleep;

use super::{
    PATIENCE, Spent, Stage, Suite,
    waiting::{App, Load, between},
    workloads::{end, receiver},
};
use crate::{
    database::Database,
    process::{Fleet, Program},
    relay::{HELD_TOPIC, TOPIC},
    report::Measured,
    rows::Rows,
    sink::Seen,
    traffic::Aside,
};

/// The keys of `report`.
const FEW_KEYS: u64 = 100;

/// Workers with three destinations. The first two count the topics `bench` and `before`, and that of `held` is paused.
async fn start(
    stage: &Stage<'_>,
    database: &Database,
    aside: &Aside,
    seen: [&Arc<Seen>; 2],
    keys: u64,
) -> anyhow::Result<Fleet> {
    let [sink, before] = [receiver(aside, seen[0], keys).await?, receiver(aside, seen[1], keys).await?];
    let destinations = [(sink, json!({})), (before, json!({})), (before, json!({ "paused": true }))];
    let routes = [TOPIC, "before", HELD_TOPIC].into_iter().enumerate();
    let routes = routes.map(|(index, topic)| json!({ "topics": [topic], "destinations": [format!("sink-{index}")] }));
    let program = Program::migrate_routes(&stage.options.program, database, &destinations, routes.collect()).await?;
    program.start(stage.options.workers, database).await
}

/// A backlog on few keys and then a steady stream: first without, then with a snapshot from before both.
pub async fn report(stage: &mut Stage<'_>, database: &Database) -> anyhow::Result<Vec<Measured>> {
    database.require_postgres_or_mysql()?;
    let other = stage.database().await?;
    let without = stream_after_backlog(stage, &other, false).await;
    other.drop().await;
    Ok(vec![without?, stream_after_backlog(stage, database, true).await?])
}

async fn stream_after_backlog(stage: &Stage<'_>, database: &Database, is_held: bool) -> anyhow::Result<Measured> {
    let (aside, options) = (Aside::start()?, stage.options);
    let load = Load::new(options.snapshot_rate, options.snapshot_rate * options.snapshot_seconds, FEW_KEYS);
    let (seen, before) = (Seen::new(load.count(), true), Seen::new(options.messages, false));
    let mut fleet = start(stage, database, &aside, [&seen, &before], load.keys).await?;
    let mut report = App::connect(database).await?;
    if is_held {
        report.begin().await?;
        report.execute("SELECT count(*) FROM outbox").await?;
    }
    let rows = Rows { table: "outbox", count: options.messages, keys: load.keys, key_prefix: "k", topic: "before" };
    database.fill(rows).await?;
    fleet.during(before.complete(PATIENCE)).await?;
    let spent = Spent::begin_with(&fleet, database).await?;
    let sent = aside.run(load.insert(database.url.clone())).await??;
    fleet.during(seen.complete(PATIENCE)).await?;
    let name = if is_held { Suite::Report.name() } else { "report-off" };
    let measured = Measured::new(name, load.count(), seen.verdict()?).latencies(between(&sent, &seen));
    end(measured, spent, &fleet, database).await
}

/// Many messages wait for a paused destination. The workers come to rest, and are then watched for as long. A transaction
/// that is open during that time commits at its end.
pub async fn paused(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Vec<Measured>> {
    ensure!(database.kind != Kind::Sqlite, "this suite needs a database with several writers at a time");
    let (aside, &crate::Options { held, keys, idle_seconds, .. }) = (Aside::start()?, stage.options);
    let (seen, length) = (Seen::new(2, false), Duration::from_secs(idle_seconds));
    let mut fleet = start(stage, database, &aside, [&seen, &seen], 0).await?;
    database.fill(Rows { table: "outbox", count: held, keys, key_prefix: "held-", topic: HELD_TOPIC }).await?;
    sleep(length).await;
    let mut late = App::connect(database).await?;
    late.begin().await?;
    late.insert(1, 2).await?;
    App::connect(database).await?.insert(2, 2).await?;
    let cpu = async || anyhow::Ok(database.cost().await?.and_then(|cost| cost.cpu));
    let before = cpu().await?;
    sleep(length).await;
    let share = cpu().await?.zip(before).map(|(after, before)| after.saturating_sub(before).div_duration_f64(length));
    late.execute("COMMIT").await?;
    let late_commit = wait_for("late-commit", &seen, &mut fleet).await?;
    let paused = Measured {
        database_cpu_percent: share.map(|share| share * 100.0),
        peak_memory_bytes: fleet.peak_memory_bytes(),
        ..Measured::new(Suite::Paused.name(), 0, length)
    };
    Ok(vec![paused, late_commit])
}

/// Each key is held by a dead letter. The one whose messages come last in the table is deleted, as `discard` does it.
pub async fn discard(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let (aside, &crate::Options { held, keys, idle_seconds, .. }) = (Aside::start()?, stage.options);
    let (seen, settings) = (Seen::new(1, false), json!({ "onDeadLetter": "HoldKey" }));
    let address = receiver(&aside, &seen, 0).await?;
    let program = Program::migrate_with(&stage.options.program, database, &[address], &settings).await?;
    let many = Rows { table: "outbox", count: held, keys, key_prefix: "k", topic: TOPIC };
    let last = Rows { count: 1, key_prefix: "last-", ..many };
    for rows in [Rows { count: keys, topic: "dead", ..many }, many, Rows { topic: "discarded", ..last }, last] {
        database.fill(rows).await?;
    }
    let mut user = App::connect(database).await?;
    user.execute("UPDATE outbox SET state = 'dead' WHERE topic IN ('dead', 'discarded')").await?;
    let mut fleet = program.start(stage.options.workers, database).await?;
    sleep(Duration::from_secs(idle_seconds)).await;
    ensure!(seen.span().is_err(), "a message has overtaken the dead letter of its key");
    user.execute("DELETE FROM outbox WHERE state = 'dead' AND topic = 'discarded'").await?;
    wait_for(Suite::Discard.name(), &seen, &mut fleet).await
}

/// The time from now until the last expected message has arrived.
async fn wait_for(name: &str, seen: &Seen, fleet: &mut Fleet) -> anyhow::Result<Measured> {
    let began = Instant::now();
    fleet.during(seen.complete(PATIENCE)).await?;
    Ok(Measured::new(name, 1, began.elapsed()).latencies(vec![began.elapsed().as_secs_f64()]))
}
