# Values of the chart queuebox. The table in README.md is made from these comments by `cargo xtask gen`.

global:
  # -- Registry of all images, before `image.registry`. For charts that contain this one.
  imageRegistry: ""
  # -- Names of pull Secrets (`- x` or `- name: x`), before those of `imagePullSecrets`.
  imagePullSecrets: []

# -- In place of the chart's name in the names of objects.
nameOverride: ""
# -- In place of release and chart name in the names of objects.
fullnameOverride: ""
# -- Namespace of the operator; default: that of the release.
namespaceOverride: ""
# -- Labels of every object.
commonLabels: {}

image:
  # -- Registry of the image, such as a mirror; empty: the runtime's default.
  registry: ""
  # -- Repository of the image, such as `registry.example/queuebox`. Required in a chart from the source tree.
  # A released chart has its own image as the default.
  repository: ""
  # -- Tag; default: the digest of the image in a released chart, else the chart's appVersion.
  tag: ""
  # -- Digest (`sha256:…`); wins over the tag.
  digest: ""
  # -- When the image is pulled.
  pullPolicy: IfNotPresent

# -- Names of pull Secrets (`- x` or `- name: x`) in the operator's namespace.
imagePullSecrets: []

# What the operator gives to the worker pods of every Relay; a Relay's spec.pod wins.
worker:
  image:
    # -- Registry of the workers' image; default: as `image`.
    registry: ""
    # -- Repository of the workers' image; default: as `image`.
    repository: ""
    # -- Tag of the workers' image; default: as `image`.
    tag: ""
    # -- Digest of the workers' image; default: as `image`.
    digest: ""
    # -- When the workers' image is pulled; default: as `image`.
    pullPolicy: ""
  # -- Names of pull Secrets (`- x` or `- name: x`) in the namespace of each Relay.
  imagePullSecrets: []
  # -- Defaults for the workers of all Relays, as `spec.pod` of a Relay: `resources`, `tolerations`, `nodeSelector`, `labels` and others.
  # Objects are merged with the Relay's own, which win; lists are replaced.
  pod: {}

upgrade:
  # -- Begin no upgrade of workers: Relays keep the image and the defaults that they have.
  hold: false
  # -- Let `helm upgrade --wait` also wait until the workers are upgraded, and fail when the upgrade stops. It adds a hook.
  wait: false

# Defaults for all Relays; a Relay's own fields win. See docs/guide/fleet.md.
relayDefaults:
  # -- `spec.replicas` of Relays that are created without it. It is the default in the CRD, so it needs `crds.enabled`.
  replicas: 1
  # -- As `spec.retention` of a Relay. It also deletes old messages of existing Relays that set none.
  retention: {}
  # -- As `spec.admin` of a Relay. A Secret that it names must exist in the namespace of each Relay.
  admin: {}
  # -- As `spec.networkPolicy` of a Relay.
  networkPolicy: {}

# -- Leave user and group ids of operator and workers to OpenShift: `true`, `false`, or `auto` if the cluster has OpenShift's API.
openShift: auto

crds:
  # -- Install the CRDs with this release. `false` for a second release in one cluster, or where others manage them.
  enabled: true
  # -- Keep the CRDs, and with them all Relays, Destinations and Sources, when the release is uninstalled, and when Argo CD or
  # Flux would prune them.
  keep: true
  # -- Annotations of the CRDs, such as `argocd.argoproj.io/sync-options: ServerSideApply=true`.
  annotations: {}

watch:
  # -- Namespaces that the operator serves; empty: all. With a list it has rights in these namespaces only, by Roles, and the
  # release needs no cluster-wide object but the CRDs and `rbac.aggregateRoles`.
  namespaces: []

# -- Name of this cluster, such as `eu-west`. Required where a Relay of another cluster uses the same database, so that one stands by for
# the other.
clusterName: ""

rbac:
  # -- Create the operator's Roles and bindings.
  create: true
  # -- Let the cluster's view, edit and admin roles include Relays, Destinations and Sources.
  aggregateRoles: true

serviceAccount:
  # -- Create the operator's ServiceAccount.
  create: true
  # -- Name of the ServiceAccount; default: the full name.
  name: ""
  # -- Annotations of the ServiceAccount.
  annotations: {}

# -- Operator pods. One of them leads, the others stand by.
replicas: 1

