//! Kafka as a destination: `acks=all`, idempotent, many records in flight, each with its own outcome (contract 7.3 to 7.5).
//!
//! Invariants:
//! - A record is handed to the client library only while the cluster is believed to be reachable. In doubt the cluster
//!   is asked first. So [`queuebox_core::Class::NotConnected`] always means that nothing was sent.
//! - A failed record never costs another one its attempt: records that fail only because of their batch are sent again
//!   alone.
//! - Order per key: one record or one [run](runs) of a key is in flight. Below that, the idempotent
//!   producer keeps the order in which it received the records, also over its own retries.
//! - A key changes its producer only while it is not [in doubt](doubts), so that Kafka refuses late requests.
//!   Every connection ends with [a reset](sockets), so that the kernel sends nothing late.
//! - Nothing here blocks the runtime: every blocking call of the library runs on a separate thread.
//!
//! ```text
//!            first contact, or doubt                 broker answers
//!   Unknown ─────────────────────────► asking ──────────────────────► Up ──┐
//!      ▲                                  │ no answer                      │ record acknowledged
//!      │   record or request timed out    ▼                                │
//!      ├────────────────────────────── Unknown, NotConnected           ◄───┘
//!      └────────────────────────────── Up: all brokers down, login refused
//! ```
//!
//! Producers are replaced only when a secret was rotated (noticed when the cluster is asked), when the library reports
//! a fatal error, when a lease ends while nothing gets through, and when one is [stuck](crate::stuck).

mod doubts;
mod partitions;
mod polled;
mod producer;
mod receipt;
mod record;
mod run_producer;
mod runs;
mod sending;
mod sockets;
mod watch;

