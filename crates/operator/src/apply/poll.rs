//! Polls the status of workers on their management port. Keeps the reason of a failed poll, for the conditions of the
//! Relay.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use parking_lot::Mutex;
use prometheus::IntCounter;
use queuebox_api::Kind;

use super::cache::{Cache, Watched};
use crate::plan::{
    Observed, names,
    object_view::ObjectView,
    sample::{Sample, WorkerStatus},
};

/// Time limit for one worker.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Number of workers that are polled at the same time.
const AT_ONCE: usize = 64;
/// Size limit of a response. Workers send less.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// What is known of the workers in one namespace, by the UID of the Relay.
#[derive(Debug, Clone, Default)]
pub struct Reports {
    /// Their last reports.
    pub samples: BTreeMap<String, Vec<Sample>>,
    /// Why the last poll failed, by pod.
    pub unreachable: BTreeMap<String, BTreeMap<String, String>>,
}

/// The last reports of workers, by namespace.
#[derive(Clone)]
pub struct Samples {
    cache: Cache,
    http: reqwest::Client,
    failures: IntCounter,
    known: Arc<Mutex<HashMap<String, Reports>>>,
}

/// Address of a worker.
struct Address {
    relay: String,
    pod: String,
    address: std::net::SocketAddr,
}

impl Samples {
    /// Nothing is known yet.
    ///
    /// # Errors
    /// The HTTP client cannot be built.
    pub fn new(cache: Cache, failures: IntCounter) -> Result<Self, reqwest::Error> {
        // Workers are polled directly, even if the environment names a proxy.
        let http = reqwest::Client::builder().no_proxy().timeout(ANSWER_WITHIN).build()?;
        Ok(Self { cache, http, failures, known: Arc::default() })
    }

    /// What is known of the workers in a namespace.
    pub fn of(&self, namespace: &str) -> Reports {
        self.known.lock().get(namespace).cloned().unwrap_or_default()
    }

    /// Polls all workers of all namespaces, and forgets those that no longer exist.
    pub async fn ask_all(&self) {
        let namespaces = self.cache.namespaces();
        self.known.lock().retain(|namespace, _| namespaces.contains(namespace));
        let addresses: Vec<(String, Address)> = namespaces
            .iter()
            .flat_map(|namespace| self.addresses(namespace).into_iter().map(move |it| (namespace.clone(), it)))
            .collect();
        stream::iter(addresses)
            .for_each_concurrent(AT_ONCE, |(namespace, address)| async move { self.ask(&namespace, address).await })
            .await;
        for namespace in &namespaces {
            self.forget_gone(namespace);
        }
    }

    /// Polls the workers of one namespace, for a question that cannot wait.
    pub async fn ask_namespace(&self, namespace: &str) {
        stream::iter(self.addresses(namespace))
            .for_each_concurrent(AT_ONCE, |address| async move { self.ask(namespace, address).await })
            .await;
    }

    /// Polls the workers of a plan in the background.
    pub fn ask_soon(&self, observed: &Observed) {
        for address in Self::addresses_of(&observed.relays, &observed.pods) {
            let (samples, namespace) = (self.clone(), observed.namespace.clone());
            tokio::spawn(async move { samples.ask(&namespace, address).await });
        }
    }

    fn addresses(&self, namespace: &str) -> Vec<Address> {
        Self::addresses_of(&self.cache.list(namespace, Watched::User(Kind::Relay)), &self.cache.pods(namespace))
    }

    fn addresses_of(relays: &[ObjectView], pods: &[Pod]) -> Vec<Address> {
        let relays: HashMap<String, &ObjectView> =
            relays.iter().map(|relay| (names::short(relay.name()), relay)).collect();
        let address = |pod: &Pod| {
            let relay = relays.get(pod.labels().get(names::RELAY_LABEL)?)?;
            let status = pod.status.as_ref()?;
            let ip: std::net::IpAddr = status.pod_ip.as_ref()?.parse().ok()?;
            let port = management_port(pod)?;
            (pod.metadata.deletion_timestamp.is_none() && status.phase.as_deref() == Some("Running")).then(|| Address {
                relay: relay.uid().to_owned(),
                pod: pod.name_any(),
                address: std::net::SocketAddr::new(ip, port),
            })
        };
        pods.iter().filter_map(address).collect()
    }

    async fn ask(&self, namespace: &str, address: Address) {
        let answer = self.status_of(address.address).await;
        let mut known = self.known.lock();
        let reports = known.entry(namespace.to_owned()).or_default();
        let unreachable = reports.unreachable.entry(address.relay.clone()).or_default();
        match answer {
            // It becomes a cause only if it lasts.
            Ok(None) => {
                let text = "responds with 503: it is still starting, or a proxy keeps the operator from its port";
                unreachable.insert(address.pod.clone(), format!("{} at {} {text}", address.pod, address.address));
            }
            Ok(Some(status)) => {
                unreachable.remove(&address.pod);
                let sample = Sample { pod: address.pod, at: Timestamp::now(), status };
                let samples = reports.samples.entry(address.relay).or_default();
                samples.retain(|other| other.pod != sample.pod);
                samples.push(sample);
            }
            Err(why) => {
                self.failures.inc();
                let text = format!("cannot reach {} at {}: {why}", address.pod, address.address);
                if unreachable.get(&address.pod) != Some(&text) {
                    tracing::warn!(namespace, "{text}");
                    unreachable.insert(address.pod, text);
                }
            }
        }
    }

    /// The report of a worker. `None` while it is starting and has nothing to report.
    async fn status_of(&self, address: std::net::SocketAddr) -> Result<Option<WorkerStatus>, String> {
        let answer = self.http.get(format!("http://{address}/status")).send().await.map_err(|error| reason(&error))?;
        if answer.status() == http::StatusCode::SERVICE_UNAVAILABLE {
            return Ok(None);
        }
        let answer = answer.error_for_status().map_err(|error| reason(&error))?;
        if answer.content_length().is_some_and(|length| length > ANSWER_BYTES_MAX as u64) {
            return Err("the response is too large".to_owned());
        }
        let body = answer.bytes().await.map_err(|error| reason(&error))?;
        serde_json::from_slice(&body).map(Some).map_err(|_| "the response is not from a worker".to_owned())
    }

    fn forget_gone(&self, namespace: &str) {
        let pods: Vec<String> =
            self.cache.list(namespace, Watched::Pod).iter().map(|pod| pod.name().to_owned()).collect();
        let mut known = self.known.lock();
        if let Some(reports) = known.get_mut(namespace) {
            reports.samples.values_mut().for_each(|samples| samples.retain(|sample| pods.contains(&sample.pod)));
            reports.samples.retain(|_, samples| !samples.is_empty());
            reports.unreachable.values_mut().for_each(|of_pods| of_pods.retain(|pod, _| pods.contains(pod)));
            reports.unreachable.retain(|_, of_pods| !of_pods.is_empty());
        }
    }
}

/// Why there was no response, in a few words. If a packet filter is the reason, the connection times out.
fn reason(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "timed out; if a NetworkPolicy stops the operator, set spec.networkPolicy.enabled".to_owned();
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

fn management_port(pod: &Pod) -> Option<u16> {
    let ports = names::worker(pod.spec.as_ref()?)?.ports.as_ref()?;
    let port = ports.iter().find(|port| port.name.as_deref() == Some(names::MANAGEMENT_PORT))?;
    port.container_port.try_into().ok()
}
