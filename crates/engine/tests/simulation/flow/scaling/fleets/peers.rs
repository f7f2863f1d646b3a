//! What the workers of a fleet talk to besides their database: the receivers, and a broker.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use futures::{FutureExt as _, future::BoxFuture};
use queuebox_core::{
    Fault, FaultCode, Lane, Signal, Uuid,
    ports::{Admission, Delivery, Destination, Intake, Received, Source, endpoints::Endpoint, source::SourceHealth},
};
use tokio::time::{Instant, sleep, sleep_until};

use super::world::{SLOW, World};
use crate::{
    database::Database,
    flow::{SECOND, receivers::TIMEOUT, scaling::pods::BROKEN},
};

/// One message in one request.
#[derive(Debug, Clone)]
pub struct Attempt {
    /// The row that the application inserted, or that the inbox forwarded.
    pub message: Uuid,
    pub key: String,
    pub lane: Lane,
    pub is_healthy: bool,
    pub began: Instant,
    /// When the response is due.
    pub ends: Instant,
    pub succeeds: bool,
}

/// The way from one worker to all receivers, on which messages take turns on the worker's processor.
pub struct Port {
    pub world: Arc<World>,
    pub database: Arc<Database>,
    pub attempts: Arc<Mutex<Vec<Attempt>>>,
    pub busy_until: Mutex<Instant>,
}

#[async_trait]
impl Destination for Port {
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
        let cost = self.world.settings.cost * deliveries.len() as u32;
        let began = Instant::now().max(*self.busy_until.lock().unwrap()) + cost;
        *self.busy_until.lock().unwrap() = began;
        sleep_until(began).await;
        let (is_healthy, takes) = match deliveries[0].topic.as_str() {
            SLOW => (false, self.world.slow_response_time),
            BROKEN => (false, Duration::MAX),
            _ => (true, self.world.settings.response_time),
        };
        let (ends, succeeds) = (began + takes.min(TIMEOUT), takes < TIMEOUT);
        for delivery in deliveries {
            let parent = self.database.lock().get(delivery.id).and_then(|row| row.parent_id);
            let (message, key) = (parent.unwrap_or(delivery.id), delivery.key.unwrap());
            let lane = self.database.lane_of_key(&key);
            self.attempts.lock().unwrap().push(Attempt { message, key, lane, is_healthy, began, ends, succeeds });
        }
        sleep_until(ends).await;
        if succeeds {
            Ok(())
        } else {
            Err(Fault::ambiguous(FaultCode::Timeout, "no response in time").with_signal(Signal::TimedOut))
        }
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

/// A queue that one worker at a time may read. A message stays in it until it is stored.
#[derive(Default)]
pub struct Broker(Mutex<VecDeque<Received>>);

impl Broker {
    pub fn publish(&self, number: usize, key: String) {
        let headers = vec![("number".to_owned(), number.to_string()), ("aggregate".to_owned(), key)];
        self.0.lock().unwrap().push_back(Received { body: "{}".into(), headers, ..Received::default() });
    }
}

#[async_trait]
impl Source for Broker {
    fn kind(&self) -> &'static str {
        "nats"
    }

    async fn run(&self, intake: Arc<dyn Intake>, mut stop: BoxFuture<'static, ()>) {
        while (&mut stop).now_or_never().is_none() {
            let batch = Vec::from(self.0.lock().unwrap().clone());
            if batch.is_empty() {
                sleep(SECOND / 50).await;
                continue;
            }
            let admissions = intake.admit(batch).await;
            let stored = admissions.iter().take_while(|it| matches!(it, Admission::Stored(_) | Admission::Duplicate));
            self.0.lock().unwrap().drain(..stored.count());
            sleep(SECOND / 50).await;
        }
    }

    fn has_one_reader(&self) -> bool {
        true
    }

    fn health(&self) -> SourceHealth {
        SourceHealth::Up
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        Ok(None)
    }
}