use std::{
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use parking_lot::RwLock;
use queuebox_connect::locate_outage;
use queuebox_core::{
    Fault, LaneSet,
    ports::{Delivery, Destination, destination::Outgoing, endpoints::Endpoint},
};
use rdkafka::types::RDKafkaErrorCode;
use tokio::time::Instant;

use self::{
    partitions::{Partition, Partitions},
    producer::Producers,
    record::{Record, RecordAddress},
};
use crate::{
    client::fingerprint,
    config::DestinationConfig,
    fault::{About, KafkaFault, Undelivered, classify, from_delivery},
};

/// Time limit for asking the cluster.
const ASK_MAX: Duration = Duration::from_secs(5);

/// How long the result of a failed question is reused. Hundreds of records ask at the same time.
const ANSWER_HOLDS: Duration = Duration::from_millis(500);

/// A Kafka destination.
pub struct KafkaDestination {
    config: DestinationConfig,
    /// The topic, if the manifest names it without a placeholder.
    declared: Option<String>,
    producers: RwLock<Option<Arc<Producers>>>,
    /// Allows one question at a time, and keeps the last failure.
    asking: tokio::sync::Mutex<Option<(Instant, KafkaFault)>>,
    closed: std::sync::atomic::AtomicBool,
    partitions: Arc<Partitions>,
}

impl KafkaDestination {
    /// Creates a destination that connects when it is first used.
    pub fn new(config: DestinationConfig) -> Self {
        let declared = config.settings.topic.fixed().map(str::to_owned);
        Self {
            config,
            declared,
            producers: RwLock::new(None),
            asking: tokio::sync::Mutex::new(None),
            closed: std::sync::atomic::AtomicBool::new(false),
            partitions: Arc::default(),
        }
    }

    /// Creates a destination for checks. It has a producer of its own, since asking for a topic may create it.
    fn harmless(config: &DestinationConfig) -> Self {
        let mut config = config.clone();
        config.settings.allow_auto_create_topics = false;
        Self::new(config)
    }

    /// Sends the first message of each run, and further ones if they can follow it. Returns how many are stored.
    async fn deliver(&self, runs: &[&[Delivery]]) -> Result<Vec<usize>, Fault> {
        let delivery = &runs[0][0];
        let record = &self.record(delivery)?;
        let budget = self.config.settings.timeout.min(delivery.time_left);
        let began = Instant::now();
        let deadline = began + budget;
        let producers = self.connected(deadline).await.map_err(|fault| classify(&fault))?;
        let acks = producers.link().acks();
        let failed = match self.send(&producers, runs, began, budget).await {
            Ok(stored) => return stored.ok_or_else(Fault::stale),
            Err(failed) => failed,
        };
        let about = About {
            topic: &record.topic,
            servers: &self.config.cluster.bootstrap_servers,
            declared: self.declared.is_some(),
            size: record.size(),
            budget_ms: u64::try_from(budget.min(began.elapsed()).as_millis()).unwrap_or(u64::MAX),
        };
        if failed.given_up && budget < self.config.settings.timeout && producers.link().acks() == acks {
            // The lease ends and nothing gets through. What the library still holds could arrive later, perhaps behind
            // the messages of the lane's next owner. So these producers are dropped, and closing them discards their
            // records.
            producers.link().give_up();
        } else if failed.doubts_the_connection() {
            producers.link().doubt("a record was not acknowledged in time");
            watch::start(&producers, &self.config);
        }
        let mut fault = from_delivery(failed, &about);
        match &mut fault {
            KafkaFault::TooLarge { topic, limit, .. } => *limit = Box::pin(producers.limit_of(topic, deadline)).await,
            // The library remembers that a topic is missing. Asking makes it check again, for the next attempt.
            KafkaFault::TopicMissing { topic, .. } => producers.refresh(topic),
            _ => {}
        }
        let mut fault = classify(&fault);
        if failed.blames_the_partition() {
            let refreshing = Box::pin(self.partitions.refresh(&producers, &record.topic));
            let _ = tokio::time::timeout_at(began + delivery.time_left.min(budget + ASK_MAX), refreshing).await;
            if let Some((code, problem)) = self.locate(delivery).and_then(|(_, partition)| partition?.problem()) {
                fault = Fault { code: code.into(), ..fault.reworded(|text| format!("{text}; {problem}")) };
            }
        }
        Err(locate_outage(self, delivery, fault))
    }

    /// Where a message goes, unless that cannot be rendered.
    fn locate(&self, delivery: &Delivery) -> Option<(RecordAddress<'_>, Option<Partition>)> {
        let address = RecordAddress::of(&self.config, self.declared.as_deref(), delivery).ok()?;
        let partition = self.partitions.of(&address, self.config.settings.partitioner);
        Some((address, partition))
    }

    /// Fails for a partition without a leader. Missing replicas are a remark, because the others may be enough.
    async fn examine_partitions(&self) -> Result<Option<String>, Fault> {
        let producers = self.reached().await.map_err(|fault| classify(&fault))?;
        let Some(topic) = &self.declared else {
            return Ok(Some("the topic depends on the message, so it was not checked".to_owned()));
        };
        let mut partitions = producers.partitions(topic, ASK_MAX).await.unwrap_or_default();
        partitions.sort_by_key(|partition| (partition.has_leader, partition.in_sync));
        let Some((code, problem)) = partitions.iter().find_map(Partition::problem) else { return Ok(None) };
        let text = format!("topic {topic:?}: {problem}");
        if partitions[0].has_leader { Ok(Some(text)) } else { Err(Fault::transient(code, text)) }
    }

    /// Producers of a cluster that has the declared topic, and a broker that can be reached at its own address.
    async fn reached(&self) -> Result<Arc<Producers>, KafkaFault> {
        let producers = self.usable().await?;
        let deadline = Instant::now() + self.config.settings.timeout.min(ASK_MAX);
        let advertised = producers.ask(self.declared.as_deref(), deadline).await?;
        match tokio::task::spawn_blocking(move || advertised.problem()).await.unwrap_or_default() {
            Some(reason) => {
                Err(KafkaFault::Unreachable { servers: self.config.cluster.bootstrap_servers.clone(), reason })
            }
            None => Ok(producers),
        }
    }

    /// Producers of a cluster that is believed to be reachable.
    async fn connected(&self, deadline: Instant) -> Result<Arc<Producers>, KafkaFault> {
        if let Some(producers) = self.current()
            && producers.link().is_up()
        {
            return Ok(producers);
        }
        // Waiting for the question of another record counts as well.
        let Ok(mut last) = tokio::time::timeout_at(deadline, self.asking.lock()).await else {
            let servers = self.config.cluster.bootstrap_servers.clone();
            return Err(KafkaFault::Unreachable { servers, reason: "no response in time".into() });
        };
        if let Some(producers) = self.current()
            && producers.link().is_up()
        {
            return Ok(producers);
        }
        if let Some((asked, fault)) = &*last
            && asked.elapsed() < ANSWER_HOLDS
        {
            return Err(fault.clone());
        }
        let answer = self.ask(deadline).await;
        *last = answer.as_ref().err().map(|fault| (Instant::now(), fault.clone()));
        answer
    }

    /// Asks the cluster for the declared topic, or just whether it responds. Creates new producers first if there are
    /// none, if a secret has changed, or if the old ones failed for good.
    async fn ask(&self, deadline: Instant) -> Result<Arc<Producers>, KafkaFault> {
        let producers = self.usable().await?;
        let deadline = deadline.min(Instant::now() + ASK_MAX);
        let answer = producers.ask(self.declared.as_deref(), deadline).await;
        if let Err(KafkaFault::Unreachable { .. }) = answer {
            watch::start(&producers, &self.config);
        }
        answer?;
        producers.link().up();
        Ok(producers)
    }

    async fn usable(&self) -> Result<Arc<Producers>, KafkaFault> {
        if self.closed.load(std::sync::atomic::Ordering::Acquire) {
            return Err(KafkaFault::Closed);
        }
        if let Some(producers) = self.current() {
            let rotated = fingerprint(&self.config.cluster).is_some_and(|now| now != producers.fingerprint());
            if !rotated && !producers.link().failed_for_good() {
                return Ok(producers);
            }
            tracing::info!(
                servers = self.config.cluster.bootstrap_servers,
                rotated,
                "replacing the Kafka producer; the old one's unsent records will be retried"
            );
        }
        let config = self.config.clone();
        let servers = config.cluster.bootstrap_servers.clone();
        let made = tokio::task::spawn_blocking(move || Producers::new(&config))
            .await
            .unwrap_or_else(|_| Err(KafkaFault::Client { servers, reason: "the runtime is stopping".into() }))?;
        let made = Arc::new(made);
        let old = self.producers.write().replace(made.clone());
        if let Some(old) = old {
            old.take_back();
        }
        Ok(made)
    }

    fn current(&self) -> Option<Arc<Producers>> {
        self.producers.read().clone()
    }

    fn record<'a>(&'a self, delivery: &'a Delivery) -> Result<Record<'a>, Fault> {
        let key = delivery.routing_key.as_deref().unwrap_or(&self.config.settings.key);
        delivery.demand_json_if(|| self.config.settings.topic.needs_payload() || key.needs_payload())?;
        Record::of(&self.config, self.declared.as_deref(), delivery).map_err(|fault| classify(&fault))
    }
}

#[async_trait]
impl Destination for KafkaDestination {
    fn kind(&self) -> &'static str {
        "kafka"
    }

    async fn preview(&self, _: Option<&Endpoint>, delivery: &Delivery) -> Result<Outgoing, Fault> {
        let record = self.record(delivery)?;
        let address = match String::from_utf8(record.key.unwrap_or_default()) {
            Ok(key) => format!("topic {}, key {key:?}", record.topic),
            Err(binary) => format!("topic {}, key {:02x?}", record.topic, binary.as_bytes()),
        };
        Ok(Outgoing { address, body: delivery.payload.clone() })
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.deliver(&[&[delivery]]).await.map(drop)
    }

    async fn publish_runs(&self, runs: &[&[Delivery]]) -> Result<Vec<usize>, Fault> {
        self.deliver(runs).await
    }

    fn topic_of(&self, delivery: &Delivery) -> Option<String> {
        self.declared.is_none().then(|| self.config.settings.topic.render(&delivery.into()).ok())?
    }

    /// Until the partitions of a topic are known, each record key counts as one.
    fn partition_of(&self, delivery: &Delivery) -> u64 {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        match self.locate(delivery) {
            Some((address, Some(partition))) => hasher.hash_one((address.topic, partition.id)),
            Some((address, None)) => hasher.hash_one((address.topic, address.key)),
            None => hasher.hash_one(delivery.id),
        }
    }

    fn part_of(&self, delivery: &Delivery) -> Option<String> {
        let (address, partition) = self.locate(delivery)?;
        Some(format!("{} {:?}", address.topic, partition.map(|it| it.id)))
    }

    fn lanes_in_doubt(&self) -> LaneSet {
        self.current().map_or(LaneSet::EMPTY, |it| it.doubts.lanes().union(it.runs.lanes_in_doubt()))
    }

    async fn probe(&self) -> Result<(), Fault> {
        let deadline = Instant::now() + self.config.settings.timeout;
        let mut last = self.asking.lock().await;
        let answer = self.ask(deadline).await;
        *last = answer.as_ref().err().map(|fault| (Instant::now(), fault.clone()));
        answer.map(|_| ()).map_err(|fault| classify(&fault))
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        let harmless = Self::harmless(&self.config);
        let answer = harmless.examine_partitions().await;
        harmless.close().await;
        answer
    }

    async fn close(&self) {
        self.closed.store(true, std::sync::atomic::Ordering::Release);
        let producers = self.producers.write().take();
        if let Some(producers) = producers {
            producers.flush(self.config.settings.timeout).await;
        }
    }
}

/// A record that the library did not accept into its queue.
fn not_queued(code: RDKafkaErrorCode) -> Undelivered {
    Undelivered { code, assigned: false, given_up: false }
}
