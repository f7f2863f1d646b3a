//! Every metric of a worker, by name, in one place (contract 12.2). Labels hold names from manifests and fixed words only.
//!
//! [`METRICS`] is the list from which the documentation is generated and against which a live scrape is compared.

use std::time::Duration;

use queuebox_core::ports::outbox::Recovered;

use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, core::Collector,
};

use crate::{
    inbox::{
        observer::{InboxEvent, InboxObserver},
        source_activity::SourceActivities,
    },
    source_events::{DoubtfulRepeat, Recent, RefusedWebhook},
};

/// One row of the metrics table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetricInfo {
    /// Full name.
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    /// Label names.
    pub labels: &'static [&'static str],
    /// What it counts.
    pub help: &'static str,
}

macro_rules! metrics {
    ($($constant:ident = $name:literal $kind:literal [$($label:literal),*] $help:literal;)*) => {
        $(const $constant: MetricInfo = MetricInfo { name: $name, kind: $kind, labels: &[$($label),*], help: $help };)*
        /// All metrics of a worker.
        pub const METRICS: &[MetricInfo] = &[$($constant),*];
    };
}

metrics! {
    QUEUEBOX = "queuebox" "gauge" ["version"] "Always 1. The label contains the version";
    INFO = "queuebox_info" "gauge" ["version"] "Always 1. The label contains the version";
    UPTIME = "queuebox_uptime_seconds" "gauge" [] "Uptime of the process";
    OUTBOX_MESSAGES = "queuebox_outbox_messages_total" "counter" ["status"] "Outcomes of deliveries: sent, failed (QueueBox retries), dead, expired, expanded (fan-out), dropped (by a route, or without a subscriber)";
    OUTBOX_PENDING = "queuebox_outbox_messages_pending" "gauge" [] "Messages that wait for delivery";
    OUTBOX_HELD = "queuebox_outbox_messages_held" "gauge" [] "Pending messages that wait for a dead letter of their key";
    OUTBOX_DEAD = "queuebox_outbox_messages_dead" "gauge" [] "Dead letters, without cancelled messages and expired ones that hold no key";
    RECLAIMED = "queuebox_outbox_messages_reclaimed_total" "counter" [] "Messages of crashed workers that were recovered";
    OLDEST_PENDING = "queuebox_outbox_oldest_pending_age_seconds" "gauge" [] "Age of the oldest waiting message, including messages scheduled for later. 0 = none";
    OLDEST_DUE = "queuebox_outbox_oldest_due_age_seconds" "gauge" [] "How long the oldest message that is ready for delivery has been waiting. 0 = none";
    SCAN_AGE = "queuebox_outbox_scan_age_seconds" "gauge" [] "Time since the last scan of all waiting messages started";
    CLAIMS_LOST = "queuebox_claims_lost_total" "counter" ["component"] "Messages that another process changed during their delivery, so that they may repeat";
    CRASHES = "queuebox_crashes_total" "counter" ["component"] "Worker crashes, counted once for each message in delivery";
    PROCESS_ERRORS = "queuebox_outbox_process_errors_total" "counter" [] "Internal errors during a delivery";
    LOG_DROPPED = "queuebox_log_lines_dropped_total" "counter" [] "Lines of the log that could not be written";
    POLL = "queuebox_outbox_poll_duration_seconds" "histogram" [] "Duration of one database poll";
    PROCESSING = "queuebox_outbox_processing_duration_seconds" "histogram" [] "Time from reading a message to its outcome";
    PUBLISH = "queuebox_outbox_publish_duration_seconds" "histogram" ["destination_type"] "Duration of one delivery attempt, or of one batch";
    DESTINATION_MESSAGES = "queuebox_outbox_destination_messages_total" "counter" ["destination", "outcome"] "Delivery attempts by destination: success, failure, endpoint_failure (caused by a customer's endpoint)";
    QUEUE_DEPTH = "queuebox_outbox_queue_depth" "gauge" ["destination"] "Messages in memory that wait for their delivery";
    LATENCY = "queuebox_delivery_latency_seconds" "histogram" ["destination"] "Time from inserting a message to its delivery";
    DESTINATION_UP = "queuebox_destination_up" "gauge" ["destination"] "0 = for this worker it is unavailable, failing, throttled, blocked by its breaker or without its secret. Otherwise 1";
    PAUSED = "queuebox_destination_paused" "gauge" ["destination"] "1 = paused by its manifest or by a user";
    BREAKER = "queuebox_destination_breaker_state" "gauge" ["destination"] "Circuit breaker: 0 = closed, 1 = half open, 2 = open";
    WINDOW = "queuebox_destination_window" "gauge" ["destination"] "Deliveries that this worker may have in flight now";
    SLOWED = "queuebox_destination_slowed" "gauge" ["destination", "reason"] "1 = it gets less than its limits allow: http_429, http_503, timeout, slow_responses";
    GROUPS_HELD = "queuebox_destination_groups_held" "gauge" ["destination"] "Groups of fairness.groupBy that wait for their breaker or for Retry-After";
    ENDPOINT_EVENTS = "queuebox_endpoint_events_total" "counter" ["destination", "event"] "With endpointsFrom: matched (a message found a subscriber), no_subscriber (it found none), disabled (an endpoint was disabled)";
    FOR_FAILING_ENDPOINTS = "queuebox_outbox_messages_for_failing_endpoints" "gauge" [] "Waiting messages whose endpoint fails. They do not count for the age of the oldest due message";
    HTTP_RESPONSES = "queuebox_http_publish_responses_total" "counter" ["status_class"] "Responses of HTTP destinations: 1xx to 5xx, other";
    TRANSFORM_FAILURES = "queuebox_transform_failures_total" "counter" ["strategy"] "Failed transforms of routes and destinations";
    INBOX_MESSAGES = "queuebox_inbox_messages_total" "counter" ["status"] "Messages received (new, duplicate) and forwarded";
    INBOX_RELAY_ERRORS = "queuebox_inbox_relay_errors_total" "counter" [] "Failed attempts to forward inbox messages";
    INBOX_REJECTIONS = "queuebox_inbox_rejections_total" "counter" ["reason"] "Received messages that were not stored: extraction_failed, transform_failed, storage_failed";
    WEBHOOKS_REJECTED = "queuebox_webhooks_rejected_total" "counter" ["source", "status"] "Webhooks that got an error, by HTTP status. The source is empty for 404";
    INBOX_FILTERED = "queuebox_inbox_filtered_total" "counter" ["source"] "Received messages that the filter ignored";
    SOURCE_MESSAGES = "queuebox_source_messages_total" "counter" ["source", "outcome"] "Messages that arrived: stored, filtered, repeat, doubtful_repeat, dead_letter, refused (and not kept), given_up";
    SOURCE_LAST_ARRIVAL = "queuebox_source_last_arrival_timestamp_seconds" "gauge" ["source"] "Time of the last message at any worker, in seconds since 1970. 0 = none is known";
    SOURCE_SILENCE = "queuebox_source_silence_seconds" "gauge" ["source"] "Time since the last message, or since the start of the worker if none is known";
    SOURCE_MAX_SILENCE = "queuebox_source_max_silence_seconds" "gauge" ["source"] "The maxSilence of a Source that sets it and is not paused";
    SOURCE_LAG = "queuebox_source_lag_messages" "gauge" ["source"] "Messages that wait at the broker, for Kafka in this worker's partitions. Absent if the broker does not tell, and 0 for webhooks";
    UNROUTED = "queuebox_destination_unrouted_total" "counter" ["destination"] "Messages that have reached no queue of RabbitMQ, and count as sent because of `mandatory: false`";
    SOURCE_GAPS = "queuebox_source_gaps_total" "counter" ["source"] "Times that a broker no longer had the place where the source left off, so that messages may be missing";
    SOURCE_HANDSHAKES = "queuebox_source_handshakes_total" "counter" ["source"] "Verified requests with a body that were answered as handshakes, and not stored";
    INBOX_OLDEST = "queuebox_inbox_oldest_pending_age_seconds" "gauge" [] "Age of the oldest waiting inbox message";
    SOURCE_PENDING = "queuebox_inbox_source_pending" "gauge" ["source", "consumption"] "Waiting inbox messages";
    SOURCE_OLDEST = "queuebox_inbox_source_oldest_pending_age_seconds" "gauge" ["source"] "Age of the oldest waiting inbox message";
    SOURCE_DEAD = "queuebox_inbox_source_dead" "gauge" ["source"] "Dead letters of the inbox, without cancelled messages and doubtful repeats";
    PULL_MESSAGES = "queuebox_inbox_pull_messages" "gauge" ["source", "state"] "Messages of a pull Source that are due, scheduled, running, retrying, abandoned or held";
    PULL_OLDEST = "queuebox_inbox_pull_oldest_age_seconds" "gauge" ["source", "state"] "Longest time that a message of a pull Source has been in this state";
    SOURCE_UP = "queuebox_source_up" "gauge" ["source"] "1 = receiving. 0 = down, stuck, paused or without its secret";
    CAUSE = "queuebox_cause" "gauge" ["kind", "name"] "1 for each cause that keeps messages from moving, with its Source or Destination";
    TRIGGERS_BROKEN = "queuebox_triggers_broken" "gauge" [] "Published tables whose triggers are gone or no longer fit them";
    CLEANUP_DELETED = "queuebox_cleanup_messages_deleted_total" "counter" ["table"] "Finished messages that were deleted";
    CLEANUP_DURATION = "queuebox_cleanup_duration_seconds" "histogram" ["table"] "Duration of one cleanup";
    CLEANUP_LAST = "queuebox_cleanup_last_run_timestamp" "gauge" ["table"] "Time of the last cleanup, in seconds since 1970; 0 until one has succeeded";
    POOL_SIZE = "queuebox_db_pool_size" "gauge" [] "Open database connections";
    POOL_IDLE = "queuebox_db_pool_idle" "gauge" [] "Idle database connections";
    POOL_WAITING = "queuebox_db_pool_waiting" "gauge" [] "Operations that wait for a database connection";
}

