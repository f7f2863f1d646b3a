//! Rules of `spec.pod`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{EnvVar, HostAlias, Volume, VolumeMount};

use super::pod_fields::{as_in_pod, check_unique};
use crate::{check::Checker, checked::PodSpec};

/// Names of volumes that the operator gives to workers itself.
const OWN_VOLUMES: [&str; 3] = ["manifests", "secrets", "tmp"];

/// Where they are mounted.
const OWN_MOUNTS: [&str; 3] = ["/etc/queuebox/manifests", "/etc/queuebox/secrets", "/tmp"];

/// Labels that the operator sets, and by which it, the chart and users' policies find the workers.
const OWN_LABELS: [&str; 4] =
    ["app.kubernetes.io/name", "app.kubernetes.io/managed-by", "queuebox.io/relay", "queuebox.io/config"];

pub(super) fn check_labels(checker: &Checker<'_>, at: &str, labels: Option<&BTreeMap<String, String>>) {
    for name in labels.into_iter().flat_map(BTreeMap::keys).filter(|it| OWN_LABELS.contains(&it.as_str())) {
        checker.warning(at, format!("{name} has no effect, because the operator sets this label: use another one"));
    }
}

pub(super) fn check_pod(checker: &Checker<'_>, pod: Option<&PodSpec>) {
    let Some(pod) = pod else { return };
    check_labels(checker, "spec.pod.labels", pod.labels.as_ref());
    super::sidecars::check(checker, pod.sidecars.as_ref().map(|it| &it.0));
    if pod.service_account_name.is_some() && pod.service_account_annotations.is_some() {
        let hint = "annotate that ServiceAccount yourself, or remove serviceAccountName";
        checker.error_with_hint("spec.pod.serviceAccountAnnotations", "must not be set with serviceAccountName", hint);
    }
    let env: Vec<EnvVar> = as_in_pod(checker, "env", pod.env.as_ref().map(|it| &it.0));
    let volumes: Vec<Volume> = as_in_pod(checker, "extraVolumes", pod.extra_volumes.as_ref().map(|it| &it.0));
    let mounts: Vec<VolumeMount> =
        as_in_pod(checker, "extraVolumeMounts", pod.extra_volume_mounts.as_ref().map(|it| &it.0));
    let aliases: Vec<HostAlias> = as_in_pod(checker, "hostAliases", pod.host_aliases.as_ref().map(|it| &it.0));
    for (index, alias) in aliases.iter().enumerate().filter(|(_, it)| it.ip.parse::<std::net::IpAddr>().is_err()) {
        checker.error(&format!("spec.pod.hostAliases[{index}].ip"), format!("invalid IP address {:?}", alias.ip));
    }
    check_unique(checker, "hostAliases", "ip", aliases.iter().map(|it| it.ip.as_str()), &[]);
    check_unique(checker, "env", "name", env.iter().map(|it| it.name.as_str()), &[]);
    check_unique(checker, "extraVolumes", "name", volumes.iter().map(|it| it.name.as_str()), &OWN_VOLUMES);
    check_unique(
        checker,
        "extraVolumeMounts",
        "mountPath",
        mounts.iter().map(|it| it.mount_path.as_str()),
        &OWN_MOUNTS,
    );
    for (index, volume) in volumes.iter().enumerate() {
        let is_allowed = volume.secret.is_some()
            || volume.config_map.is_some()
            || volume.csi.is_some()
            || volume.projected.is_some()
            || volume.empty_dir.is_some();
        if !is_allowed {
            checker.error(
                &format!("spec.pod.extraVolumes[{index}]"),
                "unsupported volume: must be secret, configMap, csi, projected or emptyDir",
            );
        }
    }
}
