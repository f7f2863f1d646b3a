//! Debezium Server as the relay of an outbox, for comparison.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::Context;
use sqlx::Executor;
use tokio::process::Command;
use url::Url;

use crate::{database::Database, process::Fleet};

const SETTINGS: &str = include_str!("../compare/debezium.properties");
/// Debezium needs neither a state nor further indexes.
const TABLE: &str =
    "CREATE TABLE outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), topic text NOT NULL, key text, payload jsonb)";
const IS_STREAMING: &str = "SELECT count(*) FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid \
    WHERE database = current_database() AND state = 'streaming'";

/// Creates an outbox table, starts the distribution in `directory`, and waits until it reads the database's log.
pub async fn start(
    directory: &Path,
    database: &Database,
    bootstrap: &str,
    topic: &str,
    patience: Duration,
) -> anyhow::Result<Fleet> {
    database.connect().await?.execute(TABLE).await?;
    let url = Url::parse(&database.url)?;
    let port = url.port().unwrap_or(5432).to_string();
    let addresses = [
        ("debezium.source.database.hostname", url.host_str().unwrap_or_default()),
        ("debezium.source.database.port", &port),
        ("debezium.source.database.user", url.username()),
        ("debezium.source.database.password", url.password().unwrap_or("none")),
        ("debezium.source.database.dbname", url.path().trim_start_matches('/')),
        ("debezium.sink.kafka.producer.bootstrap.servers", bootstrap),
        ("debezium.transforms.outbox.route.topic.replacement", topic),
    ];
    let settings = SETTINGS.lines().filter_map(|line| line.split_once('=')).chain(addresses);
    let options: Vec<_> = settings.map(|(name, value)| format!("-D{name}={value}")).collect();
    let child = Command::new("bash")
        .arg("run.sh")
        .current_dir(directory)
        .env("DEBEZIUM_OPTS", options.join(" "))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot start run.sh in {}", directory.display()))?;
    let mut fleet = Fleet::default();
    fleet.adopt(child);
    let streams = async {
        while database.count(IS_STREAMING).await? == 0 {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        Ok(())
    };
    let started = async { tokio::time::timeout(patience, fleet.during(streams)).await? };
    started.await.context("Debezium Server did not start")?;
    Ok(fleet)
}
