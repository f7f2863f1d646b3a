//! Three weeks of customers who break and repair their endpoints, while workers are killed and lose their network.
//!
//! The promises:
//! - **Endings:** each row says truthfully how it has ended.
//! - **Our fault:** an outage of workers is reported, uses up no attempts, and moves lanes. Dead customers cause none.
//! - **Disabling:** only an endpoint that kept failing is disabled.
//! - **Recovery:** a replay sends what a disabled endpoint has missed, and a repaired one waits for no back-off.
//!
//! The settings are the defaults, but an hour has ten seconds. `QUEUEBOX_ENDPOINT_WEEKS=2..20` runs other seeds.

use std::{collections::BTreeSet, ops::Range, sync::Arc, time::Duration};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Signal,
    ending::NO_SUBSCRIBER,
    message::{DROPPED, DeadCode, State},
    ports::{Delivery, Destination, endpoints::Endpoint},
};
use queuebox_engine::{config::DestinationConfig, outbox::copies::message_id, worker::Worker};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep};

use super::{Customers, SECOND};
use crate::{database::Row, faults::Weather, store::Line};

const HOUR: Duration = Duration::from_secs(10);
/// Times are in hours.
const DAY: u32 = 24;
const END: u32 = 21 * DAY;

/// Each customer is a tenant with one endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Customer {
    Healthy,
    /// It refuses its first two messages, and all of its messages have one key.
    Blocked,
    /// It refuses its first message, and accepts those of other keys.
    Picky,
    /// It fails until its two messages are dead, gets none for a long time, and then fails once.
    Quiet,
    /// It fails for a while on the first two days.
    Repaired,
    /// Its host is unreachable until it gets a new URL.
    Moved,
    /// Its host is unreachable until some days after it was disabled.
    Dead,
    /// The same, but it responds with errors.
    Broken,
    /// It subscribes to nothing.
    Deaf,
}
use Customer::{Blocked, Broken, Dead, Deaf, Healthy, Moved, Picky, Quiet, Repaired};

const CUSTOMERS: [Customer; 11] = [Healthy, Blocked, Picky, Quiet, Repaired, Moved, Dead, Dead, Dead, Broken, Deaf];

#[derive(Clone)]
struct World {
    seed: u64,
    customers: Arc<Customers>,
    began: Instant,
    repaired_at: u32,
    /// When the first worker has no network.
    outage: Range<u32>,
    has_second_worker: bool,
}

/// The way from one worker to the customers.
struct Network {
    world: World,
    can_fail: bool,
}

fn customer_of(row: &Row) -> Customer {
    CUSTOMERS[row.topic.parse::<usize>().unwrap()]
}

