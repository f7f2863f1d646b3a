//! The objects that the workers of one Relay need, as they are applied.
//!
//! Invariants:
//! - What the operator sets is built with the types of Kubernetes. What users write "as in a pod" is added to the JSON
//!   of these types, so that fields of a later Kubernetes reach the API server.
//! - Unchanged manifests give the same pod template in every version, because another one restarts all workers.

mod network;
mod pod_settings;
mod strategy;
mod template;

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::{Deployment, DeploymentSpec},
        core::v1::{ConfigMap, ServiceAccount},
        policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    },
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference},
        util::intstr::IntOrString,
    },
};
use queuebox_api::{
    Kind,
    checked::{PodSpec, Relay},
    condition::{FORCE_ROLLOUT_ANNOTATION, FORCE_ROLLOUT_VARIABLE, OTHER_TABLES_VARIABLE},
    spec::API_VERSION,
};
use serde::Serialize;
use serde_json::{Map, Value};

pub use self::pod_settings::pod;
use super::{
    Settings,
    deployment::DeploymentView,
    group::{Configuration, FILE},
    names,
    object_view::{ObjectView, sorted, to_json},
    upgrade::Choice,
};

/// Kinds that the operator creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Owned {
    /// Configuration of the workers.
    ConfigMap,
    /// Identity of the workers.
    ServiceAccount,
    /// The workers.
    Deployment,
    /// Services of the data port and of the management port.
    Service,
    /// How many workers may be stopped at the same time.
    PodDisruptionBudget,
    /// Who may reach the workers.
    NetworkPolicy,
}

impl Owned {
    /// All of them.
    pub const ALL: [Self; 6] = [
        Self::ConfigMap,
        Self::ServiceAccount,
        Self::Deployment,
        Self::Service,
        Self::PodDisruptionBudget,
        Self::NetworkPolicy,
    ];

    /// Group, version, kind and plural.
    pub fn names(self) -> (&'static str, &'static str, &'static str, &'static str) {
        match self {
            Self::ConfigMap => ("", "v1", "ConfigMap", "configmaps"),
            Self::ServiceAccount => ("", "v1", "ServiceAccount", "serviceaccounts"),
            Self::Deployment => ("apps", "v1", "Deployment", "deployments"),
            Self::Service => ("", "v1", "Service", "services"),
            Self::PodDisruptionBudget => ("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets"),
            Self::NetworkPolicy => ("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies"),
        }
    }
}

/// A desired object.
#[derive(Debug, Clone, PartialEq)]
pub struct Desired {
    /// Its kind.
    pub kind: Owned,
    /// Its name.
    pub name: String,
    /// UID of the Relay that owns it.
    pub owner: String,
    /// The whole object.
    pub value: Value,
    /// Whether this Deployment stays unchanged, as it does until its upgrade may start.
    pub is_kept: bool,
}

/// Labels or annotations in the order in which they are hashed. Of two with one name, the later one wins.
type Entries = Vec<(String, String)>;

/// Creates the objects of one Relay.
pub struct Workload<'a> {
    /// The current Relay.
    pub seen: &'a ObjectView,
    /// The configuration of its workers.
    pub configuration: &'a Configuration,
    /// Their pods, see [`pod`].
    pub pod: PodSpec,
    /// The number of workers.
    pub replicas: i32,
    /// The operator's options.
    pub settings: &'a Settings,
    /// The current Deployment.
    pub deployment: Option<&'a DeploymentView<'a>>,
    /// The current port of the Service for webhooks, if that exists.
    pub webhook_port: Option<u16>,
    /// Whether the configuration has run on all workers.
    pub has_run: bool,
    /// Whether its rollout is blocked because the old workers use other tables.
    pub has_other_tables: bool,
    /// What the upgrade allows. `None` while that is being decided.
    pub choice: Option<&'a Choice>,
}

