//! Rules of `spec.pod.sidecars`. The operator creates the pods, so a Relay must not get privileges through it.

use k8s_openapi::api::core::v1::Container;
use serde_json::Value;

use super::pod_fields::{as_in_pod, check_unique};
use crate::check::Checker;

/// Services and probes find the worker's ports by these names.
const OWN_PORTS: [&str; 2] = ["data", "management"];

pub(super) fn check(checker: &Checker<'_>, given: Option<&Value>) {
    let given = given.cloned().map(with_quantities_as_strings);
    let sidecars: Vec<Container> = as_in_pod(checker, "sidecars", given.as_ref());
    check_unique(checker, "sidecars", "name", sidecars.iter().map(|it| it.name.as_str()), &["worker"]);
    for (index, sidecar) in sidecars.iter().enumerate() {
        check_one(checker, &format!("spec.pod.sidecars[{index}]"), sidecar);
    }
}

fn check_one(checker: &Checker<'_>, at: &str, sidecar: &Container) {
    for (field, value) in [("name", sidecar.name.as_str()), ("image", sidecar.image.as_deref().unwrap_or_default())] {
        if value.is_empty() {
            checker.error(&format!("{at}.{field}"), "required");
        }
    }
    if sidecar.restart_policy.as_deref().is_some_and(|policy| policy != "Always") {
        checker.error(&format!("{at}.restartPolicy"), "must be Always");
    }
    let refuse = |field: &str| {
        let hint = "remove it; sidecars have no more privileges than workers";
        checker.error_with_hint(&format!("{at}.{field}"), "not allowed", hint);
    };
    for (index, port) in sidecar.ports.iter().flatten().enumerate() {
        if let Some(name) = port.name.as_deref().filter(|name| OWN_PORTS.contains(name)) {
            checker.error(&format!("{at}.ports[{index}].name"), format!("{name:?} is reserved for QueueBox"));
        }
        if port.host_port.is_some_and(|port| port != 0) {
            refuse(&format!("ports[{index}].hostPort"));
        }
    }
    let Some(security) = &sidecar.security_context else { return };
    let added = security.capabilities.as_ref().and_then(|it| it.add.as_ref());
    for (field, is_set) in [
        ("privileged", security.privileged == Some(true)),
        ("allowPrivilegeEscalation", security.allow_privilege_escalation == Some(true)),
        ("capabilities.add", added.is_some_and(|it| !it.is_empty())),
        ("procMount", security.proc_mount.as_deref().is_some_and(|it| it != "Default")),
    ] {
        if is_set {
            refuse(&format!("securityContext.{field}"));
        }
    }
}

/// A pod accepts `cpu: 0.5`, but the Rust type of a quantity does not.
fn with_quantities_as_strings(mut sidecars: Value) -> Value {
    for sidecar in sidecars.as_array_mut().into_iter().flatten() {
        for at in ["/resources/requests", "/resources/limits"] {
            let quantities = sidecar.pointer_mut(at).and_then(Value::as_object_mut);
            for quantity in quantities.into_iter().flat_map(|it| it.values_mut()).filter(|it| it.is_number()) {
                *quantity = quantity.to_string().into();
            }
        }
    }
    sidecars
}
