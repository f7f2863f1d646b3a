//! Idle workers that the database notifies. The clock is paused, so all times are exact.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    ports::{Delivery, Destination, Fence, lanes::Registration},
};
use queuebox_engine::{config::OutboxSettings, worker::Worker};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use crate::{
    database::Database,
    faults::Weather,
    limits::row,
    worker::{database, line, start_with},
};

const QUIET: Duration = Duration::from_secs(20);

#[derive(Default)]
struct Receiver(Notify);

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, _: Delivery) -> Result<(), Fault> {
        self.0.notify_one();
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

struct Idle {
    database: Arc<Database>,
    notifications: Arc<Notify>,
    receiver: Arc<Receiver>,
    worker: Worker,
}

impl Idle {
    async fn start(may_rest: bool) -> Self {
        let (database, notifications, receiver) = (database(), Arc::default(), Arc::<Receiver>::default());
        let mut line = line(&database, Weather::CALM);
        line.notifications = Some(Arc::clone(&notifications));
        let worker = start_with(line, Some(receiver.clone()), |relay| {
            (relay.outbox.may_rest, relay.outbox.poll_interval) = (may_rest, Duration::from_millis(100));
        });
        sleep(QUIET).await;
        Self { database, notifications, receiver, worker }
    }

    fn rests(&self) -> bool {
        self.worker.state().lease.is_resting
    }

    /// Commits a message, and waits until the worker is quiet again.
    async fn is_delivered_within(&self, ms: u64, notifies: bool) -> bool {
        self.database.commit(vec![row(&self.database, "a.x".to_owned(), None)]);
        if notifies {
            self.notifications.notify_one();
        }
        let delivered = timeout(Duration::from_millis(ms), self.receiver.0.notified()).await;
        sleep(QUIET).await;
        delivered.is_ok()
    }
}

#[tokio::test(start_paused = true)]
async fn lost_notifications_delay_only_one_message() {
    let idle = Idle::start(true).await;
    assert!(idle.rests());
    assert!(idle.is_delivered_within(30, true).await);
    assert!(idle.rests());
    assert!(idle.is_delivered_within(2_050, false).await);
    assert!(!idle.rests());
    assert!(idle.is_delivered_within(150, false).await);
    assert!(idle.is_delivered_within(30, true).await);
    assert!(idle.rests());
    idle.worker.abort();
}

#[tokio::test(start_paused = true)]
async fn resting_worker_asks_the_database_rarely() {
    let mut line = line(&database(), Weather::CALM);
    line.notifications = Some(Arc::default());
    let calls = line.calls.clone();
    let worker = start_with(line, Some(Arc::<Receiver>::default()), |relay| {
        relay.outbox = OutboxSettings { may_rest: true, ..OutboxSettings::default() };
    });
    sleep(QUIET).await;
    *calls.lock().unwrap() = 0;
    sleep(Duration::from_secs(600)).await;
    // Two per second leave room for the inbox and the check of the tables, which this store lacks.
    let calls = *calls.lock().unwrap();
    assert!((600..=900).contains(&calls), "{calls}");
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn poll_interval_of_a_manifest_is_kept() {
    let idle = Idle::start(false).await;
    assert!(!idle.rests());
    assert!(idle.is_delivered_within(150, false).await);
    idle.worker.abort();
}

#[tokio::test(start_paused = true)]
async fn resting_worker_shares_its_lanes_with_one_that_joins() {
    let idle = Idle::start(true).await;
    let fence = Fence { worker: "other".to_owned(), token: Uuid::from_u128(1) };
    let (relay_uid, config) = ("relay".to_owned(), "1/same".to_owned());
    idle.database.register(&Registration { fence, relay_uid, config, health: String::new(), lease_ms: 600_000 });
    idle.notifications.notify_one();
    sleep(Duration::from_millis(900)).await;
    assert!(idle.worker.state().lease.lanes.0 < 64);
    sleep(QUIET).await;
    assert!(!idle.rests(), "a worker whose record it cannot read may not wake it");
    idle.worker.abort();
}

#[tokio::test(start_paused = true)]
async fn rows_of_a_paused_destination_keep_only_the_outbox_polled() {
    let database = database();
    let mut line = line(&database, Weather::CALM);
    line.notifications = Some(Arc::default());
    let calls = line.calls.clone();
    database.commit(vec![row(&database, "a.x".to_owned(), None)]);
    let worker = start_with(line, Some(Arc::<Receiver>::default()), |relay| {
        relay.outbox = OutboxSettings { may_rest: true, ..OutboxSettings::default() };
        relay.destinations.values_mut().for_each(|destination| destination.settings.paused = true);
    });
    sleep(QUIET).await;
    *calls.lock().unwrap() = 0;
    sleep(Duration::from_secs(60)).await;
    let per_second = *calls.lock().unwrap() / 60;
    assert!((9..=13).contains(&per_second), "{per_second}");
    assert!(worker.state().lease.is_resting);
    worker.abort();
}
