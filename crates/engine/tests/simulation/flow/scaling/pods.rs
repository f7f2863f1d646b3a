//! Workers with little processor time, whose number can change, and the receiver that they share.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    message::State,
    ports::{Delivery, Destination, endpoints::Endpoint},
    retry::RetrySchedule,
    settings::{BatchSettings, Holding},
};
use queuebox_engine::{
    config::{BatchConfig, BreakerSettings, OutboxSettings, Rate, RelayConfig},
    outbox::dispatcher::ProcessorTime,
    worker::{Worker, protocols::HealthOptions},
};
use rand::{RngExt, rngs::StdRng};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    database::{Database, Row},
    endpoints,
    faults::Weather,
    flow::{SECOND, by_tenant, fan_out, receivers::status},
    limits::row,
    worker::{database, line, start_with_health},
};

/// The receiver refuses all messages of this tenant. The others are numbered.
pub const BROKEN: &str = "broken";
pub const TENANTS: usize = 20;

/// The settings of the judged Destination, and the speed of its workers and its receiver.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub max_in_flight: u32,
    pub rate: Option<Rate>,
    pub has_batch: bool,
    pub has_group_by: bool,
    pub has_endpoints: bool,
    pub holds_keys: bool,
    /// A second Destination gets all messages too, and is paused. So its rows pile up among the others.
    pub has_paused_neighbour: bool,
    /// The processor time that a message costs its worker.
    pub cost: Duration,
    pub response_time: Duration,
}

impl Settings {
    pub fn draw(rng: &mut StdRng) -> Self {
        let has_endpoints = rng.random_bool(0.2);
        Self {
            max_in_flight: 32,
            rate: None,
            has_batch: rng.random_bool(0.3) && !has_endpoints,
            has_group_by: rng.random_bool(0.4) && !has_endpoints,
            has_endpoints,
            holds_keys: rng.random_bool(0.3),
            has_paused_neighbour: rng.random_bool(0.3),
            cost: Duration::ZERO,
            response_time: SECOND / 500,
        }
    }

    pub fn apply(&self, relay: &mut RelayConfig) {
        // Polls that find nothing would take most of the time of the simulation.
        relay.outbox = OutboxSettings { poll_interval: SECOND / 2, ..OutboxSettings::default() };
        if self.has_paused_neighbour {
            fan_out(relay);
            relay.destinations.get_mut("west").unwrap().settings.paused = true;
        }
        let east = relay.destinations.get_mut("east").unwrap();
        east.settings.schedule = RetrySchedule::default();
        east.settings.breaker = Some(BreakerSettings::default());
        east.settings.max_in_flight = self.max_in_flight;
        east.settings.rate = self.rate;
        east.batch = self
            .has_batch
            .then(|| BatchConfig { settings: BatchSettings { max_messages: 2, ..Default::default() }, url: None });
        east.endpoints = self.has_endpoints.then(|| Arc::new(endpoints::settings(15)));
        if self.holds_keys {
            east.settings.holding = Holding::Everything;
        }
        if self.has_group_by {
            by_tenant(east);
        }
    }
}

#[derive(Default)]
pub struct Receiver {
    pub is_down: bool,
    /// When each request has arrived.
    pub arrivals: Vec<Instant>,
    pub accepted_messages: usize,
}

/// The way from one worker to the receiver, on which messages take turns on the worker's processor.
struct Port {
    settings: Settings,
    receiver: Arc<Mutex<Receiver>>,
    busy_until: Mutex<Instant>,
    worked: Mutex<Duration>,
}

#[async_trait]
impl Destination for Port {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.publish_batch(vec![delivery]).await
    }

    async fn publish_to(&self, _: &Endpoint, delivery: Delivery) -> Result<u16, Fault> {
        self.publish(delivery).await.map(|()| 200)
    }

    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        let cost = self.settings.cost * deliveries.len() as u32;
        let turn_ends = Instant::now().max(*self.busy_until.lock().unwrap()) + cost;
        *self.busy_until.lock().unwrap() = turn_ends;
        sleep_until(turn_ends).await;
        *self.worked.lock().unwrap() += cost;
        self.receiver.lock().unwrap().arrivals.push(turn_ends);
        sleep(self.settings.response_time).await;
        let mut receiver = self.receiver.lock().unwrap();
        if receiver.is_down || deliveries.iter().any(|it| it.topic == BROKEN) {
            return status(502).1;
        }
        receiver.accepted_messages += deliveries.len();
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

/// Has small payloads, and an endpoint for each tenant.
pub fn database_with_tenants() -> Arc<Database> {
    let database = database();
    database.payload.set("1".into()).unwrap();
    let tenants = (0..TENANTS).map(|tenant| tenant.to_string()).chain([BROKEN.to_owned()]);
    database.lock().endpoints.rows.extend(tenants.map(|tenant| (tenant.clone(), endpoints::endpoint(&tenant))));
    database
}

pub struct Pods {
    pub database: Arc<Database>,
    pub receiver: Arc<Mutex<Receiver>>,
    pub workers: Vec<Worker>,
    settings: Settings,
    weather: Weather,
    started: usize,
}

impl Pods {
    pub fn new(settings: Settings, weather: Weather) -> Self {
        let database = database_with_tenants();
        let weather = Weather { lists_writers: true, ..weather };
        Self { database, receiver: Arc::default(), workers: Vec::new(), settings, weather, started: 0 }
    }

    pub fn scale_to(&mut self, count: usize) {
        while self.workers.len() > count {
            tokio::spawn(self.workers.remove(0).stop(30 * SECOND));
        }
        while self.workers.len() < count {
            self.started += 1;
            self.workers.push(self.start_worker());
        }
    }

    fn start_worker(&self) -> Worker {
        let port = Arc::new(Port {
            settings: self.settings,
            receiver: self.receiver.clone(),
            busy_until: Mutex::new(Instant::now()),
            worked: Mutex::default(),
        });
        let processor = port.clone();
        let health = HealthOptions {
            processor_clock: Some(Arc::new(move || ProcessorTime {
                worked: *processor.worked.lock().unwrap(),
                at_limit: Duration::ZERO,
            })),
            ..Default::default()
        };
        start_with_health(line(&self.database, self.weather), Some(port), health, |relay| {
            relay.worker_name = format!("worker-{}", self.started);
            self.settings.apply(relay);
        })
    }

    /// A message of the key with this number. Tenants share no keys.
    pub fn message(&self, key: usize) -> Row {
        row(&self.database, (key % TENANTS).to_string(), Some(format!("{key}-order")))
    }

    pub fn insert(&self, keys: impl IntoIterator<Item = usize>) {
        self.database.commit(keys.into_iter().map(|key| self.message(key)).collect());
    }

    /// For how long each row of the judged Destination has been due, with its key.
    pub fn waiting(&self) -> Vec<(Duration, String)> {
        let now = self.database.now();
        let tables = self.database.lock();
        let rows = tables
            .rows
            .values()
            .filter(|row| row.state == State::Pending && row.destination.as_deref() != Some("west"));
        rows.filter_map(|row| {
            Some((Duration::from_micros((now - row.scheduled_at).try_into().ok()?), row.key.clone()?))
        })
        .collect()
    }
}
