//! What is measured during the run, and whether it stays level.

use std::time::Duration;

use serde_json::Value;

use super::traffic::Traffic;
use crate::cluster::{
    node::{Node, SYSTEM},
    team::{ROLE, Team},
};

const MIB: f64 = 1024.0 * 1024.0;
/// A measure is level if its median in the last quarter is at most this multiple of the first, plus its noise.
const GROWTH_MAX: f64 = 1.2;

/// The state at one time. A measure is `None` if there was nothing to measure, such as the latency during an outage.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    pub at: Duration,
    pub wanted_workers: i64,
    /// Of the containers of workers and operator.
    pub restarts: u64,
    sent: u64,
    arrived: u64,
    worker_memory: Option<f64>,
    operator_memory: Option<f64>,
    connections: Option<f64>,
    tables: Option<f64>,
    latency_p50: Option<f64>,
    latency_p95: Option<f64>,
}

/// A column of the file, and a panel of the chart.
pub struct Measure {
    pub name: &'static str,
    pub of: fn(&Sample) -> Option<f64>,
    /// The difference that means nothing. `None` if the measure need not be level.
    noise: Option<f64>,
}

pub const MEASURES: [Measure; 8] = [
    Measure { name: "Workers", of: |it| Some(it.wanted_workers as f64), noise: None },
    Measure { name: "Messages on their way", of: |it| Some(it.sent.saturating_sub(it.arrived) as f64), noise: None },
    Measure { name: "Median latency (ms)", of: |it| it.latency_p50, noise: Some(2.0) },
    Measure { name: "95th percentile of latency (ms)", of: |it| it.latency_p95, noise: Some(10.0) },
    Measure { name: "Memory of the largest worker (MiB)", of: |it| it.worker_memory, noise: Some(0.0) },
    Measure { name: "Memory of the operator (MiB)", of: |it| it.operator_memory, noise: Some(0.0) },
    Measure { name: "Database connections per worker", of: |it| it.connections, noise: Some(0.5) },
    Measure { name: "Tables with their indexes (MiB)", of: |it| it.tables, noise: Some(1.0) },
];

impl Sample {
    pub async fn take(team: &Team, traffic: &Traffic, at: Duration) -> Self {
        let (sent, arrived) = traffic.counts();
        let mut latencies = traffic.take_latencies();
        let workers = team.pods().await;
        let operators = team.node.list(SYSTEM, "pod", "app.kubernetes.io/component=operator").await;
        let (worker_memory, operator_memory) = largest_processes(&team.node, &workers, &operators).await;
        let sessions = format!("FROM pg_stat_activity WHERE usename = '{ROLE}'");
        let connections = team.db.count(&format!("SELECT count(*) {sessions}")).await;
        let bytes = "SELECT sum(pg_total_relation_size(relid))::bigint FROM pg_stat_user_tables";
        let restarts = workers.iter().chain(&operators).filter_map(|pod| container(pod)["restartCount"].as_u64());
        Self {
            at,
            wanted_workers: team.wanted_workers().await,
            restarts: restarts.sum(),
            sent,
            arrived,
            worker_memory,
            operator_memory,
            connections: (!workers.is_empty()).then(|| connections as f64 / workers.len() as f64),
            tables: Some(team.db.count(bytes).await as f64 / MIB),
            latency_p50: percentile(&mut latencies, 50),
            latency_p95: percentile(&mut latencies, 95),
        }
    }

    pub fn csv(&self) -> String {
        let values = MEASURES.map(|measure| (measure.of)(self).map(|it| format!("{it:.1}")).unwrap_or_default());
        format!("{},{},{},{}", self.at.as_secs(), self.sent, self.arrived, values.join(","))
    }
}

pub fn csv_header() -> String {
    format!("Second,Sent,Arrived,{}", MEASURES.map(|measure| measure.name).join(","))
}

fn container(pod: &Value) -> &Value {
    &pod["status"]["containerStatuses"][0]
}

/// The resident memory of the largest worker and of the largest operator, in MiB.
async fn largest_processes(node: &Node, workers: &[Value], operators: &[Value]) -> (Option<f64>, Option<f64>) {
    let tasks = node.ctr(&["tasks", "ls"]).await;
    // A pod may be about to start, or have just ended.
    let memory = |pod: &Value| {
        let id = container(pod)["containerID"].as_str()?.strip_prefix("containerd://")?;
        let process = tasks.lines().find_map(|line| line.strip_prefix(id))?.split_whitespace().next()?;
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?;
        Some(kib.parse::<f64>().unwrap() / 1024.0)
    };
    let largest = |pods: &[Value]| pods.iter().filter_map(memory).reduce(f64::max);
    (largest(workers), largest(operators))
}

fn percentile(values: &mut [f64], percent: usize) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len() * percent / 100).copied()
}

/// Prints the medians of the first and the last quarter, and returns those that are not level.
pub fn growth(samples: &[Sample], quarter: Duration) -> Vec<String> {
    let end = samples.last().unwrap().at;
    let mut problems = Vec::new();
    for Measure { name, of, noise } in MEASURES {
        let median = |from: Duration| {
            let within = samples.iter().filter(|it| (from..=from + quarter).contains(&it.at));
            percentile(&mut Vec::from_iter(within.filter_map(of)), 50)
        };
        let (Some(first), Some(last)) = (median(Duration::ZERO), median(end - quarter)) else {
            problems.push(format!("{name}: not measured"));
            continue;
        };
        let line = format!("{name}: {first:.1} in the first quarter, {last:.1} in the last");
        eprintln!("{line}");
        if noise.is_some_and(|noise| last > first * GROWTH_MAX + noise) {
            problems.push(line);
        }
    }
    problems
}

#[test]
fn a_leak_and_a_missing_measure_are_noticed_but_a_peak_is_not() {
    let sample = |minute: u32| Sample {
        at: Duration::from_secs(60) * minute,
        worker_memory: Some(if minute == 110 { 200.0 } else { 50.0 }),
        operator_memory: Some(40.0 + f64::from(minute) / 5.0),
        connections: Some(6.0),
        latency_p50: Some(6.0),
        latency_p95: Some(12.0),
        ..Sample::default()
    };
    let problems = growth(&Vec::from_iter((0..=120).map(sample)), Duration::from_secs(30 * 60));
    let expected = [
        "Memory of the operator (MiB): 43.0 in the first quarter, 61.0 in the last",
        "Tables with their indexes (MiB): not measured",
    ];
    assert_eq!(problems, expected);
}
