//! One worker in trouble that chance hardly ever brings about.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, LaneSet, Uuid,
    message::State,
    pattern::Pattern,
    ports::{Delivery, Destination, Fence, lanes::Registration},
    retry::RetrySchedule,
    settings::RetryAfterScope,
};
use queuebox_engine::{
    config::{BreakerSettings, DeliverySettings, DestinationConfig, OutboxSettings, Rate, RelayConfig, Route},
    inbox::intake::AdmissionLimits,
    metrics::Metrics,
    outbox::SharedLimit,
    worker::{Seed, Worker, WorkerConfig, protocols::HealthOptions},
};
use rand::RngExt;
use tokio::time::{Instant, sleep};

use crate::{
    database::{Database, PAYLOAD, Row},
    faults::{Sabotage, Weather},
    limits::row,
    store::{Line, generator},
};

const LEASE: Duration = Duration::from_secs(6);

pub fn line(database: &Arc<Database>, weather: Weather) -> Line {
    // An odd seed has `onSent: Delete`.
    let seed = 2 * database.lines.fetch_add(1, Ordering::SeqCst) + 1;
    Line::new(database.clone(), weather, seed, Arc::default(), Arc::default(), Arc::default())
}

pub fn database() -> Arc<Database> {
    Database::new(64, Sabotage::None)
}

pub fn start(store: Line, destination: Option<Arc<dyn Destination>>) -> Worker {
    start_with(store, destination, |_| {})
}

pub fn start_with(
    store: Line,
    destination: Option<Arc<dyn Destination>>,
    change: impl FnOnce(&mut RelayConfig),
) -> Worker {
    start_with_health(store, destination, HealthOptions::default(), change)
}

pub fn start_with_health(
    store: Line,
    destination: Option<Arc<dyn Destination>>,
    health: HealthOptions,
    change: impl FnOnce(&mut RelayConfig),
) -> Worker {
    let config = config(destination, change);
    let seed = Seed { number: generator(&config.relay.worker_name).random(), now_us: store.database.now() };
    Worker::start_with(config, health, Arc::new(store), Arc::new(Metrics::new("sim").unwrap()), seed)
}

/// A worker without an inbox, whose only Destination is `east`.
pub fn config(destination: Option<Arc<dyn Destination>>, change: impl FnOnce(&mut RelayConfig)) -> WorkerConfig {
    let schedule = RetrySchedule {
        initial: Duration::from_millis(200),
        max: Duration::from_secs(2),
        retry_after_max: Duration::ZERO,
    };
    let destinations: BTreeMap<_, _> = destination
        .map(|port| DestinationConfig {
            port,
            settings: DeliverySettings {
                paused: false,
                max_in_flight: 16,
                is_adaptive: true,
                group_by: None,
                rate: None,
                schedule,
                retry_after_scope: Default::default(),
                holding: queuebox_core::settings::Holding::Nothing,
                max_age: None,
                header_templates: Vec::new(),
                breaker: None,
            },
            timeout: Duration::from_secs(30),
            header_names: Vec::new(),
            header_precedence: None,
            endpoints: None,
            batch: None,
            cloud_events: None,
            transform: None,
        })
        .map(|config| ("east".to_owned(), config))
        .into_iter()
        .collect();
    let route = |name: &String| Route {
        topics: vec![Pattern::parse("**").unwrap()],
        when: None,
        former_names: Default::default(),
        destinations: vec![name.clone()],
        transform: None,
        routing_key: None,
    };
    let mut relay = RelayConfig {
        relay_uid: "relay".to_owned(),
        config_version: "1/same".to_owned(),
        worker_name: "worker".to_owned(),
        outbox: OutboxSettings {
            lease: LEASE,
            poll_interval: Duration::from_millis(500),
            max_in_flight_bytes: 40 * PAYLOAD.len() as u64,
            ..OutboxSettings::default()
        },
        routes: destinations.keys().map(route).collect(),
        destinations,
        drain_timeout: Duration::from_secs(60),
        bounds: Default::default(),
    };
    change(&mut relay);
    crate::invariants::watch(&mut relay);
    WorkerConfig {
        relay: Arc::new(relay),
        forward: None,
        admissions: AdmissionLimits::default(),
        retention: Vec::new(),
        inbox_gauge_interval: Duration::from_secs(5),
        sources: Vec::new(),
        tracer: None,
    }
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_stands_still_makes_no_simulated_worker_busy() {
    let worker = start(line(&database(), Weather::CALM), None);
    sleep(Duration::from_secs(1)).await;
    std::thread::sleep(Duration::from_secs(5));
    for _ in 0..12 {
        sleep(Duration::from_secs(1)).await;
        assert!(!worker.state().dispatcher.is_busy);
    }
}

/// The paused clock moves only while every task waits: a loop that spins would keep this world from ending.
#[test]
fn relay_without_destinations_waits_for_events() {
    let (ended, end) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let worker = start(line(&database(), Weather::CALM), None);
            sleep(Duration::from_secs(10)).await;
            worker.abort();
        });
        ended.send(()).unwrap();
    });
    end.recv_timeout(Duration::from_secs(120)).expect("the worker never waits");
}

