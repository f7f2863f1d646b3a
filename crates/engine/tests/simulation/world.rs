//! A world: producers, workers, receivers and trouble, all from one seed.

mod dead_letters;
mod failover;
pub mod inbox;
mod oracle;
mod receiver;
mod renames;
mod replays;
mod route_changes;
mod situations;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use queuebox_core::{Uuid, message::State, pattern::Pattern, ports::Store, retry::RetrySchedule, settings::Holding};
use queuebox_engine::{
    config::{Bounds, BreakerSettings, DeliverySettings, DestinationConfig, OutboxSettings, RelayConfig, Route},
    inbox::intake::AdmissionLimits,
    metrics::Metrics,
    worker::{Seed, Worker, WorkerConfig},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{sync::mpsc, time::Instant};

pub use self::situations::Situation;
use self::{oracle::judge, receiver::Receiver};
use crate::{
    database::{Database, PAYLOAD, Row},
    faults::{Sabotage, Weather},
    store::{Ahead, Line},
};

/// A topic that no route takes.
const NO_ROUTE: &str = "none.x";
const MAX_AGE: Duration = Duration::from_secs(4);
const LEASE: Duration = Duration::from_secs(6);
/// Every worker knows of a pause by then.
const PAUSED_WITHIN: Duration = Duration::from_secs(1);

/// What a world is made of.
#[derive(Debug, Clone, Copy)]
pub struct Plan {
    pub seed: u64,
    pub workers: usize,
    pub messages: usize,
    pub keys: u32,
    pub lanes: u8,
    pub fan_out: bool,
    pub batch_size: u32,
    pub max_in_flight: u32,
    /// `maxInFlightBytes`, in payloads.
    pub payloads_in_memory: u32,
    pub bounds: Bounds,
    pub max_crashes: i32,
    pub weather: Weather,
    pub sabotage: Sabotage,
}

#[derive(Debug, Clone)]
struct Arrival {
    /// Of the row.
    id: Uuid,
    sent_as: Uuid,
    topic: String,
    destination: &'static str,
    key: Option<String>,
    /// Since the world began, as in the trace.
    at: Duration,
}

#[derive(Default)]
struct Log {
    arrivals: Vec<Arrival>,
    requests: HashMap<Uuid, u32>,
    /// Workers that send a message of this key to this destination now.
    in_flight: HashMap<(String, &'static str), Vec<usize>>,
    overlaps: Vec<String>,
    trace: Vec<String>,
}

pub struct World {
    plan: Plan,
    pub database: Arc<Database>,
    log: Mutex<Log>,
    situations: Mutex<BTreeSet<Situation>>,
    calm: Arc<AtomicBool>,
    /// The destinations of `a.*` for workers that start from now on, if the route was changed.
    changed_route: Mutex<Option<&'static [&'static str]>>,
    /// Destinations that cannot be reached until then.
    away: Mutex<HashMap<&'static str, Instant>>,
    began: Instant,
    replayed: Mutex<HashSet<Uuid>>,
    /// Rows that were scheduled for later, or whose time was moved: later ones of their key need not wait for them.
    scheduled: Mutex<HashSet<Uuid>>,
    /// Rows that were deleted manually.
    deleted: Mutex<Vec<Row>>,
    /// Messages that kill their worker.
    poison_messages: Mutex<HashSet<Uuid>>,
    /// Numbers of workers that were killed by a message.
    victims: mpsc::UnboundedSender<usize>,
}

impl World {
    fn trace(&self, text: impl FnOnce() -> String) {
        let at = self.began.elapsed();
        self.log.lock().unwrap().trace.push(format!("{:>9.4} {}", at.as_secs_f64(), text()));
    }

    fn is_calm(&self) -> bool {
        self.calm.load(Ordering::SeqCst)
    }
}

pub fn short(id: Uuid) -> String {
    id.simple().to_string()[24..].to_owned()
}

pub struct Process {
    number: usize,
    pub worker: Worker,
    dead: Arc<AtomicBool>,
}

pub fn start(world: &Arc<World>, number: usize, incarnation: u64) -> Process {
    let seed = world.plan.seed.wrapping_mul(1_000_003).wrapping_add(number as u64 * 101 + incarnation * 10_007);
    let dead = Arc::new(AtomicBool::new(false));
    let ahead = Ahead::default();
    let line =
        Line::new(world.database.clone(), world.plan.weather, seed, world.calm.clone(), dead.clone(), ahead.clone());
    let store: Arc<dyn Store> = Arc::new(line);
    let destination = |name: &'static str, breaker| {
        let port = Receiver {
            name,
            worker: number,
            world: world.clone(),
            rng: Mutex::new(StdRng::seed_from_u64(seed ^ name.len() as u64)),
            dead: dead.clone(),
            ahead: ahead.clone(),
        };
        let config = DestinationConfig {
            port: Arc::new(port),
            settings: DeliverySettings {
                paused: false,
                max_in_flight: world.plan.max_in_flight.div_ceil(2),
                is_adaptive: true,
                group_by: crate::flow::group_by_of(world.plan.seed),
                rate: None,
                schedule: RetrySchedule {
                    initial: Duration::from_millis(200),
                    max: Duration::from_secs(2),
                    retry_after_max: Duration::ZERO,
                },
                breaker,
                retry_after_scope: Default::default(),
                holding: if world.plan.weather.dead_letters > 0.0 { Holding::Everything } else { Holding::Nothing },
                max_age: (world.plan.weather.expiry && name == "south").then_some(MAX_AGE),
                header_templates: Vec::new(),
            },
            timeout: Duration::from_secs(8),
            cloud_events: None,
            header_names: Vec::new(),
            header_precedence: None,
            endpoints: None,
            batch: crate::batches::of_world(world.plan.seed),
            transform: None,
        };
        (name.to_owned(), config)
    };
    let route = |topic: &str, destinations: &[&str]| Route {
        topics: vec![Pattern::parse(topic).unwrap()],
        when: None,
        former_names: Default::default(),
        destinations: destinations.iter().map(|name| (*name).to_owned()).collect(),
        transform: None,
        routing_key: None,
    };
    let breaker = BreakerSettings { failures: 5, open_for: Duration::from_secs(1), ..BreakerSettings::default() };
    let changed_route = *world.changed_route.lock().unwrap();
    let mut routes = vec![route("a.*", changed_route.unwrap_or(&["east"])), route("b.*", &["south"])];
    if world.plan.fan_out {
        routes.push(route("both.*", &["east", "south"]));
        if std::env::var_os("QUEUEBOX_CONDITIONS").is_some() {
            let when = |source| Some(queuebox_engine::condition::Condition::compile(source).unwrap());
            routes.iter_mut().for_each(|route| route.when = when("$exists($topic)"));
            routes.insert(0, Route { when: when("$topic = 'other'"), ..route("**", &[]) });
        }
    }
    let mut relay = RelayConfig {
        relay_uid: "relay".to_owned(),
        config_version: changed_route.map_or("1/same", |_| "2/changed").to_owned(),
        worker_name: format!("worker-{number}"),
        outbox: OutboxSettings {
            batch_size: world.plan.batch_size,
            max_in_flight: world.plan.max_in_flight,
            max_in_flight_bytes: u64::from(world.plan.payloads_in_memory) * PAYLOAD.len() as u64,
            lease: LEASE,
            max_crashes: world.plan.max_crashes,
            ..OutboxSettings::default()
        },
        routes,
        destinations: BTreeMap::from([destination("east", Some(breaker)), destination("south", None)]),
        drain_timeout: Duration::from_secs(10),
        bounds: world.plan.bounds,
    };
    renames::apply(&mut relay);
    // A world without messages of its own gets a large table from its test.
    if world.plan.messages == 0 {
        crate::invariants::watch(&mut relay);
    } else {
        crate::invariants::watch_each_event(&mut relay);
    }
    let config = WorkerConfig {
        relay: Arc::new(relay),
        forward: inbox::forwarding(&world.plan),
        admissions: AdmissionLimits::default(),
        retention: Vec::new(),
        inbox_gauge_interval: Duration::from_secs(5),
        sources: Vec::new(),
        tracer: None,
    };
    let seed = Seed { number: seed, now_us: world.database.now() };
    let worker = Worker::start(config, store, Arc::new(Metrics::new("sim").unwrap()), seed);
    Process { number, worker, dead }
}

