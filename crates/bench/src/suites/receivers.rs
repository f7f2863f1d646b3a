//! Receivers that are small or fail in part. One tenant inserts a backlog, and in two suites another one goes on
//! with single messages.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Stage, Suite, waiting::App};
use crate::{
    database::Database,
    model::{ACCEPTED, Model, ModelReceiver},
    process::Program,
    report::Measured,
    rows::Rows,
    traffic::Aside,
};

/// The messages of the other tenant have numbers from here on.
const OTHER_TENANT: u64 = 1_000_000_000;
const PAUSE: Duration = Duration::from_millis(100);

/// The size of the backlog, the settings of the Destination, and the receiver.
fn situation(suite: Suite) -> (u64, Value, Model) {
    let (began, at_once) = (Instant::now(), Duration::ZERO);
    match suite {
        Suite::FailingTenant => {
            (1_000, json!({}), Box::new(move |number| (if number < OTHER_TENANT { 500 } else { ACCEPTED }, at_once)))
        }
        Suite::RateLimited => {
            let mut per_second = HashMap::<u64, u32>::new();
            let model = move |_| {
                let requests = per_second.entry(began.elapsed().as_secs()).or_default();
                *requests += 1;
                (if *requests <= 20 { ACCEPTED } else { 429 }, at_once)
            };
            (3_000, json!({}), Box::new(model))
        }
        // All times are a tenth of 1.5 seconds of work and of the defaults.
        Suite::TwoThreads => {
            let mut free_at = [began; 2];
            let model = move |_| {
                let now = Instant::now();
                free_at = [free_at[1], free_at[0].max(now) + Duration::from_millis(150)];
                (ACCEPTED, free_at[1] - now)
            };
            (500, json!({ "http": { "timeout": "3s" }, "breaker": { "openFor": "1s" } }), Box::new(model))
        }
        Suite::Import => {
            let settings = json!({ "fairness": { "groupBy": "{{ topic }}" } });
            (20_000, settings, Box::new(|_| (ACCEPTED, Duration::from_millis(500))))
        }
        _ => (1_000, json!({}), Box::new(move |_| (503, at_once))),
    }
}

pub async fn run(stage: &Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    let (aside, (count, settings, model)) = (Aside::start()?, situation(suite));
    let receiver = ModelReceiver::start(&aside, model).await?;
    let program = Program::migrate_with(&stage.options.program, database, &[receiver.address], &settings).await?;
    let mut fleet = program.start(stage.options.workers, database).await?;
    let count = count.min(stage.options.messages);
    database.fill(Rows { table: "outbox", count, keys: count, key_prefix: "backlog-", topic: "backlog" }).await?;
    let (began, length) = (Instant::now(), Duration::from_secs(stage.options.receiver_seconds));
    let has_other_tenant = matches!(suite, Suite::FailingTenant | Suite::Import);
    let (mut app, mut inserted) = (App::connect(database).await?, Vec::new());
    let watch = async {
        while began.elapsed() < length {
            if has_other_tenant {
                inserted.push(Instant::now());
                app.insert(OTHER_TENANT + inserted.len() as u64, u64::from(u32::MAX)).await?;
            }
            sleep(PAUSE).await;
        }
        Ok(())
    };
    fleet.during(watch).await?;
    let count_of = async |state| database.count(&format!("SELECT count(*) FROM outbox WHERE state = '{state}'")).await;
    let delivered = count_of("sent").await?;
    let measured = Measured {
        requests: Some(receiver.requests().len() as u64),
        delivered: Some(delivered),
        dead_letters: Some(count_of("dead").await?),
        ..Measured::new(suite.name(), delivered, began.elapsed())
    };
    Ok(with_waits(measured, &inserted, &receiver))
}

/// Adds how long the first message of the other tenant waited, and those that were inserted after it had arrived. A
/// message that has not arrived counts with its age.
fn with_waits(measured: Measured, inserted: &[Instant], receiver: &ModelReceiver) -> Measured {
    let accepted = receiver.requests().into_iter().filter(|request| request.status == ACCEPTED);
    let arrivals: HashMap<u64, Instant> = accepted.map(|request| (request.number, request.responded_at)).collect();
    let spans = (OTHER_TENANT + 1..).zip(inserted);
    let spans: Vec<_> =
        spans.map(|(number, at)| (*at, arrivals.get(&number).copied().unwrap_or_else(Instant::now))).collect();
    let Some(&(first_inserted, first_arrived)) = spans.first() else { return measured };
    let later = spans.iter().filter(|(at, _)| *at > first_arrived).map(|(at, arrived)| (*arrived - *at).as_secs_f64());
    let first_ms = Some((first_arrived - first_inserted).as_secs_f64() * 1e3);
    Measured { first_ms, ..measured.latencies(later.collect()) }
}