leaderElection:
  # -- Choose a leader by a Lease. Only with one replica and strategy Recreate may it be off.
  enabled: true
  # -- Name of the Lease; default: the full name.
  leaseName: ""
  # -- How long other replicas wait before they take over from a silent leader.
  leaseDuration: 15s
  # -- How long the leader goes on without renewing the Lease. Raise it and the duration for a slow API server.
  renewDeadline: 10s
  # -- Pause between two attempts to take or renew the Lease.
  retryPeriod: 2s

console:
  # -- Serve a page with all Relays. It answers port-forwards only: `kubectl queuebox console`.
  enabled: true

log:
  # -- error, warn, info, debug, trace, or a filter such as `queuebox_operator=debug`.
  level: info
  # -- `text` or `json`.
  format: json

# -- More arguments of `queuebox operator`.
extraArgs: []
# -- More environment variables, as in a container.
extraEnv: []
# -- More volumes, as in a pod.
extraVolumes: []
# -- More volume mounts, as in a container.
extraVolumeMounts: []

# -- Resources of the operator. No CPU limit: it would only slow a reconcile down.
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}

# -- Labels of the operator's pods.
podLabels: {}
# -- Annotations of the operator's pods.
podAnnotations: {}
# -- Annotations of the operator's Deployment.
deploymentAnnotations: {}
# -- Strategy of the operator's Deployment.
strategy: {}
# -- Old ReplicaSets that are kept.
revisionHistoryLimit: 2
# -- Seconds that a stopping operator gets to give its Lease back.
terminationGracePeriodSeconds: 30
# -- Security context of the pod (Pod Security Standard restricted).
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
# -- Security context of the container.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# -- Liveness probe of the operator; the request is `/livez`.
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
# -- Readiness probe of the operator; the request is `/readyz`.
readinessProbe: {periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 2}
# -- As in a pod.
nodeSelector: {}
# -- As in a pod.
tolerations: []
# -- As in a pod.
affinity: {}
# -- As in a pod.
topologySpreadConstraints: []
# -- As in a pod.
priorityClassName: ""

podDisruptionBudget:
  # -- Create a PodDisruptionBudget for the operator. Only useful with several replicas.
  enabled: false
  # -- Operator pods that may be away at a time.
  maxUnavailable: 1

networkPolicy:
  # -- Create a NetworkPolicy for the operator.
  enabled: false
  # -- Who may reach its port, as `from` of an ingress rule; empty: anyone.
  ingressFrom: []
  # -- Egress rules; empty: everything may be reached. The operator needs the API server, DNS and port 9090 of the workers.
  egress: []

service:
  # -- Port of the Service in front of the operator's metrics and backlog endpoint.
  port: 8080
  # -- Labels of the Service.
  labels: {}
  # -- Annotations of the Service.
  annotations: {}

metrics:
  serviceMonitor:
    # -- Create a ServiceMonitor (Prometheus operator) for the operator.
    enabled: false
    # -- Labels of the ServiceMonitor.
    labels: {}
    # -- Time between scrapes.
    interval: 30s
    # -- Limit of a scrape.
    scrapeTimeout: 10s
    # -- As in a ServiceMonitor.
    relabelings: []
    # -- As in a ServiceMonitor.
    metricRelabelings: []
  relayPodMonitor:
    # -- Create one PodMonitor (Prometheus operator) for the workers of all Relays.
    enabled: false
    # -- Labels of the PodMonitor.
    labels: {}
    # -- Time between scrapes.
    interval: 30s
    # -- Limit of a scrape.
    scrapeTimeout: 10s
    # -- As in a PodMonitor.
    relabelings: []
    # -- As in a PodMonitor.
    metricRelabelings: []
  prometheusRule:
    # -- Create a PrometheusRule (Prometheus operator) with the alerts of `deploy/monitoring/alerts.yaml`.
    enabled: false
    # -- Labels of the PrometheusRule.
    labels: {}
    # -- Names of alerts that are left out.
    disabled: []
    # -- Address of the page `docs/reference/alerts.md`, to which each alert links (`runbook_url`). Empty: no links.
    runbookUrl: https://git.example/queuebox/blob/main/docs/reference/alerts.md
  dashboard:
    # -- Create a ConfigMap with the Grafana dashboard, for Grafana's sidecar.
    enabled: false
    # -- Namespace of the ConfigMap; default: the operator's.
    namespace: ""
    # -- Labels by which the sidecar finds it.
    labels: {grafana_dashboard: "1"}
    # -- Annotations, such as the folder.
    annotations: {}

# -- More objects; texts in them may use templates.
extraObjects: []
