//! Rules of `spec.pod`.

use k8s_openapi::api::core::v1::{EnvVar, HostAlias, Volume, VolumeMount};

use super::pod_fields::{as_in_pod, check_unique};
use crate::{check::Case, checked::PodSpec};

/// Names of volumes that the operator gives to workers itself.
const OWN_VOLUMES: [&str; 3] = ["manifests", "secrets", "tmp"];

/// Where they are mounted.
const OWN_MOUNTS: [&str; 3] = ["/etc/queuebox/manifests", "/etc/queuebox/secrets", "/tmp"];

pub(super) fn check_pod(case: &Case<'_>, pod: Option<&PodSpec>) {
    let Some(pod) = pod else { return };
    super::sidecars::check(case, pod.sidecars.as_ref().map(|it| &it.0));
    if pod.service_account_name.is_some() && pod.service_account_annotations.is_some() {
        let hint = "annotate that ServiceAccount yourself, or remove serviceAccountName";
        case.error_with_hint("spec.pod.serviceAccountAnnotations", "must not be set with serviceAccountName", hint);
    }
    let env: Vec<EnvVar> = as_in_pod(case, "env", pod.env.as_ref().map(|it| &it.0));
    let volumes: Vec<Volume> = as_in_pod(case, "extraVolumes", pod.extra_volumes.as_ref().map(|it| &it.0));
    let mounts: Vec<VolumeMount> =
        as_in_pod(case, "extraVolumeMounts", pod.extra_volume_mounts.as_ref().map(|it| &it.0));
    let aliases: Vec<HostAlias> = as_in_pod(case, "hostAliases", pod.host_aliases.as_ref().map(|it| &it.0));
    for (index, alias) in aliases.iter().enumerate().filter(|(_, it)| it.ip.parse::<std::net::IpAddr>().is_err()) {
        case.error(&format!("spec.pod.hostAliases[{index}].ip"), format!("invalid IP address {:?}", alias.ip));
    }
    check_unique(case, "hostAliases", "ip", aliases.iter().map(|it| it.ip.as_str()), &[]);
    check_unique(case, "env", "name", env.iter().map(|it| it.name.as_str()), &[]);
    check_unique(case, "extraVolumes", "name", volumes.iter().map(|it| it.name.as_str()), &OWN_VOLUMES);
    check_unique(case, "extraVolumeMounts", "mountPath", mounts.iter().map(|it| it.mount_path.as_str()), &OWN_MOUNTS);
    for (index, volume) in volumes.iter().enumerate() {
        let is_allowed = volume.secret.is_some()
            || volume.config_map.is_some()
            || volume.csi.is_some()
            || volume.projected.is_some()
            || volume.empty_dir.is_some();
        if !is_allowed {
            case.error(
                &format!("spec.pod.extraVolumes[{index}]"),
                "unsupported volume: must be secret, configMap, csi, projected or emptyDir",
            );
        }
    }
}
