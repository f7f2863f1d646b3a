//! The pod template of the workers.
//!
//! Invariants:
//! - Workers have no access to the Kubernetes API: they have neither a token nor a Role.
//! - Pods fit the restricted Pod Security Standard.
//! - A missing Secret keeps no pod from starting, because every projected source is optional.

use std::collections::BTreeSet;

use k8s_openapi::{
    api::core::v1::{
        Capabilities, ConfigMapProjection, ConfigMapVolumeSource, Container, ContainerPort, EmptyDirVolumeSource,
        EnvVar, HTTPGetAction, KeyToPath, LocalObjectReference, PodSecurityContext, PodSpec, PodTemplateSpec, Probe,
        ProjectedVolumeSource, SeccompProfile, SecretProjection, SecurityContext, TopologySpreadConstraint, Volume,
        VolumeMount, VolumeProjection,
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use queuebox_api::{Reference, condition::RESTARTED_AT_ANNOTATION};
use serde_json::Value;

use super::{Workload, items, named, pair, pod_settings::overlay, text, with_json};
use crate::plan::{
    names::{self, DATA_PORT, MANAGEMENT_PORT},
    object_view::to_json,
};

/// Where the manifests are mounted.
const MANIFESTS: &str = "/etc/queuebox/manifests";
/// Where values of Secrets and ConfigMaps are mounted, as `NAME/KEY`.
const SECRETS: &str = "/etc/queuebox/secrets";
/// User and group of the image.
const USER: i64 = 65_532;
/// Additional time after the drain time-out, in which a worker closes its connections.
const GRACE_S: u64 = 15;

impl Workload<'_> {
    /// `flag` is a variable that tells the workers about their rollout. It is no part of the id of that rollout.
    pub(super) fn template(&self, flag: Option<&str>) -> Value {
        let labels = self.labels(Vec::new()).into_iter().chain([self.config_label()]).collect();
        let mut annotations = self.pod.annotations.clone().unwrap_or_default();
        annotations.extend(self.seen.annotation(RESTARTED_AT_ANNOTATION).map(|at| pair(RESTARTED_AT_ANNOTATION, at)));
        annotations.extend([pair("kubectl.kubernetes.io/default-container", names::CONTAINER)]);
        let metadata = ObjectMeta { labels: Some(labels), annotations: Some(annotations), ..ObjectMeta::default() };
        with_json(PodTemplateSpec { metadata: Some(metadata), spec: None }, [("spec", Some(self.pod_spec(flag)))])
    }

    fn pod_spec(&self, flag: Option<&str>) -> Value {
        let pod = &self.pod;
        let account = pod.service_account_name.clone().unwrap_or_else(|| names::workload(self.seen.name()));
        let pull_secrets = match &pod.image_pull_secrets {
            Some(given) => given.iter().map(|it| it.name.clone()).collect(),
            None => self.settings.image_pull_secrets.clone(),
        };
        let pull_secrets: Vec<_> = pull_secrets.into_iter().map(|name| LocalObjectReference { name }).collect();
        let spec = PodSpec {
            service_account_name: Some(account),
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            termination_grace_period_seconds: (self.relay().drain_timeout.as_secs() + GRACE_S).try_into().ok(),
            image_pull_secrets: (!pull_secrets.is_empty()).then_some(pull_secrets),
            node_selector: pod.node_selector.clone(),
            priority_class_name: pod.priority_class_name.clone(),
            topology_spread_constraints: Some(self.spread()),
            ..PodSpec::default()
        };
        with_json(
            spec,
            [
                ("securityContext", Some(self.security_context())),
                ("containers", Some(vec![self.container(flag)].into())),
                ("initContainers", unless_empty(self.sidecars())),
                ("volumes", Some(self.volumes().into())),
                ("topologySpreadConstraints", pod.topology_spread_constraints.clone().map(|it| it.0)),
                ("tolerations", pod.tolerations.clone().map(|it| it.0)),
                ("hostAliases", pod.host_aliases.clone().map(|it| it.0)),
                ("affinity", pod.affinity.clone().map(|it| it.0)),
            ],
        )
    }

    /// A null in the installation's settings removes a default, for platforms that assign user and groups themselves.
    fn security_context(&self) -> Value {
        let mut security = to_json(PodSecurityContext {
            run_as_non_root: Some(true),
            run_as_user: Some(USER),
            run_as_group: Some(USER),
            fs_group: Some(USER),
            seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
            ..PodSecurityContext::default()
        });
        if let Some(given) = &self.pod.security_context {
            overlay(&mut security, &given.0);
        }
        if let Some(members) = security.as_object_mut() {
            members.retain(|_, value| !value.is_null());
        }
        security
    }

    /// Init containers that keep running start before the worker and stop after it, so it can drain through a proxy.
    fn sidecars(&self) -> Vec<Value> {
        let sidecar = |given: Value| {
            let mut sidecar = to_json(Container { restart_policy: text("Always"), ..restricted_container() });
            overlay(&mut sidecar, &without_nulls(given));
            sidecar
        };
        items(self.pod.sidecars.as_ref().map(|it| &it.0)).into_iter().map(sidecar).collect()
    }

    fn spread(&self) -> Vec<TopologySpreadConstraint> {
        let over = |key: &str| TopologySpreadConstraint {
            max_skew: 1,
            topology_key: key.to_owned(),
            when_unsatisfiable: "ScheduleAnyway".to_owned(),
            label_selector: Some(self.selector()),
            // Otherwise the old workers would count during a rollout.
            match_label_keys: Some(vec!["pod-template-hash".to_owned()]),
            ..TopologySpreadConstraint::default()
        };
        vec![over("kubernetes.io/hostname"), over("topology.kubernetes.io/zone")]
    }

    fn container(&self, flag: Option<&str>) -> Value {
        let (pod, http) = (&self.pod, &self.relay().http);
        let port = |name: &str, number: u16| ContainerPort {
            name: text(name),
            container_port: number.into(),
            protocol: text("TCP"),
            ..ContainerPort::default()
        };
        let container = Container {
            name: names::CONTAINER.to_owned(),
            image: text(pod.image.as_deref().unwrap_or(&self.settings.worker_image)),
            image_pull_policy: text(&self.settings.worker_image_pull_policy),
            args: Some(self.arguments()),
            ports: Some(vec![port(DATA_PORT, http.port), port(MANAGEMENT_PORT, http.management_port)]),
            liveness_probe: Some(probe("/livez", 10, 6)),
            readiness_probe: Some(probe("/readyz", 2, 1)),
            ..restricted_container()
        };
        with_json(
            container,
            [
                ("resources", pod.resources.clone().map(|it| it.0)),
                ("volumeMounts", Some(self.mounts().into())),
                ("env", unless_empty(self.variables(flag))),
            ],
        )
    }

    fn variables(&self, flag: Option<&str>) -> Vec<Value> {
        let mut variables = items(self.pod.env.as_ref().map(|it| &it.0));
        if let Some(flag) = flag.filter(|flag| variables.iter().all(|it| it["name"] != *flag)) {
            variables.push(to_json(EnvVar { name: flag.to_owned(), value: text("true"), value_from: None }));
        }
        variables
    }

    fn arguments(&self) -> Vec<String> {
        let version = format!("{}/{}", self.configuration.number, self.configuration.hash);
        let log = self.pod.log_level.as_deref().unwrap_or("info");
        let mut arguments = vec!["run", "-f", MANIFESTS, "--secrets", SECRETS, "--relay", self.seen.name()];
        arguments.extend(["--cluster", "--config-version", &version, "--log", log, "--log-format", "json"]);
        if !self.settings.cluster_name.is_empty() {
            arguments.extend(["--cluster-name", &self.settings.cluster_name]);
        }
        arguments.into_iter().map(str::to_owned).collect()
    }

    fn mounts(&self) -> Vec<Value> {
        let mount = |name: &str, path: &str, read_only: Option<bool>| {
            let (name, mount_path) = (name.to_owned(), path.to_owned());
            to_json(VolumeMount { name, mount_path, read_only, ..VolumeMount::default() })
        };
        let mut mounts = vec![mount("manifests", MANIFESTS, Some(true)), mount("tmp", "/tmp", None)];
        if !projected(&self.configuration.references).is_empty() {
            mounts.push(mount("secrets", SECRETS, Some(true)));
        }
        mounts.extend(items(self.pod.extra_volume_mounts.as_ref().map(|it| &it.0)));
        mounts
    }

    fn volumes(&self) -> Vec<Value> {
        let volume = |name: &str| Volume { name: name.to_owned(), ..Volume::default() };
        let name = names::config_map(self.seen.name(), &self.configuration.hash);
        let manifests = ConfigMapVolumeSource { name, ..ConfigMapVolumeSource::default() };
        // The Cluster Autoscaler never removes a node on which a pod has a volume on disk.
        let tmp = EmptyDirVolumeSource { size_limit: Some(Quantity("64Mi".to_owned())), medium: text("Memory") };
        let mut volumes = vec![
            Volume { config_map: Some(manifests), ..volume("manifests") },
            Volume { empty_dir: Some(tmp), ..volume("tmp") },
        ];
        let sources = projected(&self.configuration.references);
        if !sources.is_empty() {
            // The files belong to root and to the pod's fsGroup, if it has one.
            let mode = if self.security_context().get("fsGroup").is_some() { 0o440 } else { 0o444 };
            let secrets = ProjectedVolumeSource { default_mode: Some(mode), sources: Some(sources) };
            volumes.push(Volume { projected: Some(secrets), ..volume("secrets") });
        }
        volumes.into_iter().map(to_json).chain(items(self.pod.extra_volumes.as_ref().map(|it| &it.0))).collect()
    }
}

/// What the worker and its sidecars have in common.
fn restricted_container() -> Container {
    Container {
        // The last message of a container becomes part of the Relay's conditions.
        termination_message_policy: text("FallbackToLogsOnError"),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            read_only_root_filesystem: Some(true),
            capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
            ..SecurityContext::default()
        }),
        ..Container::default()
    }
}

