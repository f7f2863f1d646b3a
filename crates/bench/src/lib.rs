//! The benchmarks of `docs/guide/performance.md`: suites that run side by side, in one go, on local servers that flush their commits.
//!
//! Invariants
//! - The code under test is the real one: manifests are checked, the catalog builds the ports, the engine's worker runs. Only the null
//!   sink stands in the place of a connector, where a suite says so.
//! - Every suite works in a database of its own, which it makes and drops, so that no other data is touched and no suite inherits dead rows.
//! - A suite that lost a message or delivered a key out of order has no figure: it is an error.
//! - Receivers and senders run on a thread of their own, whose processor time is not the relay's.

mod cpu;
mod database;
mod debezium;
#[cfg(feature = "servers")]
mod distance;
mod model;
mod mysql;
mod process;
mod relay;
mod report;
mod rows;
mod servers;
mod sink;
mod sqlite;
mod sqlserver;
mod suites;
mod traffic;

pub use self::{
    report::{Measured, Report},
    servers::Given,
    suites::Suite,
};

/// What is measured, and how much of it.
#[derive(Debug, Clone)]
pub struct Options {
    /// In this order.
    pub suites: Vec<Suite>,
    /// Messages of a suite.
    pub messages: u64,
    /// Messages of the two suites that take one row at a time and are slower by an order of magnitude (`naive`), and of `latency`,
    /// `steady` and the pull workers.
    pub messages_few: u64,
    /// Keys of the messages.
    pub keys: u64,
    /// Rows that wait in the table in `depth`.
    pub depths: Vec<u64>,
    /// Rows of a held destination in front of the others in `held`.
    pub held: u64,
    /// Seconds of each half of `snapshot`.
    pub snapshot_seconds: u64,
    /// Messages a second in `snapshot`.
    pub snapshot_rate: u64,
    /// Seconds of each half of `idle`.
    pub idle_seconds: u64,
    /// Seconds of each suite with a receiver in trouble.
    pub receiver_seconds: u64,
    /// Messages a second in `rates`.
    pub rates: Vec<u64>,
    /// Workers of each suite that can have several.
    pub workers: u64,
    /// Groups in `groups`.
    pub groups: u64,
    /// The program `queuebox`, for suites whose worker is a process of its own.
    pub program: std::path::PathBuf,
    /// Partitions of the topics in `kafka-keys`.
    pub kafka_partitions: i32,
    /// The directory of Debezium Server, which then takes part in `kafka-keys`.
    pub debezium: Option<std::path::PathBuf>,
    /// Servers that are there already.
    pub given: Given,
    /// Other programs as further suites.
    pub others: Vec<OtherRelay>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            suites: Suite::usual().to_vec(),
            messages: 200_000,
            messages_few: 4_000,
            keys: 10_000,
            depths: vec![10_000, 100_000, 1_000_000],
            held: 1_000_000,
            snapshot_seconds: 60,
            snapshot_rate: 800,
            idle_seconds: 60,
            receiver_seconds: 60,
            rates: vec![2, 20, 200],
            workers: 1,
            groups: 100,
            program: "queuebox".into(),
            kafka_partitions: 6,
            debezium: None,
            given: Given::default(),
            others: Vec::new(),
        }
    }
}

/// Another relay, measured as a suite (`--compare NAME=COMMAND`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtherRelay {
    /// Name of the suite.
    pub name: String,
    /// Runs in a shell with `BENCH_DATABASE_URL`, `BENCH_SINK_URL`, `BENCH_ROWS` and `BENCH_WORKER`.
    pub command: String,
}

impl std::str::FromStr for OtherRelay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, command) = text.split_once('=').ok_or("must be NAME=COMMAND")?;
        if name.is_empty() || command.trim().is_empty() {
            return Err("must be NAME=COMMAND".to_owned());
        }
        Ok(Self { name: name.to_owned(), command: command.to_owned() })
    }
}

/// Runs the suites one after the other; `progress` is told what runs.
///
/// # Errors
/// A server that is missing, or a suite that lost or reordered messages.
pub async fn run(options: &Options, mut progress: impl FnMut(&str)) -> anyhow::Result<Report> {
    let mut stage = suites::Stage::new(options);
    let mut report = Report::default();
    for suite in &options.suites {
        progress(suite.name());
        report.suites.extend(stage.run(*suite).await.map_err(|error| error.context(suite.name()))?);
    }
    for other in &options.others {
        progress(&other.name);
        report.suites.push(stage.other(other).await.map_err(|error| error.context(other.name.clone()))?);
    }
    report.notes = stage.notes();
    Ok(report)
}