/// Inserts rows in transactions that take their time, come out of order, and sometimes roll back. Each key has one writer.
async fn produce(world: Arc<World>, writer: usize, writers: usize) {
    let mut rng = StdRng::seed_from_u64(world.plan.seed ^ (writer as u64 + 77));
    let share = world.plan.messages / writers;
    let mut written = 0;
    while written < share {
        let count = rng.random_range(1..=4).min(share - written);
        let mut rows = Vec::new();
        for _ in 0..count {
            rows.push(new_row(&world, &mut rng, writer, writers));
            tokio::time::sleep(Duration::from_micros(rng.random_range(10..2_000))).await;
        }
        tokio::time::sleep(Duration::from_micros(rng.random_range(0..60_000))).await;
        if world.plan.weather.long_transactions > 0.0 && rng.random_bool(world.plan.weather.long_transactions) {
            tokio::time::sleep(Duration::from_millis(rng.random_range(1..120_u64).pow(2))).await;
        }
        if rng.random_bool(0.1) {
            world.database.roll_back(&rows);
        } else {
            let scheduled = rows.iter().filter(|row| row.scheduled_at > row.created_at).map(|row| row.id);
            world.scheduled.lock().unwrap().extend(scheduled);
            name_killers(&world, &rows, &mut rng);
            world.trace(|| {
                let texts: Vec<_> = rows
                    .iter()
                    .map(|row| {
                        format!(
                            "{}#{}({} {} +{}us)",
                            short(row.id),
                            row.sequence,
                            row.key.as_deref().unwrap_or("-"),
                            row.topic,
                            row.scheduled_at - row.created_at
                        )
                    })
                    .collect();
                format!("commit {}", texts.join(" "))
            });
            world.database.commit(rows);
        }
        written += count;
        if rng.random_bool(0.2) {
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..800))).await;
        }
    }
}

