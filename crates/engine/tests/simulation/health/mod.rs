//! Workers whose ways to the receiver differ, in generated worlds: quiet and busy ones, with and without messages that
//! the receiver refuses. All times have their defaults. `QUEUEBOX_HEALTH_WORLDS=200` runs more of them.

mod changes;
mod lanes;
mod registrations;
mod rollouts;
mod takeovers;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Signal,
    message::State,
    pattern::Pattern,
    ports::{Delivery, Destination},
    retry::RetrySchedule,
};
use queuebox_engine::{
    config::{BreakerSettings, DestinationConfig, OutboxSettings},
    lease::{HealthState, RolloutState},
    worker::{Worker, protocols::HealthOptions},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use crate::{
    database::{Database, Row},
    faults::Weather,
    limits::row,
    tiers::{Tier, setting},
    worker::{database, line, start_with_health},
};

const SECOND: Duration = Duration::from_secs(1);
/// The receiver refuses messages of this topic, whichever worker sends them.
const BAD: &str = "order.bad";
const FORBIDDEN: &str = "order.forbidden";

/// What becomes of the requests of one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Open,
    ClosedPort,
    DropsPackets,
    Status(u16),
    /// Each request fails after three seconds, in a way that opens no breaker.
    FailsSlowly,
    /// It connects, and each request times out.
    Hangs,
    /// Each request succeeds after this many seconds.
    Slow(u32),
}

struct Receiver {
    way: Mutex<Way>,
    /// How many messages of this worker have failed, and how many of its connections.
    failures: AtomicUsize,
    /// The last message of each key, from any worker.
    arrived: Arc<Mutex<BTreeMap<String, u128>>>,
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.probe().await?;
        let way = *self.way.lock().unwrap();
        if let Way::Slow(seconds) = way {
            sleep(seconds * SECOND).await;
        }
        if *self.way.lock().unwrap() == Way::Hangs {
            sleep(30 * SECOND).await;
            return Err(Fault::ambiguous(FaultCode::Timeout, "no response").with_signal(Signal::TimedOut));
        }
        if *self.way.lock().unwrap() == Way::FailsSlowly {
            sleep(3 * SECOND).await;
            return Err(Fault::transient("slow", "refused"));
        }
        let status = match *self.way.lock().unwrap() {
            Way::Status(status) => status,
            _ if delivery.topic == BAD => 500,
            _ if delivery.topic == FORBIDDEN => 403,
            _ => {
                let before = self.arrived.lock().unwrap().insert(delivery.key.unwrap(), delivery.id.as_u128());
                assert!(before < Some(delivery.id.as_u128()), "a message came twice or out of order");
                return Ok(());
            }
        };
        self.failures.fetch_add(1, Ordering::SeqCst);
        Err(Fault::transient("status", "refused").judged_by_status(status, true))
    }

    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        for delivery in deliveries {
            self.publish(delivery).await.map_err(|fault| Fault {
                code: FaultCode::Http(500),
                status: Some(500),
                ..fault
            })?;
        }
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        let way = *self.way.lock().unwrap();
        sleep(if way == Way::DropsPackets { 10 * SECOND } else { SECOND / 50 }).await;
        let connects = !matches!(way, Way::ClosedPort | Way::DropsPackets);
        self.failures.fetch_add(usize::from(!connects), Ordering::SeqCst);
        if connects { Ok(()) } else { Err(Fault::not_connected(FaultCode::Connect, "no connection")) }
    }
}

struct Pod {
    worker: Worker,
    receiver: Arc<Receiver>,
}

impl Pod {
    fn set(&self, way: Way) {
        *self.receiver.way.lock().unwrap() = way;
    }

    /// Three failures are the fewest that the workers compare.
    fn has_failed_repeatedly(&self) -> bool {
        self.receiver.failures.load(Ordering::SeqCst) >= 3
    }

    fn lanes(&self) -> u32 {
        self.worker.state().lease.lanes.0
    }

    fn health(&self) -> HealthState {
        self.worker.state().lease.health
    }

    fn is_ready(&self) -> bool {
        self.health().rollout == RolloutState::Admitted
    }

    fn is_blocked(&self) -> bool {
        matches!(self.health().rollout, RolloutState::Blocked(_))
    }
}

struct World {
    rng: StdRng,
    database: Arc<Database>,
    arrived: Arc<Mutex<BTreeMap<String, u128>>>,
    messages_per_second: f64,
    share_of_bad: f64,
    /// The route of the workers that start from now on.
    route: &'static str,
    /// Their other settings.
    settings: fn(&mut DestinationConfig),
    /// How long each of their statements takes, if the database is slow.
    round_trip: Option<Duration>,
    /// Most tests bring about the situation of their promise. One that leaves it to chance says here whether it arose.
    has_judged: bool,
}

