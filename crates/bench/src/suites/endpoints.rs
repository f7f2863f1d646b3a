//! Webhooks to customers' endpoints. `--keys` is their number, and the key of a message is its tenant.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Executor};
use tokio::net::TcpSocket;

use super::{
    PATIENCE, Stage, Suite,
    workloads::{end, receiver, start_with_backlog},
};
use crate::{
    database::Database,
    process::Program,
    relay::TOPIC,
    report::Measured,
    rows::Rows,
    sink::Seen,
    traffic::{Aside, Receiver},
};

/// The endpoints of a tenant in a backlog: as many as `fan-out` has destinations.
const PER_TENANT: u64 = 3;
/// The stream of `endpoints-failing` inserts this many messages after each pause, which is 400 a second.
const STEP: (u64, Duration) = (20, Duration::from_millis(50));

/// Creates the endpoints `0` to `count - 1`. They take turns among the `receivers`.
async fn prepare<'a>(
    stage: &Stage<'a>,
    database: &Database,
    (count, per_tenant): (u64, u64),
    receivers: &[SocketAddr],
) -> anyhow::Result<Program<'a>> {
    database.require_postgres()?;
    let hosts = receivers.iter().map(|address| format!("'{address}'")).collect::<Vec<_>>().join(", ");
    let table = format!(
        "CREATE TABLE endpoints AS
         SELECT n::text AS id, 'k' || n / {per_tenant} AS tenant, 'http://' || (ARRAY[{hosts}])[n % {} + 1] || '/hooks/' || n AS url,
                'whsec_' || md5(n::text) AS secret, NULL::text AS previous_secret, NULL::text AS topics, NULL::timestamptz AS disabled_at
           FROM generate_series(0, {count} - 1) n;
         ALTER TABLE endpoints ADD PRIMARY KEY (id); CREATE INDEX ON endpoints (tenant)",
        receivers.len()
    );
    let mut connection = database.connect().await?;
    connection.execute(AssertSqlSafe(table)).await?;
    connection.execute("VACUUM ANALYZE endpoints").await?;
    Program::migrate_with(&stage.options.program, database, &receivers[..1], &destination("{{ key }}")).await
}

/// The `spec` of a Destination for the table `endpoints`.
pub fn destination(tenant: &str) -> Value {
    let from = json!({ "table": "endpoints", "tenant": tenant, "allowHttp": true, "allowPrivateAddresses": true });
    json!({ "http": { "endpointsFrom": from, "timeout": "10s" } })
}

/// A socket that does not listen refuses connections, and keeps other programs off its port.
pub fn refusing_socket() -> std::io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(([127, 0, 0, 1], 0).into())?;
    Ok(socket)
}

pub async fn fan_out(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    backlog(stage, Suite::Endpoints.name(), stage.options.keys, 1, database).await
}

/// By default, a thousand endpoints get messages. The second table has a million.
pub async fn table_sizes(stage: &mut Stage<'_>, database: &Database) -> anyhow::Result<Vec<Measured>> {
    let (used, other) = (stage.options.keys / 10, stage.database().await?);
    let small = backlog(stage, "endpoints-small-table", used, 1, &other).await;
    other.drop().await;
    Ok(vec![small?, backlog(stage, Suite::EndpointsTable.name(), used, 1_000, database).await?])
}

/// The table has `factor` times as many endpoints as are `used`.
async fn backlog(
    stage: &Stage<'_>,
    name: &str,
    used: u64,
    factor: u64,
    database: &Database,
) -> anyhow::Result<Measured> {
    let (aside, count, keys) =
        (Aside::start()?, stage.options.messages.div_ceil(PER_TENANT), used.div_ceil(PER_TENANT).max(1));
    let (all, mut addresses) = ([(); PER_TENANT as usize].map(|()| Seen::new(count, false)), Vec::new());
    for seen in &all {
        addresses.push(receiver(&aside, seen, keys).await?);
    }
    let program = prepare(stage, database, (keys * PER_TENANT * factor, PER_TENANT), &addresses).await?;
    let inserts = database.inserts(Rows { table: "outbox", count, keys, key_prefix: "k", topic: TOPIC });
    let (mut fleet, spent) = start_with_backlog(stage, &program, database, &inserts).await?;
    let (mut spans, mut peak_sockets) = (Vec::new(), None);
    for seen in &all {
        peak_sockets = peak_sockets.max(fleet.counting_sockets(seen.complete(PATIENCE)).await?.1);
        spans.push(seen.span()?);
    }
    let (first, last) = spans.into_iter().reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).context("no endpoint")?;
    let measured = Measured {
        peak_sockets,
        peak_memory_bytes: fleet.peak_memory_bytes(),
        ..Measured::new(name, count * PER_TENANT, last - first)
    };
    end(measured, spent, &fleet, database).await
}

/// Of each twenty endpoints, the first hangs and the second refuses connections. The stream begins when all of these have failed.
pub async fn failing(stage: &Stage<'_>, database: &Database) -> anyhow::Result<Measured> {
    let ((each, pause), aside) = (STEP, Aside::start()?);
    let (count, steps) = (stage.options.keys.max(1).next_multiple_of(each), stage.options.receiver_seconds * 20);
    let seen = Seen::new(steps * (each - 2), true);
    let mut addresses = vec![receiver(&aside, &seen, count).await?; each as usize];
    addresses[0] = Receiver::start_far_away(&aside, Duration::from_secs(11), |_| ()).await?.address;
    let refusing = refusing_socket()?;
    addresses[1] = refusing.local_addr()?;
    let program = prepare(stage, database, (count, 1), &addresses).await?;
    let mut fleet = program.start(stage.options.workers, database).await?;
    let (mut connection, began) = (database.connect().await?, Instant::now());
    let insert = |rows: String| {
        AssertSqlSafe(format!(
            "INSERT INTO outbox (topic, key, payload) SELECT '{TOPIC}', 'k' || n % {count}, jsonb_build_object('n', n) FROM {rows}"
        ))
    };
    let stream = async {
        connection.execute(insert(format!("generate_series(0, {count} - 1) n WHERE n % {each} < 2"))).await?;
        while database.count("SELECT count(*) FROM queuebox_endpoint").await? < count / each * 2 {
            ensure!(began.elapsed() < PATIENCE, "not all failing endpoints were tried: use fewer --keys");
            tokio::time::sleep(pause).await;
        }
        let (mut inserted, mut ticks) = (Vec::new(), tokio::time::interval(pause));
        for step in 0..steps {
            inserted.push(ticks.tick().await.into_std());
            connection
                .execute(insert(format!("generate_series({step} * {each}, ({step} + 1) * {each} - 1) n")))
                .await?;
        }
        seen.complete(PATIENCE).await.map(|()| inserted)
    };
    let (inserted, peak_sockets) = fleet.counting_sockets(stream).await?;
    let waits: Vec<f64> = seen
        .arrivals()
        .into_iter()
        .map(|(number, at)| (at - inserted[(number / each) as usize]).as_secs_f64())
        .collect();
    let measured = Measured::new(Suite::EndpointsFailing.name(), waits.len() as u64, seen.verdict()?).latencies(waits);
    Ok(Measured { peak_sockets, peak_memory_bytes: fleet.peak_memory_bytes(), ..measured })
}
