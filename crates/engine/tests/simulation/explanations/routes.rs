//! The promise: after any change of routes, `explain` names the Destinations to which workers then send a waiting message.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use queuebox_admin::explain::{Explainer, Obstacles};
use queuebox_api::checked::Relay;
use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{Delivery, Destination, Scope},
};
use queuebox_engine::{condition::Condition, config::Route, worker::Worker};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::world::{NAMES, SECOND, relay_of};
use crate::{
    database::Database,
    faults::Weather,
    limits::row,
    tiers::{Tier, in_tiers},
    worker::{database, line, receiver, start_with},
};

const TOPICS: [&str; 2] = ["a.x", "b.x"];

fn draw_relay(rng: &mut StdRng) -> Arc<Relay> {
    let mut route = |is_last: bool| {
        let destinations = [&NAMES[..1], &NAMES[1..], &NAMES][rng.random_range(0..3)];
        let topic = if is_last { "**" } else { ["a.*", "b.*", "**"][rng.random_range(0..3)] };
        let mut route = json!({ "topics": [topic], "destinations": destinations });
        if !is_last && (topic == "**" || rng.random_bool(0.5)) {
            route["when"] = json!(format!("$key = 'k{}'", rng.random_range(0..2)));
        }
        route
    };
    let routes: Value = [false, true].map(&mut route).into();
    relay_of(&routes, |_| json!({ "http": { "url": "https://receiver.example/" } }))
}

/// The Destinations that each message has reached.
type Deliveries = Arc<Mutex<BTreeMap<Uuid, BTreeSet<String>>>>;

struct Receiver {
    name: &'static str,
    deliveries: Deliveries,
    database: Arc<Database>,
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        let original = self.database.lock().get(delivery.id).unwrap().parent_id.unwrap_or(delivery.id);
        self.deliveries.lock().unwrap().entry(original).or_default().insert(self.name.to_owned());
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

/// Starts two workers. Without `deliveries`, their Destinations are paused.
fn start(database: &Arc<Database>, relay: &Relay, deliveries: Option<&Deliveries>) -> Vec<Worker> {
    let is_paused = deliveries.is_none();
    let worker = |number: usize| {
        start_with(line(database, Weather::CALM), receiver(), |config| {
            config.worker_name = format!("worker-{is_paused}-{number}");
            let (mut destination, usual) = (config.destinations["east"].clone(), config.routes.remove(0));
            destination.settings.paused = is_paused;
            for name in NAMES {
                let deliveries = deliveries.cloned().unwrap_or_default();
                destination.port = Arc::new(Receiver { name, deliveries, database: database.clone() });
                config.destinations.insert(name.to_owned(), destination.clone());
            }
            config.routes.extend(relay.routes.iter().map(|route| Route {
                topics: route.topics.clone(),
                when: route.when.as_deref().map(|it| Condition::compile(it).unwrap()),
                destinations: route.destinations.clone(),
                ..usual.clone()
            }));
        })
    };
    (0..2).map(worker).collect()
}

/// Returns the number of rows whose column named another Destination than the one that they reached.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge(seed: u64) -> Result<usize, String> {
    let (rng, database, deliveries) = (&mut StdRng::seed_from_u64(seed), database(), Deliveries::default());
    database.payload.set("1".into()).unwrap();
    let (before, after) = (draw_relay(rng), draw_relay(rng));
    let keys = [None, Some("k0"), Some("k1")];
    let message = |topic: &str, key: Option<&str>| row(&database, topic.to_owned(), key.map(str::to_owned));
    database.commit(TOPICS.iter().flat_map(|topic| keys.map(|key| message(topic, key))).collect());
    for worker in start(&database, &before, None) {
        sleep(10 * SECOND).await;
        worker.stop(SECOND).await;
    }

    let waiting = Vec::from_iter(database.lock().rows.values().filter(|it| it.state == State::Pending).cloned());
    let explainer =
        Explainer { history: &line(&database, Weather::CALM), relay: &after, obstacles: &Obstacles::default() };
    let mut named = Vec::new();
    for row in waiting.into_iter().filter(|row| row.parent_id.is_none()) {
        let diagnosis = explainer.row(Scope::Outbox, row.id).await.unwrap().unwrap();
        named.push((row, BTreeSet::from_iter(diagnosis.destinations)));
    }

    let workers = start(&database, &after, Some(&deliveries));
    sleep(30 * SECOND).await;
    workers.into_iter().for_each(Worker::abort);
    let mut stale = 0;
    for (row, named) in named {
        let reached = deliveries.lock().unwrap().remove(&row.id).unwrap_or_default();
        // Until a condition is evaluated, there is no Destination to name.
        let is_undecided = named.is_empty() && after.routes[0].when.is_some();
        if reached.is_empty() || (named != reached && !is_undecided) {
            return Err(format!("seed {seed}: {row:?} has reached {reached:?}, and not {named:?}"));
        }
        stale += usize::from(row.destination.is_some_and(|column| !reached.contains(&column)));
    }
    Ok(stale)
}

fn explain_names_the_destinations_that_workers_use(tier: Tier) {
    let stale: usize = tier.seeds(500).map(|seed| judge(seed).unwrap()).sum();
    assert!(stale > 0, "no change of routes has redirected a routed row");
}

in_tiers!(all: explain_names_the_destinations_that_workers_use);
