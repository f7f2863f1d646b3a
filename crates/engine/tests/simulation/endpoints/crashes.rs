//! Workers crash again and again while some endpoints hang.
//!
//! > Healthy endpoints and other destinations wait for seconds at most, and a poison message is the only dead letter.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Signal,
    message::State,
    ports::{Delivery, Destination, endpoints::Endpoint},
};
use queuebox_engine::{config::DestinationConfig, worker::Worker};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::{Customers, SECOND, in_worlds};
use crate::{
    faults::Weather,
    tiers::{Tier, in_tiers},
    worker::line,
};

struct Receivers {
    customers: Arc<Customers>,
    /// How long the healthy endpoint takes, and the poison message until it ends its worker.
    response_time: Duration,
    crash: Notify,
}

#[async_trait]
impl Destination for Receivers {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.customers.publish(delivery).await
    }

    async fn publish_to(&self, endpoint: &Endpoint, delivery: Delivery) -> Result<u16, Fault> {
        if endpoint.url == "hangs" {
            sleep(30 * SECOND).await;
            return Err(Fault::ambiguous(FaultCode::Timeout, "no response").with_signal(Signal::TimedOut));
        }
        sleep(self.response_time).await;
        if endpoint.url == "poison" {
            self.crash.notify_one();
            std::future::pending::<()>().await;
        }
        self.customers.arrive(&endpoint.id, &delivery);
        Ok(200)
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

impl Receivers {
    fn draw(rng: &mut StdRng) -> Arc<Self> {
        let customers = Customers::new();
        customers.add(0, "well", "well", None);
        customers.add(1, "poison", "poison", None);
        for id in 2..rng.random_range(3..7) {
            customers.add(id, &id.to_string(), "hangs", None);
            for key in 0..rng.random_range(1..150) {
                customers.send(&id.to_string(), Some(key));
            }
        }
        let response_time = [SECOND / 50, SECOND / 2, 2 * SECOND][rng.random_range(0..3)];
        Arc::new(Self { customers, response_time, crash: Notify::new() })
    }

    /// Starts a worker, and waits until it has taken the lanes over.
    async fn start(self: &Arc<Self>, number: u64) -> Worker {
        let line = line(&self.customers.database, Weather { lists_writers: true, ..Weather::CALM });
        let worker = self.customers.start(line, number, 86_400 * SECOND, |relay| {
            relay.destinations.get_mut("east").unwrap().port = self.clone();
            let west = DestinationConfig { endpoints: None, ..relay.destinations["east"].clone() };
            relay.destinations.insert("west".to_owned(), west);
            relay.routes[0].destinations.push("west".to_owned());
        });
        while worker.state().dispatcher.lanes == 0 {
            sleep(SECOND / 50).await;
        }
        worker
    }

    fn send_to_healthy(&self, count: usize) {
        (0..count).for_each(|_| drop(self.customers.send("well", None)));
    }

    fn dead_topics(&self) -> Vec<String> {
        let tables = self.customers.database.lock();
        tables.rows.values().filter(|row| row.state == State::Dead).map(|row| row.topic.clone()).collect()
    }
}

fn hanging_suspects_delay_other_receivers_only_by_seconds(tier: Tier) {
    in_worlds(tier.seeds(20), async |seed| {
        let rng = &mut StdRng::seed_from_u64(seed);
        let receivers = Receivers::draw(rng);
        let kills = rng.random_range(1..=5);
        for number in 0..kills {
            let worker = receivers.start(number).await;
            sleep(SECOND * rng.random_range(3..8)).await;
            worker.abort();
        }
        let _worker = receivers.start(kills).await;
        for _ in 0..70 {
            receivers.send_to_healthy(2);
            sleep(SECOND).await;
        }
        sleep(8 * SECOND).await;
        let arrivals = receivers.customers.arrivals.lock().unwrap();
        let healthy = arrivals.iter().filter(|it| it.row.topic == "well");
        let waits: Vec<i64> = healthy.map(|it| (it.at_us - it.row.created_at) / 1_000_000).collect();
        assert!(waits.len() == 280 && waits.iter().all(|seconds| *seconds < 8), "seed {seed}: {waits:?}");
    });
}

fn a_poison_message_among_hanging_ones_is_the_only_dead_letter(tier: Tier) {
    in_worlds(tier.seeds(20), async |seed| {
        let receivers = Receivers::draw(&mut StdRng::seed_from_u64(seed));
        // The hanging messages may be suspects already. A poison message that takes its time would then end them too.
        let kills = if receivers.response_time < SECOND / 4 { 4 } else { 0 };
        for number in 0..kills {
            let worker = receivers.start(100 + number).await;
            sleep(8 * SECOND).await;
            worker.abort();
        }
        receivers.customers.send("poison", None);
        for number in 0..8 {
            receivers.send_to_healthy(5);
            let worker = receivers.start(number).await;
            let limit = if receivers.dead_topics().is_empty() { 600 } else { 60 };
            let has_crashed = timeout(limit * SECOND, receivers.crash.notified()).await.is_ok();
            worker.abort();
            if !has_crashed {
                break;
            }
        }
        assert_eq!(receivers.dead_topics(), ["poison"], "seed {seed}");
    });
}

in_tiers! {
    all:
    hanging_suspects_delay_other_receivers_only_by_seconds,
    a_poison_message_among_hanging_ones_is_the_only_dead_letter,
}
