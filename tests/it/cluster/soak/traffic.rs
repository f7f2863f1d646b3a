//! Senders with a fixed rate, and a receiver that fails 1 % of its requests. Both count every message.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_testkit::{Answer, Recorded};
use serde_json::{Value, json};
use tokio::{task::JoinHandle, time::Instant};

use crate::{
    cluster::{
        node::PATIENCE,
        prober::{Verdict, judge, numbered},
        team::Team,
    },
    support::{Db, OutboxRow},
};

/// Senders of rows, and as many of webhooks. Each has its own keys, and sends one message at a time.
const SENDERS: u32 = 20;
const KEYS_PER_SENDER: u64 = 50;
const ROWS_PER_WEBHOOK: u32 = 10;
const FAILURE_RATE: f64 = 0.01;

pub struct Traffic {
    ledger: Arc<Ledger>,
    senders: Vec<JoinHandle<()>>,
    messages_per_second: f64,
    /// Number of the messages that came on top of that rate.
    reports: AtomicU64,
}

/// What both sides have counted. Its clock begins with the traffic.
struct Ledger {
    began: Instant,
    is_stopped: AtomicBool,
    /// How many messages of each key were accepted. They are numbered from 1.
    accepted: Mutex<BTreeMap<String, u64>>,
    /// The requests that the receiver has accepted, in their order.
    arrivals: Mutex<Vec<(String, u64)>>,
    /// The highest number of each key that has arrived.
    newest: Mutex<BTreeMap<String, u64>>,
    /// Milliseconds from a steady sender to the receiver, since the last sample.
    latencies: Mutex<Vec<f64>>,
}

impl Ledger {
    fn milliseconds(&self) -> f64 {
        self.began.elapsed().as_secs_f64() * 1000.0
    }

    fn receive(&self, request: &Recorded) -> Answer {
        if rand::random_bool(FAILURE_RATE) {
            return Answer::status(500);
        }
        if let Some(sent_at) = request.json()["at"].as_f64() {
            self.latencies.lock().push(self.milliseconds() - sent_at);
        }
        let (key, number) = numbered(request);
        self.newest.lock().entry(key.clone()).and_modify(|it| *it = number.max(*it)).or_insert(number);
        self.arrivals.lock().push((key, number));
        Answer::ok()
    }
}

enum Entrance {
    Outbox(Db),
    Source(reqwest::Client, String),
}

impl Entrance {
    /// Returns when the message is accepted. A webhook is repeated until then, as senders do.
    async fn send(&self, key: &str, message: &Value) {
        let body = message.to_string();
        match self {
            Self::Outbox(db) => drop(db.insert(OutboxRow::new("order.changed", 0).key(key).payload(&body)).await),
            Self::Source(client, url) => {
                let post = async || client.post(url).body(body.clone()).send().await?.error_for_status();
                while let Err(error) = post().await {
                    eprintln!("webhook {} is repeated: {error:?}", message["id"]);
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }
}

/// Sends to its keys in turn. After a delay it catches up, so the rate does not depend on the workers.
async fn send(ledger: Arc<Ledger>, entrance: Entrance, name: String, mut clock: tokio::time::Interval) {
    for turn in 0.. {
        clock.tick().await;
        if ledger.is_stopped.load(Ordering::SeqCst) {
            return;
        }
        let (key, number) = (format!("{name}-{}", turn % KEYS_PER_SENDER), turn / KEYS_PER_SENDER + 1);
        let message = json!({"id": format!("{key}-{number}"), "key": key, "n": number, "at": ledger.milliseconds()});
        entrance.send(&key, &message).await;
        ledger.accepted.lock().insert(key, number);
    }
}

impl Traffic {
    pub async fn start(team: &Team, rows_per_second: u64) -> Self {
        let url = team.source_url().await;
        let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(10)).build().unwrap();
        let ledger = Arc::new(Ledger {
            began: Instant::now(),
            is_stopped: AtomicBool::new(false),
            accepted: Mutex::default(),
            arrivals: Mutex::default(),
            newest: Mutex::default(),
            latencies: Mutex::default(),
        });
        let of_receiver = ledger.clone();
        team.receiver.answer_with(move |request| of_receiver.receive(request));

        let between_rows = Duration::from_secs(1) / u32::try_from(rows_per_second).unwrap();
        let between_webhooks = between_rows * ROWS_PER_WEBHOOK;
        let mut senders = Vec::new();
        for index in 0..SENDERS {
            for (kind, entrance, gap) in [
                ("row", Entrance::Outbox(team.db.clone()), between_rows),
                ("hook", Entrance::Source(client.clone(), url.clone()), between_webhooks),
            ] {
                let clock = tokio::time::interval_at(ledger.began + gap * index, gap * SENDERS);
                senders.push(tokio::spawn(send(ledger.clone(), entrance, format!("{kind}-{index}"), clock)));
            }
        }
        let messages_per_second = 1.0 / between_rows.as_secs_f64() + 1.0 / between_webhooks.as_secs_f64();
        Self { ledger, senders, messages_per_second, reports: AtomicU64::new(0) }
    }

    /// Inserts messages with the topic `report`, each with a key of its own.
    pub async fn send_reports(&self, db: &Db, count: u64) {
        let first = self.reports.fetch_add(count, Ordering::SeqCst);
        let keys = Vec::from_iter((first..first + count).map(|number| format!("report-{number}")));
        let row = |key: &String| OutboxRow::new("report", 0).key(key).payload(&json!({"key": key, "n": 1}).to_string());
        db.insert_all(keys.iter().map(row)).await;
        self.ledger.accepted.lock().extend(keys.into_iter().map(|key| (key, 1)));
    }

    /// The number of messages that were accepted from the senders, and of those that have arrived.
    pub fn counts(&self) -> (u64, u64) {
        let arrived = self.ledger.newest.lock().values().sum();
        (self.ledger.accepted.lock().values().sum(), arrived)
    }

    pub fn take_latencies(&self) -> Vec<f64> {
        std::mem::take(&mut self.ledger.latencies.lock())
    }

    /// Stops, waits for what is still on its way, and judges. Also returns the share of the rate that was reached.
    pub async fn finish(mut self) -> (Verdict, f64) {
        self.ledger.is_stopped.store(true, Ordering::SeqCst);
        let planned = self.messages_per_second * self.ledger.began.elapsed().as_secs_f64();
        let deadline = Instant::now() + PATIENCE;
        for sender in self.senders.drain(..) {
            tokio::time::timeout_at(deadline, sender).await.expect("the last webhook is accepted").unwrap();
        }
        let (accepted, _) = self.counts();
        while self.counts().1 < accepted && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let steady = accepted - self.reports.into_inner();
        (judge(&self.ledger.accepted.lock(), &self.ledger.arrivals.lock()), steady as f64 / planned)
    }
}
