//! The producers of the client library, and what is known about their connection.

use std::{
    collections::HashMap,
    error::Error,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use queuebox_core::settings::kafka::Partitioner;
use rdkafka::{
    ClientContext, Offset,
    admin::{AdminClient, AdminOptions, ResourceSpecifier},
    client::OAuthToken,
    config::{ClientConfig, RDKafkaLogLevel},
    error::{KafkaError, RDKafkaErrorCode},
    message::{DeliveryResult, Message},
    producer::{NoCustomPartitioner, Producer, ProducerContext, PurgeConfig},
};
use tokio::{runtime::Handle, time::Instant};

use super::{
    doubts::Doubts,
    not_queued,
    partitions::Partition,
    polled::PolledProducer,
    receipt::{Outcome, Ticket, hand_over},
    record::Record,
    runs::Runs,
    sockets::Sockets,
};
use crate::{
    advertised::Advertised,
    client::{DropElsewhere, Fingerprint, log, overrides, properties},
    config::{Compression, DestinationConfig},
    fault::{KafkaFault, Undelivered, reason_of},
    stuck::found_no_broker,
    token::{self, Tokens},
};

/// The largest batch of records for one partition. It is just below the limit that topics have by default.
pub(super) const BATCH_BYTES: u64 = 1_000_000;

/// Maximum number of remembered topics that accept only smaller batches than ours.
const NARROW_MAX: usize = 1024;

/// Time after which larger batches are tried again, since the limit may have been raised.
const NARROW_HOLDS: Duration = Duration::from_secs(600);

/// Pause between two questions about a topic that is being created.
const ASK_AGAIN: Duration = Duration::from_millis(200);

/// Minimum time between two look-ups of a topic's limit.
const LIMIT_HOLDS: Duration = Duration::from_secs(60);

/// Time limit for looking up a topic's limit, which only appears in messages for users.
const LIMIT_WAIT: Duration = Duration::from_secs(2);

const UNKNOWN: u8 = 0;
const UP: u8 = 1;
const FAILED: u8 = 2;

/// What is known about the connection.
#[derive(Debug, Default)]
pub(super) struct Link {
    state: AtomicU8,
    /// Acknowledged records.
    acks: AtomicU64,
    /// The last error of the library, for messages.
    complaint: Mutex<Option<Complaint>>,
}

#[derive(Debug, Clone)]
struct Complaint {
    text: String,
    login: bool,
}

impl Link {
    pub(super) fn is_up(&self) -> bool {
        self.state.load(Ordering::Acquire) == UP
    }

    pub(super) fn up(&self) {
        let before = self.state.compare_exchange(UNKNOWN, UP, Ordering::AcqRel, Ordering::Acquire);
        if before.is_ok() {
            *self.complaint.lock() = None;
        }
    }

    /// The next record asks the cluster first.
    pub(super) fn doubt(&self, why: &str) {
        if self.state.compare_exchange(UP, UNKNOWN, Ordering::AcqRel, Ordering::Acquire).is_ok() {
            tracing::debug!(why, "the Kafka cluster is asked before the next record");
        }
    }

    pub(super) fn acks(&self) -> u64 {
        self.acks.load(Ordering::Relaxed)
    }

    /// Marks the producers as unusable.
    pub(super) fn give_up(&self) {
        self.state.store(FAILED, Ordering::Release);
    }

    /// Whether the producers must not be used again.
    pub(super) fn failed_for_good(&self) -> bool {
        self.state.load(Ordering::Acquire) == FAILED
    }

    fn complain(&self, code: RDKafkaErrorCode, text: &str) {
        use RDKafkaErrorCode as C;
        let login = matches!(code, C::Authentication | C::SaslAuthenticationFailed | C::UnsupportedSASLMechanism);
        match code {
            C::AllBrokersDown => self.doubt(text),
            _ if login => self.doubt(text),
            _ => {}
        }
        let mut complaint = self.complaint.lock();
        // "All brokers are down" follows the error with the reason.
        if code != C::AllBrokersDown || complaint.is_none() {
            *complaint = Some(Complaint { text: text.to_owned(), login });
        }
    }

    fn unreachable(&self, servers: &str, otherwise: &str) -> KafkaFault {
        let servers = servers.to_owned();
        match self.complaint.lock().clone() {
            Some(Complaint { text, login: true }) => KafkaFault::Login { servers, reason: text },
            Some(Complaint { text, .. }) => KafkaFault::Unreachable { servers, reason: text },
            None => KafkaFault::Unreachable { servers, reason: otherwise.to_owned() },
        }
    }
}

/// Receives the library's reports on its polling thread.
pub(super) struct Reports {
    link: Arc<Link>,
    tokens: Option<Arc<Tokens>>,
    /// A fatal error is how the producer for runs stops at a gap, so it is not logged as one.
    is_for_runs: bool,
    pub sockets: Sockets,
}

impl Reports {
    fn new(link: &Arc<Link>, tokens: Option<&Arc<Tokens>>, is_for_runs: bool) -> Self {
        Self { link: link.clone(), tokens: tokens.cloned(), is_for_runs, sockets: Sockets::default() }
    }

    /// The same for a further producer.
    pub(super) fn for_another(&self) -> Self {
        Self::new(&self.link, self.tokens.as_ref(), self.is_for_runs)
    }
}

impl ClientContext for Reports {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _config: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        token::generate(self.tokens.as_ref())
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        log(if self.is_for_runs && facility == "FATAL" { RDKafkaLogLevel::Debug } else { level }, facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        match error.rdkafka_error_code().unwrap_or(RDKafkaErrorCode::Unknown) {
            // Neither a stopped run nor a connection that we have ended says why the cluster cannot be reached.
            RDKafkaErrorCode::GaplessGuarantee => {}
            _ if self.sockets.is_cut() => {}
            code => self.link.complain(code, &token::handle_error(self.tokens.as_deref(), code, reason)),
        }
    }
}

impl ProducerContext<NoCustomPartitioner> for Reports {
    type DeliveryOpaque = Box<Ticket>;

    fn delivery(&self, result: &DeliveryResult<'_>, ticket: Box<Ticket>) {
        ticket.report(match result {
            // The library takes a record for stored when a later one is, and then has no offset for it. That is wrong if
            // the partition did not know the producer yet, because then it accepts any sequence number.
            Ok(message) if Offset::from_raw(message.offset()) == Offset::Invalid => {
                Err(Undelivered { code: RDKafkaErrorCode::NoOffset, assigned: true, given_up: false })
            }
            Ok(message) => {
                self.link.acks.fetch_add(1, Ordering::Relaxed);
                self.link.up();
                Ok(message.partition())
            }
            Err((error, message)) => Err(Undelivered {
                code: error.rdkafka_error_code().unwrap_or(RDKafkaErrorCode::Unknown),
                assigned: message.partition() >= 0,
                given_up: false,
            }),
        });
    }
}

type Native = DropElsewhere<PolledProducer>;

/// One producer for nearly everything, and a second one that sends records alone. The second one is created when the
/// first batch is refused as a whole. A third one sends [runs](super::runs). All have the same credentials.
pub(super) struct Producers {
    servers: String,
    /// The settings that all clients of this cluster need.
    shared: ClientConfig,
    config: ClientConfig,
    fingerprint: Fingerprint,
    link: Arc<Link>,
    tokens: Option<Arc<Tokens>>,
    batching: Native,
    single: OnceLock<Option<Native>>,
    pub runs: Arc<Runs>,
    /// The keys that must not begin a run, because a record that was sent without one has failed.
    pub doubts: Doubts,
    /// Whether a task [watches](super::watch) them.
    pub is_watched: AtomicBool,
    /// Topics whose limit is below our batch size, so their records are sent alone.
    narrow: RwLock<HashMap<String, Instant>>,
    limits: tokio::sync::Mutex<HashMap<String, (Instant, Option<u64>)>>,
}

impl Producers {
    /// Blocks while the library starts its threads and reads certificates.
    pub(super) fn new(config: &DestinationConfig) -> Result<Self, KafkaFault> {
        let (shared, fingerprint) = properties(&config.cluster)?;
        let mut native = shared.clone();
        let timeout_ms = config.settings.timeout.as_millis().max(1);
        let codec = match config.settings.compression {
            Compression::None => "none",
            Compression::Gzip => "gzip",
            Compression::Snappy => "snappy",
            Compression::Lz4 => "lz4",
            Compression::Zstd => "zstd",
        };
        let partitioner = match config.settings.partitioner {
            Partitioner::Murmur2 => "murmur2_random",
            Partitioner::Crc32 => "consistent_random",
        };
        native
            .set("acks", "all")
            .set("enable.idempotence", "true")
            .set("compression.codec", codec)
            .set("allow.auto.create.topics", config.settings.allow_auto_create_topics.to_string())
            // Time limit of a record, including the library's own retries.
            .set("delivery.timeout.ms", timeout_ms.to_string())
            .set("request.timeout.ms", timeout_ms.to_string())
            .set("partitioner", partitioner)
            // How long a topic may be unknown before its records fail. A topic that brokers create on demand needs a
            // moment.
            .set("topic.metadata.propagation.max.ms", (timeout_ms / 2).min(5_000).to_string())
            .set("topic.metadata.refresh.interval.ms", "60000")
            // Azure drops a connection in silence after four idle minutes. The library allows for that only if it has its
            // brokers from the start.
            .set("connections.max.idle.ms", "230000")
            // The topic's limit counts, not one of ours.
            .set("message.max.bytes", "1000000000")
            // Measured on a busy machine: 0 costs half the throughput in requests, 5 (the default) only adds latency.
            .set("linger.ms", "1")
            .set("batch.size", BATCH_BYTES.to_string());
        overrides(&mut native, &config.cluster);
        let link = Arc::new(Link::default());
        let servers = config.cluster.bootstrap_servers.clone();
        let tokens = Tokens::of(&config.cluster, &Handle::current());
        let reports = |is_for_runs| Reports::new(&link, tokens.as_ref(), is_for_runs);
        let batching = start(&native, reports(false), &servers)?;
        let runs = Runs::new(native.clone(), reports(true), config.settings.timeout);
        Ok(Self {
            servers,
            shared,
            config: native,
            fingerprint,
            link,
            tokens,
            batching,
            single: OnceLock::new(),
            runs,
            doubts: Doubts::default(),
            is_watched: AtomicBool::new(false),
            narrow: RwLock::default(),
            limits: tokio::sync::Mutex::default(),
        })
    }

    pub(super) fn link(&self) -> &Link {
        &self.link
    }

    pub(super) fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// Sends records that need no order among them, and waits for their outcomes until `deadline`.
    pub(super) async fn send(self: &Arc<Self>, records: &[&Record<'_>], deadline: Instant) -> Vec<Outcome> {
        let outcomes = self.doubts.end_with(records, self.send_in_batches_or_alone(records, deadline)).await;
        for (record, outcome) in records.iter().zip(&outcomes) {
            if let Err(failed) = *outcome
                && failed.assigned
            {
                self.doubts.add(record, failed);
            }
        }
        outcomes
    }

    async fn send_in_batches_or_alone(self: &Arc<Self>, records: &[&Record<'_>], deadline: Instant) -> Vec<Outcome> {
        let (mut alone, together): (Vec<_>, Vec<_>) =
            (0..records.len()).partition(|index| self.is_narrow(&records[*index].topic));
        let chosen = |indexes: &[usize]| Vec::from_iter(indexes.iter().map(|index| (records[*index], None)));
        let mut outcomes = vec![Err(Undelivered::TIMED_OUT); records.len()];
        for (&index, outcome) in together.iter().zip(send_with(self.batching.get(), &chosen(&together), deadline).await)
        {
            alone.extend(outcome.is_err_and(Undelivered::blames_the_batch).then_some(index));
            outcomes[index] = outcome;
        }
        if alone.is_empty() {
            return outcomes;
        }
        for (&index, outcome) in alone.iter().zip(send_with(self.single().await, &chosen(&alone), deadline).await) {
            if outcome.is_ok() && outcomes[index].is_err_and(Undelivered::is_too_large) {
                self.learn_narrow(&records[index].topic);
            }
            outcomes[index] = outcome;
        }
        outcomes
    }

    /// The producer that sends each record in a batch of its own, unless it cannot be created.
    async fn single(self: &Arc<Self>) -> Option<&PolledProducer> {
        if self.single.get().is_none() {
            let producers = self.clone();
            let _ = tokio::task::spawn_blocking(move || producers.start_single()).await;
        }
        self.single.get()?.as_ref()?.get()
    }

    /// Blocks like [`Producers::new`].
    fn start_single(&self) {
        self.single.get_or_init(|| {
            let mut config = self.config.clone();
            config.set("batch.num.messages", "1").set("linger.ms", "0");
            start(&config, Reports::new(&self.link, self.tokens.as_ref(), false), &self.servers)
                .inspect_err(|fault| tracing::warn!(%fault, "cannot create a second Kafka producer"))
                .ok()
        });
    }

    fn is_narrow(&self, topic: &str) -> bool {
        let narrow = self.narrow.read();
        narrow.get(topic).is_some_and(|learned| learned.elapsed() < NARROW_HOLDS)
    }

    fn learn_narrow(&self, topic: &str) {
        let mut narrow = self.narrow.write();
        if narrow.len() >= NARROW_MAX {
            narrow.clear();
        }
        if narrow.insert(topic.to_owned(), Instant::now()).is_none() {
            tracing::info!(topic, "the topic accepts only smaller batches; sending its records one by one for a while");
        }
    }

    /// Asks the cluster for `topic`, or, without one, just whether it responds. Returns the brokers' addresses.
    pub(super) async fn ask(
        self: &Arc<Self>,
        topic: Option<&str>,
        deadline: Instant,
    ) -> Result<Advertised, KafkaFault> {
        loop {
            let (advertised, topic_error) = self.metadata(topic, deadline).await?;
            let fault = match topic_error {
                None => return Ok(advertised),
                Some(RDKafkaErrorCode::UnknownTopic | RDKafkaErrorCode::UnknownTopicOrPartition) => {
                    KafkaFault::TopicMissing {
                        topic: topic.unwrap_or_default().to_owned(),
                        servers: self.servers.clone(),
                        declared: true,
                    }
                }
                Some(RDKafkaErrorCode::TopicAuthorizationFailed) => KafkaFault::NotAuthorized {
                    topic: topic.unwrap_or_default().to_owned(),
                    servers: self.servers.clone(),
                    declared: true,
                },
                Some(RDKafkaErrorCode::InvalidTopic) => {
                    KafkaFault::InvalidTopic { topic: topic.unwrap_or_default().to_owned() }
                }
                // It is being created, or a leader is being elected
                Some(code) => KafkaFault::Unreachable {
                    servers: self.servers.clone(),
                    reason: format!("topic {:?}: {code}", topic.unwrap_or_default()),
                },
            };
            let passing = matches!(fault, KafkaFault::Unreachable { .. });
            if !passing || Instant::now() + ASK_AGAIN >= deadline {
                return Err(fault);
            }
            tokio::time::sleep(ASK_AGAIN).await;
        }
    }

    /// One question; the inner error is the topic's.
    async fn metadata(
        self: &Arc<Self>,
        topic: Option<&str>,
        deadline: Instant,
    ) -> Result<(Advertised, Option<RDKafkaErrorCode>), KafkaFault> {
        let producers = self.clone();
        let topic = topic.map(str::to_owned);
        let wait = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        let answer = tokio::task::spawn_blocking(move || {
            let client = producers.batching.get().ok_or(KafkaFault::Closed)?.client();
            let metadata = client
                .fetch_metadata(topic.as_deref(), wait)
                .map_err(|error| producers.link.unreachable(&producers.servers, &reason_of(&error)))?;
            let topic_error = topic.and_then(|_| metadata.topics().first()?.error()).map(RDKafkaErrorCode::from);
            Ok((Advertised::of(&metadata), topic_error))
        });
        answer.await.unwrap_or_else(|_| Err(self.link.unreachable(&self.servers, "the runtime is stopping")))
    }

    /// Whether one of the producers connects to no broker within `wait`. They all have connections of their own.
    pub(super) async fn one_finds_no_broker(self: &Arc<Self>, topic: Option<&str>, wait: Duration) -> bool {
        let (producers, topic) = (self.clone(), topic.map(str::to_owned));
        let asking = tokio::task::spawn_blocking(move || {
            let finds_none = |producer: &PolledProducer| {
                let asked_at = std::time::Instant::now();
                let metadata = producer.client().fetch_metadata(topic.as_deref(), wait);
                metadata.is_err_and(|error| found_no_broker(&error, asked_at, wait))
            };
            producers.ordinary().any(finds_none) || producers.runs.with_open(finds_none).unwrap_or(false)
        });
        asking.await.unwrap_or(false)
    }

    /// The producers that send no runs.
    fn ordinary(&self) -> impl Iterator<Item = &PolledProducer> {
        let single = self.single.get().and_then(Option::as_ref);
        std::iter::once(&self.batching).chain(single).filter_map(DropElsewhere::get)
    }

    /// The partitions of a topic, if the cluster tells them within `wait`.
    pub(super) async fn partitions(self: &Arc<Self>, topic: &str, wait: Duration) -> Option<Vec<Partition>> {
        let (producers, topic) = (self.clone(), topic.to_owned());
        let asking = tokio::task::spawn_blocking(move || {
            let metadata = producers.batching.get()?.client().fetch_metadata(Some(&topic), wait).ok()?;
            let partitions = metadata.topics().first()?.partitions().iter().map(|it| {
                let has_leader = it.leader() >= 0;
                let (in_sync, replicas) = if has_leader { (it.isr().len(), it.replicas().len()) } else { (0, 0) };
                Partition { id: it.id(), has_leader, in_sync, replicas }
            });
            Some(partitions.collect())
        });
        asking.await.ok()?
    }

    /// Makes the library look for a missing topic again, without waiting for it.
    pub(super) fn refresh(self: &Arc<Self>, topic: &str) {
        let producers = self.clone();
        let topic = topic.to_owned();
        tokio::task::spawn_blocking(move || {
            if let Some(batching) = producers.batching.get() {
                let _ = batching.client().fetch_metadata(Some(&topic), LIMIT_WAIT);
            }
        });
    }

    /// `max.message.bytes` of a topic, if the cluster tells it soon. Only for the text of a refusal.
    pub(super) async fn limit_of(&self, topic: &str, deadline: Instant) -> Option<u64> {
        let mut limits = self.limits.lock().await;
        if let Some((asked, limit)) = limits.get(topic)
            && asked.elapsed() < LIMIT_HOLDS
        {
            return *limit;
        }
        let wait = LIMIT_WAIT.min(deadline.saturating_duration_since(Instant::now()));
        let limit = self.setting(topic, "max.message.bytes", wait).await.and_then(|limit| limit.parse().ok());
        if limits.len() >= NARROW_MAX {
            limits.clear();
        }
        limits.insert(topic.to_owned(), (Instant::now(), limit));
        limit
    }

    /// A setting of a topic, if the user may read it and the cluster tells it within `wait`.
    async fn setting(&self, topic: &str, name: &str, wait: Duration) -> Option<String> {
        // The library's admin client never asks for a token, so it could not log in.
        if self.tokens.is_some() {
            return None;
        }
        tokio::time::timeout(wait, describe(self.shared.clone(), topic, name, wait)).await.ok()?
    }

    /// Takes back whatever these producers still hold; every record of it ends as ambiguous. They cannot be used afterwards:
    /// the gap breaks the idempotent sequence.
    pub(super) fn take_back(&self) {
        self.runs.stop();
        for producer in self.ordinary() {
            producer.purge(PurgeConfig::default().queue().inflight());
        }
    }

    /// Waits until nothing is in flight, at most `wait`.
    pub(super) async fn flush(self: Arc<Self>, wait: Duration) {
        let flushed = tokio::task::spawn_blocking(move || {
            for producer in self.ordinary() {
                if producer.flush(wait).is_err() {
                    tracing::warn!(
                        servers = self.servers,
                        in_flight = producer.in_flight_count(),
                        "Kafka producer closed with records in flight"
                    );
                }
            }
        });
        let _ = flushed.await;
    }
}

fn start(config: &ClientConfig, reports: Reports, servers: &str) -> Result<Native, KafkaFault> {
    PolledProducer::start(config, reports)
        .map(DropElsewhere::new)
        .map_err(|error| KafkaFault::Client { servers: servers.to_owned(), reason: reason_of(&error) })
}

/// Gives records to a producer and waits for their outcomes.
async fn send_with(
    producer: Option<&PolledProducer>,
    records: &[(&Record<'_>, Option<i32>)],
    deadline: Instant,
) -> Vec<Outcome> {
    let Some(producer) = producer else {
        return vec![Err(not_queued(RDKafkaErrorCode::CriticalSystemResource)); records.len()];
    };
    let outcomes = hand_over(producer, records).wait(deadline).await;
    // The library reports a fatal error under the code of its cause, so it has to be asked.
    if outcomes.iter().any(Result::is_err) && producer.client().fatal_error().is_some() {
        producer.context().link.give_up();
    }
    outcomes
}

async fn describe(config: ClientConfig, topic: &str, name: &str, wait: Duration) -> Option<String> {
    let made = tokio::task::spawn_blocking(move || config.create_with_context::<_, AdminClient<Quiet>>(Quiet))
        .await
        .ok()?
        .ok()?;
    let admin = DropElsewhere::new(made);
    let options = AdminOptions::new().request_timeout(Some(wait));
    let answer = admin.get()?.describe_configs(&[ResourceSpecifier::Topic(topic)], &options).await.ok()?;
    let resource = answer.into_iter().next()?.ok()?;
    resource.get(name)?.value.clone()
}

/// The context of a client whose errors are ignored.
struct Quiet;

impl ClientContext for Quiet {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        log(level, facility, text);
    }

    fn error(&self, _error: KafkaError, reason: &str) {
        log(RDKafkaLogLevel::Debug, "ADMIN", reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_run_does_not_hide_why_the_cluster_is_unreachable() {
        let reports = Reports::new(&Arc::default(), None, true);
        reports.error(KafkaError::Global(RDKafkaErrorCode::BrokerTransportFailure), "Connection refused");
        reports.error(KafkaError::Global(RDKafkaErrorCode::GaplessGuarantee), "unable to satisfy gap-less guarantee");
        let text = reports.link.unreachable("kafka:9092", "no response").to_string();
        assert!(text.contains("Connection refused"), "{text}");
    }
}
