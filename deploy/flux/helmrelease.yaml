# QueueBox by Flux, with the manifests of a directory of your fleet repository after it.
# Set url to your copy of QueueBox's repository, and replace COMMIT by the hash from which you built the image.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: queuebox
  namespace: flux-system
spec:
  interval: 1h
  url: https://git.example/queuebox
  ref: {commit: COMMIT}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: queuebox
  namespace: flux-system
spec:
  interval: 1h
  releaseName: queuebox
  targetNamespace: queuebox
  install: {createNamespace: true}
  chart:
    spec:
      chart: charts/queuebox
      # Otherwise Flux keeps the chart and its CRDs until the version in Chart.yaml changes.
      reconcileStrategy: Revision
      sourceRef: {kind: GitRepository, name: queuebox}
  # The CRDs are templates of the chart: Flux has nothing to do for them.
  values:
    # The name under which you pushed the image.
    image: {repository: registry.example/queuebox}
    # `true` needs the CRDs of the Prometheus operator in the cluster, or the installation fails.
    metrics:
      serviceMonitor: {enabled: false}
      relayPodMonitor: {enabled: false}
      prometheusRule: {enabled: false}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: relays
  namespace: flux-system
spec:
  interval: 10m
  # Relays that come before the CRDs are applied a minute later.
  retryInterval: 1m
  path: ./relays
  # It must exist, or be among the manifests. Remove this line if each manifest names its namespace.
  targetNamespace: default
  prune: true
  # Flux understands the conditions of the three kinds (kstatus).
  wait: true
  # Flux applies no further commit while it waits, not even a revert. A longer rollout goes on, and passes a later check.
  timeout: 1m
  # The name that `flux bootstrap` gives to your fleet repository.
  sourceRef: {kind: GitRepository, name: flux-system}
