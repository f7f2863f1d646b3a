//! What users have, instead of one ideal backlog. Each worker is a [process of its own](crate::process), and delivers by HTTP.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use queuebox_sql_client::Kind;
use serde_json::{Value, json};
use sqlx::Executor;

use super::{PATIENCE, Spent, Stage, Suite, inbox::CONNECTIONS, waiting, with_cost};
use crate::{
    database::{Database, postgres_inserts},
    process::{Fleet, Program},
    relay::TOPIC,
    report::Measured,
    rows::Rows,
    sink::Seen,
    traffic::{self, Aside, Receiver},
};

/// Transactions per second in `steady`.
pub const STEADY_RATE: u64 = 1_000;

/// A receiver for messages whose key is their number modulo `keys`.
pub async fn receiver(aside: &Aside, seen: &Arc<Seen>, keys: u64) -> anyhow::Result<SocketAddr> {
    let seen = seen.clone();
    Ok(Receiver::start_with(aside, move |body| seen.take_body(body, keys)).await?.address)
}

/// Returns the workers at the beginning of the backlog that `inserts` make, and the clocks at that time.
///
/// The workers share the lanes first, or the first one would have much of the backlog to itself.
pub(super) async fn start_with_backlog(
    stage: &Stage<'_>,
    program: &Program<'_>,
    database: &Database,
    inserts: &[String],
) -> anyhow::Result<(Fleet, Spent)> {
    let fleet = program.start(stage.options.workers, database).await?;
    database.fill_at_once(inserts).await?;
    let spent = Spent::begin_with(&fleet, database).await?;
    Ok((fleet, spent))
}

/// Waits until the outbox is empty, and adds the costs.
pub(super) async fn end(
    measured: Measured,
    spent: Spent,
    fleet: &Fleet,
    database: &Database,
) -> anyhow::Result<Measured> {
    let began = Instant::now();
    while database.count("SELECT count(*) FROM outbox WHERE state = 'pending'").await? > 0 {
        ensure!(began.elapsed() < PATIENCE, "messages were delivered but not marked as sent");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let measured = with_cost(measured, spent, database.cost().await?, fleet.cpu(), Duration::ZERO);
    Ok(Measured { workers: Some(database.lane_owners().await?), ..measured })
}

/// `backlog` and its variants. `fan-out` counts deliveries, and has as many as the others.
pub async fn backlog(stage: &Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    let destinations = if suite == Suite::FanOut { 3 } else { 1 };
    let count = stage.options.messages.div_ceil(destinations);
    let keys = match suite {
        Suite::UniqueKeys => count,
        Suite::NoKey => 0,
        _ => stage.options.keys,
    };
    let aside = Aside::start()?;
    let (mut all, mut addresses) = (Vec::new(), Vec::new());
    for _ in 0..destinations {
        let seen = Seen::new(count, false);
        addresses.push(receiver(&aside, &seen, keys).await?);
        all.push(seen);
    }
    let program = Program::migrate(&stage.options.program, database, &addresses).await?;
    let inserts = database.inserts(Rows { table: "outbox", count, keys, key_prefix: "k", topic: TOPIC });
    let (mut fleet, spent) = start_with_backlog(stage, &program, database, &inserts).await?;
    let mut spans = Vec::new();
    for seen in &all {
        fleet.during(seen.complete(PATIENCE)).await?;
        spans.push(seen.span()?);
    }
    let (first, last) = spans.into_iter().reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).context("no destination")?;
    end(Measured::new(suite.name(), count * destinations, last - first), spent, &fleet, database).await
}

/// The same backlog twice: what `groupBy` on a header costs healthy traffic.
pub async fn groups(stage: &mut Stage<'_>, database: &Database) -> anyhow::Result<Vec<Measured>> {
    database.require_postgres()?;
    let other = stage.database().await?;
    let without = backlog_of_tenants(stage, "groups-off", json!({}), &other).await;
    other.drop().await;
    let settings = json!({ "fairness": { "groupBy": "{{ headers.x-tenant }}" } });
    Ok(vec![without?, backlog_of_tenants(stage, Suite::Groups.name(), settings, database).await?])
}

