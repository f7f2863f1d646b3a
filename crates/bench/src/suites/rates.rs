//! How long a message takes at the rates that most applications have. Messages arrive at random, as users' requests do.

use std::time::Duration;

use anyhow::ensure;
use tokio::time::{Instant, sleep};

use super::{
    PATIENCE, Spent, Stage, baseline,
    waiting::{Load, between},
    workloads::{end, receiver},
};
use crate::{OtherRelay, database::Database, process::Program, report::Measured, sink::Seen, traffic::Aside};

/// Messages per second.
const RATES: [u64; 3] = [2, 20, 200];

/// Lets a relay that has just started open its connections.
const WARM_UP: Duration = Duration::from_secs(1);

/// Measures QueueBox and the other relays in turn at each rate.
pub async fn run(stage: &mut Stage<'_>) -> anyhow::Result<Vec<Measured>> {
    let options = stage.options;
    let mut all = Vec::new();
    for rate in RATES {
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
    let send = async |name: String| {
        sleep(WARM_UP).await;
        let sent = aside.run(load.insert(database.url.clone())).await??;
        seen.complete(PATIENCE).await?;
        anyhow::Ok(Measured::new(name, load.count(), seen.verdict()?).latencies(between(&sent, &seen)))
    };
    if let Some(other) = other {
        let (mut child, prepared) = baseline::start_other(other, database, address, 0)?;
        let deadline = Instant::now() + PATIENCE;
        while std::fs::remove_file(&prepared).is_err() {
            let is_starting = child.try_wait()?.is_none() && Instant::now() < deadline;
            ensure!(is_starting, "{} did not create BENCH_PREPARED_FILE", other.name);
            sleep(Duration::from_millis(10)).await;
        }
        return send(format!("{}-{rate}", other.name)).await;
    }
    let mut worker = program.run().await?;
    worker.ready(database, PATIENCE).await?;
    let spent = Spent { before: database.cost().await?, own: worker.cpu() };
    let measured = worker.during(send(format!("rate-{rate}"))).await?;
    end(measured, spent, &worker, database).await
}
