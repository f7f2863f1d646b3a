//! A lane stays with its worker while a failed request of one of its keys may still arrive.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, LaneSet,
    message::State,
    ports::{Delivery, Destination},
};
use tokio::time::{Instant, sleep};

use crate::{
    database::Database,
    faults::Weather,
    freshness::{count, insert},
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Its requests time out until `works_at`. As with Kafka, only its own success ends a doubt.
struct Producer {
    works_at: Instant,
    in_doubt: Mutex<LaneSet>,
}

impl Producer {
    fn working_after(wait: Duration) -> Arc<Self> {
        Arc::new(Self { works_at: Instant::now() + wait, in_doubt: Mutex::new(LaneSet::EMPTY) })
    }
}

#[async_trait]
impl Destination for Producer {
    fn kind(&self) -> &'static str {
        "kafka"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        if Instant::now() >= self.works_at {
            self.in_doubt.lock().unwrap().remove(delivery.lane);
            return Ok(());
        }
        sleep(2 * SECOND).await;
        self.in_doubt.lock().unwrap().insert(delivery.lane);
        Err(Fault { is_outage: true, ..Fault::ambiguous(FaultCode::Timeout, "no response") })
    }

    fn lanes_in_doubt(&self) -> LaneSet {
        *self.in_doubt.lock().unwrap()
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

fn start(database: &Arc<Database>, name: &str, producer: &Arc<Producer>) -> queuebox_engine::worker::Worker {
    start_with(line(database, Weather::CALM), Some(producer.clone()), |relay| relay.worker_name = name.to_owned())
}

#[tokio::test(start_paused = true)]
async fn stopping_worker_fences_its_keys_first() {
    // The stop meets the first request in flight, its back-off, and a later request.
    for stop_after_ms in [1_500, 2_700, 3_100, 6_000] {
        let (database, producer) = (database(), Producer::working_after(10 * SECOND));
        insert(&database, 3, 3);
        let (worker, began) = (start(&database, "old", &producer), Instant::now());
        sleep(Duration::from_millis(stop_after_ms)).await;
        worker.stop(DRAIN_TIMEOUT).await;
        assert!(producer.lanes_in_doubt().is_empty() && count(&database, State::Sent) > 0, "{stop_after_ms}");
        assert!(began.elapsed() < 25 * SECOND, "{stop_after_ms}: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn new_worker_gets_a_lane_only_when_its_keys_are_fenced() {
    let (database, old) = (database(), Producer::working_after(10 * SECOND));
    insert(&database, 12, 12);
    let _old = start(&database, "old", &old);
    sleep(3 * SECOND).await;
    let _new = start(&database, "new", &Producer::working_after(Duration::ZERO));
    sleep(30 * SECOND).await;
    assert_eq!((old.lanes_in_doubt(), count(&database, State::Sent)), (LaneSet::EMPTY, 12));
}

#[tokio::test(start_paused = true)]
async fn lane_moves_in_time_if_its_keys_cannot_be_fenced() {
    let (database, old) = (database(), Producer::working_after(3_600 * SECOND));
    insert(&database, 3, 3);
    let worker = start(&database, "old", &old);
    sleep(3 * SECOND).await;
    let began = Instant::now();
    worker.stop(DRAIN_TIMEOUT).await;
    assert!((DRAIN_TIMEOUT / 2..DRAIN_TIMEOUT * 2 / 3).contains(&began.elapsed()), "{:?}", began.elapsed());
    let _new = start(&database, "new", &Producer::working_after(Duration::ZERO));
    sleep(10 * SECOND).await;
    assert_eq!(count(&database, State::Sent), 3);
}