impl Workload<'_> {
    fn relay(&self) -> &Relay {
        &self.configuration.relay
    }

    /// All desired objects, in the order in which they are applied.
    pub fn objects(&self) -> Vec<Desired> {
        let controls = self.seen.controls();
        let mut objects = vec![self.config_map()];
        if self.pod.service_account_name.is_none() {
            objects.push(self.service_account());
        }
        objects.push(self.management_service());
        let has_webhooks = self.relay().sources.iter().any(|source| source.connector.kind() == "http");
        // A load balancer that is created again gets another address.
        if has_webhooks || (self.webhook_port.is_some() && controls.service.is_some()) {
            objects.push(self.data_service(&controls.service.unwrap_or_default()));
        }
        // These two follow the current Relay, because they are not part of the workers' configuration.
        if controls.disruption.enabled != Some(false) {
            objects.push(self.budget(controls.disruption.max_unavailable.unwrap_or(1)));
        }
        // Before the pods, so that no pod is open for a moment.
        if controls.network_policy.enabled == Some(true) {
            objects.push(self.network_policy(&controls.network_policy));
        }
        objects.push(self.deployment());
        objects
    }

    /// Digest of the pods, which is also the id of their rollout.
    pub fn digest(&self) -> String {
        names::digest(&sorted(&self.template(None)).to_string(), 16)
    }

    /// Labels of every object, since policies may require them. Users cannot override the labels by which objects are
    /// selected.
    fn labels(&self, own: Entries) -> Entries {
        let mut labels: Entries = self.pod.labels.clone().into_iter().flatten().chain(own).collect();
        labels.extend([pair(names::APP_LABEL, names::APP), pair(names::MANAGED_BY, names::MANAGER)]);
        labels.extend(self.pod_labels());
        labels
    }

    fn config_label(&self) -> (String, String) {
        pair(names::CONFIG_LABEL, &self.configuration.hash)
    }

    /// The labels by which the pods are selected.
    fn pod_labels(&self) -> BTreeMap<String, String> {
        [pair(names::RELAY_LABEL, &names::short(self.seen.name()))].into()
    }

    fn selector(&self) -> LabelSelector {
        matching(self.pod_labels())
    }

    fn object(&self, kind: Owned, name: String, annotations: Entries, body: Value) -> Desired {
        self.labelled_object(kind, name, Vec::new(), annotations, body)
    }

    /// Adds metadata. It contains a digest of the desired object, so that a field that is no longer wanted is noticed.
    fn labelled_object(
        &self,
        kind: Owned,
        name: String,
        labels: Entries,
        mut annotations: Entries,
        body: Value,
    ) -> Desired {
        let mut labels = self.labels(labels);
        if kind == Owned::ConfigMap {
            labels.push(self.config_label());
        }
        let mut object = ObjectView::from(body);
        annotations.push(pair(names::APPLIED_ANNOTATION, &applied_digest(&labels, &annotations, &object)));
        object.metadata = ObjectMeta {
            labels: Some(labels.into_iter().collect()),
            annotations: Some(annotations.into_iter().collect()),
            ..owned_by(self.seen, &name)
        };
        Desired { kind, name, owner: self.seen.uid().to_owned(), value: object.to_json(), is_kept: false }
    }

    fn rendering(&self) -> (String, String) {
        pair(names::RENDERING_ANNOTATION, &self.configuration.number.to_string())
    }

    fn config_map(&self) -> Desired {
        let data = [pair(FILE, &self.configuration.text)].into();
        let map = ConfigMap { immutable: Some(true), data: Some(data), ..ConfigMap::default() };
        let name = names::config_map(self.seen.name(), &self.configuration.hash);
        self.object(Owned::ConfigMap, name, vec![self.rendering()], to_json(map))
    }

    fn service_account(&self) -> Desired {
        let account = ServiceAccount { automount_service_account_token: Some(false), ..ServiceAccount::default() };
        let annotations = self.pod.service_account_annotations.clone().into_iter().flatten().collect();
        self.object(Owned::ServiceAccount, names::workload(self.seen.name()), annotations, to_json(account))
    }

    fn budget(&self, max_unavailable: i32) -> Desired {
        let spec = PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(max_unavailable)),
            unhealthy_pod_eviction_policy: text("AlwaysAllow"),
            selector: Some(self.selector()),
            ..PodDisruptionBudgetSpec::default()
        };
        let budget = PodDisruptionBudget { spec: Some(spec), ..PodDisruptionBudget::default() };
        self.object(Owned::PodDisruptionBudget, names::workload(self.seen.name()), Vec::new(), to_json(budget))
    }

    fn deployment(&self) -> Desired {
        let digest = self.digest();
        let same = self.deployment.filter(|it| it.annotation(names::TEMPLATE_ANNOTATION) == Some(&digest));
        let Some(live) = self.deployment.filter(|_| same.is_none() && self.choice.is_some_and(|it| it.keeps_pods))
        else {
            // Removing the annotation afterwards must not replace the pods again.
            let is_forced = self.seen.annotation(FORCE_ROLLOUT_ANNOTATION) == Some(&digest)
                || same.is_some_and(DeploymentView::is_forced);
            // Pods cannot store this verdict in tables that they must not create, so their template keeps it.
            let has_other_tables = same.is_some_and(|it| self.has_other_tables || it.has_flag(OTHER_TABLES_VARIABLE));
            let flag =
                is_forced.then_some(FORCE_ROLLOUT_VARIABLE).or(has_other_tables.then_some(OTHER_TABLES_VARIABLE));
            return self.deployment_of(self.template(flag), &digest);
        };
        // An earlier operator made these pods in another way. Until their upgrade they are only scaled.
        let digest = live.annotation(names::TEMPLATE_ANNOTATION).unwrap_or_default();
        let kept = self.deployment_of(live.stored_template().clone(), digest);
        Desired { is_kept: live.is_scaled_to(self.replicas), ..kept }
    }

    fn deployment_of(&self, template: Value, digest: &str) -> Desired {
        let spec = DeploymentSpec {
            replicas: Some(self.replicas),
            revision_history_limit: Some(2),
            progress_deadline_seconds: Some(600),
            selector: self.selector(),
            strategy: Some(self.strategy()),
            ..DeploymentSpec::default()
        };
        let mut annotations = vec![
            self.rendering(),
            pair(names::REPLICAS_ANNOTATION, &self.replicas.to_string()),
            pair(names::TEMPLATE_ANNOTATION, digest),
        ];
        annotations.extend(self.choice.iter().flat_map(|it| it.annotations()).map(|(name, it)| pair(name, &it)));
        let spec = with_json(spec, [("template", Some(template))]);
        let deployment = with_json(Deployment::default(), [("spec", Some(spec))]);
        self.object(Owned::Deployment, names::workload(self.seen.name()), annotations, deployment)
    }
}