/// Bounds of duration histograms: 1 ms to 60 s.
const DURATIONS: [f64; 14] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];
/// Bounds of the delivery latency: 5 ms to 1 h (contract 12.2).
const LATENCIES: [f64; 14] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0, 900.0, 3600.0];

/// Bounds of the histogram of polls: 0.25 ms to 8 s, each twice the one before, so that "twice as slow" can be read from it.
const POLLS: [f64; 16] =
    [0.00025, 0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192];

/// Counters, gauges and histograms of one worker.
pub struct Metrics {
    pub registry: Registry,
    pub uptime: Gauge,
    pub outbox_messages: IntCounterVec,
    pub outbox_pending: IntGauge,
    pub outbox_held: IntGauge,
    /// It has no series before the first count, because after a 0 old dead letters would look new.
    pub outbox_dead: IntGaugeVec,
    pub reclaimed: IntCounter,
    pub oldest_pending: Gauge,
    pub oldest_due: Gauge,
    pub scan_age: Gauge,
    pub claims_lost: IntCounterVec,
    pub crashes: IntCounterVec,
    pub process_errors: IntCounter,
    pub log_dropped: IntCounter,
    pub poll: Histogram,
    pub processing: Histogram,
    pub publish: HistogramVec,
    pub destination_messages: IntCounterVec,
    pub queue_depth: IntGaugeVec,
    pub latency: HistogramVec,
    pub destination_up: IntGaugeVec,
    pub paused: IntGaugeVec,
    pub breaker: IntGaugeVec,
    pub window: IntGaugeVec,
    pub slowed: IntGaugeVec,
    pub groups_held: IntGaugeVec,
    pub endpoint_events: IntCounterVec,
    pub for_failing_endpoints: IntGauge,
    pub http_responses: IntCounterVec,
    pub transform_failures: IntCounterVec,
    pub inbox_messages: IntCounterVec,
    pub inbox_relay_errors: IntCounter,
    pub inbox_rejections: IntCounterVec,
    pub webhooks_rejected: IntCounterVec,
    pub inbox_filtered: IntCounterVec,
    /// What is known of each Source besides its counters. A scrape sets the gauges from it.
    pub sources: SourceActivities,
    pub source_messages: IntCounterVec,
    pub source_last_arrival: IntGaugeVec,
    pub source_silence: GaugeVec,
    pub source_max_silence: GaugeVec,
    pub source_lag: IntGaugeVec,
    pub source_gaps: IntCounterVec,
    pub unrouted: IntCounterVec,
    pub source_handshakes: IntCounterVec,
    pub inbox_oldest: Gauge,
    pub source_pending: IntGaugeVec,
    pub source_oldest: GaugeVec,
    pub source_dead: IntGaugeVec,
    pub pull_messages: IntGaugeVec,
    pub pull_oldest: GaugeVec,
    pub source_up: IntGaugeVec,
    pub cause: IntGaugeVec,
    pub triggers_broken: IntGauge,
    pub cleanup_deleted: IntCounterVec,
    pub cleanup_duration: HistogramVec,
    pub cleanup_last: GaugeVec,
    pub pool_size: IntGauge,
    pub pool_idle: IntGauge,
    pub pool_waiting: IntGauge,
}

