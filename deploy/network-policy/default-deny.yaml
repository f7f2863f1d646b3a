# A namespace that denies all connections, except those that QueueBox's workers need.
# Adapt the lines with "Adapt". The first policy affects every pod of the namespace, also your applications.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: default-deny
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: queuebox-workers
spec:
  # The workers have this label, and so do the Jobs of `kubectl queuebox`.
  podSelector:
    matchExpressions: [{key: queuebox.io/config, operator: Exists}]
  policyTypes: [Ingress, Egress]
  ingress:
    # Status and metrics: the operator, the other workers, and Prometheus.
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: queuebox} # Adapt
          podSelector:
            matchLabels: {app.kubernetes.io/component: operator}
        - podSelector:
            matchLabels: {app.kubernetes.io/name: queuebox-relay}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring} # Adapt
    # Webhooks, if the Relay has an HTTP Source.
    - ports: [{port: 8080}]
      from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: ingress} # Adapt
  egress:
    # DNS, which may be a pod or a cache on the node.
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    # A new worker asks the running ones during a rollout.
    - ports: [{port: 9090}]
      to:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: queuebox-relay}
    # The database. If it runs in this namespace, it needs an ingress rule for the workers too.
    - ports: [{port: 5432}] # Adapt
    # Receivers, brokers, and the servers that issue their tokens.
    - ports: [{port: 443}] # Adapt
