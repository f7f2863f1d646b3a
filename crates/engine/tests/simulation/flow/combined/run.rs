//! Runs one worker with the settings of a world.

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
    settings::{BatchSettings, Holding, RetryAfterScope},
};
use queuebox_engine::config::{BatchConfig, BreakerSettings, OutboxSettings, Rate, RelayConfig};
use tokio::time::{Instant, sleep, sleep_until};

use super::settings::{Trouble, World};
use crate::{
    database::{Database, Row},
    faults::Weather,
    flow::{
        SECOND, by_tenant, fan_out,
        receivers::{OK, TIMEOUT, status},
    },
    limits::row,
    worker::{database, line, start_with},
};

pub const RETRY_AFTER: f64 = 2.0;

#[derive(Debug)]
pub struct Request {
    pub began: f64,
    pub ended: f64,
    pub status: u16,
    /// The time since the oldest read of its messages.
    pub read_age: f64,
    pub messages: Vec<usize>,
}

pub struct History {
    pub requests: Vec<Request>,
    /// The rows of the judged destination at the end.
    pub rows: Vec<Row>,
    /// How many rows the second destination has not got.
    pub left_for_other: usize,
    /// How often a payload was read that had been read before.
    pub repeated_reads: usize,
    pub has_stalled: bool,
}

struct Receiver {
    world: World,
    database: Arc<Database>,
    began: Instant,
    requests: Mutex<Vec<Request>>,
}

impl Receiver {
    fn respond(&self, deliveries: &[Delivery]) -> (Duration, u16) {
        let (mut tables, mut requests) = (self.database.lock(), self.requests.lock().unwrap());
        let messages: Vec<_> = deliveries.iter().map(|it| tables.find(it.id).unwrap().sequence as usize - 1).collect();
        let began = self.began.elapsed().as_secs_f64();
        let in_this_second = requests.iter().rev().take_while(|it| it.began >= began.floor());
        let status = match self.world.trouble {
            Trouble::BadMessages { status, .. } if messages.iter().any(|it| self.world.is_bad(*it)) => status,
            Trouble::RateLimit if in_this_second.count() >= 2 => 429,
            Trouble::Rhythm(from) if began < from || (began - from) % 10.0 >= 4.0 => 502,
            _ => 200,
        };
        let takes = match status {
            200 => SECOND.mul_f64(self.world.response_time),
            504 => TIMEOUT,
            _ => OK.0,
        };
        let read_age = deliveries.iter().map(|it| tables.read_at[&it.id].elapsed()).max().unwrap().as_secs_f64();
        requests.push(Request { began, ended: began + takes.as_secs_f64(), status, read_age, messages });
        (takes, status)
    }
}

#[async_trait]
impl Destination for Receiver {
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
        let (takes, code) = self.respond(&deliveries);
        sleep(takes).await;
        let retry_after = (code == 429).then(|| SECOND.mul_f64(RETRY_AFTER));
        if code == 200 {
            Ok(())
        } else {
            status(code).1.map_err(|it| Fault { retry_after, is_too_large: code == 413, ..it })
        }
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

fn configure(relay: &mut RelayConfig, world: &World, max_messages: Option<usize>) {
    // Polls that find nothing would take most of the time of the simulation.
    relay.outbox = OutboxSettings {
        max_attempts: world.max_attempts,
        poll_interval: SECOND / 2,
        lease: 120 * SECOND,
        ..OutboxSettings::default()
    };
    relay.bounds.transform_time = SECOND.mul_f64(world.transform_time);
    if world.fans_out {
        fan_out(relay);
    }
    let east = relay.destinations.get_mut("east").unwrap();
    (east.settings.schedule, east.settings.breaker) = (RetrySchedule::default(), Some(BreakerSettings::default()));
    east.settings.rate = (world.interval > 0.0).then(|| Rate { per_second: 1.0 / world.interval, burst: 1 });
    east.settings.max_age = Duration::try_from_secs_f64(world.max_age()).ok();
    east.batch = max_messages
        .map(|max_messages| BatchConfig { settings: BatchSettings { max_messages, ..Default::default() }, url: None });
    if world.holds_keys {
        east.settings.holding = Holding::Everything;
    }
    if world.has_group_by {
        by_tenant(east);
    }
    if world.has_endpoints {
        (east.settings.max_in_flight, east.settings.retry_after_scope) = (64, RetryAfterScope::Destination);
        east.endpoints = Some(Arc::new(crate::endpoints::settings(world.max_attempts)));
    }
}

fn endpoint(tenant: usize) -> (String, Endpoint) {
    (tenant.to_string(), crate::endpoints::endpoint(&tenant.to_string()))
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
pub async fn run(world: &World, max_messages: Option<usize>) -> History {
    let (database, began) = (database(), Instant::now() + SECOND);
    database.payload.set(vec![b'1'; world.payload_bytes].into()).unwrap();
    database.lock().endpoints.rows.extend(world.messages().map(|it| endpoint(world.tenant_of(it))));
    let receiver = Arc::new(Receiver { world: *world, database: database.clone(), began, requests: Mutex::default() });
    let mut line = line(&database, Weather { lists_writers: true, ..Weather::CALM });
    line.delay_max_us = 10_000;
    let worker = start_with(line, Some(receiver.clone()), |relay| configure(relay, world, max_messages));
    let mut has_stalled = false;
    sleep_until(began).await;
    for message in world.messages() {
        if message > world.backlog() {
            sleep_until(began + SECOND.mul_f64(world.inserted_at(message))).await;
            has_stalled |= worker.state().outbox_stall.is_some();
        }
        let key = world.key_of(message).map(|key| key.to_string());
        database.commit(vec![row(&database, world.tenant_of(message).to_string(), key)]);
    }
    sleep_until(began + SECOND.mul_f64(world.length())).await;
    worker.abort();
    let (tables, requests) = (database.lock(), std::mem::take(&mut *receiver.requests.lock().unwrap()));
    let rows = tables.rows.values().filter(|row| row.parent_id.is_some() || !(world.fans_out || world.has_endpoints));
    let (other, rows): (Vec<Row>, _) = rows.cloned().partition(|row| row.destination.as_deref() == Some("west"));
    let sent_to_other = other.iter().filter(|row| row.state == State::Sent).count();
    let left_for_other = if world.fans_out { world.messages().len() - sent_to_other } else { 0 };
    History { requests, rows, left_for_other, repeated_reads: tables.loaded - tables.read_at.len(), has_stalled }
}
