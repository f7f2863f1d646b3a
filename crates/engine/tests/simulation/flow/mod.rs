//! Flow control against models of receivers that are small or fail in part. All settings have their defaults, and the
//! topic of a message is its tenant.

mod combined;
mod failures;
mod generated;
mod groups;
mod outages;
mod rate_limits;
mod receivers;
pub mod scaling;
mod small;

use std::{sync::Arc, time::Duration};

use queuebox_core::{
    message::State,
    ports::Destination,
    retry::RetrySchedule,
    settings::RetryAfterScope,
    template::{Template, Vocabulary},
};
use queuebox_engine::{
    config::{BreakerSettings, DestinationConfig, OutboxSettings, RelayConfig},
    outbox::DestinationState,
    worker::Worker,
};
use tokio::time::{Instant, sleep};

use self::receivers::{OK, Receiver, Reply, Request, TIMEOUT};
use crate::{
    database::{Database, Row},
    faults::Weather,
    limits::row,
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);

fn template(text: &str) -> Option<Arc<Template>> {
    Some(Arc::new(Template::parse(text, Vocabulary::Address).unwrap()))
}

/// Some of the random worlds have groups. By topic, the messages of a key are in many of them.
pub fn group_by_of(seed: u64) -> Option<Arc<Template>> {
    match seed % 7 {
        2 | 3 => template("{{ topic }}"),
        4 => template("{{ key }}"),
        _ => None,
    }
}

fn defaults(_: &mut DestinationConfig) {}

fn by_tenant(destination: &mut DestinationConfig) {
    (destination.settings.group_by, destination.settings.retry_after_scope) =
        (template("{{ topic }}"), RetryAfterScope::Destination);
}

/// Adds a second destination, which accepts everything.
fn fan_out(relay: &mut RelayConfig) {
    let port = Arc::new(Receiver::new(|_| OK));
    let mut west = relay.destinations["east"].clone();
    west.port = port;
    west.settings.max_in_flight = 64;
    relay.destinations.insert("west".to_owned(), west);
    relay.routes[0].destinations.push("west".to_owned());
}

/// Starts workers with default settings, and waits until they have shared the lanes.
async fn start_workers(
    database: &Arc<Database>,
    (count, delay_max_us): (usize, u64),
    receiver: Arc<dyn Destination>,
    change: impl Fn(&mut RelayConfig),
) -> Vec<Worker> {
    let start = |number| {
        let mut line = line(database, Weather { lists_writers: true, ..Weather::CALM });
        line.delay_max_us = delay_max_us;
        start_with(line, Some(receiver.clone()), |relay: &mut RelayConfig| {
            (relay.worker_name, relay.outbox) = (format!("worker-{number}"), OutboxSettings::default());
            let east = relay.destinations.get_mut("east").unwrap();
            (east.settings.max_in_flight, east.timeout) = (64, TIMEOUT);
            (east.settings.schedule, east.settings.breaker) =
                (RetrySchedule::default(), Some(BreakerSettings::default()));
            change(relay);
        })
    };
    let workers: Vec<Worker> = (0..count).map(start).collect();
    for _ in 0..30 {
        sleep(SECOND).await;
        if workers.iter().all(|worker| worker.state().dispatcher.lanes as usize >= 64 / count) {
            return workers;
        }
    }
    panic!("the workers have not shared the lanes");
}

/// A message with a key of its own.
fn message(database: &Database, tenant: String) -> Row {
    let row = row(database, tenant, None);
    Row { key: Some(format!("{}-order", row.sequence)), ..row }
}

struct Relay {
    database: Arc<Database>,
    receiver: Arc<Receiver>,
    workers: Vec<Worker>,
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.workers.drain(..).for_each(|worker| worker.abort());
    }
}

impl Relay {
    async fn start(
        workers: usize,
        change: fn(&mut DestinationConfig),
        reply: impl FnMut(&Request) -> Reply + Send + 'static,
    ) -> Self {
        let (database, receiver) = (database(), Arc::new(Receiver::new(reply)));
        let change = |relay: &mut RelayConfig| change(relay.destinations.get_mut("east").unwrap());
        let workers = start_workers(&database, (workers, 4_000), receiver.clone(), change).await;
        Self { database, receiver, workers }
    }

    /// Messages with a key each.
    fn insert(&self, tenant: &str, count: usize) {
        self.insert_each((0..count).map(|_| tenant.to_owned()));
    }

    fn insert_each(&self, tenants: impl Iterator<Item = String>) {
        let rows: Vec<_> = tenants.map(|tenant| message(&self.database, tenant)).collect();
        self.receiver.expect(&rows);
        self.database.commit(rows);
    }

    /// Five messages a second.
    async fn stream(&self, tenant: &str, seconds: u32) {
        for _ in 0..seconds * 5 {
            self.insert(tenant, 1);
            sleep(SECOND / 5).await;
        }
    }

    fn count(&self, state: State) -> usize {
        self.database.lock().rows.values().filter(|row| row.state == state).count()
    }

    /// How long it takes until no message is pending.
    async fn drain(&self) -> Duration {
        let began = Instant::now();
        while self.count(State::Pending) > 0 {
            assert!(began.elapsed() < 3_600 * SECOND, "{} messages are left", self.count(State::Pending));
            sleep(SECOND).await;
        }
        began.elapsed()
    }

    /// The destination in the first worker. A message that flow control holds is no stall.
    fn state(&self) -> DestinationState {
        assert!(self.workers.iter().all(|worker| worker.state().outbox_stall.is_none()), "a stall is reported");
        self.workers[0].state().dispatcher.destinations[0].clone()
    }
}
