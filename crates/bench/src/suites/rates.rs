//! How long a message takes at the rates that most applications have. Messages arrive at random, as users' requests do.

use std::{net::SocketAddr, time::Duration};

use anyhow::Context;
use tokio::time::{sleep, timeout};

use super::{
    PATIENCE, Spent, Stage, baseline,
    waiting::{Load, between},
    with_cost,
    workloads::{end, receiver},
};
use crate::{
    OtherRelay,
    database::Database,
    process::{Fleet, Program},
    report::Measured,
    sink::Seen,
    traffic::Aside,
};

/// Lets a relay that has just started open its connections.
const WARM_UP: Duration = Duration::from_secs(1);

/// Measures QueueBox and the other relays in turn at each rate.
pub async fn run(stage: &mut Stage<'_>) -> anyhow::Result<Vec<Measured>> {
    let options = stage.options;
    let mut all = Vec::new();
    for &rate in &options.rates {
        for other in std::iter::once(None).chain(options.others.iter().map(Some)) {
            let database = stage.database().await?;
            let measured = measure(stage, &database, rate, other).await;
            database.drop().await;
            all.push(measured?);
        }
    }
    Ok(all)
}

async fn measure(
    stage: &Stage<'_>,
    database: &Database,
    rate: u64,
    other: Option<&OtherRelay>,
) -> anyhow::Result<Measured> {
    let options = stage.options;
    let count = (rate * options.receiver_seconds).min(options.messages_few);
    let load = Load::new(rate, count, options.keys).at_random();
    let (aside, seen) = (Aside::start()?, Seen::new(load.count(), true));
    let address = receiver(&aside, &seen, load.keys).await?;
    let program = Program::migrate(&options.program, database, &[address]).await?;
    let mut fleet = match other {
        Some(other) => start_others(other, options.workers, database, address).await?,
        None => program.start(options.workers, database).await?,
    };
    sleep(WARM_UP).await;
    let spent = Spent::begin_with(&fleet, database).await?;
    let sent = aside.run(load.insert(database.url.clone())).await??;
    fleet.during(seen.complete(PATIENCE)).await?;
    let name = format!("{}-{rate}", other.map_or("rate", |other| &other.name));
    let measured = Measured::new(name, load.count(), seen.verdict()?).latencies(between(&sent, &seen));
    if other.is_some() {
        // Its own time is not known: the process may be only the shell.
        return Ok(with_cost(measured, spent, database.cost().await?, None, Duration::ZERO));
    }
    end(measured, spent, &fleet, database).await
}

/// Starts the processes of another relay, each when the one before it is prepared.
async fn start_others(
    other: &OtherRelay,
    workers: u64,
    database: &Database,
    sink: SocketAddr,
) -> anyhow::Result<Fleet> {
    let mut fleet = Fleet::default();
    for worker in 0..workers {
        let (child, file) = baseline::start_other(other, database, sink, 0, worker)?;
        fleet.adopt(child);
        let prepared = async {
            while std::fs::remove_file(&file).is_err() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        let waited = fleet.during(async { Ok(timeout(PATIENCE, prepared).await?) }).await;
        waited.with_context(|| format!("{} did not create BENCH_PREPARED_FILE", other.name))?;
    }
    Ok(fleet)
}
