//! Generated customers meet a mistake of ours, or the outage of a large tenant or host.
//!
//! > Our mistake is reported, stalls its rollout and disables nobody. The outage of some customers does none of that.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode,
    ports::{Delivery, Destination, endpoints::Endpoint},
    settings::EndpointsFrom,
};
use queuebox_engine::{
    config::{BreakerSettings, OutboxSettings},
    lease::RolloutState,
    worker::{Worker, protocols::HealthOptions},
};
use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use tokio::time::sleep;

use super::{Customers, SECOND, in_worlds, settings};
use crate::{
    faults::Weather,
    tiers::{Tier, in_tiers},
    worker::{line, start_with_health},
};

const DISABLE_AFTER_SECONDS: u32 = 40;

/// The way from one worker to the customers. The path of a URL says what kind of customer it is.
struct Way {
    /// What customers make of this worker's requests, except those who accept anything.
    mistake: Option<Fault>,
    /// The paths that fail for all workers.
    down: Arc<Mutex<Vec<&'static str>>>,
}

fn status(status: u16) -> Fault {
    Fault::transient(FaultCode::Http(status), "no").judged_by_status(status, true)
}

#[async_trait]
impl Destination for Way {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, _: Delivery) -> Result<(), Fault> {
        unreachable!("it has endpoints")
    }

    async fn publish_to(&self, endpoint: &Endpoint, _: Delivery) -> Result<u16, Fault> {
        sleep(SECOND / 50).await;
        if self.down.lock().unwrap().iter().any(|path| endpoint.url.ends_with(path)) {
            return Err(status(500));
        }
        self.mistake.clone().filter(|_| !endpoint.url.ends_with("careless")).map_or(Ok(200), Err)
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

struct World {
    customers: Arc<Customers>,
    rng: StdRng,
    tenants: Vec<String>,
    down: Arc<Mutex<Vec<&'static str>>>,
}

impl World {
    fn new(seed: u64) -> Self {
        let (customers, mut rng) = (Customers::new(), StdRng::seed_from_u64(seed));
        let mut rows = Vec::new();
        let kinds = [
            ("careless", rng.random_range(0..3)),
            ("ordinary", rng.random_range(4..12)),
            ("junk", rng.random_range(0..15)),
        ];
        for (kind, count) in kinds {
            rows.extend((0..count).map(|n| (format!("{kind}{n}"), format!("https://{kind}{n}/{kind}"))));
        }
        for n in 0..25 {
            rows.push(if seed.is_multiple_of(2) {
                ("large".to_owned(), format!("https://branch{n}/large"))
            } else {
                (format!("hosted{n}"), format!("https://platform/{n}/large"))
            });
        }
        rows.iter().enumerate().for_each(|(id, (tenant, url))| customers.add(id, tenant, url, None));
        let mut tenants: Vec<String> = rows.into_iter().map(|(tenant, _)| tenant).collect();
        tenants.dedup();
        Self { customers, rng, tenants, down: Arc::new(Mutex::new(vec!["junk"])) }
    }

    fn any_mistake(&mut self) -> Option<Fault> {
        let others =
            [FaultCode::PrivateAddress, FaultCode::Other("tls")].map(|it| Fault::transient(it, "no").tripping());
        [&[400, 401, 500].map(status)[..], &others].concat().choose(&mut self.rng).cloned()
    }

    /// Starts one or two workers. With a `template`, they have to pass the rollout check.
    fn start(&mut self, template: Option<&str>, mistake: Option<Fault>) -> Vec<Worker> {
        let way = Arc::new(Way { mistake, down: self.down.clone() });
        let health = HealthOptions {
            template: template.map(str::to_owned),
            is_candidate: template.is_some(),
            ..Default::default()
        };
        let count = self.rng.random_range(1..=2);
        let start = |_| {
            let line = line(&self.customers.database, Weather { lists_writers: true, ..Weather::CALM });
            start_with_health(line, Some(way.clone()), health.clone(), |relay| {
                relay.worker_name = self.rng.random::<u64>().to_string();
                relay.config_version = template.unwrap_or("1/same").to_owned();
                relay.outbox = OutboxSettings::default();
                let east = relay.destinations.get_mut("east").unwrap();
                (east.settings.max_in_flight, east.settings.breaker) = (256, Some(BreakerSettings::default()));
                (east.settings.schedule.initial, east.settings.schedule.max) = (5 * SECOND, 10 * SECOND);
                let disable_after = DISABLE_AFTER_SECONDS * SECOND;
                east.endpoints = Some(Arc::new(EndpointsFrom { disable_after, ..settings(1_000) }));
            })
        };
        (0..count).map(start).collect()
    }

    /// Gives each tenant a message in five seconds, and calls `judge` after each such round.
    async fn pass(&mut self, seconds: u32, judge: impl Fn()) {
        for _ in 0..seconds / 5 {
            self.tenants.shuffle(&mut self.rng);
            for tenant in &self.tenants {
                // Short keys would all fall into a few lanes.
                self.customers.send(tenant, Some(self.rng.random_range(0..usize::MAX)));
                sleep(5 * SECOND / self.tenants.len() as u32).await;
            }
            judge();
        }
    }

    fn disabled(&self, path: &str) -> usize {
        let tables = self.customers.database.lock();
        tables.endpoints.rows.values().filter(|it| it.is_disabled() && it.url.ends_with(path)).count()
    }
}

fn reports_failure(worker: &Worker) -> bool {
    worker.state().dispatcher.destinations[0].failing.is_some()
}

fn admission(worker: &Worker) -> RolloutState {
    worker.state().lease.health.rollout
}

async fn stop(workers: Vec<Worker>) {
    futures::future::join_all(workers.into_iter().map(|worker| worker.stop(5 * SECOND))).await;
}

fn our_mistake_is_reported_through_restarts_and_disables_nobody(tier: Tier) {
    in_worlds(tier.seeds(15), async |seed| {
        let mut world = World::new(seed);
        let mut workers = world.start(None, None);
        world.pass(10, || assert!(!workers.iter().any(reports_failure), "seed {seed}")).await;
        let mistake = world.any_mistake();
        for mistake in [mistake.clone(), mistake, None] {
            stop(workers).await;
            workers = world.start(None, mistake.clone());
            world.pass(35, || {}).await;
            assert!(workers.iter().all(|it| reports_failure(it) == mistake.is_some()), "seed {seed}: {mistake:?}");
        }
        assert_eq!(world.disabled("ordinary") + world.disabled("large"), 0, "seed {seed}");
    });
}

fn our_mistake_stalls_its_rollout(tier: Tier) {
    in_worlds(tier.seeds(15), async |seed| {
        let mut world = World::new(seed);
        let old = world.start(Some("1/old"), None);
        world.pass(10, || {}).await;
        let mistake = world.any_mistake();
        let new = world.start(Some("2/new"), mistake);
        let database = world.customers.database.clone();
        let judge = || {
            let is_ready = new.iter().any(|it| admission(it) == RolloutState::Admitted);
            assert!(!is_ready, "seed {seed}: {:?}", database.ownership("outbox").workers);
        };
        world.pass(90, judge).await;
        assert!(new.iter().any(|it| matches!(admission(it), RolloutState::Blocked(_))), "seed {seed}");
        assert!(!old.iter().any(reports_failure), "seed {seed}");
    });
}

fn a_large_tenant_or_host_fails_alone_and_stalls_no_rollout(tier: Tier) {
    in_worlds(tier.seeds(15), async |seed| {
        let mut world = World::new(seed);
        let mut workers = world.start(Some("1/old"), None);
        world.pass(10, || {}).await;
        world.down.lock().unwrap().push("large");
        let database = world.customers.database.clone();
        workers.extend(world.start(Some("2/new"), None));
        let judge = || {
            assert!(!workers.iter().any(reports_failure), "seed {seed}");
            assert!(
                !workers.iter().any(|it| matches!(admission(it), RolloutState::Blocked(_))),
                "seed {seed}: {:?}",
                database.ownership("outbox").workers
            );
        };
        // Attempts of workers on trial do not count for the disabling.
        world.pass(3 * DISABLE_AFTER_SECONDS, judge).await;
        assert!(workers.iter().all(|it| admission(it) == RolloutState::Admitted), "seed {seed}");
        assert_eq!((world.disabled("large"), world.disabled("ordinary")), (25, 0), "seed {seed}");
    });
}

#[tokio::test(start_paused = true)]
async fn a_410_from_everybody_disables_one_tenant_for_each_worker_at_most() {
    let mut world = World::new(1);
    world.tenants.retain(|tenant| !tenant.starts_with("careless"));
    let workers = world.start(None, None);
    world.pass(10, || {}).await;
    stop(workers).await;
    let workers = world.start(None, Some(status(410)));
    world.pass(DISABLE_AFTER_SECONDS + 10, || {}).await;
    assert!(world.disabled("ordinary") + world.disabled("large") <= workers.len());
    assert!(workers.iter().all(reports_failure));
}

in_tiers! {
    all:
    our_mistake_is_reported_through_restarts_and_disables_nobody,
    our_mistake_stalls_its_rollout,
    a_large_tenant_or_host_fails_alone_and_stalls_no_rollout,
}
