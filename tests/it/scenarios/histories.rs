//! Random histories against the real program: applications write while users kill, reload, replay, wait and erase.
//!
//! `QUEUEBOX_HISTORIES=50` runs more of them, and `QUEUEBOX_SEED=17` begins with that one. A seed fixes the choices, but
//! not the timing.

mod oracle;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_testkit::{Answer, Signal, eventually};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use serde_json::json;
use tokio::time::sleep;

use self::oracle::{Event, Message, judge};
use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World};

/// The routes. The last one drops its messages.
const ROUTES: [(&str, &[&str]); 4] = [("both", &["a", "b"]), ("a", &["a"]), ("b", &["b"]), ("noise", &[])];
/// An application ends after this many transactions or webhooks, so that it cannot outrun a slow machine.
const WRITES_MAX: i64 = 150;

#[derive(Debug, Clone, Copy)]
enum Step {
    Kill,
    Restart,
    Reload,
    Wait,
    Replay,
    Erase,
}

struct History {
    world: World,
    manifests: String,
    workers: Mutex<Vec<Arc<Worker>>>,
    events: Arc<Mutex<Vec<Event>>>,
    is_over: AtomicBool,
}

impl History {
    async fn start(kind: Kind, has_kills: bool, seed: u64) -> Self {
        let routes = ROUTES.map(|(topic, to)| match to {
            [] => json!({ "topics": [topic], "drop": true }),
            _ => json!({ "topics": [topic], "destinations": to }),
        });
        let mut world = World::on(kind).await.relay(json!({ "routes": routes, "outbox": { "maxCrashes": 100 } }));
        world = world.source("both", json!({ "aggregateIdPath": "$.key" }));
        if has_kills {
            world = world.lease("5s");
        }
        for name in ["a", "b"] {
            let url = world.receiver.url_for(&format!("/{name}"));
            world = world.destination(name, json!({ "http": { "url": url } }));
        }
        let events = Arc::new(Mutex::new(Vec::new()));
        let (log, rng) = (events.clone(), Mutex::new(StdRng::seed_from_u64(seed)));
        world.receiver.answer_with(move |request| {
            // A killed worker may leave half a request.
            let body = serde_json::from_slice::<serde_json::Value>(&request.body).ok();
            let Some(body) = body.filter(|_| rng.lock().random_bool(0.98)) else { return Answer::status(503) };
            let message =
                Message::new(body["key"].as_str().unwrap(), &request.path()[1..], body["n"].as_i64().unwrap());
            log.lock().push(Event::Arrived { message, id: request.header("x-message-id").to_owned() });
            Answer::ok()
        });
        let workers = Mutex::new(vec![world.start().await, world.start().await]);
        let manifests = world.write_manifests(1, 2).to_str().unwrap().to_owned();
        Self { world, manifests, workers, events, is_over: AtomicBool::new(false) }
    }

    fn note(&self, event: Event) {
        self.events.lock().push(event);
    }

    fn note_commit(&self, key: &str, destinations: &[&str], n: i64) {
        destinations.iter().for_each(|to| self.note(Event::Committed(Message::new(key, to, n))));
    }

    async fn command(&self, arguments: &[&str]) {
        let (status, out, log) = self.world.program(arguments).args(["-f", &self.manifests]).run(PATIENCE).await;
        assert!(status.success(), "{arguments:?}: {out}{log}");
    }

    /// One transaction with up to four messages. Some are rolled back.
    async fn insert(&self, key: &str, number: i64, rng: &mut StdRng) {
        let messages: Vec<_> =
            (0..rng.random_range(1..=4)).map(|n| (number * 4 + n, ROUTES[rng.random_range(0..4)])).collect();
        let mut transaction = self.world.db.begin().await;
        for (n, (topic, _)) in &messages {
            transaction
                .insert(OutboxRow::new(topic, *n).key(key).payload(&json!({ "key": key, "n": n }).to_string()))
                .await;
        }
        if rng.random_bool(0.1) {
            return transaction.rollback().await;
        }
        transaction.commit().await;
        messages.into_iter().for_each(|(n, (_, to))| self.note_commit(key, to, n));
    }