/// Some of the first messages are of the kind that kills.
fn name_killers(world: &World, rows: &[Row], rng: &mut StdRng) {
    let mut poison_messages = world.poison_messages.lock().unwrap();
    for row in rows.iter().filter(|row| row.topic != "both.x") {
        if poison_messages.len() < world.plan.weather.poison_messages as usize && rng.random_bool(0.1) {
            poison_messages.insert(row.id);
        }
    }
}

fn new_row(world: &World, rng: &mut StdRng, writer: usize, writers: usize) -> Row {
    let now = world.database.now();
    let keys = u64::from(world.plan.keys);
    // A hot key in each writer's share, some cold ones, and rows without a key.
    let own = |number: u64| format!("k{}", number * writers as u64 + writer as u64);
    let key = match rng.random_range(0..10) {
        0 => None,
        1 => Some(String::new()),
        2..=5 => Some(own(0)),
        _ => Some(own(rng.random_range(0..keys))),
    };
    let topic = match rng.random_range(0..10) {
        _ if rng.random_bool(0.02) => NO_ROUTE.to_owned(),
        0..=4 => format!("a.{}", rng.random_range(0..50)),
        5..=7 => "b.x".to_owned(),
        _ if world.plan.fan_out => "both.x".to_owned(),
        _ => "a.y".to_owned(),
    };
    let delay = if rng.random_bool(0.05) { rng.random_range(0..3_000_000) } else { 0 };
    Row {
        id: uuid::Builder::from_random_bytes(rng.random()).into_uuid(),
        sequence: world.database.draw_sequence(),
        topic,
        key: key.filter(|key| !key.is_empty()),
        destination: None,
        parent_id: None,
        state: State::Pending,
        attempt: 0,
        max_attempts: Some(1000),
        crashes: 0,
        scheduled_at: now + delay,
        created_at: now,
        token: None,
        lease: None,
        error: None,
    }
}

