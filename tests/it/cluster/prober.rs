//! A counting prober: it writes and posts numbered messages of several keys, and judges what has arrived.
//!
//! A message is accepted when its row has committed, or its request got 200 or 202. If the outcome is unknown (the
//! database or the pod went away), the message is sent again under the same id, before the next one of its key. So the
//! numbers of a key have no gaps, and they are accepted in that order.
//!
//! The load follows the workers: it pauses while [`BACKLOG_MAX`] messages have not arrived. A fixed rate would be more
//! than workers on a busy machine deliver, and their backlog would grow as long as the test runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    sync::{Arc, Mutex},
    time::Duration,
};

use queuebox_testkit::{Recorded, Recorder};
use serde_json::json;
use tokio::{task::JoinHandle, time::Instant};

use crate::support::{Db, OutboxRow};

/// What the requests authenticate with, for Sources that ask for it.
pub const TOKEN: &str = "token-of-the-prober";
/// Keys of rows, and as many of requests.
const KEYS: usize = 5;
/// Between two messages of one key, at the full rate.
const PAUSE: Duration = Duration::from_millis(80);
/// The same while a test waits for something that needs no load.
const LONG_PAUSE: Duration = Duration::from_secs(1);
/// Number of accepted messages that may be on their way: several of each key, so that their order matters.
const BACKLOG_MAX: usize = 50;

/// What became of the messages.
#[derive(Debug, Default)]
pub struct Verdict {
    pub accepted: usize,
    /// Accepted, and never seen by the receiver.
    pub lost: usize,
    /// Seen more often than once.
    pub duplicates: usize,
    /// First seen before an earlier one of their key.
    pub disorder: usize,
    /// Some of the lost and the disordered.
    pub examples: Vec<String>,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Verdict { accepted, lost, duplicates, disorder, .. } = self;
        write!(f, "accepted {accepted}, lost {lost}, duplicates {duplicates}, out of order {disorder}")
    }
}

/// A running load.
#[derive(Debug)]
pub struct Prober {
    load: Arc<Load>,
    writers: Vec<(String, JoinHandle<u64>)>,
}

/// What the writers share.
#[derive(Debug)]
struct Load {
    receiver: Arc<Recorder>,
    is_stopped: AtomicBool,
    is_at_full_rate: AtomicBool,
    accepted: AtomicUsize,
    rejected_webhooks: Mutex<Vec<String>>,
    /// Why the last message of a key was not accepted, while it is not.
    troubles: Mutex<BTreeMap<String, String>>,
}

impl Load {
    /// Waits until the next message of a key is due. `false`: the load has ended.
    async fn next_turn(&self) -> bool {
        let begun = Instant::now();
        loop {
            tokio::time::sleep(PAUSE).await;
            if self.is_stopped.load(Ordering::SeqCst) {
                return false;
            }
            let is_due = self.is_at_full_rate.load(Ordering::SeqCst) || begun.elapsed() >= LONG_PAUSE;
            if is_due && self.accepted.load(Ordering::SeqCst) < self.receiver.count() + BACKLOG_MAX {
                return true;
            }
        }
    }

    /// Notes why a message was not accepted, and waits before it is sent again.
    async fn refused(&self, key: &str, why: String) {
        self.troubles.lock().unwrap().insert(key.to_owned(), why);
        tokio::time::sleep(4 * PAUSE).await;
    }

    fn accept(&self, key: &str) {
        self.troubles.lock().unwrap().remove(key);
        self.accepted.fetch_add(1, Ordering::SeqCst);
    }
}

impl Prober {
    /// Begins to write rows and to post to `source`.
    pub fn start(db: Db, receiver: Arc<Recorder>, source: String) -> Prober {
        let load = Arc::new(Load {
            receiver,
            is_stopped: AtomicBool::new(false),
            is_at_full_rate: AtomicBool::new(false),
            accepted: AtomicUsize::new(0),
            rejected_webhooks: Mutex::default(),
            troubles: Mutex::default(),
        });
        let client = reqwest::Client::builder().timeout(Duration::from_secs(10)).build().unwrap();
        let mut writers = Vec::new();
        for index in 0..KEYS {
            let key = format!("row-{index}");
            writers.push((key.clone(), tokio::spawn(write(db.clone(), key, load.clone()))));
            let key = format!("hook-{index}");
            writers.push((key.clone(), tokio::spawn(post(client.clone(), source.clone(), key, load.clone()))));
        }
        Prober { load, writers }
    }

    /// Does something while messages are written at the full rate.
    pub async fn under_load<T>(&self, action: impl Future<Output = T>) -> T {
        let before = self.load.is_at_full_rate.swap(true, Ordering::SeqCst);
        let outcome = action.await;
        self.load.is_at_full_rate.store(before, Ordering::SeqCst);
        outcome
    }

    /// Waits until so many more requests have reached the receiver.
    pub async fn delivered(&self, count: usize) {
        let Load { receiver, accepted, troubles, .. } = &*self.load;
        let wanted = receiver.count() + count;
        let waiting = self.under_load(receiver.wait_for(wanted, 2 * super::node::PATIENCE));
        if tokio::time::timeout(super::node::PATIENCE, waiting).await.is_err() {
            panic!(
                "{} of {wanted} requests have arrived; {} messages were accepted; not accepted: {:?}",
                receiver.count(),
                accepted.load(Ordering::SeqCst),
                troubles.lock().unwrap()
            );
        }
    }

