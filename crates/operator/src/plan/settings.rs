//! The operator's options that affect workers.

use queuebox_api::{Kind, Manifests, Target, check, checked::PodSpec, load::Object};
use serde_json::{Value, json};

use super::defaults::RelayDefaults;

/// The operator's options that affect workers.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Settings {
    /// Image of the workers, unless `spec.pod.image` is set.
    pub worker_image: String,
    /// `Always`, `IfNotPresent`, `Never`.
    pub worker_image_pull_policy: String,
    /// Secrets for pulling it, unless `spec.pod.imagePullSecrets` is set.
    pub image_pull_secrets: Vec<String>,
    /// Settings of all workers, in the form of a Relay's `spec.pod`. The Relay's own values win.
    pub worker_pod: PodSpec,
    /// Other settings of all Relays. Their own values win.
    pub relay_defaults: RelayDefaults,
    /// Whether all Relays keep the release that they have.
    pub holds_upgrade: bool,
    /// Name of this cluster. Workers of another cluster on the same database show it. May be empty.
    pub cluster_name: String,
    /// Namespace and labels of the operator, which may reach the management port of workers that have a NetworkPolicy.
    pub operator_namespace: String,
}

/// Reads [`Settings::worker_pod`] from JSON.
///
/// # Errors
/// Everything that is invalid in the `spec.pod` of a Relay.
pub fn worker_pod(text: &str) -> Result<PodSpec, String> {
    let pod: Value = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
    let relay = Object {
        file: String::new(),
        kind: Kind::Relay,
        namespace: String::new(),
        name: String::new(),
        uid: None,
        spec: json!({"pod": pod}),
        single_file: false,
    };
    let report = check(&Manifests { objects: vec![relay], ..Manifests::default() }, Target::Cluster);
    for warning in report.warnings.iter().filter(|it| it.path.starts_with("spec.pod")) {
        tracing::warn!(field = warning.path, "--worker-pod: {}", warning.message);
    }
    let own = report.problems.iter().filter(|problem| problem.path.starts_with("spec.pod"));
    let problems: Vec<String> = own.map(|problem| format!("{}: {}", problem.path, problem.message)).collect();
    if problems.is_empty() {
        serde_json::from_value(pod).map_err(|error| error.to_string())
    } else {
        Err(problems.join("; "))
    }
}
