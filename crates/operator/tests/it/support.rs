//! A namespace of its own for each test, with an operator that watches it.

use std::{fs::File, path::Path, sync::LazyLock, time::Duration};

use queuebox_operator::{Error, Options, Settings, run_in};
use queuebox_testkit::{self as testkit, Kubernetes, eventually, eventually_ok};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// Long enough for a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(240);

/// A namespace on the shared control plane, with the CRDs in place.
pub struct World {
    pub kubernetes: Kubernetes,
    pub namespace: String,
}

/// A running operator; ends with the test.
pub struct Operator {
    pub port: u16,
    http: reqwest::Client,
    stop: CancellationToken,
    task: JoinHandle<Result<(), Error>>,
}

impl World {
    pub async fn new() -> Self {
        Self::on(testkit::kubernetes().await).await
    }

    pub async fn on(kubernetes: Kubernetes) -> Self {
        install_crds(&kubernetes).await;
        let namespace = kubernetes.fresh_namespace().await;
        Self { kubernetes, namespace }
    }

    /// Starts an operator for this namespace alone.
    pub async fn operator(&self) -> Operator {
        self.operator_with(&self.kubernetes.kubeconfig(), |_| {}).await
    }

    pub async fn operator_with(&self, kubeconfig: &Path, change: impl FnOnce(&mut Options)) -> Operator {
        let config = client_config(kubeconfig).await;
        let port = testkit::free_port();
        let seconds = Duration::from_secs;
        let mut options = Options {
            namespaces: vec![self.namespace.clone()],
            settings: Settings {
                worker_image: "queuebox/queuebox:test".to_owned(),
                worker_image_pull_policy: "IfNotPresent".to_owned(),
                operator_namespace: self.namespace.clone(),
                ..Settings::default()
            },
            leader_election: false,
            lease_namespace: self.namespace.clone(),
            lease_name: "queuebox-operator".to_owned(),
            lease_times: queuebox_operator::LeaseTimes::new(seconds(15), seconds(10), seconds(2)).unwrap(),
            identity: testkit::unique("operator-"),
            listen: ([127, 0, 0, 1], port).into(),
            console: true,
            poll_interval: Duration::from_millis(500),
            report_interval: Duration::from_secs(3_600),
        };
        change(&mut options);
        let stop = CancellationToken::new();
        let task = tokio::spawn(run_in(config, options, stop.clone()));
        // It has no use for the certificates of the system, which take long to read.
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]).build().unwrap();
        let operator = Operator { port, http, stop, task };
        eventually_ok("the operator listens", PATIENCE, || operator.request("/livez")).await;
        operator
    }

    /// Path of objects of the three kinds, or of one of them.
    pub fn path(&self, plural: &str, name: &str) -> String {
        let base = match plural {
            "relays" | "sources" | "destinations" => "/apis/queuebox.io/v1alpha1",
            "deployments" | "replicasets" => "/apis/apps/v1",
            "poddisruptionbudgets" => "/apis/policy/v1",
            "networkpolicies" => "/apis/networking.k8s.io/v1",
            "events" => "/apis/events.k8s.io/v1",
            "leases" => "/apis/coordination.k8s.io/v1",
            _ => "/api/v1",
        };
        let path = format!("{base}/namespaces/{}/{plural}", self.namespace);
        if name.is_empty() { path } else { format!("{path}/{name}") }
    }

    /// Server-side apply of a Relay, Source or Destination.
    pub async fn apply(&self, kind: &str, name: &str, spec: Value) -> Value {
        self.try_apply(kind, name, spec).await.unwrap()
    }

    pub async fn try_apply(&self, kind: &str, name: &str, spec: Value) -> Result<Value, String> {
        let object = json!({
            "apiVersion": "queuebox.io/v1alpha1", "kind": kind,
            "metadata": {"name": name, "namespace": self.namespace}, "spec": spec,
        });
        let path = self.path(&format!("{}s", kind.to_lowercase()), name);
        self.kubernetes.try_api("PATCH", &path, Some(object)).await.map_err(|error| error.to_string())
    }

    pub async fn get(&self, plural: &str, name: &str) -> Option<Value> {
        self.kubernetes.try_api("GET", &self.path(plural, name), None).await.ok()
    }

    pub async fn list(&self, plural: &str) -> Vec<Value> {
        let answer = self.kubernetes.api("GET", &self.path(plural, ""), None).await;
        answer["items"].as_array().cloned().unwrap_or_default()
    }

    pub async fn delete(&self, plural: &str, name: &str) {
        self.kubernetes.api("DELETE", &self.path(plural, name), None).await;
    }

    /// Waits until the object is as it should be, and returns it.
    pub async fn until(&self, plural: &str, name: &str, what: &str, is: impl Fn(&Value) -> bool) -> Value {
        let is = &is;
        eventually(what, PATIENCE, || async move { self.get(plural, name).await.filter(|object| is(object)) }).await
    }

    /// Waits until the object exists, and returns it. The operator creates the objects of a Relay one after the other.
    pub async fn existing(&self, plural: &str, name: &str) -> Value {
        self.until(plural, name, &format!("{plural}/{name} exists"), |_| true).await
    }

    /// Waits for a condition with this status and reason.
    pub async fn condition(&self, plural: &str, name: &str, kind: &str, status: &str, reason: &str) -> Value {
        let what = format!("{plural}/{name} says {kind}={status} {reason}");
        self.until(plural, name, &what, |object| {
            condition(object, kind).is_some_and(|it| it["status"] == status && it["reason"] == reason)
        })
        .await
    }

    /// Waits until what is made from now on is younger than this object: creation times have whole seconds.
    pub async fn a_second_after(&self, object: &Value) {
        let path = format!("{}?dryRun=All", self.path("configmaps", ""));
        let before = &object["metadata"]["creationTimestamp"];
        eventually("the API server's next second", PATIENCE, || async {
            let made = json!({"metadata": {"name": "now"}});
            let now = self.kubernetes.api("POST", &path, Some(made)).await;
            (now["metadata"]["creationTimestamp"].as_str() > before.as_str()).then_some(())
        })
        .await;
    }

    /// The usual three: a Relay `shop` on PostgreSQL, a Destination `out`, a Source `hooks`.
    pub async fn shop(&self) {
        self.apply("Destination", "out", json!({"http": {"url": "http://out.example/events"}})).await;
        self.apply("Relay", "shop", shop_relay(json!({}))).await;
        self.apply("Source", "hooks", hooks("/hooks")).await;
    }
}

