//! Draws a Relay with two Destinations, and gives each of them a reason why messages wait.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use queuebox_api::{Manifests, Target, check, checked::Relay};
use queuebox_core::{
    Class, Fault, FaultCode,
    ports::{Delivery, Destination, endpoints::Endpoint},
};
use queuebox_engine::config::{BatchConfig, RelayConfig};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::database::Database;

pub const NAMES: [&str; 2] = ["east", "west"];
pub const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    None,
    /// The receiver responds with 500 to one message.
    Poison,
    /// The same for a message without a key.
    PoisonWithoutKey,
    /// The receiver refuses one message, whose dead letter holds its key.
    HeldKey,
    Paused,
    Unreachable,
    /// The receiver responds with 500 to every message.
    Down,
    Throttled,
    Rate,
    MaxInFlight,
    /// One key gets messages faster than the receiver responds to them.
    BusyKey,
}

pub const TROUBLES: [Trouble; 10] = [
    Trouble::Poison,
    Trouble::PoisonWithoutKey,
    Trouble::HeldKey,
    Trouble::Paused,
    Trouble::Unreachable,
    Trouble::Throttled,
    Trouble::Rate,
    Trouble::MaxInFlight,
    Trouble::BusyKey,
    Trouble::None,
];

#[derive(Debug, Clone, Copy)]
pub struct World {
    /// In the order of [`NAMES`].
    pub troubles: [Trouble; 2],
    pub workers: usize,
    pub fans_out: bool,
    pub has_batches: bool,
    pub has_groups: bool,
    pub has_endpoints: bool,
    pub has_max_age: bool,
    /// Each Destination has one key, so only one worker meets its trouble.
    pub has_one_key: bool,
    /// More messages are scheduled for later than one read returns.
    pub has_many_scheduled: bool,
    /// The longest delay of a worker's statement, in each direction.
    pub delay_us: u64,
    /// The receivers lose their troubles this many seconds after the start.
    pub recovers_after: Option<u32>,
}

impl World {
    /// A hundred seeds in a row have every pair of troubles.
    pub fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let troubles = [seed, seed * 3 + seed / 10 + 9].map(|it| TROUBLES[it as usize % TROUBLES.len()]);
        let all = |allowed: &[Trouble]| troubles.iter().all(|it| allowed.contains(it));
        let is_slow = troubles.iter().any(|it| matches!(it, Trouble::Rate | Trouble::MaxInFlight | Trouble::BusyKey));
        let has_endpoints = rng.random_bool(0.5)
            && all(&[Trouble::None, Trouble::Poison, Trouble::PoisonWithoutKey, Trouble::Paused, Trouble::BusyKey]);
        Self {
            troubles,
            workers: rng.random_range(1..=3),
            fans_out: rng.random_bool(0.5),
            // Batches would cure a slow Destination.
            has_batches: rng.random_bool(0.5) && !has_endpoints && !is_slow,
            has_groups: rng.random_bool(0.3) && !has_endpoints,
            has_endpoints,
            has_max_age: rng.random_bool(0.3),
            has_one_key: rng.random_bool(0.3) && !troubles.contains(&Trouble::MaxInFlight),
            has_many_scheduled: rng.random_bool(0.3),
            delay_us: 4_000,
            recovers_after: None,
        }
    }

    pub fn relay(&self) -> Arc<Relay> {
        let routes = if self.fans_out {
            json!([{ "topics": ["**"], "destinations": NAMES }])
        } else {
            json!(NAMES.map(|name| json!({ "topics": [format!("{name}.*")], "destinations": [name] })))
        };
        relay_of(&routes, |index| self.destination(self.troubles[index]))
    }

    fn destination(&self, trouble: Trouble) -> Value {
        let mut spec = match trouble {
            Trouble::HeldKey => json!({ "onDeadLetter": "HoldKey" }),
            Trouble::Paused => json!({ "paused": true }),
            Trouble::Rate => json!({ "limits": { "requestsPerMinute": 30 } }),
            Trouble::MaxInFlight => json!({ "limits": { "maxInFlight": 3 } }),
            _ => json!({}),
        };
        spec["http"] = json!({ "url": "https://receiver.example/" });
        if self.has_endpoints {
            spec["http"] = json!({ "endpointsFrom": { "table": "endpoints", "tenant": "{{ topic }}" } });
        }
        if self.has_batches {
            spec["batch"] = json!({ "maxMessages": 20 });
        }
        if self.has_groups {
            spec["fairness"] = json!({ "groupBy": "{{ topic }}" });
        }
        if self.has_max_age {
            spec["maxAge"] = json!("1h");
        }
        spec
    }

    /// Gives a worker the settings of the manifests.
    pub fn configure(&self, config: &mut RelayConfig, relay: &Relay, database: &Arc<Database>) {
        config.outbox = relay.outbox.clone();
        let (usual_destination, usual_route) = (config.destinations["east"].clone(), config.routes.remove(0));
        for route in &relay.routes {
            let mut own = usual_route.clone();
            own.topics.clone_from(&route.topics);
            own.destinations.clone_from(&route.destinations);
            config.routes.push(own);
        }
        for (name, trouble) in NAMES.into_iter().zip(self.troubles) {
            let checked = relay.destinations.iter().find(|it| it.name == name).unwrap();
            let mut own = usual_destination.clone();
            let recovers_at = self.recovers_after.map(|seconds| Instant::now() + seconds * SECOND);
            own.port = Arc::new(Receiver { name, trouble, recovers_at, database: database.clone() });
            own.settings = checked.settings.clone();
            own.batch = checked.batch.map(|settings| BatchConfig { settings, url: None });
            own.endpoints = checked.endpoints().cloned().map(Arc::new);
            config.destinations.insert(name.to_owned(), own);
        }
    }
}

