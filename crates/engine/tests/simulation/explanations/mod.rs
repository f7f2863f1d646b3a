//! The promise: within a minute, QueueBox names the real reason why a message is late, and the message or the setting
//! behind it. Each world knows its reasons, and compares them with what every worker and the database alone say.

mod fleet;
mod recovery;
mod routes;
mod world;

use std::sync::{Arc, Mutex};

use axum::{Router, body::Body, http::Request};
use futures::FutureExt as _;
use queuebox_admin::{
    ManagementParts, Readiness,
    explain::{Explainer, Obstacles},
    watch_causes,
};
use queuebox_api::{
    checked::Relay,
    status::{Cause, CauseKind, WorkerStatus},
};
use queuebox_core::{message::State, ports::Scope};
use queuebox_engine::{metrics::Metrics, worker::Worker};
use tokio::{sync::watch, time::sleep};
use tower::ServiceExt as _;

use self::world::{ATTEMPTS_OF_THE_FIRST, NAMES, SECOND, Trouble, World, main_key};
use crate::{
    database::{Database, Row},
    endpoints::endpoint,
    faults::Weather,
    limits::row,
    tiers::{Tier, in_tiers},
    worker::{database, line, receiver, start_with},
};

/// A worker with its management port.
struct Pod {
    worker: Worker,
    port: Router,
    /// The number of statements that the port has run.
    statements: Arc<Mutex<u32>>,
    _readiness: watch::Sender<Readiness>,
}

impl Pod {
    fn start(number: usize, world: &World, relay: &Arc<Relay>, database: &Arc<Database>, samples: bool) -> Self {
        let mut own_line = line(database, Weather::CALM);
        own_line.delay_max_us = world.delay_us;
        let worker = start_with(own_line, receiver(), |config| {
            config.worker_name = format!("worker-{number}");
            world.configure(config, relay, database);
        });
        let store = Arc::new(line(database, Weather::CALM));
        let [watched, counted] = [(); 2].map(|()| worker.watch());
        let readiness = watch::Sender::new(Readiness::Ready);
        let parts = ManagementParts {
            state: Arc::new(move || watched.state()),
            count_backlog: Arc::new(move || {
                let worker = counted.clone();
                async move { worker.count_backlog(SECOND).await }.boxed()
            }),
            history: store.clone(),
            pauses: store.clone(),
            schema: store.clone(),
            relay: relay.clone(),
            readiness: readiness.subscribe(),
            metrics: Arc::new(Metrics::new("sim").unwrap()),
            sources: Arc::new(Vec::new),
            capture: Arc::new(|| None),
            missing: Arc::new(Vec::new),
            deleted: Arc::new(Vec::new),
            admin_auth: None,
            log_outs: Default::default(),
            has_registered: Default::default(),
            version: "sim",
            config: String::new(),
            webhooks: Default::default(),
            schema_report: Default::default(),
            tail: Default::default(),
            cause_log: Default::default(),
            late: Default::default(),
            console: Default::default(),
            rates: Default::default(),
        };
        if samples {
            tokio::spawn(watch_causes(parts.clone()));
        }
        Self { worker, port: queuebox_admin::router(parts), statements: store.calls.clone(), _readiness: readiness }
    }

    async fn causes(&self, path: &str) -> Vec<Cause> {
        self.status(path).await.causes
    }

