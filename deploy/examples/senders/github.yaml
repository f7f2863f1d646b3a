# GitHub. Choose the content type application/json. GitHub does not repeat failed deliveries.
# URL: https://hooks.example.com/inbox/github
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: github}
spec:
  relayRef: {name: github}
  topic: "github.{{ eventType }}"
  aggregateIdPath: $.repository.full_name
  aggregateIdPrefix: "github:"
  http:
    path: /github
    eventTypeHeader: X-GitHub-Event
    auth: {github: {secretFrom: {env: GITHUB_WEBHOOK_SECRET}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: github}
spec:
  http:
    url: http://127.0.0.1:8099/github
    signing: {like: github, secretFrom: {env: GITHUB_WEBHOOK_SECRET}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: github}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["github.**", "github."]   # with and without a type
      destinations: [github]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