    /// Repeats a webhook until a worker confirms it.
    async fn post(&self, client: &reqwest::Client, key: &str, n: i64) {
        eventually("a worker confirms the webhook", PATIENCE, || async {
            let url = self.workers.lock()[usize::from(n % 2 == 0)].url("/inbox/both");
            let response = client.post(url).body(json!({ "id": n, "key": key, "n": n }).to_string()).send().await;
            response.ok().filter(|response| response.status().is_success())
        })
        .await;
        self.note_commit(key, ROUTES[0].1, n);
    }

    /// Each application has its own keys. The first one sends webhooks.
    async fn application(&self, number: u64, seed: u64) {
        let (mut rng, client) = (StdRng::seed_from_u64(seed * 10 + number), reqwest::Client::new());
        for n in (0..WRITES_MAX).take_while(|_| !self.is_over.load(SeqCst)) {
            let key = format!("key-{number}-{}", rng.random_range(0..4));
            if number == 0 {
                self.post(&client, &key, n).await
            } else {
                self.insert(&key, n, &mut rng).await
            }
            sleep(Duration::from_millis(rng.random_range(0..100))).await;
        }
    }

    async fn wait(&self) {
        let began = self.events.lock().len();
        self.command(&["wait", "--timeout", "80s"]).await;
        self.note(Event::Waited { began });
    }

    async fn step(&self, step: Step, rng: &mut StdRng) {
        let (index, key) = (rng.random_range(0..2), format!("{step:?}"));
        let worker = self.workers.lock()[index].clone();
        if matches!(step, Step::Replay | Step::Erase) {
            for number in 0..8 {
                self.insert(&key, number, rng).await;
            }
        }
        match step {
            Step::Kill => {
                self.note(Event::Crashed);
                worker.process.kill9().await;
            }
            Step::Restart => assert!(worker.process.terminate(PATIENCE).await.success()),
            Step::Reload => {
                worker.process.signal(Signal::Hup);
                worker.process.wait_output("reloaded the manifests", PATIENCE).await;
            }
            Step::Wait => self.wait().await,
            Step::Replay => {
                self.wait().await;
                self.note(Event::Replayed { key: key.clone() });
                self.command(&["dead-letters", "replay", "--state", "sent", "--key", &key]).await;
            }
            Step::Erase => self.command(&["erase", "--key", &key, "--confirm"]).await,
        }
        if matches!(step, Step::Kill | Step::Restart) {
            let successor = self.world.start().await;
            self.workers.lock()[index] = successor;
        }
    }

    async fn user(&self, has_kills: bool, seed: u64) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut steps = vec![Step::Restart, Step::Reload, Step::Wait, Step::Replay, Step::Erase];
        steps.extend(has_kills.then_some(Step::Kill));
        steps.shuffle(rng);
        for step in steps {
            sleep(Duration::from_millis(rng.random_range(0..400))).await;
            Box::pin(self.step(step, rng)).await;
        }
        self.is_over.store(true, SeqCst);
    }
}

async fn run(seed: u64) {
    let (kind, has_kills) =
        ([Kind::Postgres, Kind::Mysql, Kind::Sqlite][usize::try_from(seed % 3).unwrap()], seed % 4 < 2);
    println!("QUEUEBOX_SEED={seed}, on {kind:?}");
    let history = History::start(kind, has_kills, seed).await;
    let applications = futures::future::join_all((0..3).map(|number| history.application(number, seed)));
    tokio::join!(applications, history.user(has_kills, seed));
    history.wait().await;
    let (key, rows) = (format!("{:?}", Step::Erase), history.world.db.rows("SELECT payload FROM outbox").await);
    history.note(Event::Erased { left: rows.iter().filter(|row| row.to_string().contains(&key)).count(), key });
    // On a busy machine a living worker can lose its lease.
    if !history.world.claims_lost().is_empty() {
        history.note(Event::Crashed);
    }
    assert_eq!(judge(&history.events.lock()), [""; 0], "seed {seed}");
    history.world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_histories_keep_the_guarantees() {
    let setting = |name, default: u64| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let first = setting("QUEUEBOX_SEED", 0);
    for seed in first..first + setting("QUEUEBOX_HISTORIES", 3) {
        Box::pin(run(seed)).await;
    }
}
