//! Healthy messages next to a row or a tenant that could stop them. Half of them go to a customer's endpoint, and half to a
//! plain Destination.

mod shapes;

use std::{
    net::SocketAddr,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use anyhow::ensure;
use futures::future::try_join_all;
use serde_json::json;
use sqlx::{AssertSqlSafe, Executor};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{interval, sleep},
};

use self::shapes::{CUSTOMERS, OWN, Shape};
use super::{
    PATIENCE, Stage,
    endpoints::{destination, refusing_socket},
    workloads::receiver,
};
use crate::{
    database::Database,
    process::Program,
    report::Measured,
    sink::Seen,
    traffic::{Aside, Receiver},
};

/// Healthy messages a second.
const RATE: u32 = 20;
/// The time between two looks at whether a shape has ended.
const PAUSE: Duration = Duration::from_millis(50);
/// The requests that list dead letters at the same time.
const PEOPLE: usize = 4;

/// Runs each shape at one size, and at ten times that.
pub async fn run(stage: &mut Stage<'_>) -> anyhow::Result<Vec<Measured>> {
    let mut all = Vec::new();
    for shape in Shape::ALL {
        let (name, usual_size) = shape.name_and_size();
        let smaller = (usual_size * stage.options.keys).div_ceil(10_000);
        for size in [smaller, smaller * 10] {
            let database = stage.database().await?;
            let measured = Box::pin(measure(stage, &database, shape, size)).await;
            database.drop().await;
            let suite = format!("{name}-{size}");
            all.push(Measured { suite: suite.clone(), ..measured.map_err(|error| error.context(suite))? });
        }
    }
    Ok(all)
}

async fn measure(stage: &Stage<'_>, database: &Database, shape: Shape, size: u64) -> anyhow::Result<Measured> {
    database.require_postgres()?;
    let (aside, count) = (Aside::start()?, stage.options.receiver_seconds * u64::from(RATE));
    let delay = match shape {
        Shape::Restart => Duration::from_secs(11),
        Shape::Destinations | Shape::SlowSubscribers => Duration::from_millis(500),
        _ => Duration::ZERO,
    };
    let (seen, others) = (Seen::new(count, true), Receiver::start_far_away(&aside, delay, |_| ()).await?);
    let refusing = refusing_socket()?;
    let of_others = if shape == Shape::DeadEndpoint { refusing.local_addr()? } else { others.address };
    let program = prepare(stage, database, (shape, size), [receiver(&aside, &seen, 2).await?, of_others]).await?;
    if shape == Shape::Restart {
        let_endpoints_hang(stage, &program, database, size).await?;
    }
    let mut fleet = program.start(stage.options.workers, database).await?;
    let (buffers_before, console) = (database.outbox_buffers().await?, fleet.management_ports()[0]);
    let disturbance = async {
        if let Some(insert) = shape.new_rows(size) {
            database.connect().await?.execute(AssertSqlSafe(insert)).await?;
        }
        if shape == Shape::LongErrors {
            try_join_all([console; PEOPLE].map(list_dead_letters)).await?;
        }
        until(
            "not all messages of the shape arrived",
            async || Ok(others.count.load(Relaxed) >= shape.deliveries(size)),
        )
        .await
    };
    let both = async { tokio::try_join!(stream(database, &seen, count), disturbance) };
    let ((waits, ()), peak_sockets) = fleet.counting_sockets(both).await?;
    let (max_ms, peak_memory_bytes) =
        (waits.iter().copied().reduce(f64::max).map(|max| max * 1e3), fleet.peak_memory_bytes());
    // The server counts the buffers of a connection when it ends, at the latest.
    drop(fleet);
    until("the workers did not end", async || Ok(database.activity().await?.1 == 0)).await?;
    let buffers = database.outbox_buffers().await?.saturating_sub(buffers_before);
    let buffers_per_message = Some(buffers / (count + shape.deliveries(size)));
    let measured = Measured::new("", count, seen.verdict()?).latencies(waits);
    Ok(Measured { max_ms, peak_memory_bytes, peak_sockets, buffers_per_message, ..measured })
}