/// The current Deployment with this number of the same workers, for a Relay without a valid configuration.
pub fn scaled(relay: &ObjectView, live: &DeploymentView<'_>, replicas: i32) -> Desired {
    // An apply removes the fields that it leaves out.
    let current = live.object;
    let mut annotations = current.metadata.annotations.clone().unwrap_or_default();
    annotations.retain(|name, _| name.starts_with("queuebox.io/") && name != names::FALLBACK_ANNOTATION);
    annotations.insert(names::REPLICAS_ANNOTATION.to_owned(), replicas.to_string());
    let metadata = ObjectMeta {
        labels: current.metadata.labels.clone(),
        annotations: Some(annotations),
        ..owned_by(relay, current.name())
    };
    let spec = with_json(
        current.spec(),
        [("replicas", Some(replicas.into())), ("template", Some(live.stored_template().clone()))],
    );
    let value = with_json(Deployment { metadata, ..Deployment::default() }, [("spec", Some(spec))]);
    let (name, owner) = (current.name().to_owned(), relay.uid().to_owned());
    Desired { kind: Owned::Deployment, name, owner, value, is_kept: live.is_scaled_to(replicas) }
}

fn owned_by(relay: &ObjectView, name: &str) -> ObjectMeta {
    let owner = OwnerReference {
        api_version: API_VERSION.to_owned(),
        kind: Kind::Relay.as_str().to_owned(),
        name: relay.name().to_owned(),
        uid: relay.uid().to_owned(),
        controller: Some(true),
        block_owner_deletion: Some(false),
    };
    ObjectMeta {
        name: text(name),
        namespace: text(relay.namespace()),
        owner_references: Some(vec![owner]),
        ..ObjectMeta::default()
    }
}

fn applied_digest(labels: &Entries, annotations: &Entries, object: &ObjectView) -> String {
    let in_order = |entries: &Entries| entries.iter().cloned().collect::<Value>();
    let mut content: Map<String, Value> = object.body.as_object().cloned().unwrap_or_default();
    content.retain(|name, _| !["apiVersion", "kind"].contains(&name.as_str()));
    let parts = vec![in_order(labels), in_order(annotations), sorted(&content.into())];
    names::digest(&Value::Array(parts).to_string(), 16)
}

/// The JSON of a typed object, with these members instead of its own. They are, or contain, what users have written.
fn with_json<const N: usize>(typed: impl Serialize, members: [(&str, Option<Value>); N]) -> Value {
    let mut object = to_json(typed);
    for (name, value) in members {
        if let Some(value) = value {
            object[name] = value;
        }
    }
    object
}

/// The items of a list that users have written.
fn items(given: Option<&Value>) -> Vec<Value> {
    given.and_then(Value::as_array).cloned().unwrap_or_default()
}

fn matching(labels: impl Into<BTreeMap<String, String>>) -> LabelSelector {
    LabelSelector { match_labels: Some(labels.into()), ..LabelSelector::default() }
}

fn pair(name: &str, value: &str) -> (String, String) {
    (name.to_owned(), value.to_owned())
}

fn text(value: &str) -> Option<String> {
    Some(value.to_owned())
}

fn named(value: &str) -> IntOrString {
    IntOrString::String(value.to_owned())
}
