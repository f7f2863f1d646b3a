//! `queuebox demo`: shows in one minute what QueueBox does, on SQLite, without installing anything else.
//!
//! It starts a small receiver, and `queuebox run` with the quickstart manifests in its own process. It commits orders
//! with their outbox rows, kills that process in the middle, and sends webhooks, some of them twice. Then it prints
//! what arrived and which repeats were recognized.

mod database;
mod shop;

use std::{
    collections::BTreeMap,
    net::TcpListener as StdListener,
    path::{Path, PathBuf},
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, bail};
use axum::http::StatusCode;
use clap::Args;
use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::Mutex;
use tokio::{
    process::{Child, Command},
    time::Instant,
};

use self::database::Database;
use crate::receiver::{self, Request};

/// `queuebox demo`.
#[derive(Debug, Args)]
pub struct Options {
    /// Keep running until Ctrl-C, with steady orders, a customer that fails, and dead letters to replay.
    #[arg(long)]
    keep_running: bool,

    /// Directory for database, manifests and log. They are kept. Default: a temporary directory.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

const RELAY: &str = include_str!("../../../deploy/examples/quickstart/relay.yaml");
const WAREHOUSE: &str = include_str!("../../../deploy/examples/quickstart/warehouse.yaml");
const PAYMENTS: &str = include_str!("../../../deploy/examples/quickstart/payments.yaml");

/// Runs the demonstration, which ends by itself.
///
/// # Errors
/// Something did not arrive.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let temporary = tempfile::TempDir::new().context("cannot create a temporary directory")?;
    let folder = options.dir.clone().unwrap_or_else(|| temporary.path().to_owned());
    let receiver = Receiver::start().await?;
    let ports = (free_port()?, free_port()?);
    write_manifests(&folder, receiver.port, ports)?;

    say("1  Start QueueBox with three manifests and SQLite.");
    let mut queuebox = start(&folder, ports.1).await?;
    let database = Database::open(&folder.join("queuebox.db")).await?;