/// Registers metrics; an impossible definition is reported once instead of ending the process.
struct Registrar(Registry);

impl Registrar {
    fn add<C: Collector + Clone + 'static>(&self, made: Result<C, prometheus::Error>) -> Result<C, prometheus::Error> {
        let collector = made?;
        self.0.register(Box::new(collector.clone()))?;
        Ok(collector)
    }

    fn counter(&self, info: MetricInfo) -> Result<IntCounter, prometheus::Error> {
        self.add(IntCounter::new(info.name, info.help))
    }

    fn counters(&self, info: MetricInfo) -> Result<IntCounterVec, prometheus::Error> {
        self.add(IntCounterVec::new(Opts::new(info.name, info.help), info.labels))
    }

    fn gauge(&self, info: MetricInfo) -> Result<Gauge, prometheus::Error> {
        self.add(Gauge::new(info.name, info.help))
    }

    fn int_gauge(&self, info: MetricInfo) -> Result<IntGauge, prometheus::Error> {
        self.add(IntGauge::new(info.name, info.help))
    }

    fn gauges(&self, info: MetricInfo) -> Result<GaugeVec, prometheus::Error> {
        self.add(GaugeVec::new(Opts::new(info.name, info.help), info.labels))
    }

    fn int_gauges(&self, info: MetricInfo) -> Result<IntGaugeVec, prometheus::Error> {
        self.add(IntGaugeVec::new(Opts::new(info.name, info.help), info.labels))
    }

    fn histograms(&self, info: MetricInfo, buckets: &[f64]) -> Result<HistogramVec, prometheus::Error> {
        self.add(HistogramVec::new(HistogramOpts::new(info.name, info.help).buckets(buckets.to_vec()), info.labels))
    }

    fn histogram(&self, info: MetricInfo, buckets: &[f64]) -> Result<Histogram, prometheus::Error> {
        self.add(Histogram::with_opts(HistogramOpts::new(info.name, info.help).buckets(buckets.to_vec())))
    }
}

