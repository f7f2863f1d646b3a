//! The worker program of Rust, as clients/typescript/test/processes.ts describes it.

use std::{
    env, io, process, thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use queuebox_inbox::{
    BoxError, DeadLetter, HandlerResult, InboxWorker, Isolation, Message, OutboxMessage, Tx, publish,
};
use queuebox_inbox_contract::Backend;
use serde::Deserialize;
use serde_json::json;
use sqlx::{MySqlPool, PgPool, SqlitePool};
use tokio::sync::watch;
use tracing_subscriber::filter::LevelFilter;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Options {
    max_concurrency: usize,
    max_attempts: u32,
    max_crashes: u32,
    poll_interval_ms: u64,
    lease_ms: u64,
    shutdown_grace_ms: u64,
    keep_order: Option<bool>,
    #[serde(default)]
    wait_for_dead_letters: bool,
    schema: Option<String>,
    isolation: Option<String>,
    handler_timeout_ms: Option<u64>,
    #[serde(default)]
    handle_due: bool,
    #[serde(default)]
    trace: bool,
}

#[derive(Deserialize)]
struct Payload {
    #[serde(default)]
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Step {
    r#do: Action,
    #[serde(default)]
    text: String,
    attempt: Option<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Action {
    Sql,
    Try,
    Ignore,
    First,
    Skip,
    Fail,
    Dead,
    Crash,
    #[serde(alias = "hang")]
    Wait,
    Publish,
    Late,
    Header,
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    tracing_subscriber::fmt().with_writer(io::stderr).with_ansi(false).with_max_level(LevelFilter::WARN).init();
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [kind, address, options] = &arguments[..] else {
        return Err("usage: inbox-worker KIND ADDRESS OPTIONS".into());
    };
    let options = serde_json::from_str(options)?;
    match kind.as_str() {
        "postgresql" => work::<PgPool>(address, options).await,
        "mysql" => work::<MySqlPool>(address, options).await,
        "sqlite" => work::<SqlitePool>(address, options).await,
        _ => Err(format!("unsupported database {kind:?}").into()),
    }
}

async fn work<D: Backend>(address: &str, options: Options) -> Result<(), BoxError> {
    let mut worker = InboxWorker::new(D::connect(address), "orders")
        .max_concurrency(options.max_concurrency)
        .max_attempts(options.max_attempts)
        .max_crashes(options.max_crashes)
        .poll_interval(Duration::from_millis(options.poll_interval_ms))
        .lease(Duration::from_millis(options.lease_ms))
        .shutdown_grace(Duration::from_millis(options.shutdown_grace_ms))
        .wait_for_dead_letters(options.wait_for_dead_letters);
    if let Some(keep_order) = options.keep_order {
        worker = worker.keep_order(keep_order);
    }
    if let Some(schema) = &options.schema {
        worker = worker.schema(schema);
    }
    if let Some(limit) = options.handler_timeout_ms {
        worker = worker.handler_timeout(Duration::from_millis(limit));
    }
    if let Some(level) = &options.isolation {
        worker = worker.isolation(match level.as_str() {
            "read committed" => Isolation::ReadCommitted,
            "repeatable read" => Isolation::RepeatableRead,
            "serializable" => Isolation::Serializable,
            _ => return Err(format!("isolation: unsupported value {level:?}").into()),
        });
    }
    if options.trace {
        worker = worker.span(|message| tracing::warn_span!("span", trace_parent = message.trace_parent));
    }
    let (go, may_go) = watch::channel(false);
    let (stop, mut must_stop) = watch::channel(false);
    // A handler goes on waiting when the input ends.
    let senders = (go.clone(), stop.clone());
    let health = worker.health();
    thread::spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            if line == "health" {
                tracing::warn!("health: {}", health.problem().as_deref().unwrap_or("ok"));
                continue;
            }
            if line == "go" { &senders.0 } else { &senders.1 }.send_replace(true);
        }
        senders.1.send_replace(true);
    });
    let handler = move |message, tx| handle::<D>(message, tx, options.schema.clone(), may_go.clone());
    if options.handle_due {
        match worker.handle_due(handler).await {
            Ok(processed) => tracing::warn!("due processed: {processed}"),
            Err(error) => tracing::warn!("due failed: {error}"),
        }
        return Ok(());
    }
    Ok(worker.run(handler, async { must_stop.wait_for(|must_stop| *must_stop).await.is_ok() }).await?)
}

