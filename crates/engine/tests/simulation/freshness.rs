//! What fresh reads and expiry cost a slow destination. The worlds check the rules themselves.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{Delivery, Destination},
    settings::Holding,
};
use queuebox_engine::{
    config::{DestinationConfig, OutboxSettings},
    worker::Worker,
};
use tokio::time::sleep;

use crate::{
    database::{Database, Row},
    faults::Weather,
    limits::row,
    store::Line,
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);

/// Takes one message a second.
#[derive(Default)]
struct Slow(Mutex<Vec<Uuid>>);

#[async_trait]
impl Destination for Slow {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.0.lock().unwrap().push(delivery.id);
        sleep(SECOND).await;
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

fn start(line: Line, change: impl FnOnce(&mut DestinationConfig)) -> (Worker, Arc<Slow>) {
    let receiver = Arc::new(Slow::default());
    let worker = start_with(line, Some(receiver.clone()), |relay| {
        relay.outbox = OutboxSettings { lease: 120 * SECOND, ..OutboxSettings::default() };
        let east = relay.destinations.get_mut("east").unwrap();
        east.settings.max_in_flight = 1;
        change(east);
    });
    (worker, receiver)
}

/// Spreads messages over `keys`. With none, they have no key.
pub fn insert(database: &Database, count: usize, keys: i64) -> Vec<Uuid> {
    let keyed = |row: Row| Row { key: row.sequence.checked_rem(keys).map(|key| key.to_string()), ..row };
    let rows: Vec<Row> = (0..count).map(|_| keyed(row(database, "a".to_owned(), None))).collect();
    let ids = rows.iter().map(|row| row.id).collect();
    database.commit(rows);
    ids
}

pub fn count(database: &Database, state: State) -> usize {
    database.lock().rows.values().filter(|row| row.state == state).count()
}

#[tokio::test(start_paused = true)]
async fn database_that_takes_seconds_still_makes_progress() {
    let database = database();
    insert(&database, 20, 3);
    let mut line = line(&database, Weather::CALM);
    line.delay_max_us = 4_000_000;
    let (worker, _) = start(line, |_| {});
    sleep(300 * SECOND).await;
    assert_eq!(count(&database, State::Sent), 20);
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn overloaded_destination_keeps_its_rate_while_messages_expire() {
    for keys in [0, 1, 10] {
        let database = database();
        let (worker, receiver) = start(line(&database, Weather::CALM), |east| east.settings.max_age = Some(3 * SECOND));
        for _ in 0..300 {
            insert(&database, 5, keys);
            sleep(SECOND / 10).await;
        }
        sleep(10 * SECOND).await;
        let arrived = receiver.0.lock().unwrap().len();
        assert!(arrived >= 29, "{keys} keys: {arrived}");
        assert_eq!([count(&database, State::Sent), count(&database, State::Dead)], [arrived, 1_500 - arrived]);
        worker.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn expired_message_holds_its_key() {
    let database = database();
    insert(&database, 1, 1);
    sleep(60 * SECOND).await;
    insert(&database, 1, 1);
    let (worker, _) = start(line(&database, Weather::CALM), |east| {
        (east.settings.holding, east.settings.max_age) = (Holding::Everything, Some(30 * SECOND));
    });
    sleep(20 * SECOND).await;
    assert_eq!([count(&database, State::Dead), count(&database, State::Pending)], [1, 1]);
    worker.abort();
}

mod thorough {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_destination_keeps_its_rate_and_its_order_with_small_reads() {
        for keys in [0, 1, 10, 5_000] {
            let database = database();
            let ids = insert(&database, 2_000, keys);
            let (worker, receiver) = start(line(&database, Weather::CALM), |_| {});
            sleep(10 * SECOND).await;
            let loaded = database.lock().loaded;
            for _ in 0..60 {
                insert(&database, 1, keys);
                sleep(SECOND).await;
            }
            let (arrived, loaded) = (receiver.0.lock().unwrap().clone(), database.lock().loaded - loaded);
            assert!(
                arrived.len() >= 65 && loaded < 600,
                "{keys} keys: {} arrived, {loaded} rows were read",
                arrived.len()
            );
            assert_eq!(arrived, ids[..arrived.len()], "{keys} keys");
            worker.abort();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn backlog_of_a_paused_destination_expires_with_linear_work() {
        let mut scanned = Vec::new();
        for rows in [10_000, 40_000] {
            let database = database();
            insert(&database, rows, 7);
            let (worker, _) = start(line(&database, Weather::CALM), |east| {
                (east.settings.paused, east.settings.max_age) = (true, Some(9 * SECOND))
            });
            sleep(8 * SECOND).await;
            assert_eq!(count(&database, State::Dead), 0);
            database.lock().scanned = 0;
            sleep(10 * SECOND).await;
            assert_eq!(count(&database, State::Dead), rows);
            scanned.push(database.lock().scanned);
            worker.abort();
        }
        assert!(scanned[1] < 6 * scanned[0], "{scanned:?} rows scanned");
    }
}