fn probe(path: &str, period_seconds: i32, failure_threshold: i32) -> Probe {
    let request =
        HTTPGetAction { path: text(path), port: named(MANAGEMENT_PORT), scheme: text("HTTP"), ..Default::default() };
    Probe {
        http_get: Some(request),
        period_seconds: Some(period_seconds),
        timeout_seconds: Some(5),
        failure_threshold: Some(failure_threshold),
        ..Probe::default()
    }
}

fn unless_empty(list: Vec<Value>) -> Option<Value> {
    (!list.is_empty()).then(|| list.into())
}

/// The API server keeps a null where a schema is open. It must not remove a default.
fn without_nulls(value: Value) -> Value {
    let Value::Object(members) = value else { return value };
    members.into_iter().filter(|(_, it)| !it.is_null()).map(|(name, it)| (name, without_nulls(it))).collect()
}

/// One source per Secret and ConfigMap, with each key as the file `NAME/KEY`. If a Secret and a ConfigMap have the same
/// name and key, the file is the Secret's, because the API server refuses duplicate paths.
fn projected(references: &BTreeSet<Reference>) -> Vec<VolumeProjection> {
    let mut paths = BTreeSet::new();
    let mut sources: Vec<((bool, &str), Vec<KeyToPath>)> = Vec::new();
    // Secrets sort before ConfigMaps.
    for reference in references {
        let (is_secret, name, key) = match reference {
            Reference::SecretKey { name, key } => (true, name.as_str(), key),
            Reference::ConfigMapKey { name, key } => (false, name.as_str(), key),
            Reference::Env(_) | Reference::File(_) => continue,
        };
        let path = format!("{name}/{key}");
        if !paths.insert(path.clone()) {
            continue;
        }
        let item = KeyToPath { key: key.clone(), path, mode: None };
        match sources.last_mut().filter(|(last, _)| *last == (is_secret, name)) {
            Some((_, items)) => items.push(item),
            None => sources.push(((is_secret, name), vec![item])),
        }
    }
    let source = |((is_secret, name), items): ((bool, &str), Vec<KeyToPath>)| {
        let (name, items, optional) = (name.to_owned(), Some(items), Some(true));
        if is_secret {
            VolumeProjection { secret: Some(SecretProjection { name, items, optional }), ..Default::default() }
        } else {
            VolumeProjection { config_map: Some(ConfigMapProjection { name, items, optional }), ..Default::default() }
        }
    };
    sources.into_iter().map(source).collect()
}
