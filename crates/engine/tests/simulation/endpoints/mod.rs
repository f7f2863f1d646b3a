//! Customers' endpoints. The topic of a message is its tenant, and the URL of an endpoint says how it behaves.

mod crashes;
mod majority;
mod neighbours;
mod notices;
mod replays;
mod tables;
mod waits;
mod weeks;
mod worlds;

use std::{
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Signal,
    message::State,
    ports::{
        Delivery, Destination,
        endpoints::{Endpoint, Topics},
    },
    settings::EndpointsFrom,
    template::{Template, Vocabulary},
};
use queuebox_engine::{
    config::{BreakerSettings, OutboxSettings, RelayConfig},
    worker::Worker,
};
use tokio::time::{Instant, sleep};

pub use self::tables::{Connection, Tables};
use crate::{
    database::{Database, Row},
    faults::Weather,
    freshness::count,
    limits::row,
    store::Line,
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);

/// `endpointsFrom`, with the topic of a message as its tenant.
pub fn settings(max_attempts: i32) -> EndpointsFrom {
    EndpointsFrom {
        table: "endpoints".to_owned(),
        tenant: Template::parse("{{ topic }}", Vocabulary::Address).unwrap(),
        allow_private_addresses: false,
        allow_http: false,
        disable_after: 86_400 * SECOND,
        keep_missed_for: 86_400 * SECOND,
        disabled_topic: None,
        failing_topic: None,
        recovered_topic: None,
        failing_after: 3_600 * SECOND,
        blocked_networks: Vec::new(),
        headers_column: None,
        is_ordered: true,
        max_attempts,
    }
}

/// An endpoint for all topics, whose id is its tenant.
pub fn endpoint(tenant: &str) -> Endpoint {
    let (id, tenant, url, secret) = (tenant.to_owned(), tenant.to_owned(), String::new(), String::new());
    Endpoint { id, tenant, url, secret, previous_secret: None, headers: None, topics: Topics::All, disabled_for: None }
}

struct Arrival {
    /// Empty for a destination without endpoints.
    endpoint: String,
    row: Row,
    at_us: i64,
}

struct Customers {
    database: Arc<Database>,
    arrivals: Mutex<Vec<Arrival>>,
}

impl Customers {
    fn new() -> Arc<Self> {
        Arc::new(Self { database: database(), arrivals: Mutex::default() })
    }

    fn add(&self, id: usize, tenant: &str, url: &str, topics: Option<&str>) {
        let row =
            Endpoint { id: id.to_string(), url: url.to_owned(), topics: Topics::parse(topics), ..endpoint(tenant) };
        self.database.lock().endpoints.rows.insert(id.to_string(), row);
    }

    fn send(&self, tenant: &str, key: Option<usize>) -> Row {
        let row = row(&self.database, tenant.to_owned(), key.map(|key| key.to_string()));
        self.database.commit(vec![row.clone()]);
        row
    }

    fn start(
        self: &Arc<Self>,
        line: Line,
        number: u64,
        disable_after: Duration,
        change: impl FnOnce(&mut RelayConfig),
    ) -> Worker {
        start_with(line, Some(self.clone()), |relay| {
            (relay.worker_name, relay.outbox) = (format!("worker-{number}"), OutboxSettings::default());
            let east = relay.destinations.get_mut("east").unwrap();
            (east.settings.max_in_flight, east.settings.breaker) = (256, Some(BreakerSettings::default()));
            east.endpoints = Some(Arc::new(EndpointsFrom {
                disable_after,
                keep_missed_for: disable_after * 7 / 5,
                disabled_topic: Some("disabled".to_owned()),
                ..settings(1_000)
            }));
            change(relay);
        })
    }

    fn arrive(&self, endpoint: &str, delivery: &Delivery) {
        let row = self.database.lock().find(delivery.id).unwrap().clone();
        self.arrivals.lock().unwrap().push(Arrival { endpoint: endpoint.to_owned(), row, at_us: self.database.now() });
    }

