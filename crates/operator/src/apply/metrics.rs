//! Metrics of the operator, and the conditions of all objects as metrics. They exist even if no worker does.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use prometheus::{
    Encoder, Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder,
};
use queuebox_api::Kind;
use serde_json::json;

use crate::plan::object_view::ObjectView;

/// All of them. Cheap to clone.
#[derive(Clone)]
pub struct Metrics {
    registry: Registry,
    /// Whether this replica is the leader.
    pub leader: IntGauge,
    /// Relays in the watched namespaces.
    pub relays: IntGauge,
    /// Reconciled objects, by `outcome`: `ok`, `error`.
    pub reconciles: IntCounterVec,
    /// Duration of a reconcile, without the time before it started.
    pub reconcile_seconds: Histogram,
    /// Writes, by `what`: `object`, `status`, `delete`.
    pub writes: IntCounterVec,
    /// Rounds of polling all workers.
    pub polls: IntCounter,
    /// Workers that did not respond.
    pub polls_failed: IntCounter,
    synced: Arc<AtomicBool>,
}

impl Metrics {
    /// All at zero.
    ///
    /// # Errors Two metrics with the same name, which a test rules out.
    pub fn new(version: &str) -> Result<Self, prometheus::Error> {
        let metrics = Self {
            registry: Registry::new(),
            leader: IntGauge::new("queuebox_operator_leader", "1 = this replica leads")?,
            relays: IntGauge::new("queuebox_operator_relays", "Relays in the watched namespaces")?,
            reconciles: IntCounterVec::new(
                Opts::new("queuebox_operator_reconciles_total", "Objects that were reconciled"),
                &["outcome"],
            )?,
            reconcile_seconds: Histogram::with_opts(HistogramOpts::new(
                "queuebox_operator_reconcile_duration_seconds",
                "Time to reconcile one object",
            ))?,
            writes: IntCounterVec::new(
                Opts::new("queuebox_operator_writes_total", "Writes to the API server"),
                &["what"],
            )?,
            polls: IntCounter::new("queuebox_operator_polls_total", "Rounds of polling all workers")?,
            polls_failed: IntCounter::new(
                "queuebox_operator_polls_failed_total",
                "Polls that a worker did not respond to",
            )?,
            synced: Arc::default(),
        };
        let info = IntGauge::with_opts(
            Opts::new("queuebox_operator_info", "Always 1").const_label("version", version.to_owned()),
        )?;
        info.set(1);
        for outcome in ["ok", "error"] {
            metrics.reconciles.with_label_values(&[outcome]);
        }
        for what in ["object", "status", "delete"] {
            metrics.writes.with_label_values(&[what]);
        }
        let registry = &metrics.registry;
        registry.register(Box::new(info))?;
        registry.register(Box::new(metrics.leader.clone()))?;
        registry.register(Box::new(metrics.relays.clone()))?;
        registry.register(Box::new(metrics.reconciles.clone()))?;
        registry.register(Box::new(metrics.reconcile_seconds.clone()))?;
        registry.register(Box::new(metrics.writes.clone()))?;
        registry.register(Box::new(metrics.polls.clone()))?;
        registry.register(Box::new(metrics.polls_failed.clone()))?;
        Ok(metrics)
    }

    /// Records that all watches have received their lists.
    pub fn set_synced(&self) {
        self.synced.store(true, Ordering::SeqCst);
    }

    /// Whether all watches have received their lists.
    pub fn was_synced(&self) -> bool {
        self.synced.load(Ordering::SeqCst)
    }

    /// As text.
    pub fn encode(&self) -> String {
        encoded(&self.registry)
    }
}

fn encoded(registry: &Registry) -> String {
    let mut text = Vec::new();
    let _ = TextEncoder::new().encode(&registry.gather(), &mut text);
    String::from_utf8(text).unwrap_or_default()
}

/// Encodes a gauge that has the value 1 for each of these lists of label values.
fn ones<const N: usize>(options: Opts, labels: [&str; N], series: impl IntoIterator<Item = [String; N]>) -> String {
    let registry = Registry::new();
    if let Ok(gauge) = IntGaugeVec::new(options, &labels)
        && registry.register(Box::new(gauge.clone())).is_ok()
    {
        series.into_iter().for_each(|values| gauge.with_label_values(&values).set(1));
    }
    encoded(&registry)
}

