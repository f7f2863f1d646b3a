//! What is applied for unchanged manifests stays the same from version to version. Another pod template would restart
//! all workers.

use super::*;
use crate::plan::object_view::sorted;

/// Kind and digest of each object, without the operator's records of its options and of the manifests' fields.
fn digests(observed: &Observed, settings: &Settings) -> String {
    let digest = |mut desired: Desired| {
        desired.value["metadata"]["annotations"].as_object_mut().unwrap().shift_remove(names::FIELDS_ANNOTATION);
        if desired.kind == Owned::Deployment {
            let annotations = desired.value["metadata"]["annotations"].as_object_mut().unwrap();
            annotations.retain(|name, _| ![names::RELEASE_ANNOTATION, names::APPLIED_ANNOTATION].contains(&&**name));
        }
        format!("{:?} {}", desired.kind, names::digest(&sorted(&desired.value).to_string(), 8))
    };
    let plan = plan(observed, settings, &mut Memory::default(), at(0));
    plan.desired.into_iter().map(digest).collect::<Vec<_>>().join(", ")
}

fn with_every_setting() -> Observed {
    let pod = json!({
        "image": "own:1", "imagePullSecrets": [{"name": "own"}], "serviceAccountAnnotations": {"role": "shop"},
        "sidecars": [{"name": "proxy", "image": "proxy:1", "securityContext": {"runAsUser": 7}}],
        "resources": {"requests": {"cpu": 0.5, "memory": "512Mi"}}, "env": [{"name": "A", "value": "1"}],
        "extraVolumes": [{"name": "more", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}],
        "nodeSelector": {"pool": "a"}, "tolerations": [], "affinity": {"nodeAffinity": {}},
        "topologySpreadConstraints": [], "priorityClassName": "high", "securityContext": {"runAsUser": 1000},
        "labels": {"z": "1", "app.kubernetes.io/name": "mine", "a": "2"}, "annotations": {"b": "c"},
        "logLevel": "debug",
    });
    let peers = json!([{"podSelector": {}}]);
    let mut observed = namespace(relay(json!({
        "replicas": 3, "pod": pod, "drainTimeout": "1m", "disruption": {"maxUnavailable": 2},
        "http": {"address": "0.0.0.0", "port": 81, "managementPort": 82},
        "networkPolicy": {"enabled": true, "dataFrom": peers, "managementFrom": peers},
    })));
    observed.relays[0].metadata.annotations = typed(json!({"queuebox.io/restartedAt": "now"}));
    observed.sources.push(webhook());
    observed
}

pub(super) fn webhook() -> ObjectView {
    let spec = json!({"relayRef": {"name": "shop"}, "topic": "t", "idempotencyKeyPath": "$.id", "http": {"path": "/a", "auth": {"none": {}}}});
    object("Source", "in", spec)
}

#[test]
fn unchanged_manifests_give_the_objects_of_earlier_versions() {
    let pod = r#"{"securityContext": {"runAsUser": null, "fsGroup": null}, "serviceAccountName": "all", "env": []}"#;
    let defaults = r#"{"retention": {"outbox": {"maxAge": "7d"}}, "networkPolicy": {"enabled": true}}"#;
    let platform = Settings {
        worker_pod: worker_pod(pod).unwrap(),
        relay_defaults: defaults::RelayDefaults::parse(defaults).unwrap(),
        ..Settings::default()
    };
    let mut without_secrets = namespace(object(
        "Relay",
        "shop",
        json!({"database": {"postgres": {"host": "db", "database": "shop", "username": "shop"}}}),
    ));
    without_secrets.sources.push(webhook());
    let usual = namespace(relay(json!({})));
    let actual = [
        digests(&usual, &settings()),
        digests(&usual, &platform),
        digests(&without_secrets, &platform),
        digests(&with_every_setting(), &settings()),
    ];
    let expected = [
        "ConfigMap 6ed20a46, ServiceAccount 6372e6b2, Service 5608da44, PodDisruptionBudget 8395b942, \
         Deployment 0659b4bd",
        "ConfigMap 8ffc6697, Service 5608da44, PodDisruptionBudget 8395b942, NetworkPolicy bfe14de5, \
         Deployment 80f271ce",
        "ConfigMap ffc44787, Service 5608da44, Service ea86128f, PodDisruptionBudget 8395b942, \
         NetworkPolicy bfe14de5, Deployment d48c44d3",
        "ConfigMap 301e32c7, ServiceAccount 8d503e24, Service bca7ccab, Service aed40138, \
         PodDisruptionBudget 06923bf6, NetworkPolicy df1c902e, Deployment 2a7aa5b5",
    ];
    assert_eq!(actual, expected);
}