/// A Relay with these routes. `destination` makes the manifest of each of [`NAMES`].
pub fn relay_of(routes: &Value, destination: impl Fn(usize) -> Value) -> Arc<Relay> {
    let mut manifests = Manifests::default();
    let mut add = |kind: &str, name: &str, spec: Value| {
        let manifest =
            json!({ "apiVersion": "queuebox.io/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec });
        manifests.add_text(name, &manifest.to_string());
    };
    let admin = json!({ "enabled": true, "insecure": true });
    add("Relay", "shop", json!({ "routes": routes, "admin": admin, "outbox": { "pollInterval": "500ms" } }));
    for (index, name) in NAMES.into_iter().enumerate() {
        add("Destination", name, destination(index));
    }
    Arc::new(check(&manifests, Target::Local).into_relay(None).unwrap())
}

/// The key of the first message for a Destination, and of many later ones.
pub fn main_key(name: &str) -> String {
    format!("customer-of-{name}")
}

/// Marks the first message for a Destination, in a column that its copies have too.
pub const ATTEMPTS_OF_THE_FIRST: i32 = 77;

struct Receiver {
    name: &'static str,
    trouble: Trouble,
    recovers_at: Option<Instant>,
    database: Arc<Database>,
}

impl Receiver {
    fn trouble(&self) -> Trouble {
        if self.recovers_at.is_some_and(|at| at <= Instant::now()) { Trouble::None } else { self.trouble }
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
        let rows = Vec::from_iter(deliveries.iter().map(|it| self.database.lock().find(it.id).unwrap().clone()));
        let has_first =
            rows.iter().any(|row| row.max_attempts == Some(ATTEMPTS_OF_THE_FIRST) && row.topic.starts_with(self.name));
        sleep(match self.trouble() {
            Trouble::MaxInFlight => 8 * SECOND,
            Trouble::BusyKey if rows[0].key == Some(main_key(self.name)) => 5 * SECOND,
            _ => SECOND / 50,
        })
        .await;
        let response = |class, status| {
            Fault::new(class, FaultCode::Http(status), format!("HTTP {status}: no such sku"))
                .summarized(format!("HTTP {status}"))
                .judged_by_status(status, true)
        };
        match self.trouble() {
            Trouble::Poison | Trouble::PoisonWithoutKey if has_first => Err(response(Class::Transient, 500)),
            Trouble::Down => Err(response(Class::Transient, 500)),
            Trouble::HeldKey if has_first => Err(response(Class::Refused, 400)),
            Trouble::Throttled => Err(response(Class::Transient, 429).after(200 * SECOND)),
            _ => self.probe().await,
        }
    }

    async fn probe(&self) -> Result<(), Fault> {
        match self.trouble() {
            Trouble::Unreachable => Err(Fault::new(Class::NotConnected, FaultCode::Connect, "connection refused")),
            _ => Ok(()),
        }
    }
}