pub fn hooks(path: &str) -> Value {
    json!({"relayRef": {"name": "shop"}, "topic": "hook", "idempotencyKeyPath": "$.id", "http": {"path": path, "auth": {"none": {}}}})
}

/// The spec of the usual Relay, with changes.
pub fn shop_relay(changes: Value) -> Value {
    // The operator polls the pods that a test calls running, at this machine. Nothing listens on this port.
    static CLOSED_PORT: LazyLock<u16> = LazyLock::new(testkit::free_port);
    let mut spec = json!({
        "http": {"managementPort": *CLOSED_PORT},
        "database": {"postgres": {
            "host": "db.example", "database": "shop", "username": "shop",
            "passwordFrom": {"secretKeyRef": {"name": "shop-db", "key": "password"}},
        }},
        "routes": [{"topics": ["**"], "destinations": ["out"]}],
    });
    for (name, value) in changes.as_object().unwrap() {
        spec[name] = value.clone();
    }
    spec
}

pub fn condition<'o>(object: &'o Value, kind: &str) -> Option<&'o Value> {
    object["status"]["conditions"].as_array()?.iter().find(|it| it["type"] == kind)
}

/// A client's configuration of a kubeconfig.
pub async fn client_config(kubeconfig: &Path) -> kube::Config {
    let kubeconfig = kube::config::Kubeconfig::read_from(kubeconfig).unwrap();
    kube::Config::from_custom_kubeconfig(kubeconfig, &kube::config::KubeConfigOptions::default()).await.unwrap()
}

/// Applies the definitions and waits until the API server serves them. That takes seconds, so one test does it for all.
async fn install_crds(kubernetes: &Kubernetes) {
    let crds = queuebox_api::Kind::ALL.map(queuebox_api::crd::crd);
    let text = json!(crds).to_string();
    let installed = kubernetes.kubeconfig().with_file_name(format!("crds-{}", kubernetes.token()));
    let lock = File::create(installed.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    if std::fs::read_to_string(&installed).is_ok_and(|it| it == text) {
        return;
    }
    for crd in crds {
        let name = crd["metadata"]["name"].as_str().unwrap().to_owned();
        let path = format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}");
        kubernetes.api("PATCH", &path, Some(crd)).await;
        let (kubernetes, path) = (&kubernetes, &path);
        eventually("the definition is established", PATIENCE, || async move {
            let crd = kubernetes.api("GET", path, None).await;
            condition(&crd, "Established").filter(|it| it["status"] == "True").map(drop)
        })
        .await;
    }
    std::fs::write(installed, text).unwrap();
}

impl Operator {
    async fn request(&self, path: &str) -> reqwest::Result<reqwest::Response> {
        self.http.get(format!("http://127.0.0.1:{}{path}", self.port)).send().await
    }

    pub async fn get(&self, path: &str) -> (u16, Value) {
        let answer = self.request(path).await.unwrap();
        let status = answer.status().as_u16();
        (status, answer.json().await.unwrap_or(Value::Null))
    }

    /// The page of all Relays.
    pub async fn page(&self) -> String {
        self.request("/").await.unwrap().text().await.unwrap()
    }

    /// As on SIGTERM.
    pub async fn stop(self) {
        self.stop.cancel();
        self.task.await.unwrap().unwrap();
    }

    /// As on `kill -9`: nothing is given back.
    pub fn kill(self) {
        self.task.abort();
    }
}

impl Operator {
    /// A number of the operator's own metrics, summed over its labels.
    async fn metric(&self, name: &str) -> f64 {
        let text = self.request("/metrics").await.unwrap().text().await.unwrap();
        let own = text.lines().filter(|line| line.starts_with(name) && !line.starts_with('#'));
        own.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
    }

    /// Writes so far.
    pub async fn writes(&self) -> f64 {
        self.metric("queuebox_operator_writes_total").await
    }

    /// Waits until each object was looked at so many times more, as far as all of them are looked at equally often.
    pub async fn reconciled(&self, more: u32) {
        let name = "queuebox_operator_reconciles_total";
        // One series for each object and type of condition.
        let objects = self.series("queuebox_condition", "type=\"Ready\"").await.max(1);
        let wanted = self.metric(name).await + f64::from(more) * f64::from(objects);
        eventually("more reconciles", PATIENCE, || async { (self.metric(name).await >= wanted).then_some(()) }).await;
    }

    pub async fn series(&self, name: &str, label: &str) -> u32 {
        let text = self.request("/metrics").await.unwrap().text().await.unwrap();
        let series = text.lines().filter(|line| line.starts_with(name) && line.contains(label));
        u32::try_from(series.count()).unwrap()
    }

    /// Waits until a few reconciles in a row have written nothing.
    pub async fn settled(&self) {
        eventually("nothing more to write", PATIENCE, || async {
            let before = self.writes().await;
            self.reconciled(3).await;
            (self.writes().await == before).then_some(())
        })
        .await;
    }
}
