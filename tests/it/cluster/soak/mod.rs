//! A fleet runs for hours under steady traffic, through rollouts, outages of its receiver, autoscaling and retention.
//! Every message must arrive in order, and nothing may grow.
//!
//! The run has four equal quarters. The first and the last are compared, and both begin with an outage and a rush of
//! costly messages. Rollouts replace the workers, so only the operator's memory shows a leak that takes hours.
//!
//! `./dev test soak-fleet` runs it with an optimised program, and leaves `fleet.csv` and `fleet.svg` in `target/soak`.
//!
//! | Variable | Default | Meaning |
//! |---|---|---|
//! | `QUEUEBOX_SOAK_MINUTES` | 120 | Duration after the warm-up. Below 12, the operator has no time to scale down |
//! | `QUEUEBOX_SOAK_RATE` | 200 | Rows a second. A tenth as many webhooks come on top |

mod chart;
mod samples;
mod traffic;

use std::{io::Write as _, time::Duration};

use queuebox_testkit as testkit;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use self::{samples::Sample, traffic::Traffic};
use super::{
    node::{Node, PATIENCE},
    team::Team,
};
use crate::scenarios::soak::setting;

const MINUTE: Duration = Duration::from_secs(60);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const QUARTERS: u32 = 4;
const MIN_WORKERS: i64 = 2;
const MAX_WORKERS: i64 = 6;
/// A rush has this many more reports waiting with each second.
const RUSH_GROWTH: u64 = 10;
/// Passes a report on unchanged, after some work. Workers clear any backlog of plain messages too soon to be scaled for it.
const COSTLY_TRANSFORM: &str = "($sum([1..50000].($ * 2)); $)";
/// When the receiver goes down, the responses to the requests in flight are lost. Nothing else may repeat a message.
const REPEATS_PER_OUTAGE: usize = 64;

/// What happens when. A short run has the same events, closer together.
struct Schedule {
    quarter: Duration,
    between_rollouts: Duration,
    outage: Duration,
}

impl Schedule {
    fn from_environment() -> Self {
        let quarter = Duration::from_secs(60 * setting("QUEUEBOX_SOAK_MINUTES", 120)) / QUARTERS;
        Self { quarter, between_rollouts: quarter.min(10 * MINUTE), outage: (quarter / 5).min(2 * MINUTE) }
    }

    /// The operator scales down after five minutes without late messages, so a short run rests in the middle.
    fn disturbed_quarters(&self) -> Vec<u32> {
        if self.quarter < 10 * MINUTE { vec![0, QUARTERS - 1] } else { Vec::from_iter(0..QUARTERS) }
    }

    /// The Relay's `spec` after this number of rollouts. Its tables reach their full size during the warm-up.
    fn spec(&self, rollouts: u32) -> Value {
        let seconds = |time: Duration| format!("{}s", time.as_secs());
        let retention = json!({
            "maxAge": seconds(self.between_rollouts / 2), "cleanupInterval": seconds(self.between_rollouts / 10),
        });
        let transform = json!({"expression": COSTLY_TRANSFORM, "timeout": "2s"});
        json!({
            "routes": [
                {"topics": ["report"], "destinations": ["receiver"], "transform": transform},
                {"topics": ["**"], "destinations": ["receiver"]},
            ],
            "autoscaling": {"minReplicas": MIN_WORKERS, "maxReplicas": MAX_WORKERS, "targetPending": 20},
            "retention": {"outbox": retention, "inbox": retention},
            "pod": {
                "annotations": {"rollouts": rollouts.to_string()},
                "resources": {"limits": {"cpu": "250m"}},
            },
        })
    }
}

async fn disturb(team: &Team, traffic: &Traffic, schedule: &Schedule, start: Instant) {
    for quarter in schedule.disturbed_quarters() {
        sleep_until(start + schedule.quarter * quarter).await;
        team.receiver.stop().await;
        sleep(schedule.outage).await;
        team.receiver.restart().await;
        rush(team, traffic).await;
    }
}