    async fn status(&self, path: &str) -> WorkerStatus {
        let response = self.port.clone().oneshot(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        serde_json::from_slice(&body).unwrap()
    }
}

/// Publishes for a little less than a minute.
async fn publish(world: &World, database: &Database) {
    let message = |name: &str, key| row(database, format!("{name}.order"), key);
    for name in NAMES {
        let tenant = format!("{name}.order");
        database.lock().endpoints.rows.insert(tenant.clone(), endpoint(&tenant));
    }
    if world.has_many_scheduled {
        let later = |_| Row { scheduled_at: database.now() + 3_000_000_000, ..message("east", None) };
        database.commit((0..1_100).map(later).collect());
    }
    for (name, trouble) in NAMES.into_iter().zip(world.troubles) {
        let key = (trouble != Trouble::PoisonWithoutKey).then(|| main_key(name));
        database.commit(vec![Row { max_attempts: Some(ATTEMPTS_OF_THE_FIRST), ..message(name, key) }]);
    }
    for second in 0..55 {
        for name in NAMES {
            let other = if world.has_one_key { main_key(name) } else { format!("customer-{second}-of-{name}") };
            database.commit(vec![message(name, Some(main_key(name))), message(name, Some(other))]);
        }
        sleep(SECOND).await;
    }
}

fn rows_for(database: &Database, name: &str, state: State) -> Vec<Row> {
    let goes_there = |row: &Row| row.destination.as_ref().unwrap_or(&row.topic).starts_with(name);
    let is_scheduled = |row: &Row| row.attempt == 0 && row.scheduled_at > database.now();
    let tables = database.lock();
    tables.rows.values().filter(|row| row.state == state && goes_there(row) && !is_scheduled(row)).cloned().collect()
}

/// Returns the words of which a true explanation has one.
fn truth(database: &Database, name: &str, trouble: Trouble) -> Vec<String> {
    // A response may arrive while the judge asks, and make the second message the first.
    let first_ids = |state, count| rows_for(database, name, state).into_iter().take(count).map(|it| it.id.to_string());
    match trouble {
        Trouble::None => Vec::new(),
        Trouble::Poison | Trouble::PoisonWithoutKey => first_ids(State::Pending, 1).collect(),
        Trouble::BusyKey => first_ids(State::Pending, 2).collect(),
        Trouble::HeldKey => first_ids(State::Dead, 1).collect(),
        Trouble::Paused => vec!["paused".to_owned()],
        Trouble::Unreachable => vec!["connection refused".to_owned()],
        Trouble::Down => vec!["HTTP 500".to_owned()],
        Trouble::Throttled => vec!["Retry-After".to_owned(), "HTTP 429".to_owned()],
        Trouble::Rate => vec!["limits.requestsPerMinute is 30".to_owned()],
        Trouble::MaxInFlight => vec!["limits.maxInFlight".to_owned()],
    }
}

fn judge_causes(causes: &[Cause], name: &str, trouble: Trouble, truth: &[String]) -> Result<(), String> {
    let is_true = |cause: &Cause| truth.iter().any(|word| format!("{cause:?}").contains(word));
    let mut own = causes.iter().filter(|it| it.name.as_deref() == Some(name) && it.for_seconds.is_some());
    // A slow receiver is silent between its responses.
    if let Some(wrong) = own.find(|it| !is_true(it) && it.kind != CauseKind::DestinationSilent) {
        return Err(format!("{name} has a wrong cause: {}", wrong.message));
    }
    let is_named = causes.iter().any(|it| it.name.as_ref().is_none_or(|it| it == name) && is_true(it));
    if trouble != Trouble::None && !is_named {
        return Err(format!(
            "no cause of {name} says {truth:?}: {:?}",
            Vec::from_iter(causes.iter().map(|it| &it.message))
        ));
    }
    Ok(())
}

/// Asks only the database about some late messages.
async fn judge_messages(database: &Arc<Database>, relay: &Relay, name: &str, trouble: Trouble) -> Result<(), String> {
    let store = line(database, Weather::CALM);
    let obstacles = &Obstacles::read(&store, relay, &[]).await.unwrap();
    let mut late = rows_for(database, name, State::Pending);
    late.retain(|row| database.now() - row.created_at > 15_000_000);
    if late.is_empty() && trouble != Trouble::None {
        return Err(format!("no message for {name} is late, so the world proves nothing"));
    }
    for row in late.iter().rev().step_by(7) {
        let truth = truth(database, name, trouble);
        let found = Explainer { history: &store, relay, obstacles }.row(Scope::Outbox, row.id).await.unwrap().unwrap();
        let said = format!("{}: {}", found.title(), found.explanation());
        if found.message.row.state == State::Pending && !truth.iter().any(|word| said.contains(word)) {
            return Err(format!("expected {truth:?}: {said}"));
        }
    }
    Ok(())
}

async fn judge(world: &World, database: &Arc<Database>, relay: &Relay, pods: &[Pod]) -> Result<(), String> {
    if world.troubles == [Trouble::None; 2] && pods.iter().any(|pod| *pod.statements.lock().unwrap() > 0) {
        return Err("a healthy Relay has run statements to explain itself".to_owned());
    }
    for pod in pods {
        let truths = [0, 1].map(|index| truth(database, NAMES[index], world.troubles[index]));
        let causes = pod.causes("/admin/status?count=now").await;
        for (index, truth) in truths.iter().enumerate() {
            judge_causes(&causes, NAMES[index], world.troubles[index], truth)?;
        }
        let public = format!("{:?}", pod.causes("/status").await);
        if ["customer-", "no such sku", ".order"].iter().any(|secret| public.contains(secret)) {
            return Err(format!("users' data needs no login: {public}"));
        }
    }
    for (name, trouble) in NAMES.into_iter().zip(world.troubles) {
        judge_messages(database, relay, name, trouble).await?;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(world: World, samples: bool) -> Result<(), String> {
    let (database, relay) = (database(), world.relay());
    database.payload.set("1".into()).unwrap();
    let pods = Vec::from_iter((0..world.workers).map(|it| Pod::start(it, &world, &relay, &database, samples)));
    sleep(10 * SECOND).await;
    publish(&world, &database).await;
    let verdict = judge(&world, &database, &relay, &pods).await;
    pods.into_iter().for_each(|pod| pod.worker.abort());
    verdict.map_err(|wrong| format!("{world:?}\n    {wrong}"))
}

fn every_late_message_has_its_real_reason(tier: Tier) {
    let failure = |seed| run(World::generate(seed), true).err().map(|wrong| format!("seed {seed}: {wrong}"));
    let failures = Vec::from_iter(tier.seeds(100).filter_map(failure));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

in_tiers!(all: every_late_message_has_its_real_reason);

#[test]
fn causes_that_do_not_read_the_table_are_caught() {
    let world = World::generate(0);
    assert_eq!(world.troubles, [Trouble::Poison, Trouble::None]);
    assert!(run(world, false).is_err());
}

#[test]
fn scheduled_messages_cost_a_healthy_relay_no_statement() {
    run(World { troubles: [Trouble::None; 2], has_many_scheduled: true, ..World::generate(0) }, true).unwrap();
}

#[test]
fn a_batch_that_waits_for_retry_after_is_named() {
    let world = World::generate(31);
    assert!(world.has_batches && world.has_one_key && world.troubles.contains(&Trouble::Throttled));
    run(world, true).unwrap();
}