/// `queuebox_condition`: one series for each condition, with its current status and reason.
pub fn conditions(objects: impl Iterator<Item = (Kind, ObjectView)>) -> String {
    let options = Opts::new("queuebox_condition", "Always 1. A current condition of a Relay, Destination or Source");
    let mut series = Vec::new();
    for (kind, object) in objects {
        for Condition { type_, status, reason, .. } in object.conditions() {
            series.push([kind.to_string(), object.namespace().into(), object.name().into(), type_, status, reason]);
        }
    }
    ones(options, ["kind", "namespace", "name", "type", "status", "reason"], series)
}

/// `queuebox_operator_namespace_unreadable`: one series for each of these namespaces.
pub fn unreadable(namespaces: &[String]) -> String {
    let help = "Always 1. A namespace that the operator is told to watch, but may not read";
    ones(Opts::new("queuebox_operator_namespace_unreadable", help), ["name"], namespaces.iter().map(|it| [it.clone()]))
}

/// A metric as the documentation shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Described {
    /// Its name.
    pub name: String,
    /// `counter`, `gauge`, `histogram`.
    pub kind: String,
    /// Names of its labels.
    pub labels: Vec<String>,
    /// Its description.
    pub help: String,
}

/// All metrics of the operator, as its port describes them.
///
/// # Errors
/// See [`Metrics::new`].
pub fn describe() -> Result<Vec<Described>, prometheus::Error> {
    let condition = Condition {
        type_: String::new(),
        status: String::new(),
        reason: String::new(),
        message: String::new(),
        observed_generation: None,
        last_transition_time: Time(k8s_openapi::jiff::Timestamp::UNIX_EPOCH),
    };
    let example = json!({"status": {"conditions": [condition]}});
    let text = Metrics::new("")?.encode()
        + &unreadable(&[String::new()])
        + &conditions([(Kind::Relay, ObjectView::from(example))].into_iter());
    let mut described: Vec<Described> = Vec::new();
    for line in text.lines() {
        if let Some((name, help)) = line.strip_prefix("# HELP ").and_then(|line| line.split_once(' ')) {
            described.push(Described { name: name.to_owned(), help: help.to_owned(), ..Described::default() });
        }
        let Some(last) = described.last_mut() else { continue };
        if let Some((_, kind)) = line.strip_prefix("# TYPE ").and_then(|line| line.split_once(' ')) {
            kind.clone_into(&mut last.kind);
        } else if let Some((_, labels)) = line.split_once('{').filter(|_| last.labels.is_empty()) {
            let names = labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0.to_owned()));
            last.labels = names.filter(|name| name != "le").collect();
        }
    }
    Ok(described)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_metrics_when_no_worker_lives() {
        let since = "2027-01-15T08:00:00Z";
        let conditions_of =
            json!([{"type": "Ready", "status": "False", "reason": "NoReadyWorkers", "lastTransitionTime": since}]);
        let relay = json!({"metadata": {"namespace": "team", "name": "shop"}, "status": {"conditions": conditions_of}});
        let text = conditions([(Kind::Relay, ObjectView::from(relay))].into_iter());
        let line = text.lines().find(|line| !line.starts_with('#')).unwrap();
        for label in ["kind=\"Relay\"", "name=\"shop\"", "status=\"False\"", "reason=\"NoReadyWorkers\""] {
            assert!(line.contains(label), "{line}");
        }
    }

    #[test]
    fn every_metric_is_described_with_its_labels() {
        let described = describe().unwrap();
        let of = |name: &str| described.iter().find(|it| it.name == name).unwrap().clone();
        assert_eq!(of("queuebox_operator_reconciles_total").labels, ["outcome"]);
        assert_eq!(of("queuebox_condition").labels.len(), 6);
        assert_eq!(of("queuebox_operator_reconcile_duration_seconds").kind, "histogram");
        assert!(described.iter().all(|it| !it.help.is_empty() && !it.kind.is_empty()), "{described:?}");
    }
}