    /// The status and the body of each error with which a worker has responded.
    pub fn rejected_webhooks(&self) -> Vec<String> {
        self.load.rejected_webhooks.lock().unwrap().clone()
    }

    /// Stops, waits for what is still on its way, and judges.
    pub async fn finish(self, patience: Duration) -> Verdict {
        let load = self.load;
        load.is_stopped.store(true, Ordering::SeqCst);
        let mut accepted = BTreeMap::new();
        for (key, writer) in self.writers {
            // A writer ends with its last message accepted, for a refused one may be stored all the same.
            let Ok(written) = tokio::time::timeout(patience, writer).await else {
                panic!("not accepted for {patience:?}: {:?}", load.troubles.lock().unwrap());
            };
            accepted.insert(key, written.unwrap());
        }
        let total: u64 = accepted.values().sum();
        let all_there =
            |requests: &[Recorded]| seen(requests).values().map(|numbers| numbers.len() as u64).sum::<u64>() >= total;
        let waiting = async {
            loop {
                if all_there(&load.receiver.requests()) {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        let _ = tokio::time::timeout(patience, waiting).await;
        let arrivals: Vec<(String, u64)> = load.receiver.requests().iter().map(numbered).collect();
        judge(&accepted, &arrivals)
    }
}

/// Key and number of a request.
pub fn numbered(request: &Recorded) -> (String, u64) {
    let body = request.json();
    (body["key"].as_str().unwrap().to_owned(), body["n"].as_u64().unwrap())
}

fn seen(requests: &[Recorded]) -> BTreeMap<String, BTreeSet<u64>> {
    let mut seen: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
    for request in requests {
        let (key, number) = numbered(request);
        seen.entry(key).or_default().insert(number);
    }
    seen
}

/// `accepted`: for each key how many, numbered from 1. `arrivals`: key and number in the order in which they came.
pub fn judge(accepted: &BTreeMap<String, u64>, arrivals: &[(String, u64)]) -> Verdict {
    let mut by_key: BTreeMap<&String, Vec<u64>> = BTreeMap::new();
    for (key, number) in arrivals {
        by_key.entry(key).or_default().push(*number);
    }
    let mut verdict = Verdict::default();
    for (key, count) in accepted {
        verdict.accepted += usize::try_from(*count).unwrap();
        let mut known = BTreeSet::new();
        for number in by_key.get(key).into_iter().flatten() {
            if known.contains(number) {
                verdict.duplicates += 1;
                continue;
            }
            if known.last().is_some_and(|last| last > number) {
                verdict.disorder += 1;
                verdict.examples.push(format!("{key}/{number} came late"));
            }
            known.insert(*number);
        }
        for number in (1..=*count).filter(|number| !known.contains(number)) {
            verdict.lost += 1;
            verdict.examples.push(format!("{key}/{number} is lost"));
        }
    }
    verdict.examples.truncate(20);
    verdict
}

/// Rows of one key, one transaction each.
async fn write(db: Db, key: String, load: Arc<Load>) -> u64 {
    let mut number = 0;
    while load.next_turn().await {
        number += 1;
        let payload = json!({"key": key, "n": number}).to_string();
        let row = OutboxRow::new("order.changed", 0).key(&key).payload(&payload);
        let insert = format!("{} ON CONFLICT (id) DO NOTHING", row.sql());
        while let Err(error) = db.try_execute(&insert).await {
            load.refused(&key, error.to_string()).await;
        }
        load.accept(&key);
    }
    number
}

/// Requests of one key, as a sender of webhooks makes them.
async fn post(client: reqwest::Client, url: String, key: String, load: Arc<Load>) -> u64 {
    let mut number = 0;
    while load.next_turn().await {
        number += 1;
        let body = json!({"id": format!("{key}-{number}"), "key": key, "n": number}).to_string();
        loop {
            let trouble = match client.post(&url).bearer_auth(TOKEN).body(body.clone()).send().await {
                Ok(answer) if answer.status().is_success() => break,
                Ok(answer) => {
                    let status = answer.status();
                    let rejection = format!("{status} {}", answer.text().await.unwrap_or_default());
                    load.rejected_webhooks.lock().unwrap().push(rejection.clone());
                    rejection
                }
                Err(error) => format!("{error:?}"),
            };
            load.refused(&key, trouble).await;
        }
        load.accept(&key);
    }
    number
}

#[test]
fn the_prober_sees_loss_repeats_and_disorder() {
    let accepted = BTreeMap::from([("a".to_owned(), 4), ("b".to_owned(), 2)]);
    let arrivals =
        [("a", 1), ("b", 1), ("a", 3), ("a", 2), ("a", 2), ("b", 2)].map(|(key, number)| (key.to_owned(), number));
    let verdict = judge(&accepted, &arrivals);
    assert_eq!(verdict.to_string(), "accepted 6, lost 1, duplicates 1, out of order 1");
    assert_eq!(verdict.examples, ["a/2 came late", "a/4 is lost"]);
}