#[tokio::test(start_paused = true)]
async fn slow_read_of_lanes_does_not_delay_renewal() {
    let line = line(&database(), Weather::CALM);
    let stuck = line.stuck.clone();
    let worker = start(line, None);
    sleep(Duration::from_secs(1)).await;
    let registered = worker.state().lease.fence;
    assert!(registered.is_some());
    stuck.lock().unwrap().insert("ownership");
    sleep(3 * LEASE).await;
    stuck.lock().unwrap().clear();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(worker.state().lease.fence, registered);
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn lost_replies_to_a_registration_leave_one_worker() {
    let database = database();
    let calm = Arc::new(AtomicBool::new(false));
    let weather = Weather { lost_reply: 1.0, ..Weather::CALM };
    let worker = start(Line::new(database.clone(), weather, 1, calm.clone(), Arc::default(), Arc::default()), None);
    sleep(Duration::from_secs(3)).await;
    calm.store(true, Ordering::SeqCst);
    sleep(Duration::from_secs(3)).await;
    let workers: Vec<String> = database.ownership("outbox").workers.into_iter().map(|row| row.worker).collect();
    assert_eq!(workers, worker.state().lease.fence.map(|fence| fence.worker).as_slice());
    worker.abort();
}

/// As a `give` does whose reply was lost, and which the database carried out only after the next read of the lanes.
#[tokio::test(start_paused = true)]
async fn lane_that_moved_unnoticed_is_let_go() {
    let database = database();
    let worker = start(line(&database, Weather::CALM), None);
    sleep(Duration::from_secs(1)).await;
    let fence = worker.state().lease.fence.unwrap();
    let other = Fence { worker: "other".to_owned(), token: Uuid::from_u128(1) };
    let registration = Registration {
        fence: other.clone(),
        relay_uid: "relay".to_owned(),
        config: "1/same".to_owned(),
        health: String::new(),
        lease_ms: 60_000,
    };
    database.register(&registration);
    let half = LaneSet::first(32);
    assert_eq!(database.give(&fence, "outbox", half, Some("other")).unwrap(), half);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(worker.state().dispatcher.lanes, 32);
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn drained_lanes_are_handed_over_although_each_read_is_overdue() {
    let database = database();
    let start = |name: &str, round_trip| {
        let mut line = line(&database, Weather::CALM);
        line.set_round_trip(round_trip);
        start_with(line, receiver(), |relay| relay.worker_name = name.to_owned())
    };
    let first = start("first", Duration::from_millis(500));
    sleep(Duration::from_secs(10)).await;
    let second = start("second", Duration::from_millis(2));
    sleep(Duration::from_secs(10)).await;
    assert_eq!([&first, &second].map(|worker| worker.state().lease.lanes), [(32, 32); 2]);
    first.abort();
    second.abort();
}

/// Never answers; notes when it is given up.
struct Endless(Arc<Mutex<Option<Instant>>>);

struct GivenUp<'a>(&'a Mutex<Option<Instant>>);

impl Drop for GivenUp<'_> {
    fn drop(&mut self) {
        *self.0.lock().unwrap() = Some(Instant::now());
    }
}

#[async_trait]
impl Destination for Endless {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, _: Delivery) -> Result<(), Fault> {
        let _given_up = GivenUp(&self.0);
        std::future::pending().await
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn publish_ends_with_the_lease_during_a_stop() {
    let database = database();
    database.commit(vec![row(&database, "a.x".to_owned(), None)]);
    let line = line(&database, Weather::CALM);
    let stuck = line.stuck.clone();
    let given_up = Arc::default();
    let worker = start(line, Some(Arc::new(Endless(Arc::clone(&given_up)))));
    sleep(Duration::from_secs(1)).await;
    stuck.lock().unwrap().insert("renew");
    let asked_at = Instant::now();
    worker.stop(10 * LEASE).await;
    let given_up = given_up.lock().unwrap().expect("the message was published");
    assert!(given_up >= asked_at && given_up <= asked_at + LEASE, "{:?}", given_up - asked_at);
}

/// Takes a second for each message. Panics on the topic `panic` and at its first probe, and is not connected for the
/// topic `away` before that probe.
#[derive(Default)]
struct Receiver {
    was_probed: AtomicBool,
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        sleep(Duration::from_secs(1)).await;
        match delivery.topic.as_str() {
            "panic" => panic!("a bug"),
            "away" if !self.was_probed.load(Ordering::SeqCst) => Err(Fault::not_connected("away", "away")),
            _ => Ok(()),
        }
    }