/// Lets a backlog of reports grow until the operator asks for all workers. That suits a program of any speed.
async fn rush(team: &Team, traffic: &Traffic) {
    let began = Instant::now();
    while team.wanted_workers().await < MAX_WORKERS {
        assert!(began.elapsed() < PATIENCE, "the operator does not ask for {MAX_WORKERS} workers");
        let (sent, arrived) = traffic.counts();
        let backlog = RUSH_GROWTH * began.elapsed().as_secs();
        traffic.send_reports(&team.db, (arrived + backlog).saturating_sub(sent)).await;
        sleep(Duration::from_millis(500)).await;
    }
}

/// Replaces the workers in the middle of each interval, and waits until that is done. Returns how often.
async fn roll_out(team: &Team, schedule: &Schedule, start: Instant) -> u32 {
    let mut rollouts = 0;
    let mut next = start + schedule.between_rollouts / 2;
    while next < start + schedule.quarter * QUARTERS {
        sleep_until(next).await;
        rollouts += 1;
        team.apply(&[team.relay(schedule.spec(rollouts))]).await;
        team.ready().await;
        next += schedule.between_rollouts;
    }
    rollouts
}

/// Takes samples to the end. They go to the file at once, so that a run that fails leaves them too.
async fn watch(team: &Team, traffic: &Traffic, start: Instant, end: Instant, mut file: std::fs::File) -> Vec<Sample> {
    writeln!(file, "{}", samples::csv_header()).unwrap();
    sleep_until(start).await;
    traffic.take_latencies();
    let mut all = Vec::new();
    while Instant::now() < end {
        sleep(SAMPLE_INTERVAL).await;
        let sample = Sample::take(team, traffic, start.elapsed()).await;
        writeln!(file, "{}", sample.csv()).unwrap();
        team.receiver.clear();
        all.push(sample);
    }
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes hours: ./dev test soak-fleet"]
async fn a_fleet_stays_level() {
    let (schedule, rate) = (Schedule::from_environment(), setting("QUEUEBOX_SOAK_RATE", 200));
    let results = testkit::workspace_root().join("target/soak");
    std::fs::create_dir_all(&results).unwrap();
    let node = Node::get().await;
    node.operator().await;
    // These are PostgreSQL's defaults, which other tests do without.
    let team = Team::with_postgres(node, "a fleet for hours", &[("autovacuum_naptime", "1min"), ("fsync", "on")]).await;
    team.apply(&team.manifests(schedule.spec(0))).await;
    team.ready().await;
    team.workers(MIN_WORKERS).await;

    let traffic = Traffic::start(&team, rate).await;
    let start = Instant::now() + schedule.between_rollouts;
    let end = start + schedule.quarter * QUARTERS;
    let file = std::fs::File::create(results.join("fleet.csv")).unwrap();
    let (samples, rollouts, ()) = tokio::join!(
        watch(&team, &traffic, start, end, file),
        roll_out(&team, &schedule, start),
        disturb(&team, &traffic, &schedule, start),
    );
    std::fs::write(results.join("fleet.svg"), chart::draw(&samples)).unwrap();
    let (verdict, share_of_rate) = traffic.finish().await;
    eprintln!("{verdict}; {rollouts} rollouts; the samples and the chart are in {}", results.display());

    let mut problems = samples::growth(&samples, schedule.quarter);
    let repeats_max = REPEATS_PER_OUTAGE * schedule.disturbed_quarters().len();
    if verdict.lost + verdict.disorder > 0 || verdict.duplicates > repeats_max {
        problems.push(format!("{verdict}: {:?}", verdict.examples));
    }
    if share_of_rate < 0.98 {
        problems.push(format!("the senders reached only {:.0} % of their rate", 100.0 * share_of_rate));
    }
    if !samples.iter().skip_while(|it| it.wanted_workers < MAX_WORKERS).any(|it| it.wanted_workers == MIN_WORKERS) {
        problems.push(format!("the operator never went back to {MIN_WORKERS} workers"));
    }
    if samples.iter().any(|sample| sample.restarts > 0) {
        problems.push("a worker or the operator has crashed".to_owned());
    }
    if !problems.is_empty() {
        team.node.report(&team.namespace).await;
        panic!("{problems:#?}");
    }
    team.leave().await;
}