/// Kills, stops, outages, pauses, clock jumps and replays, spread over the run.
async fn trouble(world: Arc<World>, processes: Arc<tokio::sync::Mutex<Vec<Process>>>, over: Duration) {
    let weather = world.plan.weather;
    let mut rng = StdRng::seed_from_u64(world.plan.seed ^ 0xdead);
    let mut events: Vec<(Duration, u8)> = Vec::new();
    let kinds = [
        (weather.kills, 0),
        (weather.stops, 1),
        (weather.clock_jumps, 2),
        (weather.outages, 3),
        (weather.replays, 4),
        (weather.edits, 5),
        (weather.pauses, 6),
    ];
    for (count, kind) in kinds {
        for _ in 0..count {
            events.push((over.mul_f64(rng.random_range(0.0..1.0)), kind));
        }
    }
    events.sort();
    let begun = Instant::now();
    for (number, (at, kind)) in events.into_iter().enumerate() {
        tokio::time::sleep_until(begun + at).await;
        match kind {
            0 | 1 => replace_worker(&world, &processes, kind == 0, number as u64 + 1, &mut rng).await,
            2 => {
                let jump: i64 = rng.random_range(-4_000_000..8_000_000);
                world.trace(|| format!("the database's clock jumps by {jump} us"));
                world.database.skew_us.fetch_add(jump, Ordering::SeqCst);
            }
            3 => {
                let name = if rng.random_bool(0.5) { "east" } else { "south" };
                let until = Instant::now() + Duration::from_millis(rng.random_range(100..5_000));
                world.trace(|| format!("{name} is away"));
                world.away.lock().unwrap().insert(name, until);
            }
            4 => replay(&world, &mut rng),
            6 => {
                let name = if rng.random_bool(0.5) { "east" } else { "south" };
                let until = Instant::now() + Duration::from_millis(rng.random_range(100..5_000));
                world.trace(|| format!("{name} is paused"));
                let mut pauses = world.database.pauses.lock().unwrap();
                let since = pauses.get(name).filter(|(_, until)| Instant::now() < *until).map(|(since, _)| *since);
                pauses.insert(name, (since.unwrap_or_else(Instant::now), until));
            }
            _ => edit(&world, &mut rng),
        }
    }
}

/// Starts a worker for each one that a message has killed.
async fn replace_killed_workers(
    world: Arc<World>,
    processes: Arc<tokio::sync::Mutex<Vec<Process>>>,
    mut victims: mpsc::UnboundedReceiver<usize>,
) {
    let mut deaths = 0;
    while let Some(victim) = victims.recv().await {
        deaths += 1;
        let mut processes = processes.lock().await;
        let Some(index) = processes.iter().position(|process| process.number == victim) else { continue };
        let fresh = start(&world, 100_000 + deaths, deaths as u64);
        std::mem::replace(&mut processes[index], fresh).worker.abort();
    }
}

async fn replace_worker(
    world: &Arc<World>,
    processes: &tokio::sync::Mutex<Vec<Process>>,
    kill: bool,
    incarnation: u64,
    rng: &mut StdRng,
) {
    let mut processes = processes.lock().await;
    let index = rng.random_range(0..processes.len());
    world.trace(|| format!("worker {index} is {}", if kill { "killed" } else { "stopped" }));
    let fresh = start(world, index + 10 * usize::try_from(incarnation).unwrap(), incarnation);
    let old = std::mem::replace(&mut processes[index], fresh);
    drop(processes);
    if kill {
        old.dead.store(true, Ordering::SeqCst);
        old.worker.abort();
    } else {
        old.worker.stop(Duration::from_secs(10)).await;
    }
}