/// Creates the tables with the endpoints and the earlier rows of a shape.
async fn prepare<'a>(
    stage: &Stage<'a>,
    database: &Database,
    (shape, size): (Shape, u64),
    [healthy, others]: [SocketAddr; 2],
) -> anyhow::Result<Program<'a>> {
    let of_shape = shape.endpoints(size).map(|rows| format!("UNION ALL SELECT *, '{others}' FROM ({rows}) added"));
    let table = format!(
        "CREATE TABLE endpoints AS
         SELECT id, tenant, 'http://' || host || '/hooks/' || id AS url, 'whsec_' || md5(id) AS secret,
                NULL::text AS previous_secret, NULL::text AS topics, NULL::timestamptz AS disabled_at
           FROM (SELECT 'healthy', 'k0', '{healthy}' {}) e(id, tenant, host);
         ALTER TABLE endpoints ADD PRIMARY KEY (id); CREATE INDEX ON endpoints (tenant); ANALYZE endpoints",
        of_shape.unwrap_or_default()
    );
    database.connect().await?.execute(AssertSqlSafe(table)).await?;
    let mut topics = vec![CUSTOMERS.to_owned(), OWN.to_owned()];
    let mut destinations = vec![(healthy, destination("{{ headers.tenant }}")), (healthy, json!({}))];
    for burst in 0..shape.destinations(size) {
        topics.push(format!("burst-{burst}"));
        destinations.push((others, json!({})));
    }
    let routes = topics.iter().enumerate();
    let routes = routes.map(|(index, topic)| json!({ "topics": [topic], "destinations": [format!("sink-{index}")] }));
    let program = Program::migrate_routes(&stage.options.program, database, &destinations, routes.collect()).await?;
    database.fill_with("outbox", shape.earlier_rows(size).as_slice()).await?;
    Ok(program.with_console())
}

/// Runs workers until a request to each of `count` endpoints has timed out, and stops them.
async fn let_endpoints_hang(
    stage: &Stage<'_>,
    program: &Program<'_>,
    database: &Database,
    count: u64,
) -> anyhow::Result<()> {
    let mut fleet = program.start(stage.options.workers, database).await?;
    let have_failed = async || Ok(database.count("SELECT count(*) FROM queuebox_endpoint").await? >= count);
    fleet.during(until("not all hanging endpoints were tried", have_failed)).await?;
    fleet.stop().await?;
    // Each endpoint gets a message that is new to the next workers, and that no retry holds back.
    database.connect().await?.execute("DELETE FROM outbox").await?;
    Ok(())
}

/// Inserts the healthy messages one by one, and returns the seconds that each has waited.
async fn stream(database: &Database, seen: &Seen, count: u64) -> anyhow::Result<Vec<f64>> {
    let (mut connection, mut ticks) = (database.connect().await?, interval(Duration::from_secs(1) / RATE));
    let mut inserted = Vec::new();
    for number in 0..count {
        let (topic, key) = if number % 2 == 0 { (CUSTOMERS, "k0") } else { (OWN, "k1") };
        inserted.push(ticks.tick().await.into_std());
        let (payload, headers) = (json!({ "n": number }), json!({ "tenant": key }));
        let values = format!("'{topic}', '{key}', '{payload}', '{headers}'");
        let insert = format!("INSERT INTO outbox (topic, key, payload, headers) VALUES ({values})");
        connection.execute(AssertSqlSafe(insert)).await?;
    }
    seen.complete(PATIENCE).await?;
    Ok(seen.arrivals().into_iter().map(|(number, at)| (at - inserted[number as usize]).as_secs_f64()).collect())
}

async fn list_dead_letters(console: SocketAddr) -> anyhow::Result<()> {
    let mut connection = TcpStream::connect(console).await?;
    let request = format!("GET /console/messages?topic=other HTTP/1.1\r\nHost: {console}\r\nConnection: close\r\n\r\n");
    connection.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    connection.read_to_end(&mut response).await?;
    ensure!(response.starts_with(b"HTTP/1.1 200"), "the console did not list the dead letters");
    Ok(())
}

async fn until(failure: &str, is_done: impl AsyncFn() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let began = Instant::now();
    while !is_done().await? {
        ensure!(began.elapsed() < PATIENCE, "{failure}");
        sleep(PAUSE).await;
    }
    Ok(())
}
