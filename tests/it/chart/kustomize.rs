//! The component of `deploy/kustomize`, with the kustomize that is part of kubectl.

use std::process::Command;

use queuebox_testkit as testkit;

use super::{documents, of_kind, run, tool};

const KUSTOMIZATION: &str = "
namePrefix: staging-
components: [kustomize]
resources: [shop.yaml, hpa.yaml]
secretGenerator: [{name: login, literals: [password=a]}]
configMapGenerator: [{name: authority, literals: [ca=a]}]
";

const MANIFESTS: &str = "
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shop}
spec:
  database:
    postgres: {secretRef: {name: login}, tls: {caFrom: {configMapKeyRef: {name: authority, key: ca}}}}
  routes: [{topics: ['**'], destinations: [warehouse, audit]}]
  pod:
    sidecars: [{name: proxy, image: proxy, envFrom: [{secretRef: {name: login}}]}]
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: warehouse}
spec:
  http: {url: 'https://a.example', auth: {bearer: {tokenFrom: {secretKeyRef: {name: login, key: password}}}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: audit}
spec:
  http: {url: 'https://b.example', auth: {bearer: {tokenFrom: {secretKeyRef: {name: elsewhere, key: token}}}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: payments}
spec: {relayRef: {name: shop}, topic: paid, idempotencyKeyPath: $.id, http: {path: /payments, auth: {none: {}}}}
";

#[test]
fn a_name_prefix_reaches_every_reference() {
    let directory = tempfile::tempdir().unwrap();
    let (root, here) = (testkit::workspace_root(), directory.path());
    let shipped = ["deploy/kustomize", "deploy/autoscaling/hpa.yaml"].map(|path| root.join(path));
    run(Command::new("cp").arg("-r").args(shipped).arg(here)).unwrap();
    std::fs::write(here.join("kustomization.yaml"), KUSTOMIZATION).unwrap();
    std::fs::write(here.join("shop.yaml"), MANIFESTS).unwrap();
    let built = run(tool("kubectl").arg("kustomize").arg(here)).unwrap();

    let objects = documents(&built);
    let one = |kind: &str| of_kind(&objects, kind)[0];
    assert_eq!(one("Relay")["spec"]["routes"][0]["destinations"][1], "staging-audit");
    assert_eq!(one("Source")["spec"]["relayRef"]["name"], "staging-shop");
    assert_eq!(one("HorizontalPodAutoscaler")["spec"]["scaleTargetRef"]["name"], "staging-shop");
    // The object itself, and each reference to it.
    for (kind, times) in [("Secret", 4), ("ConfigMap", 2)] {
        assert_eq!(built.matches(one(kind)["metadata"]["name"].as_str().unwrap()).count(), times, "{kind}:\n{built}");
    }
    assert!(built.contains("name: elsewhere"), "a Secret that is not part of it keeps its name:\n{built}");
}
