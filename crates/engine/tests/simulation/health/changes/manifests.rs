//! The manifests of these worlds, the changes to them, and their receiver.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode,
    pattern::Pattern,
    ports::{Delivery, Destination, endpoints::Endpoint},
    retry::RetrySchedule,
    settings::{EndpointsFrom, Holding},
    template::{Template, Vocabulary},
};
use queuebox_engine::{
    condition::Condition,
    config::{BatchConfig, BreakerSettings, OutboxSettings, RelayConfig, Route},
};
use tokio::time::sleep;

use crate::{copies::Accepting, database::Database, health::SECOND};

/// Changes concern the first topic. The second is always delivered, and the third always dropped.
pub const TOPICS: [&str; 3] = ["order.created", "user.created", "noise"];

/// What the Relay uses before and after the change.
#[derive(Debug, Clone, Copy)]
pub struct Features {
    pub endpoints: bool,
    pub fan_out: bool,
    pub batch: bool,
    pub groups: bool,
    pub hold_key: bool,
    pub max_age: bool,
    pub max_attempts: i32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Nothing,
    AddsDrop,
    AddsConditionalDrop,
    AddsFilter,
    WrongPort,
    WrongPath,
    RefusedForGood,
    MistypedTopic,
    FalseCondition,
    /// Another route delivers a part of the topic to the same destination.
    FalseSecondCondition,
    FailingCondition,
    TinyMaxAge,
    MissingTenant,
    OtherTenant,
}

impl Change {
    pub fn apply(self, features: Features, relay: &mut RelayConfig) {
        let template = |text| Template::parse(text, Vocabulary::Address).unwrap();
        relay.outbox = OutboxSettings {
            poll_interval: SECOND / 2,
            max_attempts: features.max_attempts,
            ..OutboxSettings::default()
        };
        if features.fan_out {
            relay.destinations.insert("west".to_owned(), relay.destinations["east"].clone());
            relay.destinations.get_mut("west").unwrap().port = Arc::new(Accepting);
        }
        let east = relay.destinations.get_mut("east").unwrap();
        east.settings.schedule = RetrySchedule { max: 10 * SECOND, ..RetrySchedule::default() };
        (east.settings.max_in_flight, east.settings.breaker) = (64, Some(BreakerSettings::default()));
        east.settings.max_age =
            if self == Self::TinyMaxAge { Some(SECOND / 100_000) } else { features.max_age.then_some(3_600 * SECOND) };
        east.settings.holding = if features.hold_key { Holding::Everything } else { Holding::Nothing };
        if features.endpoints {
            east.endpoints = Some(Arc::new(EndpointsFrom {
                tenant: template(match self {
                    Self::MissingTenant => "{{ headers.missing }}",
                    Self::OtherTenant => "{{ key }}",
                    _ => "{{ topic }}",
                }),
                ..crate::endpoints::settings(features.max_attempts)
            }));
        } else {
            east.batch = features.batch.then(|| BatchConfig { settings: Default::default(), url: None });
            east.settings.group_by = features.groups.then(|| template("{{ topic }}").into());
        }
        relay.routes = self.routes(relay);
    }

    fn routes(self, relay: &RelayConfig) -> Vec<Route> {
        let route = |topic, when: Option<&str>, delivers: bool| Route {
            topics: vec![Pattern::parse(topic).unwrap()],
            when: when.map(|it| Condition::compile(it).unwrap()),
            destinations: relay.destinations.keys().filter(|_| delivers).cloned().collect(),
            ..relay.routes[0].clone()
        };
        let mut routes = match self {
            Self::AddsDrop => vec![route("order.*", None, false)],
            Self::AddsConditionalDrop => {
                vec![route("order.*", Some("$key < '2'"), false), route("order.**", None, true)]
            }
            Self::AddsFilter => vec![route("order.**", Some("$key < '2'"), true)],
            Self::MistypedTopic => vec![route("orders.**", None, true)],
            Self::FalseCondition => vec![route("order.**", Some("$key = 'none'"), true)],
            Self::FalseSecondCondition => {
                vec![route("order.**", Some("$key < '2'"), true), route("order.**", Some("$key = 'none'"), true)]
            }
            Self::FailingCondition => vec![route("order.**", Some("$key > 1000"), true)],
            _ => vec![route("order.**", None, true)],
        };
        routes.extend([route("user.**", None, true), route("**", None, false)]);
        routes
    }
}

/// What has reached the receiver, from any worker.
#[derive(Default)]
pub struct Arrivals {
    pub is_down: bool,
    /// The numbers of the messages of each key and endpoint.
    pub by_queue: BTreeMap<(String, String), BTreeSet<u128>>,
    pub out_of_order: Vec<u128>,
}

/// The way of one worker to the receiver.
pub struct Connector {
    pub change: Change,
    pub database: Arc<Database>,
    pub arrivals: Arc<Mutex<Arrivals>>,
}

impl Connector {
    async fn send(&self, endpoint: &str, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        self.probe().await?;
        let status = |status: u16| Err(Fault::transient("status", "no").judged_by_status(status, true));
        let arrivals = &mut *self.arrivals.lock().unwrap();
        match self.change {
            _ if arrivals.is_down => return status(503),
            Change::WrongPath => return status(404),
            Change::RefusedForGood => return Err(Fault::refused(FaultCode::Http(404), "no")),
            _ => {}
        }
        for delivery in deliveries {
            let number =
                self.database.lock().find(delivery.id).and_then(|it| it.parent_id).unwrap_or(delivery.id).as_u128();
            let queue = arrivals.by_queue.entry((delivery.key.unwrap(), endpoint.to_owned())).or_default();
            if queue.insert(number) && queue.last() != Some(&number) {
                arrivals.out_of_order.push(number);
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Destination for Connector {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.send("", vec![delivery]).await
    }

    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        self.send("", deliveries).await
    }

    async fn publish_to(&self, endpoint: &Endpoint, delivery: Delivery) -> Result<u16, Fault> {
        self.send(&endpoint.id, vec![delivery]).await.map(|()| 200)
    }

    async fn probe(&self) -> Result<(), Fault> {
        sleep(SECOND / 50).await;
        if self.change == Change::WrongPort {
            Err(Fault::not_connected(FaultCode::Connect, "no connection"))
        } else {
            Ok(())
        }
    }
}