async fn handle<D: Backend>(
    message: Message,
    mut tx: Tx<D::Transaction>,
    schema: Option<String>,
    mut may_go: watch::Receiver<bool>,
) -> HandlerResult {
    let mut late = None;
    let outcome = take_steps::<D>(&message, &mut tx, schema, may_go.clone(), &mut late).await;
    if let Some(sql) = late {
        tokio::spawn(async move {
            let _ = may_go.wait_for(|may_go| *may_go).await;
            let write_failed = D::run_in(&mut tx, &sql).await.is_err();
            let publish_failed = publish(&mut *tx, OutboxMessage::new("late", 1)).await.is_err();
            tracing::warn!("late calls failed: {}", u8::from(write_failed) + u8::from(publish_failed));
        });
    }
    outcome
}

async fn take_steps<D: Backend>(
    message: &Message,
    tx: &mut Tx<D::Transaction>,
    schema: Option<String>,
    mut may_go: watch::Receiver<bool>,
    late: &mut Option<String>,
) -> HandlerResult {
    print("begin", message);
    if !tracing::Span::current().is_none() {
        tracing::warn!("in trace");
    }
    let mut steps = message.json::<Payload>()?.steps;
    steps.retain(|step| step.attempt.is_none_or(|attempt| attempt == message.attempt));
    if let Some(first) = steps.iter().find(|step| matches!(step.r#do, Action::First)) {
        D::run_in(tx, &first.text).await?;
    }
    if !steps.iter().any(|step| matches!(step.r#do, Action::Skip)) {
        D::write(tx, &message.idempotency_key).await?;
    }
    for step in steps {
        match step.r#do {
            Action::First | Action::Skip => {}
            Action::Ignore => drop(D::run_in(tx, &step.text).await),
            Action::Sql => D::run_in(tx, &step.text).await?,
            Action::Try => D::run_in(tx, &step.text).await.map_err(|_| "cannot reserve")?,
            Action::Fail => return Err(step.text.into()),
            Action::Header => drop(message.header(&step.text).ok_or("no such header")?.to_owned()),
            Action::Dead => return Err(DeadLetter::new(step.text).into()),
            Action::Late => *late = Some(step.text),
            Action::Crash => process::abort(),
            Action::Wait => {
                print("waiting", message);
                may_go.wait_for(|may_go| *may_go).await?;
            }
            Action::Publish => {
                let mut outgoing = OutboxMessage::new(step.text, json!({"order": 7})).key(&message.idempotency_key);
                for (name, value) in &message.headers {
                    outgoing = outgoing.header(name, value);
                }
                if let Some(schema) = &schema {
                    outgoing = outgoing.schema(schema);
                }
                publish(&mut **tx, outgoing).await?;
            }
        }
    }
    tokio::time::sleep(Duration::from_millis(now_ms() * 7 % 20)).await;
    print("end", message);
    Ok(())
}

fn print(event: &str, message: &Message) {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let message = json!({
        "id": message.id,
        "source": message.source,
        "idempotencyKey": message.idempotency_key,
        "aggregateId": text(&message.aggregate_id),
        "eventType": text(&message.event_type),
        "payload": message.payload,
        "headers": message.headers,
        "correlationId": text(&message.correlation_id),
        "traceParent": text(&message.trace_parent),
        "createdAtMs": ms(message.created_at),
        "attempt": message.attempt,
    });
    println!("{}", json!({"event": event, "timeMs": now_ms(), "message": message}));
}

#[expect(clippy::disallowed_methods, reason = "the test compares it with the clocks of other processes")]
fn now_ms() -> u64 {
    ms(SystemTime::now())
}

fn ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs() * 1000 + u64::from(since.subsec_millis())
}