    async fn probe(&self) -> Result<(), Fault> {
        assert!(self.was_probed.swap(true, Ordering::SeqCst), "a bug");
        Ok(())
    }
}

pub fn receiver() -> Option<Arc<dyn Destination>> {
    Some(Arc::new(Receiver::default()))
}

fn states(database: &Database) -> Vec<State> {
    database.lock().rows.values().map(|row| row.state).collect()
}

/// Asks for a pause of an hour in its responses to the first 12 requests, except the last, which it accepts.
#[derive(Default)]
struct Throttling(Mutex<u64>);

#[async_trait]
impl Destination for Throttling {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, _: Delivery) -> Result<(), Fault> {
        let number = {
            let mut requests = self.0.lock().unwrap();
            *requests += 1;
            *requests
        };
        sleep(Duration::from_millis(500 + number)).await;
        let slow_down =
            Fault::transient(FaultCode::Http(429), "slow down").tripping().after(Duration::from_secs(3_600));
        if number < 12 { Err(slow_down) } else { Ok(()) }
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_holds_the_message_or_the_whole_destination() {
    for (scope, requests) in [(RetryAfterScope::Message, 13), (RetryAfterScope::Destination, 12)] {
        let (database, receiver) = (database(), Arc::new(Throttling::default()));
        database.commit((0..12).map(|_| row(&database, "a".to_owned(), None)).collect());
        let worker = start_with(line(&database, Weather::CALM), Some(receiver.clone()), |relay| {
            let east = relay.destinations.get_mut("east").unwrap();
            (east.settings.retry_after_scope, east.settings.schedule.retry_after_max) =
                (scope, Duration::from_secs(60));
            east.settings.breaker = Some(BreakerSettings::default());
        });
        sleep(Duration::from_secs(5)).await;
        database.commit(vec![row(&database, "a".to_owned(), None)]);
        sleep(Duration::from_secs(50)).await;
        assert_eq!(*receiver.0.lock().unwrap(), requests, "{scope:?}");
        let state = worker.state().dispatcher.destinations[0].clone();
        assert_eq!((state.throttled_until.is_some(), state.breaker), (scope == RetryAfterScope::Destination, 0));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(states(&database), [State::Sent; 13], "{scope:?}");
        assert_eq!(worker.state().dispatcher.destinations[0].held_because, None);
        worker.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn panicking_publish_fails_alone() {
    let database = database();
    database
        .commit(["panic", "away", "good"].map(|topic| row(&database, topic.to_owned(), Some("k".to_owned()))).into());
    let worker = start(line(&database, Weather::CALM), receiver());
    sleep(Duration::from_secs(120)).await;
    assert_eq!(states(&database), [State::Dead, State::Sent, State::Sent]);
    assert!(database.lock().rows.values().any(|row| row.error.as_ref().is_some_and(|why| why.contains("panicked"))));
    worker.abort();
}

/// The edit keeps the row from becoming a dead letter, so it is still the first of its key.
#[tokio::test(start_paused = true)]
async fn row_that_is_edited_during_its_last_attempt_holds_its_key() {
    let database = database();
    let [failing, next] = ["panic", "good"].map(|topic| row(&database, topic.to_owned(), Some("k".to_owned())));
    let id = failing.id;
    database.commit(vec![Row { attempt: 1, max_attempts: Some(2), ..failing }, next]);
    let worker = start(line(&database, Weather::CALM), receiver());
    sleep(Duration::from_millis(500)).await;
    assert_eq!(worker.state().dispatcher.destinations[0].in_flight, 1);
    database.lock().find(id).unwrap().scheduled_at += 30_000_000;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(states(&database), [State::Pending; 2]);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(states(&database), [State::Dead, State::Sent]);
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn slow_destination_keeps_no_more_payloads_than_fit_into_memory() {
    let database = database();
    database.commit((0..400).map(|key| row(&database, "a.x".to_owned(), Some(key.to_string()))).collect());
    let worker = start(line(&database, Weather::CALM), receiver());
    for _ in 0..60 {
        sleep(Duration::from_secs(1)).await;
        let east = &worker.state().dispatcher.destinations[0];
        assert!(east.queued + east.in_flight as usize <= 40, "{east:?}");
    }
    assert_eq!(states(&database), [State::Sent; 400]);
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn row_that_is_claimed_during_a_stop_is_released() {
    let database = database();
    database.commit(vec![Row { crashes: 1, ..row(&database, "a.x".to_owned(), None) }]);
    let line = line(&database, Weather::CALM);
    let stuck = line.stuck.clone();
    stuck.lock().unwrap().insert("claim");
    let worker = start(line, receiver());
    sleep(Duration::from_secs(1)).await;
    tokio::join!(worker.stop(LEASE), async {
        sleep(Duration::from_secs(1)).await;
        stuck.lock().unwrap().clear();
    });
    assert_eq!(states(&database), [State::Pending]);
}

#[tokio::test(start_paused = true)]
async fn outcome_that_is_refused_during_a_stop_does_not_delay_it() {
    let database = database();
    database.commit(vec![row(&database, "a.x".to_owned(), None)]);
    let worker = start(line(&database, Weather { refused: 100, ..Weather::CALM }), receiver());
    sleep(Duration::from_millis(500)).await;
    let asked_at = Instant::now();
    worker.stop(10 * LEASE).await;
    assert!(asked_at.elapsed() < LEASE, "{:?}", asked_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn many_refused_rows_are_reported_and_stop_no_later_ones() {
    let database = database();
    let with_id = |id| Row { id: Uuid::from_u128(id), ..row(&database, "a.x".to_owned(), None) };
    // The trigger refuses each id that is a multiple of 100.
    database.commit((1..=100).map(|number| with_id(number * 100)).collect());
    let worker = start(line(&database, Weather { refused: 1, ..Weather::CALM }), receiver());
    sleep(Duration::from_secs(120)).await;
    database.commit(vec![with_id(1)]);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(states(&database).last(), Some(&State::Sent));
    assert!(worker.state().dispatcher.failing.is_some_and(|why| why.whole().contains("a trigger refuses")));
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn messages_without_a_route_are_counted_for_a_minute() {
    let database = database();
    let worker = start(line(&database, Weather::CALM), None);
    for (new, counted) in [(2, 2), (1, 3), (0, 1), (0, 0)] {
        database.commit((0..new).map(|_| row(&database, "a.x".to_owned(), None)).collect());
        sleep(Duration::from_secs(25)).await;
        assert_eq!(worker.state().dispatcher.no_route_per_minute, counted);
    }
    worker.abort();
}

/// Neither the scan for new rows nor the one for late commits reaches back this far.
#[tokio::test(start_paused = true)]
async fn idle_worker_finds_the_row_of_a_long_transaction() {
    let database = database();
    let [slow, quick] = [(); 2].map(|()| row(&database, "a.x".to_owned(), None));
    database.commit(vec![quick]);
    let worker = start(line(&database, Weather::CALM), receiver());
    sleep(Duration::from_secs(60)).await;
    database.commit(vec![slow]);
    sleep(Duration::from_secs(10)).await;
    assert_eq!(states(&database), [State::Sent; 2]);
    worker.abort();
}

mod thorough {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn messages_behind_a_limit_that_all_workers_share_are_not_startable() {
        let rate = Rate { per_second: 2.0, burst: 1 };
        for (rate, per_worker, limit) in
            [(None, 100, Some(SharedLimit::MaxInFlight)), (Some(rate), 100, Some(SharedLimit::Rate)), (None, 4, None)]
        {
            let database = database();
            database.commit((0..400).map(|key| row(&database, "a.x".to_owned(), Some(key.to_string()))).collect());
            let worker = start_with(line(&database, Weather::CALM), receiver(), |relay| {
                relay.outbox.max_in_flight = per_worker;
                relay.destinations.get_mut("east").unwrap().settings.rate = rate;
            });
            sleep(Duration::from_secs(2)).await;
            // Less than a window of the processor's usage, which real time would decide.
            for _ in 0..20 {
                sleep(Duration::from_millis(130)).await;
                let state = worker.state().dispatcher.clone();
                assert_eq!(
                    (state.destinations[0].limited_by, state.first_free_row.is_none()),
                    (limit, limit.is_some())
                );
            }
            sleep(Duration::from_secs(220)).await;
            assert_eq!(worker.state().dispatcher.destinations[0].limited_by, None, "nothing waits any more");
            worker.abort();
        }
    }
}
