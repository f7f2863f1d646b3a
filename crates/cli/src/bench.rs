//! `queuebox bench`: the benchmarks of `docs/guide/performance.md`.

use clap::{Args, ValueEnum};
use queuebox_bench::{Given, OtherRelay, Suite};

use crate::output::Progress;

/// `queuebox bench`.
#[derive(Debug, Args)]
pub struct Options {
    /// Benchmarks to run: naive, claim-batch, null, delete, one-key, workers-2, workers-4, http, nats, kafka, rabbitmq,
    /// inbox-http, inbox-nats, inbox-kafka, inbox-rabbitmq, latency, depth, held, snapshot, backlog, forward, fan-out,
    /// unique-keys, no-key, steady, idle, pull, pull-hot, sqs, failing-tenant, rate-limited, two-threads, import, outage,
    /// groups, report, paused, discard, conditions, bare-updates, batch, batch-far, batch-far-one-key, endpoints,
    /// endpoints-failing, endpoints-table, kafka-keys, rates, rollout, neighbours. Default: those up to latency.
    #[arg(long, value_delimiter = ',', value_name = "NAME,…")]
    suite: Vec<Suite>,

    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,

    /// Messages per benchmark.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1..))]
    messages: u64,

    /// Messages of `naive`, `steady`, `pull`, `pull-hot` and `latency` (there at most 200). Each rate of `rates` has at
    /// most this many.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u64).range(1..))]
    messages_few: u64,

    /// Number of different keys. The sizes of `neighbours` grow with it.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,

    /// Waiting messages in `depth`, which runs once for each number.
    #[arg(long, value_delimiter = ',', value_name = "ROWS,…", default_values_t = [10_000, 100_000, 1_000_000, 5_000_000])]
    depth: Vec<u64>,

    /// Messages that wait in `held`, `paused` and `discard`.
    #[arg(long, default_value_t = 1_000_000, value_name = "ROWS")]
    held: u64,

    /// Length of each half of `snapshot` and `report`, in seconds.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    snapshot_seconds: u64,

    /// Messages per second in `snapshot` and `report`.
    #[arg(long, default_value_t = 800, value_parser = clap::value_parser!(u64).range(1..))]
    snapshot_rate: u64,

    /// Length of each half of `idle` and `paused`, in seconds. The second half is measured. `discard` begins after as long.
    #[arg(long, default_value_t = 60, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..))]
    idle_seconds: u64,

    /// Length of `failing-tenant`, `rate-limited`, `two-threads`, `import`, `outage`, each rate of `rates` and each shape of
    /// `neighbours`, in seconds.
    /// The request in `rollout` hangs for as long, but for at most 25 seconds.
    #[arg(long, default_value_t = 60, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    receiver_seconds: u64,

    /// Messages per second in `rates`, which runs once for each number.
    #[arg(long, value_delimiter = ',', value_name = "RATE,…", default_values_t = [2, 20, 200])]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    rates: Vec<u64>,

    /// Number of workers. Several share the lanes before a benchmark begins, and their costs are added up. A note names
    /// the benchmarks that it does not apply to, such as `naive`, `workers-2` and `pull`. SQLite allows only one.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64))]
    workers: u64,

    /// Number of groups in `groups` and `conditions`. There are at most as many as keys.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    groups: u64,

    /// Program that runs the workers in `backlog`, `forward`, `fan-out`, `unique-keys`, `no-key`, `steady`, `idle` and
    /// the suites from `failing-tenant` on, such as another version of QueueBox. Default: this one.
    #[arg(long, value_name = "PATH")]
    program: Option<std::path::PathBuf>,

    /// PostgreSQL, MySQL, MariaDB or SQL Server, with a user that can create databases, or sqlite:DIRECTORY for files in
    /// that directory. Default: start PostgreSQL.
    #[arg(long, value_name = "URL")]
    database_url: Option<String>,