    /// Judges each attempt, whatever its result is.
    fn judge(&self, used: &Endpoint, delivery: &Delivery) {
        let mut tables = self.database.lock();
        let recent =
            tables.endpoints.earlier.iter().filter(|(_, until)| until.elapsed() <= 2 * SECOND).map(|(row, _)| row);
        let is_right = |row: &Endpoint| {
            (&row.id, &row.url, &row.secret, &row.tenant) == (&used.id, &used.url, &used.secret, &delivery.topic)
                && !row.is_disabled()
                && row.topics.may_include(&delivery.topic)
        };
        if !recent.chain(tables.endpoints.rows.get(&used.id)).any(is_right) || !delivery.headers.is_empty() {
            tables.breaches.push(format!(
                "endpoint {} of {} got {:?} of {}",
                used.id, used.tenant, delivery.headers, delivery.topic
            ));
        }
    }
}

#[async_trait]
impl Destination for Customers {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.arrive("", &delivery);
        Ok(())
    }

    async fn publish_to(&self, endpoint: &Endpoint, delivery: Delivery) -> Result<u16, Fault> {
        self.judge(endpoint, &delivery);
        if !delivery.may_leave().await {
            return Err(Fault::stale());
        }
        let takes = match endpoint.url.as_str() {
            "hangs" => 10 * SECOND,
            "slow" => 3 * SECOND,
            _ => SECOND / 50,
        };
        sleep(takes).await;
        let (code, signal) = match endpoint.url.as_str() {
            "hangs" => (FaultCode::ConnectTimeout, Signal::TimedOut),
            "down" => (FaultCode::Connect, Signal::Failed),
            "gone" => (FaultCode::Http(410), Signal::Rejected(410)),
            "limited" => (FaultCode::Http(429), Signal::RateLimited),
            "flaky" if delivery.attempt == 0 && delivery.id.as_u128().is_multiple_of(3) => {
                (FaultCode::Http(500), Signal::Failed)
            }
            _ => {
                self.arrive(&endpoint.id, &delivery);
                return Ok(200);
            }
        };
        Err(Fault::transient(code, "no").with_signal(signal))
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

/// Runs a world for each seed.
fn in_worlds(seeds: Range<u64>, world: impl AsyncFn(u64)) {
    for seed in seeds {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(world(seed));
    }
}

fn settings_of(relay: &mut RelayConfig) -> &mut EndpointsFrom {
    Arc::make_mut(relay.destinations.get_mut("east").unwrap().endpoints.as_mut().unwrap())
}

fn start_calm(customers: &Arc<Customers>, change: impl FnOnce(&mut RelayConfig)) -> Worker {
    customers.start(
        line(&customers.database, Weather { lists_writers: true, ..Weather::CALM }),
        0,
        86_400 * SECOND,
        change,
    )
}

mod thorough {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn failing_endpoints_neither_delay_the_others_nor_count_against_the_worker() {
        for (url, failing, each) in [("hangs", 700, 4), ("hangs", 4, 1_000), ("down", 100, 30), ("limited", 50, 50)] {
            let customers = Customers::new();
            let worker = start_calm(&customers, |relay| {
                let schedule = &mut relay.destinations.get_mut("east").unwrap().settings.schedule;
                (schedule.initial, schedule.max) = (5 * SECOND, 3_600 * SECOND);
            });
            (0..failing + 10)
                .for_each(|id| customers.add(id, &format!("t{id}"), if id < failing { url } else { "well" }, None));
            (0..failing * each).for_each(|n| drop(customers.send(&format!("t{}", n % failing), Some(n))));
            let began = Instant::now();
            while customers.database.lock().endpoints.failing.len() < failing {
                assert!(began.elapsed() < 120 * SECOND, "{failing} × {url}: not all were tried");
                sleep(SECOND).await;
            }
            for n in 0..200 {
                customers.send(&format!("t{}", failing + n % 10), Some(n));
                sleep(SECOND / 10).await;
            }
            sleep(2 * SECOND).await;
            let waits: Vec<i64> =
                customers.arrivals.lock().unwrap().iter().map(|it| it.at_us - it.row.created_at).collect();
            assert!(waits.len() == 200 && waits.iter().all(|us| *us < 2_000_000), "{failing} × {url}: {waits:?}");
            let state = worker.state();
            let east = &state.dispatcher.destinations[0];
            assert!(east.held_because.is_none() && east.failing.is_none() && east.silent_since.is_none(), "{east:?}");
            assert!(state.outbox_stall.is_none() && state.startable.rows == 0, "{failing} × {url}: {state:?}");
            worker.abort();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn messages_wait_and_are_reported_while_the_table_cannot_be_read() {
    let customers = Customers::new();
    let worker = start_calm(&customers, |_| {});
    customers.add(1, "a", "well", None);
    customers.database.lock().endpoints.is_unreadable = true;
    customers.send("a", Some(1));
    sleep(30 * SECOND).await;
    assert!(worker.state().dispatcher.failing.unwrap().whole().contains("no such table"));
    customers.database.lock().endpoints.is_unreadable = false;
    sleep(5 * SECOND).await;
    assert_eq!((customers.arrivals.lock().unwrap().len(), worker.state().dispatcher.failing), (1, None));
}

#[tokio::test(start_paused = true)]
async fn deleting_an_endpoint_cancels_copies_long_before_their_retry() {
    let customers = Customers::new();
    let _worker = start_calm(&customers, |relay| {
        let schedule = &mut relay.destinations.get_mut("east").unwrap().settings.schedule;
        (schedule.initial, schedule.max) = (3_600 * SECOND, 3_600 * SECOND);
    });
    customers.add(1, "a", "down", None);
    (0..50).for_each(|n| drop(customers.send("a", Some(n % 3))));
    sleep(10 * SECOND).await;
    assert_eq!(count(&customers.database, State::Pending), 50);
    customers.database.lock().endpoints.change("1", |_| None);
    sleep(3 * SECOND).await;
    assert_eq!(count(&customers.database, State::Dead), 50);
}

#[tokio::test(start_paused = true)]
async fn a_tenant_may_have_more_endpoints_than_a_statement_takes_copies() {
    let customers = Customers::new();
    let _worker = start_calm(&customers, |_| {});
    (0..2_100).for_each(|id| customers.add(id, "a", "well", None));
    (0..3).for_each(|_| drop(customers.send("a", None)));
    sleep(10 * SECOND).await;
    assert_eq!(customers.arrivals.lock().unwrap().len(), 6_300);
}

#[tokio::test(start_paused = true)]
async fn a_tenant_with_too_many_endpoints_gets_a_dead_letter() {
    let customers = Customers::new();
    let _worker = start_calm(&customers, |_| {});
    (0..=2_501).for_each(|id| customers.add(id, if id == 0 { "b" } else { "a" }, "well", None));
    let [large, _] = ["a", "b"].map(|tenant| customers.send(tenant, Some(1)));
    sleep(3 * SECOND).await;
    assert!(
        customers
            .database
            .lock()
            .find(large.id)
            .unwrap()
            .error
            .as_ref()
            .unwrap()
            .starts_with("too_many_endpoints: 2501")
    );
    assert_eq!(customers.arrivals.lock().unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_an_unreadable_tenant_delays_no_other_tenant() {
    let customers = Customers::new();
    let worker = start_calm(&customers, |relay| (relay.bounds.routings, relay.bounds.scan) = (20, 50));
    customers.add(1, "a", "well", None);
    customers.add(2, "b", "well", None);
    customers.database.lock().endpoints.unreadable_tenant = Some("a".to_owned());
    (0..100).for_each(|n| drop(customers.send("a", Some(n % 7))));
    // This one waits for its key, which must not keep the worker busy.
    customers.send("b", Some(0));
    for n in 1..=45 {
        customers.send("b", Some(7));
        sleep(2 * SECOND).await;
        assert_eq!((customers.arrivals.lock().unwrap().len(), worker.state().outbox_stall.is_some()), (n, false));
    }
    let polls = customers.database.polls.load(std::sync::atomic::Ordering::SeqCst);
    assert!(polls < 3_000 && worker.state().dispatcher.lookups[0].unreadable.is_some(), "{polls}");
    customers.database.lock().endpoints.unreadable_tenant = None;
    sleep(5 * SECOND).await;
    assert_eq!(
        (customers.arrivals.lock().unwrap().len(), worker.state().dispatcher.lookups[0].unreadable),
        (146, None)
    );
}
