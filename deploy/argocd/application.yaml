# QueueBox by Argo CD, and the manifests of a directory of your fleet repository. Install health.lua first.
# Set repoURL to your copy of QueueBox's repository, and replace COMMIT by the hash from which you built the image.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: queuebox
  namespace: argocd
spec:
  project: default
  destination:
    server: https://kubernetes.default.svc
    namespace: queuebox
  source:
    repoURL: https://git.example/queuebox.git
    targetRevision: COMMIT
    path: charts/queuebox
    helm:
      valuesObject:
        # The name under which you pushed the image.
        image: {repository: registry.example/queuebox}
        # `true` needs the CRDs of the Prometheus operator in the cluster, or the whole sync fails.
        metrics:
          serviceMonitor: {enabled: false}
          relayPodMonitor: {enabled: false}
          prometheusRule: {enabled: false}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    # A retry would apply the same values again, and their revert would wait for it.
    retry: {limit: 0}
    syncOptions:
      - CreateNamespace=true
      - ServerSideApply=true
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: relays
  namespace: argocd
spec:
  project: default
  destination:
    server: https://kubernetes.default.svc
    # For manifests that name no namespace.
    namespace: default
  source:
    repoURL: https://git.example/fleet.git
    targetRevision: HEAD
    path: relays
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    # The first sync may come before the CRDs, and Argo CD does not return to a commit whose retries have all failed.
    retry:
      limit: 20
      backoff: {duration: 5s, factor: 2, maxDuration: 30s}
      # A revert need not wait for the retries of a bad commit. This field needs Argo CD 3.2 or later.
      refresh: true
    syncOptions:
      - SkipDryRunOnMissingResource=true
      - ServerSideApply=true
