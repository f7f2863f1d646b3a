# Jira Cloud: a webhook that an administrator has created with a secret. Use one Source per site.
# URL: https://hooks.example.com/inbox/jira
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: jira}
spec:
  relayRef: {name: jira}
  topic: "jira.{{ eventType }}"
  eventTypePath: $.webhookEvent
  aggregateIdPath: $.issue.id
  aggregateIdPrefix: "jira:"
  http:
    path: /jira
    idempotencyKeyHeader: X-Atlassian-Webhook-Identifier
    successStatus: 200
    auth:
      hmac:
        secretFrom: {env: JIRA_SECRET}
        headerName: X-Hub-Signature
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: jira}
spec:
  http:
    url: http://127.0.0.1:8099/jira
    signing:
      hmac:
        secretFrom: {env: JIRA_SECRET}
        headerName: X-Hub-Signature
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: jira}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["jira.**", "jira."]   # with and without a type
      destinations: [jira]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
