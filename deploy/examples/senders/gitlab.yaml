# GitLab, with the secret token of the webhook. If your version sends no Idempotency-Key, replace
# that line with spec.idempotencyKeyFrom: None.
# URL: https://hooks.example.com/inbox/gitlab
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: gitlab}
spec:
  relayRef: {name: gitlab}
  topic: "gitlab.{{ eventType }}"
  eventTypePath: [$.object_kind, $.event_name]
  aggregateIdPath: $.project.id
  aggregateIdPrefix: "gitlab:"
  http:
    path: /gitlab
    idempotencyKeyHeader: Idempotency-Key
    auth: {apiKey: {headerName: X-Gitlab-Token, keyFrom: {env: GITLAB_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: gitlab}
spec:
  http:
    url: http://127.0.0.1:8099/gitlab
    auth: {header: {name: X-Gitlab-Token, valueFrom: {env: GITLAB_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: gitlab}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["gitlab.**", "gitlab."]   # with and without a type
      destinations: [gitlab]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