async fn backlog_of_tenants(
    stage: &Stage<'_>,
    name: &str,
    settings: Value,
    database: &Database,
) -> anyhow::Result<Measured> {
    let (aside, &crate::Options { messages, keys, groups, .. }) = (Aside::start()?, stage.options);
    let seen = Seen::new(messages, false);
    let address = receiver(&aside, &seen, keys).await?;
    let program = Program::migrate_with(&stage.options.program, database, &[address], &settings).await?;
    let headers = format!("jsonb_build_object('x-tenant', 'tenant-' || n % {keys} % {groups})");
    let rows = Rows { table: "outbox", count: messages, keys, key_prefix: "k", topic: TOPIC };
    let inserts = postgres_inserts(rows, Some(&headers));
    let (mut fleet, spent) = start_with_backlog(stage, &program, database, &inserts).await?;
    fleet.during(seen.complete(PATIENCE)).await?;
    let measured =
        Measured { peak_memory_bytes: fleet.peak_memory_bytes(), ..Measured::new(name, messages, seen.verdict()?) };
    end(measured, spent, &fleet, database).await
}

/// Webhooks through inbox and outbox, from the first request to the last delivery.
pub async fn forward(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let (aside, count) = (Aside::start()?, stage.options.messages);
    let seen = Seen::new(count, false);
    let program = Program::migrate(&stage.options.program, database, &[receiver(&aside, &seen, 0).await?]).await?;
    let mut fleet = program.start(stage.options.workers, database).await?;
    let spent = Spent::begin_with(&fleet, database).await?;
    let started = Instant::now();
    let took = aside.run(traffic::send(fleet.data_ports(), "/inbox/bench", count, CONNECTIONS)).await??;
    fleet.during(seen.complete(PATIENCE)).await?;
    let measured = Measured::new(Suite::Forward.name(), count, seen.span()?.1 - started).latencies(took);
    end(measured, spent, &fleet, database).await
}

/// One message per transaction at a fixed rate: first into a table without QueueBox, then through the outbox.
pub async fn steady(stage: &mut Stage<'_>, database: &Database) -> anyhow::Result<Vec<Measured>> {
    database.require_postgres()?;
    let load = waiting::Load::new(STEADY_RATE, stage.options.messages_few, stage.options.keys);
    let aside = Aside::start()?;
    let bare = stage.database().await?;
    let without_worker = steady_bare(load, &aside, &bare).await;
    bare.drop().await;
    let without_worker = without_worker?;

    let seen = Seen::new(load.count(), true);
    let address = receiver(&aside, &seen, load.keys).await?;
    let program = Program::migrate(&stage.options.program, database, &[address]).await?;
    let mut fleet = program.start(stage.options.workers, database).await?;
    let spent = Spent::begin_with(&fleet, database).await?;
    let sent = aside.run(load.insert(database.url.clone())).await??;
    fleet.during(seen.complete(PATIENCE)).await?;
    let measured = Measured::new(Suite::Steady.name(), load.count(), seen.verdict()?);
    let measured = measured.latencies(waiting::between(&sent, &seen));
    Ok(vec![without_worker, end(measured, spent, &fleet, database).await?])
}

async fn steady_bare(load: waiting::Load, aside: &Aside, database: &Database) -> anyhow::Result<Measured> {
    let table = "CREATE TABLE outbox (id bigserial PRIMARY KEY, topic text, key text, payload jsonb)";
    database.connect().await?.execute(table).await?;
    let spent = Spent { before: database.cost().await?, own: None };
    let started = Instant::now();
    aside.run(load.insert(database.url.clone())).await??;
    spent.end(Measured::new("steady-bare", load.count(), started.elapsed()), database, Duration::ZERO).await
}

/// Workers without messages. They have as long to come to rest as they are watched afterwards.
pub async fn idle(stage: &mut Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    database.require_postgres_or_mysql()?;
    if database.kind == Kind::Mysql {
        stage.note("on MySQL, idle counts the statements of the whole server as transactions".to_owned());
    }
    let aside = Aside::start()?;
    let program = Program::migrate(&stage.options.program, database, &[Receiver::start(&aside).await?.address]).await?;
    let mut fleet = program.start(stage.options.workers, database).await?;
    let length = Duration::from_secs(stage.options.idle_seconds);
    let watch = async {
        tokio::time::sleep(length).await;
        let (before, _) = database.activity().await?;
        tokio::time::sleep(length).await;
        let (after, connections) = database.activity().await?;
        Ok((after.saturating_sub(before), connections))
    };
    let (transactions, connections) = fleet.during(watch).await?;
    Ok(Measured {
        transactions_per_second: Some(f64::from(u32::try_from(transactions)?) / length.as_secs_f64()),
        workers: Some(database.lane_owners().await?),
        connections: Some(connections),
        memory_bytes: fleet.memory_bytes(),
        ..Measured::new(Suite::Idle.name(), 0, length)
    })
}