impl Metrics {
    /// All metrics, registered, with the fixed label values present from the start so that rates have a first sample.
    ///
    /// # Errors
    /// Only if two metrics had one name, which a test excludes.
    pub fn new(version: &str) -> Result<Self, prometheus::Error> {
        let to = Registrar(Registry::new());
        for info in [QUEUEBOX, INFO] {
            to.int_gauges(info)?.with_label_values(&[version]).set(1);
        }
        let metrics = Self {
            uptime: to.gauge(UPTIME)?,
            outbox_messages: to.counters(OUTBOX_MESSAGES)?,
            outbox_pending: to.int_gauge(OUTBOX_PENDING)?,
            outbox_held: to.int_gauge(OUTBOX_HELD)?,
            outbox_dead: to.int_gauges(OUTBOX_DEAD)?,
            reclaimed: to.counter(RECLAIMED)?,
            oldest_pending: to.gauge(OLDEST_PENDING)?,
            oldest_due: to.gauge(OLDEST_DUE)?,
            scan_age: to.gauge(SCAN_AGE)?,
            claims_lost: to.counters(CLAIMS_LOST)?,
            crashes: to.counters(CRASHES)?,
            process_errors: to.counter(PROCESS_ERRORS)?,
            log_dropped: to.counter(LOG_DROPPED)?,
            poll: to.histogram(POLL, &POLLS)?,
            processing: to.histogram(PROCESSING, &DURATIONS)?,
            publish: to.histograms(PUBLISH, &DURATIONS)?,
            destination_messages: to.counters(DESTINATION_MESSAGES)?,
            queue_depth: to.int_gauges(QUEUE_DEPTH)?,
            latency: to.histograms(LATENCY, &LATENCIES)?,
            destination_up: to.int_gauges(DESTINATION_UP)?,
            paused: to.int_gauges(PAUSED)?,
            breaker: to.int_gauges(BREAKER)?,
            window: to.int_gauges(WINDOW)?,
            slowed: to.int_gauges(SLOWED)?,
            groups_held: to.int_gauges(GROUPS_HELD)?,
            endpoint_events: to.counters(ENDPOINT_EVENTS)?,
            for_failing_endpoints: to.int_gauge(FOR_FAILING_ENDPOINTS)?,
            http_responses: to.counters(HTTP_RESPONSES)?,
            transform_failures: to.counters(TRANSFORM_FAILURES)?,
            inbox_messages: to.counters(INBOX_MESSAGES)?,
            inbox_relay_errors: to.counter(INBOX_RELAY_ERRORS)?,
            inbox_rejections: to.counters(INBOX_REJECTIONS)?,
            webhooks_rejected: to.counters(WEBHOOKS_REJECTED)?,
            inbox_filtered: to.counters(INBOX_FILTERED)?,
            sources: SourceActivities::default(),
            source_messages: to.counters(SOURCE_MESSAGES)?,
            source_last_arrival: to.int_gauges(SOURCE_LAST_ARRIVAL)?,
            source_silence: to.gauges(SOURCE_SILENCE)?,
            source_max_silence: to.gauges(SOURCE_MAX_SILENCE)?,
            source_lag: to.int_gauges(SOURCE_LAG)?,
            unrouted: to.counters(UNROUTED)?,
            source_gaps: to.counters(SOURCE_GAPS)?,
            source_handshakes: to.counters(SOURCE_HANDSHAKES)?,
            inbox_oldest: to.gauge(INBOX_OLDEST)?,
            source_pending: to.int_gauges(SOURCE_PENDING)?,
            source_oldest: to.gauges(SOURCE_OLDEST)?,
            source_dead: to.int_gauges(SOURCE_DEAD)?,
            pull_messages: to.int_gauges(PULL_MESSAGES)?,
            pull_oldest: to.gauges(PULL_OLDEST)?,
            source_up: to.int_gauges(SOURCE_UP)?,
            cause: to.int_gauges(CAUSE)?,
            triggers_broken: to.int_gauge(TRIGGERS_BROKEN)?,
            cleanup_deleted: to.counters(CLEANUP_DELETED)?,
            cleanup_duration: to.histograms(CLEANUP_DURATION, &DURATIONS)?,
            cleanup_last: to.gauges(CLEANUP_LAST)?,
            pool_size: to.int_gauge(POOL_SIZE)?,
            pool_idle: to.int_gauge(POOL_IDLE)?,
            pool_waiting: to.int_gauge(POOL_WAITING)?,
            registry: to.0,
        };
        metrics.touch();
        Ok(metrics)
    }