    /// RabbitMQ, with credentials. Default: start a server.
    #[arg(long, value_name = "URL")]
    rabbitmq_url: Option<String>,

    /// Kafka. Default: start a broker.
    #[arg(long, value_name = "HOST:PORT,…")]
    kafka_bootstrap: Option<String>,

    /// NATS with JetStream. Default: start a server.
    #[arg(long, value_name = "URL")]
    nats_url: Option<String>,

    /// Measure another relay too. Its command runs in a shell with BENCH_DATABASE_URL (the filled outbox), BENCH_ROWS
    /// (number of messages) and BENCH_SINK_URL, to which it sends each message with POST. It can exit with 0 when it is
    /// done. If it creates the file BENCH_PREPARED_FILE, the measurement starts then. In `rates`, BENCH_ROWS is 0, and
    /// the command runs once for each of --workers, with BENCH_WORKER from 0. Each must create that file before the next
    /// one starts, and the messages are inserted after the last. Can be repeated.
    #[arg(long, value_name = "NAME=COMMAND")]
    compare: Vec<OtherRelay>,

    /// Partitions of the topics in `kafka-keys`.
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(i32).range(1..=1_000))]
    kafka_partitions: i32,

    /// Measure Debezium Server too in `kafka-keys`. Name the directory that has its run.sh.
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "database_url")]
    debezium: Option<std::path::PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
    /// A table, with ratios to `naive` and `claim-batch`.
    Table,
    /// {"suites": [{"suite", "messages_per_second", "p50_ms", "p99_ms", "cpu_us_per_message",
    /// "log_bytes_per_message", "database_cpu_us_per_message"}]}. `idle` also has "transactions_per_second",
    /// "connections" and "memory_bytes". The suites from `failing-tenant` on have some of "requests", "delivered",
    /// "dead_letters", "first_ms", "p95_ms", "max_ms", "peak_memory_bytes", "database_cpu_percent", "peak_sockets" and
    /// "threads". Most suites have "workers", the number that owned lanes. Notes go to standard error.
    Json,
}

/// Runs the benchmarks and prints the figures. Progress goes to standard error.
///
/// # Errors
/// A server that is missing, or a benchmark that lost or reordered messages.
pub async fn run(options: Options) -> anyhow::Result<()> {
    let has_its_suite = options.debezium.is_none() || options.suite.contains(&Suite::KafkaKeys);
    anyhow::ensure!(has_its_suite, "--debezium requires --suite kafka-keys");
    let plan = queuebox_bench::Options {
        suites: if options.suite.is_empty() { Suite::usual().to_vec() } else { options.suite },
        messages: options.messages,
        messages_few: options.messages_few,
        keys: options.keys,
        depths: options.depth,
        held: options.held,
        snapshot_seconds: options.snapshot_seconds,
        snapshot_rate: options.snapshot_rate,
        idle_seconds: options.idle_seconds,
        receiver_seconds: options.receiver_seconds,
        rates: options.rates,
        workers: options.workers,
        groups: options.groups,
        program: options.program.map_or_else(std::env::current_exe, Ok)?,
        kafka_partitions: options.kafka_partitions,
        debezium: options.debezium,
        given: Given {
            database_url: options.database_url,
            rabbitmq_url: options.rabbitmq_url,
            kafka_bootstrap: options.kafka_bootstrap,
            nats_url: options.nats_url,
        },
        others: options.compare,
    };
    let output =
        if matches!(options.output, Output::Json) { crate::output::Output::Json } else { crate::output::Output::Text };
    let shown = Progress::of_time("Starting", output);
    let report = queuebox_bench::run(&plan, |suite| shown.part(suite)).await?;
    drop(shown);
    match options.output {
        Output::Json => {
            report.notes.iter().for_each(|note| eprintln!("note: {note}"));
            outln!("{}", report.json()?);
        }
        Output::Table => outln!("{}", report.table()),
    }
    Ok(())
}
