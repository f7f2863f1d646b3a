//! Workers with default settings in front of one receiver, which refuses bad messages and can be down.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{Delivery, Destination},
    settings::BatchSettings,
};
use queuebox_engine::{config::OutboxSettings, outbox::DestinationState, worker::Worker};
use rand::{RngExt, rngs::StdRng};
use tokio::time::{Instant, sleep};

use crate::{
    database::{Database, Row},
    faults::Weather,
    flow::{
        SECOND,
        receivers::{TIMEOUT, status},
        scaling::{pick, pods::Settings},
    },
    limits::row,
    worker::{database, line, start_with},
};

/// The keys of bad messages end with this.
const BAD: &str = "-bad";

#[derive(Debug, Clone, Copy)]
pub struct Setup {
    pub workers: usize,
    /// The time that the database takes for a statement.
    pub round_trip: Duration,
    pub tenants: usize,
    /// The status of each failure.
    pub status: u16,
    pub settings: Settings,
}

impl Setup {
    pub fn draw(rng: &mut StdRng) -> Self {
        let response_time = Duration::from_millis(pick(rng, &[5, 50, 300]));
        let settings = Settings { max_in_flight: 64, has_endpoints: false, response_time, ..Settings::draw(rng) };
        Self {
            workers: pick(rng, &[1, 2, 6, 6, 8]),
            round_trip: Duration::from_millis(pick(rng, &[1, 10, 100])),
            tenants: if settings.has_group_by { pick(rng, &[1, 3, 40]) } else { 1 },
            status: pick(rng, &[500, 500, 502, 503, 503, 429]),
            settings: Settings { has_batch: rng.random_bool(0.2), ..settings },
        }
    }
}

#[derive(Debug, Clone)]
pub struct Request {
    pub at: Instant,
    /// The keys of its messages.
    pub keys: Vec<String>,
    pub is_accepted: bool,
}

#[derive(Default)]
pub struct Log {
    pub is_down: bool,
    pub requests: Vec<Request>,
}

struct Receiver {
    setup: Setup,
    log: Mutex<Log>,
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.publish_batch(vec![delivery]).await
    }

    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        let keys = Vec::from_iter(deliveries.iter().map(|it| it.key.as_deref().unwrap().to_owned()));
        let is_accepted = !self.log.lock().unwrap().is_down && !keys.iter().any(|key| key.ends_with(BAD));
        self.log.lock().unwrap().requests.push(Request { at: Instant::now(), keys, is_accepted });
        sleep(self.setup.settings.response_time).await;
        if is_accepted { Ok(()) } else { status(self.setup.status).1.map_err(|it| Fault { retry_after: None, ..it }) }
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

pub struct Fleet {
    setup: Setup,
    database: Arc<Database>,
    receiver: Arc<Receiver>,
    workers: Vec<Worker>,
    started: usize,
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.workers.drain(..).for_each(|worker| worker.abort());
    }
}

impl Fleet {
    /// Returns when the workers have shared the lanes, and have delivered some messages.
    pub async fn start(setup: Setup) -> Self {
        let receiver = Arc::new(Receiver { setup, log: Mutex::default() });
        let mut fleet = Self { setup, database: database(), receiver, workers: Vec::new(), started: 0 };
        fleet.database.payload.set("1".into()).unwrap();
        (0..setup.workers).for_each(|_| fleet.add_worker());
        sleep(5 * SECOND + 40 * setup.round_trip).await;
        fleet.insert((0..100).map(|key| (key, false)));
        sleep(10 * SECOND).await;
        assert!(fleet.rows().iter().all(|row| row.state == State::Sent), "{setup:?}");
        fleet.database.lock().rows.retain(|_, row| row.state != State::Sent);
        fleet.log().requests.clear();
        fleet
    }

    fn add_worker(&mut self) {
        self.started += 1;
        let mut line = line(&self.database, Weather { lists_writers: true, ..Weather::CALM });
        line.set_round_trip(self.setup.round_trip);
        line.listen();
        self.workers.push(start_with(line, Some(self.receiver.clone()), |relay| {
            relay.worker_name = format!("worker-{}", self.started);
            self.setup.settings.apply(relay);
            relay.outbox = OutboxSettings { may_rest: true, ..OutboxSettings::default() };
            let east = relay.destinations.get_mut("east").unwrap();
            east.timeout = TIMEOUT;
            east.batch.iter_mut().for_each(|it| it.settings = BatchSettings { max_messages: 10, ..Default::default() });
        }));
    }

    /// Replaces each worker, and starts the new one first.
    pub async fn roll(&mut self) {
        for _ in 0..self.setup.workers {
            self.add_worker();
            sleep(2 * SECOND + 10 * self.setup.round_trip).await;
            tokio::spawn(self.workers.remove(0).stop(TIMEOUT));
        }
    }

    /// Inserts a message for each number of a key, with whether the message is bad. Returns their ids.
    pub fn insert(&self, messages: impl Iterator<Item = (usize, bool)>) -> Vec<Uuid> {
        let rows = Vec::from_iter(messages.map(|(key, is_bad)| {
            let name = format!("{key}{}", if is_bad { BAD } else { "-order" });
            row(&self.database, (key % self.setup.tenants).to_string(), Some(name))
        }));
        let ids = rows.iter().map(|row| row.id).collect();
        self.database.commit(rows);
        ids
    }

    pub fn log(&self) -> std::sync::MutexGuard<'_, Log> {
        self.receiver.log.lock().unwrap()
    }

    /// The rows of the judged Destination.
    pub fn rows(&self) -> Vec<Row> {
        let fans_out = self.setup.settings.has_paused_neighbour;
        let is_judged = |row: &&Row| !fans_out || row.destination.as_deref() == Some("east");
        self.database.lock().rows.values().filter(is_judged).cloned().collect()
    }

    pub fn states(&self) -> Vec<DestinationState> {
        self.workers.iter().map(|worker| worker.state().dispatcher.destinations[0].clone()).collect()
    }
}