/// Runs worlds until enough of them have judged a promise. The last line of the output names one that has failed.
fn in_worlds(tier: Tier, promise: impl AsyncFn(&mut World)) {
    if let Some(seed) = setting("QUEUEBOX_SEED") {
        in_world(seed, &promise);
        return;
    }
    let (first, wanted) = match tier {
        Tier::Quick => (6_000, 1),
        Tier::Full => (1_000, 150),
        Tier::Thorough => (0, setting("QUEUEBOX_HEALTH_WORLDS").unwrap_or(11) as usize),
    };
    let judged = (first..).take(wanted * 3).filter(|seed| in_world(*seed, &promise)).take(wanted).count();
    assert_eq!(judged, wanted, "too few worlds have judged the promise");
}

/// Returns whether the world has judged the promise.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn in_world(seed: u64, promise: &impl AsyncFn(&mut World)) -> bool {
    let (messages_per_second, share_of_bad) = ([5.0, 2.0, 0.05][seed as usize % 3], [0.0, 0.1][seed as usize % 2]);
    println!("QUEUEBOX_SEED={seed}: {messages_per_second} messages a second, {share_of_bad} of them bad");
    let (rng, database, arrived) = (StdRng::seed_from_u64(seed), database(), Arc::default());
    let mut world = World {
        rng,
        database,
        arrived,
        messages_per_second,
        share_of_bad,
        route: "**",
        settings: |_| {},
        round_trip: None,
        has_judged: true,
    };
    promise(&mut world).await;
    world.has_judged
}

impl World {
    fn start(&mut self, template: &str, way: Way) -> Pod {
        let receiver = Arc::new(Receiver { way: Mutex::new(way), failures: 0.into(), arrived: self.arrived.clone() });
        let health =
            HealthOptions { template: Some(template.to_owned()), is_candidate: true, ..HealthOptions::default() };
        let mut line = line(&self.database, Weather { lists_writers: true, ..Weather::CALM });
        if let Some(round_trip) = self.round_trip {
            line.set_round_trip(round_trip);
        }
        let worker = start_with_health(line, Some(receiver.clone()), health, |relay| {
            relay.worker_name = format!("{}-{template}", self.rng.random::<u32>());
            relay.outbox = OutboxSettings { poll_interval: SECOND / 2, ..OutboxSettings::default() };
            relay.routes[0].topics = vec![Pattern::parse(self.route).unwrap()];
            let east = relay.destinations.get_mut("east").unwrap();
            (east.settings.max_in_flight, east.settings.schedule) = (64, RetrySchedule::default());
            east.settings.breaker = Some(BreakerSettings::default());
            (self.settings)(east);
        });
        Pod { worker, receiver }
    }

    /// Starts `least` workers or one more, and lets them deliver for a while.
    async fn running(&mut self, least: usize) -> Vec<Pod> {
        let pods = (0..self.rng.random_range(least..=least + 1)).map(|_| self.start("old", Way::Open)).collect();
        sleep(3 * SECOND).await;
        self.insert(40);
        let seconds = self.rng.random_range(5..20);
        self.pass(seconds).await;
        pods
    }

    fn any<T: Copy + std::fmt::Debug>(&mut self, choices: &[T]) -> T {
        let choice = choices[self.rng.random_range(0..choices.len())];
        println!("  {choice:?}");
        choice
    }

    fn any_fault(&mut self) -> Way {
        self.any(&[Way::ClosedPort, Way::DropsPackets, Way::Status(404), Way::Status(502)])
    }

    fn is_quiet(&self) -> bool {
        self.messages_per_second < 1.0
    }

    fn insert(&mut self, count: usize) {
        for _ in 0..count {
            let topic = if self.rng.random_bool(self.share_of_bad) { BAD } else { "order.good" };
            let key = format!("{}-{topic}", self.rng.random_range(0..500));
            self.database.commit(vec![row(&self.database, topic.to_owned(), Some(key))]);
        }
    }

    /// Lets messages come until `holds`, for at most this many seconds. Returns whether it held.
    async fn within(&mut self, seconds: u32, holds: impl Fn(&Self) -> bool) -> bool {
        for _ in 0..seconds * 5 {
            let comes = self.rng.random_bool(self.messages_per_second / 5.0);
            self.insert(comes.into());
            sleep(SECOND / 5).await;
            // Like retention, this keeps the parents of waiting copies.
            let waiting = |row: &Row| row.parent_id.filter(|_| row.state != State::Sent);
            let parents = BTreeSet::from_iter(self.database.lock().rows.values().filter_map(waiting));
            self.database.lock().rows.retain(|_, row| {
                // The engine turns the panic of a receiver into a failed attempt.
                assert!(!row.error.as_ref().is_some_and(|it| it.contains("panicked")), "the order is broken");
                assert_ne!(row.state, State::Dead);
                row.state != State::Sent || parents.contains(&row.id)
            });
            if holds(self) {
                return true;
            }
        }
        false
    }

    async fn pass(&mut self, seconds: u32) {
        self.within(seconds, |_| false).await;
    }

    fn has_delivered_all(&self) -> bool {
        self.database.lock().rows.values().all(|row| row.topic == BAD)
    }

    /// How often lanes of the outbox have changed their owner.
    fn moves(&self) -> i64 {
        self.database.ownership("outbox").lanes.iter().map(|lane| lane.term).sum()
    }
}