#[async_trait]
impl Destination for Network {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, _: Delivery) -> Result<(), Fault> {
        unreachable!("it has endpoints")
    }

    async fn publish_to(&self, endpoint: &Endpoint, delivery: Delivery) -> Result<u16, Fault> {
        let (world, hour) = (&self.world, self.world.hour());
        world.customers.judge(endpoint, &delivery);
        if self.reaches(&endpoint.url).await == Some(false) {
            return Err(Fault::transient(FaultCode::Connect, "no connection").tripping());
        }
        let row = world.customers.database.lock().find(delivery.id).unwrap().clone();
        // In each of the first two hours, every customer gets a message.
        let round = usize::try_from(row.sequence - 1).unwrap() / CUSTOMERS.len();
        let fails = match customer_of(&row) {
            customer @ (Blocked | Picky) if round <= usize::from(customer == Blocked) => {
                return Err(Fault::transient(FaultCode::Http(422), "no").with_signal(Signal::Rejected(422)));
            }
            Quiet => round < 2 || delivery.attempt == 0,
            Repaired => hour < world.repaired_at,
            Broken => endpoint.url.ends_with("Broken"),
            _ => false,
        };
        if fails {
            return Err(Fault::transient(FaultCode::Http(500), "no").tripping());
        }
        world.customers.arrive(&endpoint.id, &delivery);
        Ok(200)
    }

    async fn reaches(&self, url: &str) -> Option<bool> {
        sleep(SECOND / 50).await;
        let is_cut_off = self.can_fail && self.world.outage.contains(&self.world.hour());
        Some(!is_cut_off && !url.ends_with("Dead") && !url.ends_with("Moved"))
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

impl World {
    fn hour(&self) -> u32 {
        (self.began.elapsed().as_secs() / HOUR.as_secs()).try_into().unwrap()
    }

    fn start(&self, can_fail: bool, rng: &mut StdRng) -> Worker {
        let weather = Weather { lost_request: 0.005, lost_reply: 0.005, lists_writers: true, ..Weather::CALM };
        let line = Line::new(
            self.customers.database.clone(),
            weather,
            rng.random(),
            Arc::default(),
            Arc::default(),
            Arc::default(),
        );
        self.customers.start(line, rng.random(), 5 * DAY * HOUR, |relay| {
            let west = DestinationConfig { endpoints: None, ..relay.destinations["east"].clone() };
            let east = relay.destinations.get_mut("east").unwrap();
            east.port = Arc::new(Network { world: self.clone(), can_fail });
            (east.settings.schedule.initial, east.settings.schedule.max, east.settings.max_age) =
                (HOUR / 720, 6 * HOUR, Some(END * HOUR));
            Arc::make_mut(east.endpoints.as_mut().unwrap()).max_attempts = 24;
            if self.seed % 3 == 1 {
                relay.destinations.insert("west".to_owned(), west);
                relay.routes[0].destinations.push("west".to_owned());
            }
        })
    }

    fn copies(&self, id: usize, state: State) -> Vec<Row> {
        let (tables, to) = (self.customers.database.lock(), Some(format!("east/{id}")));
        tables.rows.values().filter(|row| row.state == state && row.destination == to).cloned().collect()
    }

    /// What a customer does in this hour. Returns its new message.
    fn act(&self, id: usize, rng: &mut StdRng) -> Option<Row> {
        let (customer, hour, database) = (CUSTOMERS[id], self.hour(), &self.customers.database);
        let disabled_at = database.lock().endpoints.disabled_at.get(&id.to_string()).copied();
        let comes_back = disabled_at.is_some_and(|at| (3 * DAY * HOUR..(3 * DAY + 1) * HOUR).contains(&at.elapsed()));
        if comes_back || (customer == Moved && hour == self.repaired_at) {
            let url = format!("https://new{id}/");
            database.lock().endpoints.change(&id.to_string(), |it| Some(Endpoint { url, disabled_for: None, ..it }));
        }
        // The replay waits an hour for the copies that were just becoming dead letters.
        if disabled_at.is_some_and(|at| at.elapsed() > (3 * DAY + 1) * HOUR) {
            for row in self.copies(id, State::Dead) {
                let replayed =
                    Row { state: State::Pending, attempt: 0, scheduled_at: database.now(), error: None, ..row };
                *database.lock().find(row.id).unwrap() = replayed;
            }
        }
        let sends = match customer {
            Quiet => hour == END - 2 * DAY,
            Repaired if hour == self.repaired_at => true,
            _ => hour < END - DAY && rng.random_ratio(1, 12),
        };
        let key =
            if customer == Blocked { Some(0) } else { Some(rng.random_range(1..1_000)).filter(|key| key % 4 > 0) };
        (sends || hour < 2).then(|| self.customers.send(&id.to_string(), key))
    }

    fn judge_hour(&self, workers: &[Worker]) {
        let (hour, now) = (self.hour(), self.customers.database.now());
        let at = format!("seed {}, hour {hour}, outage {:?}", self.seed, self.outage);
        let held_because = workers[0].state().dispatcher.destinations[0].held_because.clone();
        if !(self.outage.start..self.outage.end + 3).contains(&hour) {
            // The connection to the database breaks now and then, which is no matter of customers.
            let held_because = held_because.filter(|it| !it.contains("cannot read the endpoints"));
            assert_eq!(held_because, None, "OUR FAULT: customers hold the Destination: {at}");
        } else if hour == self.outage.start + 2 * DAY {
            assert!(held_because.is_some(), "OUR FAULT: the outage is not reported: {at}");
            let has_lanes = workers[0].state().dispatcher.lanes > 0;
            assert_eq!(has_lanes, !self.has_second_worker, "OUR FAULT: lanes: {at}");
        }
        // A new URL is noticed within 30 seconds, and an open breaker probes within 10.
        for (id, customer) in CUSTOMERS.iter().enumerate() {
            if [(Repaired, self.repaired_at + 2), (Moved, self.repaired_at + 4)].contains(&(*customer, hour)) {
                let waiting = self.copies(id, State::Pending).into_iter().find(|row| row.scheduled_at > now);
                assert!(waiting.is_none(), "RECOVERY: {customer:?} has {waiting:?}: {at}");
            }
            if *customer == Picky && hour == 2 * DAY {
                assert!(self.copies(id, State::Dead).is_empty(), "RECOVERY: successes have used up the attempts: {at}");
            }
        }
    }

    fn judge_end(&self, messages: &[Row]) {
        let (seed, tables) = (self.seed, self.customers.database.lock());
        assert!(tables.breaches.is_empty(), "seed {seed}: {:?}", tables.breaches);
        for (id, customer) in CUSTOMERS.iter().enumerate() {
            let after = tables.endpoints.disabled_at.get(&id.to_string()).map(|at| *at - self.began);
            // Of an outage, at most one back-off counts.
            let earliest = 5 * DAY + if self.has_second_worker { 0 } else { self.outage.end - self.outage.start - 7 };
            let expected = matches!(customer, Dead | Broken).then_some(true);
            assert_eq!(
                after.map(|it| it >= earliest * HOUR),
                expected,
                "DISABLING: seed {seed}, {customer:?}, {after:?}"
            );
        }
        let arrivals = self.customers.arrivals.lock().unwrap();
        let delivered: BTreeSet<_> = arrivals.iter().map(|it| it.row.id).collect();
        let parents: BTreeSet<_> = tables.rows.values().filter_map(|row| row.parent_id).collect();
        for row in tables.rows.values() {
            let is_true = match (row.state, row.destination.as_deref()) {
                (State::Sent, None) => parents.contains(&row.id),
                (State::Sent, Some(DROPPED | "east")) => {
                    customer_of(row) == Deaf && row.error.as_deref() == Some(NO_SUBSCRIBER)
                }
                (State::Sent, _) => delivered.contains(&message_id(row.id, row.parent_id)),
                (state, _) => state == State::Dead && row.error.as_deref().and_then(DeadCode::of).is_some(),
            };
            assert!(is_true, "ENDINGS: seed {seed}, {row:?}");
            // A response from just before an outage still speaks for the network in its first two seconds.
            let is_at_onset = Duration::from_micros((row.created_at - messages[0].created_at).unsigned_abs())
                .abs_diff(self.outage.start * HOUR)
                < 2 * SECOND;
            assert!(customer_of(row) != Healthy || row.attempt == 0 || is_at_onset, "OUR FAULT: seed {seed}, {row:?}");
        }
        let without_subscriber = tables.rows.values().filter(|row| row.error.as_deref() == Some(NO_SUBSCRIBER));
        let unwanted = messages.iter().filter(|row| customer_of(row) == Deaf);
        assert_eq!(without_subscriber.count(), unwanted.count(), "ENDINGS: seed {seed}");
        let arrived: BTreeSet<_> =
            arrivals.iter().filter(|it| !it.endpoint.is_empty()).map(|it| it.row.sequence).collect();
        let missed = messages.iter().filter(|row| !arrived.contains(&row.sequence)).map(customer_of);
        let missed: Vec<_> = missed.filter(|customer| *customer != Deaf).collect();
        assert_eq!(missed, [Blocked, Picky, Quiet, Blocked, Quiet], "RECOVERY: seed {seed}");
    }
}

async fn run(seed: u64) {
    let (customers, rng) = (Customers::new(), &mut StdRng::seed_from_u64(seed));
    for (id, customer) in CUSTOMERS.iter().enumerate() {
        customers.add(
            id,
            &id.to_string(),
            &format!("https://host{id}/{customer:?}"),
            (*customer == Deaf).then_some(""),
        );
    }
    let outage_at = rng.random_range(2 * DAY..4 * DAY);
    let world = World {
        seed,
        customers,
        began: Instant::now(),
        repaired_at: rng.random_range(12..36),
        outage: outage_at..outage_at + rng.random_range(3 * DAY..7 * DAY),
        has_second_worker: seed % 2 == 1,
    };
    let mut workers: Vec<_> = (0..=usize::from(world.has_second_worker)).map(|n| world.start(n == 0, rng)).collect();
    let mut messages = Vec::new();
    for hour in 0..END {
        messages.extend((0..CUSTOMERS.len()).filter_map(|id| world.act(id, rng)));
        if hour > outage_at + 2 * DAY && hour < END - DAY && rng.random_ratio(1, 3 * DAY) {
            let n = rng.random_range(0..workers.len());
            std::mem::replace(&mut workers[n], world.start(n == 0, rng)).abort();
        }
        sleep(HOUR).await;
        world.judge_hour(&workers);
    }
    workers.into_iter().for_each(Worker::abort);
    world.judge_end(&messages);
}

mod thorough {
    #[tokio::test(start_paused = true)]
    async fn no_message_ends_in_silence() {
        super::run(0).await;
    }
}

mod full {
    #[test]
    fn no_message_ends_in_silence_in_further_worlds() {
        let seeds = std::env::var("QUEUEBOX_ENDPOINT_WEEKS").unwrap_or_else(|_| "1..3".to_owned());
        let (first, end) = seeds.split_once("..").unwrap();
        for seed in first.parse::<u64>().unwrap()..end.parse().unwrap() {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            runtime.unwrap().block_on(super::run(seed));
        }
    }
}
