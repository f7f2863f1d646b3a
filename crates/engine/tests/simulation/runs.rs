//! Requests to a broker with partitions. The worlds check their order through faults.

use std::{
    collections::{BTreeSet, HashSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Uuid,
    message::State,
    ports::{Delivery, Destination},
    settings::{BatchScope, BatchSettings, Holding},
};
use queuebox_engine::config::{BatchConfig, OutboxSettings};
use tokio::time::sleep;

use crate::{
    database::Database,
    faults::Weather,
    freshness::{count, insert},
    limits::row,
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);

/// The keys are numbers, and the topic of a message is also its topic at the broker.
#[derive(Default)]
struct Broker {
    partitions: u64,
    /// It never responds.
    down: Option<u64>,
    refused: HashSet<Uuid>,
    /// The runs of each call.
    calls: Mutex<Vec<Vec<Vec<Delivery>>>>,
    stored: Mutex<Vec<Uuid>>,
}

#[async_trait]
impl Destination for Broker {
    fn kind(&self) -> &'static str {
        "kafka"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.publish_runs(&[&[delivery]]).await.map(drop)
    }

    async fn publish_runs(&self, runs: &[&[Delivery]]) -> Result<Vec<usize>, Fault> {
        self.calls.lock().unwrap().push(runs.iter().map(|run| run.to_vec()).collect());
        if runs.iter().any(|run| Some(self.partition_of(&run[0])) == self.down) {
            sleep(30 * SECOND).await;
            let part = self.part_of(&runs[0][0]).map(Into::into);
            return Err(Fault { is_outage: true, part, ..Fault::ambiguous(FaultCode::Timeout, "no response") });
        }
        sleep(SECOND / 100).await;
        let store = |run: &&[Delivery]| {
            let accepted = run.iter().take_while(|it| it.topic == run[0].topic && !self.refused.contains(&it.id));
            accepted.inspect(|it| self.stored.lock().unwrap().push(it.id)).count()
        };
        let stored = Vec::from_iter(runs.iter().map(store));
        if stored.iter().any(|count| *count > 0) { Ok(stored) } else { Err(Fault::refused("invalid", "no")) }
    }

    fn topic_of(&self, delivery: &Delivery) -> Option<String> {
        Some(delivery.topic.clone())
    }

    fn partition_of(&self, delivery: &Delivery) -> u64 {
        delivery.key.as_ref().unwrap().parse::<u64>().unwrap() % self.partitions
    }

    fn part_of(&self, delivery: &Delivery) -> Option<String> {
        Some(self.partition_of(delivery).to_string())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

/// Runs a worker for ten seconds.
async fn deliver(database: &Arc<Database>, broker: Broker, holding: Holding) -> Arc<Broker> {
    let broker = Arc::new(broker);
    let worker = start_with(line(database, Weather::CALM), Some(broker.clone()), |relay| {
        relay.outbox = OutboxSettings::default();
        let east = relay.destinations.get_mut("east").unwrap();
        let settings = BatchSettings {
            max_messages: 1_000,
            max_bytes: 16 << 20,
            scope: BatchScope::Partition,
            ..Default::default()
        };
        east.batch = Some(BatchConfig { settings, url: None });
        (east.settings.max_in_flight, east.settings.holding) = (512, holding);
    });
    sleep(10 * SECOND).await;
    worker.abort();
    broker
}

/// One key, of whose messages every fifth has another topic.
fn insert_two_topics(database: &Database, count: usize) -> Vec<Uuid> {
    let topic = |n| if n % 5 == 4 { "b" } else { "a" }.to_owned();
    let rows = Vec::from_iter((0..count).map(|n| row(database, topic(n), Some("1".to_owned()))));
    let ids = rows.iter().map(|row| row.id).collect();
    database.commit(rows);
    ids
}

#[tokio::test(start_paused = true)]
async fn a_request_has_the_keys_of_one_partition() {
    for (partitions, calls_max) in [(6, 100), (100, 1_500)] {
        let database = database();
        insert(&database, 3_000, 3_000);
        let broker = deliver(&database, Broker { partitions, ..Default::default() }, Holding::Nothing).await;
        assert_eq!(count(&database, State::Sent), 3_000);
        let calls = broker.calls.lock().unwrap();
        assert!(calls.len() <= calls_max, "{} calls for {partitions} partitions", calls.len());
        for runs in calls.iter() {
            assert_eq!(BTreeSet::from_iter(runs.iter().map(|run| broker.partition_of(&run[0]))).len(), 1);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_hangs_holds_only_its_own_keys() {
    let database = database();
    insert(&database, 1_200, 300);
    deliver(&database, Broker { partitions: 6, down: Some(2), ..Default::default() }, Holding::Nothing).await;
    assert_eq!(count(&database, State::Sent), 1_000);
}

#[tokio::test(start_paused = true)]
async fn a_refused_message_costs_the_others_neither_an_attempt_nor_a_repeat() {
    let database = database();
    let ids = insert(&database, 2_000, 200);
    let refused = HashSet::from_iter(ids.iter().copied().step_by(97));
    let broker = Broker { partitions: 3, refused: refused.clone(), ..Default::default() };
    let broker = deliver(&database, broker, Holding::Nothing).await;
    for row in database.lock().rows.values() {
        let expected = if refused.contains(&row.id) { (State::Dead, 1) } else { (State::Sent, 0) };
        assert_eq!((row.state, row.attempt), expected, "{}", row.sequence);
    }
    assert_eq!(broker.stored.lock().unwrap().len(), 2_000 - refused.len());
}

#[tokio::test(start_paused = true)]
async fn a_key_has_one_run_for_each_topic() {
    let database = database();
    let ids = insert_two_topics(&database, 3_000);
    let broker = Broker { partitions: 1, refused: [ids[4]].into(), ..Default::default() };
    let broker = deliver(&database, broker, Holding::Nothing).await;
    assert_eq!((count(&database, State::Sent), count(&database, State::Dead)), (2_999, 1));
    let sizes = Vec::from_iter(broker.calls.lock().unwrap().iter().map(|runs| runs.concat().len()));
    assert!(sizes.len() < 30, "{sizes:?}");
    let stored = broker.stored.lock().unwrap();
    let (second, first): (Vec<Uuid>, Vec<Uuid>) =
        stored.iter().partition(|id| (id.as_u128() - ids[0].as_u128()) % 5 == 4);
    assert!(stored.len() == 2_999 && first.is_sorted() && second.is_sorted());
}

#[tokio::test(start_paused = true)]
async fn no_message_of_another_topic_passes_a_dead_letter_that_holds_its_key() {
    let database = database();
    let ids = insert_two_topics(&database, 30);
    let broker = Broker { partitions: 1, refused: [ids[14]].into(), ..Default::default() };
    let broker = deliver(&database, broker, Holding::Everything).await;
    assert_eq!(*broker.stored.lock().unwrap(), ids[..14]);
    assert_eq!((count(&database, State::Dead), count(&database, State::Pending)), (1, 15));
}
