//! With `batch`, no record stands in Kafka's log before an earlier one of its key, while brokers and workers fail.
//! Whenever the outbox is empty, the last record of each key is its newest.
//! `QUEUEBOX_CLUSTER_ROUNDS` repeats the scenario on one cluster, each time with new topics, tables and workers.

use std::{pin::pin, time::Duration};

use futures::FutureExt;
use serde_json::{Value, json};

use crate::{
    brokers::{BrokerKind, Cluster, Line},
    support::{Kind, PATIENCE, Worker, World, number},
};

/// The record keys of the partitions 0, 1 and 2.
const KEYS: [&str; 3] = ["f", "a", "b"];
/// Each key gets this many messages in one transaction, which makes five batches.
const BURST: i64 = 100;
/// The topics accept this size.
const BYTES_MAX: usize = 300_000;

struct Round {
    world: World,
    /// A topic with three replicas, and one whose partitions go down with their nodes.
    lines: [Line; 2],
    /// The messages of each of the six keys so far.
    count: i64,
    /// The number of the message that is too large in each key.
    large: i64,
    /// The values of `count` at which everything was delivered.
    rests: Vec<i64>,
}

impl Round {
    /// Inserts a burst, and returns when its first message is sent. So a fault that follows meets batches in flight.
    async fn begin_burst(&mut self) {
        let Self { count, large, lines: [first, second], .. } = &*self;
        let (topics, keys) = (format!("{},{}", first.name, second.name), KEYS.join(","));
        let insert = format!(
            "INSERT INTO outbox (topic, key, payload) \
             SELECT t, t || k, jsonb_build_object('k', k, 'n', n, 'fill', repeat('x', (n = {large})::int * {BYTES_MAX})) \
             FROM generate_series({count}, {count} + {BURST} - 1) n, \
                  unnest('{{{topics}}}'::text[]) t, unnest('{{{keys}}}'::text[]) k ORDER BY n"
        );
        self.world.db.execute(&insert).await;
        let sent = format!("SELECT count(*) AS n FROM outbox WHERE sequence > 6 * {count} AND state = 'sent'");
        while self.world.db.count(&sent).await == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        self.count += BURST;
    }

    async fn wait_for_count(&self, condition: &str, wanted: i64) {
        let sql = format!("SELECT count(*) AS n FROM outbox WHERE state IN ('pending', 'processing') AND {condition}");
        self.world.db.wait_row(&sql, |row| number(row, "n") == wanted).await;
    }

    async fn rest(&mut self) {
        self.wait_for_count("true", 0).await;
        self.rests.push(self.count);
    }

    async fn deliver_burst(&mut self) {
        self.begin_burst().await;
        self.rest().await;
    }

    /// Delivers bursts until one has gone out in batches. Records that go one by one would prove nothing.
    async fn wait_for_batches(&mut self, worker: &Worker) {
        let publishes = async || {
            worker
                .metric("queuebox_outbox_publish_duration_seconds_count", &[("destination_type", "kafka")])
                .await
                .unwrap_or_default()
        };
        self.rest().await;
        loop {
            let before = publishes().await;
            self.deliver_burst().await;
            if (1.0..BURST as f64).contains(&(publishes().await - before)) {
                return;
            }
        }
    }

    async fn disturb(&mut self, cluster: &Cluster, frozen: usize) {
        let first = self.world.start().await;
        self.wait_for_batches(&first).await;
        self.large = self.count + BURST / 2;
        self.deliver_burst().await;

        // The replicated partition of the frozen node gets another leader. Its other partition holds only its own key.
        self.wait_for_batches(&first).await;
        self.begin_burst().await;
        cluster.nodes[frozen].pause().await;
        self.begin_burst().await;
        let stuck = format!("{}{}", self.lines[1].name, KEYS[frozen]);
        self.wait_for_count(&format!("key <> '{stuck}'"), 0).await;
        self.wait_for_count(&format!("key = '{stuck}' AND attempt = 1"), 1).await;
        first.process.kill9().await;
        cluster.nodes[frozen].cont().await;

        let second = self.world.start().await;
        cluster.leader().await;
        self.wait_for_batches(&second).await;
        let mut election = pin!(cluster.restore_kafka_leaders());
        while election.as_mut().now_or_never().is_none() {
            self.deliver_burst().await;
        }

        self.wait_for_batches(&second).await;
        self.begin_burst().await;
        second.process.kill9().await;
        self.world.start().await;
    }
}

/// The first copy of each record follows that of the one before it. At each rest and at the end, the last record of a
/// key is its newest, and no record from before a rest comes later. Returns the number of repeats.
async fn assert_order(line: &Line, count: i64, large: i64, rests: &[i64]) -> usize {
    let expected: Vec<_> = (0..count).filter(|n| *n != large).collect();
    let log = line.arrived().await;
    for key in KEYS {
        let mut next = 0;
        let mut last = -1;
        for record in log.iter().filter(|record| record.key.as_deref() == Some(key)) {
            let n = number(&serde_json::from_slice::<Value>(&record.body).unwrap(), "n");
            let due = expected.get(next).copied().unwrap_or(count);
            assert!(n <= due, "{key}: {n} stands before {due}");
            assert!(n != due || !rests.contains(&n) || last == n - 1, "{key}: {last} was the last record before {n}");
            assert!(!rests.iter().any(|rest| n < *rest && *rest <= last), "{key}: {n} has arrived late, after {last}");
            next += usize::from(n == due);
            last = n;
        }
        assert_eq!(next, expected.len(), "{key}: records are missing");
        assert_eq!(last, count - 1, "{key}: the last record is not the newest");
    }
    log.len() - KEYS.len() * expected.len()
}

async fn run_round(cluster: &Cluster, round: usize) {
    cluster.leader().await;
    let lines = [cluster.kafka_topic(3, BYTES_MAX).await, cluster.kafka_topic(1, BYTES_MAX).await];
    let kafka = json!({ "topic": "{{ topic }}", "keyTemplate": "{{ payload.k }}", "timeout": "3s" });
    let world = World::on(Kind::Postgres)
        .await
        .short_lease()
        .destination("out", cluster.line.as_destination())
        .destination("out", json!({ "kafka": kafka, "batch": { "maxMessages": BURST / 5 } }))
        .routes(&[("**", &["out"])]);
    let mut state = Round { world, lines, count: 0, large: -1, rests: Vec::new() };
    Box::pin(tokio::time::timeout(PATIENCE * 3, state.disturb(cluster, round % 3))).await.expect("batches flow again");
    let Round { world, lines, count, large, rests } = state;
    world.db.wait_states("outbox", &[("sent", 6 * (count - 1)), ("dead", 6)]).await;
    world.finish().await;
    let repeats =
        tokio::join!(assert_order(&lines[0], count, large, &rests), assert_order(&lines[1], count, large, &rests));
    eprintln!("{} round {round}: {} messages, {} repeats", jiff::Timestamp::now(), 6 * count, repeats.0 + repeats.1);
    tokio::join!(lines[0].remove(), lines[1].remove());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keep_the_order_of_each_key_on_postgres() {
    let cluster = Cluster::start(BrokerKind::Kafka).await;
    for round in 0..std::env::var("QUEUEBOX_CLUSTER_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap()) {
        run_round(&cluster, round).await;
    }
}