fn replay(world: &World, rng: &mut StdRng) {
    let now = world.database.now();
    let mut tables = world.database.lock();
    let finished: Vec<Uuid> = tables
        .rows
        .values()
        .filter(|row| row.state == State::Sent && row.topic != "both.x")
        .map(|row| row.id)
        .collect();
    if finished.is_empty() {
        return;
    }
    let id = finished[rng.random_range(0..finished.len())];
    if let Some(row) = tables.find(id) {
        row.state = State::Pending;
        row.attempt = 0;
        row.crashes = 0;
        row.scheduled_at = now;
        world.replayed.lock().unwrap().insert(id);
    }
    drop(tables);
    world.trace(|| format!("{} is replayed", short(id)));
}

/// A user moves the time of an unfinished row, or deletes one. Few rows are claimed, so those go first.
fn edit(world: &World, rng: &mut StdRng) {
    let mut tables = world.database.lock();
    let has_claims = tables.rows.values().any(|row| row.state == State::Processing);
    let state = if has_claims { State::Processing } else { State::Pending };
    let is_own = |row: &&Row| row.state == state && row.topic != "both.x";
    let pending: Vec<Uuid> = tables.rows.values().filter(is_own).map(|row| row.id).collect();
    if pending.is_empty() {
        return;
    }
    let id = pending[rng.random_range(0..pending.len())];
    let is_poison = world.poison_messages.lock().unwrap().contains(&id);
    if rng.random_bool(0.3) && !is_poison {
        world.deleted.lock().unwrap().extend(tables.remove(id));
        drop(tables);
        return world.trace(|| format!("{} is deleted", short(id)));
    }
    let by_us = rng.random_range(-1_000_000..3_000_000);
    world.scheduled.lock().unwrap().insert(id);
    if let Some(row) = tables.find(id) {
        row.scheduled_at += by_us;
    }
    drop(tables);
    world.trace(|| format!("{} is moved by {by_us} us", short(id)));
}

impl World {
    /// An empty one. The second value tells which workers were killed by a message.
    pub fn new(plan: Plan) -> (Arc<Self>, mpsc::UnboundedReceiver<usize>) {
        let (victims, dying) = mpsc::unbounded_channel();
        let world = Self {
            plan,
            database: Database::new(plan.lanes, plan.sabotage),
            log: Mutex::default(),
            situations: Mutex::default(),
            calm: Arc::new(AtomicBool::new(false)),
            changed_route: Mutex::default(),
            away: Mutex::default(),
            began: Instant::now(),
            replayed: Mutex::default(),
            scheduled: Mutex::default(),
            deleted: Mutex::default(),
            poison_messages: Mutex::default(),
            victims,
        };
        if plan.weather.held {
            world.away.lock().unwrap().insert("south", world.began + Duration::from_secs(86_400));
        }
        (Arc::new(world), dying)
    }
}