    fn touch(&self) {
        let fixed: [(&IntCounterVec, &[&str]); 6] = [
            (&self.outbox_messages, &["sent", "failed", "dead", "expanded", "dropped"]),
            (&self.claims_lost, &["outbox", "inbox"]),
            (&self.crashes, &["outbox", "inbox"]),
            (&self.inbox_messages, &["new", "forwarded", "duplicate"]),
            (&self.inbox_rejections, &["extraction_failed", "transform_failed", "storage_failed"]),
            (&self.transform_failures, &["Fail", "Skip", "Dead"]),
        ];
        for (counter, words) in fixed {
            for word in words {
                counter.with_label_values(&[*word]);
            }
        }
    }

    /// One publish of a connector of `kind` took this long.
    pub fn publish_took(&self, kind: &str, took: Duration) {
        self.publish.with_label_values(&[kind]).observe(took.as_secs_f64());
    }

    /// A route or destination transform failed under this `onError`.
    pub fn transform_failed(&self, strategy: &str) {
        self.transform_failures.with_label_values(&[strategy]).inc();
    }

    /// Rows were found `processing` after their lease had ended.
    pub fn recovered(&self, recovered: &Recovered) {
        let dead = recovered.dead.len() as u64;
        let all = recovered.pending + dead;
        if all > 0 {
            self.reclaimed.inc_by(all);
            self.crashes.with_label_values(&["outbox"]).inc_by(all);
            self.outbox_messages.with_label_values(&["dead"]).inc_by(dead);
            tracing::warn!(rows = all, dead, "recovered messages of an expired lease");
        }
    }

    /// The attempts of this worker at a Destination since its start.
    pub fn attempts(&self, destination: &str) -> crate::lease::AttemptCounts {
        let total = |outcome| self.destination_messages.with_label_values(&[destination, outcome]).get();
        crate::lease::AttemptCounts {
            delivered: total("success"),
            failed: total("failure") + total("endpoint_failure"),
        }
    }

