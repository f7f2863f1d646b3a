//! Names and labels of the objects that the operator creates.
//!
//! | object | name |
//! |---|---|
//! | Deployment, ServiceAccount, PodDisruptionBudget, NetworkPolicy, data Service | `<relay>-relay` |
//! | management Service (headless) | `<relay>-relay-management` |
//! | ConfigMap | `<relay>-relay-<content hash>` |
//!
//! A name of a Relay that is too long for a label, or has dots, is shortened and made unique by a hash.

use k8s_openapi::api::core::v1::{Container, PodSpec};
pub use queuebox_api::object_names::{digest, management, short};

/// Field manager of all writes, and value of [`MANAGED_BY`].
pub const MANAGER: &str = "queuebox-operator";
/// Label that every watch selects by.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// Label with [`APP`], for selectors over all relays.
pub const APP_LABEL: &str = "app.kubernetes.io/name";
/// Value of [`APP_LABEL`].
pub const APP: &str = "queuebox-relay";
/// Label by which the chart identifies the operator's pods.
pub const COMPONENT_LABEL: &str = "app.kubernetes.io/component";
/// Its value.
pub const OPERATOR: &str = "operator";
/// Label with the short name of the Relay. Deployment and Services select pods by it.
pub const RELAY_LABEL: &str = "queuebox.io/relay";
/// Label of pods, and so of ReplicaSets, with the content hash of their configuration.
pub const CONFIG_LABEL: &str = "queuebox.io/config";
/// Annotation of ConfigMaps and Deployments: how often the configuration of the Relay has been rendered.
pub const RENDERING_ANNOTATION: &str = "queuebox.io/rendering";
/// Annotation of Deployments: the number of workers that the operator asked for, whatever others changed since.
pub const REPLICAS_ANNOTATION: &str = "queuebox.io/replicas";
/// Annotation of Deployments: digest of the desired pods. It distinguishes a change of the pods from a change of their
/// number.
pub const TEMPLATE_ANNOTATION: &str = "queuebox.io/template";
/// Annotation of Deployments while the upgrade of other Relays waits for their new workers: the digest of those.
pub const UPGRADE_ANNOTATION: &str = "queuebox.io/upgrade";
/// Annotation of Deployments: the image and the other options of the operator with which the pods were made.
pub const RELEASE_ANNOTATION: &str = "queuebox.io/release";
/// Annotation of Deployments that try a release which is not proven: the one that they had before.
pub const PREVIOUS_RELEASE_ANNOTATION: &str = "queuebox.io/previous-release";
/// Annotation of Deployments during a rollout: the pod template that passed last, and why the rollout has stalled.
pub const FALLBACK_ANNOTATION: &str = "queuebox.io/fallback";
/// Annotation of ConfigMaps: the fields that the manifests had, and in which generations.
pub const FIELDS_ANNOTATION: &str = "queuebox.io/fields";
/// Annotation that Kubernetes counts up for each pod template of a Deployment, and copies to its ReplicaSet.
pub const REVISION_ANNOTATION: &str = "deployment.kubernetes.io/revision";
/// Name of the worker's container.
pub const CONTAINER: &str = "worker";
/// Name of the port for webhooks.
pub const DATA_PORT: &str = "data";
/// Name of the port for health, metrics, status and the admin API.
pub const MANAGEMENT_PORT: &str = "management";
/// Annotation of all applied objects: digest of the desired object. It changes when a field is no longer wanted.
pub const APPLIED_ANNOTATION: &str = "queuebox.io/applied";

/// The worker's container in the spec of a pod. A webhook may have put others before it.
pub fn worker(pod: &PodSpec) -> Option<&Container> {
    pod.containers.iter().find(|container| container.name == CONTAINER)
}

/// Deployment, ServiceAccount, PodDisruptionBudget, NetworkPolicy and data Service.
pub fn workload(relay: &str) -> String {
    format!("{}-relay", short(relay))
}

/// ConfigMap of a rendering.
pub fn config_map(relay: &str, hash: &str) -> String {
    format!("{}-relay-{hash}", short(relay))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_fits_and_two_relays_never_share_one() {
        let long = "a".repeat(253);
        for relay in ["shop", "7shop", "team.shop", long.as_str(), &"b".repeat(46)] {
            let name = management(relay);
            assert!(name.len() <= 63 && name.starts_with(|it: char| it.is_ascii_lowercase()), "{name}");
            assert!(!name.contains('.') && !name.contains("--"), "{name}");
        }
        assert_eq!(workload("shop"), "shop-relay");
        assert_ne!(short("team.shop"), short("team-shop"));
        assert_ne!(short(&"b".repeat(46)), short(&"b".repeat(47)));
    }
}