/// Runs a world; returns what the oracle found wrong, with the trace.
pub async fn run(plan: Plan) -> Result<Summary, String> {
    let (world, dying) = World::new(plan);
    let processes: Vec<Process> = (0..plan.workers).map(|number| start(&world, number, 0)).collect();
    let processes = Arc::new(tokio::sync::Mutex::new(processes));
    let replacing = tokio::spawn(replace_killed_workers(world.clone(), processes.clone(), dying));
    let alarm = tokio::spawn(first_stall(processes.clone()));
    let repairing = (plan.weather.dead_letters > 0.0).then(|| tokio::spawn(dead_letters::repair(world.clone())));
    let writers = 3;
    let mut tasks: Vec<_> = (0..writers).map(|writer| tokio::spawn(produce(world.clone(), writer, writers))).collect();
    tasks.push(tokio::spawn(trouble(world.clone(), processes.clone(), Duration::from_secs(12))));
    tasks.push(tokio::spawn(inbox::send(world.clone(), processes.clone())));
    for task in tasks {
        task.await.map_err(|error| format!("the world itself failed: {error}"))?;
    }
    let mut wrong = Vec::new();
    let is_south_late = plan.weather.held || plan.weather.slow;
    let waits_for_south = |row: &Row| row.topic == "b.x" && row.state == State::Pending;
    world.note(Situation::LateDestination, is_south_late && world.database.lock().rows.values().any(waits_for_south));
    if is_south_late && !flows_past_held(&world).await {
        wrong.push("a message waited for a destination that is not its own".to_owned());
    }
    if is_south_late && plan.fan_out && !all_of_east_arrives(&world).await {
        wrong.push("a key waited at one destination for another one".to_owned());
    }
    if plan.weather.held {
        // The watchdog needs this long to mistake the held messages for a stall.
        tokio::time::sleep(Duration::from_secs(25)).await;
    }
    world.calm.store(true, Ordering::SeqCst);
    world.away.lock().unwrap().clear();
    world.trace(|| "calm".to_owned());
    let finished = settle_down(&world).await;
    // A fresh message flows again.
    let fresh = new_row(&world, &mut StdRng::seed_from_u64(1), 0, writers);
    let fresh = Row { scheduled_at: fresh.created_at, ..fresh };
    world.database.commit(vec![fresh]);
    let flows = settle_down(&world).await;
    replacing.abort();
    repairing.inspect(|task| task.abort());
    alarm.abort();
    wrong.extend(alarm.await.ok());
    wrong.extend(judge(&world));
    wrong.extend(inbox::judge(&world));
    if !finished || !flows {
        wrong.push("not everything was finished in ten minutes without faults".to_owned());
    }
    for process in processes.lock().await.drain(..) {
        process.worker.abort();
    }
    if wrong.is_empty() {
        if crate::tiers::setting("QUEUEBOX_SEED").is_some() {
            println!("{}", world.log.lock().unwrap().trace.join("\n"));
        }
        return Ok(Summary { situations: world.all_situations() });
    }
    let log = world.log.lock().unwrap();
    Err(format!("{}\n--- trace\n{}", wrong.join("\n"), log.trace.join("\n")))
}

/// In these worlds every message that waits has a reason, so any stall is a false alarm.
async fn first_stall(processes: Arc<tokio::sync::Mutex<Vec<Process>>>) -> String {
    loop {
        tokio::time::sleep(Duration::from_secs(2)).await;
        if let Some(stall) = processes.lock().await.iter().find_map(|process| process.worker.state().outbox_stall) {
            return format!("{} is reported as stalled", short(stall.message));
        }
    }
}

/// What happened in a world that is all right.
#[derive(Debug)]
pub struct Summary {
    pub situations: BTreeSet<Situation>,
}

/// A message with a key of its own, to the destination that is there, while the other one is away.
async fn flows_past_held(world: &World) -> bool {
    let row = new_row(world, &mut StdRng::seed_from_u64(2), 0, 1);
    let row = Row { key: Some("fresh".to_owned()), topic: "a.x".to_owned(), scheduled_at: row.created_at, ..row };
    let id = row.id;
    world.database.commit(vec![row]);
    for _ in 0..1_200 {
        if world.database.lock().find(id).is_some_and(|row| row.state == State::Sent) {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    false
}

/// With fan-out each destination has its own order: what goes to the one that is there does not wait for the other.
async fn all_of_east_arrives(world: &World) -> bool {
    for _ in 0..1_200 {
        let goes_east = |row: &Row| match row.destination.as_deref() {
            None => row.topic != "b.x" && row.topic != NO_ROUTE,
            Some(name) => name == "east",
        };
        let is_open = |row: &Row| matches!(row.state, State::Pending | State::Processing);
        if !world.database.lock().rows.values().any(|row| is_open(row) && goes_east(row)) {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    false
}

async fn settle_down(world: &World) -> bool {
    for _ in 0..6_000 {
        let is_open =
            |row: &Row| matches!(row.state, State::Pending | State::Processing) || dead_letters::is_refused(row);
        let is_forwarded = world.database.lock().inbox.iter().all(|row| row.forwarded_as.is_some());
        if is_forwarded && !world.database.lock().rows.values().any(is_open) {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    false
}
