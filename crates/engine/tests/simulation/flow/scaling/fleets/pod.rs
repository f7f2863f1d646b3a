//! A worker with every task that the program starts: forwarding, retention, a broker Source, and the watchers.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use queuebox_core::{
    message::Consumption,
    ports::{Scope, outbox::PruneRule},
    template::{Template, Vocabulary},
};
use queuebox_engine::{
    inbox::{forward, intake::SourceConfig},
    metrics::Metrics,
    outbox::dispatcher::ProcessorTime,
    retention::TableRetention,
    worker::{Seed, Worker, WorkerConfig, protocols::HealthOptions, spawn_until},
};
use tokio::{task::JoinHandle, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{
    peers::{Attempt, Broker, Port},
    world::World,
};
use crate::{
    database::Database,
    faults::Weather,
    flow::{SECOND, scaling::pods::database_with_tenants},
    store::Line,
    worker::config,
    world::inbox::source,
};

/// What the program leaves of the default `drainTimeout`.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(29_500);

/// What all workers of a fleet share.
#[derive(Clone)]
pub struct Surroundings {
    pub world: Arc<World>,
    pub database: Arc<Database>,
    pub broker: Arc<Broker>,
    pub attempts: Arc<Mutex<Vec<Attempt>>>,
    /// The statements of all workers so far.
    pub statements: Arc<Mutex<u32>>,
}

impl Surroundings {
    /// Its database has the waiting rows of the world.
    pub fn new(world: &World) -> Self {
        let database = database_with_tenants();
        database.commit((0..world.waiting_rows).map(|number| world.waiting_row(&database, number)).collect());
        let world = Arc::new(world.clone());
        Self { world, database, broker: Arc::default(), attempts: Arc::default(), statements: Arc::default() }
    }
}

pub struct Pod {
    pub worker: Worker,
    sources: [JoinHandle<()>; 2],
    stop_sources: CancellationToken,
    is_dead: Arc<AtomicBool>,
}

impl Pod {
    pub fn start(around: &Surroundings, number: u64) -> Self {
        let Surroundings { world, database, broker, attempts, statements } = around.clone();
        let seed = world.seed * 1_000 + number * 10;
        let (weather, is_dead) = (Weather { lists_writers: true, ..Weather::CALM }, Arc::<AtomicBool>::default());
        let mut line = Line::new(database.clone(), weather, seed, Arc::default(), is_dead.clone(), Arc::default());
        line.set_round_trip(world.round_trip);
        line.forwards_directly = world.forwards_directly;
        line.calls = statements;
        line.parallel_settles = 256;
        if world.notifies {
            line.listen();
        }

        let started = Instant::now();
        let port = Port { world: world.clone(), database, attempts, busy_until: Mutex::new(started) };
        let config = config(Some(Arc::new(port)), |relay| {
            relay.worker_name = format!("worker-{number}");
            world.apply(relay);
        });
        let source = SourceConfig {
            topic: Template::parse("0", Vocabulary::SourceTopic).unwrap(),
            store_within: 10 * SECOND,
            ..source()
        };
        let config = WorkerConfig {
            forward: Some(forwarding()),
            retention: vec![(Scope::Outbox, retention())],
            sources: vec![(source.name.clone(), Consumption::Push)],
            ..config
        };
        let mut health = HealthOptions::default();
        if world.is_busy {
            health.processor_clock =
                Some(Arc::new(move || ProcessorTime { worked: Duration::ZERO, at_limit: started.elapsed() }));
        }
        let seed = Seed { number: seed, now_us: line.database.now() };
        let worker = Worker::start_with(config, health, Arc::new(line), Arc::new(Metrics::new("sim").unwrap()), seed);

        let stop_sources = CancellationToken::new();
        let history = worker.share_history(vec![source.name.clone()], &stop_sources);
        let broker = worker.leased(&source.name, broker);
        let reading = worker.receive(broker, source, Box::pin(stop_sources.clone().cancelled_owned()));
        Self { worker, sources: [history, spawn_until("source", &stop_sources, reading)], stop_sources, is_dead }
    }

    /// Begins to stop, as on SIGTERM.
    pub fn stop(self) {
        self.stop_sources.cancel();
        tokio::spawn(self.worker.stop(DRAIN_TIMEOUT));
    }

    pub fn kill(self) {
        self.is_dead.store(true, Ordering::SeqCst);
        self.sources.iter().for_each(JoinHandle::abort);
        self.worker.abort();
    }
}

fn forwarding() -> forward::ForwardConfig {
    forward::ForwardConfig {
        poll_interval: SECOND / 10,
        may_rest: true,
        batch_size: 100,
        max_crashes: 5,
        topics: HashMap::new(),
    }
}

fn retention() -> TableRetention {
    TableRetention {
        table_name: "outbox".to_owned(),
        rule: Some(PruneRule::OlderThan(60_000)),
        dead_rule: None,
        cleanup_interval: 20 * SECOND,
        batch_size: 1_000,
    }
}