    /// The text of a scrape.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        let families = self.registry.gather();
        if let Err(error) = prometheus::TextEncoder::new().encode_utf8(&families, &mut text) {
            tracing::error!(%error, "cannot encode metrics");
        }
        text
    }
}

impl InboxObserver for Metrics {
    fn observe(&self, event: &InboxEvent<'_>) {
        let count = |status: &str, rows: u64| self.inbox_messages.with_label_values(&[status]).inc_by(rows);
        match event {
            InboxEvent::Arrived { source, outcome } => {
                self.source_messages.with_label_values(&[*source, outcome.as_str()]).inc();
                self.sources.with(source, |it| it.add_arrival(*outcome));
            }
            InboxEvent::DoubtfulRepeat { source, id, difference } => {
                let repeat = DoubtfulRepeat { id: *id, difference: (*difference).to_owned() };
                self.sources.with(source, |it| Recent::add(&mut it.events.doubtful_repeats, repeat));
            }
            &InboxEvent::WebhookRefused { source, reason, is_kept } => {
                let refused = RefusedWebhook { reason: reason.clone(), quotes_body: reason.quotes(), is_kept };
                self.sources.with(source, |it| {
                    Recent::add(&mut it.events.refusals, refused);
                    if !is_kept {
                        it.history.add_refused(jiff::Timestamp::now());
                    }
                });
            }
            InboxEvent::RefusedAgain { source } => {
                self.sources.with(source, |it| Recent::add(&mut it.events.unusable, ()))
            }
            InboxEvent::WebhooksWaiting { source, count } => {
                self.sources.with(source, |it| it.events.waiting_webhooks = *count as u64)
            }
            InboxEvent::GivenUp { source, received_at_us } => {
                let received_at = jiff::Timestamp::from_microsecond(*received_at_us).unwrap_or_default();
                self.sources.with(source, |it| it.history.add_lost(received_at));
            }
            InboxEvent::PathRead { source, field, matched } => {
                self.sources.with(source, |it| it.add_path_result(field, *matched));
            }
            InboxEvent::Stored => count("new", 1),
            InboxEvent::Duplicate => count("duplicate", 1),
            InboxEvent::Rejected(why) => self.inbox_rejections.with_label_values(&[why.as_str()]).inc(),
            InboxEvent::Filtered { source } => self.inbox_filtered.with_label_values(&[source]).inc(),
            InboxEvent::Gap { source } => self.source_gaps.with_label_values(&[source]).inc(),
            InboxEvent::Handshake { source } => {
                self.source_handshakes.with_label_values(&[source]).inc();
                self.sources.with(source, |it| Recent::add(&mut it.events.handshakes, ()));
            }
            InboxEvent::Forwarded { rows } => count("forwarded", *rows as u64),
            InboxEvent::ForwardFailed { .. } => self.inbox_relay_errors.inc(),
            InboxEvent::ClaimsLost { rows } => self.claims_lost.with_label_values(&["inbox"]).inc_by(*rows as u64),
            InboxEvent::Deleted { table, rows } => {
                self.cleanup_deleted.with_label_values(&[table.as_str()]).inc_by(*rows);
            }
            InboxEvent::Cleaned { table, took, ended_at_us } => {
                let label = &[table.as_str()];
                if let Some(took) = took {
                    self.cleanup_duration.with_label_values(label).observe(took.as_secs_f64());
                }
                #[allow(clippy::cast_precision_loss)]
                self.cleanup_last.with_label_values(label).set(*ended_at_us as f64 / 1e6);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_metric_is_registered_under_its_documented_name() {
        let metrics = Metrics::new("0.0.0").unwrap();
        metrics.publish_took("http", Duration::from_millis(1));
        assert!(!metrics.encode().contains(OUTBOX_DEAD.name));
        metrics.outbox_dead.with_label_values::<&str>(&[]).set(0);
        let text = metrics.encode();
        for info in METRICS.iter().filter(|info| info.labels.is_empty()) {
            assert!(text.contains(&format!("# TYPE {} {}", info.name, info.kind)), "{}", info.name);
        }
        let mut names: Vec<_> = METRICS.iter().map(|info| info.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), METRICS.len());
    }
}