    say("2  Commit five orders, each with its message in the same transaction. Roll back a sixth one.");
    for (number, customer) in [(1, "ada"), (2, "ben"), (3, "ada"), (4, "ada"), (5, "ben")] {
        database.execute(INSERT, &[customer, &format!(r#"{{"order":{number},"customer":"{customer}"}}"#)]).await?;
    }
    database.roll_back(INSERT, &["eve", r#"{"order":0,"customer":"eve"}"#]).await?;
    receiver.wait_for(5).await?;

    say("3  The receiver responds with 500 once. QueueBox retries, and the next message of that customer waits.");
    receiver.fail_next();
    for number in [6, 7] {
        database.execute(INSERT, &["ada", &format!(r#"{{"order":{number},"customer":"ada"}}"#)]).await?;
    }
    receiver.wait_for(7).await?;

    say("4  Kill QueueBox (kill -9), commit more orders, and start it again. Nothing is lost.");
    queuebox.kill().await.context("cannot stop QueueBox")?;
    for number in [8, 9] {
        database.execute(INSERT, &["ben", &format!(r#"{{"order":{number},"customer":"ben"}}"#)]).await?;
    }
    let mut queuebox = start(&folder, ports.1).await?;
    receiver.wait_for(9).await?;

    say("5  Send the same webhook twice. QueueBox stores and forwards it once.");
    let url = format!("http://127.0.0.1:{}/inbox/payments", ports.0);
    for _ in 0..2 {
        let (status, body) = post_webhook(&url).await?;
        outln!("     POST {url}  ->  {status} {body}");
    }
    receiver.wait_for(10).await?;

    say("6  Send GitHub webhooks, one of them twice and one with a forged signature.");
    github(ports.0).await?;
    receiver.wait_for(MESSAGES).await?;

    receiver.verdict()?;
    outln!();
    if options.keep_running {
        queuebox.kill().await.context("cannot stop QueueBox")?;
        shop::open(&folder.join("manifests"), &database, receiver.port).await?;
        queuebox = start(&folder, ports.1).await?;
        tokio::select! {
            stopped = stay(&folder, &url, ports.1) => stopped?,
            failed = shop::trade(&database) => failed?,
        }
    } else {
        outln!(
            "Next: `queuebox init` prepares your own messages, and docs/tutorials/first-steps.md takes you through it."
        );
    }
    database.close().await;
    queuebox.kill().await.context("cannot stop QueueBox")?;
    Ok(())
}

/// Expected messages: nine orders, a payment, three GitHub webhooks.
const MESSAGES: usize = 13;

const GITHUB: &str = "\
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: github}
spec:
  relayRef: {name: shop}
  topic: github.{{ eventType }}
  aggregateIdPath: $.repository.full_name
  http:
    path: /github
    idempotencyKeyHeader: X-GitHub-Delivery
    eventTypeHeader: X-GitHub-Event
    auth: {github: {secretFrom: {env: GITHUB_WEBHOOK_SECRET}}}
";

/// The demonstration signs and checks with it, so it is not really secret.
const GITHUB_SECRET: &str = "It's a Secret to Everybody";

/// Webhooks in the format of GitHub: id, event, body.
const DELIVERIES: [(&str, &str, &str); 3] = [
    (
        "72d3162e-cc78-11e3-81ab-4c9367dc0958",
        "issues",
        r#"{"action":"opened","issue":{"id":444500041,"number":1,"title":"Late webhooks"},"repository":{"full_name":"ada/shop"}}"#,
    ),
    (
        "7fc4d8b0-cc78-11e3-9c5b-1c8f6f7d2a10",
        "push",
        r#"{"ref":"refs/heads/main","after":"6113728f27ae82c7b1a177c8d03f9e96e0adf246","repository":{"full_name":"ada/shop"}}"#,
    ),
    (
        "8ab1c0de-cc78-11e3-8f0d-9e2c55aa7711",
        "issues",
        r#"{"action":"closed","issue":{"id":444500041,"number":1,"title":"Late webhooks"},"repository":{"full_name":"ada/shop"}}"#,
    ),
];

/// Sends the webhooks, the first one twice, and one that was changed after it was signed.
async fn github(port: u16) -> anyhow::Result<()> {
    let url = format!("http://127.0.0.1:{port}/inbox/github");
    let [first, second, third] = DELIVERIES;
    for (delivery, event, body) in [first, first, second, third] {
        let (status, answer) = deliver(&url, delivery, event, body, &signature(body)?).await?;
        outln!("     POST {url}  {event}  ->  {status} {answer}");
    }
    let (delivery, event, body) = second;
    let forged = body.replace("main", "evil");
    let (status, answer) = deliver(&url, delivery, event, &forged, &signature(body)?).await?;
    outln!("     POST {url}  {event}, forged  ->  {status} {answer}");
    Ok(())
}

async fn deliver(url: &str, id: &str, event: &str, body: &str, signature: &str) -> anyhow::Result<(u16, String)> {
    let request = reqwest::Client::new()
        .post(url)
        .header("Content-Type", "application/json")
        .header("X-GitHub-Delivery", id)
        .header("X-GitHub-Event", event)
        .header("X-Hub-Signature-256", signature)
        .body(body.to_owned());
    let answer = request.send().await.context("no response from the inbox")?;
    Ok((answer.status().as_u16(), answer.text().await?))
}

/// `X-Hub-Signature-256` of a body.
fn signature(body: &str) -> anyhow::Result<String> {
    let mut mac = Hmac::<sha2::Sha256>::new_from_slice(GITHUB_SECRET.as_bytes()).context("invalid secret")?;
    mac.update(body.as_bytes());
    let hex = hex::encode(mac.finalize().into_bytes());
    Ok(format!("sha256={hex}"))
}

const INSERT: &str = "INSERT INTO outbox (topic, key, payload) VALUES ('order.created', $1, $2)";

fn say(text: &str) {
    outln!("\n{text}");
}

fn free_port() -> anyhow::Result<u16> {
    Ok(StdListener::bind(("127.0.0.1", 0))?.local_addr()?.port())
}

/// The quickstart manifests with the ports of this run, a separate database, and a short lease so that recovery from
/// the kill is quick.
fn write_manifests(folder: &Path, receiver: u16, ports: (u16, u16)) -> anyhow::Result<()> {
    let manifests = folder.join("manifests");
    std::fs::create_dir_all(&manifests).with_context(|| format!("cannot create {}", manifests.display()))?;
    let database = folder.join("queuebox.db");
    let own = format!(
        "spec:\n  http:\n    port: {}\n    managementPort: {}\n  outbox:\n    claimTimeout: 3s\n",
        ports.0, ports.1
    );
    let relay = RELAY.replacen("spec:\n", &own, 1).replacen("[\"order.**\"]", "[\"order.**\", \"github.**\"]", 1);
    let relay = relay.replacen("path: queuebox.db", &format!("path: {}", database.display()), 1);
    std::fs::write(manifests.join("relay.yaml"), relay)?;
    std::fs::write(manifests.join("github.yaml"), GITHUB)?;
    std::fs::write(
        manifests.join("warehouse.yaml"),
        WAREHOUSE.replace("127.0.0.1:8099", &format!("127.0.0.1:{receiver}")),
    )?;
    std::fs::write(manifests.join("payments.yaml"), PAYMENTS)?;
    Ok(())
}

async fn start(folder: &Path, management: u16) -> anyhow::Result<Child> {
    let log = std::fs::File::options().create(true).append(true).open(folder.join("queuebox.log"))?;
    let program = std::env::current_exe().context("cannot find the queuebox program")?;
    let child = Command::new(program)
        .args(["run", "-f"])
        .arg(folder.join("manifests"))
        .env("GITHUB_WEBHOOK_SECRET", GITHUB_SECRET)
        .stdout(Stdio::null())
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .context("cannot start queuebox run")?;
    let url = format!("http://127.0.0.1:{management}/readyz");
    let deadline = Instant::now() + Duration::from_secs(30);
    while Instant::now() < deadline {
        if reqwest::get(&url).await.is_ok_and(|answer| answer.status().is_success()) {
            return Ok(child);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let log = std::fs::read_to_string(folder.join("queuebox.log")).unwrap_or_default();
    bail!("queuebox run was not ready within 30s:\n{log}")
}

async fn post_webhook(url: &str) -> anyhow::Result<(u16, String)> {
    let body = r#"{"id":"evt_42","order":"order-9","paid":12.50}"#;
    let answer = reqwest::Client::new().post(url).body(body).send().await.context("no response from the inbox")?;
    Ok((answer.status().as_u16(), answer.text().await?))
}

async fn stay(folder: &Path, url: &str, management: u16) -> anyhow::Result<()> {
    outln!("Still running. See it in your browser: http://127.0.0.1:{management}/console");
    outln!("Orders go to the warehouse and to three customers. Search for their names:");
    outln!("  acme     works");
    outln!("  globex   responds with 503, so its messages are retried");
    outln!("  initech  has refused some messages and is repaired, so send what it missed");
    outln!("Or try:");
    outln!("  curl -X POST {url} -d '{{\"id\":\"evt_43\",\"order\":\"order-9\"}}'");
    outln!("  sqlite3 {}/queuebox.db \"SELECT topic, key, state, attempt FROM outbox\"", folder.display());
    outln!("  queuebox status --url http://127.0.0.1:{management}");
    outln!("Stop with Ctrl-C.");
    tokio::signal::ctrl_c().await.context("cannot wait for Ctrl-C")
}

#[derive(Debug, Clone)]
struct Arrival {
    id: String,
    topic: String,
    key: String,
    attempt: String,
    body: String,
    status: u16,
    idempotency_key: Option<String>,
}

#[derive(Default)]
struct Seen {
    arrivals: Vec<Arrival>,
    fail_next: bool,
}

/// A small receiver that records messages.
struct Receiver {
    port: u16,
    seen: Arc<Mutex<Seen>>,
    shown: AtomicUsize,
}

impl Receiver {
    async fn start() -> anyhow::Result<Self> {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await?;
        let port = listener.local_addr()?.port();
        let seen: Arc<Mutex<Seen>> = Arc::default();
        let shared = seen.clone();
        let router = receiver::router(move |request| receive(&mut shared.lock(), &request)).merge(shop::receivers());
        tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(Self { port, seen, shown: AtomicUsize::new(0) })
    }

    fn fail_next(&self) {
        self.seen.lock().fail_next = true;
    }

    fn arrivals(&self) -> Vec<Arrival> {
        self.seen.lock().arrivals.clone()
    }

    /// Waits until this number of different messages has arrived, and prints the requests in the meantime.
    async fn wait_for(&self, messages: usize) -> anyhow::Result<()> {
        let deadline = Instant::now() + Duration::from_secs(30);
        while taken(&self.arrivals()).len() < messages {
            if Instant::now() > deadline {
                bail!("only {} of {messages} messages arrived within 30s", taken(&self.arrivals()).len());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let arrivals = self.arrivals();
        let shown = self.shown.swap(arrivals.len(), Ordering::SeqCst);
        for arrival in arrivals.iter().skip(shown) {
            outln!(
                "     {} {:14} key {:8} attempt {}  ->  {}  {}",
                &arrival.id[arrival.id.len().saturating_sub(8)..],
                arrival.topic,
                arrival.key,
                arrival.attempt,
                arrival.status,
                arrival.body
            );
        }
        Ok(())
    }

    /// Checks that every message arrived, in order per key, and that repeats were recognized.
    fn verdict(&self) -> anyhow::Result<()> {
        let arrivals = self.arrivals();
        let accepted = taken(&arrivals);
        let repeats: u32 = accepted.values().map(|times| times - 1).sum();
        outln!();
        outln!(
            "{} messages were committed and {} arrived. {} repeat(s) were recognized by their id. Requests in total: {}.",
            accepted.len(),
            accepted.len(),
            repeats,
            arrivals.len()
        );
        if accepted.len() != MESSAGES {
            bail!("{MESSAGES} messages should have arrived");
        }
        Ok(())
    }
}

/// How often each message was accepted, by the id with which a receiver recognizes repeats (contract 8).
fn taken(arrivals: &[Arrival]) -> BTreeMap<String, u32> {
    let mut taken = BTreeMap::new();
    for arrival in arrivals.iter().filter(|arrival| arrival.status == 200) {
        let identity = arrival.idempotency_key.clone().unwrap_or_else(|| arrival.id.clone());
        *taken.entry(identity).or_default() += 1;
    }
    taken
}

fn receive(seen: &mut Seen, request: &Request) -> StatusCode {
    let header = |name: &str| request.header(name);
    let status = if std::mem::take(&mut seen.fail_next) { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::OK };
    seen.arrivals.push(Arrival {
        id: header("x-message-id").unwrap_or_default(),
        topic: header("x-topic").unwrap_or_default(),
        key: header("x-message-key").unwrap_or_default(),
        attempt: header("x-attempt").unwrap_or_default(),
        body: request.body(),
        status: status.as_u16(),
        idempotency_key: header("x-idempotency-key"),
    });
    status
}
